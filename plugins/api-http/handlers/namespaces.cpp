// Routes for namespaces. Each one calls a single control verb, which validates the fields.
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/size.hpp>

#include <nlohmann/json.hpp>

#include "context.hpp"
#include "handlers/json_body.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "text/percent.hpp"

namespace kvstore::http {
namespace {

// Adds the prefix in the path to the arguments.
std::string with_prefix(const Request& request, nlohmann::json arguments = {}) {
  std::string prefix;
  if (!percent_decode(request.tail, &prefix)) {
    throw bad_request("the prefix in the path has a malformed % escape");
  }
  arguments["prefix_base64"] = sdk::base64_encode(prefix);
  return arguments.dump();
}

void run_namespace_verb(Context& context, const Request& request, const ExchangePtr& exchange,
                        const char* verb, const std::string& arguments) {
  const Params params(request.query, {});
  context.engine->control(
      exchange, make_call(context, request, params), verb, arguments,
      [exchange](const kvs_result& result) { exchange->respond(document_response(result)); });
}

void handle_namespace_list(Context& context, const Request& request, const ExchangePtr& exchange) {
  run_namespace_verb(context, request, exchange, "namespace.list", "{}");
}

void handle_namespace_get(Context& context, const Request& request, const ExchangePtr& exchange) {
  run_namespace_verb(context, request, exchange, "namespace.get", with_prefix(request));
}

void handle_namespace_put(Context& context, const Request& request, const ExchangePtr& exchange) {
  nlohmann::json quota = parse_document(request, {"keys_max", "bytes_max"});
  if (const auto size = quota.find("bytes_max"); size != quota.end() && size->is_string()) {
    const auto bytes = sdk::parse_size_bytes(size->get<std::string>());
    if (!bytes)
      throw ApiError(400, "invalid_argument",
                     R"(bytes_max: must be a size such as 4096, "64MiB" or "1GB")" +
                         sdk::size_hint(size->get<std::string>()));
    *size = *bytes;
  }
  run_namespace_verb(context, request, exchange, "namespace.put", with_prefix(request, quota));
}

void handle_namespace_delete(Context& context, const Request& request,
                             const ExchangePtr& exchange) {
  run_namespace_verb(context, request, exchange, "namespace.delete", with_prefix(request));
}

}  // namespace

void add_namespace_routes(Router* router) {
  constexpr RouteClass kClass = RouteClass::kWaiting;
  const char* const one = "/api/v1/namespaces/*";
  router->add(
      {Method::kGet, "/api/v1/namespaces", kClass, "namespace_list", handle_namespace_list});
  router->add({Method::kGet, one, kClass, "namespace_get", handle_namespace_get});
  Route put{Method::kPut, one, kClass, "namespace_put", handle_namespace_put};
  put.body_bytes_max = kDocumentBytesMax;
  put.check_head = check_is_json;
  router->add(put);
  router->add({Method::kDelete, one, kClass, "namespace_delete", handle_namespace_delete});
}

}  // namespace kvstore::http
