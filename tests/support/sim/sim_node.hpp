// One simulated node: the ports of node::Node over virtual time, and the disk that outlives it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "controller/controller.hpp"
#include "controller/replicas/replica_link.hpp"
#include "kv/apply/state_machine.hpp"
#include "kv/read/reader.hpp"
#include "support/memory_store.hpp"
#include "support/raft/test_disk.hpp"
#include "support/sim/network.hpp"
#include "support/sim/sim_repair.hpp"
#include "support/sim/world.hpp"

namespace kvstore::sim {

struct DiskFaults {
  uint64_t write_min_us = kMs / 10;
  uint64_t write_max_us = kMs;
  uint64_t apply_max_us = kMs / 2;
  uint64_t sync_max_us = 2 * kMs;
  uint64_t stalled_until_us = 0;        // no log write completes before this time
  uint64_t state_stalled_until_us = 0;  // nothing is applied before this time
  uint64_t free_bytes = uint64_t{1} << 40;
  // The next operation of this kind fails, which fences the node; its process ends soon after.
  bool fail_write = false;
  bool fail_read = false;
  bool fail_sync = false;
};

// The unsynced state writes that survive a power cut.
enum class StateLoss {
  kToSync,     // nothing: the engine writes through a file that is synced as a whole
  kAnyPrefix,  // the batches up to any point: the state may be ahead of the log, or behind it
};

// Planted bugs of a storage plugin or of its caller, to show that they would be found.
enum class StorageBug {
  kNone,
  kReportBeforeSync,  // writes are reported durable before the sync
  kIgnoreWriteError,  // a failed write is reported durable
  kMarkOutsideBatch,  // the applied mark is stored before the data
  kCutTail,           // a restart drops the newest entry of the log
  kSyncTooEarly,      // the state is reported durable before it is
  kMergeSnapshot,     // a snapshot is put on top of the old state
  kForgetHardState,   // term and vote are not stored
  kIgnoreTruncation,  // entries that were truncated come back after a restart
  kWipeKeepsId,       // an emptied disk comes back under the old id
};

class Guests;
class SimJournal;
class SimNode;

// Observes a node's actions as they happen.
class Probe {
 public:
  virtual ~Probe() = default;
  virtual void on_send(SimNode&, const raft::Message&) {}
  virtual void on_applied(SimNode&, const raft::Entry&, const kv::CommandResult&) {}
  // Called after a batch, an install or a start, when the store is complete up to its mark.
  virtual void on_state(SimNode&) {}
  virtual void on_install(SimNode&) {}
  // The node stopped for this reason.
  virtual void on_fatal(SimNode&, const Status&) {}
};

// A node's configuration; tests change it before start().
struct SimConfig {
  std::string name;
  std::string address;
  node::Options options;  // raft.id and raft.seed are filled in
  node::ClusterOptions cluster;
  size_t apply_group_max = SIZE_MAX;  // entries that the state machine gets at once
  uint64_t tick_us = 25 * kMs;
  uint64_t clock_percent = 100;  // the speed of its monotonic clock
  StateLoss state_loss = StateLoss::kToSync;
  StorageBug bug = StorageBug::kNone;
  kv::Limits limits;  // the same on every node, except for the batch limits
};

// A received snapshot that waits for the node's decision.
struct Staged final : node::StagedSnapshot {
  explicit Staged(test::MemoryData d) : data(std::move(d)) {}
  test::MemoryData data;
};

// Lifecycle: wipe() creates a data directory, start() runs the node, and crash() stops it
// immediately. The next start() recovers from the simulated disk.
class SimNode final : public Endpoint,
                      private node::Clock,
                      private node::Executor,
                      private node::LogPort,
                      private node::StatePort,
                      private node::TransportPort,
                      private node::SnapshotPort,
                      private node::ObserverPort {
 public:
  enum class Crash { kProcess, kPower };  // a process crash keeps the page cache

  SimNode(World* world, Network* network, SimConfig config);
  ~SimNode() override;

  SimConfig config;
  DiskFaults disk_faults;
  test::PairNames damaged_pairs;  // until a mend or a snapshot replaces the state

  // An empty data directory with a new id.
  void wipe();
  // A copy of the disk, as a power failure would leave it now. It can be restored while the node is
  // stopped.
  struct DiskImage {
    raft::NodeId id;
    raft::testing::TestDisk log;
    test::MemoryData state;
    std::vector<raft::Holding> holdings;
  };
  DiskImage disk_image() const;
  void put_back(const DiskImage& image);
  // The entry that this member is known to hold, as persisted on this node.
  raft::Index saved_holding(raft::NodeId member) const;
  // Makes the node create a cluster at its first start, alone or with the given configuration.
  void bootstrap(const wire::ClusterId& cluster);
  void bootstrap(const wire::ClusterId& cluster, const raft::Configuration& configuration);

  // Makes this a replica of another keyspace, in the process of `host`.
  void become_replica(SimNode* host, const node::Keyspace& keyspace, raft::NodeId id);
  // Gives such a replica all that the stopped `survivor` has in its state and its log.
  void copy_survivor(const SimNode& survivor, const raft::Configuration& founders);
  // Makes the state of a stopped node differ from that of the others.  "" undoes it.
  void set_stray_pair(const std::string& value);
  // Passes the topology of its host to such a replica.
  void follow(const node::TopologyPtr& topology);

  // Only a replica needs a topology.
  void start(const node::TopologyPtr& topology = nullptr);
  void crash(Crash how);
  // Like SIGTERM: transfers leadership, waits until `limit_us` for pending work, and stops.
  void shut_down(uint64_t limit_us);
  bool running() const { return node_ != nullptr; }
  // Like SIGSTOP and SIGCONT: events queue up and all run on resume.
  void pause();
  void resume();
  bool paused() const { return paused_; }
  // The time of the last start or resume.
  uint64_t awake_since_us() const { return paused_ ? world_->now_us() : awake_since_us_; }

  Probe* probe = nullptr;
  Guests* guests = nullptr;
  int64_t wall_offset_ms = 0;

  // Running nodes only.
  node::Node& node() { return *node_; }
  node::Controller& controller() { return *controller_; }  // only in `default`
  uint64_t group() const { return link_ != nullptr ? link_->keyspace().group : 0; }
  const raft::RaftNode& raft() const { return node_->raft(); }
  const node::NodeView& view() const { return view_; }
  test::MemoryStore& store() { return *store_; }
  const kv::StateMachine& machine() const { return *machine_; }
  // The value as applied here; nullopt when absent.
  std::optional<std::string> local_value(const std::string& key);
  // Its modification revision; 0 when absent.
  uint64_t local_revision(const std::string& key);

  // A client's request.
  void submit(node::ProposalPtr proposal);
  void read(node::ReadPtr read);
  void control(node::ControlPtr control);

  raft::NodeId id() const { return id_; }
  const wire::ClusterId& cluster() const { return cluster_; }
  const std::string& name() const { return config.name; }
  uint64_t snapshots_received() const { return snapshots_received_; }
  // Whether a snapshot is being received or installed, and whether one is being sent.
  bool receiving() const { return receiving_; }
  bool streaming() const { return streams_ > 0; }
  // Whether the state has writes that a power cut could lose.
  bool has_unsynced_state() const {
    return running() && store_->share()->applied.index > durable_.applied.index;
  }
  bool state_ahead_of_log() const {
    return !running() && found_.applied.index > log_.visible().last().index.value;
  }
  uint64_t life() const { return life_; }
  bool fenced() const { return fenced_; }
  uint64_t hashed_parts() const { return hashed_parts_; }  // of verifications, in all its lives
  const raft::testing::TestDisk& log_disk() const { return log_; }
  // The clock against which this node's clients set deadlines.
  uint64_t clock_ms() { return now_ms(); }
  // A value, reassembled if it is stored in parts, and its modification revision.
  struct Found {
    std::string value;
    uint64_t revision = 0;
  };
  std::optional<Found> find(const std::string& key);
  std::vector<std::pair<std::string, Found>> list(const std::string& prefix);
  uint64_t store_revision();
  // The data that other threads of the node would use to serve local reads.
  const node::LocalReads& local_reads() const { return local_reads_; }

  using Turn = std::function<void(node::Node&)>;
  // Runs the action after a delay, unless the node has stopped since.
  void later(uint64_t delay_us, std::function<void()> action);
  void enter_later(uint64_t delay_us, Turn turn);

  // ---- Endpoint
  const std::string& address() const override { return config.address; }
  wire::Handshake handshake() const override;
  uint64_t message_bytes_max() const override { return config.options.message_bytes_max; }
  Status meet(const wire::Handshake& remote, raft::NodeId dialed) override;
  void on_message(raft::NodeId from, SharedBytes payload) override;
  void on_connected(raft::NodeId peer) override;
  void on_disconnected(raft::NodeId peer) override;
  void on_writable(raft::NodeId peer, node::Lane lane) override;
  void on_rejected(const Status& why, raft::NodeId dialed, bool by_peer) override;
  void on_stream(raft::NodeId from, const std::string& header, const std::string& bytes,
                 std::function<void(Status)> done) override;

 private:
  friend class SimJournal;

  struct Install {
    test::MemoryData data;
    raft::SnapshotMeta meta;
  };
  struct StateWrite {
    std::vector<kv::WriteOp> ops;
    kv::AppliedMark mark;
  };
  using ApplyTask = std::variant<node::ApplyBatch, Install>;

  // ---- ports
  uint64_t now_ms() override { return world_->now_us() / kMs * config.clock_percent / 100; }
  uint64_t wall_ms() override {
    return static_cast<uint64_t>(1'700'000'000'000 + static_cast<int64_t>(world_->now_us() / kMs) +
                                 wall_offset_ms);
  }
  void post(std::function<void()> work) override;
  void write(raft::LogWrite write) override;
  void load(const raft::LoadRequest& request) override;
  void compact(raft::LogId upto) override;
  void apply(node::ApplyBatch batch) override;
  void sync() override;
  void read_lease_keys(uint64_t lease, const std::string& after, uint64_t limit,
                       std::function<void(Result<kv::LeaseKeys>)> done) override;
  void read_key_ttl(const std::string& key, std::function<void(Result<kv::KeyTtl>)> done) override;
  void read_namespaces(std::function<void(Result<std::vector<kv::Namespace>>)> done) override;
  Status send(raft::NodeId to, node::Lane lane,
              std::vector<wire::EncodedMessage> messages) override;
  Status set_peer(raft::NodeId id, const std::string& address) override;
  void remove_peer(raft::NodeId id) override;
  void send(raft::NodeId peer, raft::Term term) override;
  void install(std::unique_ptr<node::StagedSnapshot> staged,
               const raft::SnapshotMeta& meta) override;
  void on_view(const node::NodeView& view) override;
  void on_local_reads(const node::LocalReads& reads) override { local_reads_ = reads; }
  Status save_identity(const node::Identity& identity) override;
  void save_holdings(std::vector<raft::Holding> holdings) override {
    later(world_->below(20 * kMs),
          [this, holdings = std::move(holdings)] { holdings_ = holdings; });
  }
  void on_fatal(const Status& why) override {
    if (probe != nullptr) probe->on_fatal(*this, why);
  }

  // Runs on the node's executor, followed by a flush.
  void enter(const Turn& turn);

  void look_up(const std::string& key, const kv::ItemSink& sink);
  node::Start recover();
  void start_controller();
  node::AppliedReport report() const;
  void schedule_tick();
  void schedule_persist();
  void persist();
  void report_persisted(uint64_t sequence);
  // A disk failed: the node stops participating, and its process ends.
  void fence(const char* what);
  test::MemoryData state_after_power_cut();
  void schedule_apply();
  void run_apply();
  void run_batch(node::ApplyBatch* batch);
  std::vector<kv::CommandResult> apply_entries(std::span<const kv::LogEntry> entries);
  void hash_state(const kv::Checkpoint& part);
  void run_install(Install* install);
  void end_life();

  World* world_;
  Network* network_;
  SimNode* host_ = this;           // the node of `default` in this process
  SimJournal* journal_ = nullptr;  // null: it syncs its own log

  // ---- persistent state
  raft::NodeId id_;
  wire::ClusterId cluster_{};
  raft::testing::TestDisk log_;
  test::MemoryData durable_;          // the state as of its last sync
  std::vector<StateWrite> unsynced_;  // writes since that sync, oldest first
  test::MemoryData found_;            // what the next start reads
  std::vector<raft::Holding> holdings_;
  std::vector<raft::Entry> truncated_;  // for kIgnoreTruncation

  // ---- volatile state, reset at each start
  uint64_t life_ = 0;
  bool entered_ = false;
  bool paused_ = false;
  uint64_t awake_since_us_ = 0;
  bool fenced_ = false;
  // Events and client requests queued while the node is paused.
  std::deque<std::function<void()>> held_;
  std::vector<node::ProposalPtr> held_proposals_;
  std::vector<node::ReadPtr> held_reads_;
  std::vector<node::ControlPtr> held_controls_;
  uint64_t streams_ = 0;
  std::unique_ptr<test::MemoryStore> store_;
  std::unique_ptr<kv::StateMachine> machine_;
  std::unique_ptr<SimRepair> repair_;
  std::unique_ptr<node::ReplicaLink> link_;  // only in a replica
  std::unique_ptr<node::Node> node_;
  node::Controller* controller_ = nullptr;  // owned by the node
  node::NodeView view_;
  node::LocalReads local_reads_;
  bool persist_scheduled_ = false;
  bool apply_scheduled_ = false;
  std::deque<ApplyTask> apply_queue_;
  uint64_t report_due_us_ = 0;  // delivery time of the latest apply report
  bool receiving_ = false;
  uint64_t hashed_parts_ = 0;
  uint64_t snapshots_received_ = 0;
};

// The other replicas in the process of a node of `default`.
class Guests {
 public:
  virtual ~Guests() = default;
  virtual void on_start() = 0;
  virtual void on_crash(SimNode::Crash how) = 0;
  virtual void on_pause(bool paused) = 0;
  virtual void on_topology(const node::TopologyPtr& topology) = 0;
  // Returns null unless the replica is running.
  virtual SimNode* find(raft::NodeId replica) = 0;
  virtual node::TransportPort* transport() = 0;
};

}  // namespace kvstore::sim
