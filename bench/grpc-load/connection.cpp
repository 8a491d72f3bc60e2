#include "connection.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <span>
#include <stdexcept>
#include <system_error>
#include <utility>

#include <netinet/in.h>
#include <sys/epoll.h>
#include <unistd.h>

namespace kvstore::bench {
namespace {

constexpr const char* kClosed = "the server closed a connection";
constexpr int32_t kWindowBytes = 1 << 30;
constexpr size_t kBufferBytes = 256 << 10;
constexpr std::chrono::milliseconds kWaitMax{100};
constexpr std::chrono::minutes kSilenceMax{1};

template <typename T>
T check_system(T result, const char* what) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), what);
  return result;
}

template <typename T>
T check_http2(T result) {
  if (result < 0) throw std::runtime_error(nghttp2_strerror(static_cast<int>(result)));
  return result;
}

std::string_view view(const uint8_t* bytes, size_t size) {
  return {reinterpret_cast<const char*>(bytes), size};
}

// Both arguments must be literals, because nghttp2 does not copy them.
nghttp2_nv header(const char* name, const char* value) {
  const auto bytes = [](const char* s) { return reinterpret_cast<uint8_t*>(const_cast<char*>(s)); };
  return {bytes(name), bytes(value), std::strlen(name), std::strlen(value),
          NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
}

// In the order of Method.
constexpr const char* kPaths[] = {"/etcdserverpb.KV/Put",      "/etcdserverpb.KV/Range",
                                  "/etcdserverpb.KV/Txn",      "/etcdserverpb.KV/Compact",
                                  "/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseGrant"};

void add_prefix(std::string* message) {
  char prefix[kMessagePrefixBytes] = {};
  const uint32_t length = htonl(static_cast<uint32_t>(message->size()));
  std::memcpy(prefix + 1, &length, sizeof length);
  message->insert(0, prefix, sizeof prefix);
}

}  // namespace

// An exception passes through nghttp2, and ends the program.
struct Connection::Callbacks {
  static auto& calls(void* self) { return static_cast<Connection*>(self)->calls_; }

  static ssize_t on_read(nghttp2_session*, int32_t stream, uint8_t* buffer, size_t size,
                         uint32_t* flags, nghttp2_data_source*, void* self) {
    Call& call = calls(self).at(stream);
    const std::string& message = call.request.message;
    if (call.sent_bytes == message.size()) return NGHTTP2_ERR_DEFERRED;  // a Watch stays open
    size = message.copy(reinterpret_cast<char*>(buffer), size, call.sent_bytes);
    call.sent_bytes += size;
    if (call.sent_bytes == message.size() && call.request.method != Method::kWatch) {
      *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    return static_cast<ssize_t>(size);
  }

  static int on_header(nghttp2_session*, const nghttp2_frame* frame, const uint8_t* name,
                       size_t name_size, const uint8_t* value, size_t size, uint8_t, void* self) {
    Call& call = calls(self).at(frame->hd.stream_id);
    if (view(name, name_size) == "grpc-status") call.status = view(value, size);
    if (view(name, name_size) == "grpc-message") call.status_message = view(value, size);
    return 0;
  }

  static int on_data(nghttp2_session*, uint8_t, int32_t stream, const uint8_t* data, size_t size,
                     void* self) {
    Call& call = calls(self).at(stream);
    std::string_view input = view(data, size);
    while (std::optional<Response> response = call.parser.parse(input)) {
      if (call.request.method == Method::kWatch) {
        call.on_response(*response);
      } else {
        call.response = std::move(response);
      }
    }
    return 0;
  }

  static int on_close(nghttp2_session*, int32_t stream, uint32_t code, void* self) {
    const auto node = calls(self).extract(stream);
    const Call& call = node.mapped();
    if (call.status == "0" && call.response) {
      call.on_response(*call.response);
    } else {
      call.on_response({.error = "a call ended with grpc-status '" + call.status + "', message '" +
                                 call.status_message + "' and " + nghttp2_http2_strerror(code)});
    }
    return 0;
  }
};

Connection::Connection(int epoll, uint16_t port, SSL_CTX* tls)
    : epoll_(epoll), socket_(std::in_place, port, tls) {
  epoll_event event{EPOLLIN, {this}};
  check_system(epoll_ctl(epoll_, EPOLL_CTL_ADD, socket_->fd(), &event), "epoll_ctl");

  nghttp2_session_callbacks* callbacks = nullptr;
  check_http2(nghttp2_session_callbacks_new(&callbacks));
  nghttp2_session_callbacks_set_on_header_callback(callbacks, Callbacks::on_header);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, Callbacks::on_data);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, Callbacks::on_close);
  check_http2(nghttp2_session_client_new(&session_, callbacks, this));
  nghttp2_session_callbacks_del(callbacks);
  const nghttp2_settings_entry window{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kWindowBytes};
  check_http2(nghttp2_submit_settings(session_, 0, &window, 1));
  check_http2(nghttp2_session_set_local_window_size(session_, 0, 0, kWindowBytes));
}

Connection::~Connection() {
  nghttp2_session_del(session_);
}

int32_t Connection::call(Request request, Handler on_response) {
  if (!is_open()) throw std::runtime_error(kClosed);
  add_prefix(&request.message);
  const nghttp2_nv headers[] = {header(":method", "POST"),
                                header(":scheme", socket_->has_tls() ? "https" : "http"),
                                header(":path", kPaths[static_cast<size_t>(request.method)]),
                                header(":authority", "127.0.0.1"),
                                header("content-type", "application/grpc"),
                                header("te", "trailers")};
  const nghttp2_data_provider body{{}, Callbacks::on_read};
  const int32_t stream = check_http2(
      nghttp2_submit_request(session_, nullptr, headers, std::size(headers), &body, nullptr));
  calls_.emplace(stream, Call{std::move(request), std::move(on_response)});
  return stream;
}

void Connection::send(int32_t stream, Request request) {
  add_prefix(&request.message);
  Call& call = calls_.at(stream);
  call.request.message.erase(0, std::exchange(call.sent_bytes, 0)).append(request.message);
  nghttp2_session_resume_data(session_, stream);  // fails if the stream is still sending
}

void Connection::cancel(int32_t stream) {
  calls_.at(stream).on_response = [](const Response&) {};
  check_http2(nghttp2_submit_rst_stream(session_, 0, stream, NGHTTP2_CANCEL));
}

void Connection::close() {
  socket_.reset();
  for (const auto& [stream, call] : std::exchange(calls_, {})) call.on_response({.error = kClosed});
}

void Connection::receive() {
  static uint8_t buffer[kBufferBytes];
  // A long response must not keep the other connections and the timers waiting.
  for (size_t total = 0; total < kBufferBytes;) {
    const std::optional<size_t> size = socket_->read(buffer);
    if (!size) return close();
    check_http2(nghttp2_session_mem_recv(session_, buffer, *size));
    has_input_ = *size != 0 && socket_->has_buffered_input();
    if (!has_input_ && *size != SSL3_RT_MAX_PLAIN_LENGTH) return;
    total += *size;
  }
}

void Connection::flush() {
  if (!is_open()) return;
  const uint8_t* frame = nullptr;
  while (const ssize_t size = check_http2(nghttp2_session_mem_send(session_, &frame))) {
    output_.append(view(frame, static_cast<size_t>(size)));
  }
  if (output_.empty()) return;
  const std::optional<size_t> sent = socket_->write(output_);
  if (!sent) return close();
  output_.erase(0, *sent);
  if (awaits_writable_ != !output_.empty()) {
    awaits_writable_ = !output_.empty();
    epoll_event event{awaits_writable_ ? EPOLLIN | EPOLLOUT : EPOLLIN, {this}};
    check_system(epoll_ctl(epoll_, EPOLL_CTL_MOD, socket_->fd(), &event), "epoll_ctl");
  }
}

EventLoop::EventLoop(const std::string& tls_dir)
    : tls_(load_tls(tls_dir)), epoll_(check_system(epoll_create1(0), "epoll_create1")) {}

EventLoop::~EventLoop() {
  close(epoll_);
}

Connection& EventLoop::connect(uint16_t port) {
  return connections_.emplace_back(epoll_, port, tls_.get());
}

void EventLoop::at(Clock::time_point due, std::function<void()> action) {
  timers_.emplace(due, std::move(action));
}

Clock::time_point EventLoop::run_timers() {
  const Clock::time_point now = Clock::now();
  while (!timers_.empty() && timers_.begin()->first <= now)
    timers_.extract(timers_.begin()).mapped()();
  return timers_.empty() ? now + kWaitMax : std::min(now + kWaitMax, timers_.begin()->first);
}

void EventLoop::run_until(const std::function<bool()>& is_done) {
  Clock::time_point last_event = Clock::now();
  while (!is_done()) {
    Clock::time_point due = run_timers();
    for (Connection& connection : connections_) {
      if (connection.has_input()) {
        connection.receive();
        due = {};
      }
      connection.flush();
    }
    const timespec timeout{0,
                           std::max<long>(std::chrono::nanoseconds(due - Clock::now()).count(), 0)};
    epoll_event events[128];
    const int count = epoll_pwait2(epoll_, events, std::size(events), &timeout, nullptr);
    if (count < 0 && errno == EINTR) continue;
    if (check_system(count, "epoll_pwait2") != 0) {
      last_event = Clock::now();
    } else if (Clock::now() >= last_event + kSilenceMax) {
      throw std::runtime_error("a response or an event is still missing after a minute");
    }
    for (const epoll_event& event : std::span(events, static_cast<size_t>(count))) {
      auto* connection = static_cast<Connection*>(event.data.ptr);
      if (event.events != EPOLLOUT) connection->receive();
      connection->flush();
    }
  }
}

}  // namespace kvstore::bench
