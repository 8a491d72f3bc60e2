// Keyspaces are created, moved and deleted under load, while processes, disks and links fail.
// Each group has its own checker with all invariants, and its own history.
#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "kv/commands/command_codec.hpp"
#include "sim/checker.hpp"
#include "sim/run.hpp"
#include "sim/trace.hpp"
#include "support/history/linearizability.hpp"
#include "support/sim/sim_keyspaces.hpp"

namespace kvstore::sim {
namespace {

constexpr uint64_t kSettleUs = 120 * kSecond;
constexpr uint64_t kKeyspaceNames = 3;

// Each value begins with the number of the group to which it was sent.
class OwnEntries final : public Invariant {
 public:
  explicit OwnEntries(uint64_t group) : prefix_(fmt::format("g{}-", group)) {}
  const char* name() const override { return "no entry reaches another group"; }

  void on_applied(Checker& checker, SimNode& node, const raft::Entry& entry,
                  const kv::CommandResult&) override {
    if (entry.kind != raft::EntryKind::kCommand) return;
    const kv::Command command = kv::decode_command(entry.data.view()).value().command;
    const auto* txn = std::get_if<kv::Txn>(&command);
    if (txn != nullptr && !txn->then_ops.front().value.starts_with(prefix_))
      checker.violated(name(), node.name() + " applies " + txn->then_ops.front().value);
  }

 private:
  const std::string prefix_;
};

// A move adds a voter before it removes one.  Only a replica that is built again on its node is
// missing meanwhile.
class EnoughVoters final : public Invariant {
 public:
  EnoughVoters(SimKeyspaces* keyspaces, uint64_t group, size_t replicas)
      : keyspaces_(keyspaces), group_(group), replicas_(replicas) {}
  const char* name() const override { return "a move keeps the voters"; }

  void on_change(Checker& checker, size_t node, const ObservedState&,
                 const ObservedState& now) override {
    if (!now.running || now.role != raft::Role::kLeader) return;
    const size_t voters = checker.cluster()[node].raft().configuration().voter_count();
    if (voters >= replicas_) return;
    // An update that was meant for a deleted keyspace may shrink the next one of that name.
    const node::CatalogPtr catalog = keyspaces_->catalog();
    for (const node::Keyspace& keyspace : catalog->keyspaces) {
      if (keyspace.group == group_) replicas_ = std::min(replicas_, keyspace.staying());
    }
    if (voters < (replicas_ < 3 ? 1 : replicas_ - 1))
      checker.violated(name(), fmt::format("{} are left", voters));
  }

 private:
  SimKeyspaces* const keyspaces_;
  const uint64_t group_;
  size_t replicas_;  // the fewest that the catalog has asked for
};

class KeyspacesRun {
 public:
  explicit KeyspacesRun(const RunOptions& options)
      : cluster_(options.seed),
        world_(cluster_.world),
        sink_(&world_, options.trace),
        awaits_leaders_(options.seed % 16 == 0) {
    for (const uint64_t nodes = world_.between(3, 5); cluster_.size() < nodes;) {
      SimConfig& config = cluster_[cluster_.add_node()].config;
      config.options.trailing_entries = world_.below(12);
      config.options.sync_interval_ms = world_.between(100, 5'000);
      config.state_loss = world_.chance(50) ? StateLoss::kAnyPrefix : StateLoss::kToSync;
    }
    keyspaces_.emplace(&cluster_);
    keyspaces_->on_created = [this](const node::Keyspace& keyspace, SimNode& replica) {
      on_created(keyspace, replica);
    };
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (world_.chance(70)) add_journal(i);
    }
    members_ = world_.chance(50) ? cluster_.size() : world_.between(1, cluster_.size());
    for (size_t i = 0; i < members_; ++i) default_.borrow_node(&cluster_[i]);
    watch(0, &default_, 1);
    steps_ = world_.between(30, 90);
    result_.plan = fmt::format("keyspaces on {} nodes, {} of them host-only, in {} steps",
                               cluster_.size(), cluster_.size() - members_, steps_);
  }

  RunResult run() {
    world_.after_each = [this] { look(); };
    if (!cluster_.form(members_) || !add_hosts()) fail("liveness: the cluster forms", "");
    NetworkFaults& network = cluster_.network.faults;
    network.delay_max_us = world_.between(kMs, 20 * kMs);
    network.drop_percent = world_.chance(30) ? world_.between(1, 5) : 0;
    network.duplicate_percent = network.reorder_percent = world_.below(5);
    if (world_.chance(20)) network.lane_bytes_max = world_.between(300, 2'000);
    create();
    for (uint64_t step = 0; step < steps_ && good(); ++step) {
      world_.chance(45) ? administer() : inject();
      for (uint64_t n = world_.between(1, 8); n > 0 && good(); --n) {
        request(world_.chance(60));
        cluster_.run_for(world_.below(100 * kMs));
      }
    }
    if (good()) settle();
    if (good() && world_.chance(30)) race_deletion();
    if (good() && world_.chance(30)) miss_deletion();
    world_.after_each = nullptr;
    keyspaces_.reset();  // ends the remaining requests
    for (auto& [number, group] : groups_) check_history(number, group.history);
    result_.virtual_us = world_.now_us() - 1'000'000 * kMs;
    return std::move(result_);
  }

 private:
  struct Group {
    SimCluster* replicas = nullptr;
    std::unique_ptr<Checker> checker;
    history::History history;
  };
  // A request that has no response yet.
  struct Open {
    uint64_t group;
    size_t operation;  // in the group's history
    WritePtr write;
    ReadCallPtr read;
  };

  bool good() const { return result_.good(); }
  void fail(const std::string& invariant, const std::string& what) {
    if (!good()) return;
    result_.invariant = invariant;
    result_.what = what;
    sink_.say(fmt::format("VIOLATED {}: {}", invariant, what));
    world_.stop();
  }
  void count(Fault fault, const std::string& what) {
    sink_.say(fmt::format("{}: {}", fault_name(fault), what));
    result_.coverage.count(fault);
  }

  void add_journal(size_t i) {
    keyspaces_->host(i).journal.emplace(&world_, &cluster_[i]).on_violation =
        [this](const std::string& what) { fail("a log has every reported write", what); };
  }

  // ---- observing

  void watch(uint64_t number, SimCluster* replicas, size_t voters) {
    if (groups_.contains(number)) return;
    std::vector<std::unique_ptr<Invariant>> invariants = all_invariants();
    invariants.push_back(std::make_unique<OwnEntries>(number));
    invariants.push_back(std::make_unique<EnoughVoters>(&*keyspaces_, number, voters));
    groups_[number] = {
        replicas,
        std::make_unique<Checker>(replicas, &result_.coverage, std::move(invariants)),
        {}};
  }

  void on_created(const node::Keyspace& keyspace, SimNode& replica) {
    SimCluster& replicas = keyspaces_->group(keyspace.group);
    watch(keyspace.group, &replicas, keyspace.founders.voter_count());
    replica.disk_faults.write_max_us = write_max_us_;
    replica.probe = groups_[keyspace.group].checker.get();
    if (!created_.insert(replica.id()).second)
      fail("a replica id is used once",
           fmt::format("{} on {}", replica.id().value, replica.name()));
  }

  void look() {
    for (auto& [number, group] : groups_) {
      group.checker->look();
      if (group.checker->failed())
        fail(group.checker->invariant(),
             fmt::format("group {}: {}", number, group.checker->what()));
    }
    std::erase_if(open_, [this](const Open& open) { return take_response(open); });
  }

  // ---- clients

  const node::Keyspace* some_keyspace() {
    catalog_ = keyspaces_->catalog();
    const std::vector<node::Keyspace>& all = catalog_->keyspaces;
    return all.empty() ? nullptr : &all[world_.below(all.size())];
  }

  void request(bool writes) {
    const node::Keyspace* keyspace = world_.chance(90) ? some_keyspace() : nullptr;
    const size_t host = world_.below(cluster_.size());
    send(keyspace != nullptr ? keyspace->group : 0, host, writes,
         fmt::format("k{}", world_.below(4)));
  }

  // Returns false if the node does not serve the group.
  bool send(uint64_t number, size_t host, bool writes, const std::string& key) {
    SimNode* node = number == 0 ? &cluster_[host] : keyspaces_->host(host).serving(number);
    if (node == nullptr || !node->running() || (number == 0 && host >= members_)) return false;
    Group& group = groups_.at(number);
    size_t i = 0;
    while (&(*group.replicas)[i] != node) ++i;
    const std::string value = fmt::format("g{}-{}", number, ++result_.operations);
    history::Operation& operation = group.history.emplace_back();
    operation.client = result_.operations;
    operation.node = node->name();
    operation.call_us = world_.now_us();
    operation.steps = {writes ? history::put(key, value) : history::get(key)};
    open_.push_back({number, group.history.size() - 1,
                     writes ? group.replicas->put(i, key, value, 2'000) : nullptr,
                     writes ? nullptr : group.replicas->get(i, key, 2'000)});
    return true;
  }

  bool take_response(const Open& open) {
    if (open.write ? !open.write->outcome : !open.read->outcome) return false;
    Group& group = groups_.at(open.group);
    history::Operation& operation = group.history[open.operation];
    operation.return_us = world_.now_us();
    operation.outcome = history::Outcome::kNotDone;
    if ((open.write ? open.write->outcome->code : open.read->outcome->code) == Code::kOk) {
      operation.outcome = history::Outcome::kOk;
      ++result_.acknowledged;
      if (open.write) {
        // It orders the puts, which a stalled state makes too concurrent to search.
        operation.revision = open.write->outcome->result.revision;
        group.checker->acknowledged(open.write->outcome->at, operation.revision);
      } else {
        const ReadCall& read = *open.read;
        operation.steps = {read.value ? history::present(read.key, *read.value)
                                      : history::absent(read.key)};
      }
    } else if (open.write && open.write->outcome->committed != node::Committed::kNo) {
      operation.outcome = history::Outcome::kUnknown;
      ++result_.unknown;
    }
    return true;
  }

  void check_history(uint64_t number, const history::History& history) {
    const history::CheckResult checked = good() ? history::check(history) : history::CheckResult();
    if (!checked)
      fail("each keyspace is linearizable", fmt::format("group {}: {}", number, checked.report));
  }

  // ---- the administrator, who does not wait for the responses

  std::string some_node() { return cluster_[world_.below(cluster_.size())].name(); }

  void run_verb(Fault fault, const char* verb, const std::string& json) {
    const size_t via = world_.below(members_);
    if (!cluster_[via].running()) return;
    count(fault, json);
    cluster_.control(via, verb, json);
  }

  void create() {
    run_verb(Fault::kKeyspaceCreated, "keyspace.create",
             fmt::format(R"({{"name":"s{}","replicas":{}}})", world_.below(kKeyspaceNames),
                         world_.chance(70) ? 3 : world_.between(1, cluster_.size())));
  }

  void administer() {
    const node::Keyspace* keyspace = some_keyspace();
    const uint64_t dice = world_.below(100);
    if (keyspace == nullptr || dice < 25) return create();
    if (dice < 33) {
      run_verb(Fault::kKeyspaceDeleted, "keyspace.delete",
               fmt::format(R"({{"name":"{}"}})", keyspace->name));
    } else if (dice < 45) {
      // Only groups that cannot lose a disk change their size, see lose_replica().
      const bool resizes = keyspace->founders.voter_count() < 3;
      run_verb(Fault::kReplicaMoved, "keyspace.update",
               fmt::format(R"({{"name":"{}","keys_max":{},"replicas":{}}})", keyspace->name,
                           world_.between(5, 9),
                           resizes ? world_.between(1, cluster_.size()) : keyspace->staying()));
    } else if (dice < 70 && keyspace->staying() != keyspace->replicas.size()) {
      cancel_move(*keyspace);
    } else if (dice < 85) {
      const std::string& from =
          keyspace->replicas[world_.below(keyspace->replicas.size())].node_name;
      run_verb(Fault::kReplicaMoved, "keyspace.move",
               fmt::format(R"({{"name":"{}","from":"{}","to":"{}"}})", keyspace->name, from,
                           world_.chance(50) ? some_node() : ""));
    } else if (dice < 92) {
      run_verb(Fault::kReplicaMoved, "cluster.drain",
               fmt::format(R"({{"node_id":"{}"}})", some_node()));
    } else {
      run_verb(Fault::kReplicaMoved, "keyspace.rebalance", "{}");
    }
  }

  void cancel_move(const node::Keyspace& keyspace) {
    const auto newest = std::ranges::max_element(keyspace.replicas, {}, &node::ReplicaInfo::id);
    const auto old = std::ranges::find(keyspace.replicas, true, &node::ReplicaInfo::leaving);
    run_verb(Fault::kReplicaMoved, "keyspace.move",
             fmt::format(R"({{"name":"{}","from":"{}","to":"{}"}})", keyspace.name,
                         newest->node_name, old->node_name));
  }

  // A busy leader applies a change of members long after it has committed it.
  bool add_hosts() {
    if (members_ == cluster_.size()) return true;
    uint64_t& apply_us = cluster_[0].disk_faults.apply_max_us;
    const uint64_t usual_us = std::exchange(apply_us, world_.between(kMs, 300 * kMs));
    for (size_t i = members_; i < cluster_.size(); ++i) {
      if (!cluster_.add_host(0, i)) return false;
    }
    apply_us = usual_us;
    cluster_.run_for(3 * node::HostFeeder::kPollMs * kMs);
    for (size_t i = members_; i < cluster_.size(); ++i) {
      if (cluster_[i].node().membership().members().size() != cluster_.size())
        fail("a host-only node knows all members", cluster_[i].name());
    }
    return true;
  }

  // ---- faults

  void inject() {
    const size_t i = world_.below(cluster_.size());
    SimNode& node = cluster_[i];
    const uint64_t dice = world_.below(100);
    if (dice < 35) return heal();
    if (!node.running()) return node.start();
    if (dice < 45) {
      count(Fault::kCrash, node.name());
      node.crash(SimNode::Crash::kProcess);
    } else if (dice < 55) {
      count(Fault::kPowerCut, node.name());
      node.crash(SimNode::Crash::kPower);
    } else if (dice < 59 && keyspaces_->host(i).journal) {
      count(Fault::kPowerCutInJournal, node.name());
      keyspaces_->host(i).journal->writes_until_power_cut = world_.between(1, 20);
    } else if (dice < 65) {
      count(Fault::kPowerCutInHosting, node.name());
      keyspaces_->host(i).steps_until_power_cut = world_.between(1, 5);
    } else if (dice < 71 && !node.paused()) {
      count(Fault::kPause, node.name());
      node.pause();
    } else if (dice < 79) {
      count(Fault::kPartition, node.name());
      cluster_.isolate(i);
    } else if (dice < 83) {
      count(Fault::kBreakLink, "");
      cluster_.network.break_some_link();
    } else if (dice < 91) {
      // Its replicas go on with an old catalog.
      count(Fault::kStateStall, node.name());
      node.disk_faults.state_stalled_until_us = world_.now_us() + world_.below(6 * kSecond);
    } else {
      lose_replica(i);
    }
  }

  // A group survives this only if it has at least three voters and all its other disks.
  void lose_replica(size_t i) {
    const node::Keyspace* keyspace = some_keyspace();
    if (keyspace == nullptr || keyspace->founders.voter_count() < 3 || !keyspaces_->settled())
      return;
    const node::ReplicaInfo* replica = keyspace->staying_on(cluster_[i].name());
    if (replica == nullptr) return;
    count(Fault::kDiskLost, fmt::format("{} of {}", keyspace->name, replica->node_name));
    cluster_.crash(i);
    keyspaces_->host(i).lose(replica->id);
    groups_.at(keyspace->group).checker->ledger().lost_disks.insert(replica->id);
    lost_.insert(replica->id);
    cluster_[i].start();
  }

  void heal() {
    sink_.say("all faults end");
    cluster_.network.heal();
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_[i].running()) cluster_[i].start();
      if (cluster_[i].paused()) cluster_[i].resume();
    }
  }

  // ---- the end

  void rebuild_lost() {
    const node::CatalogPtr catalog = keyspaces_->catalog();
    for (const raft::NodeId id : lost_) {
      const node::Keyspace* keyspace = catalog->keyspace_of(id);
      if (keyspace == nullptr || keyspace->find(id)->leaving) continue;
      run_verb(Fault::kReplicaMoved, "keyspace.move",
               fmt::format(R"({{"name":"{0}","from":"{1}","to":"{1}"}})", keyspace->name,
                           keyspace->find(id)->node_name));
    }
  }

  // Repeats `act` every second until `done`.
  bool repeat_until(const std::function<bool()>& done, const std::function<void()>& act) {
    for (const uint64_t end_us = world_.now_us() + kSettleUs; good() && world_.now_us() < end_us;) {
      act();
      cluster_.run_for(kSecond);
      if (done()) return true;
    }
    return false;
  }

  void settle() {
    cluster_.network.faults.drop_percent = 0;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      SimHost& host = keyspaces_->host(i);
      host.steps_until_power_cut = 0;
      if (host.journal) host.journal->writes_until_power_cut = 0;
      cluster_[i].disk_faults.state_stalled_until_us = 0;
    }
    cluster_.run_for(kMs);  // a power cut may be under way
    heal();
    cluster_.run_for((SimCluster::kTimeoutMs + 1'000) * kMs);  // the last verbs end
    const auto is_settled = [this] { return cluster_.converged() && keyspaces_->settled(); };
    if (!repeat_until(is_settled, [this] { rebuild_lost(); }))
      return fail("liveness: every move ends", describe());
    // A full lane drops the response to a forwarded call, and the checks below do not retry.
    cluster_.network.faults.lane_bytes_max = NetworkFaults().lane_bytes_max;
    cluster_.run_for(2 * node::HostFeeder::kPollMs * kMs);
    catalog_ = keyspaces_->catalog();
    for (const node::Keyspace& keyspace : catalog_->keyspaces) check_serves(keyspace);
    for (size_t i = 0; i < cluster_.size(); ++i) {
      for (const raft::NodeId id : keyspaces_->host(i).on_disk()) {
        if (catalog_->keyspace_of(id) == nullptr)
          fail("a deleted replica leaves nothing", fmt::format("{} on n{}", id.value, i + 1));
      }
    }
    for (size_t i = members_; i < cluster_.size(); ++i) {
      if (cluster_[i].machine().catalog()->version != catalog_->version ||
          !cluster_[i].list("").empty())
        fail("a host-only node has the catalog and no keys", cluster_[i].name());
    }
    if (awaits_leaders_ && !repeat_until([this] { return preferred_lead(); }, [] {}))
      fail("liveness: the preferred leaders take over", describe());
  }

  void check_serves(const node::Keyspace& keyspace) {
    history::History& history = groups_.at(keyspace.group).history;
    for (size_t i = 0; i < cluster_.size() && good(); ++i) {
      if (keyspace.staying_on(cluster_[i].name()) == nullptr) continue;
      for (uint64_t k = 0; k <= 4; ++k) {
        const bool sent = send(keyspace.group, i, /*writes=*/k == 4, fmt::format("k{}", k));
        cluster_.run_until([this] { return open_.empty(); });
        if (!sent || history.back().outcome != history::Outcome::kOk)
          return fail("liveness: each replica serves", cluster_[i].name() + ": " + describe());
      }
    }
    SimCluster& replicas = *groups_.at(keyspace.group).replicas;
    if (const std::optional<size_t> leader = replicas.leader()) {
      const kv::Progress& applied = replicas[*leader].machine().progress();
      if (applied.quota_version != keyspace.quota.version ||
          applied.stored_keys != replicas[*leader].list("k").size())
        fail("the quota follows the catalog, and its usage is exact", keyspace.name);
    }
    if (!replicas.states_agree()) fail("equal states", keyspace.name);
  }

  // The first write and a crash meet a deletion whose condition is that the keyspace is empty.
  void race_deletion() {
    cluster_.wait(cluster_.control(0, "keyspace.create", R"({"name":"new"})"));
    cluster_.run_for(kSecond);
    const node::CatalogPtr before = keyspaces_->catalog();
    const node::Keyspace* keyspace = before->find("new");
    if (keyspace == nullptr) return;
    const uint64_t acknowledged = result_.acknowledged;
    run_verb(Fault::kKeyspaceDeleted, "keyspace.delete", R"({"name":"new","if_empty":true})");
    cluster_.run_for(world_.below(600 * kMs));
    for (size_t i = 0; i < cluster_.size(); ++i) send(keyspace->group, i, /*writes=*/true, "k0");
    if (world_.chance(50)) cluster_.crash(cluster_.leader().value_or(0));
    heal();
    cluster_.run_for(SimCluster::kTimeoutMs * kMs);
    const auto has_ended = [&] {
      catalog_ = keyspaces_->catalog();
      keyspace = catalog_->find("new");
      return keyspace == nullptr || !keyspace->quota.stays_empty;
    };
    if (!repeat_until(has_ended, [] {})) return fail("liveness: a deletion ends", describe());
    if (keyspace == nullptr && result_.acknowledged != acknowledged)
      fail("only an empty keyspace is deleted", "");
  }

  // A node that has missed a deletion learns of it, even if it cannot apply its log.
  void miss_deletion() {
    const size_t late = world_.below(cluster_.size());
    const node::Keyspace* keyspace = some_keyspace();
    if (keyspace == nullptr || (late < members_ && members_ < 3)) return;
    cluster_.isolate(late);
    cluster_.run_for(3 * kSecond);
    const std::string json = fmt::format(R"({{"name":"{}"}})", keyspace->name);
    if (cluster_.wait(cluster_.control(late == 0 ? 1 : 0, "keyspace.delete", json)) != Code::kOk)
      return;
    const auto groups = std::make_shared<std::set<uint64_t>>();
    cluster_[late].disk_faults.state_stalled_until_us = world_.now_us() + 2 * kSettleUs;
    cluster_[late].controller().check_catalog([groups](auto found) { *groups = std::move(found); });
    cluster_.run_for(world_.below(4 * kSecond));
    heal();
    if (!repeat_until([&] { return !groups->empty(); }, [] {}))
      return fail("liveness: a node learns which keyspaces exist", cluster_[late].name());
    for (const node::Keyspace& one : catalog_->keyspaces) {
      if (groups->contains(one.group) == (&one == keyspace))
        fail("the catalog check omits exactly the deleted keyspace", one.name);
    }
  }

  bool preferred_lead() {
    return std::ranges::all_of(catalog_->keyspaces, [this](const node::Keyspace& keyspace) {
      SimCluster& replicas = keyspaces_->group(keyspace.group);
      const std::optional<size_t> leader = replicas.leader();
      return leader && replicas[*leader].id() == keyspace.preferred_leader().id;
    });
  }

  std::string describe() {
    if (!good()) return "";
    const ControlCallPtr list = cluster_.control(0, "keyspace.list", "{}");
    cluster_.wait(list);
    std::string text = list->outcome ? list->outcome->json + list->outcome->message : "";
    for (auto& [number, group] : groups_) {
      for (size_t i = 0; i < group.replicas->size(); ++i) {
        SimNode& node = (*group.replicas)[i];
        if (!node.running()) continue;
        text +=
            fmt::format("\n    group {} on {}: term={} last={} commit={} applied={}", number,
                        node.name(), node.raft().term().value, node.raft().log().last().index.value,
                        node.raft().commit_index().value, node.node().applied().index.value);
        for (const raft::PeerStatus& peer : node.raft().peers()) {
          text += fmt::format(" [{}: state={} match={} active={} reverted={}]", peer.id.value,
                              static_cast<int>(peer.state), peer.match.value, peer.recently_active,
                              peer.reverted);
        }
      }
    }
    return text;
  }

  RunResult result_;
  SimCluster cluster_;
  World& world_;
  SimCluster default_{world_, cluster_.network};  // without the host-only nodes
  TraceSink sink_;
  const bool awaits_leaders_;  // which takes more than a minute
  // On a slow disk, the writes of several replicas overlap and share a sync.
  const uint64_t write_max_us_ = world_.between(1, 60) * kMs;
  size_t members_ = 0;  // of `default`; they come first
  uint64_t steps_ = 0;
  std::map<uint64_t, Group> groups_;
  std::optional<SimKeyspaces> keyspaces_;
  node::CatalogPtr catalog_;  // keeps the result of some_keyspace() valid
  std::set<raft::NodeId> created_;
  std::set<raft::NodeId> lost_;
  std::vector<Open> open_;
};

}  // namespace

RunResult run_keyspaces(const RunOptions& options) {
  return KeyspacesRun(options).run();
}

}  // namespace kvstore::sim
