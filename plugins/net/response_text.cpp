#include "net/response_text.hpp"

#include <ctime>

#include <Poco/DateTimeFormat.h>
#include <Poco/DateTimeFormatter.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/NumberFormatter.h>

namespace kvstore::net {
namespace {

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

void append_head(const HttpResponse& response, const Framing& framing, std::string* out) {
  out->append("HTTP/1.1 ").append(std::to_string(response.status)).append(" ");
  out->append(reason_phrase(response.status)).append("\r\n");
  append_field("Date", date_now(), out);
  if (!response.is_bodiless()) append_field("Content-Type", response.content_type, out);
  append_field("X-Content-Type-Options", "nosniff", out);
  if (!response.more_bytes) {
    if (framing.http_1_1) append_field("Transfer-Encoding", "chunked", out);
    append_field("X-Accel-Buffering", "no", out);  // otherwise nginx buffers the response
  } else if (!response.is_bodiless()) {
    append_field("Content-Length", std::to_string(response.body.size() + *response.more_bytes),
                 out);
  }
  // RFC 9110, 11.6.1 requires it.
  if (response.status == 401) append_field("WWW-Authenticate", "Bearer realm=\"kvstore\"", out);
  out->append(response.headers);
  if (!framing.keep_alive) {
    append_field("Connection", "close", out);
  } else {
    if (!framing.http_1_1) append_field("Connection", "keep-alive", out);
    if (framing.idle_timeout_s != 0) {
      append_field("Keep-Alive", "timeout=" + std::to_string(framing.idle_timeout_s), out);
    }
  }
  out->append("\r\n");
}

}  // namespace

std::string_view reason_phrase(int status) {
  if (status == 421) return "Misdirected Request";
  if (status == 422) return "Unprocessable Content";
  if (status == 507) return "Insufficient Storage";
  return Poco::Net::HTTPResponse::getReasonForStatus(
      static_cast<Poco::Net::HTTPResponse::HTTPStatus>(status));
}

void append_response(const HttpResponse& response, const Framing& framing, std::string* out) {
  append_head(response, framing, out);
  if (framing.head_only || response.is_bodiless() || response.body.empty()) return;
  if (response.more_bytes) {
    out->append(response.body);
  } else {
    append_chunk(response.body, framing, out);
  }
}

void append_chunk(std::string_view piece, const Framing& framing, std::string* out) {
  if (!framing.http_1_1) {
    out->append(piece);
    return;
  }
  Poco::NumberFormatter::appendHex(*out, piece.size());
  out->append("\r\n").append(piece).append("\r\n");
}

}  // namespace kvstore::net
