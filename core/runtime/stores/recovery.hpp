// Reconciles the log and the state at startup.
#pragma once

#include "base/status.hpp"
#include "kv/apply/state_machine.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"
#include "raft/raft_node.hpp"

namespace kvstore::node::runtime {

// Reads the whole log and the state's applied mark. If the log does not contain the last applied
// entry, it is reset to that entry. Returns CORRUPT if the state ends before the log begins, if the
// log was lost but the state was not, or on a checksum mismatch. Damaged entries that the state has
// are dropped instead, with all others that it has.
Result<raft::Restored> recover(plugin::LogStore* log, plugin::StateStore* state,
                               uint64_t cache_bytes);

}  // namespace kvstore::node::runtime
