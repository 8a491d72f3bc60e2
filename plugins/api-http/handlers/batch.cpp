// POST /api/v1/batch: many independent operations, each with its own outcome, in few log entries.
#include "api/batch.hpp"

#include <algorithm>

#include "context.hpp"
#include "handlers/json_body.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "handlers/txn_result.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

constexpr uint64_t kBatchBodyBytesMax = 4 << 20;
// Total size of the values in one response, including `prev`. This is 4 MiB in base64.
constexpr uint64_t kBatchValueBytesMax = 3 << 20;
// Default timeout of a batch.
constexpr uint64_t kBatchDeadlineMs = 10'000;
// Enough for the result of a put or a delete without `prev`.
constexpr size_t kUsualOutcomeBytes = 60;

// Returns a digest of all fields of all operations.
api::RequestDigest digest_of_batch(const std::vector<BatchOp>& ops) {
  api::DigestBuilder digest;
  digest.add("batch").add(ops.size());
  for (const BatchOp& batch_op : ops) {
    const OpSpec& op = batch_op.op;
    digest.add(op.type->name).add(op.range.key).add(op.value);
    digest.add(op.flags).add(op.lease).add(op.ttl_ms);
    digest.add(batch_op.if_absent ? 1 : 0).add(batch_op.if_mod_revision.value_or(0));
  }
  return digest.sum();
}

// The outcomes as JSON.
class BatchResults final : public api::BatchOutcomes {
 public:
  explicit BatchResults(const std::vector<BatchOp>& ops) : ops_(ops), texts_(ops.size()) {}

  void on_result(size_t index, const kvs_result& result, size_t position) override {
    std::string& out = texts_[index];
    out.reserve(kUsualOutcomeBytes);
    out.append("{\"status\":200,");
    if (result.replayed != 0) out.append("\"replayed\":true,");
    append_op_result(ops_[index].op, result, position, &budget_, &out);
    out.push_back('}');
  }

  void on_item(size_t index, const kvs_item& item) override {
    std::string& out = texts_[index];
    out.append("{\"status\":200,\"op\":\"get\",");
    append_item_field("item", item, !ops_[index].op.has(KVS_OP_KEYS_ONLY), &budget_, &out);
    out.push_back('}');
  }

  void on_error(size_t index, const ApiError& error) override {
    ++failed_;
    std::string& out = texts_[index];
    out.clear();
    append_number("{\"status\":", static_cast<uint64_t>(error.http_status), &out);
    if (error.replayed != 0) out.append(",\"replayed\":true");
    out.append(",\"op\":\"").append(ops_[index].op.type->name).append("\",\"error\":");
    append_error(error, &out);
    if (error.current_revision)
      append_number(",\"current_revision\":", *error.current_revision, &out);
    out.push_back('}');
  }

  bool has_only_errors() const { return failed_ == ops_.size(); }

  Response response(const api::BatchSummary& summary) const {
    Response response;
    response.status = failed_ == 0 ? 200 : 207;
    response.revision = summary.revision;
    response.term = summary.term;
    add_replayed_headers(summary.replayed, &response);
    std::string& out = response.body;
    out.append("{\"results\":[");
    for (const std::string& text : texts_) out.append(text).push_back(',');
    out.back() = ']';
    append_number(",\"succeeded\":", texts_.size() - failed_, &out);
    append_number(",\"failed\":", failed_, &out);
    append_number(",\"revision\":", summary.revision, &out);
    out.append("}\n");
    return response;
  }

 private:
  const std::vector<BatchOp>& ops_;
  std::vector<std::string> texts_;
  std::atomic<uint64_t> failed_{0};
  ValueBudget budget_{kBatchValueBytesMax};
};

Task<> handle_batch(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {});
  std::string key = request_id_of(request);
  std::vector<BatchOp> parsed;
  std::optional<api::IdempotentRequest> idempotent;
  const auto parse = [&] {
    parsed = parse_batch_document(request.body, context.config);
    if (!key.empty()) idempotent.emplace(std::move(key), digest_of_batch(parsed));
  };
  co_await exchange.parse(parse);
  kvs_call call = make_call(context, request, params);
  if (call.deadline_ns == 0) call.deadline_ns = context.host.now_ns() + kBatchDeadlineMs * kNsPerMs;
  const std::vector<api::BatchOp> ops = to_abi(parsed);
  const api::BatchBounds bounds{.unit_ops_max = context.config.max_txn_operations};
  BatchResults results(parsed);
  const api::BatchSummary summary = co_await run_batch(
      exchange, call, ops, bounds, idempotent ? &*idempotent : nullptr, &results);
  // A misdirected batch gets one redirection, instead of an error for each operation.
  if (results.has_only_errors() && !exchange.may_have_written()) {
    if (const auto error = context.misdirection(request.keyspace, request.group)) throw *error;
  }
  exchange.respond(results.response(summary));
}

}  // namespace

void add_batch_routes(Router* router) {
  router->add(with_json_body({"POST", "/api/v1/batch", RouteClass::kData, "batch", handle_batch},
                             kBatchBodyBytesMax));
}

}  // namespace kvstore::http
