// The table of the routes that only run a control verb, and the functions that its rows name.
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "handlers/verb_call.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

using nlohmann::json;

constexpr uint64_t kLeaseListMax = 1000;
constexpr uint64_t kDefaultAdmissionMs = 10'000;
// Extra time for a follower to relay the response of a leader that used the full timeout. It is
// short because clients do not wait much longer.
constexpr uint64_t kAdmissionSlackMs = 50;
// The timeout of verbs that read the whole state, or sync it to disk.
constexpr uint64_t kWholeStateMs = 60'000;
// The largest page of a feed, in base64.
const VerbOptions kMirrorData{.raw_body_bytes_max = 16 << 20};
const VerbOptions kMirrorDocument{.raw_body_bytes_max = 512 << 10};

const json& required_field(const VerbCall& call, const char* name) {
  if (!call.arguments.contains(name)) throw bad_request(std::string(name) + ": missing");
  return call.arguments[name];
}

void require_string(const VerbCall& call, const std::string& name) {
  const json& field = required_field(call, name.c_str());
  if (!field.is_string()) throw bad_request(name + ": must be a string");
  if (field == "") throw bad_request(name + ": must not be empty");
}

bool optional_boolean(const VerbCall& call, const std::string& name) {
  const json field = call.arguments.value(name, json(false));
  if (!field.is_boolean()) throw bad_request(name + ": must be true or false");
  return field.get<bool>();
}

// Passes the parameter `name` as NAME_base64. Returns false if it is absent.
bool take_bytes(VerbCall& call, const std::string& name) {
  const std::string* bytes = call.params().text(name);
  if (bytes != nullptr) call.arguments[name + "_base64"] = sdk::base64_encode(*bytes);
  return bytes != nullptr;
}

// ---- Leases

uint64_t parse_lease_id(std::string_view text) {
  const auto id = parse_unsigned(text);
  if (id && *id != 0 && *id <= kLeaseIdMax) return *id;
  throw bad_request("the lease id in the path must be in 1.." + std::to_string(kLeaseIdMax));
}

void take_lease_id(VerbCall& call) {
  call.arguments["id"] = parse_lease_id(call.request.tail);
}

void prepare_lease_grant(VerbCall& call) {
  json& arguments = call.arguments;
  arguments["ttl_ms"] = duration_field_ms(required_field(call, "ttl"), "ttl");
  arguments.erase("ttl");
  if (arguments.contains("id")) arguments["id"] = lease_field(arguments["id"], "id");
}

void prepare_lease_list(VerbCall& call) {
  const uint64_t limit = call.params().unsigned_integer("limit").value_or(kLeaseListMax);
  if (limit == 0 || limit > kLeaseListMax) {
    throw bad_request("parameter \"limit\" must be in 1.." + std::to_string(kLeaseListMax));
  }
  call.arguments["limit"] = limit;
  call.arguments["after"] = call.params().unsigned_integer("after").value_or(0);
}

// Keepalive is the only POST route under /leases/{id}.
void prepare_keep_alive(VerbCall& call) {
  constexpr std::string_view kKeepAlive = "/keepalive";
  const std::string_view tail = call.request.tail;
  if (!tail.ends_with(kKeepAlive)) {
    throw ApiError(404, "unknown_route", "only /leases/{id}/keepalive accepts POST");
  }
  call.params();  // its errors precede those of the id
  call.arguments["id"] = parse_lease_id(tail.substr(0, tail.size() - kKeepAlive.size()));
}

void prepare_lease_get(VerbCall& call) {
  take_bytes(call, "after");
  take_lease_id(call);
}

void prepare_ttl(VerbCall& call) {
  if (!take_bytes(call, "key")) throw bad_request("parameter \"key\" is required");
}

// ---- The cluster and its maintenance

void prepare_cluster_status(VerbCall& call) {
  if (call.params().boolean("health", false)) call.arguments["health"] = true;
}

void prepare_top(VerbCall& call) {
  if (const std::string* sort = call.params().text("sort")) call.arguments["sort"] = to_utf8(*sort);
}

void prepare_admission(VerbCall& call) {
  call.arguments["learner"] = optional_boolean(call, "learner");
  require_string(call, "node_id");
  require_string(call, "address");
  if (!optional_boolean(call, "host_only")) call.arguments.erase("host_only");
  call.arguments["timeout_ms"] = call.params().duration_ms("timeout").value_or(kDefaultAdmissionMs);
}

// Responds with 202 if the node does not have the requested role yet.
void finish_admission(const VerbCall& call, Response* response) {
  const json result = sdk::parse_json<json>(response->body);
  if (!result.is_object()) return;
  const std::string state = result.value("state", "");
  const char* const wanted = optional_boolean(call, "learner") ? "learner" : "voter";
  if (state != wanted && state != "host") response->status = 202;
}

void prepare_removal(VerbCall& call) {
  call.arguments["node_id"] = node_in_path(call.request);
  call.arguments["force"] = call.params().boolean("force", false);
}

void require_node_id(VerbCall& call) {
  require_string(call, "node_id");
}

void require_revision(VerbCall& call) {
  const json& revision = required_field(call, "revision");
  if (!revision.is_number_unsigned() || revision == 0) {
    throw bad_request("revision: must be a positive integer");
  }
}

void report_revision(const VerbCall& /*call*/, Response* response) {
  response->revision = json::parse(response->body).value("revision", uint64_t{0});
}

// ---- Namespaces and keyspaces

void convert_sizes(VerbCall& call) {
  for (const char* name : {"bytes_max", "history_bytes_max"}) convert_size(&call.arguments, name);
}

void prepare_namespace(VerbCall& call) {
  convert_sizes(call);
  const std::string prefix = decode_path(call.request.tail, "the prefix");
  call.arguments["prefix_base64"] = sdk::base64_encode(prefix);
}

void prepare_keyspace(VerbCall& call) {
  convert_sizes(call);
  call.arguments["name"] = to_utf8(decode_path(call.request.tail, "the name of the keyspace"));
}

void prepare_keyspace_deletion(VerbCall& call) {
  prepare_keyspace(call);
  call.arguments["if_empty"] = call.params().boolean("if_empty", false);
}

// ---- Users, roles and service keys

std::string decode_name(std::string_view segment) {
  std::string name = decode_path(segment, "a name");
  if (!sdk::is_utf8(name)) throw bad_request("a name in the path is not UTF-8");
  return name;
}

// Passes the first variable segment of the path.
void take_name(VerbCall& call) {
  const std::string_view tail = call.request.tail;
  call.arguments["name"] = decode_name(tail.substr(0, tail.find('/')));
}

void take_name_and_role(VerbCall& call) {
  const std::string_view tail = call.request.tail;
  call.arguments["role"] = decode_name(tail.substr(tail.rfind('/') + 1));
  take_name(call);
}

void prepare_role_revoke(VerbCall& call) {
  for (const char* bound : {"key", "prefix", "start", "end"}) take_bytes(call, bound);
  if (call.params().boolean("all", false)) call.arguments["all"] = true;
  take_name(call);
}

void prepare_key_list(VerbCall& call) {
  const std::string* user = call.params().text("user");
  if (user == nullptr) return;
  if (!sdk::is_utf8(*user)) throw bad_request("parameter \"user\" is not UTF-8");
  call.arguments["user"] = *user;
}

void take_key_id(VerbCall& call) {
  const auto id = parse_unsigned(call.request.tail);
  if (!id || *id == 0) throw bad_request("the id in the path must be a positive integer");
  call.arguments["id"] = *id;
}

// Method, path, name in metrics, verb, options. `Allow` lists the methods of a path in this order.
// clang-format off
const VerbRoute kVerbRoutes[] = {
    {"POST", "/api/v1/leases", "lease_grant", "lease.grant",
     {.route_class = RouteClass::kData, .body = {"ttl", "id"}, .prepare = prepare_lease_grant}},
    {"GET", "/api/v1/leases", "lease_list", "lease.list",
     {.route_class = RouteClass::kData, .parameters = {"limit", "after"},
      .prepare = prepare_lease_list}},
    {"POST", "/api/v1/leases/*", "lease_keepalive", "lease.keepalive",
     {.route_class = RouteClass::kData, .checks_query_last = true, .prepare = prepare_keep_alive}},
    {"GET", "/api/v1/leases/*", "lease_get", "lease.get",
     {.route_class = RouteClass::kData, .parameters = {"after"}, .prepare = prepare_lease_get}},
    {"DELETE", "/api/v1/leases/*", "lease_revoke", "lease.revoke",
     {.route_class = RouteClass::kData, .prepare = take_lease_id}},
    {"GET", "/api/v1/ttl", "ttl_get", "ttl.get",
     {.route_class = RouteClass::kData, .parameters = {"key"}, .prepare = prepare_ttl}},

    {"GET", "/api/v1/cluster/status", "cluster_status", "cluster.status",
     {.parameters = {"health"}, .prepare = prepare_cluster_status}},
    {"GET", "/api/v1/cluster/events", "cluster_activity", "event.list"},
    {"GET", "/api/v1/cluster/top", "cluster_top", "load.top",
     {.parameters = {"sort"}, .prepare = prepare_top}},
    {"POST", "/api/v1/cluster/nodes", "cluster_add", "cluster.add",
     {.body = {"node_id", "address", "learner", "host_only"}, .prepare = prepare_admission,
      .timeout_ms = kDefaultAdmissionMs, .deadline_slack_ms = kAdmissionSlackMs,
      .finish = finish_admission}},
    {"DELETE", "/api/v1/cluster/nodes/*", "cluster_remove", "cluster.remove",
     {.parameters = {"force"}, .prepare = prepare_removal}},
    {"POST", "/api/v1/cluster/leader", "cluster_transfer", "cluster.transfer",
     {.body = {"node_id"}, .prepare = require_node_id}},

    {"POST", "/api/v1/admin/compact", "admin_compact", "admin.compact",
     {.body = {"revision"}, .prepare = require_revision, .finish = report_revision}},
    {"POST", "/api/v1/admin/bump-revision", "admin_bump_revision", "admin.bump-revision",
     {.body = {"revision"}, .prepare = require_revision, .finish = report_revision}},
    {"GET", "/api/v1/admin/hash", "admin_hash", "admin.hash", {.timeout_ms = kWholeStateMs}},
    {"POST", "/api/v1/admin/raise-level", "admin_raise_level", "admin.raise-level"},
    {"POST", "/api/v1/admin/snapshot", "snapshot_take", "admin.snapshot",
     {.timeout_ms = kWholeStateMs}},

    {"GET", "/api/v1/namespaces", "namespace_list", "namespace.list"},
    {"GET", "/api/v1/namespaces/*", "namespace_get", "namespace.get",
     {.checks_query_last = true, .prepare = prepare_namespace}},
    {"PUT", "/api/v1/namespaces/*", "namespace_put", "namespace.put",
     {.checks_query_last = true, .body = {"keys_max", "bytes_max"}, .prepare = prepare_namespace}},
    {"DELETE", "/api/v1/namespaces/*", "namespace_delete", "namespace.delete",
     {.checks_query_last = true, .prepare = prepare_namespace}},

    {"GET", "/api/v1/keyspaces", "keyspace_list", "keyspace.list"},
    {"POST", "/api/v1/keyspaces", "keyspace_create", "keyspace.create",
     {.body = {"name", "replicas", "nodes", "restore_on", "keys_max", "bytes_max", "history_keep",
               "history_keep_revisions", "history_keep_ms", "history_bytes_max"},
      .prepare = convert_sizes}},
    {"GET", "/api/v1/keyspaces/{name}", "keyspace_get", "keyspace.get",
     {.prepare = prepare_keyspace}},
    {"PUT", "/api/v1/keyspaces/{name}", "keyspace_update", "keyspace.update",
     {.body = {"replicas", "keys_max", "bytes_max", "history_keep", "history_keep_revisions",
               "history_keep_ms", "history_bytes_max"},
      .prepare = prepare_keyspace}},
    {"DELETE", "/api/v1/keyspaces/{name}", "keyspace_delete", "keyspace.delete",
     {.parameters = {"if_empty"}, .prepare = prepare_keyspace_deletion}},
    {"POST", "/api/v1/cluster/move", "keyspace_move", "keyspace.move",
     {.body = {"name", "from", "to"}}},
    {"POST", "/api/v1/cluster/drain", "cluster_drain", "cluster.drain",
     {.body = {"node_id", "undo"}}},
    {"POST", "/api/v1/cluster/replace", "cluster_replace", "cluster.replace",
     {.body = {"old", "new"}}},
    // Rare operations count as their nearest relatives in the metrics.
    {"POST", "/api/v1/cluster/recover-keyspace", "keyspace_create", "keyspace.recover",
     {.body = {"name", "from", "force", "dry_run", "restore_on"}}},
    {"POST", "/api/v1/cluster/rebuild", "cluster_replace", "cluster.rebuild",
     {.body = {"node_id", "force", "dry_run"}}},
    {"POST", "/api/v1/cluster/recover", "cluster_replace", "cluster.recover",
     {.body = {"lost", "force", "dry_run"}}},
    {"POST", "/api/v1/cluster/rebalance", "keyspace_rebalance", "keyspace.rebalance"},

    {"GET", "/api/v1/mirror", "mirror_status", "mirror.status"},
    // These share their names, because each name adds a histogram to every scrape.
    {"POST", "/api/v1/mirror/feed", "mirror_read", "mirror.feed", kMirrorDocument},
    {"POST", "/api/v1/mirror/value", "mirror_read", "mirror.value", kMirrorDocument},
    {"POST", "/api/v1/mirror/digest", "mirror_read", "mirror.digest", kMirrorDocument},
    {"POST", "/api/v1/mirror/upload", "mirror_write", "mirror.upload", kMirrorData},
    {"POST", "/api/v1/mirror/follow", "mirror_write", "mirror.follow", kMirrorDocument},
    {"POST", "/api/v1/mirror/install", "mirror_write", "mirror.install", kMirrorDocument},
    {"POST", "/api/v1/mirror/apply", "mirror_write", "mirror.apply", kMirrorData},
    {"POST", "/api/v1/mirror/report", "mirror_write", "mirror.report", kMirrorDocument},
    {"POST", "/api/v1/mirror/demote", "mirror_write", "mirror.demote", kMirrorDocument},
    {"POST", "/api/v1/mirror/promote", "mirror_write", "mirror.promote", kMirrorDocument},
    {"POST", "/api/v1/mirror/keyspace", "mirror_write", "keyspace.follow", kMirrorDocument},

    // Anyone may try to log in, so logins must not take the few slots of administrative requests.
    {"POST", "/api/v1/auth/login", "login", "auth.login",
     {.route_class = RouteClass::kData, .is_anonymous = true, .body = {"user", "password"}}},
    {"GET", "/api/v1/auth", "auth_status", "auth.status"},
    {"PUT", "/api/v1/auth", "auth_set", "auth.set", {.body = {"state", "force"}}},
    {"POST", "/api/v1/auth/unify", "auth_set", "auth.unify", {.body = {"dry_run"}}},
    {"POST", "/api/v1/auth/logout", "logout", "auth.logout"},
    {"GET", "/api/v1/auth/users", "user_list", "auth.user.list"},
    {"GET", "/api/v1/auth/users/{name}", "user_get", "auth.user.get", {.prepare = take_name}},
    {"PUT", "/api/v1/auth/users/{name}", "user_put", "auth.user.put",
     {.body = {"password", "password_hash", "keep_keys", "roles", "issuer", "claims", "exists"},
      .prepare = take_name}},
    {"DELETE", "/api/v1/auth/users/{name}", "user_delete", "auth.user.delete",
     {.prepare = take_name}},
    {"PUT", "/api/v1/auth/users/{name}/roles/{role}", "user_grant", "auth.user.grant",
     {.prepare = take_name_and_role}},
    {"DELETE", "/api/v1/auth/users/{name}/roles/{role}", "user_revoke", "auth.user.revoke",
     {.prepare = take_name_and_role}},
    {"GET", "/api/v1/auth/roles", "role_list", "auth.role.list"},
    {"GET", "/api/v1/auth/roles/{name}", "role_get", "auth.role.get", {.prepare = take_name}},
    {"PUT", "/api/v1/auth/roles/{name}", "role_put", "auth.role.put",
     {.body = {"permissions", "capabilities", "cluster_wide", "exists"}, .prepare = take_name}},
    {"DELETE", "/api/v1/auth/roles/{name}", "role_delete", "auth.role.delete",
     {.prepare = take_name}},
    {"POST", "/api/v1/auth/roles/{name}/permissions", "role_grant", "auth.role.grant",
     {.body = {"access", "key", "key_base64", "prefix", "prefix_base64", "start", "start_base64",
               "end", "end_base64", "all"},
      .prepare = take_name}},
    {"DELETE", "/api/v1/auth/roles/{name}/permissions", "role_revoke", "auth.role.revoke",
     {.parameters = {"key", "prefix", "start", "end", "all"}, .prepare = prepare_role_revoke}},
    {"GET", "/api/v1/auth/keys", "service_key_list", "auth.key.list",
     {.parameters = {"user"}, .prepare = prepare_key_list}},
    {"POST", "/api/v1/auth/keys", "service_key_create", "auth.key.create",
     {.body = {"user", "label", "ttl_ms"}}},
    {"DELETE", "/api/v1/auth/keys/{id}", "service_key_delete", "auth.key.delete",
     {.checks_query_last = true, .prepare = take_key_id}},
};
// clang-format on

}  // namespace

void add_verb_routes(Router* router) {
  for (const VerbRoute& row : kVerbRoutes) router->add(route_of(row));
}

}  // namespace kvstore::http
