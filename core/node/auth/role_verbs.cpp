// The verbs auth.role.*.
#include "node/auth/verb_call.hpp"

namespace kvstore::node::auth {
namespace {

// Reads `name` as the last argument, and returns a copy of its record.
Result<Role> named_role(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  const Role* role = call->rules.role(name);
  if (role == nullptr) return no_such_role(name);
  call->limit_reach_to(*role);
  return *role;
}

Result<Document> store_role(const Role& role, VerbCall* call) {
  if (role.permissions.size() > kv::auth::kRolePermissionsMax)
    return above_limit("a role", kv::auth::kRolePermissionsMax, "permissions");
  call->put(role);
  if (call->change.puts.back().second.size() > kv::auth::kRecordBytesMax)
    return above_limit("a role", kv::auth::kRecordBytesMax, "bytes of permissions");
  return role_document(role);
}

// Removes the permission for exactly these keys, however its range is written.
bool remove_permission(const kv::Range& range, Role* role) {
  const kv::KeyInterval wanted(range);
  return 0 != std::erase_if(role->permissions, [&](const Permission& p) {
           const kv::KeyInterval keys(p.range);
           return keys.lower == wanted.lower && keys.upper == wanted.upper;
         });
}

void add_permission(Permission permission, Role* role) {
  remove_permission(permission.range, role);
  role->permissions.push_back(std::move(permission));
}

}  // namespace

Result<Document> role_put(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  auto permissions = call->arguments.permissions();
  const std::optional<uint8_t> capabilities = call->arguments.capabilities();
  const std::optional<bool> is_wide = call->arguments.boolean("cluster_wide");
  const std::optional<bool> exists = call->arguments.boolean("exists");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (is_wide == true && call->inputs.is_keyspace) return only_in_default("a cluster-wide role");
  if (is_wide == false && name == kRootName && !call->inputs.is_keyspace)
    return invalid_argument("the role 'root' always applies to every keyspace");
  const Role* old = call->rules.role(name);
  if (old == nullptr && exists == true) return no_such_role(name);
  if (old != nullptr && exists == false)
    return Status(Code::kConflict, "the role '" + name + "' already exists", Reason::kRoleExists);
  if (Status s = check_visible("'name'", name); old == nullptr && !s.ok()) return s;
  Role role = old != nullptr ? *old : Role{name, call->settings.next_number++, 0, {}};
  role.is_cluster_wide = is_wide.value_or(role.is_cluster_wide) && name != kRootName;
  if (old == nullptr) call->coverage.reach = Reach::kGrants;
  if (!is_wide) call->limit_reach_to(role);
  role.capabilities = capabilities.value_or(role.capabilities);
  if (permissions) {
    if (permissions->size() > kv::auth::kRolePermissionsMax)  // before the quadratic loop
      return above_limit("a role", kv::auth::kRolePermissionsMax, "permissions");
    role.permissions.clear();
    for (Permission& permission : *permissions) add_permission(std::move(permission), &role);
  }
  return with_created(old == nullptr, store_role(role, call));
}

Result<Document> role_get(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  const User* caller = call->caller;
  const Role* role = call->rules.role(name);
  // Only root may read a role of the keyspace that has the name of its own cluster-wide one.
  if (caller != nullptr && (role == nullptr || !call->rules.is_root(*caller))) {
    if (const Role* held = held_role(call->rules, *caller, name)) role = held;
  }
  if (role == nullptr) return no_such_role(name);
  return role_document(*role);
}

Result<Document> role_list(VerbCall* call) {
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  Document roles = Document::array();
  for (const auto& [name, role] : call->rules.roles()) {
    roles.push_back({{"name", name},
                     {"capabilities", capability_names(role->capabilities)},
                     {"permission_count", role->permissions.size()}});
    if (role->is_cluster_wide) roles.back()["cluster_wide"] = true;
  }
  return Document{{"roles", std::move(roles)}};
}

Result<Document> role_delete(VerbCall* call) {
  const Result<Role> role = named_role(call);
  if (!role) return role.status();
  call->erase(*role);
  return Document{{"name", role->name}, {"deleted", true}};
}

Result<Document> role_grant(VerbCall* call) {
  Permission permission = call->arguments.permission();
  Result<Role> role = named_role(call);
  if (!role) return role.status();
  add_permission(std::move(permission), &*role);
  return store_role(*role, call);
}

Result<Document> role_revoke(VerbCall* call) {
  const kv::Range range = call->arguments.range();
  Result<Role> role = named_role(call);
  if (!role) return role.status();
  if (remove_permission(range, &*role)) return store_role(*role, call);
  return Status(Code::kNotFound,
                "the role '" + role->name + "' has no permission for exactly this range",
                Reason::kNotGranted);
}

}  // namespace kvstore::node::auth
