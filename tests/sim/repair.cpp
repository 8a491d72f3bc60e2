// Replicas are damaged, and quorums are lost, while processes and links fail.  The cluster must
// repair the former alone, and the latter on command.  No acknowledged write may be lost unless no
// surviving replica had it.
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "sim/run.hpp"
#include "sim/trace.hpp"
#include "support/sim/sim_keyspaces.hpp"

namespace kvstore::sim {
namespace {

constexpr uint64_t kRepairUs = 200 * kSecond;  // a lost response delays a pass by a minute

class RepairRun final : private Probe {
 public:
  explicit RepairRun(const RunOptions& options)
      : cluster_(options.seed), world_(cluster_.world), sink_(&world_, options.trace) {
    for (const uint64_t nodes = voters_ + world_.below(2); cluster_.size() < nodes;) {
      SimNode& added = cluster_[cluster_.add_node()];
      added.config.options.verify_interval_ms = 1'000;
      added.config.options.repairs = true;
      added.probe = this;
    }
    keyspaces_ = std::make_unique<SimKeyspaces>(&cluster_);
    keyspaces_->on_created = [this](const node::Keyspace&, SimNode& one) { one.probe = this; };
    result_.plan = fmt::format("repairs on {} nodes with {} voters", cluster_.size(), voters_);
  }

  RunResult run() {
    if (!cluster_.form(voters_) || (has_host() && !cluster_.add_host(0, voters_)))
      fail("liveness: the cluster forms", "");
    cluster_.run_for(kSecond);
    create("wide", fmt::format(R"("replicas":{})", world_.between(3, cluster_.size())));
    create("single", R"("replicas":1)");
    cluster_.network.faults.delay_max_us = world_.between(kMs, 20 * kMs);
    settle();
    for (uint64_t round = world_.between(1, 3); round > 0 && result_.good(); --round) {
      write_for_a_while();
      strike(world_.chance(50) && writes_.contains("wide") ? "wide" : "default");
      for (uint64_t n = world_.below(8); n > 0 && result_.good(); --n) disturb();
      settle();
      check_writes();
    }
    if (result_.good() && world_.chance(10)) outvote_by_copies();
    if (result_.good() && world_.chance(50)) damage_values(world_.chance(50) ? "wide" : "default");
    keyspaces_.reset();
    result_.virtual_us = world_.now_us() - 1'000'000 * kMs;
    return std::move(result_);
  }

 private:
  using Replicas = std::map<size_t, SimNode*>;  // by node

  bool has_host() const { return cluster_.size() > voters_; }
  void fail(const std::string& invariant, const std::string& what) {
    if (!result_.good()) return;
    result_.invariant = invariant;
    result_.what = what;
    world_.stop();
  }
  void count(Fault fault, const std::string& what) {
    sink_.say(fmt::format("{}: {}", fault_name(fault), what));
    result_.coverage.count(fault);
  }
  size_t node_of(const std::string& name) {
    size_t i = 0;
    while (cluster_[i].name() != name) ++i;
    return i;
  }
  // Returns those that serve.
  Replicas replicas_of(const std::string& name) {
    const node::CatalogPtr catalog = keyspaces_->catalog();
    const node::Keyspace* keyspace = catalog->find(name);
    Replicas found;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_[i].running()) continue;
      SimNode* replica = name == "default" && i < voters_ ? &cluster_[i] : nullptr;
      if (keyspace != nullptr) replica = keyspaces_->host(i).serving(keyspace->group);
      if (replica != nullptr) found[i] = replica;
    }
    return found;
  }
  Replicas take_some(Replicas* from, size_t number) {
    Replicas taken;
    while (taken.size() < number) {
      const auto skipped = static_cast<ptrdiff_t>(world_.below(from->size()));
      taken.insert(from->extract(std::next(from->begin(), skipped)));
    }
    return taken;
  }

  // ---- clients

  void create(const std::string& name, const std::string& settings) {
    cluster_.wait(cluster_.control(cluster_.leader().value_or(0), "keyspace.create",
                                   fmt::format(R"({{"name":"{}",{}}})", name, settings)));
    writes_[name];
  }

  void write_for_a_while() {
    for (uint64_t n = world_.between(1, 6); n > 0; --n) {
      for (auto& [name, calls] : writes_) {
        Replicas replicas = replicas_of(name);
        if (replicas.empty()) continue;
        SimCluster one(world_, cluster_.network);
        one.borrow_node(take_some(&replicas, 1).begin()->second);
        calls.push_back(one.put(0, fmt::format("k{}", ++result_.operations), "v", 1'000));
      }
      cluster_.run_for(world_.below(world_.chance(50) ? 40 * kMs : 400 * kMs));
    }
  }

  static bool is_acknowledged(const WritePtr& call) {
    return call->outcome && call->outcome->code == Code::kOk;
  }

  void check_writes() {
    result_.acknowledged = 0;
    for (const auto& [name, calls] : writes_) {
      const Replicas replicas = replicas_of(name);
      for (const WritePtr& call : calls) {
        if (!is_acknowledged(call)) continue;
        ++result_.acknowledged;
        const auto lacks = [&](const auto& one) { return !one.second->local_value(call->key); };
        if (replicas.empty() || std::ranges::any_of(replicas, lacks))
          return fail("a write that reached a survivor stays", name + " lacks " + call->key);
      }
    }
  }

  // ---- the runtime's part

  void on_fatal(SimNode& replica, const Status& why) override {
    const size_t i = node_of(replica.name());
    const bool is_damage = why.code() != Code::kEnd;
    if (is_damage && !replica.damaged_pairs.empty()) {
      if (!is_replaceable(replica)) return fail("damage never costs the quorum", replica.name());
    } else if (is_damage && faulty_.erase(replica.id()) == 0) {
      return fail("only a faulty replica with a majority against it stops", why.message());
    }
    if (&replica != &cluster_[i]) return keyspaces_->host(i).on_damage(replica.id());
    world_.after(0, [&replica, is_damage] {
      if (replica.running()) replica.crash(SimNode::Crash::kProcess);
      if (is_damage) {
        replica.config.cluster.former_id = replica.id();
        replica.wipe();
      }
      replica.start();
    });
  }

  bool is_replaceable(SimNode& replica) {
    const Replicas all = replicas_of(replica.group() == 0 ? "default" : "wide");
    const auto has_damage = [](const auto& one) { return !one.second->damaged_pairs.empty(); };
    const raft::Configuration& members = replica.raft().configuration();
    return std::cmp_less_equal(std::ranges::count_if(all, has_damage),
                               members.members.size() - members.quorum());
  }

  // ---- faults

  // Any number of replicas lose a value each.  If all lose the same, none may stop.
  void damage_values(const std::string& name) {
    Replicas rest = replicas_of(name);
    if (rest.empty()) return;
    const test::MemoryData::Table keys =
        rest.begin()->second->store().data().tables[kv::kTableUser];
    if (keys.size() < rest.size()) return;
    const bool is_same = world_.chance(25);
    count(is_same ? Fault::kValueLostEverywhere : Fault::kValuesDamaged, name);
    const Replicas victims =
        take_some(&rest, is_same ? rest.size() : world_.between(1, rest.size()));
    auto key = keys.begin();
    for (const auto& one : victims)
      one.second->damaged_pairs.emplace(kv::kTableUser, is_same ? key->first : key++->first);
    for (uint64_t n = world_.between(1, 8); n > 0 && result_.good(); --n) {
      read_damaged_values(name);
      disturb();
    }
    for (int second = 0; is_same && second < 30 && result_.good(); ++second) {
      heal();
      read_damaged_values(name);
      cluster_.run_for(kSecond);
    }
    for (const auto& one : is_same ? replicas_of(name) : Replicas())
      one.second->damaged_pairs.clear();
    repeat_until(
        "the replicas mend each other",
        [&] { return is_healthy() && read_damaged_values(name) == 0; },
        [&] {
          heal();
          read_damaged_values(name);
        });
    write_for_a_while();
    settle();
    check_writes();
  }

  // Returns the number of replicas on which that fails.
  size_t read_damaged_values(const std::string& name) {
    Replicas replicas = replicas_of(name);
    std::erase_if(replicas, [](const auto& one) { return one.second->damaged_pairs.empty(); });
    for (const auto& one : replicas)
      one.second->enter_later(0, [](node::Node& n) { n.on_failed_read(corrupt("a checksum")); });
    return replicas.size();
  }

  void strike(const std::string& name) {
    Replicas rest = replicas_of(name);
    if (rest.size() < 3) return;
    const uint64_t dice = world_.below(100);
    const Replicas victims = take_some(&rest, dice < 45 ? 1 : (rest.size() + 1) / 2);
    if (dice < 45) return damage(victims.begin()->second, /*has_checksum=*/dice < 20);
    if (dice < 55) return split_votes(victims);
    // The survivors lag behind by different amounts.
    for (const auto& [i, survivor] : rest) {
      if (world_.chance(50)) cluster_.isolate(i);
      write_for_a_while();
    }
    name == "default" ? lose_cluster(victims) : lose_keyspace(name, victims);
  }

  void damage(SimNode* replica, bool has_checksum) {
    count(has_checksum ? Fault::kReplicaDamaged : Fault::kReplicaDiffers, replica->name());
    faulty_.insert(replica->id());
    if (has_checksum) {
      replica->enter_later(0, [](node::Node& n) { n.stop_for(corrupt("a wrong checksum")); });
      return cluster_.run_for(kMs);
    }
    cluster_.crash(node_of(replica->name()));
    replica->set_stray_pair("wrong");
    heal();
  }

  // A majority has the same wrong data, as if it had been copied from one leader.
  void outvote_by_copies() {
    Replicas rest = replicas_of("default");
    // A replica that still has its whole log cannot be a copy.
    for (const auto& one : rest) cluster_.wait(cluster_.control(one.first, "admin.snapshot", "{}"));
    cluster_.run_for(kSecond);
    split_votes(take_some(&rest, rest.size() / 2 + 1), /*are_copies=*/true);
  }

  // The victims differ from the rest, and also from each other unless they are copies.
  void split_votes(const Replicas& victims, bool are_copies = false) {
    count(Fault::kNoMajorityAgrees, "");
    for (const bool differs : {true, false}) {
      for (size_t i = 0; i < cluster_.size(); ++i) cluster_.crash(i);
      for (const auto& [i, replica] : victims)
        replica->set_stray_pair(!differs ? "" : are_copies ? "wrong" : replica->name());
      heal();
      SimNode& one = *victims.begin()->second;
      const auto is_told = [&] { return one.running() && !one.node().integrity().problem.empty(); };
      if (differs && !cluster_.run_until(is_told, kRepairUs))
        return fail("liveness: a difference is reported", "");
    }
  }

  // Call it just before the replicas on these nodes are lost.
  void forget_doomed_writes(const std::string& name, const Replicas& victims) {
    Replicas survivors = replicas_of(name);
    for (const auto& [i, victim] : victims) {
      if (const auto gone = survivors.extract(i)) lost_.insert(gone.mapped()->id());
    }
    // The log of a recovered group begins after the writes of the earlier one.
    std::erase_if(writes_[name], [&](const WritePtr& call) {
      const raft::LogId at = call->outcome ? call->outcome->at : raft::LogId{};
      return !is_acknowledged(call) || std::ranges::none_of(survivors, [at](const auto& one) {
        const raft::testing::DurableLog& log = one.second->log_disk().durable();
        return at.index <= log.base.index || log.contains(at);
      });
    });
    if (survivors.empty()) writes_.erase(name);
  }

  void lose_keyspace(const std::string& name, const Replicas& victims) {
    count(Fault::kKeyspaceRecovered, name);
    forget_doomed_writes(name, victims);
    for (const auto& [i, replica] : victims) {
      cluster_.crash(i);
      keyspaces_->host(i).lose(replica->id());
    }
    heal();
  }

  void lose_cluster(const Replicas& victims) {
    // Perhaps only the host-only node and the victims learn of it.
    if (has_host() && !writes_.contains("late") && keyspaces_->catalog()->find("late") == nullptr) {
      create("late", fmt::format(R"("nodes":["{}"])", cluster_[voters_].name()));
      write_for_a_while();
    }
    for (const auto& store : std::map(writes_)) forget_doomed_writes(store.first, victims);
    const wire::ClusterId old_id = cluster_[0].cluster();
    uint64_t old_revision = 0;
    std::vector<std::string> names;
    for (const auto& [i, victim] : victims) {
      names.push_back('"' + victim->name() + '"');
      old_revision = std::max(old_revision, victim->store_revision());
      cluster_.crash(i);
      gone_.insert(i);
    }
    const std::string json = fmt::format(R"({{"lost":[{}]}})", fmt::join(names, ","));
    count(Fault::kClusterRecovered, json);
    const auto is_recovered = [&] {
      const std::optional<size_t> leader = cluster_.leader();
      return leader && cluster_[*leader].cluster() != old_id &&
             cluster_[*leader].store_revision() > old_revision + 1'000;
    };
    repeat_until("the cluster is recovered", is_recovered, [&] {
      heal();
      for (const auto& survivor : replicas_of("default")) {
        if (world_.chance(70)) cluster_.control(survivor.first, "cluster.recover", json);
      }
      const size_t slow = world_.below(cluster_.size());
      const auto has_new_id = [&] { return cluster_[slow].cluster() != old_id; };
      if (cluster_.run_until(has_new_id, world_.below(600 * kMs))) cluster_.isolate(slow);
      if (world_.chance(30)) crash_one();
    });
    gone_.clear();
    heal();
    if (world_.chance(50)) {  // the lost nodes meet only survivors that may lack the new state
      cluster_.crash(cluster_.leader().value_or(0));
      cluster_.run_for(2 * kSecond);
      heal();
    }
    for (const auto& victim : victims) {
      repeat_until(
          "an old disk is refused", [&] { return victim.second->view().removed; }, [] {});
    }
    for (const auto& [i, victim] : victims) {
      if (victim->cluster() != old_id) fail("a lost node never gets the new id", victim->name());
      cluster_.crash(i);
      victim->config.cluster.former_id = {};
      keyspaces_->host(i).wipe();
    }
    heal();
  }

  void crash_one() {
    const size_t i = world_.below(cluster_.size());
    if (!cluster_[i].running()) return;
    count(Fault::kPowerCut, cluster_[i].name());
    cluster_.crash(i, SimNode::Crash::kPower);
  }

  void disturb() {
    const uint64_t dice = world_.below(100);
    if (dice < 25) {
      crash_one();
    } else if (dice < 40) {
      count(Fault::kPartition, "");
      cluster_.isolate(world_.below(cluster_.size()));
    } else {
      heal();
    }
    administer();
    write_for_a_while();
  }

  void heal() {
    cluster_.network.heal();
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_[i].running() && !gone_.contains(i)) cluster_[i].start();
    }
  }

  // ---- the administrator, who takes care only of lost disks and of disputes

  void administer() {
    for (const char* name : {"default", "wide"}) {
      for (const auto& [i, replica] : replicas_of(name)) {
        if (faulty_.contains(replica->id()) &&
            replica->node().integrity().problem.find("copies") != std::string::npos) {
          replica->enter_later(0, [](node::Node& n) { n.stop_for(corrupt("it is rebuilt")); });
          lost_.insert(replica->id());
        }
      }
    }
    const std::optional<size_t> via = cluster_.leader();
    if (!via) return;
    const node::CatalogPtr catalog = keyspaces_->catalog();
    for (const node::Keyspace& keyspace : catalog->keyspaces) {
      const std::string name = fmt::format(R"({{"name":"{}")", keyspace.name);
      std::vector<std::string> nodes;
      for (const node::ReplicaInfo& replica : keyspace.replicas) {
        if (lost_.contains(replica.id) && !replica.leaving) nodes.push_back(replica.node_name);
      }
      if (!writes_.contains(keyspace.name)) {
        cluster_.control(*via, "keyspace.delete", name + "}");
      } else if (2 * nodes.size() >= keyspace.staying()) {
        cluster_.control(*via, "keyspace.recover", name + "}");
      } else if (!nodes.empty()) {
        cluster_.control(*via, "keyspace.move",
                         fmt::format(R"({0},"from":"{1}","to":"{1}"}})", name, nodes[0]));
      }
    }
  }

  void repeat_until(const std::string& what, const std::function<bool()>& done,
                    const std::function<void()>& act) {
    for (const uint64_t end_us = world_.now_us() + kRepairUs; result_.good() && !done();) {
      if (world_.now_us() > end_us) return fail("liveness: " + what, describe());
      act();
      cluster_.run_for(world_.between(200 * kMs, kSecond));
    }
  }

  std::string describe() {
    heal();
    std::string text;
    for (const char* verb : {"cluster.status", "keyspace.list"}) {
      const ControlCallPtr call =
          cluster_.control(cluster_.leader().value_or(voters_ - 1), verb, "{}");
      cluster_.wait(call);
      if (call->outcome) text += "\n" + call->outcome->json + call->outcome->message;
    }
    return text;
  }

  bool is_healthy() {
    if (!faulty_.empty() || !cluster_.converged() || !keyspaces_->settled()) return false;
    const node::CatalogPtr catalog = keyspaces_->catalog();
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (cluster_[i].machine().catalog()->version != catalog->version ||
          (i < voters_ && !cluster_.is_voter(i)))
        return false;
    }
    return catalog->predecessors.empty() && catalog->keyspaces.size() < writes_.size();
  }

  void settle() {
    heal();
    // A command or a repair may be under way in a cluster that looks healthy.
    for (int pass = 0; pass < 2; ++pass) {
      cluster_.run_for(kSecond);
      repeat_until(
          "the cluster heals", [this] { return is_healthy(); }, [this] { administer(); });
    }
  }

  RunResult result_;
  SimCluster cluster_;
  World& world_;
  TraceSink sink_;
  const size_t voters_ = world_.between(3, 5);  // a further node is host-only
  std::unique_ptr<SimKeyspaces> keyspaces_;
  std::map<std::string, std::vector<WritePtr>> writes_{{"default", {}}};  // by keyspace
  std::set<raft::NodeId> faulty_;                                         // replicas that must stop
  std::set<raft::NodeId> lost_;  // replicas whose files are gone
  std::set<size_t> gone_;        // nodes that stay down
};

}  // namespace

RunResult run_repair(const RunOptions& options) {
  return RepairRun(options).run();
}

}  // namespace kvstore::sim
