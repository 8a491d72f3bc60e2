// The errors of the native service.  A handler throws v1::Error or EngineError.
#pragma once

#include <string>
#include <string_view>

#include <kvstore.pb.h>

#include "rpc/status.hpp"

namespace kvstore::grpc::native {

// Returns an error for a request that had no effect.
v1::Error refusal(uint64_t http_status, std::string_view code, std::string message);
// Throws the error "invalid" unless the condition holds.
void require(bool condition, const char* message);

v1::Error error_of(const EngineError& error);
// Like error_of(), for a transaction with a request id.
v1::Error idempotent_error_of(const EngineError& error);

Status status_of(const v1::Error& error);

}  // namespace kvstore::grpc::native
