// Health, readiness and liveness routes.
#include <algorithm>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "context.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "text/json_text.hpp"
#include "text/percent.hpp"

namespace kvstore::http {
namespace {

using nlohmann::ordered_json;

// The default timeout for ?sync.
constexpr uint64_t kSyncMs = 5'000;

// The checks that a client requested.
struct HealthPlan {
  bool every_check = true;  // false: report only the failed checks
  std::vector<std::string> excluded;
  std::string only;  // the check named in the path; empty: all
};

std::vector<std::string> split_names(const std::string& text) {
  std::vector<std::string> names;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t comma = std::min(text.find(',', begin), text.size());
    if (comma > begin) names.push_back(text.substr(begin, comma - begin));
    begin = comma + 1;
  }
  return names;
}

bool contains(const std::vector<std::string>& names, const std::string& name) {
  return std::find(names.begin(), names.end(), name) != names.end();
}

bool is_ok(const ordered_json& check) {
  return check.is_object() && check.value("ok", false);
}

// A check has "required": false if the node can serve without it.
bool is_required(const ordered_json& check) {
  return !check.is_object() || check.value("required", true);
}

std::string known_names(const ordered_json& checks) {
  std::string names;
  for (const auto& [name, check] : checks.items()) names += (names.empty() ? "" : ", ") + name;
  return names;
}

void check_names(const HealthPlan& plan, const ordered_json& checks) {
  for (const std::string& name : plan.excluded) {
    // A probe must be able to name this check before it fails, and only then appears.
    if (checks.contains(name) || name == "fenced") continue;
    throw bad_request("parameter \"exclude\": unknown check \"" + to_utf8(name) +
                      "\"; available checks: " + known_names(checks));
  }
  if (!plan.only.empty() && !checks.contains(plan.only)) {
    throw ApiError(
        404, "unknown_check",
        "unknown check \"" + to_utf8(plan.only) + "\"; available checks: " + known_names(checks));
  }
}

// Builds the response from the requested checks.
Response health_response(const HealthPlan& plan, ordered_json document, bool node_serves) {
  Response response;
  const ordered_json checks = document.value("checks", ordered_json::object());
  check_names(plan, checks);
  bool whole = true;
  // If the client selected checks, only those determine the status.
  bool serves = node_serves || !plan.only.empty() || !plan.excluded.empty();
  ordered_json shown = ordered_json::object();
  for (const auto& [name, check] : checks.items()) {
    const bool selected = plan.only.empty() ? !contains(plan.excluded, name) : name == plan.only;
    if (!selected) continue;
    const bool ok = is_ok(check);
    whole = whole && ok;
    if (!ok && (is_required(check) || !plan.only.empty())) serves = false;
    if (plan.every_check || !ok) shown[name] = check;
  }
  document["status"] = !serves ? "unavailable" : whole ? "ok" : "degraded";
  document["checks"] = std::move(shown);
  response.body = document.dump(-1, ' ', false, ordered_json::error_handler_t::replace);
  response.body.push_back('\n');
  if (!serves) {
    response.status = 503;
    response.headers.add("Retry-After", "1");
  }
  return response;
}

Task<> serve(Context& context, const Request& request, Exchange& exchange, Params params,
             HealthPlan plan) {
  if (const std::string* names = params.text("exclude")) plan.excluded = split_names(*names);
  // Otherwise a host-only node would report its own health as that of `default`.
  if (request.path.starts_with("/api/v1/keyspaces/")) {
    if (const auto error = context.misdirection(request.keyspace, request.group)) throw *error;
  }
  const bool syncs = params.boolean("sync", false);
  kvs_call call = make_call(context, request, params, syncs ? kSyncMs : 0);
  if (syncs) {
    // A linearizable read opens only after the node has applied everything that was committed
    // before the request.
    const Permit slot = Permit::acquire(&context.sync_waiters, /*client=*/0);
    if (!slot.is_held()) {
      throw error_from_status(KVS_E_BUSY,
                              "too many health requests are waiting for this node to catch up");
    }
    co_await api::read_revision(exchange, call, sdk::read_options(KVS_READ_LINEARIZABLE));
    call.deadline_ns = 0;
  }
  EngineError report(KVS_OK, "");  // an unhealthy node fails, but has a document too
  const auto take = [&](const kvs_result& result) { report = EngineError(result); };
  try {
    co_await control(exchange, call, "health", "{}", take);
  } catch (const EngineError& error) {
    if (error.json.empty()) throw;
    report = error;
  }
  ordered_json document = sdk::parse_json<ordered_json>(report.json);
  if (!document.is_object())
    throw error_from_status(KVS_E_INTERNAL, "the health document is malformed");
  Response response = health_response(plan, std::move(document), report.status == KVS_OK);
  response.revision = report.revision;
  response.term = report.term;
  exchange.respond(std::move(response));
}

Task<> handle_health(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"exclude", "sync"});
  return serve(context, request, exchange, params, {});
}

// Like /health, but reports passing checks only with ?verbose.
Task<> handle_ready(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"verbose", "exclude", "sync"});
  HealthPlan plan;
  plan.every_check = params.boolean("verbose", false);
  return serve(context, request, exchange, params, std::move(plan));
}

std::string check_name(const Request& request) {
  std::string name;
  if (!percent_decode(request.tail, &name) || name.empty()) {
    throw ApiError(404, "unknown_check", "the path has no valid check name");
  }
  return name;
}

Task<> handle_ready_check(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"sync"});
  HealthPlan plan;
  plan.only = check_name(request);
  return serve(context, request, exchange, params, std::move(plan));
}

// Liveness does not depend on other nodes, so "process" is the only check with a path.
Response live_response(bool verbose) {
  Response response;
  response.body = verbose ? "{\"status\":\"ok\",\"checks\":{\"process\":{\"ok\":true,"
                            "\"message\":\"responding\"}}}\n"
                          : "{\"status\":\"ok\"}\n";
  return response;
}

Task<> handle_live(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"verbose"});
  const bool verbose = params.boolean("verbose", false);
  if (!context.engine.is_removed()) co_return exchange.respond(live_response(verbose));
  ordered_json document{{"status", "unavailable"}};
  document["checks"]["membership"] = {{"ok", false}, {"message", "removed from the cluster"}};
  exchange.respond(health_response({}, std::move(document), /*node_serves=*/false));
}

Task<> handle_live_check(Context&, const Request& request, Exchange& exchange) {
  const Params params(request.query, {});
  const std::string name = check_name(request);
  if (name != "process") {
    throw ApiError(404, "unknown_check",
                   "unknown check \"" + to_utf8(name) + "\"; available checks: process");
  }
  co_return exchange.respond(live_response(true));
}

}  // namespace

void add_health_routes(Router* router) {
  struct Path {
    std::string_view path, under_api;
    std::string_view name;
    Route::Handler handler;
  };
  for (const Path& p : {Path{"/health", "/api/v1/health", "health", handle_health},
                        Path{"/readyz", "/api/v1/readyz", "readyz", handle_ready},
                        Path{"/readyz/*", "/api/v1/readyz/*", "readyz", handle_ready_check},
                        Path{"/livez", "/api/v1/livez", "livez", handle_live},
                        Path{"/livez/*", "/api/v1/livez/*", "livez", handle_live_check}}) {
    router->add({"GET", p.path, RouteClass::kProbe, p.name, p.handler});
    router->add({"GET", p.under_api, RouteClass::kProbe, p.name, p.handler});
  }
}

}  // namespace kvstore::http
