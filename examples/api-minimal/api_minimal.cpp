// The smallest useful API plugin.  A client connects, sends "PUT key value" or "GET key" as one
// line, and receives one line.  Requests are served one at a time.
#include <future>
#include <thread>
#include <utility>

#include <kvstore/sdk/api_table.hpp>
#include <kvstore/sdk/engine.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/text/host_port.hpp>

#include <boost/asio/ip/tcp.hpp>

namespace {

namespace sdk = kvstore::sdk;
using boost::asio::ip::tcp;

constexpr std::streamsize kLineBytesMax = 64 << 10;
constexpr std::chrono::seconds kClientTimeout{1};

// Runs a transaction of one operation, and waits for the text that describes its result.
std::string run(const sdk::Engine& engine, const kvs_call& call, const kvs_op& op) {
  auto reply = std::make_shared<std::promise<std::string>>();
  auto text = reply->get_future();
  // This runs on a host thread, and only borrows the result.
  engine.txn(call, sdk::make_txn({}, {&op, 1}), [reply](const kvs_result& result) {
    const kvs_item* item =
        result.op_count != 0 && result.ops->item_count != 0 ? result.ops->items : nullptr;
    if (result.status != KVS_OK) {
      const sdk::EngineError error(result);
      reply->set_value((error.may_have_committed ? "UNKNOWN " : "ERROR ") + error.message);
    } else if (item == nullptr) {
      reply->set_value("OK");
    } else if (item->value.len < item->value_bytes) {
      reply->set_value("ERROR the value is larger than 1 MiB");
    } else {
      reply->set_value("OK " + std::string(sdk::view(item->value)));
    }
  });
  return text.get();
}

std::string execute(const sdk::Engine& engine, std::string_view client, std::string_view line) {
  kvs_call call{};
  call.struct_size = sizeof call;
  call.remote_address = sdk::slice(client);
  const size_t space = line.find(' ', 4);
  try {
    if (line.starts_with("GET ")) return run(engine, call, sdk::key_op(KVS_OP_GET, line.substr(4)));
    if (!line.starts_with("PUT ") || space == line.npos)
      return "ERROR use PUT key value or GET key";
    kvs_op put = sdk::key_op(KVS_OP_PUT, line.substr(4, space - 4));
    put.value = sdk::slice(line.substr(space + 1));
    return run(engine, call, put);
  } catch (const sdk::EngineError& refusal) {
    return "ERROR " + refusal.message;
  }
}

std::string to_text(const tcp::endpoint& endpoint) {
  return sdk::HostPort{endpoint.address().to_string(), endpoint.port()}.text();
}

class Server {
 public:
  Server(const kvs_host* /*host*/, const kvs_api_options& options) : engine_(options.engine) {
    const std::string text(sdk::view(options.listen_address));
    std::string problem;
    const auto address = sdk::parse_host_port(text, &problem);
    boost::system::error_code failed;
    if (address) endpoint_ = {boost::asio::ip::make_address(address->host, failed), address->port};
    if (!address || failed)
      throw sdk::Error(KVS_E_INVALID, "'" + text + "' is not an IP address and port");
  }

  void start() {
    try {
      acceptor_ = tcp::acceptor(loop_, endpoint_);
    } catch (const boost::system::system_error& error) {
      throw sdk::Error(KVS_E_IO, "cannot listen on " + to_text(endpoint_) + ": " + error.what());
    }
    endpoint_ = acceptor_.local_endpoint();
    accept();
    thread_ = std::thread([this] { loop_.run(); });
  }
  void stop() {
    boost::asio::post(loop_, [this] { acceptor_.close(); });
    thread_.join();
  }
  std::string bound_address() const { return to_text(endpoint_); }

 private:
  void accept() {
    acceptor_.async_accept(client_, [this](boost::system::error_code failed, tcp::socket socket) {
      if (!failed) sdk::guard(nullptr, [&] { serve(tcp::iostream(std::move(socket))); });
      if (acceptor_.is_open()) accept();
    });
  }
  void serve(tcp::iostream stream) const {
    std::string line(kLineBytesMax, '\0');
    stream.expires_after(kClientTimeout);
    if (!stream.getline(line.data(), kLineBytesMax).good()) return;
    line.resize(static_cast<size_t>(stream.gcount() - 1));
    const std::string reply = execute(engine_, to_text(client_), line);
    stream.expires_after(kClientTimeout);
    stream << reply << '\n' << std::flush;
  }

  const sdk::Engine engine_;
  boost::asio::io_context loop_;
  tcp::acceptor acceptor_{loop_};
  tcp::endpoint endpoint_, client_;
  std::thread thread_;
};

constexpr kvs_api_api kApi = sdk::api_table<Server>();
constexpr kvs_plugin_manifest kManifest = sdk::manifest<kApi>(
    {.id = "example.api-minimal", .version = "0.1.0", .summary = "PUT and GET as lines"});

}  // namespace

KVS_PLUGIN_ENTRY(kManifest)
