// Client calls that operate on multiple keys.
#include <algorithm>
#include <optional>

#include "client_impl.hpp"
#include "codec.hpp"
#include "txn_codec.hpp"

namespace kvstore::client {
namespace {

// A chunk fits in one server transaction, so its response reports exactly what was deleted.
constexpr uint64_t kDeleteChunkKeys = 10'000;
// Leaves room to append the chunk number.
constexpr size_t kDeleteIdBytesMax = 100;

bool writes(const Operation& operation) {
  return operation.kind == Operation::Kind::kPut || operation.kind == Operation::Kind::kDelete;
}

bool is_transient(const Error& error) {
  return error.kind == ErrorKind::kNoLeader || error.kind == ErrorKind::kUnknownOutcome;
}

bool is_incomplete_batch(const HttpResponse& response) {
  constexpr int kMultiStatus = 207;
  if (response.status != kMultiStatus) return false;
  const auto result = parse_batch_result(response.body);
  return result &&
         std::any_of(result->results.begin(), result->results.end(),
                     [](const OperationResult& r) { return r.error && is_transient(*r.error); });
}

}  // namespace

Result<TxnResult> Client::txn(const Txn& txn, const RequestId& request) {
  return txn_json(txn_document(txn).dump(), request);
}

Result<TxnResult> Client::txn_json(std::string_view document, const RequestId& request) {
  Call call = write_call("POST", kApi + "/txn");
  call.is_write = txn_writes(document);
  call.is_cheap = !call.is_write;
  if (call.is_write) {
    if (auto error = impl_->identify(&call, request)) return *error;
  }
  auto response = impl_->run_text(std::move(call), document);
  return parse_response(response, parse_txn_result, "transaction result");
}

Result<BatchResult> Client::batch(const std::vector<Operation>& operations,
                                  const RequestId& request) {
  Call call = write_call("POST", kApi + "/batch");
  call.is_write = std::any_of(operations.begin(), operations.end(), writes);
  call.is_cheap = !call.is_write;
  if (call.is_write) {
    if (auto error = impl_->identify(&call, request)) return *error;
  }
  if (call.has_request_id()) call.is_incomplete = is_incomplete_batch;
  auto response = impl_->run_json(std::move(call), batch_document(operations));
  auto result = parse_response(response, parse_batch_result, "batch result");
  if (!result) return result;
  if (result->results.size() != operations.size()) return malformed(*response, "batch result");
  for (size_t i = 0; i < operations.size(); ++i) {
    std::optional<Error>& error = result->results[i].error;
    if (!error || !writes(operations[i])) continue;
    // An earlier attempt may have executed an operation that failed in this one.
    if (response->is_retry && (is_transient(*error) || error->code == "standby"))
      error->kind = ErrorKind::kUnknownOutcome;
    if (error->kind == ErrorKind::kUnknownOutcome) error->request = response->request;
  }
  return result;
}

Result<DeleteRangeResult> Client::delete_range(const KeyRange& range,
                                               const DeleteRangeOptions& options) {
  const bool unbounded = range.key.empty() && range.end.empty();
  if (range.kind != KeyRange::Kind::kAll && unbounded) {
    return invalid_argument("the range covers every key; use KeyRange::all() if that is intended");
  }
  const std::string target =
      kApi + "/kv?" + range_query(range) + "&limit=" + std::to_string(kDeleteChunkKeys);
  RequestId request = options.request;
  if (request.id.size() > kDeleteIdBytesMax) {
    return invalid_argument("the request id has more than " + std::to_string(kDeleteIdBytesMax) +
                            " characters");
  }
  if (request.id.empty() && impl_->uses_request_ids()) request = random_request_id();
  // A retry starts again at the first chunk, so it must carry that chunk's revision.  With a later
  // one, the cluster would mistake an expired id for a new one and delete keys written since.
  uint64_t first_revision = 0;
  DeleteRangeResult result;
  const auto fail = [&](Error error) {
    if (!error.request.id.empty()) {
      error.request.id = request.id;
      if (first_revision != 0) error.request.revision = first_revision;
    }
    if (result.deleted != 0) {
      error.message += " (" + std::to_string(result.deleted) + " keys were already deleted)";
    }
    return error;
  };
  for (uint64_t chunk = 0;; ++chunk) {
    Call call = write_call("DELETE", target);
    if (!request.id.empty()) {
      const RequestId chunk_id(request.id + "." + std::to_string(chunk), request.revision);
      if (auto error = impl_->identify(&call, chunk_id)) return *error;
    }
    auto response = impl_->run(call);
    if (!response) return fail(response.error());
    if (chunk == 0) first_revision = response->request.revision;
    const auto document = parse_object(response->http.body);
    if (!document || find_field(*document, "deleted") == nullptr) {
      return fail(malformed(*response, "delete result"));
    }
    result.deleted += get_number(*document, "deleted");
    result.info = response->info;
    if (!get_bool(*document, "more")) return result;
    if (options.on_progress && !options.on_progress(result.deleted)) {
      return Error{ErrorKind::kCancelled, "cancelled",
                   "stopped by the caller after " + std::to_string(result.deleted) + " keys"};
    }
  }
}

Result<CompactResult> Client::compact(uint64_t revision) {
  return discard_history("/admin/compact", revision);
}

Result<CompactResult> Client::bump_revision(uint64_t revision) {
  return discard_history("/admin/bump-revision", revision);
}

Result<CompactResult> Client::discard_history(const char* path, uint64_t revision) {
  auto response = impl_->run_json(write_call("POST", kApi + path), {{"revision", revision}});
  if (!response) return response.error();
  const auto document = parse_object(response->http.body);
  if (!document) return malformed(*response, "compaction result");
  CompactResult result;
  result.compacted_revision = get_number(*document, "compacted_revision");
  result.json = response->http.body;
  result.info = response->info;
  return result;
}

}  // namespace kvstore::client
