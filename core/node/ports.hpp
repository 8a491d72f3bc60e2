// The interfaces through which a Node performs I/O. A port call does not block and does not call
// back into the Node. Its result arrives later, on the same executor, as a call of a Node::on_...()
// method.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/status.hpp"
#include "kv/apply/leases.hpp"
#include "kv/apply/renewal.hpp"
#include "kv/records/namespace_records.hpp"
#include "kv/repair/merged_copy.hpp"
#include "node/identity.hpp"
#include "node/requests.hpp"
#include "raft/event.hpp"
#include "raft/output.hpp"
#include "wire/raft_codec.hpp"

namespace kvstore::node {

class Clock {
 public:
  virtual ~Clock() = default;
  // Monotonic milliseconds. All deadlines use this clock.
  virtual uint64_t now_ms() = 0;
  // Milliseconds since 1970. It may jump, so use it only for labels and seeds.
  virtual uint64_t wall_ms() = 0;
};

// Runs work on the node's own executor.  [any-thread]
class Executor {
 public:
  virtual ~Executor() = default;
  // Runs `work` later, in order, followed by Node::flush(). Drops it if the node has stopped.
  virtual void post(std::function<void()> work) = 0;
};

// The log thread and the log reader.
class LogPort {
 public:
  virtual ~LogPort() = default;
  // Writes in order. Results in Node::on_persisted() with this or a higher sequence number.
  virtual void write(raft::LogWrite write) = 0;
  // Reads entries. Results in Node::on_loaded().
  virtual void load(const raft::LoadRequest& request) = 0;
  // Drops entries up to and including `upto`. Ordered with writes. Reports no result.
  virtual void compact(raft::LogId upto) = 0;
};

// Committed entries, and this node's proposals for them as (offset in `entries`, proposal) pairs in
// ascending order.
struct ApplyBatch {
  std::vector<raft::Entry> entries;
  std::vector<std::pair<size_t, CommittedPtr>> proposals;
};

// The apply thread and the background syncer of the state.
class StatePort {
 public:
  virtual ~StatePort() = default;
  // Applies batches in order and completes their proposals. Results in Node::on_applied().
  virtual void apply(ApplyBatch batch) = 0;
  // Makes the state durable. Results in Node::on_state_synced(). Only one sync may run at a time.
  virtual void sync() = 0;
  // Reads up to `limit` keys of a lease from the applied state. `done` runs on any thread. It may
  // never run if the node stops.
  virtual void read_lease_keys(uint64_t lease, const std::string& after, uint64_t limit,
                               std::function<void(Result<kv::LeaseKeys>)> done) = 0;
  // The same for the TTL of a key.
  virtual void read_key_ttl(const std::string& key,
                            std::function<void(Result<kv::KeyTtl>)> done) = 0;
  // The same for all namespaces.
  virtual void read_namespaces(std::function<void(Result<std::vector<kv::Namespace>>)> done) = 0;
};

enum class Lane : uint8_t { kControl = 0, kLog = 1, kClient = 2 };

class TransportPort {
 public:
  virtual ~TransportPort() = default;
  // On BUSY or UNREACHABLE, the rejected message and all later ones were not sent. BUSY means that
  // the queue is full; Node::on_peer_writable() follows.
  virtual Status send(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages) = 0;
  // BUSY if the transport has reached its peer limit.
  virtual Status set_peer(raft::NodeId id, const std::string& address) = 0;
  virtual void remove_peer(raft::NodeId id) = 0;
};

// An incoming snapshot that was received completely but not committed.
class StagedSnapshot {
 public:
  virtual ~StagedSnapshot() = default;  // discards it unless it was installed
};

// The own state of a node that recovers its cluster.  Installing it is kv::renew_state().
struct RenewedState final : StagedSnapshot {
  kv::Renewal renewal;
};

class SnapshotPort {
 public:
  virtual ~SnapshotPort() = default;
  // Streams the newest applied state to the peer. Results in Node::on_snapshot_sent().
  virtual void send(raft::NodeId peer, raft::Term term) = 0;
  // Durably replaces the state, then the log. Ordered with apply() and write(). Results in
  // Node::on_snapshot_installed().
  virtual void install(std::unique_ptr<StagedSnapshot> staged, const raft::SnapshotMeta& meta) = 0;
};

// The node's status for other threads. Published whenever it changes.
struct NodeView {
  wire::ClusterId cluster{};
  raft::NodeId id;
  raft::Role role = raft::Role::kFollower;
  raft::Term term;
  raft::NodeId leader;
  std::string leader_name;
  std::string leader_address;
  std::vector<std::pair<std::string, std::string>> leader_api_addresses;
  Identity identity;
  Membership membership;
  std::vector<std::string> voters;  // their names, in the newest configuration
  bool removed = false;             // see Node::on_removed()
};

// The message with which a removed node refuses requests. Their code is CLOSED.
inline constexpr const char* kRemovedMessage =
    "this node was removed from the cluster: use another node";

// Lets other threads serve reads without involving the node. See LeadershipClock and Freshness.
struct LocalReads {
  uint64_t lease_until_ms = 0;  // end of the leader lease, on the node's clock
  raft::Index commit;           // a lease read must see this index
  uint64_t fresh_ms = 0;        // all writes acknowledged earlier are applied; 0: unknown
};

class ObserverPort {
 public:
  virtual ~ObserverPort() = default;
  // Called after every step, before its messages are sent.
  virtual void on_local_reads(const LocalReads& reads) = 0;
  virtual void on_view(const NodeView& view) = 0;
  // Durably records that this node now belongs to identity.cluster. This is the only port call that
  // may block; it happens only when the node joins a cluster.
  virtual Status save_identity(const Identity& identity) = 0;
  // Durably records, in the background, which entries the other members are known to have.
  virtual void save_holdings(std::vector<raft::Holding> holdings) = 0;
  // The node has failed and the process must exit. After the reasons kUnfit and kContradicted, its
  // data must not be used again.
  // END is no failure: the node must start again, because its identity has changed.
  virtual void on_fatal(const Status& why) = 0;
};

// What a check of this node's files has found.  The texts name no keys.  Empty: nothing.
struct Findings {
  std::string state = {};
  std::string log = {};
  std::string obstacle = {};  // why a mend cannot succeed
};

struct RunRequest {
  uint64_t index = 0;  // the last entry that the state must have applied
  uint32_t table = 0;
  std::string lower;
};
using RunCompletion = std::function<void(Result<kv::PairRun>)>;
// Reads from the view that another member keeps for a mend.  The completion runs on the executor,
// or never if the node stops.  BUSY until that member has the view, and CONFLICT if that has
// another index.  Only damage in the view is CORRUPT.  [any-thread]
using RunFetcher = std::function<void(RunRequest request, RunCompletion done)>;

// The work on the files for DamageControl.
class RepairPort {
 public:
  virtual ~RepairPort() = default;
  // Reads the state and the log from the disk.  Results in Node::on_findings().
  virtual void check() = 0;
  // Mends the state when the Checkpoint with this token is applied.  Results in Node::on_mended(),
  // unless it is cancelled.
  virtual void expect_mend(uint64_t token, std::vector<RunFetcher> sources) = 0;
  // Returns false if it is too late.
  virtual bool cancel_mend() = 0;
  // For any other token, that Checkpoint leaves a view, which lives while these two are called.
  // `done` runs on any thread, or never if the node stops.
  virtual void keep_view(uint64_t token) = 0;
  virtual void read_run(uint64_t token, const RunRequest& request, RunCompletion done) = 0;
  // Records these fields of Integrity in the background, for the next start.
  virtual void save(const std::string& damage, const std::string& problem) = 0;
};

struct Ports {
  Clock* clock = nullptr;
  Executor* executor = nullptr;
  LogPort* log = nullptr;
  StatePort* state = nullptr;
  TransportPort* transport = nullptr;
  SnapshotPort* snapshot = nullptr;
  ObserverPort* observer = nullptr;
  RepairPort* repair = nullptr;  // null: any damage stops the node
};

}  // namespace kvstore::node
