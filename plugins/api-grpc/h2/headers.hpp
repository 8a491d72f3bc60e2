// The header fields of gRPC (https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "rpc/router.hpp"

namespace kvstore::grpc::h2 {

// Parses a `grpc-timeout` such as "250m".  Limits the result to 100 years.
std::optional<uint64_t> parse_timeout_ns(std::string_view text);

// Returns the value of `grpc-message`.  Truncates a long message, because clients limit the size of
// trailers.
std::string encode_status_message(std::string_view message);

// The response to a request that cannot be passed to a handler.
struct Rejection {
  std::string_view http_status;
  Status status;
};

// Collects the header fields of a request.  They may contain any bytes.
struct RequestHeaders {
  void add(std::string_view name, std::string_view value, const Router& router, uint64_t now_ns);
  // Call it after the last field.  If it returns nothing, `method` is set.
  std::optional<Rejection> check() const;

  const Method* method = nullptr;
  Metadata metadata;
  bool is_post = false, is_grpc = false, uses_gzip = false;
  Status error;  // about an invalid field
};

}  // namespace kvstore::grpc::h2
