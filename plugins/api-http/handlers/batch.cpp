// POST /api/v1/batch: many independent operations, each with its own outcome, in few log entries.
#include <algorithm>
#include <deque>
#include <optional>
#include <string_view>
#include <unordered_set>

#include "context.hpp"
#include "handlers/batch_plan.hpp"
#include "handlers/batch_txn.hpp"
#include "handlers/idempotent_request.hpp"
#include "handlers/json_body.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "handlers/stream_call.hpp"
#include "handlers/txn_result.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

constexpr uint64_t kBatchBodyBytesMax = 4 << 20;
// Total size of the values in one response, including `prev`. This is 4 MiB in base64.
constexpr uint64_t kBatchValueBytesMax = 3 << 20;
// Maximum number of concurrent transactions for one batch.
constexpr size_t kInFlightMax = 64;
// Maximum number of conditional writes in a transaction with an Idempotency-Key. If one condition
// fails, the lookups for all of them must fit in the 4 KiB that are stored for a replay.
constexpr uint64_t kConditionalOpsMax = 64;
// Default timeout of a batch.
constexpr uint64_t kBatchDeadlineMs = 10'000;
// Enough for the result of a put or a delete without `prev`.
constexpr size_t kUsualOutcomeBytes = 60;

// Executes one batch on the exchange's thread. The completion of a transaction stores the results
// of its own operations, and posts the remaining work to that thread.
class BatchRun : public std::enable_shared_from_this<BatchRun> {
 public:
  // `key` is the Idempotency-Key, or empty.
  BatchRun(Context& context, ExchangePtr exchange, const kvs_call& call, std::vector<BatchOp> ops,
           std::string key)
      : context_(context),
        exchange_(std::move(exchange)),
        call_(call),
        caller_(call),
        ops_(std::move(ops)),
        outcomes_(ops_.size()) {
    caller_.lend_to(&call_);
    if (call_.deadline_ns == 0) {
      call_.deadline_ns = context_.host().now_ns() + kBatchDeadlineMs * kNsPerMs;
    }
    BatchBounds bounds;
    if (key.empty()) {
      bounds.unit_ops_max = context_.config.max_txn_operations;
    } else {
      // Use constant bounds, because every node must split the batch in the same way.
      idempotent_.emplace(std::move(key), digest_of_batch(ops_));
      bounds.conditional_ops_max = kConditionalOpsMax;
    }
    waves_ = plan_batch(ops_, bounds);
    for (const BatchWave& wave : waves_) units_ += wave.writes.size();
  }

  void start() {
    if (idempotent_ && units_ > 1) {
      claim();
    } else {
      resume();
    }
  }

 private:
  // One transaction of the batch.
  struct Piece {
    BatchUnit ops;
    std::string id;       // request id; empty: none
    uint64_t number = 0;  // index of its unit
    uint64_t round = 0;   // incremented on each resubmission after failed conditions
  };
  using PiecePtr = std::shared_ptr<const Piece>;

  // The next step after a piece completes.
  enum class Next {
    kNothing,          // all its operations have results
    kRest,             // some conditions failed; resubmit the other operations
    kUndone,           // its operations failed, but a retry of the batch may execute them
    kDivide,           // no operation was executed; submit them individually
    kCancel,           // cancel the piece in the log, then continue as for kDivide
    kResolveConflict,  // its id was used, either by its cancellation or by a different request
    kAgain,            // another attempt executed it; resubmit it to get the stored result
    kMismatch,         // the Idempotency-Key was used for a different request
    kTooOld,           // the Idempotency-Key may have expired; the whole request fails
  };

  struct OpOutcome {
    std::string text;
    bool failed = false;
    std::unique_ptr<ApiError> refusal;  // set if the engine did not accept the client
  };

  void resume() {
    while (true) {
      while (!queue_.empty() && in_flight_ < kInFlightMax) {
        PiecePtr piece = std::move(queue_.front());
        queue_.pop_front();
        submit(std::move(piece));
      }
      if (in_flight_ != 0) return;
      if (!gets_.empty()) {
        if (start_reading()) return;
        continue;
      }
      if (next_wave_ == waves_.size()) break;
      BatchWave& wave = waves_[next_wave_++];
      for (BatchUnit& unit : wave.writes) queue_.push_back(unit_piece(std::move(unit)));
      gets_ = std::move(wave.gets);
    }
    finish();
  }

  PiecePtr unit_piece(BatchUnit unit) {
    const uint64_t number = next_unit_++;
    std::string id;
    if (idempotent_) id = units_ == 1 ? idempotent_->key() : idempotent_->piece('u', number);
    return std::make_shared<const Piece>(Piece{std::move(unit), std::move(id), number});
  }

  PiecePtr rest_of(const Piece& piece) const {
    Piece rest{
        {}, idempotent_->piece('u', piece.number, piece.round + 1), piece.number, piece.round + 1};
    for (const uint32_t i : piece.ops) {
      if (outcomes_[i].text.empty()) rest.ops.push_back(i);
    }
    return std::make_shared<const Piece>(std::move(rest));
  }

  PiecePtr single_piece(uint32_t i) const {
    return std::make_shared<const Piece>(
        Piece{{i}, idempotent_ ? idempotent_->piece('o', i) : std::string()});
  }

  bool is_only(const Piece& piece) const { return idempotent_ && piece.id == idempotent_->key(); }

  kvs_call call_with_id(const std::string& id) const {
    kvs_call call = call_;
    call.request_id = sdk::slice(id);
    return call;
  }

  bool is_late() const { return context_.host().now_ns() >= call_.deadline_ns; }
  static ApiError late() {
    return error_from_status(KVS_E_TIMEOUT, "the batch timed out before this operation started");
  }

  // With an Idempotency-Key, a retry executes only the outstanding operations. To preserve the
  // order of operations on a key, those that follow an outstanding one must also wait for the
  // retry.
  bool is_withheld(const Piece& piece) const {
    return std::any_of(piece.ops.begin(), piece.ops.end(),
                       [this](uint32_t i) { return undone_.count(ops_[i].op.range.key) != 0; });
  }
  void note_undone(const Piece& piece) {
    if (!idempotent_) return;
    for (const uint32_t i : piece.ops) undone_.insert(ops_[i].op.range.key);
  }
  static ApiError withheld() {
    return error_from_status(
        KVS_E_TIMEOUT,
        "not attempted because an earlier operation on this key, or on a key in "
        "the same transaction, did not complete: retry the batch");
  }

  // Claims the Idempotency-Key before a batch of several transactions, so that a different batch
  // with the same key is rejected as a whole.
  void claim() {
    const IdempotentRequest::EmptyTxn empty_txn(*idempotent_);
    context_.engine->txn_any(exchange_, call_with_id(idempotent_->key()), empty_txn.get(),
                             [self = shared_from_this()](const kvs_result& result) {
                               if (result.status != KVS_OK) {
                                 self->exchange_->respond(error_from_txn(result, true));
                                 return;
                               }
                               self->exchange_->post([self] {
                                 guarded(self->context_.host(), *self->exchange_,
                                         [&] { self->resume(); });
                               });
                             });
  }

  void submit(PiecePtr piece) {
    if (is_late() || is_withheld(*piece)) {
      set_errors(*piece, is_late() ? late() : withheld());
      note_undone(*piece);
      return;
    }
    ++in_flight_;
    const UnitTxn txn(ops_, piece->ops, idempotent_ ? &*idempotent_ : nullptr);
    context_.engine->txn_any(exchange_, call_with_id(piece->id), txn.get(),
                             [self = shared_from_this(), piece](const kvs_result& result) {
                               self->settle(piece, self->record(*piece, result), result);
                             });
  }

  // Cancels the piece, so that no current or future attempt executes it in this form.
  void cancel(PiecePtr piece, bool id_is_taken) {
    ++in_flight_;
    const IdempotentRequest::EmptyTxn empty_txn(*idempotent_);
    context_.engine->txn_any(
        exchange_, call_with_id(piece->id), empty_txn.get(),
        [self = shared_from_this(), piece, id_is_taken](const kvs_result& result) {
          Next next = Next::kDivide;
          if (result.status == KVS_E_CONFLICT) {
            next = id_is_taken ? Next::kMismatch : Next::kAgain;
          } else if (result.status != KVS_OK) {
            self->set_errors(*piece, error_from_txn(result, true));
            next = Next::kUndone;
          }
          self->settle(piece, next, result);
        });
  }

  // Any thread.
  Next record(const Piece& piece, const kvs_result& result) {
    const BatchUnit& unit = piece.ops;
    if (result.status != KVS_OK) {
      const ApiError error = error_from_txn(result, idempotent_.has_value());
      if (result.status == KVS_E_COMPACTED && idempotent_ && is_only(piece)) {
        too_old_ = error;
        return Next::kTooOld;
      }
      const bool divisible = unit.size() > 1;
      if (idempotent_ && result.status == KVS_E_CONFLICT) {
        if (divisible) return Next::kResolveConflict;
        if (is_only(piece)) return Next::kMismatch;
      } else if (divisible && !error.committed_unknown && !error.retryable &&
                 result.status != KVS_E_UNAUTHENTICATED) {
        // One rejected operation must not make the others fail.
        return idempotent_ ? Next::kCancel : Next::kDivide;
      }
      set_errors(piece, error);
      return error.retryable ? Next::kUndone : Next::kNothing;
    }
    check_op_count(result, unit.size());
    if (result.succeeded == 0) return record_conditions(unit, result);
    for (size_t n = 0; n < unit.size(); ++n) {
      std::string& out = outcomes_[unit[n]].text;
      out.reserve(kUsualOutcomeBytes);
      out.append("{\"status\":200,");
      if (result.replayed != 0) out.append("\"replayed\":true,");
      append_op_result(ops_[unit[n]].op, result, n, &budget_, &out);
      out.push_back('}');
    }
    return Next::kNothing;
  }

  Next record_conditions(const BatchUnit& unit, const kvs_result& result) {
    size_t failed = 0;
    for (size_t n = 0; n < unit.size(); ++n) {
      const kvs_op_result& lookup = result.ops[n];
      if (unit.size() > 1 && condition_held(ops_[unit[n]], lookup)) continue;
      set_error(unit[n], failed_condition(lookup), &lookup, result.replayed != 0);
      ++failed;
    }
    if (failed == 0) {
      throw error_from_status(KVS_E_INTERNAL,
                              "the transaction failed although all conditions hold");
    }
    return failed == unit.size() ? Next::kNothing : Next::kRest;
  }

  // Any thread.
  void settle(PiecePtr piece, Next next, const kvs_result& result) {
    const bool finished = next == Next::kNothing || next == Next::kRest;
    const uint32_t replayed = finished && result.status == KVS_OK ? result.replayed : 0;
    exchange_->post([self = shared_from_this(), piece = std::move(piece), next, replayed,
                     revision = result.revision, term = result.at.term] {
      guarded(self->context_.host(), *self->exchange_, [&] {
        --self->in_flight_;
        self->note(revision, term);
        if (replayed != 0) self->replayed_ += self->count_finished(*piece);
        self->shortened_ = self->shortened_ || replayed == KVS_REPLAYED_SHORTENED;
        self->continue_after_piece(piece, next);
      });
    });
  }

  uint64_t count_finished(const Piece& piece) const {
    return static_cast<uint64_t>(
        std::count_if(piece.ops.begin(), piece.ops.end(),
                      [this](uint32_t i) { return !outcomes_[i].text.empty(); }));
  }

  void continue_after_piece(const PiecePtr& piece, Next next) {
    switch (next) {
      case Next::kNothing:
        break;
      case Next::kRest:
        queue_.push_back(rest_of(*piece));
        break;
      case Next::kUndone:
        note_undone(*piece);
        break;
      case Next::kDivide:
        for (const uint32_t i : piece->ops) queue_.push_back(single_piece(i));
        break;
      case Next::kCancel:
      case Next::kResolveConflict:
        cancel(piece, next == Next::kResolveConflict);
        return;
      case Next::kAgain:
        queue_.push_back(piece);
        break;
      case Next::kTooOld:
        exchange_->respond(*too_old_);
        return;
      case Next::kMismatch:
        if (is_only(*piece)) {
          exchange_->respond(idempotency_mismatch());
          return;
        }
        set_errors(*piece, idempotency_mismatch());
        break;
    }
    resume();
  }

  void set_errors(const Piece& piece, const ApiError& error) {
    for (const uint32_t i : piece.ops) set_error(i, error, nullptr);
  }

  static ApiError failed_condition(const kvs_op_result& lookup) {
    return ApiError(412, "precondition_failed",
                    lookup.item_count == 0 ? "the key does not exist"
                                           : "the key is at mod_revision " +
                                                 std::to_string(lookup.items[0].mod_revision));
  }

  // For a failed condition, `lookup` holds the current version of the key. Otherwise it is null.
  void set_error(uint32_t i, const ApiError& error, const kvs_op_result* lookup,
                 bool replayed = false) {
    OpOutcome& outcome = outcomes_[i];
    outcome.failed = true;
    if (error.http_status == 401) outcome.refusal = std::make_unique<ApiError>(error);
    std::string& out = outcome.text;
    out.append("{\"status\":");
    append_number(static_cast<uint64_t>(error.http_status), &out);
    if (replayed) out.append(",\"replayed\":true");
    out.append(",\"op\":\"").append(ops_[i].op.type->name).append("\",\"error\":");
    append_error(error, &out);
    if (lookup != nullptr) {
      out.append(",\"current_revision\":");
      append_number(lookup->item_count == 0 ? 0 : lookup->items[0].mod_revision, &out);
    }
    out.push_back('}');
  }

  // Starts the reads of the current wave. Returns false if they failed immediately.
  bool start_reading() {
    auto gets = std::make_shared<const std::vector<uint32_t>>(std::exchange(gets_, {}));
    const auto fail = [this, gets](const ApiError& error) {
      for (const uint32_t i : *gets) set_error(i, error, nullptr);
    };
    if (is_late()) {
      fail(late());
      return false;
    }
    kvs_read_options options{};
    options.struct_size = sizeof options;
    try {
      context_.engine->read_open(
          exchange_, call_, options,
          [self = shared_from_this(), gets](Reader reader) {
            for (const uint32_t i : *gets) self->read(i, reader);
            try {
              self->note(reader.revision(), reader.term());
            } catch (const ApiError&) {
              // The reads have reported the error, and the writes still have their results.
            }
            self->resume();
          },
          [self = shared_from_this(), fail](const ApiError& error) {
            fail(error);
            self->resume();
          });
      return true;
    } catch (const ApiError& error) {
      fail(error);
      return false;
    }
  }

  void read(uint32_t i, const Reader& reader) {
    const OpSpec& op = ops_[i].op;
    std::string& out = outcomes_[i].text;
    try {
      const bool found = reader.get(op.range.key, [&](const kvs_item& item) {
        out.append("{\"status\":200,\"op\":\"get\",");
        append_item_field("item", item, !op.has(KVS_OP_KEYS_ONLY), &budget_, &out);
        out.push_back('}');
      });
      if (!found) set_error(i, ApiError(404, "not_found", "the key does not exist"), nullptr);
    } catch (const ApiError& error) {
      out.clear();
      set_error(i, error, nullptr);
    }
  }

  void note(uint64_t revision, uint64_t term) {
    revision_ = std::max(revision_, revision);
    term_ = std::max(term_, term);
  }

  void finish() {
    const auto is_refused = [](const OpOutcome& outcome) { return outcome.refusal != nullptr; };
    if (!outcomes_.empty() && std::all_of(outcomes_.begin(), outcomes_.end(), is_refused)) {
      return exchange_->respond(*outcomes_.front().refusal);
    }
    Response response;
    response.revision = revision_;
    response.term = term_;
    const auto writes =
        std::count_if(ops_.begin(), ops_.end(), [](const BatchOp& op) { return op.op.writes(); });
    if (replayed_ != 0 && replayed_ == static_cast<size_t>(writes)) {
      response.headers.append(replayed_header(shortened_));
    }
    uint64_t failed = 0;
    std::string& out = response.body;
    out.append("{\"results\":[");
    for (size_t i = 0; i < outcomes_.size(); ++i) {
      if (i != 0) out.push_back(',');
      out.append(outcomes_[i].text);
      failed += outcomes_[i].failed ? 1 : 0;
    }
    out.append("],\"succeeded\":");
    append_number(outcomes_.size() - failed, &out);
    out.append(",\"failed\":");
    append_number(failed, &out);
    out.append(",\"revision\":");
    append_number(revision_, &out);
    out.append("}\n");
    if (failed != 0) response.status = 207;
    exchange_->respond(std::move(response));
  }

  Context& context_;
  ExchangePtr exchange_;
  kvs_call call_;
  const StreamCall caller_;
  const std::vector<BatchOp> ops_;
  std::optional<ApiError> too_old_;  // set with Next::kTooOld
  std::optional<IdempotentRequest> idempotent_;
  std::vector<OpOutcome> outcomes_;  // one per operation, each written by a single thread
  ValueBudget budget_{kBatchValueBytesMax};
  std::vector<BatchWave> waves_;
  size_t next_wave_ = 0;
  uint64_t units_ = 0, next_unit_ = 0;  // counted over all waves
  std::deque<PiecePtr> queue_;          // unsubmitted pieces of the current wave
  std::vector<uint32_t> gets_;
  size_t in_flight_ = 0;
  std::unordered_set<std::string_view> undone_;  // keys with an operation left for a retry
  size_t replayed_ = 0;                          // operations executed by an earlier attempt
  bool shortened_ = false;
  uint64_t revision_ = 0, term_ = 0;
};

void handle_batch(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {});
  std::string key = request_id_of(request);
  auto ops = parse_batch_document(request.body, context.config);
  std::make_shared<BatchRun>(context, exchange, make_call(context, request, params), std::move(ops),
                             std::move(key))
      ->start();
}

}  // namespace

void add_batch_routes(Router* router) {
  Route batch{Method::kPost, "/api/v1/batch", RouteClass::kData, "batch", handle_batch};
  batch.body_bytes_max = kBatchBodyBytesMax;
  batch.check_head = check_is_json;
  router->add(batch);
}

}  // namespace kvstore::http
