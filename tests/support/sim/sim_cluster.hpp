// Nodes, the network between them, and clients.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "support/sim/network.hpp"
#include "support/sim/sim_node.hpp"
#include "support/sim/world.hpp"

namespace kvstore::sim {

inline constexpr uint64_t kSecond = 1'000 * kMs;

// Client calls. `outcome` is set when the node responds.
struct WriteCall {
  size_t node = 0;
  std::string key;
  std::string value;
  std::optional<node::ProposalOutcome> outcome;
};
struct ReadCall {
  size_t node = 0;
  std::string key;
  std::optional<node::ReadOutcome> outcome;
  std::optional<std::string> value;  // after an OK outcome; nullopt: absent
};
struct ControlCall {
  std::optional<node::ControlOutcome> outcome;
};
using WritePtr = std::shared_ptr<WriteCall>;
using ReadCallPtr = std::shared_ptr<ReadCall>;
using ControlCallPtr = std::shared_ptr<ControlCall>;

// Names are n1, n2, ... and addresses host-n1:7000, ...; node numbers start at 0.
class SimCluster {
  std::optional<World> own_world_;
  std::optional<Network> own_network_;

 public:
  static constexpr uint64_t kTimeoutMs = 5'000;

  explicit SimCluster(uint64_t seed)
      : own_world_(seed), own_network_(&*own_world_), world(*own_world_), network(*own_network_) {}
  // Another Raft group in the same world.
  SimCluster(World& shared_world, Network& shared_network)
      : world(shared_world), network(shared_network) {}

  World& world;
  Network& network;
  kv::Limits limits;        // for nodes added later
  kv::auth::Caller caller;  // of the writes and verbs that are started below

  // Adds a stopped node with an empty disk.
  size_t add_node();
  SimNode& add_node(SimConfig config);
  // Adds a node that another cluster object owns.
  void borrow_node(SimNode* node) { nodes_.emplace_back(std::shared_ptr<void>(), node); }
  SimNode& operator[](size_t i) { return *nodes_[i]; }
  size_t size() const { return nodes_.size(); }

  // Forms a cluster of `count` voters, bootstrapped by n1. Returns false on timeout.
  bool form(size_t count);
  // cluster.add of node `joiner` through node `via`.
  ControlCallPtr add_member(size_t via, size_t joiner, bool learner = false);
  // Starts a node and adds it as a host-only one.  Returns false unless that succeeds.
  bool add_host(size_t via, size_t joiner);
  ControlCallPtr remove_member(size_t via, const std::string& name, bool force = false);

  // Returns the running leader with the highest term that has committed in that term, if any.
  std::optional<size_t> leader();
  std::optional<size_t> some_follower();
  bool is_voter(size_t i);
  bool wait_for_leader(uint64_t limit_us = 20 * kSecond);

  // Starts a call. The node must be running.
  WritePtr put(size_t node, const std::string& key, const std::string& value,
               uint64_t timeout_ms = kTimeoutMs, bool may_forward = true);
  WritePtr propose(size_t node, const kv::Command& command, uint64_t timeout_ms = kTimeoutMs,
                   bool may_forward = true);
  ReadCallPtr get(size_t node, const std::string& key, uint64_t timeout_ms = kTimeoutMs);
  ControlCallPtr control(size_t node, const std::string& verb, const std::string& json,
                         uint64_t timeout_ms = kTimeoutMs);

  // Runs the simulation until the call completes. Returns its code, or kTimeout.
  template <typename Call>
  Code wait(const std::shared_ptr<Call>& call, uint64_t limit_us = 60 * kSecond) {
    bool answered = world.run_until(limit_us, [&] { return call->outcome.has_value(); });
    return answered ? call->outcome->code : Code::kTimeout;
  }
  bool run_until(const std::function<bool()>& done, uint64_t limit_us = 30 * kSecond) {
    return world.run_until(limit_us, done);
  }
  void run_for(uint64_t duration_us) { world.run_for(duration_us); }

  // Cuts node `i` off from every other one.
  void isolate(size_t i);
  void crash(size_t i, SimNode::Crash how = SimNode::Crash::kProcess) { nodes_[i]->crash(how); }

  // Whether every running member applied the same index.
  bool converged();
  // Returns true if running members at the same applied index have identical states.
  bool states_agree();

 private:
  std::vector<std::shared_ptr<SimNode>> nodes_;
};

}  // namespace kvstore::sim
