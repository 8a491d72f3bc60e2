// Raises the cluster's feature level once every member supports a higher one. If any member holds
// the level, only the verb admin.raise-level raises it above kv::kFeatureLevelFloor.
#pragma once

#include <algorithm>
#include <cstdint>

#include "node/context.hpp"
#include "node/members/view_publisher.hpp"
#include "node/requests/level_check.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class LevelRaiser {
 public:
  LevelRaiser(Context& ctx, const LevelCheck& check, Proposer& proposer, ViewPublisher& view)
      : ctx_(ctx), check_(check), proposer_(proposer), view_(view) {}

  void maybe_raise();
  // The verb admin.raise-level.
  void raise(ControlPtr control);
  // Call before anything that may propose. A node leads before its output is processed, and the
  // first write of a new cluster must not overtake the command that creates revision 1.
  void before_requests() {
    if (ctx_.output().role_changed && !ctx_.failed()) maybe_raise();
  }
  // Announces a newly applied level in this node's handshakes.
  void on_applied();
  // The level that a joining node must support.
  uint32_t required() const { return std::max(ctx_.applied().feature_level, proposed_); }

 private:
  bool cluster_is_new() const;
  Status check_members(uint32_t level) const;
  uint32_t supported_by_all() const;

  Context& ctx_;
  const LevelCheck& check_;
  Proposer& proposer_;
  ViewPublisher& view_;

  uint32_t proposed_ = 0;  // level of the RaiseLevel in flight; 0: none
};

}  // namespace kvstore::node
