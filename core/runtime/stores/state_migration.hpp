// Brings a state of an earlier release to the current format. core/migration converts the records.
//
// The converted state is staged beside the old one and replaces it in one atomic commit, as a
// snapshot does. After a crash, the next start finds one of the two, and migrates again if needed.
#pragma once

#include <span>

#include "base/function_ref.hpp"
#include "base/status.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::node::runtime {

using StagePairs = FunctionRef<Status(plugin::Restore*, std::span<const wire::SnapshotPair>)>;

// Converts the state unless it has the current format. `stage` writes the new pairs, as put_pairs()
// does. Requires that the state has no readers yet.
Status migrate_state(plugin::StateStore* state, StagePairs stage);
Status migrate_state(plugin::StateStore* state);

// Like migrate_state(), for the stores of a member. Also drops the applied entries of its log.
Status migrate_stores(plugin::LogStore* log, plugin::StateStore* state);

}  // namespace kvstore::node::runtime
