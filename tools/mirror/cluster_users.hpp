// Orders the changes of a keyspace after those of the cluster users, which travel with `default`.
#pragma once

#include "mirror/side.hpp"

namespace kvstore::mirror {

// Returns SideOptions::copy_users for one keyspace.  The options are those of the two `default`s.
UsersCopier users_copier(SideOptions source, SideOptions target, client::CancelToken cancel);

// For a mirror of one keyspace: copies the cluster users too, if `default` has a mirror.
Failure catch_up_users(Side& source, Side& standby);

// Waits until a keyspace has followed this revision of the access rules of its `default`.
Failure await_users(Cluster& keyspace, uint64_t rules_revision);

// Returns the options for `default` in the cluster of this side.
SideOptions options_of_default(SideOptions options);

}  // namespace kvstore::mirror
