// How a keyspace follows the users and the mode of `default`.  README.md has the reasons.
//
// The functions are pure.  `own` are the rules of the keyspace, and `home` those of `default`.
#pragma once

#include <optional>

#include "kv/auth/rules.hpp"

namespace kvstore::kv::auth {

// Returns the id in other keyspaces of the user or the role that has this number in `home`.
uint64_t cluster_id_of(const Rules& home, uint64_t number);

// Returns true if the keyspace is unified, or will be without a command.  That happens only to an
// open one, where nobody can gain access.  It does not happen where an earlier version has left it
// open in a secured cluster, because its clients have no credentials.
bool follows_cluster(const Rules& own, const Rules& home);

// What the catalog and the store's role say about a keyspace.
struct Standing {
  bool is_primary = true;
  bool is_born_unified = false;  // it is new in a secured cluster, and has no rules of its own yet
  Bytes inherited_hash = {};     // the copy of root's password that an earlier version gave it
};

// Returns the change that unifies the keyspace, sets its mode, and removes an inherited password.
// Returns nothing if all that is done.
std::optional<Change> unifying_change(const Rules& own, Mode mode, const Standing& standing);

// Returns the next step by which the keyspace follows `home`, or nothing if it is not behind.
// Each step is small enough for one log entry.
std::optional<DirectoryChange> next_directory_change(const Rules& own, const Rules& home,
                                                     const Standing& standing);

// Returns true if a name that stood for one user stands for another one afterwards.
bool changes_meaning_of_names(const Rules& before, const Rules& after);

}  // namespace kvstore::kv::auth
