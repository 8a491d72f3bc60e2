// etcd's Auth service, on the verbs auth.* of VERBS.md.
#include <algorithm>
#include <exception>

#include <kvstore/sdk/text/base64.hpp>

#include <etcd/auth.pb.h>
#include <nlohmann/json.hpp>

#include "etcd/protocol.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {
namespace {

using nlohmann::json;

constexpr const char* kRootName = "root";
// The verb takes no empty password, so this bcrypt hash of one is imported.  A salt would protect
// nothing.
constexpr const char* kEmptyPasswordHash =
    "$2b$10$......................F5mzCEQ5E01or2Zs1UUMeqS/7rfVb16";
// As a range's end, it means that there is none.
constexpr std::string_view kOpenEnd("\0", 1);

Status precondition_error(std::string_view text) {
  return etcd_error(Code::kFailedPrecondition, text);
}

json named(const std::string& name) {
  return {{"name", name}};
}

// A verb may end the caller's session, so the revision is not read with the caller's identity.
template <typename Response>
void set_recent_header(const Call& call, Response* response) {
  const uint64_t revision =
      std::max<uint64_t>(call.node().revision, call.keyspace().written_revision);
  set_header(call, revision, response->mutable_header());
}

// The queue of password hashes may take longer than the usual timeout.
kvs_call hashing_call(Call& call) {
  kvs_call caller = engine_call(call);
  caller.deadline_ns = call.metadata().deadline_ns != net::kNever ? call.metadata().deadline_ns : 0;
  return caller;
}

// Runs a verb whose result the response does not need.  If the verb fails with "not_granted", the
// error has the text `not_granted`.
template <typename Response>
Task<> change_rules(Call& call, const char* verb, const json& arguments, Response* response,
                    const char* not_granted = "") {
  const bool is_patient =
      arguments.contains("password") && call.metadata().deadline_ns != net::kNever;
  const kvs_call caller = is_patient ? hashing_call(call) : engine_call(call);
  try {
    co_await control(call, caller, verb, arguments);
  } catch (const EngineError& error) {
    if (error.code != "not_granted") throw;
    throw precondition_error(not_granted);
  }
  set_recent_header(call, response);
}

// Runs a verb.  Returns true if it fails with the code `expected`, and throws any other error.
Task<bool> fails_with(Call& call, const char* verb, const json& arguments, const char* expected) {
  try {
    co_await control(call, verb, arguments);
  } catch (const EngineError& error) {
    if (error.code != expected) throw;
    co_return true;
  }
  co_return false;
}

// ---- The state and sessions

Task<> auth_enable(Call& call, const pb::AuthEnableRequest&, pb::AuthEnableResponse* response) {
  const json root = named(kRootName), arguments = {{"state", "on"}};
  try {
    const bool lacks_root = co_await fails_with(call, "auth.set", arguments, "root_required");
    if (!lacks_root) co_return set_recent_header(call, response);
  } catch (const EngineError& error) {
    if (error.status != KVS_E_CONFLICT && error.status != KVS_E_UNSUPPORTED) throw;
    throw Status(Code::kFailedPrecondition,
                 error.message + " (etcdctl has no 'force'; see kvstore-client auth)");
  }
  // After the second text, etcdctl creates the role and tries again.
  const bool lacks_user = co_await fails_with(call, "auth.user.get", root, "user_not_found");
  if (lacks_user) throw precondition_error("root user does not exist");
  const json user = co_await control(call, "auth.user.get", root);
  const json& roles = user.at("roles");
  if (std::find(roles.begin(), roles.end(), kRootName) == roles.end())
    throw precondition_error("root user does not have root role");
  throw Status(
      Code::kFailedPrecondition,
      "root could not log in: run 'etcdctl user passwd root', or set up client certificates");
}

Task<> auth_disable(Call& call, const pb::AuthDisableRequest&, pb::AuthDisableResponse* response) {
  const json arguments = {{"state", "off"}};
  co_await change_rules(call, "auth.set", arguments, response);
}

Task<> auth_status(Call& call, const pb::AuthStatusRequest&, pb::AuthStatusResponse* response) {
  // etcd tells anyone, and start scripts ask before they know whether they need a user.
  const bool is_open = call.context().options.etcd_rules && call.metadata().credential.empty();
  if (is_open) co_await await_first_catch_up(call, KVS_READ_LINEARIZABLE);
  const std::optional<kvs_call> caller = is_open ? kOwnCall : engine_call(call);
  const json status = co_await control(call, caller, "auth.status");
  response->set_enabled(status.at("state") == "on");
  response->set_authrevision(status.at("rules_revision").get<uint64_t>() + 1);  // etcd starts at 1
  set_recent_header(call, response);
}

// Returns the `state` of auth.status, which an anonymous caller gets unless it is "on".
Task<std::string> auth_state(Call& call, std::string_view token) {
  kvs_call caller = engine_call(call);
  caller.credential = sdk::slice(token);
  try {
    const json status = co_await control(call, caller, "auth.status");
    co_return status.at("state").get<std::string>();
  } catch (const EngineError& error) {
    if (!error.is_access_error()) throw;
  }
  co_return "on";
}

// In the state "observe", a correct password yields a token, so that clients can be given their
// users before auth is on.
Task<> authenticate(Call& call, const pb::AuthenticateRequest& request,
                    pb::AuthenticateResponse* response) {
  const json arguments = {{"user", request.name()}, {"password", request.password()}};
  std::exception_ptr failure;
  try {
    const json session = co_await control(call, hashing_call(call), "auth.login", arguments);
    response->set_token(session.at("token").get<std::string>());
  } catch (EngineError& error) {
    if (error.status == KVS_E_INVALID) error.code = "login_failed";
    failure = std::current_exception();
  }
  const std::string state = co_await auth_state(call, response->token());
  // After this error, a client continues without its user.
  if (state == "off" || (failure && state != "on"))
    throw precondition_error("authentication is not enabled");
  if (failure) std::rethrow_exception(failure);
  set_recent_header(call, response);
}

// ---- Users

// Returns the arguments of auth.user.put.  etcd's hashedPassword is a bcrypt hash in base64.
template <typename Request>
json user_with_password(const Request& request) {
  json user = named(request.name());
  if (request.hashedpassword().empty()) {
    user["password"] = request.password();
    return user;
  }
  std::string hash = sdk::base64_decode(request.hashedpassword()).value_or("");
  if (!std::ranges::all_of(hash, [](char c) { return c > ' ' && c < '\x7f'; })) hash.clear();
  user["password_hash"] = hash;  // the verb refuses an empty one
  return user;
}

// Removes an empty password from the arguments, if it is allowed.  Returns true if there was one.
bool take_empty_password(const Call& call, json* user) {
  const auto found = user->find("password");
  if (!call.context().options.etcd_rules || found == user->end() || *found != "") return false;
  user->erase(found);
  return true;
}

Task<> user_add(Call& call, const pb::AuthUserAddRequest& request,
                pb::AuthUserAddResponse* response) {
  if (request.name().empty()) throw etcd_error(Code::kInvalidArgument, "user name is empty");
  json user = request.options().no_password() ? named(request.name()) : user_with_password(request);
  if (take_empty_password(call, &user)) user["password_hash"] = kEmptyPasswordHash;
  user["exists"] = false;
  co_await change_rules(call, "auth.user.put", user, response);
}

Task<> user_change_password(Call& call, const pb::AuthUserChangePasswordRequest& request,
                            pb::AuthUserChangePasswordResponse* response) {
  json user = user_with_password(request);
  if (take_empty_password(call, &user)) user["password"] = nullptr;  // in etcd, no login works then
  user["exists"] = true;
  co_await change_rules(call, "auth.user.put", user, response);
}

Task<> user_get(Call& call, const pb::AuthUserGetRequest& request,
                pb::AuthUserGetResponse* response) {
  const json arguments = named(request.name());
  const json user = co_await control(call, "auth.user.get", arguments);
  for (const json& role : user.at("roles")) response->add_roles(role.get<std::string>());
  set_recent_header(call, response);
}

Task<> user_list(Call& call, const pb::AuthUserListRequest&, pb::AuthUserListResponse* response) {
  const json list = co_await control(call, "auth.user.list");
  for (const json& user : list.at("users")) response->add_users(user.at("name").get<std::string>());
  set_recent_header(call, response);
}

Task<> user_delete(Call& call, const pb::AuthUserDeleteRequest& request,
                   pb::AuthUserDeleteResponse* response) {
  const json arguments = named(request.name());
  co_await change_rules(call, "auth.user.delete", arguments, response);
}

// etcd grants the role root even if it has not been created.
Task<> user_grant_role(Call& call, const pb::AuthUserGrantRoleRequest& request,
                       pb::AuthUserGrantRoleResponse* response) {
  const json grant = {{"name", request.user()}, {"role", request.role()}};
  if (request.role() == kRootName) {
    const bool lacks_role = co_await fails_with(call, "auth.user.grant", grant, "role_not_found");
    if (!lacks_role) co_return set_recent_header(call, response);
    const json role = named(kRootName);
    co_await control(call, "auth.role.put", role);
  }
  co_await change_rules(call, "auth.user.grant", grant, response);
}

Task<> user_revoke_role(Call& call, const pb::AuthUserRevokeRoleRequest& request,
                        pb::AuthUserRevokeRoleResponse* response) {
  const json grant = {{"name", request.name()}, {"role", request.role()}};
  co_await change_rules(call, "auth.user.revoke", grant, response,
                        "role is not granted to the user");
}

// ---- Roles

// Returns the arguments that name a role and a range.
json role_with_range(const std::string& role, const std::string& key, const std::string& end) {
  json out = named(role);
  if (end.empty()) {
    out["key_base64"] = sdk::base64_encode(key);
  } else if (end == kOpenEnd && key.empty()) {
    out["all"] = true;
  } else if (end == sdk::end_of_prefix(key)) {
    out["prefix_base64"] = sdk::base64_encode(key);
  } else {
    out["start_base64"] = sdk::base64_encode(key);
    if (end != kOpenEnd) out["end_base64"] = sdk::base64_encode(end);
  }
  return out;
}

// Returns a bound of a permission's range, or an empty string if it is absent.
std::string bound_of(const json& permission, const std::string& field) {
  if (permission.contains(field)) return permission[field].get<std::string>();
  return sdk::base64_decode(permission.value(field + "_base64", "")).value();
}

// etcd has no access "grant", so a permission that has only this one is not shown.
void add_permission(const json& permission, pb::AuthRoleGetResponse* response) {
  const json& access = permission.at("access");
  const bool reads = std::count(access.begin(), access.end(), "read") != 0;
  const bool writes = std::count(access.begin(), access.end(), "write") != 0;
  if (!reads && !writes) return;
  authpb::Permission* out = response->add_perm();
  out->set_permtype(!writes ? authpb::Permission::READ
                    : reads ? authpb::Permission::READWRITE
                            : authpb::Permission::WRITE);
  out->set_key(bound_of(permission, "key"));
  if (!out->key().empty()) return;
  const std::string prefix = bound_of(permission, "prefix");
  const std::string end = prefix.empty() ? bound_of(permission, "end") : sdk::end_of_prefix(prefix);
  out->set_key(prefix.empty() ? bound_of(permission, "start") : prefix);
  out->set_range_end(end.empty() ? std::string(kOpenEnd) : end);
}

Task<> role_add(Call& call, const pb::AuthRoleAddRequest& request,
                pb::AuthRoleAddResponse* response) {
  if (request.name().empty()) throw etcd_error(Code::kInvalidArgument, "role name is empty");
  const json role = {{"name", request.name()}, {"exists", false}};
  co_await change_rules(call, "auth.role.put", role, response);
}

Task<> role_get(Call& call, const pb::AuthRoleGetRequest& request,
                pb::AuthRoleGetResponse* response) {
  const json arguments = named(request.role());
  const json role = co_await control(call, "auth.role.get", arguments);
  for (const json& permission : role.at("permissions")) add_permission(permission, response);
  auto& all = *response->mutable_perm();
  std::stable_sort(all.pointer_begin(), all.pointer_end(),
                   [](const auto* a, const auto* b) { return a->key() < b->key(); });
  set_recent_header(call, response);
}

Task<> role_list(Call& call, const pb::AuthRoleListRequest&, pb::AuthRoleListResponse* response) {
  const json list = co_await control(call, "auth.role.list");
  for (const json& role : list.at("roles")) response->add_roles(role.at("name").get<std::string>());
  set_recent_header(call, response);
}

Task<> role_delete(Call& call, const pb::AuthRoleDeleteRequest& request,
                   pb::AuthRoleDeleteResponse* response) {
  const json arguments = named(request.role());
  co_await change_rules(call, "auth.role.delete", arguments, response);
}

Task<> role_grant_permission(Call& call, const pb::AuthRoleGrantPermissionRequest& request,
                             pb::AuthRoleGrantPermissionResponse* response) {
  if (!request.has_perm()) throw etcd_error(Code::kInvalidArgument, "permission not given");
  const authpb::Permission& permission = request.perm();
  json grant = role_with_range(request.name(), permission.key(), permission.range_end());
  const int type = permission.permtype();
  const bool both = type == authpb::Permission::READWRITE;
  if (both || type == authpb::Permission::READ) grant["access"].push_back("read");
  if (both || type == authpb::Permission::WRITE) grant["access"].push_back("write");
  co_await change_rules(call, "auth.role.grant", grant, response);
}

Task<> role_revoke_permission(Call& call, const pb::AuthRoleRevokePermissionRequest& request,
                              pb::AuthRoleRevokePermissionResponse* response) {
  const json range = role_with_range(request.role(), request.key(), request.range_end());
  co_await change_rules(call, "auth.role.revoke", range, response,
                        "permission is not granted to the role");
}

}  // namespace

void add_auth_service(Router* router) {
  const std::string service = "/etcdserverpb.Auth/";
  router->add(kProtocol, service + "AuthEnable", auth_enable);
  router->add(kProtocol, service + "AuthDisable", auth_disable);
  router->add(kProtocol, service + "AuthStatus", auth_status);
  router->add(kProtocol, service + "Authenticate", authenticate);
  router->add(kProtocol, service + "UserAdd", user_add);
  router->add(kProtocol, service + "UserGet", user_get);
  router->add(kProtocol, service + "UserList", user_list);
  router->add(kProtocol, service + "UserDelete", user_delete);
  router->add(kProtocol, service + "UserChangePassword", user_change_password);
  router->add(kProtocol, service + "UserGrantRole", user_grant_role);
  router->add(kProtocol, service + "UserRevokeRole", user_revoke_role);
  router->add(kProtocol, service + "RoleAdd", role_add);
  router->add(kProtocol, service + "RoleGet", role_get);
  router->add(kProtocol, service + "RoleList", role_list);
  router->add(kProtocol, service + "RoleDelete", role_delete);
  router->add(kProtocol, service + "RoleGrantPermission", role_grant_permission);
  router->add(kProtocol, service + "RoleRevokePermission", role_revoke_permission);
}

}  // namespace kvstore::grpc::etcd
