#include "native/errors.hpp"

#include <algorithm>

#include <kvstore/sdk/text/utf8.hpp>

namespace kvstore::grpc::native {
namespace {

// Clients limit the size of trailers, typically to 8 KiB.  `grpc-message` must not be cut further,
// even if percent-encoding triples it, because clients compare it with the details.
constexpr size_t kErrorMessageBytesMax = 680;

struct ErrorKind {
  kvs_status status;
  std::string_view code;
  uint64_t http_status;
};

// The last row is the default.
constexpr ErrorKind kErrorKinds[] = {
    {KVS_E_INVALID, "invalid", 400},
    {KVS_E_UNAUTHENTICATED, "unauthenticated", 401},
    {KVS_E_DENIED, "permission_denied", 403},
    {KVS_E_NOT_FOUND, "not_found", 404},
    {KVS_E_CONFLICT, "conflict", 409},
    {KVS_E_COMPACTED, "compacted", 410},
    {KVS_E_BUSY, "busy", 429},
    {KVS_E_UNSUPPORTED, "unsupported", 501},
    {KVS_E_NOT_LEADER, "not_leader", 503},
    {KVS_E_TIMEOUT, "timeout", 503},
    {KVS_E_UNREACHABLE, "unreachable", 503},
    {KVS_E_CANCELLED, "cancelled", 503},
    {KVS_E_CLOSED, "closed", 503},
    {KVS_E_INDETERMINATE, "indeterminate", 504},
    {KVS_E_NO_SPACE, "no_space", 507},
    {KVS_E_NO_MEMORY, "no_memory", 500},
    {KVS_E_IO, "io", 500},
    {KVS_E_CORRUPT, "corrupt", 500},
    {KVS_E_INTERNAL, "internal", 500},
};

Code grpc_code_of(const v1::Error& error) {
  switch (error.http_status()) {
    case 400:
    case 413:
    case 422:
      return Code::kInvalidArgument;
    case 401:
      return Code::kUnauthenticated;
    case 403:
      return Code::kPermissionDenied;
    case 404:
      return Code::kNotFound;
    case 409:
    case 412:
    case 421:
      return Code::kFailedPrecondition;
    case 410:
      return Code::kOutOfRange;
    case 429:
    case 507:
      return Code::kResourceExhausted;
    case 501:
      return Code::kUnimplemented;
    // Clients and proxies retry UNAVAILABLE automatically, so it must be safe.
    case 503:
    case 504:
      return error.retryable() ? Code::kUnavailable : Code::kUnknown;
    default:
      return Code::kInternal;
  }
}

}  // namespace

v1::Error refusal(uint64_t http_status, std::string_view code, std::string message) {
  message.resize(std::min(message.size(), kErrorMessageBytesMax));
  if (!sdk::is_utf8(message)) {
    std::ranges::replace_if(
        message, [](char c) { return (c & 0x80) != 0; }, '?');
  }
  v1::Error error;
  error.set_http_status(http_status);
  error.set_code(std::string(code));
  error.set_message(message.empty() ? error.code() : message);
  error.set_retryable(http_status == 429 || http_status == 503);
  error.set_committed("no");
  return error;
}

void require(bool condition, const char* message) {
  if (!condition) throw refusal(400, "invalid", message);
}

v1::Error error_of(const EngineError& error) {
  const ErrorKind& kind = *std::ranges::find(std::begin(kErrorKinds), std::end(kErrorKinds) - 1,
                                             error.status, &ErrorKind::status);
  v1::Error out =
      refusal(kind.http_status, error.code.empty() ? kind.code : error.code, error.message);
  if (error.may_have_committed || error.status == KVS_E_INDETERMINATE) {
    if (out.retryable()) out.set_http_status(504);
    out.set_retryable(false);
    out.set_committed("unknown");
  }
  out.mutable_header()->set_revision(error.revision);
  out.set_compacted_revision(error.compacted_revision);
  if (!error.leader_name.empty()) out.mutable_leader()->set_node_id(error.leader_name);
  if (!error.leader_api_address.empty())
    out.mutable_leader()->set_api_address(error.leader_api_address);
  return out;
}

v1::Error idempotent_error_of(const EngineError& error) {
  if (error.status == KVS_E_CONFLICT) {
    return refusal(422, "idempotency_mismatch",
                   "the request id was already used for a different request: use a new id");
  }
  v1::Error out = error_of(error);
  if (error.status == KVS_E_COMPACTED) {
    out.set_code("request_too_old");
  } else if (out.committed() == "unknown") {
    out.set_retryable(true);
  }
  return out;
}

Status status_of(const v1::Error& error) {
  Status status(grpc_code_of(error), error.message());
  v1::StatusDetails details;
  details.set_code(static_cast<int32_t>(status.code));
  details.set_message(status.message);
  details.mutable_detail()->set_type_url("type.googleapis.com/kvstore.v1.Error");
  *details.mutable_detail()->mutable_error() = error;
  status.details = details.SerializeAsString();
  return status;
}

}  // namespace kvstore::grpc::native
