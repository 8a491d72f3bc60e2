#include "sim/nemesis.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace kvstore::sim {
namespace {

constexpr size_t kNodesMax = 7;
constexpr size_t kFillers = 30;
constexpr size_t kFillerBytes = 400;

}  // namespace

Nemesis::Nemesis(SimCluster* cluster, Checker* checker, const Plan& plan, Coverage* coverage)
    : cluster_(cluster),
      checker_(checker),
      world_(cluster->world),
      plan_(plan),
      coverage_(coverage) {}

void Nemesis::say(Fault fault, const std::string& what) {
  coverage_->count(fault);
  if (on_act) on_act(fmt::format("{}: {}", fault_name(fault), what));
}

bool Nemesis::is_member(size_t i) {
  std::optional<size_t> leads = cluster_->leader();
  return leads && (*cluster_)[*leads].raft().configuration().find((*cluster_)[i].id()) != nullptr;
}

// Returns true if any node may consider `wanted` a member. Assumes that stopped nodes do.
bool Nemesis::known_to_any(size_t wanted) {
  for (size_t i = 0; i < cluster_->size(); ++i) {
    if (i == wanted) continue;
    if (!(*cluster_)[i].running()) return true;
    const raft::Configuration& configuration = (*cluster_)[i].raft().configuration();
    if (configuration.find((*cluster_)[wanted].id()) != nullptr) return true;
  }
  return false;
}

void Nemesis::start(size_t i) {
  SimNode& node = (*cluster_)[i];
  if (node.running()) return;
  const bool ahead = node.state_ahead_of_log();
  say(Fault::kRestart, node.name());
  if (ahead) coverage_->count(Fault::kStateAheadOfLog);
  node.disk_faults.fail_write = node.disk_faults.fail_read = node.disk_faults.fail_sync = false;
  node.start();
}

void Nemesis::cut_power(size_t i) {
  SimNode& node = (*cluster_)[i];
  if (!node.log_disk().idle()) coverage_->count(Fault::kTornWrite);
  if (node.has_unsynced_state()) coverage_->count(Fault::kStateLost);
  node.crash(SimNode::Crash::kPower);
}

// Stops or crashes the process, then starts a newer version on its data.
void Nemesis::upgrade(size_t i) {
  SimNode& node = (*cluster_)[i];
  uint32_t& supported = node.config.options.feature_level_max;
  if (supported == wire::kVersionMax) return;
  say(Fault::kUpgrade, node.name());
  if (node.running()) {
    if (chance(50)) node.shut_down(500 * kMs);
    if (node.running()) node.crash(SimNode::Crash::kProcess);
  }
  supported = wire::kVersionMax;
  start(i);
  // The leader must refuse a command of the new level while an old member remains.
  if (const auto leader = cluster_->leader())
    cluster_->propose(*leader, kv::RaiseLevel{wire::kVersionMax});
}

void Nemesis::act() {
  watch_installs();
  const size_t i = some_node();
  if (!(*cluster_)[i].running()) {
    if (chance(25)) start(i);
    return;
  }
  if ((*cluster_)[i].paused()) return;
  if (plan_.upgrades && chance(10)) return upgrade(i);
  switch (world_.below(8)) {
    case 0:
      return act_on_process(i);
    case 1:
      return act_on_power(i);
    case 2:
    case 3:
      return act_on_network(i);
    case 4:
      return act_on_disk(i);
    case 5:
      return act_on_clock(i);
    case 6:
      return act_on_membership(i);
    default:
      return lose_disk(i);
  }
}

// Crashes nodes that are sending, receiving or installing a snapshot. This rarely occurs by chance.
void Nemesis::watch_installs() {
  if (!plan_.crashes && !plan_.power_cuts) return;
  for (size_t i = 0; i < cluster_->size(); ++i) {
    SimNode& node = (*cluster_)[i];
    if (!node.running() || node.paused()) continue;
    const bool installs = node.receiving();
    if ((!installs && !node.streaming()) || !chance(installs ? 60 : 40)) continue;
    say(installs ? Fault::kCrashInInstall : Fault::kCrashInStream, node.name());
    if (plan_.power_cuts) {
      cut_power(i);
    } else {
      node.crash(SimNode::Crash::kProcess);
    }
  }
}

void Nemesis::act_on_process(size_t i) {
  SimNode& node = (*cluster_)[i];
  const uint64_t dice = world_.below(100);
  if (dice < 40 && plan_.crashes) {
    say(Fault::kCrash, node.name());
    node.crash(SimNode::Crash::kProcess);
  } else if (dice < 44 && plan_.crashes) {
    say(Fault::kCrashAll, "every node");
    for (size_t k = 0; k < cluster_->size(); ++k) {
      if ((*cluster_)[k].running()) (*cluster_)[k].crash(SimNode::Crash::kProcess);
    }
  } else if (dice < 55 && plan_.crashes) {
    say(Fault::kShutdown, node.name());
    node.shut_down(500 * kMs);
  } else if (dice < 90 && plan_.pauses) {
    const size_t whom = chance(50) ? cluster_->leader().value_or(i) : i;
    if ((*cluster_)[whom].paused()) return;
    say(Fault::kPause, (*cluster_)[whom].name());
    pause(whom);
  }
}

void Nemesis::pause(size_t i) {
  SimNode* node = &(*cluster_)[i];
  node->pause();
  world_.after(world_.between(50, 4'000) * kMs, [node, life = node->life()] {
    if (node->life() == life && node->paused()) node->resume();
  });
}

// Partitions the cluster in two, often with the leader in the minority.
void Nemesis::split() {
  std::vector<size_t> group(cluster_->size());
  for (size_t& side : group) side = world_.below(2);
  if (std::optional<size_t> leader = cluster_->leader(); leader && chance(60)) {
    std::fill(group.begin(), group.end(), 1);
    group[*leader] = 0;
    group[some_node()] = 0;
  }
  for (size_t a = 0; a < group.size(); ++a) {
    for (size_t b = a + 1; b < group.size(); ++b) {
      if (group[a] != group[b])
        cluster_->network.cut((*cluster_)[a].address(), (*cluster_)[b].address());
    }
  }
}

void Nemesis::act_on_power(size_t i) {
  if (!plan_.power_cuts) return;
  if (chance(80)) {
    say(Fault::kPowerCut, (*cluster_)[i].name());
    return cut_power(i);
  }
  say(Fault::kPowerCutAll, "every node");
  for (size_t k = 0; k < cluster_->size(); ++k) {
    if ((*cluster_)[k].running()) cut_power(k);
  }
}

void Nemesis::act_on_network(size_t i) {
  if (!plan_.partitions) return;
  Network& network = cluster_->network;
  const std::string& address = (*cluster_)[i].address();
  const size_t other = some_node();
  const uint64_t dice = world_.below(100);
  if (dice < 30) {
    network.heal();
  } else if (dice < 36) {
    say(Fault::kPartition, (*cluster_)[i].name() + " from all");
    cluster_->isolate(i);
  } else if (dice < 50) {
    say(Fault::kPartition, "in two groups");
    split();
  } else if (dice < 60) {
    const size_t leader = cluster_->leader().value_or(i);
    say(Fault::kIsolateLeader, (*cluster_)[leader].name());
    cluster_->isolate(leader);
    if (plan_.crashes && chance(40)) bring_back_without_successor(leader);
  } else if (dice < 72) {
    say(Fault::kOneWayPartition, (*cluster_)[i].name() + " to " + (*cluster_)[other].name());
    network.cut_one_way(address, (*cluster_)[other].address());
  } else if (dice < 78 && cluster_->size() >= 4) {
    say(Fault::kMajorityRing, "each node hears its neighbours");
    const size_t count = cluster_->size();
    for (size_t a = 0; a < count; ++a) {
      for (size_t b = a + 1; b < count; ++b) {
        const size_t distance = std::min(b - a, count - (b - a));
        if (distance > count / 4) network.cut((*cluster_)[a].address(), (*cluster_)[b].address());
      }
    }
  } else if (dice < 90) {
    say(Fault::kBreakLink, "some connection");
    network.break_some_link();
  } else if (other != i) {
    say(Fault::kSlowLink, (*cluster_)[i].name() + " - " + (*cluster_)[other].name());
    network.slow_down(address, (*cluster_)[other].address(), world_.between(50, 800) * kMs);
  }
}

// The isolated leader's unreplicated entries must not replace those that its successor committed,
// even if the successor is down when it returns.
void Nemesis::bring_back_without_successor(size_t isolated) {
  world_.after(world_.between(300, 3'000) * kMs, [this, isolated] {
    const std::optional<size_t> successor = cluster_->leader();
    if (healed_ || !successor || *successor == isolated || (*cluster_)[*successor].paused()) return;
    say(Fault::kSuccessorLost, (*cluster_)[*successor].name());
    (*cluster_)[*successor].crash(SimNode::Crash::kProcess);
    cluster_->network.heal();
  });
}

void Nemesis::act_on_disk(size_t i) {
  if (!plan_.disks) return;
  SimNode& node = (*cluster_)[i];
  switch (world_.below(7)) {
    case 0:
      say(Fault::kWriteError, node.name());
      node.disk_faults.fail_write = true;
      break;
    case 1:
      say(Fault::kReadError, node.name());
      node.disk_faults.fail_read = true;
      break;
    case 2:
      say(Fault::kSyncError, node.name());
      node.disk_faults.fail_sync = true;
      break;
    case 3:
      say(Fault::kStall, node.name());
      node.disk_faults.stalled_until_us = world_.now_us() + world_.between(100, 6'000) * kMs;
      break;
    case 4:
      fill_disk(&node);
      break;
    case 5:
      say(Fault::kStateStall, node.name());
      node.disk_faults.state_stalled_until_us = world_.now_us() + world_.between(100, 6'000) * kMs;
      break;
    default:
      say(Fault::kSlowDisk, node.name());
      node.disk_faults.write_max_us = world_.between(30, 300) * kMs;
      break;
  }
}

// Values fill the disk; then all of them are deleted at once.
void Nemesis::fill_disk(SimNode* node) {
  say(Fault::kDiskNearlyFull, node->name());
  write_fillers(kv::Op::Kind::kPut);
  world_.after(world_.between(100, 500) * kMs, [node] { node->disk_faults.free_bytes = 0; });
  world_.after(world_.between(600, 1'000) * kMs, [this] { write_fillers(kv::Op::Kind::kDelete); });
  world_.after(world_.between(1'000, 4'000) * kMs,
               [node] { node->disk_faults.free_bytes = DiskFaults().free_bytes; });
}

void Nemesis::write_fillers(kv::Op::Kind kind) {
  const size_t via = some_node();
  if (healed_ || !(*cluster_)[via].running()) return;
  for (size_t i = 0; i < kFillers; ++i) {
    kv::Txn txn;
    kv::Op& op = txn.then_ops.emplace_back();
    op.kind = kind;
    op.range.key = "filler" + std::to_string(i);
    if (kind == kv::Op::Kind::kPut) op.value = std::string(kFillerBytes, 'x');
    (void)cluster_->propose(via, txn);
  }
}

void Nemesis::act_on_clock(size_t i) {
  if (!plan_.clocks) return;
  if (chance(60) || plan_.leases) {
    // Jump by days, to test data that is retained for a day. Usually target the leader.
    constexpr uint64_t kJumpMaxMs = 50 * 3'600'000;
    SimNode& node = (*cluster_)[chance(70) ? cluster_->leader().value_or(i) : i];
    node.wall_offset_ms =
        static_cast<int64_t>(world_.below(2 * kJumpMaxMs)) - static_cast<int64_t>(kJumpMaxMs);
    say(Fault::kWallJump, fmt::format("{} to {} ms", node.name(), node.wall_offset_ms));
  } else {
    SimNode& node = (*cluster_)[i];
    node.config.tick_us = world_.between(12, 50) * kMs;
    say(Fault::kDrift, fmt::format("{} ticks every {} us", node.name(), node.config.tick_us));
  }
}

void Nemesis::act_on_membership(size_t i) {
  if (chance(40) && cluster_->size() > 1) {
    say(Fault::kTransfer, "to " + (*cluster_)[i].name());
    calls_.push_back(cluster_->control(i, "cluster.transfer",
                                       R"({"node_id":")" + (*cluster_)[i].name() + R"("})"));
    return;
  }
  if (!plan_.membership) return;
  replace_removed(i);
  if (!(*cluster_)[i].running()) return;
  if (chance(50)) {
    add_or_promote(i);
  } else {
    remove_some(i);
  }
}

void Nemesis::add_or_promote(size_t via) {
  size_t joiner = some_node();
  if (chance(40) && cluster_->size() < kNodesMax) {
    joiner = cluster_->add_node();
    (*cluster_)[joiner].config.options = (*cluster_)[0].config.options;
    (*cluster_)[joiner].config.limits = (*cluster_)[0].config.limits;
    (*cluster_)[joiner].config.options.feature_level_max = wire::kVersionMax;
    (*cluster_)[joiner].config.bug = (*cluster_)[0].config.bug;
    (*cluster_)[joiner].config.tick_us = (*cluster_)[0].config.tick_us;
    (*cluster_)[joiner].start();
    checker_->look();
  }
  const bool learner = chance(40);
  const bool voter = cluster_->is_voter(joiner);
  if (learner) note_vote_loss(joiner);
  say(learner && voter    ? Fault::kDemote
      : learner           ? Fault::kAddLearner
      : is_member(joiner) ? Fault::kPromote
                          : Fault::kAddVoter,
      (*cluster_)[joiner].name());
  calls_.push_back(cluster_->add_member(via, joiner, learner));
}

void Nemesis::note_vote_loss(size_t i) {
  checker_->ledger().vote_losses_us.emplace((*cluster_)[i].id(), world_.now_us());
}

void Nemesis::remove_some(size_t via) {
  const size_t gone = some_node();
  const size_t crashed = some_node();
  if (plan_.crashes && chance(50) && crashed != via && crashed != gone &&
      (*cluster_)[crashed].running()) {
    say(Fault::kRemoveAfterCrash, (*cluster_)[crashed].name());
    (*cluster_)[crashed].crash(SimNode::Crash::kProcess);
  }
  note_vote_loss(gone);
  say(Fault::kRemove, (*cluster_)[gone].name());
  removals_.push_back({gone, cluster_->remove_member(via, (*cluster_)[gone].name())});
}

// A machine whose member is known to be removed gets an empty disk and comes back as a new member.
void Nemesis::replace_removed(size_t via) {
  for (auto it = removals_.begin(); it != removals_.end(); ++it) {
    if (!it->call->outcome) continue;
    const bool removed = it->call->outcome->code == Code::kOk;
    const size_t node = it->node;
    removals_.erase(it);
    if (!removed || node == via || known_to_any(node)) return;
    SimNode& machine = (*cluster_)[node];
    if (machine.running()) machine.crash(SimNode::Crash::kProcess);
    say(Fault::kReplace, machine.name());
    machine.wipe();
    machine.config.options.feature_level_max = wire::kVersionMax;
    machine.start();
    calls_.push_back(cluster_->add_member(via, node, chance(30)));
    return;
  }
}

void Nemesis::lose_disk(size_t i) {
  if (!plan_.losses) return;
  if (lost_) {
    settle();
    return;
  }
  if (copy_ || chance(50)) return revert_disk(i);
  SimNode& node = (*cluster_)[i];
  say(Fault::kDiskLost, node.name());
  node.crash(SimNode::Crash::kPower);
  checker_->ledger().lost_disks.insert(node.id());
  node.wipe();
  node.config.options.feature_level_max = wire::kVersionMax;
  node.start();  // under its old name, which is bound to another id
  lost_ = i;
  rescue_ = Rescue::kRemove;
  rescue_call_ = nullptr;
}

// Takes a disk image, and restores it once every other member has persisted a later acknowledgement
// from this node. Any leader must then detect the loss.
void Nemesis::revert_disk(size_t i) {
  if (!copy_) {
    copy_ = {i, (*cluster_)[i].disk_image()};
    return;
  }
  const size_t reverted = copy_->node;
  SimNode& node = (*cluster_)[reverted];
  const raft::Index last = copy_->disk.log.visible().last().index;
  for (size_t k = 0; k < cluster_->size(); ++k) {
    if (k != reverted && (*cluster_)[k].saved_holding(node.id()) <= last) return;
  }
  if (!node.running()) return;
  held_before_ = node.disk_image().log.visible().last().index;
  say(Fault::kDiskReverted, node.name());
  node.crash(SimNode::Crash::kPower);
  checker_->ledger().lost_disks.insert(node.id());
  node.put_back(copy_->disk);
  copy_.reset();
  node.start();
  lost_ = reverted;
  unnoticed_ = true;
  rescue_ = Rescue::kRemove;
  rescue_call_ = nullptr;
}

// Also true if an already pending snapshot has repaired the node.
bool Nemesis::is_noticed(size_t reverted) {
  if ((*cluster_)[reverted].raft().applied_index() >= held_before_) return true;
  const std::optional<size_t> leads = cluster_->leader();
  if (!leads) return false;
  const std::vector<raft::PeerStatus> peers = (*cluster_)[*leads].raft().peers();
  return std::any_of(peers.begin(), peers.end(), [&](const raft::PeerStatus& peer) {
    return peer.id == (*cluster_)[reverted].id() && peer.reverted;
  });
}

// Removes the member with the lost disk and adds its machine as a new member.
bool Nemesis::settle() {
  if (!lost_) return true;
  start(*lost_);
  if (unnoticed_ && !is_noticed(*lost_)) return false;
  unnoticed_ = false;
  if (rescue_call_ && !rescue_call_->outcome) return false;
  if (rescue_call_) {
    const Code code = rescue_call_->outcome->code;
    rescue_call_ = nullptr;
    const bool gone = code == Code::kOk || code == Code::kNotFound;
    if (rescue_ == Rescue::kRemove && gone) {
      rescue_ = Rescue::kAdd;
      SimNode& node = (*cluster_)[*lost_];
      if (checker_->ledger().lost_disks.count(node.id()) != 0) {
        if (node.running()) node.crash(SimNode::Crash::kPower);
        node.wipe();
        node.config.options.feature_level_max = wire::kVersionMax;
      }
    } else if (rescue_ == Rescue::kAdd && cluster_->is_voter(*lost_)) {
      lost_.reset();
      rescue_ = Rescue::kNone;
      return true;
    }
  }
  std::optional<size_t> leads = cluster_->leader();
  if (!leads || (*cluster_)[*leads].paused()) return false;
  start(*lost_);
  say(rescue_ == Rescue::kAdd ? Fault::kReplace : Fault::kRemove, (*cluster_)[*lost_].name());
  rescue_call_ = rescue_ == Rescue::kAdd
                     ? cluster_->add_member(*leads, *lost_)
                     : cluster_->remove_member(*leads, (*cluster_)[*lost_].name());
  return false;
}

void Nemesis::heal() {
  healed_ = true;
  cluster_->network.heal();
  cluster_->network.faults = {};
  for (size_t i = 0; i < cluster_->size(); ++i) {
    SimNode& node = (*cluster_)[i];
    node.disk_faults = {};
    if (node.paused()) node.resume();
    upgrade(i);
    start(i);
  }
}

}  // namespace kvstore::sim
