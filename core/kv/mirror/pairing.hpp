// Decides from the roles and lineages of two stores what a mirror or a rejoin does with them.
//
// The functions change nothing.  They require complete lineages (MirrorState::complete_lineages).
#pragma once

#include <cstdint>
#include <optional>

#include "kv/mirror/queries.hpp"
#include "kv/mirror/steps.hpp"

namespace kvstore::kv {

// A store as a mirror sees it.
struct MirrorSide : MirrorStatus {
  std::string address = {};
  bool is_etcd = false;

  bool has_peer(const MirrorSide& other) const { return peer.id == other.cluster_id; }
  bool is_standby_of(const MirrorSide& other) const { return follows() && has_peer(other); }
  bool wrote_last_timeline() const {
    return !follows() && !lineage.empty() && lineage.back().cluster_id == cluster_id;
  }
  // Returns how another store records this one as its source.
  MirrorPeer as_peer(Strings prefixes, bool own_rules) const;
};

struct Pairing {
  enum class Action : uint8_t {
    kStart,      // the target must be empty, or its data is replaced
    kMove,       // it had another source, but this one has all its revisions
    kContinue,   // it is a standby of the source
    kReverse,    // it was demoted in favour of the source
    kFence,      // the source, or the primary that it knows, has replaced it
    kDiverged,   // it is a standby of the source, but has revisions that the source lacks
    kCircle,     // the source is a copy of it
    kTakenOver,  // it was promoted, and the source has not replaced it
  };
  Action action;
  bool is_reversed = false;  // `to` is the source
};
// The arguments are the options of `mirror run`.
Pairing pair_sides(const MirrorSide& from, const MirrorSide& to, const Strings& prefixes,
                   bool force);

// Returns false if `standby` has revisions of a history that its source has left.
bool can_continue(const MirrorSide& source, const MirrorSide& standby);

// Returns the newest revision that has the same state in both, or 0 if that is unknown.
uint64_t shared_revision(const MirrorSide& first, const MirrorSide& second);

// Making `former` a standby of `primary`, which the operator has chosen.
struct Rejoin {
  enum class Objection : uint8_t {
    kNone,
    kDone,        // it already is one
    kPrefixes,    // it is a copy of prefixes
    kNotPrimary,  // `primary` is a standby, and cannot be its source
    kSwapped,     // it was promoted in place of `primary`
    kDetached,    // one is a detached copy, which would disturb the other
    kUnrelated,
  };
  Objection objection = Objection::kNone;
  // For `primary`, if it must first get a newer timeline or a higher revision than `former`.
  std::optional<PromoteStep> promotion = {};
  bool replaces = false;  // `former` has revisions of its own, so it follows only by force
};
// `force` overrides the last three objections.
Rejoin plan_rejoin(const MirrorSide& primary, const MirrorSide& former, bool force);

// ---- Steps for `target`.  They omit the lineage if its feature level is too low.

FollowStep follow_step(const MirrorSide& source, const MirrorSide& target, MirrorPeer peer);
// Returns the step that tells a standby what has changed about its source, if anything has.
std::optional<FollowStep> update_step(const MirrorSide& source, const MirrorSide& target);
// Begins a planned switch to `successor`.
DemoteStep demote_step(const MirrorSide& successor, const MirrorSide& target);
// Ends a planned switch to `successor`.
FollowStep reverse_step(const MirrorSide& successor, const MirrorSide& target);
// Returns nullopt if the target is fenced, or is not a primary and too old to be fenced.
std::optional<DemoteStep> fence_step(const MirrorSide& successor, const MirrorSide& target);

}  // namespace kvstore::kv
