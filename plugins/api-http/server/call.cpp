#include "server/call.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::http {
namespace {

ApiError body_too_large(uint64_t limit) {
  return ApiError(413, "too_large",
                  "the body exceeds the limit of " + std::to_string(limit) + " bytes");
}

}  // namespace

Call::Call(const net::RequestHead& request_head, std::string_view remote_address)
    : head(request_head), body(head), continue_owed(head.expects_continue() && head.has_body()) {
  request.method = head.method();
  request.path = head.path();
  request.query = head.query();
  request.headers = &head;
  request.remote_address = remote_address;
  request.content_length = head.content_length();
}

void Call::check_body_length() const {
  const Route& route = *admission.route;
  if (route.body_bytes_max == 0) {
    if (!body.at_end()) throw ApiError(400, "invalid", "this request must not have a body");
    return;
  }
  if (!head.content_length() && !head.chunked()) {
    ApiError error(411, "length_required", "Content-Length or chunked encoding is required");
    error.close = true;
    throw error;
  }
  if (head.content_length().value_or(0) > route.body_bytes_max && !route.streams_body) {
    throw body_too_large(route.body_bytes_max);
  }
}

void Call::read_body(net::BufferedSocket* socket, size_t max, std::string* out) {
  if (socket->input().empty() && !body.at_end() && std::exchange(continue_owed, false)) {
    socket->output()->append("HTTP/1.1 100 Continue\r\n\r\n");
  }
  std::string_view rest = socket->input();
  const size_t size = rest.size();
  try {
    body.decode(&rest, max, out);
  } catch (const net::HttpError& e) {
    throw framing_error(e);
  }
  socket->consume(size - rest.size());
}

bool Call::collect_body(net::BufferedSocket* socket) {
  const Route& route = *admission.route;
  if (text.empty()) {
    check_body_length();
    text.reserve(std::min(request.content_length.value_or(0), route.body_bytes_max));
  }
  // Read one extra byte to detect a body that exceeds the limit.
  const uint64_t max = route.body_bytes_max + (route.streams_body ? 0 : 1);
  read_body(socket, max - text.size(), &text);
  if (text.size() > route.body_bytes_max) throw body_too_large(route.body_bytes_max);
  return body.at_end() || text.size() == max;
}

void Call::describe_response(const Config& config, bool may_keep_alive) {
  context.http_1_1 = head.http_1_1();
  context.head_only = head.method() == Method::kHead;
  context.fields = admission.fields;
  context.idle_timeout_s = config.keep_alive_timeout_ms / 1000;
  // A client that is still waiting for "100 Continue" may or may not send the body.
  const bool rest_is_short = body.at_end() || (!continue_owed && body.rest_is_short());
  context.keep_alive = head.keep_alive() && may_keep_alive && rest_is_short;
}

}  // namespace kvstore::http
