// Protects the standby of a source that has turned auth on, if the mirror cannot copy its users.
#pragma once

#include "mirror/side.hpp"

namespace kvstore::mirror {

// Call it with each error that repeating cannot fix.  If `to` is an open standby of
// `from`, and that has auth on, turns auth on at `to`.  The error then has the code
// "standby_closed", and tells how to log in.  Returns a transient error if the caller must try
// again, and `why` if there is nothing to do.  After a switch, it closes `from` likewise.
// `is_part`: they are keyspaces other than `default` in the mirror of a whole cluster.
Error close_open_standby(const SideOptions& from, const SideOptions& to, bool is_part, Error why);

}  // namespace kvstore::mirror
