#include "gateway/probes.hpp"

#include <algorithm>
#include <span>
#include <vector>

#include <nlohmann/json.hpp>

#include "etcd/cluster_view.hpp"
#include "gateway/json.hpp"
#include "rpc/engine.hpp"
#include "rpc/etcd_metrics.hpp"

namespace kvstore::grpc::gateway {
namespace {

// `parameter` is "name=value", or a name that may have any value.
bool has_parameter(std::string_view query, std::string_view parameter) {
  const std::string all = std::string("&").append(query) + '&';
  const std::string start = std::string("&").append(parameter);
  return all.find(start + '&') != all.npos || all.find(start + '=') != all.npos;
}

Task<nlohmann::json> health_report(Call& call) {
  try {
    nlohmann::json report = co_await control(call, "health");
    co_return std::move(report);
  } catch (const EngineError& error) {
    if (error.status != KVS_E_UNREACHABLE || error.json.empty()) throw;
    co_return nlohmann::json::parse(error.json);
  }
}

// Probes need no user.  If the engine refuses the read, the checks of `health` have to suffice.
Task<> read_linearizably(Call& call) {
  try {
    co_await await_readable(call, KVS_READ_LINEARIZABLE);
  } catch (const EngineError& error) {
    if (!error.is_access_error()) throw;
  }
}

constexpr const char* kNotCaughtUp = "MEMBER NOT READY: it has never been up to date; see its log";

// Why each check fails, in etcd's words.  Empty: it passes, or it was not run.
struct Problems {
  std::string data_corruption, serializable_read, linearizable_read, non_learner, space;
};

struct Check {
  std::string_view name;
  std::string Problems::*problem;
};
constexpr Check kChecks[] = {{"serializable_read", &Problems::serializable_read},
                             {"data_corruption", &Problems::data_corruption},
                             {"linearizable_read", &Problems::linearizable_read},
                             {"non_learner", &Problems::non_learner}};

// Returns the checks of /livez, /readyz or a path below them.
std::span<const Check> checks_of(std::string_view path) {
  if (path == "/livez" || path == "/livez/serializable_read") return {kChecks, 1};
  if (path == "/readyz") return kChecks;
  for (const Check& check : kChecks) {
    if (path.starts_with("/readyz/") && path.substr(path.find('/', 1) + 1) == check.name)
      return {&check, 1};
  }
  return {};
}

Task<> run_checks(Call& call, bool needs_quorum, Problems* out) {
  const nlohmann::json report = co_await health_report(call);
  const nlohmann::json& checks = report.at("checks");
  const auto fails = [&](const char* name) {
    return checks.contains(name) && checks[name].at("ok") == false;
  };
  if (fails("storage")) out->serializable_read = "ALARM CORRUPT";
  if (fails("storage") || fails("corruption")) out->data_corruption = "ALARM CORRUPT";
  if (fails("space")) out->space = "ALARM NOSPACE";
  if (!fails("storage")) {
    co_await refresh_node(call);
    if (call.node().is_catching_up) out->serializable_read = kNotCaughtUp;
  }
  if (call.context().options.etcd_refusals && !fails("storage")) {
    etcd::ClusterView cluster = co_await etcd::view_cluster_openly(call);
    if (cluster.members[cluster.self].is_learner) out->non_learner = "not supported for learner";
  }
  if (!needs_quorum) co_return;
  if (fails("leader")) {
    out->linearizable_read = "RAFT NO LEADER";
  } else if (fails("fenced")) {
    out->linearizable_read = "FENCED";
  } else if (checks.contains("leader")) {
    co_await read_linearizably(call);
  } else if (report.at("status") == "unavailable") {  // a host-only node has nothing to read
    out->linearizable_read = "UNAVAILABLE";
  }
}

Task<> find_problems(Call& call, bool needs_quorum, Problems* out) {
  const Context& context = call.context();
  if (context.engine.is_removed()) {
    out->serializable_read = out->linearizable_read = "MEMBER REMOVED";
    co_return;
  }
  const auto elsewhere = context.misdirection(context.keyspaces.own(), call.keyspace().group);
  if (elsewhere && !context.options.monitoring_only) {
    out->space = "KEYSPACE ERROR:" + elsewhere->message;
    if (needs_quorum) out->linearizable_read = out->space;
    co_return;
  }
  try {
    co_await run_checks(call, needs_quorum, out);
  } catch (const EngineError& error) {
    if (error.is_access_error()) throw;
    // A node that is merely busy must not be restarted.
    if (needs_quorum || error.status != KVS_E_BUSY)
      (needs_quorum ? out->linearizable_read : out->serializable_read) =
          "RANGE ERROR:" + error.message;
  }
}

Task<> probe_health(Call& call, std::string_view query, Reply* reply) {
  Problems found;
  co_await find_problems(call, !has_parameter(query, "serializable=true"), &found);
  std::string problem = found.serializable_read;
  if (problem.empty() && !has_parameter(query, "exclude=CORRUPT")) problem = found.data_corruption;
  if (problem.empty() && !has_parameter(query, "exclude=NOSPACE")) problem = found.space;
  if (problem.empty()) problem = found.linearizable_read;
  if (const EtcdHealthMetrics* metrics = call.context().etcd_health)
    (problem.empty() ? metrics->successes : metrics->failures).add(1);
  reply->status = problem.empty() ? 200 : 503;
  reply->body = problem.empty() ? R"({"health":"true")" : R"({"health":"false")";
  reply->body += R"(,"reason":)" + quote_json(problem) + "}";
}

Task<> probe_checks(std::span<const Check> all, bool is_liveness, Call& call,
                    std::string_view query, Reply* reply) {
  std::vector<Check> checks(all.begin(), all.end());
  std::erase_if(checks, [&](const Check& check) {
    return has_parameter(query, std::string("exclude=").append(check.name));
  });
  const bool needs_quorum =
      std::ranges::count(checks, &Problems::linearizable_read, &Check::problem) != 0;
  Problems found;
  co_await find_problems(call, needs_quorum, &found);
  // A restart would not help.  Probes that were written for etcd allow for its late start.
  if (is_liveness && found.serializable_read == kNotCaughtUp &&
      !call.context().options.etcd_refusals)
    found.serializable_read.clear();
  std::string lines, first_problem;
  for (const Check& check : checks) {
    const std::string& problem = found.*check.problem;
    if (first_problem.empty()) first_problem = problem;
    lines.append(problem.empty() ? "[+]" : "[-]").append(check.name);
    lines.append(problem.empty() ? " ok" : " failed: ").append(problem) += '\n';
  }
  const bool is_verbose = has_parameter(query, "verbose") ||
                          (!first_problem.empty() && call.context().options.etcd_refusals);
  reply->content_type = "text/plain; charset=utf-8";
  if (first_problem.empty()) {
    reply->body = (is_verbose ? lines : "") + "ok\n";
  } else {
    reply->status = 503;
    reply->body = (is_verbose ? lines : first_problem) + '\n';
  }
}

Task<> probe_version(Call& call, std::string_view, Reply* reply) {
  const Options& options = call.context().options;
  const std::string cluster = quote_json(options.storage_version());
  reply->body = R"({"etcdserver":)" + quote_json(options.emulated_version) + R"(,"etcdcluster":)" +
                cluster + R"(,"storage":)" + cluster + "}";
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
  if (path == "/metrics") return probe_metrics;
  const std::span<const Check> checks = checks_of(path);
  return checks.empty() ? Probe()
                        : std::bind_front(probe_checks, checks, path.starts_with("/livez"));
}

}  // namespace kvstore::grpc::gateway
