// Cluster formation: nodes with the same `initial_members` start in any order while processes,
// disks and links fail, lists differ and addresses change.
#include <set>
#include <vector>

#include <fmt/format.h>

#include "sim/run.hpp"
#include "sim/trace.hpp"
#include "support/sim/sim_cluster.hpp"

namespace kvstore::sim {
namespace {

constexpr uint64_t kFormedUs = 60 * kSecond;

class Formation {
 public:
  explicit Formation(const RunOptions& options)
      : cluster_(options.seed), world_(cluster_.world), sink_(&world_, options.trace) {
    const uint64_t nodes = world_.between(1, 5);
    const uint64_t replace_ms = world_.between(1'000, 4'000);
    while (cluster_.size() < nodes) {
      SimConfig& config = cluster_[cluster_.add_node()].config;
      config.cluster.membership.replace_ms = replace_ms;
      config.options.trailing_entries = world_.below(20);
      config.bug = options.bug;
    }
    cluster_.network.faults.delay_max_us = world_.between(kMs, 30 * kMs);
    steps_ = world_.between(5, 60);
    result_.plan = fmt::format("formation of {} nodes in {} steps", nodes, steps_);
  }

  RunResult run() {
    list_all();
    world_.after_each = [this] { look(); };
    for (uint64_t step = 0; step < steps_ && result_.good(); ++step) {
      act();
      cluster_.run_for(world_.between(kMs, world_.chance(30) ? 4 * kSecond : 300 * kMs));
    }
    if (result_.good()) settle();
    world_.after_each = nullptr;
    for (size_t i = 0; i < cluster_.size(); ++i) stop(i);
    result_.virtual_us = world_.now_us() - 1'000'000 * kMs;
    return std::move(result_);
  }

 private:
  struct Acknowledged {
    wire::ClusterId cluster{};
    raft::Index index;
    uint64_t number = 0;  // the value
  };

  void say(const std::string& line) { sink_.say(line); }
  void fail(const char* invariant, const std::string& what) {
    if (!result_.good()) return;
    result_.invariant = invariant;
    result_.what = what;
    say(fmt::format("VIOLATED {}: {}", invariant, what));
    world_.stop();
  }

  // ---- faults

  std::vector<node::ListedNode> list() {
    std::vector<node::ListedNode> list;
    for (size_t i = 0; i < cluster_.size(); ++i)
      list.push_back({cluster_[i].name(), cluster_[i].address()});
    return list;
  }
  void list_all() {
    for (size_t i = 0; i < cluster_.size(); ++i)
      cluster_[i].config.cluster.initial_members = list();
  }
  void stop(size_t i) {
    if (cluster_[i].running())
      cluster_[i].crash(world_.chance(50) ? SimNode::Crash::kPower : SimNode::Crash::kProcess);
  }
  void start(size_t i) {
    if (!cluster_[i].running()) cluster_[i].start();
  }

  void act() {
    const size_t i = world_.below(cluster_.size());
    SimNode& node = cluster_[i];
    const uint64_t dice = world_.below(100);
    if (dice < 45) {
      if (!node.running()) say("start " + node.name());
      start(i);
    } else if (dice < 60) {
      say("crash " + node.name());
      stop(i);
      result_.coverage.count(Fault::kCrash);
    } else if (dice < 70) {
      lose_disk(i);
    } else if (dice < 75) {
      say("isolate " + node.name());
      cluster_.isolate(i);
      result_.coverage.count(Fault::kPartition);
    } else if (dice < 82) {
      cluster_.network.heal();
    } else if (dice < 86) {
      give_other_list(i);
    } else if (dice < 88) {
      move_all();
    } else if (dice < 91 && cluster_.size() == 3) {
      lose_two_disks();
    } else {
      write(i);
    }
  }

  void lose_disk(size_t i) {
    say("the disk is lost of " + cluster_[i].name());
    stop(i);
    cluster_[i].wipe();
    if (world_.chance(70)) start(i);
    result_.coverage.count(Fault::kDiskLost);
  }

  // Gives the node a list with itself first, until the correct list is restored.
  void give_other_list(size_t i) {
    say("another list for " + cluster_[i].name());
    stop(i);
    std::vector<node::ListedNode> other = list();
    std::swap(other.front(), other[i]);
    cluster_[i].config.cluster.initial_members = std::move(other);
    start(i);
  }

  // Gives all nodes new addresses at once, including former addresses of other nodes.
  void move_all() {
    say("new addresses for all");
    std::vector<std::string> addresses;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      stop(i);
      addresses.push_back(world_.chance(50) ? cluster_[i].address()
                                            : fmt::format("host-{}:1", world_.random()));
    }
    const size_t turn = world_.below(addresses.size());
    for (size_t i = 0; i < cluster_.size(); ++i)
      cluster_[i].config.address = addresses[(i + turn) % addresses.size()];
    list_all();
    for (size_t i = 0; i < cluster_.size(); ++i) start(i);
    result_.coverage.count(Fault::kAddressesChanged);
  }

  // The second node passes the data of a new cluster on to the third, then loses its disk.
  // Meanwhile the first node, which lost its disk earlier, checks whether all nodes are empty.
  void lose_two_disks() {
    say("two disks are lost in turn");
    const std::string first = cluster_[0].address(), second = cluster_[1].address(),
                      third = cluster_[2].address();
    for (size_t i = 0; i < cluster_.size(); ++i) {
      stop(i);
      cluster_[i].wipe();
    }
    cluster_.network.heal();
    list_all();
    for (size_t i = 0; i < cluster_.size(); ++i) start(i);
    const auto has_data = [this](size_t i) {
      return cluster_[i].log_disk().visible().last().index.value != 0;
    };
    if (!cluster_.run_until([&] { return has_data(0); })) return;
    cluster_.network.cut(first, third);
    cluster_.network.cut(second, third);
    if (!cluster_.run_until([&] { return has_data(1); })) return;
    cluster_.network.heal();
    cluster_.network.cut(first, second);
    lose_disk(0);
    start(0);
    if (!cluster_.run_until([this] { return !write_ && cluster_.leader() == 1; })) return;
    write(1);
    cluster_.run_until([this] { return !write_; });
    cluster_.network.heal();
    lose_disk(1);
    start(1);
    cluster_.run_for(kSecond);
  }

  // One write at a time, each with a higher number.
  void write(size_t i) {
    if (!cluster_[i].running() || (write_ && !write_->outcome)) return;
    write_ = cluster_.put(i, "k", std::to_string(++number_), 2'000);
    ++result_.operations;
  }

  // ---- invariants

  // Whether this node's disk holds an acknowledged write.
  bool has_acknowledged(size_t i) {
    const SimNode& node = cluster_[i];
    return acknowledged_.number != 0 && node.cluster() == acknowledged_.cluster &&
           node.log_disk().visible().last().index >= acknowledged_.index;
  }

  void look() {
    if (write_ && write_->outcome) take_answer();
    for (size_t i = 0; i < cluster_.size(); ++i) {
      const SimNode& node = cluster_[i];
      if (node.log_disk().visible().last().index.value == 0) continue;
      if (!clusters_.insert(node.cluster()).second) continue;
      say(fmt::format("{} has a new cluster {}", node.name(),
                      wire::cluster_id_text(node.cluster())));
      result_.coverage.count(Fault::kClusterCreated);
      for (size_t other = 0; other < cluster_.size(); ++other) {
        if (!has_acknowledged(other)) continue;
        return fail("no cluster beside surviving data",
                    fmt::format("{} created one although {} has acknowledged writes", node.name(),
                                cluster_[other].name()));
      }
    }
  }

  void take_answer() {
    const WritePtr write = std::exchange(write_, nullptr);
    if (write->outcome->code != Code::kOk) return;
    ++result_.acknowledged;
    acknowledged_ = {cluster_[write->node].cluster(), write->outcome->at.index, number_};
  }

  bool all_voters() {
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.is_voter(i)) return false;
    }
    return cluster_.converged();
  }

  // After healing, the nodes must soon form one cluster. If a majority of the disks with data was
  // lost, no new cluster may form until the operator discards the remaining data.
  void settle() {
    say("all faults end");
    cluster_.network.heal();
    for (size_t i = 0; i < cluster_.size(); ++i) stop(i);
    list_all();
    for (size_t i = 0; i < cluster_.size(); ++i) start(i);
    if (!cluster_.run_until([this] { return all_voters(); }, kFormedUs)) {
      if (!result_.good()) return;
      if (cluster_.leader() || has_quorum())
        return fail("liveness: all listed nodes become voters", standing());
      say("the operator empties all disks");
      for (size_t i = 0; i < cluster_.size(); ++i) {
        stop(i);
        cluster_[i].wipe();
      }
      for (size_t i = 0; i < cluster_.size(); ++i) start(i);
      if (!cluster_.run_until([this] { return all_voters(); }, kFormedUs))
        return fail("liveness: empty nodes create a cluster", standing());
    }
    serve();
  }

  // Returns true if some node can be elected: a majority of its configuration still has its
  // disks, and no newer log.
  bool has_quorum() {
    for (size_t i = 0; i < cluster_.size(); ++i) {
      const raft::Configuration& configuration = cluster_[i].raft().configuration();
      size_t left = 0;
      for (size_t k = 0; k < cluster_.size(); ++k) {
        left += configuration.is_voter(cluster_[k].id()) &&
                cluster_[k].raft().log().last() <= cluster_[i].raft().log().last();
      }
      if (left != 0 && left >= configuration.quorum()) return true;
    }
    return false;
  }

  void serve() {
    for (size_t i = 0; i < cluster_.size() && result_.good(); ++i) {
      const ReadCallPtr read = cluster_.get(i, "k");
      const Code code = cluster_.wait(read);
      if (code != Code::kOk)
        return fail("liveness: the cluster serves", cluster_[i].name() + ": " + standing());
      const uint64_t value = std::stoull(read->value.value_or("0"));
      if (cluster_[i].cluster() == acknowledged_.cluster && value < acknowledged_.number)
        return fail(
            "acknowledged writes stay",
            fmt::format("{} reads {} after {}", cluster_[i].name(), value, acknowledged_.number));
    }
  }

  std::string standing() {
    std::string text;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      SimNode& node = cluster_[i];
      const ControlCallPtr health = cluster_.control(i, "health", "{}");
      cluster_.wait(health);
      text += fmt::format("{} at {} cluster={} last={}: {}\n    ", node.name(), node.address(),
                          wire::cluster_id_text(node.cluster()).substr(0, 8),
                          node.raft().log().last().index.value, health->outcome->message);
    }
    return text;
  }

  RunResult result_;
  SimCluster cluster_;
  World& world_;
  TraceSink sink_;
  uint64_t steps_ = 0;
  std::set<wire::ClusterId> clusters_;
  WritePtr write_;
  uint64_t number_ = 0;
  Acknowledged acknowledged_;
};

}  // namespace

RunResult run_formation(const RunOptions& options) {
  return Formation(options).run();
}

}  // namespace kvstore::sim
