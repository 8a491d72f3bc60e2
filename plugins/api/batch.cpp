#include "api/batch.hpp"

#include <algorithm>
#include <deque>
#include <optional>
#include <unordered_set>

#include "api/writes.hpp"

namespace kvstore::api {
namespace {

class BatchRun {
 public:
  BatchRun(Call& call, const kvs_call& caller, std::span<const BatchOp> ops,
           const BatchBounds& bounds, const IdempotentRequest* idempotent, BatchOutcomes* outcomes)
      : call_(call),
        caller_(caller),
        ops_(ops),
        bounds_(bounds),
        idempotent_(idempotent),
        outcomes_(outcomes) {}

  Task<BatchSummary> run() {
    std::vector<BatchWave> waves = plan_batch(ops_, bounds_);
    for (const BatchWave& wave : waves) units_ += wave.writes.size();
    if (idempotent_ != nullptr && units_ > 1) {
      // A different batch with the same key is then rejected as a whole.
      co_await idempotent_->claim(call_, caller_with(idempotent_->key()));
    }
    uint64_t number = 0;
    for (BatchWave& wave : waves) {
      for (BatchUnit& unit : wave.writes) queue_.push_back(unit_piece(std::move(unit), number++));
      while (!queue_.empty()) co_await run_round();
      if (!wave.gets.empty()) co_await run_gets(wave.gets);
    }
    check_refusals();
    const auto writes = static_cast<size_t>(std::ranges::count_if(ops_, &BatchOp::writes));
    if (replayed_ops_ != writes) summary_.replayed = 0;
    co_return summary_;
  }

 private:
  // One transaction of the batch.
  struct Piece {
    BatchUnit ops;
    std::string id;       // request id; empty: none
    uint64_t number = 0;  // index of its unit
    uint64_t round = 0;   // incremented on each resubmission after failed conditions
  };

  Piece unit_piece(BatchUnit unit, uint64_t number) const {
    std::string id;
    if (idempotent_ != nullptr) {
      id = units_ == 1 ? idempotent_->key() : idempotent_->piece('u', number);
    } else if (caller_.request_id.len != 0 && ops_[unit[0]].writes()) {
      // A client's own id cannot contain a space.
      id = std::string(sdk::view(caller_.request_id)) + " " + std::to_string(unit[0]);
    }
    return {std::move(unit), std::move(id), number};
  }

  kvs_call caller_with(const std::string& id) const {
    kvs_call caller = caller_;
    caller.request_id = sdk::slice(id);
    return caller;
  }

  Task<> run_round() {
    call_.check_active();
    std::vector<Task<>> running;
    running.reserve(bounds_.concurrency);
    while (!queue_.empty() && running.size() < bounds_.concurrency) {
      Piece piece = std::move(queue_.front());
      queue_.pop_front();
      running.push_back(run_piece(std::move(piece)));
    }
    co_await when_all(&running);
    // The first pieces start together.  Once one is admitted, the others are exempt.
    if (rate_refusal_ && !call_.is_exempt()) throw EngineError(*rate_refusal_);
    is_interrupted_ = bounds_.is_separate && !undone_.empty();
    check_refusals();
  }

  // A client whom the engine does not accept gets one error instead of one for each operation.
  void check_refusals() const {
    if (refusal_ && !has_other_outcome_) throw EngineError(*refusal_);
  }

  void check_may_start() const {
    if (is_interrupted_) {
      throw EngineError(KVS_E_TIMEOUT,
                        "not started, because an earlier operation did not complete");
    }
    if (call_.now_ns() < caller_.deadline_ns) return;
    throw EngineError(KVS_E_TIMEOUT, "the batch timed out before this operation started");
  }

  // A retry executes only the outstanding operations.  To preserve the order of operations on a
  // key, those that follow an outstanding one must also wait for the retry.
  void check_order(const Piece& piece) const {
    const auto is_undone = [this](uint32_t i) { return undone_.contains(ops_[i].key()); };
    if (std::ranges::none_of(piece.ops, is_undone)) return;
    throw EngineError(KVS_E_TIMEOUT,
                      "not attempted because an earlier operation on this key, or on a key in "
                      "the same transaction, did not complete: retry the batch");
  }

  Task<> run_piece(Piece piece) {
    std::optional<EngineError> failure;
    try {
      check_may_start();
      check_order(piece);
      co_await commit(piece);
      co_return;
    } catch (const EngineError& error) {
      failure = error;
    }
    if (failure->is_rate_limited()) {
      rate_refusal_ = failure;
      co_return queue_.push_front(std::move(piece));
    }
    const bool is_only = idempotent_ != nullptr && piece.id == idempotent_->key();
    // The id may have expired, so the client must renew its revision.
    if (failure->status == KVS_E_COMPACTED && failure->has_request_id &&
        (is_only || bounds_.is_separate))
      throw EngineError(*failure);

    const ApiError error = error_of(*failure);
    bool is_undone = error.retryable || (bounds_.is_separate && error.committed_unknown);
    const bool is_id_taken = failure->has_request_id && failure->status == KVS_E_CONFLICT;
    const bool is_rejected =
        !error.retryable && !error.committed_unknown && failure->status != KVS_E_UNAUTHENTICATED;
    if (piece.ops.size() > 1 && (is_id_taken || is_rejected)) {
      try {
        co_await divide(piece, is_id_taken);
        co_return;
      } catch (const EngineError& cancellation) {
        failure = cancellation;
        is_undone = cancellation.status != KVS_E_CONFLICT;
      }
    }
    if (is_only && failure->status == KVS_E_CONFLICT) throw EngineError(*failure);
    for (const uint32_t i : piece.ops) {
      fail(i, *failure);
      if (is_undone && (idempotent_ != nullptr || bounds_.is_separate))
        undone_.insert(ops_[i].key());
    }
  }

  // One rejected operation must not make the others fail.
  Task<> divide(const Piece& piece, bool is_id_taken) {
    bool is_cancelled = true;
    if (idempotent_ != nullptr) {
      is_cancelled = co_await idempotent_->cancel(call_, caller_with(piece.id), is_id_taken);
    }
    if (!is_cancelled) {
      queue_.push_back(piece);
      co_return;
    }
    for (const uint32_t i : piece.ops) {
      queue_.push_back({{i}, idempotent_ != nullptr ? idempotent_->piece('o', i) : std::string()});
    }
  }

  // Submits the transaction of a piece.  Its else branch looks up the keys that have conditions.
  Task<> submit(const Piece& piece, OnResult on_result) const {
    if (bounds_.is_separate) {
      const BatchOp& op = ops_[piece.ops[0]];
      KeyTxn txn(op.op);
      if (op.if_mod_revision) txn.require_revision(*op.if_mod_revision);
      if (op.if_absent) txn.require_absent();
      return transact(call_, caller_with(piece.id), txn.get(), std::move(on_result));
    }
    std::vector<kvs_compare> compares;
    std::vector<kvs_op> writes, lookups;
    writes.reserve(piece.ops.size());
    for (const uint32_t i : piece.ops) {
      const BatchOp& op = ops_[i];
      writes.push_back(op.op);
      if (!op.is_conditional()) continue;
      const uint32_t target = op.if_absent ? KVS_CMP_VERSION : KVS_CMP_MOD_REVISION;
      compares.push_back(
          sdk::key_compare(op.key(), target, KVS_CMP_EQ, op.if_mod_revision.value_or(0)));
      lookups.push_back(sdk::key_op(KVS_OP_GET, op.key(), KVS_OP_KEYS_ONLY));
    }
    if (idempotent_ != nullptr) idempotent_->add_compares(ops_[piece.ops[0]].key(), &compares);
    return transact(call_, caller_with(piece.id), sdk::make_txn(compares, writes, lookups),
                    std::move(on_result));
  }

  Task<> commit(const Piece& piece) {
    BatchUnit rest;  // operations that did not run because the conditions of others failed
    BatchSummary own;
    const auto take = [&](const kvs_result& result) {
      check_op_count(result, piece.ops.size());
      own = {result.revision, result.at.term, result.replayed};
      for (size_t n = 0; n < piece.ops.size(); ++n) {
        const uint32_t i = piece.ops[n];
        if (result.succeeded != 0) {
          outcomes_->on_result(i, result, n);
        } else if (const ApiError error = failed_condition(result, n);
                   piece.ops.size() == 1 ||
                   error.current_revision != ops_[i].if_mod_revision.value_or(0)) {
          outcomes_->on_error(i, error);
        } else {
          rest.push_back(i);
        }
      }
    };
    co_await submit(piece, std::ref(take));
    if (rest.size() == piece.ops.size()) {
      throw error_from_status(KVS_E_INTERNAL,
                              "the transaction failed although all conditions hold");
    }
    note(own);
    has_other_outcome_ = true;
    if (own.replayed != 0) replayed_ops_ += piece.ops.size() - rest.size();
    if (rest.empty()) co_return;
    const uint64_t round = piece.round + 1;
    queue_.push_back(
        {std::move(rest), idempotent_->piece('u', piece.number, round), piece.number, round});
  }

  Task<> run_gets(const std::vector<uint32_t>& gets) {
    size_t done = 0;
    const auto read_all = [&](const sdk::Reader& reader) {
      for (; done < gets.size(); ++done) read_one(gets[done], reader);
      note({reader.revision(), reader.term()});
    };
    try {
      check_may_start();
      co_await read(call_, caller_, sdk::read_options(KVS_READ_LINEARIZABLE), std::ref(read_all));
    } catch (const EngineError& error) {
      for (; done < gets.size(); ++done) fail(gets[done], error);
    }
  }

  void read_one(uint32_t i, const sdk::Reader& reader) {
    try {
      if (!reader.get(ops_[i].key(), [&](const kvs_item& item) { outcomes_->on_item(i, item); })) {
        outcomes_->on_error(i, key_not_found());
      }
      has_other_outcome_ = true;
    } catch (const EngineError& error) {
      fail(i, error);
    }
  }

  void fail(uint32_t i, const EngineError& error) {
    note({error.revision, error.term});
    has_other_outcome_ |= error.status != KVS_E_UNAUTHENTICATED && !error.is_rate_limited();
    if (!has_other_outcome_ && !refusal_) refusal_ = error;
    outcomes_->on_error(i, error_of(error));
  }

  void note(const BatchSummary& piece) {
    summary_ = {std::max(summary_.revision, piece.revision), std::max(summary_.term, piece.term),
                std::max(summary_.replayed, piece.replayed)};
  }

  Call& call_;
  const kvs_call caller_;
  const std::span<const BatchOp> ops_;
  const BatchBounds bounds_;
  const IdempotentRequest* const idempotent_;
  BatchOutcomes* const outcomes_;

  uint64_t units_ = 0;                           // counted over all waves
  std::deque<Piece> queue_;                      // unsubmitted pieces of the current wave
  std::optional<EngineError> rate_refusal_;      // the latest refusal by a rate limit
  std::unordered_set<std::string_view> undone_;  // keys with an operation left for a retry
  size_t replayed_ops_ = 0;                      // executed by an earlier attempt
  std::optional<EngineError> refusal_;           // the first UNAUTHENTICATED
  bool has_other_outcome_ = false;
  bool is_interrupted_ = false;
  BatchSummary summary_;
};

}  // namespace

Task<BatchSummary> run_batch(Call& call, kvs_call caller, std::span<const BatchOp> ops,
                             BatchBounds bounds, const IdempotentRequest* idempotent,
                             BatchOutcomes* outcomes) {
  // Every node must split an idempotent batch in the same way, whatever its options.
  if (idempotent != nullptr) bounds = kIdempotentBatchBounds;
  BatchRun batch(call, caller, ops, bounds, idempotent, outcomes);
  const BatchSummary summary = co_await batch.run();
  co_return summary;
}

}  // namespace kvstore::api
