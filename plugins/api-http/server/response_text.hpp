// Serializes HTTP responses.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "exchange.hpp"

namespace kvstore::http {

struct ResponseContext {
  bool http_1_1 = true;
  bool head_only = false;  // HEAD: fields as for GET, no body
  bool keep_alive = true;
  std::string_view node;        // X-Kvstore-Node; empty: not known
  std::string_view cluster;     // X-Kvstore-Cluster; empty: not known, or none
  uint64_t term = 0;            // X-Kvstore-Term; 0: not known
  uint64_t idle_timeout_s = 0;  // Keep-Alive timeout of a reusable connection; 0: omit
  std::string fields;           // extra headers, each "Name: value\r\n"
};

// Returns true if the body length is unknown. Such a body is chunked, or ends with the connection.
bool is_open_ended(const Response& response);

// Appends the header and `response.body`, but no data from a source or a stream.
void append_response(const Response& response, const ResponseContext& context, std::string* out);
// These append one piece of an open-ended body, and its terminator.
void append_piece(std::string_view piece, const ResponseContext& context, std::string* out);
void append_end(const ResponseContext& context, std::string* out);

// Returns a complete response for a connection that is rejected before any request is read.
std::string refusal_text(const ApiError& error);

}  // namespace kvstore::http
