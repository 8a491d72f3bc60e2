// The part of the state machine that holds the role of the store, and runs the steps of its mirror.
#pragma once

#include <functional>
#include <utility>

#include "kv/mirror/feed_applier.hpp"

namespace kvstore::kv {

class Standby {
 public:
  // `before_replace` is called before a base may replace the store's content.  The state machine
  // must then be loaded again.
  Standby(MachineParts parts, std::function<void()> before_replace)
      : parts_(std::move(parts)), before_replace_(std::move(before_replace)) {}

  Status load(View& view);
  const MirrorStatePtr& state() const { return state_; }

  // Returns the refusal if the role does not allow the command.
  Status check(const Command& command) const;

  // Requires that the entry is alone in its batch.  Returns an error only if the store failed.
  Status run(const MirrorCommand& command, MirrorEntry entry, CommandResult* result);

 private:
  template <typename Step>
  Status take(const Step& step, const MirrorEntry& entry, CommandResult* result);
  Status take(const InstallStep& step, const MirrorEntry& entry, CommandResult* result);
  Status take(const ApplyStep& step, const MirrorEntry& entry, CommandResult* result);
  void write(MirrorState state);

  const MachineParts parts_;
  const std::function<void()> before_replace_;
  MirrorStatePtr state_;
};

}  // namespace kvstore::kv
