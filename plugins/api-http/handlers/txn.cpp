// POST /api/v1/txn: evaluates compares and executes one of two operation lists, atomically.
#include "api/writes.hpp"
#include "context.hpp"
#include "handlers/json_body.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "handlers/txn_document.hpp"
#include "handlers/txn_result.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

// Large enough for the engine's largest transaction in base64, plus the surrounding JSON.
constexpr uint64_t kTxnBodyBytesMax = 2 << 20;
// Larger than the result limit of a transaction (4 MiB), so no value is omitted.
constexpr uint64_t kTxnValueBytesMax = 8 << 20;

Response txn_response(const TxnDocument& document, const kvs_result& result) {
  const bool succeeded = result.succeeded != 0;
  const std::vector<OpSpec>& ops = succeeded ? document.then_ops : document.else_ops;
  api::check_op_count(result, ops.size());
  Response response;
  describe(result, &response);
  ValueBudget budget(kTxnValueBytesMax);
  std::string& out = response.body;
  out.append("{\"succeeded\":").append(succeeded ? "true" : "false");
  append_number(",\"revision\":", result.revision, &out);
  out.append(",\"results\":[");
  for (size_t i = 0; i < ops.size(); ++i) {
    out.append(i == 0 ? "{" : ",{");
    append_op_result(ops[i], result, i, &budget, &out);
    out.push_back('}');
  }
  out.append("]}\n");
  return response;
}

Task<> handle_txn(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {});
  const std::string request_id = request_id_of(request);
  kvs_call call = make_call(context, request, params);
  call.request_id = sdk::slice(request_id);
  TxnDocument document;
  const auto parse = [&] { document = parse_txn_document(request.body, context.config); };
  co_await exchange.parse(std::ref(parse));
  const auto compares = to_abi(document.compares);
  const auto then_ops = to_abi(document.then_ops), else_ops = to_abi(document.else_ops);
  const kvs_txn txn = sdk::make_txn(compares, then_ops, else_ops);
  Response response;
  const auto take = [&](const kvs_result& result) { response = txn_response(document, result); };
  co_await transact(exchange, call, txn, take);
  exchange.respond(std::move(response));
}

}  // namespace

void add_txn_routes(Router* router) {
  router->add(with_json_body({"POST", "/api/v1/txn", RouteClass::kData, "txn", handle_txn},
                             kTxnBodyBytesMax));
}

}  // namespace kvstore::http
