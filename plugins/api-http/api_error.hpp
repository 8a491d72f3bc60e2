// Errors returned to clients: their HTTP status and JSON format. docs/reference/errors.md lists the
// codes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "api/error.hpp"

namespace kvstore::http {

using api::ApiError;
using api::bad_request;
using api::error_from_status;
using sdk::EngineError;

struct Response;

ApiError too_large(std::string_view what, uint64_t limit_bytes, std::string_view option);

// Adds the headers for a result that is a KVS_REPLAYED*, and none for 0.
void add_replayed_headers(uint32_t replayed, Response* response);

// Appends {"code", "message", "retryable", "committed", "deleted"?, "leader"?}.
void append_error(const ApiError& error, std::string* out);
// Returns a response with the body {"error": {...}} and the matching status and headers.
Response error_response(const ApiError& error);

}  // namespace kvstore::http
