#include "server/response_text.hpp"

#include <cstdio>
#include <ctime>

#include <Poco/DateTimeFormat.h>
#include <Poco/DateTimeFormatter.h>
#include <Poco/Net/HTTPResponse.h>

#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

std::string_view reason_of(int status) {
  if (status == 421) return "Misdirected Request";
  if (status == 422) return "Unprocessable Content";
  if (status == 507) return "Insufficient Storage";
  return Poco::Net::HTTPResponse::getReasonForStatus(
      static_cast<Poco::Net::HTTPResponse::HTTPStatus>(status));
}

// Returns the value of the Date field, which is formatted once per second.
std::string_view date_now() {
  thread_local std::time_t second = 0;
  thread_local std::string text;
  const std::time_t now = std::time(nullptr);
  if (now != second) {
    second = now;
    text = Poco::DateTimeFormatter::format(Poco::Timestamp::fromEpochTime(now),
                                           Poco::DateTimeFormat::HTTP_FORMAT);
  }
  return text;
}

void append_field(std::string_view name, std::string_view value, std::string* out) {
  out->append(name).append(": ").append(value).append("\r\n");
}

void append_field(std::string_view name, uint64_t value, std::string* out) {
  out->append(name).append(": ");
  append_number(value, out);
  out->append("\r\n");
}

// RFC 9110, 15.3.5 and 15.4.5: such a response has no content and does not describe any.
bool is_bodiless(const Response& response) {
  return response.status == 204 || response.status == 304;
}

void append_head(const Response& response, const ResponseContext& context, std::string* out) {
  out->append("HTTP/1.1 ");
  append_number(static_cast<uint64_t>(response.status), out);
  out->push_back(' ');
  out->append(reason_of(response.status)).append("\r\n");
  append_field("Date", date_now(), out);
  if (!is_bodiless(response)) append_field("Content-Type", response.content_type, out);
  out->append("X-Content-Type-Options: nosniff\r\n");
  if (is_open_ended(response) && context.http_1_1) {
    append_field("Transfer-Encoding", "chunked", out);
  } else if (!is_bodiless(response) && !is_open_ended(response)) {
    append_field("Content-Length", response.body.size() + response.source_bytes.value_or(0), out);
  }
  // Without this field, nginx buffers streamed responses.
  if (is_open_ended(response)) append_field("X-Accel-Buffering", "no", out);
  out->append(response.headers).append(context.fields);
  if (response.revision != 0) append_field("X-Kvstore-Revision", response.revision, out);
  if (context.term != 0) append_field("X-Kvstore-Term", context.term, out);
  if (!context.node.empty()) append_field("X-Kvstore-Node", context.node, out);
  if (!context.cluster.empty()) append_field("X-Kvstore-Cluster", context.cluster, out);
  if (!context.keep_alive) {
    append_field("Connection", "close", out);
  } else {
    if (!context.http_1_1) append_field("Connection", "keep-alive", out);
    if (context.idle_timeout_s != 0) {
      append_field("Keep-Alive", "timeout=" + std::to_string(context.idle_timeout_s), out);
    }
  }
  out->append("\r\n");
}

}  // namespace

bool is_open_ended(const Response& response) {
  return response.stream != nullptr || (response.source != nullptr && !response.source_bytes);
}

void append_response(const Response& response, const ResponseContext& context, std::string* out) {
  append_head(response, context, out);
  if (context.head_only || is_bodiless(response)) return;
  if (is_open_ended(response)) {
    append_piece(response.body, context, out);
  } else {
    out->append(response.body);
  }
}

void append_piece(std::string_view piece, const ResponseContext& context, std::string* out) {
  if (piece.empty()) return;
  if (!context.http_1_1) {
    out->append(piece);
    return;
  }
  char size[24];
  const int n = std::snprintf(size, sizeof size, "%zx\r\n", piece.size());
  out->append(size, static_cast<size_t>(n)).append(piece).append("\r\n");
}

void append_end(const ResponseContext& context, std::string* out) {
  if (context.http_1_1) out->append("0\r\n\r\n");
}

std::string refusal_text(const ApiError& error) {
  ResponseContext context;
  context.keep_alive = false;
  std::string text;
  append_response(error_response(error), context, &text);
  return text;
}

}  // namespace kvstore::http
