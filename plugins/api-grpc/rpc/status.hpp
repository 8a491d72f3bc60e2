// The two exceptions that end a call.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include <kvstore/abi/api.h>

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

// The outcome of a call, as sent to the client.
struct Status {
  Status() = default;
  Status(Code status_code, std::string text) : code(status_code), message(std::move(text)) {}

  Code code = Code::kOk;
  std::string message;
  std::string details;  // an encoded google.rpc.Status for `grpc-status-details-bin`, or empty
};

// A failure in the engine's terms.  Each protocol translates it into a Status.
struct EngineError {
  EngineError(kvs_status engine_status, std::string text)
      : status(engine_status), message(std::move(text)) {}
  explicit EngineError(const kvs_result& result);

  // Returns true if the engine has refused the user.
  bool is_access_error() const { return status == KVS_E_UNAUTHENTICATED || status == KVS_E_DENIED; }

  kvs_status status;
  std::string message;
  std::string code;  // more specific than the status (VERBS.md), or empty
  std::string json;  // kvs_result.json
  bool may_have_committed = false;
  uint64_t revision = 0;            // of the store; 0: unknown
  uint64_t compacted_revision = 0;  // 0: unknown
  std::string leader_name, leader_api_address;
};

}  // namespace kvstore::grpc
