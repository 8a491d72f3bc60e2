// Leases, membership, maintenance and logins.  The messages have the fields of the verbs in
// VERBS.md.
#include <nlohmann/json.hpp>

#include "documents.hpp"
#include "native/service.hpp"

namespace kvstore::grpc::native {
namespace {

struct VerbMethod {
  const char* name;
  const char* verb;
  uint64_t timeout_ms = kTimeoutMs;  // the default
};

constexpr VerbMethod kVerbMethods[] = {
    {"GrantLease", "lease.grant"},
    {"KeepAlive", "lease.keepalive"},
    {"GetLease", "lease.get"},
    {"RevokeLease", "lease.revoke"},
    {"ListLeases", "lease.list"},
    {"ClusterStatus", "cluster.status"},
    {"Top", "load.top"},
    {"RemoveNode", "cluster.remove"},
    {"TransferLeader", "cluster.transfer"},
    {"Compact", "admin.compact"},
    {"BumpRevision", "admin.bump-revision"},
    {"Hash", "admin.hash", 60'000},
    {"TakeSnapshot", "admin.snapshot", 60'000},
    {"Login", "auth.login"},
    {"CreateKeyspace", "keyspace.create"},
    {"UpdateKeyspace", "keyspace.update"},
    {"DeleteKeyspace", "keyspace.delete"},
    {"GetKeyspace", "keyspace.get"},
    {"ListKeyspaces", "keyspace.list"},
    {"MoveReplica", "keyspace.move"},
    {"RecoverKeyspace", "keyspace.recover"},
    {"RebuildNode", "cluster.rebuild"},
    {"RecoverCluster", "cluster.recover"},
    {"Rebalance", "keyspace.rebalance"},
    {"DrainNode", "cluster.drain"},
    {"ReplaceNode", "cluster.replace"},
};

constexpr uint64_t kAdmissionMs = 10'000;
// Extra time for a follower to relay the response of a leader that used the full timeout.
constexpr uint64_t kRelayMs = 50;

Task<> run_verb(Call& call, kvs_call caller, const char* verb, nlohmann::json arguments,
                Message* response) {
  const std::string document = arguments.dump();
  std::string text;
  uint64_t revision = 0;
  const auto take = [&](const kvs_result& result) {
    text = sdk::view(result.json);
    revision = result.revision;
  };
  co_await api::control(call, caller, verb, document, take);
  v1::merge_json(text, response);
  header_of(response)->set_revision(revision);
}

nlohmann::json arguments_of(const Message& request) {
  nlohmann::json arguments = nlohmann::json::parse(v1::to_json(request));
  require(!arguments.contains("node_id") || arguments["node_id"] != "",
          "node_id: must not be empty");
  if (arguments.contains("nodes") && arguments["nodes"].empty()) arguments.erase("nodes");
  return arguments;
}

Task<> handle_add_node(Call& call, const v1::AddNodeRequest& request,
                       v1::AddNodeResponse* response) {
  kvs_call caller = caller_of(call, request.header(), kAdmissionMs);
  nlohmann::json arguments = arguments_of(request);
  arguments["timeout_ms"] =
      (std::max(caller.deadline_ns, call.now_ns() + kMillisecondNs) - call.now_ns()) /
      kMillisecondNs;
  caller.deadline_ns += kRelayMs * kMillisecondNs;
  return run_verb(call, caller, "cluster.add", std::move(arguments), response);
}

// It is a method of its own, because an older server would ignore a new field.
Task<> handle_delete_empty_keyspace(Call& call, const v1::KeyspaceRequest& request,
                                    v1::EmptyResponse* response) {
  nlohmann::json arguments = arguments_of(request);
  arguments["if_empty"] = true;
  return run_verb(call, caller_of(call, request.header()), "keyspace.delete", std::move(arguments),
                  response);
}

Task<> handle_health(Call& call, const v1::EmptyRequest& request, v1::HealthResponse* response) {
  const kvs_call caller = caller_of(call, request.header());
  const nlohmann::json arguments = arguments_of(request);
  try {
    co_await run_verb(call, caller, "health", arguments, response);
  } catch (const EngineError& error) {
    if (error.status != KVS_E_UNREACHABLE || error.json.empty()) throw;
    v1::merge_json(error.json, response);
  }
}

Task<> handle_metrics(Call& call, const v1::EmptyRequest&, v1::MetricsResponse* response) {
  return collect_metrics(call, response->mutable_text());
}

}  // namespace

void add_control_methods(Router* router) {
  for (const VerbMethod& method : kVerbMethods) {
    add_method(router, method.name,
               [method](Call& call, const Message& request, Message* response) {
                 const kvs_call caller = caller_of(call, header_of(request), method.timeout_ms);
                 return run_verb(call, caller, method.verb, arguments_of(request), response);
               });
  }
  add_method(router, "AddNode", handle_add_node);
  add_method(router, "DeleteEmptyKeyspace", handle_delete_empty_keyspace);
  add_method(router, "Health", handle_health);
  add_method(router, "Metrics", handle_metrics);
}

}  // namespace kvstore::grpc::native
