// Decides whether a change of the rules of `default` has taken effect in the whole cluster.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.hpp"

namespace kvstore::node::auth {

// What a change means for the other keyspaces.
enum class Reach : uint8_t {
  kNone,
  kGrants,   // the response waits briefly for them
  kRevokes,  // it is acknowledged only when all of them have applied it
};

struct Coverage {
  Reach reach = Reach::kNone;
  bool turns_on = false;            // no keyspace may stay open
  bool sets_root_password = false;  // no keyspace may keep a copy of the old one
};

// `list_json` is the response to keyspace.list.  `revision` is that of the rules with the change,
// or 0 below kv::kIdentityLevel, where no keyspace follows them.  Returns CONFLICT with kPending
// and the names of the keyspaces that are not covered.
Status check_coverage(const Coverage& coverage, uint64_t revision, const std::string& list_json);

}  // namespace kvstore::node::auth
