// Checks what kv/mirror/pairing.hpp decides against the data and the options, and explains
// refusals. Changes nothing.
#pragma once

#include "mirror/runner.hpp"

namespace kvstore::mirror {

struct Pairing {
  kv::Pairing::Action action;
  Side& source;
  Side& target;
};

// Returns the refusal if the clusters do not fit each other or the options.
client::Result<Pairing> pair_sides(Side& from, Side& to, const RunOptions& options);

// Returns the step that makes the target a new standby of the source, or the refusal.
client::Result<kv::FollowStep> first_step(const Pairing& pairing, const RunOptions& options);

// Fails if a first base would turn auth on where 'auth on' refuses to.
Failure check_raft_port(const Side& source, const Side& target, const RunOptions& options);

// For a copy of prefixes, only its keys tell whether it has writes that its source has lost.
client::Result<bool> has_keys_after_fork(const Side& source, Side& standby);
client::Result<bool> has_had_no_keys(Side& side);
// Returns the refusal for a standby whose source has left their common history.
Error diverged(const Side& source, const Side& standby);

// Returns the advice for a target that cannot continue with its source.
std::string ways_out(const Side& source, const Side& target);

}  // namespace kvstore::mirror
