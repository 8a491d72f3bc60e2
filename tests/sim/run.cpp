#include "sim/run.hpp"

#include <fmt/format.h>

#include "sim/alarms.hpp"
#include "sim/checker.hpp"
#include "sim/clients.hpp"
#include "sim/lease_attacks.hpp"
#include "sim/lease_clients.hpp"
#include "sim/nemesis.hpp"
#include "sim/plan.hpp"
#include "sim/quotas.hpp"
#include "sim/range_writes.hpp"
#include "sim/revision_bumps.hpp"
#include "sim/round_trips.hpp"
#include "sim/stale_reads.hpp"
#include "sim/state_comparisons.hpp"
#include "sim/trace.hpp"

namespace kvstore::sim {
namespace {

constexpr uint64_t kHealLimitUs = 120 * kSecond;

class Runner {
 public:
  explicit Runner(const RunOptions& options)
      : options_(options),
        cluster_(options.seed),
        sink_(&cluster_.world, options.trace),
        plan_(Plan::draw(&cluster_, options.seed)),
        checker_(&cluster_, &result_.coverage),
        clients_(&cluster_, &checker_, plan_),
        leases_(&cluster_, &checker_, plan_.lease_clients),
        stale_reads_(&cluster_, &checker_, &result_.coverage),
        range_writes_(&cluster_, &result_.coverage),
        lease_attacks_(&cluster_, &result_.coverage),
        nemesis_(&cluster_, &checker_, plan_, &result_.coverage),
        comparisons_(&cluster_, &checker_, &result_.coverage),
        bumps_(&cluster_, &checker_, &result_.coverage),
        quotas_(&cluster_, &checker_),
        alarms_(&cluster_, &checker_) {
    result_.plan = plan_.describe();
    if (!options.trace) return;
    nemesis_.on_act = [this](const std::string& line) { sink_.say("FAULT " + line); };
    clients_.on_end = [this](const history::Operation& op) {
      sink_.say("client " + history::describe(op));
    };
  }

  RunResult run() {
    sink_.say(result_.plan);
    set_up();
    disturb();
    if (!checker_.failed()) live();
    if (!checker_.failed()) verify_run();
    finish();
    return std::move(result_);
  }

 private:
  void set_up() {
    wire::ClusterId id{};
    for (uint8_t& byte : id) byte = static_cast<uint8_t>(cluster_.world.random() | 1);
    node::Membership membership;
    raft::Configuration configuration;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      cluster_[i].config.bug = options_.bug;
      const node::MemberInfo member{cluster_[i].id(), cluster_[i].name(), cluster_[i].address()};
      if (i == 0) {
        configuration = node::Membership::bootstrap(member);
        membership = node::Membership::decode(configuration).value();
        continue;
      }
      KVS_ASSERT(membership.admit({member.name, member.address, false}).ok());
      KVS_ASSERT(membership.bind(member).ok());
      configuration.set({.id = member.id, .voter = true});
    }
    configuration.context = membership.encode_context();
    checker_.look();  // start observing
    cluster_.world.after_each = [this] {
      checker_.look();
      leases_.look();
    };
    for (size_t i = 0; i < cluster_.size(); ++i) {
      cluster_[i].bootstrap(id, configuration);
      cluster_[i].disk_faults = plan_.disk;
      cluster_[i].start();
    }
    cluster_.network.faults = plan_.network;
    clients_.start();
    leases_.start();
    stale_reads_.start();
    if (plan_.range_writes) range_writes_.start();
    cluster_.wait_for_leader(2 * kSecond);
  }

  void disturb() {
    if (plan_.overdue_lease) renew_overdue_lease(&cluster_, &checker_);
    if (plan_.foreign_renewal) renew_without_checkpoints(&cluster_, &checker_);
    for (uint64_t step = 0; step < plan_.steps && !checker_.failed(); ++step) {
      nemesis_.act();
      comparisons_.act();
      bumps_.act();
      if (plan_.leases) lease_attacks_.act();
      if (plan_.round_trips) maybe_move_leader_and_back(&cluster_, &result_.coverage);
      if (plan_.quotas) quotas_.act();
      if (plan_.alarms) alarms_.act();
      cluster_.run_for(cluster_.world.between(kMs, plan_.step_max_us));
    }
  }

  void fail(const char* invariant, const std::string& what) { checker_.violated(invariant, what); }

  // Liveness: with all faults gone, everything is answered, all nodes converge and serve.
  void live() {
    sink_.say("all faults end");
    nemesis_.heal();
    cluster_.run_for(100 * kMs);  // let processes with a disk error exit
    nemesis_.heal();
    const uint64_t end_us = cluster_.world.now_us() + kHealLimitUs;
    while (!nemesis_.settle() && !checker_.failed()) {
      if (cluster_.world.now_us() > end_us) return fail("liveness: the lost disk is replaced", "");
      cluster_.run_for(200 * kMs);
    }
    if (plan_.quotas && !quotas_.remove_all(kHealLimitUs))
      return fail("liveness: quotas can be removed", standing());
    if (!alarms_.clear_all(kHealLimitUs))
      return fail("liveness: alarms can be cleared", standing());
    // Let the clients reach a leader again. Keep this short: without faults they are so fast that
    // this phase would dominate the run.
    cluster_.run_for(500 * kMs);
    clients_.finish();
    leases_.finish();
    stale_reads_.finish();
    range_writes_.finish();
    const auto idle = [this] {
      return clients_.idle() && leases_.idle() && stale_reads_.idle() && range_writes_.idle();
    };
    if (!cluster_.run_until(idle, kHealLimitUs))
      return fail("each request ends once", "some requests never ended");
    if (!cluster_.run_until([this] { return leases_.all_ended(); }, kHealLimitUs))
      return fail("liveness: leases end", leases_.standing() + standing());
    if (!cluster_.run_until([this] { return cluster_.converged(); }, kHealLimitUs))
      return fail("liveness: all nodes converge", standing());
    if (plan_.upload_idle_ms < kHealLimitUs / kMs &&
        !cluster_.run_until([this] { return uploads_swept(); }, kHealLimitUs))
      return fail("liveness: abandoned uploads are swept", standing());
    if (!cluster_.run_until([this] { return has_newest_level(); }, kHealLimitUs))
      return fail("liveness: the feature level rises", standing());
    const uint64_t acked = clients_.acknowledged();
    for (size_t i = 0; i < cluster_.size() && !checker_.failed(); ++i) serve(i);
    if (!checker_.failed() && clients_.acknowledged() == acked)
      return fail("liveness: the cluster serves", "no member answered");
    if (!checker_.failed()) comparisons_.require_agreement();
    if (!cluster_.run_until([this] { return cluster_.converged(); }, kHealLimitUs))
      return fail("liveness: all nodes converge", standing());
  }

  bool uploads_swept() {
    const std::optional<size_t> leads = cluster_.leader();
    return leads && cluster_[*leads].node().applied().open_uploads == 0;
  }

  // Every member supports the newest level by now.
  bool has_newest_level() {
    const std::optional<size_t> leads = cluster_.leader();
    return leads && cluster_[*leads].node().applied().feature_level == wire::kVersionMax;
  }

  // According to the leader.  While there is none, no node counts as removed.
  bool is_removed(size_t i) {
    const std::optional<size_t> leads = cluster_.leader();
    return leads && cluster_[*leads].raft().configuration().find(cluster_[i].id()) == nullptr;
  }

  // A write and a read of everything on each member.
  void serve(size_t i) {
    Code code = Code::kOk;
    // Earlier membership calls may still be pending and exhaust a tiny request budget.
    for (int attempt = 0; attempt < 30; ++attempt) {
      if (is_removed(i)) return;  // such a call can also remove it meanwhile
      code = cluster_.wait(cluster_.put(i, "last", cluster_[i].name()));
      if (code == Code::kOk || checker_.failed()) break;
      cluster_.run_for(kSecond);
    }
    if (code != Code::kOk)
      return fail(
          "liveness: the cluster serves",
          fmt::format("a put on {}: {}; {}", cluster_[i].name(), code_name(code), standing()));
    clients_.read_all(i);
    cluster_.run_until([this] { return clients_.idle(); }, kHealLimitUs);
  }

  std::string standing() {
    std::string text;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      SimNode& node = cluster_[i];
      if (!node.running()) {
        text += fmt::format("{} down; ", node.name());
        continue;
      }
      const raft::RaftNode& raft = node.raft();
      text += fmt::format("{} {} term {} log {}..{} commit {} applied {}{}; ", node.name(),
                          raft::role_name(raft.role()), raft.term().value,
                          raft.log().first_index().value, raft.log().last().index.value,
                          raft.commit_index().value, raft.applied_index().value,
                          node.node().failed() ? " failed" : "");
    }
    return text;
  }

  void verify_run() {
    if (!cluster_.states_agree()) return fail("deterministic state", "at the end: " + standing());
    const history::CheckResult checked = history::check(clients_.history());
    if (checked.verdict == history::Verdict::kGaveUp)
      return fail("linearizability: the checker gave up", checked.report);
    if (!checked) fail("linearizability", checked.report);
  }

  void finish() {
    cluster_.world.after_each = nullptr;
    const NetworkCounts& counts = cluster_.network.counts();
    result_.coverage.count(Fault::kMessageDropped, counts.dropped);
    result_.coverage.count(Fault::kMessageDuplicated, counts.duplicated);
    result_.coverage.count(Fault::kMessageReordered, counts.reordered);
    result_.coverage.count(Fault::kLaneFull, counts.lane_full);
    result_.coverage.count(Fault::kSnapshotFlipped, counts.streams_flipped);
    result_.coverage.count(Fault::kRefusedForSpace, clients_.refused_for_space());
    result_.coverage.count(Fault::kRefusedForSize, clients_.refused_for_size());
    result_.coverage.count(Fault::kRequestReplayed, clients_.replayed());
    result_.coverage.count(Fault::kRequestSentAgain, clients_.sent_again());
    result_.coverage.count(Fault::kRequestTooOld, clients_.too_old());
    result_.invariant = checker_.invariant();
    result_.what = checker_.what();
    result_.operations = clients_.history().size();
    result_.acknowledged = clients_.acknowledged();
    result_.unknown = clients_.unknown();
    result_.virtual_us = cluster_.world.now_us() - 1'000'000 * kMs;
    // Complete pending requests while their clients still exist.
    for (size_t i = 0; i < cluster_.size(); ++i) {
      cluster_[i].probe = nullptr;
      if (cluster_[i].running()) cluster_[i].crash(SimNode::Crash::kProcess);
    }
    if (!result_.good()) sink_.say("VIOLATED " + result_.invariant + ": " + result_.what);
  }

  const RunOptions& options_;
  RunResult result_;
  SimCluster cluster_;
  TraceSink sink_;
  Plan plan_;
  Checker checker_;
  Clients clients_;
  LeaseClients leases_;
  StaleReads stale_reads_;
  RangeWrites range_writes_;
  LeaseAttacks lease_attacks_;
  Nemesis nemesis_;
  StateComparisons comparisons_;
  RevisionBumps bumps_;
  Quotas quotas_;
  Alarms alarms_;
};

}  // namespace

RunResult run(const RunOptions& options) {
  return options.seed % 4 == 3 ? run_formation(options) : Runner(options).run();
}

}  // namespace kvstore::sim
