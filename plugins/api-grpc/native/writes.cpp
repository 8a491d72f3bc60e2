// Puts, deletes, transactions and batches.
#include <algorithm>
#include <vector>

#include "api/batch.hpp"
#include "native/operations.hpp"

namespace kvstore::grpc::native {
namespace {

using google::protobuf::RepeatedPtrField;

constexpr uint64_t kUploadTimeoutMs = 60'000;
constexpr size_t kRequestIdBytesMax = 128;
// Leaves room for the number of an operation.
constexpr size_t kBatchIdBytesMax = 120;
constexpr int kBatchOperationsMax = 1000;
constexpr size_t kBatchConcurrency = 128;
constexpr uint64_t kBatchValueBytesMax = 3 << 20;

kvs_call writer_of(Call& call, const v1::RequestHeader& header, uint64_t default_ms = kTimeoutMs) {
  const std::string& id = header.request_id();
  require(id.size() <= kRequestIdBytesMax &&
              std::ranges::all_of(id, [](char c) { return c > ' ' && c < '\x7f'; }),
          "request_id: must have at most 128 visible ASCII characters");
  kvs_call caller = caller_of(call, header, default_ms);
  caller.request_id = sdk::slice(id);
  if (!id.empty()) caller.request_revision = header.request_revision();
  return caller;
}

void describe(const kvs_result& result, v1::ResponseHeader* header) {
  header->set_revision(result.revision);
  header->set_replayed(result.replayed != 0);
  header->set_shortened(result.replayed == KVS_REPLAYED_SHORTENED);
}

template <typename Request>
api::KeyTxn key_txn_of(const Request& request, uint32_t kind) {
  require(!request.key().empty(), "key: must not be empty");
  const uint32_t flags = request.prev() ? uint32_t{KVS_OP_PREV} : 0;
  api::KeyTxn txn(sdk::key_op(kind, request.key(), flags), /*reads_back=*/kind == KVS_OP_PUT);
  if (request.has_if_mod_revision()) txn.require_revision(request.if_mod_revision());
  if (request.if_absent()) txn.require_absent();
  return txn;
}

// Fills in what puts and deletes have in common.  Throws if a condition did not hold.
template <typename Response>
void describe_write(const kvs_result& result, size_t op_count, Response* response) {
  if (result.succeeded == 0) throw to_message(api::failed_condition(result));
  api::check_op_count(result, op_count);
  describe(result, response->mutable_header());
  if (result.ops[0].item_count != 0)
    copy_item(result.ops[0].items[0], true, response->mutable_prev());
}

// Receives the next message of an upload, which may have at most `missing_bytes`.
Task<> receive_piece(Call& call, uint64_t deadline_ns, uint64_t missing_bytes,
                     v1::PutRequest* piece) {
  Input input = Input::kLater;
  while ((input = call.try_receive(piece)) == Input::kLater) {
    if (call.now_ns() >= deadline_ns)
      throw refusal(503, "timeout", "the value did not arrive in time");
    co_await call.wait(deadline_ns);
  }
  require(input == Input::kMessage, "the value is shorter than value_bytes");
  require(piece->value().size() <= missing_bytes, "the value is longer than value_bytes");
}

Task<> put_value(Call& call, const v1::PutRequest& request, uint64_t bytes,
                 v1::PutResponse* response) {
  const bool is_large = bytes > kInlineValueBytesMax;
  const kvs_call caller =
      writer_of(call, request.header(), is_large ? kUploadTimeoutMs : kTimeoutMs);
  api::KeyTxn put = key_txn_of(request, KVS_OP_PUT);
  put.op().lease = request.lease();
  put.op().ttl_ms = request.ttl_ms();
  api::ValueWriter value(call, caller, request.key(), put.reads(), bytes);
  try {
    if (is_large) co_await value.open();
  } catch (const EngineError& error) {
    if (error.status == KVS_E_INVALID) throw refusal(413, "too_large", error.message);
    throw;
  }
  uint64_t missing_bytes = bytes - request.value().size();
  if (is_large || missing_bytes != 0) {
    call.reserve_memory(
        std::min(bytes, kInlineValueBytesMax + call.context().options.message_bytes_max()));
  }
  co_await value.append(request.value(), missing_bytes == 0);
  v1::PutRequest piece;
  while (missing_bytes != 0) {
    co_await receive_piece(call, caller.deadline_ns, missing_bytes, &piece);
    missing_bytes -= piece.value().size();
    co_await value.append(piece.value(), missing_bytes == 0);
  }
  value.attach(&put.op());
  const auto take = [&](const kvs_result& result) {
    describe_write(result, 2, response);
    if (result.ops[1].item_count != 0)
      copy_item(result.ops[1].items[0], false, response->mutable_item());
  };
  const kvs_txn txn = put.get();
  co_await transact(call, caller, txn, take);
}

Task<> handle_put(Call& call, const v1::PutRequest& request, v1::PutResponse* response) {
  require(request.value_bytes() == 0 || request.value_bytes() == request.value().size(),
          "value_bytes: differs from the size of the value");
  return put_value(call, request, request.value().size(), response);
}

Task<> handle_upload(Call& call, const v1::PutRequest& request, v1::PutResponse* response) {
  require(request.has_value_bytes(), "value_bytes: missing");
  require(request.value().size() <= request.value_bytes(), "the value is longer than value_bytes");
  return put_value(call, request, request.value_bytes(), response);
}

Task<> handle_delete(Call& call, const v1::DeleteRequest& request, v1::DeleteResponse* response) {
  const kvs_call caller = writer_of(call, request.header());
  const api::KeyTxn erase = key_txn_of(request, KVS_OP_DELETE);
  const auto take = [&](const kvs_result& result) {
    describe_write(result, 1, response);
    response->set_deleted(result.ops[0].count);
  };
  const kvs_txn txn = erase.get();
  co_await transact(call, caller, txn, take);
}

Task<> handle_delete_range(Call& call, const v1::DeleteRangeRequest& request,
                           v1::DeleteResponse* response) {
  require(request.limit() <= api::kChangedKeysMax, "limit: must be at most 10000");
  const kvs_call caller = writer_of(call, request.header());
  kvs_op op{};
  op.kind = KVS_OP_DELETE;
  op.range = explicit_range_of(request.range());
  op.limit = request.limit() != 0 ? request.limit() : api::kChangedKeysMax;
  const auto take = [&](const kvs_result& result) {
    describe(result, response->mutable_header());
    response->set_deleted(result.ops[0].count);
  };
  api::RangeDelete steps(op);
  const bool has_more = co_await steps.step(call, caller, take);
  response->set_more(has_more);
}

// Converts each element, and adds its position to an error.
template <typename Element, typename Converted>
std::vector<Converted> convert_list(const std::string& name, const RepeatedPtrField<Element>& list,
                                    Converted (*convert)(const Element&)) {
  std::vector<Converted> out;
  try {
    for (const Element& element : list) out.push_back(convert(element));
  } catch (v1::Error& error) {
    error.set_message(name + "[" + std::to_string(out.size()) + "]: " + error.message());
    throw;
  }
  return out;
}

kvs_op txn_op_of(const v1::Operation& operation) {
  require(!operation.has_if_mod_revision() && !operation.if_absent(),
          "only a batch takes if_mod_revision and if_absent: use a compare");
  return op_of(operation);
}

Task<> handle_txn(Call& call, const v1::TxnRequest& request, v1::TxnResponse* response) {
  require(request.then_ops_size() + request.else_ops_size() != 0,
          "then: at least one operation is required in then or else");
  const kvs_call caller = writer_of(call, request.header());
  const auto compares = convert_list("compares", request.compares(), compare_of);
  const auto then_ops = convert_list("then", request.then_ops(), txn_op_of);
  const auto else_ops = convert_list("else", request.else_ops(), txn_op_of);
  const auto take = [&](const kvs_result& result) {
    response->set_succeeded(result.succeeded != 0);
    const std::vector<kvs_op>& ops = response->succeeded() ? then_ops : else_ops;
    api::check_op_count(result, ops.size());
    describe(result, response->mutable_header());
    for (size_t i = 0; i < ops.size(); ++i) copy_result(ops[i], result, i, response->add_results());
    call.reserve_memory(response->ByteSizeLong());
  };
  const kvs_txn txn = make_txn(compares, then_ops, else_ops);
  co_await transact(call, caller, txn, take);
}

api::BatchOp batch_op_of(const v1::Operation& operation) {
  api::BatchOp out{.op = op_of(operation), .if_absent = operation.if_absent()};
  require(out.op.range.kind == KVS_RANGE_KEY, "a batch takes only single keys");
  if (operation.has_if_mod_revision()) out.if_mod_revision = operation.if_mod_revision();
  return out;
}

class BatchResults final : public api::BatchOutcomes {
 public:
  BatchResults(Call& call, const std::vector<api::BatchOp>& ops, v1::BatchResponse* response)
      : call_(call), ops_(ops) {
    while (results_.size() < ops.size()) results_.push_back(response->add_results());
  }

  void on_result(size_t index, const kvs_result& result, size_t position) override {
    if (!ops_[index].writes() && result.ops[position].count == 0)
      return on_error(index, api::key_not_found());
    copy_result(ops_[index].op, result, position, results_[index]);
    results_[index]->set_replayed(result.replayed != 0);
    for (v1::Item& item : *results_[index]->mutable_items()) limit_value(&item);
  }
  void on_error(size_t index, const api::ApiError& error) override {
    results_[index]->Clear();
    results_[index]->set_replayed(error.replayed != 0);
    *results_[index]->mutable_error() = to_message(error);
  }

 private:
  void limit_value(v1::Item* item) {
    const uint64_t bytes = item->value().size();
    if (bytes == 0 || (value_bytes_ += bytes) <= kBatchValueBytesMax)
      return call_.reserve_memory(bytes);
    item->set_allocated_value(nullptr);  // frees the memory, unlike clear_value()
    item->set_value_bytes(bytes);
    item->set_value_omitted(true);
  }

  Call& call_;
  const std::vector<api::BatchOp>& ops_;
  std::vector<v1::OperationResult*> results_;
  std::atomic<uint64_t> value_bytes_{0};
};

Task<> handle_batch(Call& call, const v1::BatchRequest& request, v1::BatchResponse* response) {
  require(request.operations_size() >= 1 && request.operations_size() <= kBatchOperationsMax,
          "operations: must have 1 to 1000 entries");
  require(request.header().request_id().size() <= kBatchIdBytesMax,
          "request_id: must have at most 120 characters in a batch");
  const kvs_call caller = writer_of(call, request.header());
  const auto ops = convert_list("operations", request.operations(), batch_op_of);
  BatchResults results(call, ops, response);
  // kvstore.proto promises each operation a transaction of its own.
  const api::BatchBounds bounds{.concurrency = kBatchConcurrency, .is_separate = true};
  const api::BatchSummary summary =
      co_await run_batch(call, caller, ops, bounds, nullptr, &results);
  response->mutable_header()->set_revision(summary.revision);
}

}  // namespace

void add_write_methods(Router* router) {
  add_method(router, "Put", handle_put);
  add_method(router, "Upload", handle_upload);
  add_method(router, "Delete", handle_delete);
  add_method(router, "DeleteRange", handle_delete_range);
  add_method(router, "Txn", handle_txn);
  add_method(router, "Batch", handle_batch);
}

}  // namespace kvstore::grpc::native
