// Makes the directory and the mode of a keyspace follow this node's copy of the rules of `default`.
// The leader of the keyspace proposes the changes.
#pragma once

#include <cstdint>
#include <tuple>
#include <utility>

#include "controller/keyspaces/catalog.hpp"
#include "node/context.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class DirectoryKeeper {
 public:
  DirectoryKeeper(const Context& ctx, Proposer& proposer) : ctx_(ctx), proposer_(proposer) {}

  // `home` may be null, and older than before.
  void set_home(kv::auth::RulesPtr home) { home_ = std::move(home); }
  // Call it at each tick, and after each apply.
  void follow(const Keyspace& keyspace);

 private:
  const Context& ctx_;
  Proposer& proposer_;

  kv::auth::RulesPtr home_;
  // The revision of `home_`, the stamp of the own rules and the role that last needed no change.
  std::tuple<uint64_t, uint64_t, bool> settled_{UINT64_MAX, 0, false};
  uint64_t next_attempt_ms_ = 0;  // UINT64_MAX while a change is proposed
};

}  // namespace kvstore::node
