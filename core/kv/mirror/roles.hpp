// The transitions between the roles of a store.
#pragma once

#include <cstdint>

#include "kv/mirror/steps.hpp"

namespace kvstore::kv {

// The facts about the store that a transition needs.
struct RoleContext {
  FeedPosition head;
  bool has_data = false;   // revisions or leases
  bool has_rules = false;  // namespaces, or access rules other than root's user and role
  uint64_t unix_time_ms = 0;
  uint64_t log_time_ms = 0;
  StepInputs inputs = {};
  uint64_t catalog_version = 0;
  uint32_t feature_level = 0;

  bool keeps_lineage() const { return !inputs.cluster_id.empty(); }
};

// These return the state after a step whose version is that of `state`, or the refusal.  After a
// promotion, the store must raise its revision to that of the handover.
Result<MirrorState> after_step(MirrorState state, const FollowStep& step, const RoleContext& store);
Result<MirrorState> after_step(MirrorState state, const ReportStep& step, const RoleContext& store);
Result<MirrorState> after_step(MirrorState state, const DemoteStep& step, const RoleContext& store);
Result<MirrorState> after_step(MirrorState state, const PromoteStep& step,
                               const RoleContext& store);

// Checks that the state of another history may replace one at `own_revision`.  Revisions never
// decrease, and none may name two states.
Status check_replaceable(uint64_t own_revision, uint64_t source_revision);

// Returns false if a standby has revisions that its source, now with this lineage, lacks.
bool can_follow(const MirrorState& standby, const Lineage& source);

// Returns the error for a step that was made for another version or position.
Status mirror_changed();

}  // namespace kvstore::kv
