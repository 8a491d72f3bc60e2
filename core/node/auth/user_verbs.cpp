// The verbs auth.user.*.
#include <algorithm>

#include "node/auth/verb_call.hpp"

namespace kvstore::node::auth {
namespace {

// Reads `name` as the last argument, and returns a copy of its record.
Result<User> named_user(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (const User* user = find_user(call->rules, name)) return *user;
  return no_such_user(call->rules, name);
}

bool has_grant(const Rules& rules, Bytes name) {
  const User* user = rules.cluster_user(name);
  return user != nullptr && std::ranges::any_of(user->roles, kv::auth::is_local_id);
}

void store_grant(const User& user, VerbCall* call) {
  kv::auth::Grant grant{{user.name, user.number, 1, {}, user.roles}};
  std::erase_if(grant.roles, kv::auth::is_cluster_id);
  const auto& grants = call->rules.records().grants;
  if (grant.roles.empty()) return call->erase(grant);
  call->put(grant);
  // The grants of unknown users stay while there is room: they work again in their own cluster.
  if (grants.size() < kv::auth::kUsersMax) return;
  for (const auto& [name, old] : grants) {
    if (name != user.name && !has_grant(call->rules, name)) call->erase(*old);
  }
}

Result<Document> store_user(User user, VerbCall* call) {
  std::erase_if(user.roles, [&](uint64_t number) { return call->rules.role(number) == nullptr; });
  std::ranges::sort(user.roles);
  user.roles.erase(std::unique(user.roles.begin(), user.roles.end()), user.roles.end());
  if (user.roles.size() > kv::auth::kUserRolesMax)
    return above_limit("a user", kv::auth::kUserRolesMax, "roles");
  if (kv::auth::is_local_id(user.number))
    call->put(user);
  else
    store_grant(user, call);
  return user_document(call->rules, user);
}

Result<Document> grant_new_root_role(User user, VerbCall* call) {
  const Role root{std::string(kRootName), call->settings.next_number++, 0, {}};
  call->put(root);
  Document out = user_document(call->rules, user);
  out["roles"].push_back(root.name);
  user.roles.push_back(root.number);
  store_grant(user, call);
  return out;
}

// The tokens that are in use know only the user's number, so new claims would not end them.
Status check_issuer(const VerbCall& call, const User* old, const std::string& issuer,
                    const std::vector<kv::auth::Claim>& claims) {
  if (call.inputs.is_keyspace) return only_in_default("a user of an outside issuer");
  if (old == nullptr || (old->issuer == issuer && old->claims == claims)) return Status();
  return {Code::kConflict,
          "the issuer and the claims of '" + old->name + "' cannot change: delete the user first",
          Reason::kUserExists};
}

// The numbers of cluster users follow the clock.  A keyspace may have the grants and the leases of
// users whom a restore, a recovery or a failover of `default` has lost.
uint64_t take_user_number(VerbCall* call) {
  constexpr uint64_t kEpochMs = 1'767'225'600'000;  // the start of 2026
  const VerbInputs& inputs = call->inputs;
  uint64_t& next = call->settings.next_number;
  if (!inputs.is_keyspace && inputs.feature_level >= kv::kIdentityLevel && inputs.now_ms > kEpochMs)
    next = std::max(next, (inputs.now_ms - kEpochMs) % (kv::auth::kNumberEnd / 2));
  return next++;
}

// Returns true if the key ends with the user's password, because a thief of that may have made it.
bool ends_with_password(const ServiceKey& key, const User& user) {
  return !user.password_hash.empty() && maker_of(key) == user.number;
}

// Lists the key in the response, because the caller has not named it.
void revoke_key(const ServiceKey& key, VerbCall* call, Document* response) {
  call->erase(key);
  (*response)["revoked_keys"].push_back(key_document(call->rules, key));
}

// Returns the new hash, which is empty to remove the password.
std::optional<std::string> take_new_hash(VerbCall* call) {
  Arguments& arguments = call->arguments;
  if (arguments.has("password") && arguments.has("password_hash"))
    arguments.fail("'password' cannot be combined with 'password_hash'");
  std::optional<std::string> hash = arguments.password_hash();
  if (arguments.is_null("password")) return "";
  if (!arguments.password()) return hash;
  if (call->inputs.password_hash.empty()) arguments.fail("the password could not be hashed");
  return call->inputs.password_hash;
}

}  // namespace

Result<Document> user_put(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  const std::optional<std::string> hash = take_new_hash(call);
  const bool keeps_keys = call->arguments.boolean("keep_keys").value_or(false);
  const auto roles = call->arguments.texts("roles");
  const std::optional<bool> exists = call->arguments.boolean("exists");
  const std::string issuer = call->arguments.issuer();
  const std::vector<kv::auth::Claim> claims =
      call->arguments.claims(/*is_required=*/!issuer.empty());
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  const User* old = call->rules.user(name);
  if (old == nullptr && exists == true) return no_such_user(call->rules, name);
  if (old != nullptr ? exists == false : has_grant(call->rules, name))
    return Status(Code::kConflict, "the user '" + name + "' already exists", Reason::kUserExists);
  if (Status s = check_visible("'name'", name); old == nullptr && !s.ok()) return s;
  if (Status s = issuer.empty() ? Status() : check_issuer(*call, old, issuer, claims); !s.ok())
    return s;
  User user = old != nullptr ? *old : User{name, take_user_number(call), 1, {}, {}, issuer, claims};
  if (old == nullptr) call->coverage.reach = Reach::kGrants;
  call->coverage.sets_root_password = hash && old != nullptr && name == kRootName;
  if (hash) user.password_hash = *hash;
  if (hash && old != nullptr) user.end_sessions();
  if (hash && old != nullptr && !old->password_hash.empty() && !keeps_keys &&
      !call->inputs.is_keyspace && call->inputs.feature_level >= kv::kIdentityLevel)
    // A restore takes the epoch back, but not that of the keys in other keyspaces.
    user.key_epoch = std::max(user.key_epoch + 1, call->inputs.now_ms);
  if (roles) user.roles.clear();
  for (const std::string& role_name : roles.value_or(std::vector<std::string>())) {
    const Role* role = call->rules.role(role_name);
    if (role == nullptr) return no_such_role(role_name.substr(0, kv::auth::kNameBytesMax));
    user.roles.push_back(role->number);
  }
  Result<Document> out = with_created(old == nullptr, store_user(std::move(user), call));
  if (!out || !hash || old == nullptr || keeps_keys) return out;
  for (const auto& [id, key] : call->rules.service_keys()) {
    if (ends_with_password(*key, *old)) revoke_key(*key, call, &*out);
  }
  return out;
}

Result<Document> user_get(VerbCall* call) {
  const Result<User> user = named_user(call);
  if (!user) return user.status();
  return user_document(call->rules, *user);
}

Result<Document> user_list(VerbCall* call) {
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  Document users = Document::array();
  for (const auto& [name, user] : call->rules.users())
    users.push_back(user_document(call->rules, *user));
  for (const auto& [name, grant] : call->rules.records().grants) {
    if (has_grant(call->rules, name))
      users.push_back(user_document(call->rules, *call->rules.cluster_user(name)));
  }
  return Document{{"users", std::move(users)}};
}

Result<Document> user_delete(VerbCall* call) {
  const Result<User> user = named_user(call);
  if (!user) return user.status();
  if (!kv::auth::is_local_id(user->number)) return no_such_user(call->rules, user->name);
  call->erase(*user);
  Document out = {{"name", user->name}, {"deleted", true}};
  for (const auto& [id, key] : call->rules.service_keys()) {
    if (key->user == user->number)
      call->erase(*key);
    else if (maker_of(*key) == user->number)
      revoke_key(*key, call, &out);
  }
  return out;
}

Result<Document> user_grant(VerbCall* call) {
  const std::string role_name = call->arguments.name("role");
  Result<User> user = named_user(call);
  if (!user) return user.status();
  const Role* role = call->rules.role(role_name);
  // A keyspace gets the role root when auth turns on, but its administrator may be named earlier.
  if (role == nullptr && role_name == kRootName && !kv::auth::is_local_id(user->number))
    return grant_new_root_role(std::move(*user), call);
  if (role == nullptr) return no_such_role(role_name);
  call->limit_reach_to(*role);
  user->roles.push_back(role->number);
  return store_user(std::move(*user), call);
}

Result<Document> user_revoke(VerbCall* call) {
  const std::string role_name = call->arguments.name("role");
  Result<User> user = named_user(call);
  if (!user) return user.status();
  const Role* role = call->rules.role(role_name);
  if (role == nullptr || std::erase(user->roles, role->number) == 0) {
    return Status(Code::kNotFound,
                  "the user '" + user->name + "' does not have the role '" + role_name + "'",
                  Reason::kNotGranted);
  }
  call->limit_reach_to(*role);
  return store_user(std::move(*user), call);
}

}  // namespace kvstore::node::auth
