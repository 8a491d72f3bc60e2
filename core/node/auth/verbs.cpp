#include "node/auth/verbs.hpp"

#include <algorithm>

#include <kvstore/sdk/text/utf8.hpp>

#include "node/arguments.hpp"
#include "node/auth/documents.hpp"
#include "node/json_bytes.hpp"
#include "node/verb_table.hpp"

namespace kvstore::node::auth {
namespace {

using kv::auth::kRootName;
using kv::auth::Permission;
using kv::auth::Role;
using kv::auth::Rules;
using kv::auth::ServiceKey;
using kv::auth::User;

constexpr uint64_t kKeyTtlMsMax = uint64_t{100} * 365 * 24 * 3'600'000;

// One run of a verb: its inputs, and the change that it builds.
struct VerbCall {
  VerbCall(const Rules& current, const User* user, const std::string& json, const VerbInputs& given)
      : rules(current),
        caller(user),
        arguments(json),
        inputs(given),
        settings(current.settings()) {}

  template <typename T>
  void put(const T& record) {
    change.puts.push_back(kv::auth::encode(record));
  }
  template <typename T>
  void erase(const T& record) {
    change.deletes.push_back(kv::auth::encode(record).first);
  }
  bool has_changes() const {
    return !change.puts.empty() || !change.deletes.empty() || settings != rules.settings();
  }
  kv::auth::Change take_change() {
    change.base_revision = settings.revision++;
    if (settings.secret.empty()) settings.secret = inputs.secret;
    if (settings.session_secret.empty()) settings.session_secret = inputs.session_secret;
    put(settings);
    return std::move(change);
  }

  const Rules& rules;
  const User* const caller;
  Arguments arguments;
  const VerbInputs& inputs;
  kv::auth::Settings settings;
  kv::auth::Change change;
};

Status no_such_user(const std::string& name) {
  return {Code::kNotFound, "there is no user '" + name + "'", Reason::kUserNotFound};
}

Status no_such_role(const std::string& name) {
  return {Code::kNotFound, "there is no role '" + name + "'", Reason::kRoleNotFound};
}

Status above_limit(const std::string& owner, size_t max, const char* what) {
  return invalid_argument(owner + " can have at most " + std::to_string(max) + " " + what);
}

// Controls, and characters that are invisible or reorder text.  Some scripts need the joiners
// U+200C and U+200D.  UTF-8 sorts like its code points.
constexpr std::pair<Bytes, Bytes> kHiddenCharacters[] = {{"", "\x1f"},
                                                         {"\x7f", "\u009f"},
                                                         {"\u00ad", "\u00ad"},
                                                         {"\u061c", "\u061c"},
                                                         {"\u180e", "\u180e"},
                                                         {"\u200b", "\u200b"},
                                                         {"\xe2\x80\x8e", "\xe2\x80\x8f"},
                                                         {"\u2028", "\xe2\x80\xae"},
                                                         {"\u2060", "\u206f"},
                                                         {"\ufeff", "\ufeff"},
                                                         {"\ufff9", "\ufffb"},
                                                         {"\U000e0000", "\U000e007f"}};

// Only for new records, so that existing ones with such names stay usable.
Status check_visible(const char* field, Bytes text) {
  for (size_t at = 0; at < text.size();) {
    const Bytes c = text.substr(at, sdk::utf8_length(text.substr(at)));
    const auto has_c = [c](const auto& range) { return range.first <= c && c <= range.second; };
    if (std::ranges::any_of(kHiddenCharacters, has_c)) {
      return invalid_argument(std::string(field) +
                              " has a control or invisible character at byte " +
                              std::to_string(at) + ": remove it");
    }
    at += c.size();
  }
  return Status();
}

// These read `name` as the last argument, and return a copy of its record.
Result<User> named_user(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (const User* user = call->rules.user(name)) return *user;
  return no_such_user(name);
}

Result<Role> named_role(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (const Role* role = call->rules.role(name)) return *role;
  return no_such_role(name);
}

Result<Document> store_user(User user, VerbCall* call) {
  std::erase_if(user.roles, [&](uint64_t number) { return call->rules.role(number) == nullptr; });
  std::ranges::sort(user.roles);
  user.roles.erase(std::unique(user.roles.begin(), user.roles.end()), user.roles.end());
  if (user.roles.size() > kv::auth::kUserRolesMax)
    return above_limit("a user", kv::auth::kUserRolesMax, "roles");
  call->put(user);
  return user_document(call->rules, user);
}

Result<Document> store_role(const Role& role, VerbCall* call) {
  if (role.permissions.size() > kv::auth::kRolePermissionsMax)
    return above_limit("a role", kv::auth::kRolePermissionsMax, "permissions");
  call->put(role);
  if (call->change.puts.back().second.size() > kv::auth::kRecordBytesMax)
    return above_limit("a role", kv::auth::kRecordBytesMax, "bytes of permissions");
  return role_document(role);
}

Result<Document> with_created(bool created, Result<Document> document) {
  if (document) (*document)["created"] = created;
  return document;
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

Result<Document> auth_status(VerbCall* call) {
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  Document out = {{"state", mode_name(call->rules.mode())},
                  {"rules_revision", call->rules.revision()}};
  if (call->caller == nullptr) return out;
  out["user"] = call->caller->name;
  out["roles"] = role_names(call->rules, *call->caller);
  return out;
}

// check_verb() does the work.
Result<Document> auth_check(VerbCall* call) {
  call->arguments.permission();
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  return Document::object();
}

Status check_permission(const Rules& rules, const User& user, const Permission& wanted) {
  for (const uint8_t access : {kv::auth::kRead, kv::auth::kWrite, kv::auth::kGrant}) {
    if ((wanted.access & access) == 0) continue;
    if (Status s = rules.check_range(user, access, wanted.range); !s.ok()) return s;
  }
  return Status();
}

Result<Document> auth_set(VerbCall* call) {
  call->settings.mode = call->arguments.mode();
  call->arguments.boolean("force");  // for the runtime; see new_mode()
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  return Document{{"state", mode_name(call->settings.mode)},
                  {"rules_revision", call->rules.revision() + (call->has_changes() ? 1 : 0)}};
}

// Generation 0 means a credential that is not a session.
void end_sessions(User* user) {
  user->generation = user->generation == UINT32_MAX ? 1 : user->generation + 1;
}

Result<Document> auth_logout(VerbCall* call) {
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (call->caller == nullptr) return call->rules.authenticate({}).status();
  User user = *call->caller;
  end_sessions(&user);
  call->put(user);
  return Document{{"name", user.name}};
}

// A key of unknown origin may have been made with its own user's password.
uint64_t maker_of(const ServiceKey& key) {
  return key.maker.value_or(key.user);
}

// Returns ServiceKey::maker for a key that the caller creates.
std::optional<uint64_t> maker_of_new_key(const VerbCall& call) {
  if (call.inputs.feature_level < kv::kRevocationLevel) return std::nullopt;
  const kv::auth::Caller& credential = call.inputs.credential;
  if (const ServiceKey* key = call.rules.service_key(credential.service_key)) return maker_of(*key);
  return credential.generation != 0 ? credential.user : 0;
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

Result<Document> user_put(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  const std::optional<std::string> hash = take_new_hash(call);
  const bool keeps_keys = call->arguments.boolean("keep_keys").value_or(false);
  const auto roles = call->arguments.texts("roles");
  const std::optional<bool> exists = call->arguments.boolean("exists");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  const User* old = call->rules.user(name);
  if (old == nullptr && exists == true) return no_such_user(name);
  if (old != nullptr && exists == false)
    return Status(Code::kConflict, "the user '" + name + "' already exists", Reason::kUserExists);
  if (Status s = check_visible("'name'", name); old == nullptr && !s.ok()) return s;
  User user = old != nullptr ? *old : User{name, call->settings.next_number++, 1, {}, {}};
  if (hash) user.password_hash = *hash;
  if (hash && old != nullptr) end_sessions(&user);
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
  return Document{{"users", std::move(users)}};
}

Result<Document> user_delete(VerbCall* call) {
  const Result<User> user = named_user(call);
  if (!user) return user.status();
  call->erase(*user);
  Document out = {{"name", user->name}, {"deleted", true}};
  for (const auto& [id, key] : call->rules.service_keys()) {
    if (key->user == user->number)
      call->erase(*key);
    else if (ends_with_password(*key, *user))
      revoke_key(*key, call, &out);
  }
  return out;
}

Result<Document> user_grant(VerbCall* call) {
  const std::string role_name = call->arguments.name("role");
  Result<User> user = named_user(call);
  if (!user) return user.status();
  const Role* role = call->rules.role(role_name);
  if (role == nullptr) return no_such_role(role_name);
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
  return store_user(std::move(*user), call);
}

Result<Document> role_put(VerbCall* call) {
  const std::string name = call->arguments.name("name");
  auto permissions = call->arguments.permissions();
  const std::optional<uint8_t> capabilities = call->arguments.capabilities();
  const std::optional<bool> exists = call->arguments.boolean("exists");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  const Role* old = call->rules.role(name);
  if (old == nullptr && exists == true) return no_such_role(name);
  if (old != nullptr && exists == false)
    return Status(Code::kConflict, "the role '" + name + "' already exists", Reason::kRoleExists);
  if (Status s = check_visible("'name'", name); old == nullptr && !s.ok()) return s;
  Role role = old != nullptr ? *old : Role{name, call->settings.next_number++, 0, {}};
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
  const Result<Role> role = named_role(call);
  if (!role) return role.status();
  return role_document(*role);
}

Result<Document> role_list(VerbCall* call) {
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  Document roles = Document::array();
  for (const auto& [name, role] : call->rules.roles()) {
    roles.push_back({{"name", name},
                     {"capabilities", capability_names(role->capabilities)},
                     {"permission_count", role->permissions.size()}});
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

// Reads `user` as the last argument.  Returns `otherwise` if it is absent.
Result<const User*> key_owner(VerbCall* call, const User* otherwise) {
  const std::string name = call->arguments.has("user") ? call->arguments.name("user") : "";
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (name.empty()) return otherwise;
  if (const User* user = call->rules.user(name)) return user;
  return no_such_user(name);
}

Result<Document> key_create(VerbCall* call) {
  const std::string label = call->arguments.text("label").value_or("");
  const uint64_t ttl_ms = call->arguments.number("ttl_ms").value_or(0);
  const Result<const User*> user = key_owner(call, call->caller);
  if (!user) return user.status();
  if (*user == nullptr) return invalid_argument("'user' is required without a login");
  if (label.size() > kv::auth::kNameBytesMax)
    return above_limit("'label'", kv::auth::kNameBytesMax, "bytes");
  if (Status s = check_visible("'label'", label); !s.ok()) return s;
  if (ttl_ms > kKeyTtlMsMax) return invalid_argument("'ttl_ms' must be at most 100 years");
  const VerbInputs& inputs = call->inputs;
  if (call->rules.service_key(inputs.key_id) != nullptr)
    return Status(Code::kBusy, "the random ID is in use: try again");
  size_t count = 0;
  for (const auto& [id, key] : call->rules.service_keys()) {
    if (key->user != (*user)->number) continue;
    if (key->expires_ms != 0 && key->expires_ms <= inputs.now_ms)
      call->erase(*key);
    else
      ++count;
  }
  if (count >= kv::auth::kUserServiceKeysMax)
    return above_limit("a user", kv::auth::kUserServiceKeysMax, "service keys");
  const ServiceKey key{inputs.key_id,
                       (*user)->number,
                       inputs.key_sha256,
                       ttl_ms == 0 ? 0 : inputs.now_ms + ttl_ms,
                       label,
                       maker_of_new_key(*call)};
  call->put(key);
  Document out = key_document(call->rules, key);
  out["key"] = inputs.key_text;
  return out;
}

Result<Document> key_list(VerbCall* call) {
  const bool sees_all = call->caller == nullptr || call->rules.is_root(*call->caller);
  const Result<const User*> user = key_owner(call, sees_all ? nullptr : call->caller);
  if (!user) return user.status();
  Document keys = Document::array();
  for (const auto& [id, key] : call->rules.service_keys()) {
    if (*user == nullptr || key->user == (*user)->number)
      keys.push_back(key_document(call->rules, *key));
  }
  return Document{{"keys", std::move(keys)}};
}

Result<Document> key_delete(VerbCall* call) {
  const std::optional<uint64_t> id = call->arguments.number("id");
  if (!id) call->arguments.fail("'id' is required");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  const ServiceKey* key = call->rules.service_key(*id);
  if (key == nullptr) {
    return Status(Code::kNotFound, "there is no service key " + std::to_string(*id),
                  Reason::kServiceKeyNotFound);
  }
  call->erase(*key);
  return Document{{"id", *id}, {"deleted", true}};
}

// ---- The cases in which a user other than root may run a verb.

bool always(const Rules&, const User&, Arguments*) {
  return true;
}

bool names_caller(const Rules&, const User& user, Arguments* arguments) {
  return arguments->text("name") == user.name;
}

// A hash is not accepted, because its cost would be the user's choice.
bool sets_own_password(const Rules& rules, const User& user, Arguments* arguments) {
  return names_caller(rules, user, arguments) && !arguments->has("roles") &&
         !arguments->has("password_hash") && arguments->text("password");
}

bool names_own_role(const Rules& rules, const User& user, Arguments* arguments) {
  const Role* role = rules.role(arguments->text("name").value_or(""));
  return role != nullptr && std::ranges::count(user.roles, role->number) != 0;
}

// A range without keys passes every check.  The lowest key is "\0".
bool may_grant_range(const Rules& rules, const User& user, Arguments* arguments) {
  const kv::Range range = arguments->range();
  const kv::KeyInterval keys(range);
  return keys.contains(std::max(Bytes(keys.lower), Bytes("\0", 1))) &&
         rules.check_range(user, kv::auth::kGrant, range).ok();
}

bool concerns_own_keys(const Rules&, const User& user, Arguments* arguments) {
  return !arguments->has("user") || arguments->text("user") == user.name;
}

bool names_own_key(const Rules& rules, const User& user, Arguments* arguments) {
  const ServiceKey* key = rules.service_key(arguments->number("id").value_or(0));
  return key != nullptr && key->user == user.number;
}

struct RulesVerb {
  Bytes name;
  Result<Document> (*run)(VerbCall*);
  bool (*allows)(const Rules&, const User&, Arguments*) = nullptr;  // null: only root
  const char* allowed = "";                                         // completes "can only ..."
};

constexpr const char* kOwnKeys = "manage their own service keys";
constexpr const char* kGrantedRanges = "change permissions within a range that they may grant";

constexpr RulesVerb kRulesVerbs[] = {
    {"auth.status", auth_status, always},
    {"auth.check", auth_check},
    {"auth.set", auth_set},
    {"auth.logout", auth_logout, always},
    {"auth.user.put", user_put, sets_own_password, "change their own password"},
    {"auth.user.get", user_get, names_caller, "read their own record"},
    {"auth.user.list", user_list},
    {"auth.user.delete", user_delete},
    {"auth.user.grant", user_grant},
    {"auth.user.revoke", user_revoke},
    {"auth.role.put", role_put},
    {"auth.role.get", role_get, names_own_role, "read their own roles"},
    {"auth.role.list", role_list},
    {"auth.role.delete", role_delete},
    {"auth.role.grant", role_grant, may_grant_range, kGrantedRanges},
    {"auth.role.revoke", role_revoke, may_grant_range, kGrantedRanges},
    {"auth.key.create", key_create, concerns_own_keys, kOwnKeys},
    {"auth.key.list", key_list, concerns_own_keys, kOwnKeys},
    {"auth.key.delete", key_delete, names_own_key, kOwnKeys},
};
static_assert(handles_all_verbs(Verb::Server::kRules, kRulesVerbs));

const RulesVerb* find_rules_verb(Bytes name) {
  const auto* found = std::ranges::find(kRulesVerbs, name, &RulesVerb::name);
  return found == std::end(kRulesVerbs) ? nullptr : found;
}

}  // namespace

Status check_verb(const Rules& rules, const User& user, Bytes verb, const std::string& json,
                  bool by_service_key) {
  if (Status s = rules.check(user, verb_named(verb).need, verb); !s.ok()) return s;
  const RulesVerb* found = find_rules_verb(verb);
  if (found == nullptr || rules.is_root(user)) return Status();
  // A stolen service key must not yield a credential that outlives it.  Root's key can create users
  // anyway.
  if (by_service_key && (verb == "auth.key.create" || verb == "auth.user.put")) {
    return {Code::kDenied,
            "a service key cannot create keys or set a password: use a password or a certificate, "
            "or ask root"};
  }
  Arguments arguments(json);
  if (found->run == auth_check) return check_permission(rules, user, arguments.permission());
  if (found->allows != nullptr && found->allows(rules, user, &arguments)) return Status();
  return {Code::kDenied,
          "user '" + user.name + "' does not have the role 'root', and can only " + found->allowed};
}

std::optional<std::string> new_password(Bytes verb, const std::string& json) {
  return verb == "auth.user.put" ? Arguments(json).password() : std::nullopt;
}

std::optional<NewMode> new_mode(Bytes verb, const std::string& json) {
  if (verb != "auth.set") return std::nullopt;
  Arguments arguments(json);
  const NewMode mode{arguments.mode(), arguments.boolean("force").value_or(false)};
  return arguments.finish().ok() ? std::optional(mode) : std::nullopt;
}

Result<VerbResult> run_verb(const Rules& rules, const User* user, Bytes verb,
                            const std::string& json, const VerbInputs& inputs) {
  const RulesVerb* found = find_rules_verb(verb);
  KVS_ASSERT(found != nullptr);
  VerbCall call(rules, user, json, inputs);
  Result<Document> document = found->run(&call);
  if (!document) return document.status();
  // A user who may grant on a range must not learn the role's other ranges.
  if (found->allows == may_grant_range && user != nullptr && !rules.is_root(*user))
    *document = Document{{"name", (*document)["name"]}};
  VerbResult result{text_of(*document), std::nullopt};
  if (!call.has_changes()) return result;
  result.change = call.take_change();
  // The state machine would refuse it too, but only after a write to the log.
  if (Status s = rules.with(*result.change).status(); !s.ok()) return s;
  return result;
}

kv::auth::Change first_administrator(const Rules& rules, const VerbInputs& inputs,
                                     kv::auth::Mode mode) {
  VerbCall call(rules, nullptr, "", inputs);
  const std::string name(kRootName);
  const Role* old_role = rules.role(name);
  const Role role =
      old_role != nullptr ? *old_role : Role{name, call.settings.next_number++, 0, {}};
  const User* old_user = rules.user(name);
  User user = old_user != nullptr ? *old_user : User{name, call.settings.next_number++, 1, {}, {}};
  if (user.password_hash.empty()) user.password_hash = inputs.password_hash;
  user.roles.assign(1, role.number);
  call.put(role);
  call.put(user);
  call.settings.mode = mode;
  return call.take_change();
}

}  // namespace kvstore::node::auth
