// etcd's Txn.  One that may write becomes a transaction of the engine.  One that only reads uses a
// reader, so it needs no log entry and has no limit on its results.
#include <algorithm>
#include <list>
#include <map>
#include <span>
#include <vector>

#include "etcd/kv.hpp"
#include "etcd/late_reads.hpp"
#include "etcd/late_values.hpp"
#include "etcd/range.hpp"
#include "etcd/validate.hpp"
#include "etcd/write.hpp"

namespace kvstore::grpc::etcd {
namespace {

// An operation that runs, and its response.
struct TxnStep {
  const pb::RequestOp* request;
  pb::ResponseOp* response;
};

// Appends the operations of all branches, except for the nested transactions themselves.
void collect_ops(const pb::TxnRequest& txn, std::vector<const pb::RequestOp*>* ops) {
  for (const auto* branch : {&txn.success(), &txn.failure()}) {
    for (const pb::RequestOp& op : *branch) {
      if (op.has_request_txn()) {
        collect_ops(op.request_txn(), ops);
      } else {
        ops->push_back(&op);
      }
    }
  }
}

bool reads_history(const pb::RequestOp& op) {
  return op.request_range().revision() > 0;
}

// Inside a transaction, a header has only the revision.
template <typename Response>
void set_inner_header(uint64_t revision, Response* response) {
  response->clear_header();
  response->mutable_header()->set_revision(static_cast<int64_t>(revision));
}

kvs_compare to_compare(const pb::Compare& compare) {
  // In the order of etcd's enums.
  constexpr uint32_t kOperators[] = {KVS_CMP_EQ, KVS_CMP_GT, KVS_CMP_LT, KVS_CMP_NE};
  constexpr uint32_t kTargets[] = {KVS_CMP_VERSION, KVS_CMP_CREATE_REVISION, KVS_CMP_MOD_REVISION,
                                   KVS_CMP_VALUE, KVS_CMP_LEASE};
  const int64_t numbers[] = {compare.version(), compare.create_revision(), compare.mod_revision(),
                             0, compare.lease()};
  kvs_compare out{};
  out.target = kTargets[compare.target()];
  out.op = kOperators[compare.result()];
  // In other comparisons, the flag has no effect.
  if (!compare.range_end().empty() || (out.target == KVS_CMP_VALUE && out.op == KVS_CMP_NE)) {
    out.flags = KVS_CMP_ABSENT_AS_ZERO;
  }
  out.range = to_engine_range(compare.key(), compare.range_end());
  if (out.target == KVS_CMP_VALUE) out.value = sdk::slice(compare.value());
  out.number = static_cast<uint64_t>(numbers[compare.target()]);
  // The engine compares unsigned numbers.  A negative one is above all others instead of below.
  if (numbers[compare.target()] < 0 && (out.op == KVS_CMP_GT || out.op == KVS_CMP_LT)) {
    out.op = out.op == KVS_CMP_GT ? KVS_CMP_LT : KVS_CMP_GT;
  }
  return out;
}

bool holds_for_item(const kvs_compare& compare, const kvs_item& item) {
  const uint64_t number = compare.target == KVS_CMP_VERSION           ? item.version
                          : compare.target == KVS_CMP_CREATE_REVISION ? item.create_revision
                          : compare.target == KVS_CMP_MOD_REVISION    ? item.mod_revision
                                                                      : item.lease;
  const auto order = compare.target == KVS_CMP_VALUE
                         ? sdk::view(item.value) <=> sdk::view(compare.value)
                         : number <=> compare.number;
  if (order == 0) return compare.op == KVS_CMP_EQ;
  return compare.op == KVS_CMP_NE || compare.op == (order < 0 ? KVS_CMP_LT : KVS_CMP_GT);
}

bool holds_for_range(const Call& call, const Reader& reader, const kvs_compare& compare) {
  const bool needs_values = compare.target == KVS_CMP_VALUE;
  bool found = false, holds = true;
  scan_all(call, reader, compare.range, needs_values ? 0 : uint32_t{KVS_OP_KEYS_ONLY}, 0,
           [&](const kvs_item& item) {
             found = true;
             holds = holds && holds_for_item(compare, item);
           });
  return found ? holds : !needs_values && holds_for_item(compare, {});
}

// Evaluates the comparisons at all levels, and appends the operations that they select.
void select_steps(const Call& call, const Reader& reader, const pb::TxnRequest& txn,
                  pb::TxnResponse* response, std::vector<TxnStep>* steps) {
  response->mutable_header();
  response->set_succeeded(std::all_of(txn.compare().begin(), txn.compare().end(), [&](auto& c) {
    return holds_for_range(call, reader, to_compare(c));
  }));
  for (const pb::RequestOp& op : response->succeeded() ? txn.success() : txn.failure()) {
    pb::ResponseOp* out = response->add_responses();
    if (op.has_request_txn()) {
      select_steps(call, reader, op.request_txn(), out->mutable_response_txn(), steps);
    } else {
      steps->push_back({&op, out});
    }
  }
}

// As in a transaction of the engine, the user must be allowed the parts that do not run, too.
void check_all_ranges(const Reader& reader, const pb::TxnRequest& txn) {
  for (const pb::Compare& compare : txn.compare()) reader.check_readable(to_compare(compare).range);
  for (const auto* branch : {&txn.success(), &txn.failure()}) {
    for (const pb::RequestOp& op : *branch) {
      if (op.has_request_txn()) {
        check_all_ranges(reader, op.request_txn());
      } else {
        reader.check_readable(to_op(op.request_range()).range);
      }
    }
  }
}

Task<> run_reading_txn(Call& call, uint32_t consistency, const pb::TxnRequest& request,
                       pb::TxnResponse* response, LateValues* late) {
  uint64_t revision = 0;
  std::vector<TxnStep> steps;
  const bool may_be_denied = api::has_identity(engine_call(call));
  const auto fill = [&](Reader& reader) {
    if (may_be_denied) check_all_ranges(reader, request);
    revision = reader.revision();
    select_steps(call, reader, request, response, &steps);
    for (const TxnStep& step : steps) {
      if (reads_history(*step.request)) continue;
      call.check_active();
      read_range(call, reader, step.request->request_range(),
                 step.response->mutable_response_range(), late);
    }
    if (late != nullptr) late->keep(&reader);
  };
  if (consistency == KVS_READ_STALE) co_await catch_up(call);
  co_await read(call, read_options(consistency), fill, ReadCost::kScan);
  for (const TxnStep& step : steps) {
    const pb::RangeRequest& wanted = step.request->request_range();
    pb::RangeResponse* out = step.response->mutable_response_range();
    if (wanted.revision() > static_cast<int64_t>(revision)) {
      throw etcd_error(Code::kOutOfRange, "mvcc: required revision is a future revision");
    }
    if (reads_history(*step.request)) co_await range(call, wanted, out, late);
    set_inner_header(revision, out);
  }
  set_header(call, revision, response->mutable_header());
}

// A transaction that may write.
//
// The engine cannot read old revisions in a transaction.  They never change, so they are read
// first. If such a read fails, the transaction must fail only if it selects that operation.  The
// operation is therefore replaced with one that always fails: an update of a random key that does
// not exist.  That key begins with one that the transaction writes, so that a user who may write
// below a prefix is allowed to.
class WritingTxn {
 public:
  // With `reads_late`, ranges and previous values are read from the history afterwards.
  WritingTxn(Call& call, const pb::TxnRequest& request, LateValues* late, bool reads_late)
      : call_(call), request_(request), late_(late), reads_late_(reads_late) {}

  Task<> run(const std::vector<const pb::RequestOp*>& ops, pb::TxnResponse* response) {
    const pb::RequestOp& write = **std::ranges::find_if_not(ops, &pb::RequestOp::has_request_range);
    written_key_ =
        write.has_request_put() ? write.request_put().key() : write.request_delete_range().key();
    for (const pb::RequestOp* op : ops) co_await prepare(*op);
    const kvs_txn* txn = build(request_);
    uint64_t revision = 0;
    const auto take = [&](const kvs_result& result) {
      revision = result.revision;
      const kvs_op_result* next = result.ops;
      take_branch(request_, result.succeeded != 0, &next, response);
    };
    try {
      co_await transact(call_, engine_call(call_), *txn, take);
    } catch (const EngineError& error) {
      if (error.code != "key_not_found" || failures_.empty()) throw;
    }
    if (!response->has_header()) co_await throw_selected_failure();

    const uint64_t before = revision - (std::ranges::any_of(steps_, has_written) ? 1 : 0);
    co_await items_.complete(before);
    if (reads_late_) co_await read_late(before);
    uint64_t seen = before;
    for (const TxnStep& step : steps_) {
      if (has_written(step)) seen = revision;
      finish(step, seen);
    }
    set_header(call_, revision, response->mutable_header());
  }

 private:
  struct Level {
    std::vector<kvs_compare> compares;
    std::vector<kvs_op> then_ops, else_ops;
    kvs_txn txn;
  };
  struct Failure {
    Status status;
    std::string absent_key;
  };

  Task<> prepare(const pb::RequestOp& op) {
    if (op.request_put().lease() < 0) {
      add_failure(op, etcd_error(Code::kNotFound, "requested lease not found"));
    } else if (op.request_put().value().size() > kInlineValueBytesMax) {
      const pb::PutRequest& put = op.request_put();
      // A comparison with a negative revision may need no permission.
      const auto reveals = [&](const pb::Compare& compare) {
        return compare.key() == put.key() && compare.mod_revision() >= 0;
      };
      const bool reads = put.prev_kv() || std::ranges::any_of(request_.compare(), reveals);
      api::ValueWriter& writer =
          uploads_.try_emplace(&op, call_, engine_call(call_), put.key(), reads, put.value().size())
              .first->second;
      co_await writer.append(put.value(), /*is_last=*/true);
    } else if (reads_history(op)) {
      pb::RangeRequest linearizable = op.request_range();
      linearizable.set_serializable(false);
      pb::RangeResponse* out = &history_[&op];
      try {
        co_await range(call_, linearizable, out, late_);
      } catch (const EngineError& error) {
        if (error.status != KVS_E_COMPACTED && error.code != "future_revision") throw;
        add_failure(op, translate(error));
      }
    }
  }

  Task<> read_late(uint64_t before) {
    const auto fill = [this](Reader& reader) {
      LateReads reads(call_, reader, late_);
      for (const auto& [op, out] : steps_) {
        call_.check_active();
        if (op->has_request_put()) {
          reads.add(op->request_put());
        } else if (op->has_request_delete_range()) {
          reads.add(op->request_delete_range());
        } else if (!reads_history(*op)) {
          reads.read(op->request_range(), out->mutable_response_range());
        }
      }
      if (late_ != nullptr) late_->keep(&reader);
    };
    co_await read_after_write(call_, before, fill, ReadCost::kScan);
  }

  bool is_read_late(const pb::RequestOp& op) const { return reads_late_ && op.has_request_range(); }

  void add_failure(const pb::RequestOp& op, Status status) {
    const sdk::Host& host = call_.context().host;
    constexpr size_t kKeptBytesMax = 4000;  // leaves room within the longest key
    std::string key(written_key_.substr(0, kKeptBytesMax));
    key += std::to_string(host.random_u64()) + std::to_string(host.random_u64());
    failures_[&op] = {std::move(status), std::move(key)};
  }

  // The engine does not say which operation failed, so the comparisons are evaluated again.
  Task<> throw_selected_failure() {
    const auto find = [this](const Reader& reader) {
      pb::TxnResponse unused;
      std::vector<TxnStep> steps;
      select_steps(call_, reader, request_, &unused, &steps);
      for (const TxnStep& step : steps) {
        if (failures_.contains(step.request)) throw failures_[step.request].status;
        const pb::PutRequest& put = step.request->request_put();
        if ((put.ignore_value() || put.ignore_lease()) && reader.count(to_op(put).range) == 0) {
          throw etcd_error(Code::kInvalidArgument, "key not found");
        }
      }
    };
    co_await read(call_, read_options(KVS_READ_LINEARIZABLE), find);
    throw failures_.begin()->second.status;  // the keys have changed meanwhile
  }

  const kvs_txn* build(const pb::TxnRequest& txn) {
    Level& level = levels_.emplace_back();
    for (const pb::Compare& compare : txn.compare()) level.compares.push_back(to_compare(compare));
    for (const pb::RequestOp& op : txn.success()) add_op(op, &level.then_ops);
    for (const pb::RequestOp& op : txn.failure()) add_op(op, &level.else_ops);
    level.txn = make_txn(level.compares, level.then_ops, level.else_ops);
    return &level.txn;
  }

  void add_op(const pb::RequestOp& request, std::vector<kvs_op>* ops) {
    kvs_op op{};
    if (failures_.contains(&request)) {
      op.kind = KVS_OP_PUT;
      op.flags = KVS_OP_KEEP_VALUE;
      op.range.key = sdk::slice(failures_[&request].absent_key);
    } else if (reads_history(request) || is_read_late(request)) {
      return;
    } else if (request.has_request_range()) {
      op = to_op(request.request_range());
      if (op.limit != 0) op.flags |= KVS_OP_TOTAL;
    } else if (request.has_request_put()) {
      op = to_op(request.request_put());
      if (uploads_.contains(&request)) uploads_.at(&request).attach(&op);
    } else if (request.has_request_delete_range()) {
      op = to_op(request.request_delete_range());
    } else {
      op.kind = KVS_OP_TXN;
      op.txn = build(request.request_txn());
    }
    if (reads_late_ && (op.flags & KVS_OP_PREV) != 0) op.flags |= KVS_OP_KEYS_ONLY;
    ops->push_back(op);
  }

  // Consumes the results of one branch from `next`.
  void take_branch(const pb::TxnRequest& txn, bool succeeded, const kvs_op_result** next,
                   pb::TxnResponse* response) {
    response->mutable_header();
    response->set_succeeded(succeeded);
    for (const pb::RequestOp& op : succeeded ? txn.success() : txn.failure()) {
      pb::ResponseOp* out = response->add_responses();
      if (op.has_request_txn()) {
        const bool nested_succeeded = (*next)++->count != 0;
        take_branch(op.request_txn(), nested_succeeded, next, out->mutable_response_txn());
        continue;
      }
      steps_.push_back({&op, out});
      if (reads_history(op)) {
        out->mutable_response_range()->Swap(&history_[&op]);
      } else if (!is_read_late(op)) {
        take_result(op, *(*next)++, out);
      }
    }
  }

  void take_result(const pb::RequestOp& op, const kvs_op_result& result, pb::ResponseOp* out) {
    const std::span items(result.items, result.item_count);
    if (result.kind == KVS_OP_PUT) {
      pb::PutResponse* put = out->mutable_response_put();
      if (!items.empty()) items_.copy(items[0], put->mutable_prev_kv());
    } else if (result.kind == KVS_OP_DELETE) {
      pb::DeleteRangeResponse* deleted = out->mutable_response_delete_range();
      deleted->set_deleted(static_cast<int64_t>(result.count));
      for (const kvs_item& item : items) items_.copy(item, deleted->add_prev_kvs());
    } else {
      pb::RangeResponse* found = out->mutable_response_range();
      found->set_count(static_cast<int64_t>(result.count));
      using enum ReturnedItems::Value;
      const bool sorts_values = op.request_range().sort_target() == pb::RangeRequest::VALUE;
      const auto value = (result.flags & KVS_OP_KEYS_ONLY) != 0 ? kUnwanted
                         : sorts_values                         ? kNeededNow
                                                                : kMayBeLate;
      for (const kvs_item& item : items) items_.copy(item, found->add_kvs(), value);
    }
  }

  static bool has_written(const TxnStep& step) {
    return step.response->has_response_put() ||
           step.response->response_delete_range().deleted() != 0;
  }

  void finish(const TxnStep& step, uint64_t revision) const {
    pb::ResponseOp* out = step.response;
    if (out->has_response_put()) {
      set_inner_header(revision, out->mutable_response_put());
    } else if (out->has_response_delete_range()) {
      set_inner_header(revision, out->mutable_response_delete_range());
    } else {
      set_inner_header(revision, out->mutable_response_range());
      if (reads_history(*step.request)) return;
      count_range(call_);
      if (!reads_late_)
        arrange(call_, step.request->request_range(), out->mutable_response_range());
    }
  }

  Call& call_;
  const pb::TxnRequest& request_;
  LateValues* const late_;  // may be null
  const bool reads_late_;
  std::string_view written_key_;  // of the first write
  std::map<const pb::RequestOp*, api::ValueWriter> uploads_;
  std::map<const pb::RequestOp*, pb::RangeResponse> history_;
  std::map<const pb::RequestOp*, Failure> failures_;
  std::list<Level> levels_;
  ReturnedItems items_{call_, late_};
  std::vector<TxnStep> steps_;
};

bool returns_items(const pb::RequestOp* op) {
  return op->has_request_range() || op->request_put().prev_kv() ||
         op->request_delete_range().prev_kv();
}

// A compaction can overtake a late read, so that is only the second choice.
Task<> run_writing_txn(Call& call, const pb::TxnRequest& request,
                       const std::vector<const pb::RequestOp*>& ops, pb::TxnResponse* response,
                       LateValues* late) {
  try {
    WritingTxn whole(call, request, late, /*reads_late=*/false);
    co_await whole.run(ops, response);
    co_return;
  } catch (const EngineError& error) {
    if (error.code != "txn_too_large" || error.may_have_committed ||
        std::ranges::none_of(ops, returns_items))
      throw;
  }
  call.check_active();
  WritingTxn writes(call, request, late, /*reads_late=*/true);
  co_await writes.run(ops, response);
}

}  // namespace

Task<> txn(Call& call, const pb::TxnRequest& request, pb::TxnResponse* response, LateValues* late) {
  validate(request, static_cast<int>(call.context().options.max_txn_operations));
  response->Clear();
  std::vector<const pb::RequestOp*> ops;
  collect_ops(request, &ops);
  if (std::ranges::all_of(ops, &pb::RequestOp::has_request_range)) {
    // etcd limits a nested transaction like a write.
    for (const auto* branch : {&request.success(), &request.failure()}) {
      if (std::ranges::any_of(*branch, &pb::RequestOp::has_request_txn)) check_size(call, request);
    }
    // etcd reads locally even if there are only comparisons.  Nobody asked for a stale result then.
    const auto is_stale = [](const pb::RequestOp* op) {
      return op->request_range().serializable();
    };
    const uint32_t consistency =
        !ops.empty() && std::ranges::all_of(ops, is_stale) ? KVS_READ_STALE : KVS_READ_LINEARIZABLE;
    co_await run_reading_txn(call, consistency, request, response, late);
  } else {
    check_size(call, request);
    co_await run_writing_txn(call, request, ops, response, late);
  }
}

}  // namespace kvstore::grpc::etcd
