// Creates, starts and deletes the replicas that the catalog assigns to this node.
//
// A replica that lost its files must never return empty under the same id, because it could vote
// twice in one term.  Ids increase, so one durable number tells which were already created.
//
// Concurrency: one thread, which may block.  It is not that of any Node.
#pragma once

#include <cstdint>
#include <memory>
#include <set>

#include "controller/keyspaces/catalog.hpp"

namespace kvstore::node {

// What a node keeps on disk.  With it, the replicas start even if `default` has no quorum.
struct HostingRecord {
  CatalogPtr catalog = std::make_shared<const Catalog>();  // the newest that it has seen
  raft::NodeId newest_created = {};  // it has created all of its own up to this
};

// The changes are durable when a call returns OK.  A failed call may be repeated.
class HostingPort {
 public:
  virtual ~HostingPort() = default;
  virtual Status save(const HostingRecord& record) = 0;
  // Creates the stores, in place of any remains of an earlier attempt.  See first_entry().
  // INVALID, without leaving a file, if its backup cannot be restored.  The replica is then lost.
  // CANCELLED if the restore is put off.
  virtual Status create(const Keyspace& keyspace, raft::NodeId replica) = 0;
  virtual Status start(const CatalogPtr& catalog, raft::NodeId replica) = 0;
  // Stops a damaged replica or one of a predecessor, and keeps its files.
  virtual void stop(raft::NodeId replica) = 0;
  // Stops the replica if it runs, and deletes its files.  The deletion may finish later.
  virtual Status destroy(raft::NodeId replica) = 0;
  // The files of the replica are gone or damaged.  It must be moved or built again.
  virtual void on_lost(const Keyspace& keyspace, raft::NodeId replica) = 0;
  // True while the replica must not run.  That may end, so that its files are read again.
  virtual bool is_damaged(raft::NodeId replica) const = 0;
  // Returns true if a damaged replica must keep its files, although the catalog has dropped it.
  virtual bool awaits_successor(raft::NodeId replica) = 0;
};

class Hosting {
 public:
  // `on_disk` has the replicas of which any file exists.
  Hosting(raft::NodeId node, HostingRecord record, std::set<raft::NodeId> on_disk,
          HostingPort* port)
      : node_(node), port_(port), record_(std::move(record)), on_disk_(std::move(on_disk)) {}

  // Follows `catalog`, unless it has seen a newer one.  After an error, it does what it still can
  // and returns the first one, but CANCELLED only if there is no other.  Call it again later.
  Status update(const CatalogPtr& catalog);

  const HostingRecord& record() const { return record_; }
  // Returns true from on_lost() until the replica is started again.
  bool has_reported_lost(raft::NodeId replica) const {
    return lost_.contains(replica) && !running_.contains(replica);
  }

 private:
  Status save(const HostingRecord& record);
  Status destroy_dropped();
  void stop_unusable();
  Status create_new();
  Status start_oldest(const Keyspace& keyspace);

  const raft::NodeId node_;
  HostingPort* const port_;
  HostingRecord record_;
  std::set<raft::NodeId> on_disk_;
  std::set<raft::NodeId> running_;
  std::set<raft::NodeId> lost_;  // already reported
};

}  // namespace kvstore::node
