// Small tasks that run at intervals. Call each of them on every tick.
#pragma once

#include <cstdint>
#include <vector>

#include "node/context.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class PeriodicTasks {
 public:
  PeriodicTasks(const Context& ctx, Proposer& proposer) : ctx_(ctx), proposer_(proposer) {}

  // Records which entries the other members are known to have.
  void maybe_save_holdings(uint64_t now_ms);
  // On the leader, proposes to delete idle uploads.
  void maybe_sweep_uploads(uint64_t now_ms);

 private:
  const Context& ctx_;
  Proposer& proposer_;

  std::vector<raft::Holding> saved_holdings_;
  uint64_t holdings_saved_ms_ = 0;
  uint64_t last_sweep_ms_ = 0;
};

}  // namespace kvstore::node
