// Gives a standby the keyspaces of its source, and stops those of an old primary.
#pragma once

#include "mirror/monitor.hpp"
#include "mirror/site.hpp"

namespace kvstore::mirror {

// Returns true if one mirror may cover all keyspaces of these sides.
bool can_be_whole(Site& source, Site& target);

// Reads what it needs for kv::plan_catalog().  Refresh the target, and then the source.
kv::CatalogPlan plan_copy(Site& source, Site& target, bool force);

// Makes the pair whole, and creates, changes and deletes the standby's keyspaces.  Requires
// can_be_whole() and kv::copies_catalog().  Refresh the standby, and then the source, so that no
// older list replaces a newer one.  The code of the error is "own_keyspaces" if the standby has
// keyspaces that must stay.  Unless the pair is whole, nothing is changed then.
Failure copy_catalog(Site& source, Site& standby, bool force, const Log& log);

// Returns the error for a target with these keyspaces of its own.
Error own_keyspaces_refusal(const Side& target, const kv::Strings& names);

// Returns the source's keyspaces of which the target has no copy.
kv::Strings missing_keyspaces(Site& source, Site& target);

// Fences the keyspaces of `former` that accept writes, if its `default` is fenced.
Failure fence_keyspaces(Site& successor, Site& former);

}  // namespace kvstore::mirror
