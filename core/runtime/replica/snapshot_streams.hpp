// Snapshot transfer between nodes. Outgoing snapshots are streamed from a view. Incoming snapshots
// are written to a restore and handed to the Node.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "controller/replicas/replica_link.hpp"
#include "node/node.hpp"
#include "node/ports.hpp"
#include "plugin/state_store.hpp"
#include "plugin/transport.hpp"
#include "runtime/fatal.hpp"
#include "runtime/raft_thread.hpp"
#include "runtime/replica/log_thread.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

class ApplyThread;

// A process has one outgoing and one incoming stream at a time, whatever its number of replicas.
struct SnapshotSlots {
  std::atomic<bool> sending{false};
  std::atomic<bool> receiving{false};
};

class SnapshotStreams : public SnapshotPort {
 public:
  struct Parts {
    RaftThread* raft_thread = nullptr;
    plugin::Transport* transport = nullptr;
    plugin::StateStore* state = nullptr;
    ApplyThread* apply = nullptr;
    LogThread* log = nullptr;
    ThreadPool* pool = nullptr;
    std::function<wire::ClusterId()> cluster;
    std::function<bool()> is_host_only;
    // Gets the feature level of an incoming snapshot, or 0, before it is staged.
    std::function<void(uint32_t)> on_feature_level;
    FailedReadFn on_failed_read;
    raft::NodeId self;
    const ReplicaLink* link = nullptr;  // null in `default`
    // Shared with the restore, which may outlive this object while it waits to be installed.
    std::shared_ptr<SnapshotSlots> slots;
    uint32_t chunk_timeout_ms = 30'000;
    uint32_t finish_timeout_ms = 120'000;  // time for the receiver to install
  };

  explicit SnapshotStreams(Parts parts) : parts_(std::move(parts)) {}
  ~SnapshotStreams() override { stop(); }

  void start(Node* node) { node_ = node; }
  // Streams in both directions end at their next chunk, or when the transport stops.  [any-thread]
  void begin_stop() { stopping_ = true; }
  // Returns true while stop() may have to wait for a peer.  [any-thread]
  bool is_sending() const { return sends_ != 0; }
  // Returns how much of the latest incoming snapshot has arrived.  [any-thread]
  uint64_t received_bytes() const { return received_bytes_; }
  // Waits for the sends. Stop the transport first: that unblocks a send to an unresponsive peer.
  void stop();

  // [raft-thread]
  void send(raft::NodeId peer, raft::Term term) override;
  void install(std::unique_ptr<StagedSnapshot> staged, const raft::SnapshotMeta& meta) override;

  // [plugin-threads] Accepts or rejects an incoming stream.
  Result<std::unique_ptr<plugin::RxStream>> accept(raft::NodeId from, Bytes header);

 private:
  struct Outgoing {
    raft::NodeId peer;
    raft::Term term;
    raft::NodeId node;  // that hosts the peer
    bool is_small;      // the copy for a host-only node, which does not wait for other keyspaces
  };
  class Incoming;
  Status handle_read_error(const Status& why);
  Status stream_in_turn(const Outgoing& task, raft::LogId* last);
  Status stream_to(const Outgoing& task, raft::LogId* last);

  Parts parts_;
  Node* node_ = nullptr;
  TaskQueue sender_{parts_.pool};
  const std::shared_ptr<SnapshotSlots> own_slots_ =
      std::make_shared<SnapshotSlots>();  // for copies
  std::atomic<size_t> sends_{0};          // queued or running
  std::atomic<uint64_t> received_bytes_{0};
  std::atomic<bool> stopping_{false};
};

}  // namespace kvstore::node::runtime
