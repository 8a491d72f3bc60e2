// Errors returned to clients: their HTTP status and JSON format. README.md lists the codes.
#pragma once

#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

#include <kvstore/abi/api.h>

#include "net/http.hpp"

namespace kvstore::http {

struct Response;

// An error for the client. Handlers throw it before they start any work, or pass it as a value.
class ApiError : public std::runtime_error {
 public:
  ApiError(int status, std::string error_code, const std::string& message)
      : std::runtime_error(message), http_status(status), code(std::move(error_code)) {}

  int http_status;
  std::string code;
  bool retryable = false;
  bool committed_unknown = false;  // false: the request had no effect
  bool close = false;              // close the connection after the response
  uint32_t retry_after_s = 0;      // Retry-After; 0: none
  uint64_t revision = 0, term = 0;
  std::optional<uint64_t> deleted;              // keys deleted; implies committed "partial"
  std::string leader_name, leader_api_address;  // empty: not known
  std::string headers;                          // extra headers, each "Name: value\r\n"
};

// Returns a 400 error with the code "invalid".
ApiError bad_request(const std::string& message);
// Returns a 400 error with the code "unsupported", for a feature that is not implemented.
ApiError not_supported_yet(std::string_view what);
// Returns the 422 error for an Idempotency-Key that was used for a different request.
ApiError idempotency_mismatch();
ApiError too_large(std::string_view what, uint64_t limit_bytes, std::string_view option);

// Converts an error of the HTTP parser. The result closes the connection.
ApiError framing_error(const net::HttpError& cause);

// These convert an engine error to the HTTP status and code listed in README.md.
ApiError error_from_status(kvs_status status, std::string_view message);
ApiError error_from_result(const kvs_result& result);
// Converts the error of a transaction. With a request id, an unknown outcome is retryable, and
// CONFLICT means that the id was used for a different request.
ApiError error_from_txn(const kvs_result& result, bool has_request_id);
// Converts the error of a request that may already have written data. The result reports an unknown
// outcome.
ApiError error_after_write(const ApiError& error);

// Returns the default error code for `status`, such as "not_found" or "busy".
std::string_view status_name(kvs_status status);

// Appends {"code", "message", "retryable", "committed", "deleted"?, "leader"?}.
void append_error(const ApiError& error, std::string* out);
// Returns a response with the body {"error": {...}} and the matching status and headers.
Response error_response(const ApiError& error);

}  // namespace kvstore::http
