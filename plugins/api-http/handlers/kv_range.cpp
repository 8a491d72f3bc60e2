// DELETE /api/v1/kv: deletes a range, in one transaction if it fits and otherwise in pieces.
//
// With an Idempotency-Key, each piece takes effect once. A retry replays the results of the
// completed pieces and continues after them, unless one of them reached the end of the range. A
// piece is cancelled before smaller ones replace it (see once.hpp), so every attempt uses the same
// sizes.
#include <array>
#include <optional>

#include "context.hpp"
#include "handlers/idempotent_request.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/range_params.hpp"
#include "handlers/routes.hpp"
#include "handlers/stream_call.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

// Maximum number of keys that the engine deletes in one transaction.
constexpr uint64_t kPieceKeysMax = 10'000;
// Factor by which a piece shrinks if its keys and values are too large for one transaction.
constexpr uint64_t kShrink = 8;
// Default timeout of a range delete.
constexpr uint64_t kRangeDeadlineMs = 30'000;

struct RangePlan {
  KeyRange range;
  uint64_t limit = 0;   // delete at most this many keys, in one transaction; 0: no limit
  bool atomic = false;  // all or none
};

// The outcome of one transaction.
struct Piece {
  std::optional<ApiError> error;
  kvs_status status = KVS_OK;
  bool replayed = false;
  bool is_empty = false;  // the transaction has no operation
  uint64_t deleted = 0, revision = 0, term = 0;
};

// Runs on the exchange's thread.
class RangeDelete : public std::enable_shared_from_this<RangeDelete> {
 public:
  // `key` is the Idempotency-Key, or empty.
  RangeDelete(Context& context, ExchangePtr exchange, const kvs_call& call, RangePlan plan,
              std::string key)
      : context_(context),
        exchange_(std::move(exchange)),
        call_(call),
        caller_(call),
        plan_(std::move(plan)),
        piece_keys_(plan_.limit != 0 ? plan_.limit : kPieceKeysMax) {
    caller_.lend_to(&call_);
    if (call_.deadline_ns == 0) {
      call_.deadline_ns = context_.host().now_ns() + kRangeDeadlineMs * kNsPerMs;
    }
    if (!key.empty()) idempotent_.emplace(std::move(key), digest_of(plan_));
  }

  void start_piece() {
    if (context_.host().now_ns() >= call_.deadline_ns) {
      fail(error_from_status(KVS_E_TIMEOUT, "the request timed out"));
      return;
    }
    kvs_op op{};
    op.kind = KVS_OP_DELETE;
    op.range = plan_.range.to_abi();
    op.limit = plan_.atomic ? 0 : piece_keys_;
    kvs_txn txn{};
    txn.struct_size = sizeof txn;
    txn.then_ops = &op;
    txn.then_count = 1;
    std::array<kvs_compare, 2> compares{};
    if (idempotent_) {
      compares = idempotent_->compares(IdempotentRequest::kAnyKey);
      txn.compares = compares.data();
      txn.compare_count = static_cast<uint32_t>(compares.size());
    }
    submit(txn, &RangeDelete::take);
  }

 private:
  using Then = void (RangeDelete::*)(const Piece& piece);

  static RequestDigest digest_of(const RangePlan& plan) {
    DigestBuilder digest;
    digest.add("delete range").add(plan.range.lower);
    digest.add(plan.range.upper ? 1 : 0).add(plan.range.upper.value_or(""));
    return digest.add(plan.limit).add(plan.atomic ? 1 : 0).sum();
  }

  // Returns the request id of the current piece. The first piece, at its initial size, uses the
  // Idempotency-Key itself.
  std::string id() const {
    if (!idempotent_) return {};
    return number_ == 0 && shrunk_ == 0 ? idempotent_->key()
                                        : idempotent_->piece('d', number_, shrunk_);
  }

  // `then` runs on the exchange's thread.
  void submit(const kvs_txn& txn, Then then) {
    const std::string request_id = id();
    kvs_call call = call_;
    call.request_id = sdk::slice(request_id);
    context_.engine->txn_any(
        exchange_, call, txn, [self = shared_from_this(), then](const kvs_result& result) {
          Piece piece = self->read_piece(result);
          self->exchange_->post([self, then, piece = std::move(piece)] {
            guarded(self->context_.host(), *self->exchange_, [&] { ((*self).*then)(piece); });
          });
        });
  }

  Piece read_piece(const kvs_result& result) const {
    Piece piece;
    piece.status = result.status;
    piece.replayed = result.replayed != 0;
    piece.revision = result.revision;
    piece.term = result.at.term;
    if (result.status != KVS_OK) {
      piece.error = error_from_txn(result, idempotent_.has_value());
    } else if (result.op_count == 1) {
      piece.deleted = result.ops[0].count;
    } else {
      piece.is_empty = true;
    }
    return piece;
  }

  void take(const Piece& piece) {
    const bool can_shrink = !plan_.atomic && piece_keys_ > 1;
    const bool id_is_taken = idempotent_ && piece.status == KVS_E_CONFLICT;
    if (can_shrink && (piece.status == KVS_E_INVALID || id_is_taken)) {
      if (idempotent_) {
        cancel(id_is_taken);
      } else {
        shrink();
      }
    } else if (piece.error) {
      fail(*piece.error);
    } else if (piece.is_empty) {
      fail(error_from_status(KVS_E_INTERNAL, "the delete completed without a result"));
    } else {
      all_replayed_ = all_replayed_ && piece.replayed;
      deleted_ += piece.deleted;
      revision_ = piece.revision;
      term_ = piece.term;
      transactions_ += piece.deleted != 0 ? 1 : 0;
      const bool may_be_more = !plan_.atomic && piece.deleted == piece_keys_;
      if (may_be_more && plan_.limit == 0) {
        ++number_;
        start_piece();
      } else {
        finish(may_be_more);
      }
    }
  }

  void shrink() {
    piece_keys_ = std::max<uint64_t>(1, piece_keys_ / kShrink);
    ++shrunk_;
    start_piece();
  }

  // Cancels the piece, so that no current or future attempt executes it at this size.
  void cancel(bool id_is_taken) {
    const IdempotentRequest::EmptyTxn empty_txn(*idempotent_);
    submit(empty_txn.get(),
           id_is_taken ? &RangeDelete::shrink_or_fail : &RangeDelete::handle_cancel_result);
  }

  void handle_cancel_result(const Piece& empty_txn) {
    if (empty_txn.status == KVS_E_CONFLICT) {
      start_piece();  // another attempt executed it; get the stored result
    } else {
      shrink_or_fail(empty_txn);
    }
  }

  void shrink_or_fail(const Piece& empty_txn) {
    if (empty_txn.error) {
      fail(*empty_txn.error);
    } else {
      shrink();
    }
  }

  void fail(const ApiError& why) {
    if (deleted_ == 0) {
      exchange_->respond(why);
      return;
    }
    const std::string at_least = why.committed_unknown ? "at least " : "";
    ApiError error(503, "incomplete",
                   at_least + std::to_string(deleted_) +
                       " keys were deleted; retry the request to delete the rest: " + why.what());
    error.retryable = true;
    error.retry_after_s = 1;
    error.deleted = deleted_;
    error.revision = revision_;
    error.term = term_;
    exchange_->respond(error);
  }

  void finish(bool may_be_more) {
    Response response;
    response.revision = revision_;
    response.term = term_;
    if (all_replayed_) response.headers.append(replayed_header(false));
    std::string& out = response.body;
    out.append("{\"deleted\":");
    append_number(deleted_, &out);
    out.append(",\"more\":").append(may_be_more ? "true" : "false");
    out.append(",\"transactions\":");
    append_number(transactions_, &out);
    out.append(",\"revision\":");
    append_number(revision_, &out);
    out.append("}\n");
    exchange_->respond(std::move(response));
  }

  Context& context_;
  ExchangePtr exchange_;
  kvs_call call_;
  const StreamCall caller_;
  const RangePlan plan_;
  std::optional<IdempotentRequest> idempotent_;
  uint64_t piece_keys_;
  uint64_t number_ = 0, shrunk_ = 0;  // these identify the current piece
  bool all_replayed_ = true;
  uint64_t deleted_ = 0, transactions_ = 0, revision_ = 0, term_ = 0;
};

RangePlan parse_plan(const Context& context, const Params& params) {
  RangePlan plan;
  plan.range = parse_range(context, params);
  const bool all = params.boolean("all", false);
  const bool is_all = plan.range.lower.empty() && !plan.range.upper;
  if (is_all && !all) {
    throw bad_request(
        "parameter \"prefix\", \"start\" or \"end\" must limit the range; use all=true "
        "to delete every "
        "key");
  }
  if (all && !is_all)
    throw bad_request("parameter \"all\" cannot be combined with prefix, start and end");
  plan.atomic = params.boolean("atomic", false);
  if (const auto limit = params.unsigned_integer("limit")) {
    if (*limit == 0 || *limit > kPieceKeysMax) {
      throw bad_request("parameter \"limit\" must be 1.." + std::to_string(kPieceKeysMax));
    }
    if (plan.atomic) throw bad_request("parameter \"limit\" cannot be combined with atomic");
    plan.limit = *limit;
  }
  return plan;
}

void handle_delete_range(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {"prefix", "start", "end", "all", "limit", "atomic"});
  std::string key = request_id_of(request);
  for (const char* name : {"If-Match", "If-None-Match"}) {
    if (request.headers->find(name)) {
      throw bad_request(std::string(name) + ": not supported for a range of keys");
    }
  }
  RangePlan plan = parse_plan(context, params);
  std::make_shared<RangeDelete>(context, exchange, make_call(context, request, params),
                                std::move(plan), std::move(key))
      ->start_piece();
}

}  // namespace

void add_kv_range_routes(Router* router) {
  router->add(
      {Method::kDelete, "/api/v1/kv", RouteClass::kData, "kv_delete_range", handle_delete_range});
}

}  // namespace kvstore::http
