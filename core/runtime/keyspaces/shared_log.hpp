// The folder `journal`, and the thread that writes the logs of all hosted replicas through it.
#pragma once

#include <optional>

#include "base/function_ref.hpp"
#include "runtime/replica/log_writer.hpp"
#include "runtime/replica/store_opener.hpp"

namespace kvstore::node::runtime {

// Lifecycle: open() once.  Close the replicas before destroying it.
class SharedLog {
 public:
  // Makes the checks that can refuse the start, and changes no file.
  static Status check(const ReplicaOptions& options);
  // `options` are those of `default`.
  Status open(ReplicaOptions options, const KeyringFile& keys, bool may_create, FatalFn fatal);
  // See Journal::check().  `options` are those of the replica.  Call it before using writer().
  // If the replica's log does not open, `on_unreadable` decides the result.
  Status check_replica(raft::NodeId replica, const ReplicaOptions& options, const KeyringFile& keys,
                       FunctionRef<Status(const Status&)> on_unreadable) const;
  LogWriter* writer() { return &*writer_; }

 private:
  StoreOpener folder_;
  plugin::LogStore store_;
  StoredLog file_{&store_};
  Journal journal_{&file_, {}};
  std::optional<LogWriter> writer_;
};

}  // namespace kvstore::node::runtime
