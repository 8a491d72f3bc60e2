#include "gateway/probes.hpp"

#include <nlohmann/json.hpp>

#include "gateway/json.hpp"
#include "rpc/engine.hpp"

namespace kvstore::grpc::gateway {
namespace {

bool has_parameter(std::string_view query, std::string_view name_and_value) {
  const auto delimited = [](std::string_view text) { return std::string("&").append(text) + '&'; };
  return delimited(query).find(delimited(name_and_value)) != std::string::npos;
}

// Returns the `checks` of the verb `health`.
Task<nlohmann::json> node_checks(Call& call) {
  const nlohmann::json request = nlohmann::json::object();
  try {
    const nlohmann::json report = co_await control(call, "health", request);
    co_return report.at("checks");
  } catch (const EngineError& error) {
    if (error.status != KVS_E_UNREACHABLE || error.json.empty()) throw;
    co_return nlohmann::json::parse(error.json).at("checks");
  }
}

// Probes need no user.  If the engine refuses the read, the checks of `health` have to suffice.
Task<> read_linearizably(Call& call) {
  const auto nothing = [](const Reader&) {};
  try {
    co_await read(call, read_options(KVS_READ_LINEARIZABLE), nothing);
  } catch (const EngineError& error) {
    if (!error.is_access_error()) throw;
  }
}

// Returns why the node is unhealthy, in etcd's words, or an empty string.
Task<std::string> find_problem(Call& call, bool needs_quorum, bool needs_space) {
  if (call.context().engine.is_removed()) co_return "MEMBER REMOVED";
  if (const auto error = call.context().misdirection(call.context().keyspaces.own()))
    co_return needs_quorum || needs_space ? "KEYSPACE ERROR:" + error->message : "";
  try {
    const nlohmann::json checks = co_await node_checks(call);
    const auto fails = [&](const char* name) { return !checks.at(name).at("ok").get<bool>(); };
    if (fails("storage")) co_return "ALARM CORRUPT";
    if (needs_space && fails("space")) co_return "ALARM NOSPACE";
    if (needs_quorum) {
      if (fails("leader")) co_return "RAFT NO LEADER";
      co_await read_linearizably(call);
    }
  } catch (const EngineError& error) {
    if (error.is_access_error()) throw;
    // A node that is merely busy must not be restarted.
    if (needs_quorum || error.status != KVS_E_BUSY) co_return "RANGE ERROR:" + error.message;
  }
  co_return "";
}

Task<> probe_health(Call& call, std::string_view query, Reply* reply) {
  const bool needs_quorum = !has_parameter(query, "serializable=true");
  const bool needs_space = !has_parameter(query, "exclude=NOSPACE");
  const std::string problem = co_await find_problem(call, needs_quorum, needs_space);
  reply->status = problem.empty() ? 200 : 503;
  reply->body = problem.empty() ? R"({"health":"true")" : R"({"health":"false")";
  reply->body += R"(,"reason":)" + quote_json(problem) + "}";
}

Task<> probe_as_text(Call& call, bool needs_quorum, Reply* reply) {
  const std::string problem = co_await find_problem(call, needs_quorum, /*needs_space=*/false);
  reply->status = problem.empty() ? 200 : 503;
  reply->content_type = "text/plain; charset=utf-8";
  reply->body = problem.empty() ? "ok\n" : problem + '\n';
}

Task<> probe_liveness(Call& call, std::string_view, Reply* reply) {
  return probe_as_text(call, /*needs_quorum=*/false, reply);
}

Task<> probe_readiness(Call& call, std::string_view query, Reply* reply) {
  return probe_as_text(call, !has_parameter(query, "exclude=linearizable_read"), reply);
}

Task<> probe_version(Call& call, std::string_view, Reply* reply) {
  const std::string& server = call.context().options.emulated_version;
  const std::string cluster = quote_json(server.substr(0, server.rfind('.')) + ".0");
  reply->body = R"({"etcdserver":)" + quote_json(server) + R"(,"etcdcluster":)" + cluster +
                R"(,"storage":)" + cluster + "}";
  co_return;
}

Task<> probe_metrics(Call& call, std::string_view, Reply* reply) {
  reply->content_type = "text/plain; version=0.0.4; charset=utf-8";
  return collect_metrics(call, &reply->body);
}

}  // namespace

Probe find_probe(std::string_view path) {
  if (path == "/version") return probe_version;
  if (path == "/health") return probe_health;
  if (path == "/livez") return probe_liveness;
  if (path == "/readyz") return probe_readiness;
  if (path == "/metrics") return probe_metrics;
  return nullptr;
}

}  // namespace kvstore::grpc::gateway
