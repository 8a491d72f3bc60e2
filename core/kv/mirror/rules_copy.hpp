// How a standby takes over the access rules of its source.
//
// Its operator and its mirror must never be locked out.  While auth is on, the standby therefore
// keeps it on, and keeps the user root with its password and its role.  It also has its own session
// secret and its own revision of the rules.
#pragma once

#include "kv/auth/rules.hpp"
#include "kv/mirror/feed.hpp"

namespace kvstore::kv {

// Returns the change that applies the source's `event` to `own`.  INVALID if it is malformed.
Result<auth::Change> copy_of_rules(const auth::Rules& own, const SystemEvent& event,
                                   Bytes session_secret);

// Returns true if a change concerns only what a standby keeps for itself.
bool is_local_rules_change(const auth::Rules& own, const auth::Change& change);

// Returns all records, ordered by key.
std::map<std::string, std::string> records_of(const auth::Rules& rules);

}  // namespace kvstore::kv
