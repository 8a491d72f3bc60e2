#include "api/error.hpp"

#include <algorithm>

namespace kvstore::api {
namespace {

struct StatusRow {
  kvs_status status;
  std::string_view name;
  int http_status;
  bool retryable;
  uint32_t retry_after_s;
};

constexpr StatusRow kStatusTable[] = {
    {KVS_E_INVALID, "invalid", 400, false, 0},
    {KVS_E_UNSUPPORTED, "unsupported", 501, false, 0},
    {KVS_E_INCOMPATIBLE, "incompatible", 500, false, 0},
    {KVS_E_UNAUTHENTICATED, "unauthenticated", 401, false, 0},
    {KVS_E_DENIED, "permission_denied", 403, false, 0},
    {KVS_E_NOT_FOUND, "not_found", 404, false, 0},
    {KVS_E_END, "end", 500, false, 0},
    {KVS_E_COMPACTED, "compacted", 410, false, 0},
    {KVS_E_CONFLICT, "conflict", 409, false, 0},
    {KVS_E_NOT_LEADER, "not_leader", 421, true, 0},
    {KVS_E_BUSY, "busy", 429, true, 1},
    {KVS_E_TIMEOUT, "timeout", 503, true, 1},
    {KVS_E_UNREACHABLE, "unreachable", 503, true, 1},
    {KVS_E_INDETERMINATE, "indeterminate", 504, false, 0},
    {KVS_E_CANCELLED, "cancelled", 503, true, 1},
    {KVS_E_CLOSED, "closed", 503, true, 1},
    {KVS_E_NO_MEMORY, "no_memory", 500, false, 0},
    {KVS_E_NO_SPACE, "no_space", 507, false, 0},
    {KVS_E_IO, "io", 500, false, 0},
    {KVS_E_CORRUPT, "corrupt", 500, false, 0},
    {KVS_E_INTERNAL, "internal", 500, false, 0},
};
constexpr StatusRow kUnknownRow = {KVS_E_INTERNAL, "internal", 500, false, 0};

const StatusRow& row_of(kvs_status status) {
  for (const StatusRow& row : kStatusTable) {
    if (row.status == status) return row;
  }
  return kUnknownRow;
}

}  // namespace

ApiError bad_request(const std::string& message) {
  return ApiError(400, "invalid", message);
}

ApiError key_not_found() {
  return ApiError(404, "not_found", "the key does not exist");
}

ApiError error_from_status(kvs_status status, std::string_view message) {
  return error_of(sdk::EngineError(status, std::string(message)));
}

ApiError error_of(const sdk::EngineError& cause) {
  if (cause.has_request_id && cause.status == KVS_E_CONFLICT) {
    ApiError mismatch(422, "idempotency_mismatch",
                      "the request id was already used for a different request: use a new id");
    mismatch.revision = cause.revision;
    mismatch.term = cause.term;
    return mismatch;
  }
  if (cause.code == "not_hosted") {
    ApiError redirection(421, cause.code, cause.message);
    redirection.retryable = true;
    redirection.hosts = cause.json;
    return redirection;
  }
  const bool is_read_only = cause.code == "standby" || cause.code == "corrupt_alarm";
  const StatusRow& row = row_of(is_read_only ? KVS_E_CONFLICT : cause.status);
  ApiError error(row.http_status, cause.code.empty() ? std::string(row.name) : cause.code,
                 cause.message.empty() ? std::string(row.name) : cause.message);
  error.committed_unknown = cause.may_have_committed;
  if (!error.committed_unknown) {
    error.retryable = row.retryable;
    error.retry_after_s =
        std::max(row.retry_after_s, static_cast<uint32_t>((cause.retry_after_ms + 999) / 1000));
  } else if (error.http_status == 503 || error.http_status == 429) {
    error.http_status = 504;  // the others would invite a retry, which is not safe
  }
  if (cause.has_request_id && cause.status == KVS_E_COMPACTED) {
    error.code = "request_too_old";  // not retryable: every retry would fail in the same way
  } else if (cause.has_request_id && error.committed_unknown) {
    error.retryable = true;
  }
  // A client without a user learns nothing about the cluster.
  if (cause.status == KVS_E_UNAUTHENTICATED) return error;
  error.revision = cause.revision;
  error.term = cause.term;
  error.compacted_revision = cause.compacted_revision;
  error.leader_name = cause.leader_name;
  error.leader_api_address = cause.leader_api_address;
  return error;
}

ApiError error_after_write(const ApiError& error) {
  if (error.committed_unknown || error.deleted) return error;
  ApiError unknown = error_from_status(
      KVS_E_INDETERMINATE,
      std::string("the request failed but may have written data: ") + error.what());
  unknown.revision = error.revision;
  unknown.term = error.term;
  return unknown;
}

}  // namespace kvstore::api
