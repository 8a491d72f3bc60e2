#include "node/auth/verbs.hpp"

#include <algorithm>

#include "kv/auth/directory.hpp"
#include "node/auth/verb_call.hpp"
#include "node/json_bytes.hpp"
#include "node/verb_table.hpp"

namespace kvstore::node::auth {
namespace {

using kv::auth::Mode;
using kv::auth::Scope;

Result<Document> auth_status(VerbCall* call) {
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  Document out = {{"state", mode_name(call->rules.mode())},
                  {"rules_revision", call->rules.revision()}};
  if (call->inputs.is_keyspace) out["unified"] = call->rules.is_unified();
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

Scope scope_of_default(Mode mode, const VerbInputs& inputs) {
  return mode == Mode::kOn && inputs.feature_level >= kv::kIdentityLevel ? Scope::kCluster
                                                                         : Scope::kSeparate;
}

Status set_mode(Mode mode, VerbCall* call) {
  const Mode old = std::exchange(call->settings.mode, mode);
  const Mode of_cluster = call->rules.directory_state().mode;
  if (!call->inputs.is_keyspace) {
    call->coverage.turns_on = mode == Mode::kOn;
    call->settings.scope = scope_of_default(mode, call->inputs);
  } else if (mode < old && mode < of_cluster) {
    return {Code::kConflict, std::string("the state of auth in the whole cluster is '") +
                                 mode_name(of_cluster) + "', and no keyspace can be less strict"};
  } else if (mode == Mode::kOn && of_cluster != Mode::kOn) {
    // Otherwise anyone could turn the open cluster's auth on, and so become root here.
    call->settings.scope = Scope::kSeparate;
  }
  return Status();
}

Result<Document> auth_set(VerbCall* call) {
  const Mode mode = call->arguments.mode();
  call->arguments.boolean("force");  // for the runtime; see new_mode()
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (Status s = set_mode(mode, call); !s.ok()) return s;
  return Document{{"state", mode_name(mode)},
                  {"rules_revision", call->rules.revision() + (call->has_changes() ? 1 : 0)}};
}

Result<Document> auth_unify(VerbCall* call) {
  const bool is_dry_run = call->arguments.boolean("dry_run").value_or(false);
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  const Rules& rules = call->rules;
  if (!call->inputs.is_keyspace)  // it has the cluster users
    return Document{{"was_unified", true}, {"turns_on", false}, {"root_password", "none"}};
  if (call->inputs.feature_level < kv::kIdentityLevel)
    return Status(Code::kUnsupported, "cluster users need feature level 20: upgrade all nodes");
  const Mode of_cluster = rules.directory_state().mode;
  if (rules.mode() == Mode::kOn && of_cluster != Mode::kOn) {
    return Status(
        Code::kConflict,
        "anyone could create a cluster user: first run 'auth on' in the keyspace 'default'");
  }
  const std::string& inherited = call->inputs.inherited_hash;
  const User* root = rules.user(kRootName);
  const Bytes password = root != nullptr ? Bytes(root->password_hash) : Bytes();
  const Document out{{"was_unified", rules.is_unified()},
                     {"turns_on", rules.mode() != Mode::kOn && of_cluster == Mode::kOn},
                     {"root_password", password.empty()        ? "none"
                                       : password == inherited ? "inherited"
                                                               : "own"}};
  if (is_dry_run) return out;
  const auto change = kv::auth::unifying_change(rules, std::max(rules.mode(), of_cluster),
                                                {call->inputs.is_primary, false, inherited});
  call->change = change.value_or(kv::auth::Change());
  return out;
}

Result<Document> auth_logout(VerbCall* call) {
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (call->caller == nullptr) return call->rules.authenticate({}).status();
  if (kv::auth::is_subject_id(call->caller->number))
    return invalid_argument("the token of an outside issuer has no session, and ends by itself");
  if (kv::auth::is_cluster_id(call->caller->number))
    return only_in_default("the logout of a cluster user");
  User user = *call->caller;
  user.end_sessions();
  call->put(user);
  return Document{{"name", user.name}};
}

// ---- The cases in which a user other than root may run a verb.

bool always(const Rules&, const User&, Arguments*) {
  return true;
}

// A local user and a cluster user may have the same name.
bool is_name_of(const Rules& rules, const User& user, const std::optional<std::string>& name) {
  const User* named = find_user(rules, name.value_or(""));
  return named != nullptr && named->number == user.number;
}

bool names_caller(const Rules& rules, const User& user, Arguments* arguments) {
  return is_name_of(rules, user, arguments->text("name"));
}

// A hash is not accepted, because its cost would be the user's choice.
bool sets_own_password(const Rules& rules, const User& user, Arguments* arguments) {
  return names_caller(rules, user, arguments) && !arguments->has("roles") &&
         !arguments->has("password_hash") && arguments->text("password");
}

bool names_own_role(const Rules& rules, const User& user, Arguments* arguments) {
  return held_role(rules, user, arguments->text("name").value_or("")) != nullptr;
}

// A range without keys passes every check.  The lowest key is "\0".
bool may_grant_range(const Rules& rules, const User& user, Arguments* arguments) {
  const Role* role = rules.role(arguments->text("name").value_or(""));
  if (role != nullptr && role->is_cluster_wide) return false;
  const kv::Range range = arguments->range();
  const kv::KeyInterval keys(range);
  return keys.contains(std::max(Bytes(keys.lower), Bytes("\0", 1))) &&
         rules.check_range(user, kv::auth::kGrant, range).ok();
}

bool concerns_own_keys(const Rules& rules, const User& user, Arguments* arguments) {
  return !arguments->has("user") || is_name_of(rules, user, arguments->text("user"));
}

bool names_own_key(const Rules& rules, const User& user, Arguments* arguments) {
  const ServiceKey* key = rules.service_key(arguments->number("id").value_or(0));
  return key != nullptr && key->user == user.number;
}

struct RulesVerb {
  Bytes name;
  Result<Document> (*run)(VerbCall*);
  Reach reach;                                                      // at most
  bool (*allows)(const Rules&, const User&, Arguments*) = nullptr;  // null: only root
  const char* allowed = "";                                         // completes "can only ..."
};

constexpr const char* kOwnKeys = "manage their own service keys";
constexpr const char* kGrantedRanges = "change permissions within a range that they may grant";

constexpr RulesVerb kRulesVerbs[] = {
    {"auth.status", auth_status, Reach::kNone, always},
    {"auth.check", auth_check, Reach::kNone},
    {"auth.set", auth_set, Reach::kRevokes},
    {"auth.unify", auth_unify, Reach::kNone},
    {"auth.logout", auth_logout, Reach::kRevokes, always},
    {"auth.user.put", user_put, Reach::kRevokes, sets_own_password, "change their own password"},
    {"auth.user.get", user_get, Reach::kNone, names_caller, "read their own record"},
    {"auth.user.list", user_list, Reach::kNone},
    {"auth.user.delete", user_delete, Reach::kRevokes},
    {"auth.user.grant", user_grant, Reach::kGrants},
    {"auth.user.revoke", user_revoke, Reach::kRevokes},
    {"auth.role.put", role_put, Reach::kRevokes},
    {"auth.role.get", role_get, Reach::kNone, names_own_role, "read their own roles"},
    {"auth.role.list", role_list, Reach::kNone},
    {"auth.role.delete", role_delete, Reach::kRevokes},
    {"auth.role.grant", role_grant, Reach::kRevokes, may_grant_range, kGrantedRanges},
    {"auth.role.revoke", role_revoke, Reach::kRevokes, may_grant_range, kGrantedRanges},
    {"auth.key.create", key_create, Reach::kGrants, concerns_own_keys, kOwnKeys},
    {"auth.key.list", key_list, Reach::kNone, concerns_own_keys, kOwnKeys},
    {"auth.key.delete", key_delete, Reach::kRevokes, names_own_key, kOwnKeys},
};
static_assert(handles_all_verbs(Verb::Server::kRules, kRulesVerbs));

const RulesVerb* find_rules_verb(Bytes name) {
  const auto* found = std::ranges::find(kRulesVerbs, name, &RulesVerb::name);
  return found == std::end(kRulesVerbs) ? nullptr : found;
}

}  // namespace

Status check_verb(const Rules& rules, const User& user, Bytes verb, const std::string& json,
                  bool by_service_key) {
  const Verb& row = verb_named(verb);
  if (Status s = rules.check(user, row.need, verb); !s.ok()) return s;
  if (row.server == Verb::Server::kMirror && row.need == kv::auth::Need::kRoot &&
      !rules.is_cluster_root(user))
    return {Code::kDenied,
            "the steps of a mirror need a cluster user with the role 'root' of 'default'"};
  const RulesVerb* found = find_rules_verb(verb);
  if (found == nullptr || rules.is_root(user)) return Status();
  // A stolen service key must not yield a credential that outlives it.  Root's key can create users
  // anyway.
  const bool makes_credential = verb == "auth.key.create" || verb == "auth.user.put";
  if (makes_credential && !kv::auth::is_local_id(user.number)) {
    return {Code::kDenied,
            kv::auth::is_subject_id(user.number)
                ? "the token of an outside issuer cannot create keys or set a password: ask root"
                : "a cluster user's keys and password are in the keyspace 'default': use that"};
  }
  if (makes_credential && by_service_key) {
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

Reach reach_of(Bytes verb) {
  return find_rules_verb(verb)->reach;
}

Result<VerbResult> run_verb(const Rules& rules, const User* user, Bytes verb,
                            const std::string& json, const VerbInputs& inputs) {
  const RulesVerb* found = find_rules_verb(verb);
  KVS_ASSERT(found != nullptr);
  VerbCall call(rules, user, json, inputs);
  call.coverage.reach = found->reach;
  Result<Document> document = found->run(&call);
  if (!document) return document.status();
  // A user who may grant on a range must not learn the role's other ranges.
  if (found->allows == may_grant_range && user != nullptr && !rules.is_root(*user))
    *document = Document{{"name", (*document)["name"]}};
  VerbResult result{text_of(*document), std::nullopt, call.coverage};
  if (!call.has_changes()) return result;
  result.change = found->run == auth_unify ? std::move(call.change) : call.take_change();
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
  if (!inputs.is_keyspace) call.settings.scope = scope_of_default(mode, inputs);
  return call.take_change();
}

}  // namespace kvstore::node::auth
