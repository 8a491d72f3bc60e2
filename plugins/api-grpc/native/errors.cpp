#include "native/errors.hpp"

#include <algorithm>

#include <kvstore/sdk/text/utf8.hpp>

namespace kvstore::grpc::native {
namespace {

// Clients limit the size of trailers, typically to 8 KiB.  `grpc-message` must not be cut further,
// even if percent-encoding triples it, because clients compare it with the details.
constexpr size_t kErrorMessageBytesMax = 680;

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

v1::Error to_message(const api::ApiError& error) {
  // Only an HTTP client can choose the leader, so here another node is as good.
  const bool is_redirection = error.code == "not_leader" || error.code == "not_hosted";
  const int http_status = !is_redirection ? error.http_status : error.committed_unknown ? 504 : 503;
  v1::Error out = refusal(static_cast<uint64_t>(http_status), error.code, error.what());
  out.set_retryable(error.retryable);
  if (error.committed_unknown) out.set_committed("unknown");
  if (error.current_revision) out.set_current_revision(*error.current_revision);
  out.set_compacted_revision(error.compacted_revision);
  out.mutable_header()->set_revision(error.revision);
  out.mutable_header()->set_replayed(error.replayed != 0);
  out.mutable_header()->set_shortened(error.replayed == KVS_REPLAYED_SHORTENED);
  if (!error.leader_name.empty()) out.mutable_leader()->set_node_id(error.leader_name);
  if (!error.leader_api_address.empty())
    out.mutable_leader()->set_api_address(error.leader_api_address);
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
