// DELETE /api/v1/kv: deletes a range, in one transaction if it fits and otherwise in pieces.
#include <optional>

#include "api/writes.hpp"
#include "context.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/range_params.hpp"
#include "handlers/routes.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

// Default timeout of a range delete.
constexpr uint64_t kRangeDeadlineMs = 30'000;

struct RangePlan {
  KeyRange range;
  uint64_t limit = 0;   // delete at most this many keys, in one transaction; 0: no limit
  bool atomic = false;  // all or none
};

api::RequestDigest digest_of(const RangePlan& plan) {
  api::DigestBuilder digest;
  digest.add("delete range").add(plan.range.lower);
  digest.add(plan.range.upper ? 1 : 0).add(plan.range.upper.value_or(""));
  return digest.add(plan.limit).add(plan.atomic ? 1 : 0).sum();
}

// The sum of the pieces.
struct RangeProgress {
  void add(const kvs_result& result) {
    all_replayed = all_replayed && result.replayed != 0;
    deleted += result.ops[0].count;
    transactions += result.ops[0].count != 0 ? 1 : 0;
    revision = result.revision;
    term = result.at.term;
  }

  ApiError failure(const ApiError& why) const {
    if (deleted == 0) return why;
    const std::string at_least = why.committed_unknown ? "at least " : "";
    ApiError error(503, "incomplete",
                   at_least + std::to_string(deleted) +
                       " keys were deleted; retry the request to delete the rest: " + why.what());
    error.retryable = true;
    error.retry_after_s = 1;
    error.deleted = deleted;
    error.revision = revision;
    error.term = term;
    return error;
  }

  Response response(bool may_be_more) const {
    Response response;
    response.revision = revision;
    response.term = term;
    if (all_replayed) add_replayed_headers(KVS_REPLAYED, &response);
    std::string& out = response.body;
    append_number("{\"deleted\":", deleted, &out);
    out.append(",\"more\":").append(may_be_more ? "true" : "false");
    append_number(",\"transactions\":", transactions, &out);
    append_number(",\"revision\":", revision, &out);
    out.append("}\n");
    return response;
  }

  bool all_replayed = true;
  uint64_t deleted = 0, transactions = 0, revision = 0, term = 0;
};

RangePlan parse_plan(const Params& params) {
  RangePlan plan;
  plan.range = parse_range(params);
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
    if (*limit == 0 || *limit > api::kChangedKeysMax) {
      throw bad_request("parameter \"limit\" must be 1.." + std::to_string(api::kChangedKeysMax));
    }
    if (plan.atomic) throw bad_request("parameter \"limit\" cannot be combined with atomic");
    plan.limit = *limit;
  }
  return plan;
}

Task<> handle_delete_range(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"prefix", "start", "end", "all", "limit", "atomic"});
  std::string key = request_id_of(request);
  for (const char* name : {"If-Match", "If-None-Match"}) {
    if (request.head.has(name)) {
      throw bad_request(std::string(name) + ": not supported for a range of keys");
    }
  }
  const RangePlan plan = parse_plan(params);
  kvs_call call = make_call(context, request, params);
  if (call.deadline_ns == 0) call.deadline_ns = context.host.now_ns() + kRangeDeadlineMs * kNsPerMs;
  std::optional<api::IdempotentRequest> idempotent;
  if (!key.empty()) idempotent.emplace(std::move(key), digest_of(plan));
  kvs_op op{};
  op.kind = KVS_OP_DELETE;
  op.range = plan.range.to_abi();
  if (!plan.atomic) op.limit = plan.limit != 0 ? plan.limit : api::kChangedKeysMax;

  api::RangeDelete pieces(op, idempotent ? &*idempotent : nullptr, plan.atomic);
  RangeProgress progress;
  const auto add = [&](const kvs_result& result) { progress.add(result); };
  try {
    bool may_be_more = false;
    do {
      exchange.check_active();
      may_be_more = co_await pieces.step(exchange, call, add);
    } while (may_be_more && plan.limit == 0);
    exchange.respond(progress.response(may_be_more));
  } catch (const EngineError& error) {
    if (!exchange.may_have_written() && context.misdirection(request.keyspace, request.group))
      throw;
    exchange.respond(error_response(progress.failure(api::error_of(error))));
  }
}

}  // namespace

void add_kv_range_routes(Router* router) {
  router->add({"DELETE", "/api/v1/kv", RouteClass::kData, "kv_delete_range", handle_delete_range});
}

}  // namespace kvstore::http
