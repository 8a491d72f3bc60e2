#include "connection.hpp"

#include <cerrno>
#include <cstring>
#include <span>
#include <stdexcept>
#include <system_error>
#include <utility>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace kvstore::bench {
namespace {

constexpr int32_t kWindowBytes = 1 << 30;
constexpr size_t kBufferBytes = 256 << 10;
constexpr int kWaitMs = 100;
constexpr int kSilenceMsMax = 60'000;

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
constexpr const char* kPaths[] = {"/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range",
                                  "/etcdserverpb.KV/Txn", "/etcdserverpb.KV/Compact",
                                  "/etcdserverpb.Watch/Watch"};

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

Connection::Connection(int epoll, uint16_t port)
    : epoll_(epoll), socket_(check_system(socket(AF_INET, SOCK_STREAM, 0), "socket")) {
  const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  check_system(connect(socket_, reinterpret_cast<const sockaddr*>(&address), sizeof address),
               ("cannot connect to port " + std::to_string(port)).c_str());
  const int on = 1;
  check_system(setsockopt(socket_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
  epoll_event event{EPOLLIN, {this}};
  check_system(epoll_ctl(epoll_, EPOLL_CTL_ADD, socket_, &event), "epoll_ctl");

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
  close(socket_);
}

void Connection::call(Request request, Handler on_response) {
  char prefix[kMessagePrefixBytes] = {};
  const uint32_t length = htonl(static_cast<uint32_t>(request.message.size()));
  std::memcpy(prefix + 1, &length, sizeof length);
  request.message.insert(0, prefix, sizeof prefix);
  const nghttp2_nv headers[] = {header(":method", "POST"),
                                header(":scheme", "http"),
                                header(":path", kPaths[static_cast<size_t>(request.method)]),
                                header(":authority", "127.0.0.1"),
                                header("content-type", "application/grpc"),
                                header("te", "trailers")};
  const nghttp2_data_provider body{{}, Callbacks::on_read};
  const int32_t stream = check_http2(
      nghttp2_submit_request(session_, nullptr, headers, std::size(headers), &body, nullptr));
  calls_.emplace(stream, Call{std::move(request), std::move(on_response)});
}

void Connection::receive() {
  static uint8_t buffer[kBufferBytes];
  const ssize_t size = check_system(recv(socket_, buffer, sizeof buffer, 0), "recv");
  if (size == 0) throw std::runtime_error("the server closed a connection");
  check_http2(nghttp2_session_mem_recv(session_, buffer, static_cast<size_t>(size)));
}

void Connection::flush() {
  const uint8_t* frame = nullptr;
  while (const ssize_t size = check_http2(nghttp2_session_mem_send(session_, &frame))) {
    output_.append(view(frame, static_cast<size_t>(size)));
  }
  if (output_.empty()) return;
  const ssize_t sent = send(socket_, output_.data(), output_.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent >= 0 || errno != EAGAIN) {
    output_.erase(0, static_cast<size_t>(check_system(sent, "send")));
  }
  if (awaits_writable_ != !output_.empty()) {
    awaits_writable_ = !output_.empty();
    epoll_event event{awaits_writable_ ? EPOLLIN | EPOLLOUT : EPOLLIN, {this}};
    check_system(epoll_ctl(epoll_, EPOLL_CTL_MOD, socket_, &event), "epoll_ctl");
  }
}

EventLoop::EventLoop(uint16_t port)
    : epoll_(check_system(epoll_create1(0), "epoll_create1")), port_(port) {}

EventLoop::~EventLoop() {
  close(epoll_);
}

Connection& EventLoop::connect() {
  return *connections_.emplace_back(std::make_unique<Connection>(epoll_, port_));
}

void EventLoop::run_until(const std::function<bool()>& is_done) {
  int silence_ms = 0;
  while (!is_done()) {
    for (const auto& connection : connections_) connection->flush();
    epoll_event events[128];
    const int count = epoll_wait(epoll_, events, std::size(events), kWaitMs);
    if (count < 0 && errno == EINTR) continue;
    silence_ms = check_system(count, "epoll_wait") == 0 ? silence_ms + kWaitMs : 0;
    if (silence_ms >= kSilenceMsMax) {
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
