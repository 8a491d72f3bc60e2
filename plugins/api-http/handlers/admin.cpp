// Maintenance routes: hash, compact, bump-revision and raise-level.
#include "context.hpp"
#include "handlers/json_body.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"

namespace kvstore::http {
namespace {

// The timeout is long because every member reads its whole state.
constexpr uint64_t kDefaultHashMs = 60'000;

void handle_hash(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {});
  context.engine->control(
      exchange, make_call(context, request, params, kDefaultHashMs), "admin.hash", "{}",
      [exchange](const kvs_result& result) { exchange->respond(document_response(result)); });
}

// Runs a control verb whose argument is {"revision": N}.
void run_with_revision(const char* verb, Context& context, const Request& request,
                       const ExchangePtr& exchange) {
  const Params params(request.query, {});
  const nlohmann::json document = parse_document(request, {"revision"});
  const auto revision = document.find("revision");
  if (revision == document.end()) throw bad_request("revision: missing");
  if (!revision->is_number_unsigned() || *revision == 0) {
    throw bad_request("revision: must be a positive integer");
  }
  context.engine->control(exchange, make_call(context, request, params), verb, document.dump(),
                          [exchange](const kvs_result& result) {
                            Response response = document_response(result);
                            response.revision =
                                nlohmann::json::parse(response.body).value("revision", uint64_t{0});
                            exchange->respond(std::move(response));
                          });
}

void handle_compact(Context& context, const Request& request, const ExchangePtr& exchange) {
  run_with_revision("admin.compact", context, request, exchange);
}

void handle_bump(Context& context, const Request& request, const ExchangePtr& exchange) {
  run_with_revision("admin.bump-revision", context, request, exchange);
}

void handle_raise_level(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {});
  context.engine->control(
      exchange, make_call(context, request, params), "admin.raise-level", "{}",
      [exchange](const kvs_result& result) { exchange->respond(document_response(result)); });
}

}  // namespace

void add_admin_routes(Router* router) {
  Route compact{Method::kPost, "/api/v1/admin/compact", RouteClass::kWaiting, "admin_compact",
                handle_compact};
  Route bump{Method::kPost, "/api/v1/admin/bump-revision", RouteClass::kWaiting,
             "admin_bump_revision", handle_bump};
  for (Route* route : {&compact, &bump}) {
    route->body_bytes_max = kDocumentBytesMax;
    route->check_head = check_is_json;
    router->add(*route);
  }
  router->add(
      {Method::kGet, "/api/v1/admin/hash", RouteClass::kWaiting, "admin_hash", handle_hash});
  router->add({Method::kPost, "/api/v1/admin/raise-level", RouteClass::kWaiting,
               "admin_raise_level", handle_raise_level});
}

}  // namespace kvstore::http
