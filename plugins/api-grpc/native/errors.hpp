// The errors of the native service.  A handler throws v1::Error, ApiError or EngineError.
#pragma once

#include <string>
#include <string_view>

#include <kvstore.pb.h>

#include "api/error.hpp"
#include "rpc/status.hpp"

namespace kvstore::grpc::native {

// Returns an error for a request that had no effect.
v1::Error refusal(uint64_t http_status, std::string_view code, std::string message);
// Throws the error "invalid" unless the condition holds.
void require(bool condition, const char* message);

v1::Error to_message(const api::ApiError& error);
Status status_of(const v1::Error& error);

}  // namespace kvstore::grpc::native
