#include "session.hpp"

#include <cstring>
#include <new>
#include <vector>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/base64.hpp>

#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>

#include "percent.hpp"

namespace kvstore::client {
namespace {

// A message is preceded by a compression flag and its length.
constexpr size_t kPrefixBytes = 5;

std::string_view as_text(const uint8_t* data, size_t bytes) {
  return {reinterpret_cast<const char*>(data), bytes};
}

nghttp2_nv header_field(std::string_view name, std::string_view value) {
  const auto bytes = [](std::string_view text) {
    return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
  };
  return {bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE};
}

}  // namespace

struct GrpcSession::Callbacks {
  static CallState& call_of(void* user) { return static_cast<GrpcSession*>(user)->call_; }

  static ssize_t on_read(nghttp2_session*, int32_t, uint8_t* buffer, size_t capacity,
                         uint32_t* flags, nghttp2_data_source*, void* user) {
    CallState& call = call_of(user);
    if (call.unsent.empty()) return NGHTTP2_ERR_DEFERRED;
    const size_t bytes = call.unsent.copy(reinterpret_cast<char*>(buffer), capacity);
    call.unsent.remove_prefix(bytes);
    if (call.unsent.empty() && call.is_complete) *flags |= NGHTTP2_DATA_FLAG_EOF;
    return static_cast<ssize_t>(bytes);
  }

  static int on_header(nghttp2_session*, const nghttp2_frame*, const uint8_t* name_data,
                       size_t name_bytes, const uint8_t* data, size_t bytes, uint8_t, void* user) {
    Outcome& outcome = call_of(user).outcome;
    const std::string_view name = as_text(name_data, name_bytes), value = as_text(data, bytes);
    if (name == "grpc-status") outcome.status = sdk::parse_number<uint32_t>(value);
    if (name == "grpc-message") outcome.message = percent_decode(value);
    if (name == "grpc-status-details-bin") {
      const std::string padded = std::string(value).append((4 - bytes % 4) % 4, '=');
      outcome.details = sdk::base64_decode(padded).value_or("");
    }
    return 0;
  }

  static int on_data(nghttp2_session*, uint8_t, int32_t, const uint8_t* data, size_t bytes,
                     void* user) {
    std::string& input = call_of(user).input;
    if (input.size() + bytes > static_cast<GrpcSession*>(user)->limits_.message_bytes_max) {
      call_of(user).outcome.is_too_large = true;
      return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    input.append(as_text(data, bytes));
    return 0;
  }

  static int on_frame(nghttp2_session*, const nghttp2_frame* frame, void* user) {
    static_cast<GrpcSession*>(user)->is_established_ = true;
    // The server may end the call before it has read the whole request.
    if (frame->hd.type == NGHTTP2_HEADERS && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
      call_of(user).outcome.has_ended = true;
    }
    return 0;
  }

  static int on_close(nghttp2_session*, int32_t, uint32_t error, void* user) {
    CallState& call = call_of(user);
    call.stream = 0;
    call.outcome.was_refused = !call.outcome.has_ended && error == NGHTTP2_REFUSED_STREAM;
    call.outcome.has_ended = true;
    return 0;
  }
};

GrpcSession::GrpcSession(std::string authority, bool has_tls, GrpcLimits limits)
    : authority_(std::move(authority)), scheme_(has_tls ? "https" : "http"), limits_(limits) {
  nghttp2_session_callbacks* callbacks = nullptr;
  if (nghttp2_session_callbacks_new(&callbacks) != 0) throw std::bad_alloc();
  nghttp2_session_callbacks_set_on_header_callback(callbacks, Callbacks::on_header);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, Callbacks::on_data);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, Callbacks::on_frame);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, Callbacks::on_close);
  const int error = nghttp2_session_client_new(&session_, callbacks, this);
  nghttp2_session_callbacks_del(callbacks);
  if (error != 0) throw std::bad_alloc();
  const nghttp2_settings_entry settings[] = {
      {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, static_cast<uint32_t>(limits.window_bytes)}};
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, std::size(settings));
  nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, limits.window_bytes);
}

GrpcSession::~GrpcSession() {
  nghttp2_session_del(session_);
}

bool GrpcSession::can_start() const {
  return call_.stream == 0 && nghttp2_session_check_request_allowed(session_) != 0;
}

void GrpcSession::start(std::string_view method, std::string_view authorization) {
  start_path(std::string("/kvstore.v1.KvStore/").append(method),
             {{"authorization", authorization}});
}

void GrpcSession::start_path(std::string_view path, Metadata metadata) {
  std::vector<nghttp2_nv> fields = {header_field(":method", "POST"),
                                    header_field(":scheme", scheme_),
                                    header_field(":authority", authority_),
                                    header_field(":path", path),
                                    header_field("content-type", "application/grpc"),
                                    header_field("te", "trailers")};
  for (const auto& [name, value] : metadata) {
    if (!value.empty()) fields.push_back(header_field(name, value));
  }
  const nghttp2_data_provider body{{}, Callbacks::on_read};
  call_ = CallState();
  call_.is_complete = false;
  call_.stream =
      nghttp2_submit_request(session_, nullptr, fields.data(), fields.size(), &body, nullptr);
  call_.outcome.has_ended = call_.outcome.was_refused = call_.stream < 0;
}

void GrpcSession::send(std::string_view message, bool is_last) {
  const uint32_t length = htonl(static_cast<uint32_t>(message.size()));
  call_.output.assign(1, '\0').append(reinterpret_cast<const char*>(&length), sizeof length);
  call_.unsent = call_.output.append(message);
  call_.is_complete = is_last;
  nghttp2_session_resume_data(session_, call_.stream);
}

std::optional<std::string_view> GrpcSession::receive() {
  const std::string_view input = std::string_view(call_.input).substr(call_.consumed);
  if (input.size() < kPrefixBytes || input[0] != '\0') return std::nullopt;
  uint32_t length = 0;
  std::memcpy(&length, input.data() + 1, sizeof length);
  length = ntohl(length);
  if (input.size() - kPrefixBytes < length) return std::nullopt;
  call_.consumed += kPrefixBytes + length;
  return input.substr(kPrefixBytes, length);
}

void GrpcSession::take_output(std::string* out) {
  const uint8_t* data = nullptr;
  for (ssize_t bytes = 0; (bytes = nghttp2_session_mem_send(session_, &data)) > 0;) {
    out->append(as_text(data, static_cast<size_t>(bytes)));
  }
}

bool GrpcSession::feed(std::string_view bytes) {
  call_.input.erase(0, call_.consumed);
  call_.consumed = 0;
  const auto* data = reinterpret_cast<const uint8_t*>(bytes.data());
  return nghttp2_session_mem_recv(session_, data, bytes.size()) >= 0;
}

}  // namespace kvstore::client
