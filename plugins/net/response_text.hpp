// Serializes HTTP responses.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kvstore::net {

struct HttpResponse {
  int status = 200;
  std::string body{};
  std::string_view content_type = "application/json";  // static
  std::string headers{};                               // further fields, each "Name: value\r\n"
  // The number of bytes that follow `body` in pieces. If it is unknown, the body is chunked.
  std::optional<uint64_t> more_bytes = 0;
  bool close = false;  // close the connection after this response

  void set_header(std::string_view name, std::string_view value) {
    headers.append(name).append(": ").append(value).append("\r\n");
  }
  // RFC 9110, 15.3.5 and 15.4.5: such a response has no content and does not describe any.
  bool is_bodiless() const { return status == 204 || status == 304; }
};

// The properties of a response that depend on its request.
struct Framing {
  bool http_1_1 = true;
  bool head_only = false;  // HEAD: fields as for GET, no body
  bool keep_alive = false;
  uint64_t idle_timeout_s = 0;  // Keep-Alive timeout of a reusable connection; 0: omit
};

std::string_view reason_phrase(int status);

// Appends the header and `response.body`.
void append_response(const HttpResponse& response, const Framing& framing, std::string* out);
// Appends a piece of a body of unknown length. An empty piece ends the body.
void append_chunk(std::string_view piece, const Framing& framing, std::string* out);

}  // namespace kvstore::net
