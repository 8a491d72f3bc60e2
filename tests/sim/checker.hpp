// Observes every node after each step, tracks committed and applied entries, and checks the
// invariants.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/faults.hpp"
#include "support/sim/sim_cluster.hpp"

namespace kvstore::sim {

// The observable state of one node between two steps.
struct ObservedState {
  bool running = false;
  uint64_t life = 0;
  raft::Term term;
  raft::Role role = raft::Role::kFollower;
  raft::NodeId leader;
  raft::Index commit;
  raft::Index applied;
  raft::Index durable;
  raft::LogId base;
  raft::LogId last;
  bool same_life(const ObservedState& other) const {
    return running && other.running && life == other.life;
  }
  bool operator==(const ObservedState&) const = default;
};

// The cluster's canonical history. Each fact is recorded from the first node that reports it.
struct Ledger {
  struct Committed {
    raft::Term term;
    uint32_t crc = 0;
    raft::Term in_term;  // term of the leader that committed it
  };
  std::map<uint64_t, Committed> committed;     // by index
  std::map<uint64_t, uint64_t> state_digests;  // of the whole state, by applied index
  std::map<uint64_t, uint64_t> revisions;      // of the store, by applied index
  std::map<uint64_t, size_t> results;          // hashes of results, by index
  uint64_t acked_revision = 0;                 // the highest acknowledged to a client
  std::set<raft::NodeId> lost_disks;           // includes disks replaced by an old copy
  // When the removal or demotion of each voter was first requested.
  std::map<raft::NodeId, uint64_t> vote_losses_us;
};

class Checker;

// A read that was answered from a state of this revision.
struct StaleRead {
  uint64_t revision = 0;
  uint64_t min_revision = 0;  // 0: no minimum
  uint64_t since_us = 0;      // must see all writes acknowledged before this time; 0: no bound
};

// One invariant. Every hook is called for every event, but most invariants need only one.
class Invariant {
 public:
  virtual ~Invariant() = default;
  virtual const char* name() const = 0;
  // Called when a node's observable state changes.
  virtual void on_change(Checker&, size_t /*node*/, const ObservedState& /*before*/,
                         const ObservedState& /*now*/) {}
  virtual void on_send(Checker&, SimNode&, const raft::Message&) {}
  virtual void on_applied(Checker&, SimNode&, const raft::Entry&, const kv::CommandResult&) {}
  virtual void on_state(Checker&, SimNode&) {}
  // Called when a write is acknowledged to a client.
  virtual void on_acknowledged(Checker&, raft::LogId /*at*/, uint64_t /*revision*/) {}
  // Called when a read is served at `revision`. `floor` was acknowledged before the read began.
  virtual void on_read(Checker&, uint64_t /*revision*/, uint64_t /*floor*/) {}
  virtual void on_stale_read(Checker&, const StaleRead&) {}
  virtual void on_step(Checker&) {}
};

std::vector<std::unique_ptr<Invariant>> all_invariants();

class Checker final : public Probe {
 public:
  Checker(SimCluster* cluster, Coverage* coverage,
          std::vector<std::unique_ptr<Invariant>> invariants = all_invariants());

  // Call after every simulation step.
  void look();
  void acknowledged(raft::LogId at, uint64_t revision);
  void read_answered(uint64_t revision, uint64_t floor);
  void stale_read_answered(const StaleRead& read);
  // Stops the simulation at the first violation, because later ones are only its consequences.
  void violated(const std::string& invariant, const std::string& what);

  bool failed() const { return !invariant_.empty(); }
  const std::string& invariant() const { return invariant_; }
  const std::string& what() const { return what_; }

  SimCluster& cluster() { return *cluster_; }
  Coverage& coverage() { return *coverage_; }
  Ledger& ledger() { return ledger_; }
  const ObservedState& observed_state(size_t node) const { return observed_states_[node]; }
  // The node's configuration before its last change.
  const raft::Configuration& configuration_before(size_t node) const { return before_[node]; }
  // Returns entry `index` of the node's log, or nullopt if it was compacted.
  std::optional<raft::Entry> entry(size_t node, raft::Index index) const;
  // A node that lost its disk is not bound by its earlier votes and acknowledgements.
  bool is_disk_lost(size_t node) const {
    return ledger_.lost_disks.count((*cluster_)[node].id()) != 0;
  }
  std::string name(size_t node) const { return (*cluster_)[node].name(); }

  // ---- Probe
  void on_send(SimNode& node, const raft::Message& message) override;
  void on_applied(SimNode& node, const raft::Entry& entry,
                  const kv::CommandResult& result) override;
  void on_state(SimNode& node) override;
  void on_install(SimNode& node) override;
  // No fault of the simulator damages what a node has committed.
  void on_fatal(SimNode& node, const Status& why) override {
    violated("nobody ends itself", node.name() + ": " + why.message());
  }

 private:
  ObservedState see(size_t node) const;
  void note_commits(size_t node, const ObservedState& before, const ObservedState& now);

  SimCluster* cluster_;
  Coverage* coverage_;
  Ledger ledger_;
  std::vector<std::unique_ptr<Invariant>> invariants_;
  std::vector<ObservedState> observed_states_;
  std::vector<raft::Configuration> before_;
  std::vector<raft::Configuration> now_;
  std::string invariant_;
  std::string what_;
};

// Returns a digest of the state, excluding the applied mark.
uint64_t digest(const test::MemoryData& data);

}  // namespace kvstore::sim
