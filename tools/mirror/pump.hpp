// Moves the feed of a source to its standby.
#pragma once

#include "mirror/monitor.hpp"
#include "mirror/side.hpp"

namespace kvstore::mirror {

// Returns true if only a new base can bring the standby further.
inline bool needs_base(const Error& error) {
  return error.code == "compacted" || error.code == "txn_too_large";
}

// Returns when the standby has reached the source's head of this moment.  A running mirror may do a
// part of the work.
Failure catch_up(Source& source, Side& standby);

// The pause between two reads of a feed that has long been idle, if that is above the usual one.
using IdlePause = std::atomic<std::chrono::milliseconds>;

// Follows the source until an error.  One thread reads pages while another applies them.  Cancels
// `cancel`, which must be the token of both sides.  With `ends_with_auth`, it copies no change
// that the source has made with auth on.
Error pump(Side& source, Side& standby, bool ends_with_auth, const IdlePause& idle_pause,
           const client::CancelToken& cancel, Monitor* monitor);

}  // namespace kvstore::mirror
