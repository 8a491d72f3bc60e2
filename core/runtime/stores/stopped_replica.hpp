// The stores of a replica that does not run.  It needs no Raft and no thread.
#pragma once

#include <string>

#include "kv/repair/lost_keys.hpp"
#include "runtime/stores/restore_file.hpp"
#include "runtime/stores/store_opener.hpp"

namespace kvstore::node::runtime {

// Applies all entries of the log that the state lacks, after migrating a state of an earlier
// release.  A write is acknowledged before the followers learn that it is committed, so the end of
// the log may hold acknowledged writes.  The outcome of any other entry there is unknown to its
// client.  The replica must never rejoin its group afterwards.
//
// If `log_damage` is given, damage in the log ends the work without an error, and is stored there.
// So does an entry that depends on what the state has `lost`.
Status apply_whole_log(const plugin::LogStore& log, plugin::StateStore* state,
                       const RestoreCheck& may_continue, Status* log_damage = nullptr,
                       kv::LostKeys lost = {});

// Lifecycle: open() once, while no other instance uses the folder.
class StoppedReplica {
 public:
  Status open(const ReplicaOptions& options, const KeyringFile& keys);
  plugin::LogStore& log() { return log_; }
  plugin::StateStore& state() { return state_; }

 private:
  StoreOpener folders_;
  plugin::LogStore log_;
  plugin::StateStore state_;
};

// Returns the end of a log that is closed, without the writes that only the journal has.
Result<raft::LogId> read_log_end(const ReplicaOptions& options, const KeyringFile& keys);

}  // namespace kvstore::node::runtime
