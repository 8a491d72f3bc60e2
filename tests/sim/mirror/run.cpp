// Two clusters that mirror each other under faults.  See README.md.
#include "sim/run.hpp"

#include <fmt/format.h>

#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "sim/invariants.hpp"
#include "sim/mirror/oracle.hpp"
#include "sim/nemesis.hpp"
#include "sim/trace.hpp"
#include "support/mirroring.hpp"

namespace kvstore::sim::mirror {
namespace {

using kv::MirrorRole;
using kv::Promotion;

constexpr uint64_t kHeldLeases = 3;
constexpr uint64_t kSettleLimitUs = 120 * kSecond;

std::vector<std::unique_ptr<Invariant>> invariants_of(Facts* own, const Facts* peer) {
  std::vector<std::unique_ptr<Invariant>> all;
  for (auto make : {election_safety, state_machine_safety, deterministic_state})
    all.push_back(make());
  all.push_back(std::make_unique<Oracle>(own, peer));
  return all;
}

Plan draw_plan(SimCluster* cluster, const char* name) {
  Plan plan = Plan::draw(cluster, 0);
  plan.membership = plan.losses = plan.upgrades = false;
  const node::Options usual;
  for (size_t i = 0; i < cluster->size(); ++i) {
    SimConfig& config = (*cluster)[i].config;
    config.name = fmt::format("{}{}", name, i + 1);
    config.clock_percent = 100;
    config.limits = {.batch = config.limits.batch, .requests = {.records_max = 8}};
    config.options.feature_level_max = usual.feature_level_max;
    config.options.message_bytes_max = usual.message_bytes_max;
  }
  return plan;
}

struct Site {
  Site(const char* name, World* world, Facts* own, const Facts* peer, Coverage* coverage)
      : facts(*own),
        network(world),
        cluster(*world, network),
        plan(draw_plan(&cluster, name)),
        checker(&cluster, coverage, invariants_of(own, peer)),
        nemesis(&cluster, &checker, plan, coverage) {}
  ~Site() {
    for (size_t i = 0; i < cluster.size(); ++i) cluster[i].probe = nullptr;
  }

  SimNode& some_node() { return cluster[cluster.world.below(cluster.size())]; }
  // Returns what a linearizable read would see, or null.
  std::shared_ptr<const test::MemoryData> newest() {
    for (size_t i = 0; i < cluster.size(); ++i) {
      if (cluster[i].running() && cluster[i].machine().applied_index() == facts.applied)
        return cluster[i].store().share();
    }
    return nullptr;
  }

  Facts& facts;
  Network network;
  SimCluster cluster;
  const Plan plan;
  Checker checker;
  Nemesis nemesis;
};

class Scenario {
 public:
  explicit Scenario(const RunOptions& options)
      : world_(options.seed), sink_(&world_, options.trace), has_failovers_(options.seed % 3 == 0) {
    result_.plan = fmt::format("a: {}; b: {}", a_.plan.describe(), b_.plan.describe());
  }

  RunResult run() {
    world_.after_each = [this] {
      for (Site* site : {&a_, &b_}) site->checker.look();
    };
    world_.after_each();
    if (set_up()) {
      disturb();
      settle();
    } else {
      a_.checker.violated("liveness: a standby can be set up", "");
    }
    world_.after_each = nullptr;
    const Checker& checker = a_.checker.failed() ? a_.checker : b_.checker;
    result_.invariant = checker.invariant();
    result_.what = checker.what();
    result_.virtual_us = world_.now_us() - 1'000'000 * kMs;
    return result_;
  }

 private:
  static kv::MirrorPeer peer() { return {"peer", "peer.example"}; }

  bool set_up() {
    for (Site* site : {&a_, &b_}) {
      SimCluster& cluster = site->cluster;
      std::vector<node::MemberInfo> members;
      members.reserve(cluster.size());
      for (size_t i = 0; i < cluster.size(); ++i)
        members.push_back({cluster[i].id(), cluster[i].name(), cluster[i].address()});
      for (size_t i = 0; i < cluster.size(); ++i) {
        cluster[i].bootstrap({1}, node::Membership::bootstrap(members));
        cluster[i].start();
      }
      const auto has_level = [&cluster] {
        return cluster.converged() && cluster[0].machine().feature_level() >= kv::kMirrorLevel;
      };
      if (!cluster.run_until(has_level)) return false;
    }
    const kv::Command follow = test::command_of(kv::FollowStep{0, peer(), 0, {1}});
    return b_.cluster.wait(b_.cluster.propose(0, follow)) == Code::kOk;
  }

  void disturb() {
    for (Site* site : {&a_, &b_}) {
      site->network.faults = site->plan.network;
      for (size_t i = 0; i < site->cluster.size(); ++i)
        site->cluster[i].disk_faults = site->plan.disk;
      site->nemesis.on_act = [this](const std::string& line) { sink_.say("FAULT " + line); };
    }
    tick();
    for (uint64_t step = 0; step < a_.plan.steps && !world_.stopped(); ++step) {
      (world_.chance(50) ? a_ : b_).nemesis.act();
      world_.run_for(world_.between(kMs, 400 * kMs));
    }
  }

  void settle() {
    settling_ = true;
    // A process with a disk error exits a little later.
    for (int round = 0; round < 2 && !world_.stopped(); ++round) {
      for (Site* site : {&a_, &b_}) site->nemesis.heal();
      world_.run_for(100 * kMs);
    }
    if (world_.run_until(kSettleLimitUs, [this] { return is_settled_; }) || world_.stopped())
      return;
    a_.checker.violated("liveness: the standby catches up, and leases end", "");
  }

  void tick() {
    for (const auto& [site, other] : {std::pair(&a_, &b_), {&b_, &a_}}) {
      mirror(*other, *site);
      if (settling_) continue;
      write(*site);
      renew(*site, *other);
    }
    world_.after(world_.between(10, 150) * kMs, [this] { tick(); });
  }

  // ---- clients

  void count(Code code) {
    ++result_.operations;
    result_.acknowledged += code == Code::kOk ? 1 : 0;
    result_.unknown += code == Code::kIndeterminate ? 1 : 0;
  }

  void propose(Site& site, const kv::Command& command, const std::function<void()>& on_ok = {}) {
    SimNode& via = site.some_node();
    if (!via.running()) return;
    auto proposal = std::make_unique<node::Proposal>();
    proposal->command = kv::encode_command(command);
    proposal->classify(command);
    proposal->deadline_ms = via.clock_ms() + SimCluster::kTimeoutMs;
    proposal->done = node::Completion<node::ProposalOutcome>([this, on_ok](const auto& outcome) {
      count(outcome.code);
      if (outcome.code == Code::kOk && on_ok) world_.after(0, on_ok);
    });
    via.submit(std::move(proposal));
  }

  uint64_t held_lease() { return newest_lease_ - world_.below(kHeldLeases); }

  void write(Site& site) {
    if (world_.chance(8)) return propose(site, kv::LeaseGrant{++newest_lease_, kTtlMs});
    kv::Txn txn;
    for (const char* group : {"x", "y"}) {
      kv::Op& op = txn.then_ops.emplace_back();
      op.range.key = fmt::format("{}{}", group, world_.below(4));
      const uint64_t dice = world_.below(8);
      if (dice == 0) op.kind = kv::Op::Kind::kDelete;
      if (dice != 0) op.value = std::to_string(world_.random());
      if (dice == 1) op.lease = held_lease();
      if (dice == 2) op.ttl_ms = kTtlMs;
    }
    if (world_.chance(40)) txn.request = kv::RequestId{"", std::to_string(world_.random()), {}};
    propose(site, txn);
  }

  void renew(Site& site, Site& other) {
    SimNode& via = site.some_node();
    if (!via.running() || world_.chance(50)) return;
    const uint64_t id = held_lease(), sent_us = world_.now_us();
    auto control = std::make_unique<node::Control>();
    control->verb = "lease.keepalive";
    control->json = fmt::format(R"({{"id":{}}})", id);
    control->deadline_ms = via.clock_ms() + SimCluster::kTimeoutMs;
    // After a failover, the old primary still renews leases for a while.
    const std::array bound{&site.facts, has_failovers_ ? &site.facts : &other.facts};
    control->done = node::Completion<node::ControlOutcome>([=, this](const auto& outcome) {
      count(outcome.code);
      if (outcome.code != Code::kOk) return;
      result_.coverage.count(Fault::kLeaseKept);
      for (Facts* facts : bound) facts->renewals_us[id] = std::max(facts->renewals_us[id], sent_us);
    });
    via.control(std::move(control));
  }

  // ---- the mirror

  void send(Site& site, const kv::MirrorStep& step) {
    if (const auto* promote = std::get_if<kv::PromoteStep>(&step))
      site.facts.promotions_us.emplace(promote->version, world_.now_us());
    const auto deliver = [this, &site, step] { propose(site, test::command_of(step)); };
    if (world_.chance(90)) world_.after(0, deliver);
    if (world_.chance(20)) world_.after(world_.below(3 * kSecond), deliver);
  }

  // Sends the steps that bring `target` closer to being a current standby of `source`.
  void mirror(Site& source, Site& target) {
    const auto data = source.newest(), own_data = target.newest();
    if (data == nullptr || own_data == nullptr) return;
    test::MemoryView view(data), own_view(own_data);
    const kv::MirrorStatus from = kv::read_mirror_status(view, 0).value();
    const kv::MirrorState to = kv::read_mirror_state(own_view).value();
    if (!to.follows()) {
      if (from.epoch <= to.epoch) return;
      if (to.is_primary()) return send(target, kv::DemoteStep{to.version, peer(), from.epoch});
      return send(target, kv::FollowStep{to.version, peer(), from.epoch, from.handover,
                                         /*force=*/from.promotion == Promotion::kFailover});
    }
    if (to.role == MirrorRole::kCopying) return send_base(*data, target, to.version);
    if (from.role == MirrorRole::kDemoted)
      send(target, kv::PromoteStep{to.version, Promotion::kSwitch, from.handover});
    if (!settling_ && world_.chance(4))
      send(source, kv::DemoteStep{from.version, peer(), to.epoch});
    if (!settling_ && has_failovers_ && world_.chance(2))
      send(target, kv::PromoteStep{to.version, Promotion::kFailover});

    const Result<kv::FeedPage> page = kv::serve_query(view, kv::FeedQuery{to.position});
    if (page.status().code() == Code::kCompacted) return send_base(*data, target, to.version);
    if (!page) return target.checker.violated("the feed continues", page.status().message());
    if (!page->records.empty())
      return send(target, kv::ApplyStep{to.version, to.position, page->records});
    const auto lease = data->tables.at(kv::kTableSystem).lower_bound(kv::kLeasePrefix);
    is_settled_ = settling_ && from.is_primary() && !lease->first.starts_with(kv::kLeasePrefix) &&
                  source.cluster.converged() && target.cluster.converged();
  }

  void send_base(test::MemoryData data, Site& target, uint64_t version) {
    if (!world_.chance(30)) return;
    // The only uploads are other bases.  Without them, this one fits into a part.
    data.tables.erase(kv::kTableParts);
    std::erase_if(data.tables[kv::kTableSystem],
                  [](const auto& pair) { return pair.first.starts_with(kv::kUploadPrefix); });
    const kv::UploadPart part{world_.random() | 1, 0, test::base_of(data)};
    const kv::InstallStep step{version, part.upload_id, part.bytes.size()};
    propose(target, part, [this, &target, step] {
      send(target, step);
      if (world_.chance(30))
        world_.after(world_.below(100 * kMs), [this, &target] { bounce(target); });
    });
  }

  void bounce(Site& site) {
    SimNode& node = site.some_node();
    if (settling_ || !node.running() || node.paused()) return;
    result_.coverage.count(Fault::kCrashAtBase);
    sink_.say(fmt::format("FAULT {}: {}", fault_name(Fault::kCrashAtBase), node.name()));
    node.crash(world_.chance(70) ? SimNode::Crash::kPower : SimNode::Crash::kProcess);
    node.start();
  }

  RunResult result_;
  World world_;
  TraceSink sink_;
  const bool has_failovers_;
  bool settling_ = false;
  bool is_settled_ = false;
  uint64_t newest_lease_ = kHeldLeases;
  Facts facts_a_, facts_b_;
  // Last, because their nodes complete the pending requests when they are destroyed.
  Site a_{"a", &world_, &facts_a_, &facts_b_, &result_.coverage};
  Site b_{"b", &world_, &facts_b_, &facts_a_, &result_.coverage};
};

}  // namespace
}  // namespace kvstore::sim::mirror

kvstore::sim::RunResult kvstore::sim::run_mirror(const RunOptions& options) {
  return mirror::Scenario(options).run();
}
