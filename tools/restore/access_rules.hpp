// The users, roles and service keys of a backup, and the access that later rules have taken away.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "kv/auth/records.hpp"
#include "kv/mirror/feed.hpp"

namespace kvstore::restore {

// The decoded records of kv/auth/records.hpp, by their keys.  The session secret is omitted.
struct AccessRules {
  // Takes a record of table 1, and ignores it if it is of another kind.  An empty value deletes it.
  // CORRUPT if it is malformed.
  Status set(Bytes key, Bytes value);
  Status apply(const kv::SystemEvent& event);
  // Returns a copy in which the records that differ between `before` and `after` are as in `after`.
  AccessRules with_changes(const AccessRules& before, const AccessRules& after) const;
  bool operator==(const AccessRules&) const = default;

  kv::auth::Settings settings;
  std::map<std::string, kv::auth::User> users;
  std::map<std::string, kv::auth::Role> roles;
  std::map<std::string, kv::auth::ServiceKey> keys;
  std::map<std::string, kv::auth::Grant> grants = {};
};

// Returns the events that reduce `then` to the access that `later` grants too.  The result has the
// later passwords and the stricter mode.  Nothing is added, except what root needs to log in.
std::vector<kv::SystemEvent> revocations(const AccessRules& then, const AccessRules& later);

}  // namespace kvstore::restore
