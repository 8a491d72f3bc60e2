// Decides from the roles of two clusters what a mirror does with them.  Changes nothing.
#pragma once

#include "mirror/runner.hpp"

namespace kvstore::mirror {

struct Pairing {
  enum class Action : uint8_t {
    kStart,     // the target is not a standby of the source yet
    kContinue,  // it is one
    kReverse,   // it was demoted in favour of the source
    kFence,     // the source has replaced it without its knowledge
  };
  Action action;
  Side& source;
  Side& target;
};

// Returns the refusal if the clusters do not fit each other or the options.
client::Result<Pairing> pair_sides(Side& from, Side& to, const RunOptions& options);

// Returns the step that makes `target` a new standby of `source`, or the refusal.
client::Result<kv::FollowStep> first_step(const Side& source, const Side& target,
                                          const RunOptions& options);

// Returns the advice for a target that cannot continue with its source.
std::string ways_out(const Side& source, const Side& target);

}  // namespace kvstore::mirror
