// The folder `journal`, and the thread that writes the logs of all hosted replicas through it.
#pragma once

#include <optional>

#include "base/function_ref.hpp"
#include "runtime/replica/log_writer.hpp"
#include "runtime/replica/store_verifier.hpp"
#include "runtime/stores/store_opener.hpp"

namespace kvstore::node::runtime {

// Lifecycle: open() once.  Close the replicas before destroying it.
class SharedLog {
 public:
  // Makes the checks that can refuse the start.  It only finishes an interrupted replace().
  static Status check(const ReplicaOptions& options);
  // `options` are those of `default`.
  Status open(const ReplicaOptions& options, const KeyringFile& keys, bool may_create,
              FatalFn fatal);
  // See Journal::check().  `options` are those of the replica.  Call it before using writer().
  // If the replica's log does not open, `on_unreadable` decides the result.
  Status check_replica(raft::NodeId replica, const ReplicaOptions& options, const KeyringFile& keys,
                       FunctionRef<Status(const Status&)> on_unreadable) const;
  // Gives the log of a stopped replica the writes that only the journal has, as any start does.
  Status repeat(raft::NodeId replica, plugin::LogStore* log);
  // Read it before any replica has started.
  const Journal& journal() const { return journal_; }
  LogWriter* writer() { return &*writer_; }

  // Checks the records in the background.  `on_error` runs on the writer's thread, before any other
  // write.  If it returns an error, that is fatal.
  void verify(std::function<Status(const Status&)> on_error, LogScan scan = {});
  // Likewise, checks that its files still have their names.
  void check_files(std::function<Status(const Status&)> on_error);
  // Replaces the folder by a new one.  Call it from `on_error`, where it syncs the logs first, or
  // instead of open(), where it drops all records.
  Status replace(const ReplicaOptions& options, const KeyringFile& keys);
  // Deletes the folder that replace() has left.
  static void remove_replaced(const ReplicaOptions& options);

 private:
  Status open_store(ReplicaOptions options, const KeyringFile& keys, bool may_create,
                    const char* folder);

  std::optional<StoreOpener> folder_;
  plugin::LogStore store_;
  StoredLog file_{&store_};
  Journal journal_{&file_, {}};
  std::optional<LogWriter> writer_;
};

}  // namespace kvstore::node::runtime
