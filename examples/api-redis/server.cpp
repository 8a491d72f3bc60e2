// The plugin: its options, the listening socket and the connections.  One thread serves them all.
#include <array>
#include <set>
#include <thread>
#include <utility>

#include <kvstore/sdk/api_table.hpp>
#include <kvstore/sdk/options.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/text/host_port.hpp>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>

#include "session.hpp"

namespace redis {
namespace {

using asio::ip::tcp;
using boost::system::error_code;

// While this much output is waiting, a client gets no further replies or changes.
constexpr size_t kOutputBytesMax = 64 << 10;
constexpr std::chrono::milliseconds kAcceptPause{100};

std::string to_text(const tcp::endpoint& endpoint) {
  return sdk::HostPort{endpoint.address().to_string(), endpoint.port()}.text();
}

// Owned by its pending reads, writes and engine calls.
class Connection final : public Session {
 public:
  Connection(Shared& shared, std::set<Connection*>& all, tcp::socket socket,
             const tcp::endpoint& peer)
      : Session(shared, to_text(peer), peer.address().is_loopback()),
        all_(all),
        socket_(std::move(socket)) {
    all_.insert(this);
  }
  ~Connection() override { all_.erase(this); }

  void start() {
    if (shared_.tls.mode() == KVS_TLS_OFF) return advance();
    if (shared_.tls.mode() == KVS_TLS_REQUIRED) return start_tls();
    const auto on_first_byte = [this, self = shared_from_this()](error_code failed, size_t) {
      !failed&& buffer_[0] == sdk::kTlsFirstByte ? start_tls() : advance();
    };
    socket_.async_receive(asio::buffer(buffer_, 1), tcp::socket::message_peek, on_first_byte);
  }

  // Does whatever is possible now.  Runs after every event.
  void advance() override {
    try {
      while (!is_running_ && !is_closing_ && !is_reading_ && output_.size() < kOutputBytesMax) {
        auto request = parser_.next();
        request ? execute(std::move(*request)) : read();
      }
    } catch (const sdk::Error& e) {
      output_ += error(std::string("ERR Protocol error: ") + e.what());
      is_closing_ = true;
    }
    if (is_closing_) watches_.clear();
    if (writing_.empty() && !output_.empty()) write(writing_ = std::exchange(output_, {}));
    if (output_.size() < kOutputBytesMax) {
      for (const auto& [name, watch] : watches_) watch->resume();
    }
    if (is_closing_ && !is_running_ && (writing_.empty() || is_stopping_)) close();
  }

  // Finishes the current command, but does not wait for a client that is not reading.
  void stop() {
    is_closing_ = is_stopping_ = true;
    advance();
  }

 private:
  void close() {  // pending and later reads and writes fail
    tls_.close();
    error_code ignored;
    socket_.close(ignored);
  }

  // Waits for the event that the TLS session needs, and then calls `repeat`.
  void wait(const sdk::TlsStep& step, auto repeat) {
    const auto event = step.want == KVS_TLS_WANT_READ ? socket_.wait_read : socket_.wait_write;
    socket_.async_wait(event, [this, self = shared_from_this(), repeat](error_code failed) {
      if (failed) close();
      repeat();
    });
  }

  // Calls the handler of a TLS read or write later, as Asio does.
  void finish(const sdk::TlsStep& step, auto handler) {
    const error_code failed = step.ok() ? error_code() : asio::error::eof;
    asio::post(shared_.engine.loop, std::bind_front(handler, failed, step.bytes));
  }

  void start_tls() {
    timer_.expires_after(std::chrono::milliseconds(shared_.handshake_timeout_ms));
    timer_.async_wait([this, self = shared_from_this()](error_code cancelled) {
      if (!cancelled) close();
    });
    handshake();
  }

  void handshake() {
    kvs_error err = sdk::make_error();
    sdk::TlsStep step;
    const kvs_status status = sdk::guard(&err, [&] {
      sdk::require(socket_.is_open(), "it timed out, or the node is stopping");
      socket_.non_blocking(true);
      if (!tls_) tls_ = shared_.tls.accept(socket_.native_handle());
      if (step = tls_.handshake(&err); !step.ok()) throw sdk::Error(step.status, err.message);
      if (step.want == KVS_TLS_WANT_NOTHING) user_ = principal_ = tls_.principal();
    });
    is_closing_ = status != KVS_OK;
    if (!is_closing_ && step.want != KVS_TLS_WANT_NOTHING)
      return wait(step, [this] { handshake(); });
    if (is_closing_) shared_.host.log(KVS_LEVEL_DEBUG, std::string("TLS failed: ") + err.message);
    is_secure_ = true;
    timer_.cancel();
    advance();
  }

  void read() {
    is_reading_ = true;
    const auto on_read = [this, self = shared_from_this()](error_code failed, size_t bytes) {
      is_reading_ = false;
      if (failed) is_closing_ = true;
      parser_.append({buffer_.data(), bytes});
      advance();
    };
    if (!tls_) return socket_.async_read_some(asio::buffer(buffer_), on_read);
    const sdk::TlsStep step = tls_.read(buffer_);
    !step.ok() || step.bytes > 0 ? finish(step, on_read) : wait(step, [this] { read(); });
  }

  void write(std::string_view rest) {  // of writing_
    const auto on_written = [this, self = shared_from_this()](error_code failed, size_t) {
      std::string().swap(writing_);  // frees the memory
      if (failed) is_closing_ = true;
      advance();
    };
    if (!tls_) return asio::async_write(socket_, asio::buffer(rest), on_written);
    sdk::TlsStep step;
    for (; step.ok() && step.want == KVS_TLS_WANT_NOTHING && !rest.empty();
         rest.remove_prefix(step.bytes))
      step = tls_.write(rest);
    if (!step.ok() || rest.empty()) return finish(step, on_written);
    wait(step, [this, rest] { write(rest); });
  }

  std::set<Connection*>& all_;
  tcp::socket socket_;
  sdk::TlsSession tls_;  // after the socket, so that it is closed first
  asio::steady_timer timer_{shared_.engine.loop};
  std::array<char, 16 << 10> buffer_;
  Parser parser_;
  std::string writing_;
  bool is_reading_ = false, is_stopping_ = false;
};

class Server {
 public:
  Server(const kvs_host* host, const kvs_api_options& api)
      : shared_{sdk::Host(host), Engine(api.engine), sdk::Tls(host, KVS_TLS_CLIENTS)} {
    sdk::Options options(api.config_json);
    connections_max_ = options.unsigned_integer("max_connections", 1024, 1, 65536);
    shared_.subscriptions_max = options.unsigned_integer("max_subscriptions", 1024, 0, 65536);
    shared_.reply_bytes_max = options.unsigned_integer("max_reply_bytes", 8 << 20, 1024, 1 << 30);
    shared_.handshake_timeout_ms = options.unsigned_integer("tls_timeout_ms", 10000, 1, 600000);
    options.reject_unknown();
    shared_.last_cursor = shared_.host.random_u64() >> 12;  // JavaScript's integers have 53 bits
    const std::string text(sdk::view(api.listen_address));
    std::string problem;
    const auto address = sdk::parse_host_port(text, &problem);
    if (!address) throw sdk::Error(KVS_E_INVALID, "invalid address '" + text + "': " + problem);
    listen_ = *address;
  }

  void start() {
    try {
      tcp::resolver resolver(loop_);
      acceptor_ = tcp::acceptor(
          loop_, *resolver.resolve(listen_.host, std::to_string(listen_.port)).begin());
    } catch (const boost::system::system_error& e) {
      throw sdk::Error(KVS_E_IO, "cannot listen on " + listen_.text() + ": " + e.what());
    }
    bound_address_ = to_text(acceptor_.local_endpoint());
    accept();
    thread_ = std::thread([this] {
      pthread_setname_np(pthread_self(), "redis");
      const kvs_host* host = shared_.host.raw();
      kvs_error err = sdk::make_error();
      while (sdk::guard(&err, [&] { loop_.run(); }) != KVS_OK)
        host->fatal(host, err.code, err.message);
    });
  }

  // The loop ends when the last connection is gone and the last engine call has completed.
  void stop() {
    shared_.engine.post([this] {
      acceptor_.close();
      for (Connection* connection : connections_) connection->stop();
    });
    thread_.join();
  }

  std::string bound_address() const { return bound_address_; }

 private:
  void accept() {
    acceptor_.async_accept(peer_, [this](error_code failed, tcp::socket socket) {
      if (!acceptor_.is_open()) return;
      if (failed) {  // for example, no file descriptor is free
        pause_.expires_after(kAcceptPause);
        return pause_.async_wait([this](error_code) { accept(); });
      }
      error_code ignored;
      socket.set_option(tcp::no_delay(true), ignored);
      socket.set_option(tcp::socket::keep_alive(true), ignored);
      if (connections_.size() < connections_max_) {
        std::make_shared<Connection>(shared_, connections_, std::move(socket), peer_)->start();
      } else {
        socket.send(asio::buffer(error("ERR max number of clients reached")), 0, ignored);
      }
      accept();
    });
  }

  Shared shared_;
  asio::io_context& loop_ = shared_.engine.loop;
  uint64_t connections_max_ = 0;
  std::set<Connection*> connections_;
  sdk::HostPort listen_;
  std::string bound_address_;
  tcp::acceptor acceptor_{loop_};
  tcp::endpoint peer_;
  asio::steady_timer pause_{loop_};
  std::thread thread_;
};

constexpr char kSchema[] = R"({"type": "object", "additionalProperties": false, "properties": {
    "tls_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 600000},
    "max_connections": {"type": "integer", "minimum": 1, "maximum": 65536},
    "max_subscriptions": {"type": "integer", "minimum": 0, "maximum": 65536},
    "max_reply_bytes": {"type": "integer", "minimum": 1024, "maximum": 1073741824}}})";
constexpr kvs_api_api kApi = sdk::api_table<Server>();
constexpr kvs_plugin_manifest kManifest = sdk::manifest<kApi>({.id = "example.api-redis",
                                                               .version = "0.1.0",
                                                               .summary = "Redis API",
                                                               .config_schema = kSchema});

}  // namespace
}  // namespace redis

KVS_PLUGIN_ENTRY(redis::kManifest)
