// Puts, deletes, transactions and batches.
//
// Put, Delete and Txn build the same transactions as the HTTP API, so that a request id can be
// retried over either protocol.
#include <algorithm>
#include <optional>
#include <set>
#include <vector>

#include <kvstore/sdk/guard.hpp>

#include "native/operations.hpp"

namespace kvstore::grpc::native {
namespace {

using google::protobuf::RepeatedPtrField;
using OnResult = std::function<void(const kvs_result&)>;

constexpr uint64_t kUploadTimeoutMs = 60'000;
constexpr size_t kRequestIdBytesMax = 128;
// Leaves room for the number of an operation.
constexpr size_t kBatchIdBytesMax = 120;
constexpr int kBatchOperationsMax = 1000;
constexpr size_t kBatchConcurrency = 128;
constexpr uint64_t kBatchValueBytesMax = 3 << 20;

struct WritePlan {
  std::vector<kvs_compare> compares;
  std::vector<kvs_op> then_ops, else_ops;
};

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

// Runs a transaction and describes it in `header`.  Throws v1::Error.
Task<> commit(Call& call, kvs_call caller, const WritePlan& plan, v1::ResponseHeader* header,
              const OnResult& on_result) {
  const kvs_txn txn = make_txn(plan.compares, plan.then_ops, plan.else_ops);
  const OnResult take = [&](const kvs_result& result) {
    if (result.op_count != (result.succeeded != 0 ? txn.then_count : txn.else_count)) {
      throw EngineError(KVS_E_INTERNAL, "the transaction has the wrong number of results");
    }
    header->set_revision(result.revision);
    header->set_replayed(result.replayed != 0);
    header->set_shortened(result.replayed == KVS_REPLAYED_SHORTENED);
    on_result(result);
  };
  try {
    co_await transact(call, caller, txn, take);
  } catch (const EngineError& error) {
    throw caller.request_id.len != 0 ? idempotent_error_of(error) : error_of(error);
  }
}

kvs_op key_op(uint32_t kind, std::string_view key, uint32_t flags) {
  kvs_op op{};
  op.kind = kind;
  op.flags = flags;
  op.range = {sdk::slice(key), {}, KVS_RANGE_KEY, 0};
  return op;
}

// Runs `op` if the request's conditions hold, and otherwise looks up its key.
template <typename Request>
WritePlan conditional_plan(const Request& request, const kvs_op& op) {
  require(op.range.key.len != 0, "key: must not be empty");
  WritePlan plan;
  const auto add = [&](uint32_t target, uint32_t relation, uint64_t number) {
    kvs_compare& compare = plan.compares.emplace_back();
    compare.target = target;
    compare.op = relation;
    compare.range = op.range;
    compare.number = number;
  };
  if (request.has_if_mod_revision()) {
    add(KVS_CMP_VERSION, KVS_CMP_GT, 0);
    add(KVS_CMP_MOD_REVISION, KVS_CMP_EQ, request.if_mod_revision());
  }
  if (request.if_absent()) add(KVS_CMP_VERSION, KVS_CMP_EQ, 0);
  plan.then_ops.push_back(op);
  if (!plan.compares.empty())
    plan.else_ops.push_back(key_op(KVS_OP_GET, sdk::view(op.range.key), KVS_OP_KEYS_ONLY));
  return plan;
}

// Throws if the conditions of a conditional_plan() did not hold.
void check_conditions(const kvs_result& result, const v1::ResponseHeader& header) {
  if (result.succeeded != 0) return;
  const uint64_t revision = result.ops[0].item_count != 0 ? result.ops[0].items[0].mod_revision : 0;
  v1::Error error =
      refusal(412, "precondition_failed",
              revision == 0 ? "the key does not exist"
                            : "the key is at mod_revision " + std::to_string(revision));
  error.set_current_revision(revision);
  *error.mutable_header() = header;
  throw error;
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

Upload open_upload(const Call& call, const kvs_call& caller, uint64_t bytes) {
  const kvs_engine& engine = *call.context().engine;
  kvs_upload* opened = nullptr;
  kvs_error error = sdk::make_error();
  const kvs_status status = engine.upload_open(engine.ctx, &caller, bytes, &opened, &error);
  if (status == KVS_E_INVALID) throw refusal(413, "too_large", error.message);
  check(status, error);
  return Upload(opened, engine.upload_close);
}

// Receives the rest of a value that starts with `buffer`.  Passes it to `target`, or leaves it in
// `buffer` if that is null.
Task<> receive_value(Call& call, uint64_t deadline_ns, uint64_t bytes, kvs_upload* target,
                     std::string* buffer) {
  call.reserve_memory(
      std::min(bytes, kInlineValueBytesMax + call.context().options.message_bytes_max()));
  for (uint64_t missing_bytes = bytes - buffer->size();;) {
    while (target != nullptr && buffer->size() >= (missing_bytes == 0 ? 1 : kInlineValueBytesMax)) {
      const std::string_view part = std::string_view(*buffer).substr(0, kInlineValueBytesMax);
      try {
        co_await upload_part(call, target, part);
      } catch (const EngineError& error) {
        // No key changes before the final transaction, so the outcome is known.
        throw EngineError(error.status == KVS_E_INDETERMINATE ? KVS_E_CANCELLED : error.status,
                          error.message);
      }
      buffer->erase(0, part.size());
    }
    if (missing_bytes == 0) co_return;
    v1::PutRequest piece;
    co_await receive_piece(call, deadline_ns, missing_bytes, &piece);
    buffer->append(piece.value());
    missing_bytes -= piece.value().size();
  }
}

Task<> put_value(Call& call, const v1::PutRequest& request, uint64_t bytes,
                 v1::PutResponse* response) {
  const bool is_large = bytes > kInlineValueBytesMax;
  const kvs_call caller =
      writer_of(call, request.header(), is_large ? kUploadTimeoutMs : kTimeoutMs);
  WritePlan plan = conditional_plan(request, key_op(KVS_OP_PUT, request.key(), 0));
  plan.then_ops.push_back(key_op(KVS_OP_GET, request.key(), KVS_OP_KEYS_ONLY));
  const bool reads = request.prev() || !plan.compares.empty();
  if (is_large) co_await check_writable(call, caller, request.key(), reads);
  const Upload parts = is_large ? open_upload(call, caller, bytes) : Upload(nullptr, nullptr);
  kvs_op& put = plan.then_ops[0];
  if (request.prev()) put.flags = KVS_OP_PREV;
  put.lease = request.lease();
  put.ttl_ms = request.ttl_ms();
  put.value = sdk::slice(request.value());
  put.upload = parts.get();
  std::string buffer;
  if (is_large || request.value().size() < bytes) {
    buffer = request.value();
    co_await receive_value(call, caller.deadline_ns, bytes, parts.get(), &buffer);
    put.value = sdk::slice(buffer);
  }
  const OnResult take = [&](const kvs_result& result) {
    check_conditions(result, response->header());
    if (result.ops[0].item_count != 0)
      copy_item(result.ops[0].items[0], true, response->mutable_prev());
    if (result.ops[1].item_count != 0)
      copy_item(result.ops[1].items[0], false, response->mutable_item());
  };
  co_await commit(call, caller, plan, response->mutable_header(), take);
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
  const uint32_t flags = request.prev() ? uint32_t{KVS_OP_PREV} : 0;
  const WritePlan plan = conditional_plan(request, key_op(KVS_OP_DELETE, request.key(), flags));
  const OnResult take = [&](const kvs_result& result) {
    check_conditions(result, response->header());
    response->set_deleted(result.ops[0].count);
    if (result.ops[0].item_count != 0)
      copy_item(result.ops[0].items[0], true, response->mutable_prev());
  };
  co_await commit(call, caller, plan, response->mutable_header(), take);
}

// If the keys hold too much data for one transaction, tries again with a lower limit.  All limits
// share the request id, so at most one takes effect.  A retry finds it by trying each in turn.  The
// second round finds a limit that a concurrent attempt committed during the first.
Task<> handle_delete_range(Call& call, const v1::DeleteRangeRequest& request,
                           v1::DeleteResponse* response) {
  constexpr uint64_t kDivisor = 8;
  require(request.limit() <= kOperationKeysMax, "limit: must be at most 10000");
  const uint64_t first_limit = request.limit() != 0 ? request.limit() : kOperationKeysMax;
  const kvs_call caller = writer_of(call, request.header());
  WritePlan plan;
  kvs_op& op = plan.then_ops.emplace_back();
  op.kind = KVS_OP_DELETE;
  op.range = explicit_range_of(request.range());
  op.limit = first_limit;
  const OnResult take = [&](const kvs_result& result) {
    response->set_deleted(result.ops[0].count);
    response->set_more(result.ops[0].count == op.limit);
  };
  for (int rounds = 0;;) {
    try {
      co_await commit(call, caller, plan, response->mutable_header(), take);
      co_return;
    } catch (const v1::Error& error) {
      if (error.code() != "txn_too_large" && error.code() != "idempotency_mismatch") throw;
      if (op.limit == 1 && ++rounds == 2) throw;
    }
    op.limit = op.limit == 1 ? first_limit : std::max<uint64_t>(op.limit / kDivisor, 1);
  }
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
  WritePlan plan;
  plan.compares = convert_list("compares", request.compares(), compare_of);
  plan.then_ops = convert_list("then", request.then_ops(), txn_op_of);
  plan.else_ops = convert_list("else", request.else_ops(), txn_op_of);
  const OnResult take = [&](const kvs_result& result) {
    response->set_succeeded(result.succeeded != 0);
    const std::vector<kvs_op>& ops = response->succeeded() ? plan.then_ops : plan.else_ops;
    for (size_t i = 0; i < ops.size(); ++i) copy_result(ops[i], result, i, response->add_results());
    call.reserve_memory(response->ByteSizeLong());
  };
  co_await commit(call, caller, plan, response->mutable_header(), take);
}

WritePlan batch_plan_of(const v1::Operation& operation) {
  const kvs_op op = op_of(operation);
  require(op.range.kind == KVS_RANGE_KEY, "a batch takes only single keys");
  return conditional_plan(operation, op);
}

// Runs the operations in groups with distinct keys.  Those of one group run concurrently.
class BatchRun {
 public:
  BatchRun(Call& call, const v1::BatchRequest& request, v1::BatchResponse* response)
      : call_(call),
        caller_(writer_of(call, request.header())),
        plans_(convert_list("operations", request.operations(), batch_plan_of)),
        response_(response) {}

  Task<> run() {
    size_t next = 0;
    while (next < plans_.size() && !is_interrupted_) {
      std::set<std::string_view> keys;
      while (next + keys.size() < plans_.size() && keys.size() < kBatchConcurrency) {
        if (!keys.insert(sdk::view(plans_[next + keys.size()].then_ops[0].range.key)).second) break;
      }
      std::vector<Task<>> group;
      group.reserve(keys.size());
      while (group.size() < keys.size()) group.push_back(run_one(next++));
      for (Task<>& task : group) co_await Task<>(std::move(task));
      if (too_old_) throw *too_old_;
      if (std::ranges::all_of(response_->results(), is_unauthenticated))
        throw response_->results(0).error();
    }
    // They must not overtake an operation that a retry may still execute.
    for (; next < plans_.size(); ++next) {
      *response_->add_results()->mutable_error() =
          refusal(503, "timeout", "not started, because an earlier operation did not complete");
    }
  }

 private:
  static bool is_unauthenticated(const v1::OperationResult& result) {
    return result.error().http_status() == 401;
  }

  Task<> run_one(size_t index) {
    v1::OperationResult* out = response_->add_results();
    const kvs_op& op = plans_[index].then_ops[0];
    const bool reads = op.kind == KVS_OP_GET;
    // A client's own id cannot contain a space.
    const std::string id = std::string(sdk::view(caller_.request_id)) + " " + std::to_string(index);
    kvs_call caller = caller_;
    caller.request_id = reads || caller_.request_id.len == 0 ? kvs_slice{} : sdk::slice(id);
    v1::ResponseHeader header;
    const OnResult take = [&](const kvs_result& result) {
      check_conditions(result, header);
      if (reads && result.ops[0].count == 0)
        throw refusal(404, "not_found", "the key does not exist");
      copy_result(op, result, 0, out);
      for (v1::Item& item : *out->mutable_items()) limit_value(&item);
    };
    try {
      co_await commit(call_, caller, plans_[index], &header, take);
    } catch (const v1::Error& error) {
      out->Clear();
      if (error.code() == "request_too_old") too_old_ = error;
      *out->mutable_error() = error;
      if (error.retryable() || error.committed() != "no") is_interrupted_ = true;
    }
    out->set_replayed(header.replayed());
    response_->mutable_header()->set_revision(
        std::max(response_->header().revision(), header.revision()));
  }

  // [any-thread]
  void limit_value(v1::Item* item) {
    const uint64_t bytes = item->value().size();
    if (bytes == 0 || (value_bytes_ += bytes) <= kBatchValueBytesMax)
      return call_.reserve_memory(bytes);
    item->set_allocated_value(nullptr);  // frees the memory, unlike clear_value()
    item->set_value_bytes(bytes);
    item->set_value_omitted(true);
  }

  Call& call_;
  const kvs_call caller_;
  const std::vector<WritePlan> plans_;
  v1::BatchResponse* const response_;
  std::atomic<uint64_t> value_bytes_{0};
  bool is_interrupted_ = false;
  std::optional<v1::Error>
      too_old_;  // fails the whole call, so that the client renews its revision
};

Task<> handle_batch(Call& call, const v1::BatchRequest& request, v1::BatchResponse* response) {
  require(request.operations_size() >= 1 && request.operations_size() <= kBatchOperationsMax,
          "operations: must have 1 to 1000 entries");
  require(request.header().request_id().size() <= kBatchIdBytesMax,
          "request_id: must have at most 120 characters in a batch");
  BatchRun batch(call, request, response);
  co_await batch.run();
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
