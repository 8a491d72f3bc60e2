// Changes of the access rules under load, with one fault at a time.  See README.md.
#include "sim/run.hpp"

#include <fmt/format.h>

#include "sim/invariants.hpp"
#include "sim/plan.hpp"
#include "sim/revocation/users.hpp"
#include "sim/trace.hpp"

namespace kvstore::sim::revocation {
namespace {

constexpr uint64_t kChangePauseMaxUs = 150 * kMs;

std::vector<std::unique_ptr<Invariant>> invariants_with(Oracle* oracle) {
  std::vector<std::unique_ptr<Invariant>> all;
  all.emplace_back(oracle);
  all.push_back(state_machine_safety());
  all.push_back(deterministic_state());
  return all;
}

class Scenario {
 public:
  explicit Scenario(const RunOptions& options)
      : cluster_(options.seed),
        world_(cluster_.world),
        sink_(&world_, options.trace),
        plan_(Plan::draw_revocation(&cluster_)) {
    result_.plan = plan_.describe();
  }

  RunResult run() {
    if (set_up()) {
      users_.start(plan_.client_pause_us);
      change_rules();
      for (uint64_t step = 0; step < plan_.steps && !checker_.failed(); ++step) {
        disturb();
        cluster_.run_for(world_.between(plan_.step_max_us / 3, plan_.step_max_us));
        heal();
        cluster_.run_for(world_.below(plan_.step_max_us / 3));
      }
      settle();
    } else {
      checker_.violated("liveness: auth can be set up", "");
    }
    world_.after_each = nullptr;
    result_.invariant = checker_.invariant();
    result_.what = checker_.what();
    result_.virtual_us = world_.now_us() - 1'000'000 * kMs;
    // Complete pending requests while their clients still exist.
    for (size_t i = 0; i < cluster_.size(); ++i) {
      cluster_[i].probe = nullptr;
      if (cluster_[i].running()) cluster_[i].crash(SimNode::Crash::kProcess);
    }
    return std::move(result_);
  }

 private:
  bool set_up() {
    std::vector<node::MemberInfo> members;
    for (size_t i = 0; i < cluster_.size(); ++i)
      members.push_back({cluster_[i].id(), cluster_[i].name(), cluster_[i].address()});
    checker_.look();  // start observing
    world_.after_each = [this] { checker_.look(); };
    for (size_t i = 0; i < cluster_.size(); ++i) {
      cluster_[i].bootstrap({1}, node::Membership::bootstrap(members));
      cluster_[i].start();
    }
    const auto has_level = [this] {
      return cluster_.converged() &&
             cluster_[0].node().applied().feature_level >= kv::kFeatureLevelFloor;
    };
    if (!cluster_.run_until(has_level) || !administrator_.set_up()) return false;
    cluster_.network.faults = plan_.network;
    heal();
    return true;
  }

  void change_rules() {
    if (settling_) return;
    SimNode& node = cluster_[world_.below(cluster_.size())];
    if (node.running()) administrator_.change(&node);
    world_.after(world_.below(kChangePauseMaxUs), [this] { change_rules(); });
  }

  void say(Fault fault, const SimNode& node) {
    result_.coverage.count(fault);
    sink_.say(fmt::format("FAULT {}: {}", fault_name(fault), node.name()));
  }

  void disturb() {
    const size_t some = world_.below(cluster_.size());
    const size_t i = world_.chance(40) ? cluster_.leader().value_or(some) : some;
    SimNode& node = cluster_[i];
    const uint64_t dice = world_.below(100);
    if (dice < 15) {
      say(Fault::kCrash, node);
      node.crash(SimNode::Crash::kProcess);
    } else if (dice < 30) {
      say(Fault::kPowerCut, node);
      node.crash(SimNode::Crash::kPower);
    } else if (dice < 34) {
      say(Fault::kPowerCutAll, node);
      for (size_t k = 0; k < cluster_.size(); ++k) cluster_[k].crash(SimNode::Crash::kPower);
    } else if (dice < 55) {
      say(Fault::kPartition, node);
      cluster_.isolate(i);
    } else if (dice < 75) {
      say(Fault::kDiskNearlyFull, node);
      node.disk_faults.free_bytes = 0;
    } else {
      say(Fault::kStateStall, node);
      node.disk_faults.state_stalled_until_us = world_.now_us() + world_.below(plan_.step_max_us);
      if (world_.chance(50)) return;
      say(Fault::kTransfer, node);
      cluster_.control(i, "cluster.transfer", fmt::format(R"({{"node_id":"{}"}})", node.name()));
    }
  }

  void heal() {
    cluster_.network.heal();
    for (size_t i = 0; i < cluster_.size(); ++i) {
      cluster_[i].disk_faults = plan_.disk;
      if (cluster_[i].running()) continue;
      say(Fault::kRestart, cluster_[i]);
      cluster_[i].start();
    }
  }

  void settle() {
    settling_ = true;
    users_.stop();
    cluster_.network.faults = {};
    if (!cluster_.run_until([this] { return users_.idle(); }))
      return checker_.violated("each request ends once", "some requests never ended");
    if (!cluster_.run_until([this] { return cluster_.converged(); }, 120 * kSecond))
      return checker_.violated("liveness: all nodes converge", "");
    if (!cluster_.states_agree()) return checker_.violated("deterministic state", "at the end");
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (cluster_[i].machine().rules_stamp() < administrator_.acknowledged())
        checker_.violated("equal rules on all nodes", cluster_[i].name() + " lost a change");
    }
  }

  RunResult result_;
  SimCluster cluster_;
  World& world_;
  TraceSink sink_;
  const Plan plan_;
  Oracle* const oracle_ = new Oracle;  // owned by checker_
  Checker checker_{&cluster_, &result_.coverage, invariants_with(oracle_)};
  Administrator administrator_{&checker_, oracle_};
  Users users_{&checker_, oracle_, &administrator_, &result_};
  bool settling_ = false;
};

}  // namespace
}  // namespace kvstore::sim::revocation

kvstore::sim::RunResult kvstore::sim::run_revocation(const RunOptions& options) {
  return revocation::Scenario(options).run();
}
