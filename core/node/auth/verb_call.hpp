// What the files that implement the verbs `auth.*` share.  Internal.
#pragma once

#include <string>
#include <utility>

#include "node/auth/documents.hpp"
#include "node/auth/verbs.hpp"

namespace kvstore::node::auth {

using kv::auth::kRootName;
using kv::auth::Permission;
using kv::auth::Role;
using kv::auth::Rules;
using kv::auth::ServiceKey;
using kv::auth::User;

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
  // A role that applies only here concerns no other keyspace.
  void limit_reach_to(const Role& role) {
    if (!role.applies_everywhere()) coverage.reach = Reach::kNone;
  }
  bool has_changes() const {
    return !change.puts.empty() || !change.deletes.empty() || settings != rules.settings();
  }
  kv::auth::Change take_change() {
    change.base_revision = settings.revision++;
    if (settings.session_secret.empty()) {
      settings.secret = inputs.secret;
      settings.session_secret = inputs.session_secret;
    }
    put(settings);
    return std::move(change);
  }

  const Rules& rules;
  const User* const caller;
  Arguments arguments;
  const VerbInputs& inputs;
  kv::auth::Settings settings;
  kv::auth::Change change;
  Coverage coverage;
};

Status no_such_user(const Rules& rules, const std::string& name);
Status no_such_role(const std::string& name);
Status above_limit(const std::string& owner, size_t max, const char* what);
// Returns the error for what only `default` can do.
Status only_in_default(const std::string& what);
// Only for new records, so that existing ones with such names stay usable.
Status check_visible(const char* field, Bytes text);
Result<Document> with_created(bool created, Result<Document> document);

// Returns the local user of this name, or else the cluster user, or null.
const User* find_user(const Rules& rules, Bytes name);
// Returns the role of this name that the user has, or null.  It may be a cluster-wide one.
const Role* held_role(const Rules& rules, const User& user, Bytes name);
// A key of unknown origin may have been made with its own user's password.
inline uint64_t maker_of(const ServiceKey& key) {
  return key.maker.value_or(key.user);
}

// user_verbs.cpp
Result<Document> user_put(VerbCall* call);
Result<Document> user_get(VerbCall* call);
Result<Document> user_list(VerbCall* call);
Result<Document> user_delete(VerbCall* call);
Result<Document> user_grant(VerbCall* call);
Result<Document> user_revoke(VerbCall* call);
// role_verbs.cpp
Result<Document> role_put(VerbCall* call);
Result<Document> role_get(VerbCall* call);
Result<Document> role_list(VerbCall* call);
Result<Document> role_delete(VerbCall* call);
Result<Document> role_grant(VerbCall* call);
Result<Document> role_revoke(VerbCall* call);
// key_verbs.cpp
Result<Document> key_create(VerbCall* call);
Result<Document> key_list(VerbCall* call);
Result<Document> key_delete(VerbCall* call);

}  // namespace kvstore::node::auth
