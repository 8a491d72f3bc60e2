// The two exceptions that end a call.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include <kvstore/sdk/engine_error.hpp>

namespace kvstore::grpc {

// The values of `grpc-status`.
enum class Code : uint8_t {
  kOk,
  kCancelled,
  kUnknown,
  kInvalidArgument,
  kDeadlineExceeded,
  kNotFound,
  kAlreadyExists,
  kPermissionDenied,
  kResourceExhausted,
  kFailedPrecondition,
  kAborted,
  kOutOfRange,
  kUnimplemented,
  kInternal,
  kUnavailable,
  kDataLoss,
  kUnauthenticated,
};
inline constexpr size_t kCodeCount = static_cast<size_t>(Code::kUnauthenticated) + 1;

// Returns the name that Go's gRPC library, and thus etcd, prints for a code.
inline const char* go_name(Code code) {
  static constexpr const char* kNames[kCodeCount] = {
      "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
      "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
      "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
      "DataLoss", "Unauthenticated"};
  return kNames[static_cast<size_t>(code)];
}

// The outcome of a call, as sent to the client.
struct Status {
  Status() = default;
  Status(Code status_code, std::string text) : code(status_code), message(std::move(text)) {}

  Code code = Code::kOk;
  std::string message;
  std::string details;  // an encoded google.rpc.Status for `grpc-status-details-bin`, or empty
};

// Each protocol translates it into a Status.
using sdk::EngineError;

}  // namespace kvstore::grpc
