#include "support/sim/sim_journal.hpp"

#include <utility>
#include <vector>

#include <fmt/format.h>

namespace kvstore::sim {

// ---- Disks

Status SimJournal::Log::write(const raft::LogWrite& write, bool syncs) {
  if (!owner->has_power_) return owner->use_power();
  raft::LogWrite copy = write;
  copy.must_sync = syncs;
  disk.write(std::move(copy));
  Status powered = owner->use_power();
  if (powered.ok()) disk.persist();
  return powered;
}

Status SimJournal::Log::compact(raft::LogId upto) {
  Status synced = write({}, /*syncs=*/true);
  if (synced.ok()) disk.compact(upto.index);
  return synced;
}

Result<node::WritableLog::Extent> SimJournal::Log::extent() const {
  return Extent{disk.visible().base, disk.visible().last(), disk.visible().hard_state};
}

// A plugin may keep unsynced writes in its own memory, so a killed process can lose them too.
void SimJournal::Log::crash(SimNode::Crash how) {
  World& world = *owner->world_;
  if (how == SimNode::Crash::kProcess && owner->has_power_ && world.chance(50)) {
    disk.kill();
  } else {
    disk.crash(world.below(disk.unsynced() + 1), world.below(4));
  }
  replica = nullptr;
  is_torn = is_torn || !owner->has_power_;
}

Status SimJournal::use_power() {
  if (has_power_ && writes_until_power_cut != 0 && --writes_until_power_cut == 0) {
    has_power_ = false;
    host_->later(0, [this] { host_->crash(SimNode::Crash::kPower); });
  }
  return has_power_ ? Status() : Status(Code::kIo, "the power has failed");
}

// ---- Starting and stopping

SimJournal::SimJournal(World* world, SimNode* host) : world_(world), host_(host) {}

void SimJournal::start() {
  has_power_ = true;
  journal_.emplace(&file_, node::Journal::Limits{world_->between(20, 200), world_->below(4'000)});
  for (const raft::Entry& record : file_.disk.visible().entries) {
    if (Status s = journal_->restore(record); !s.ok()) on_violation(s.message());
  }
  (void)journal_->start();
}

void SimJournal::crash(SimNode::Crash how) {
  journal_.reset();
  file_.crash(how);
  for (auto& [id, log] : logs_) log.crash(how);
}

Status SimJournal::start_replica(SimNode* replica, const node::TopologyPtr& topology) {
  const auto [found, is_new] = logs_.try_emplace(replica->id(), this);
  Log& log = found->second;
  if (is_new) log.disk = replica->log_;
  if (Status s = journal_->check(replica->id(), log); !s.ok()) on_violation(s.message());
  if (Status s = journal_->attach(replica->id(), &log); !s.ok()) {
    if (has_power_) on_violation(s.message());
    return s;
  }
  if (!std::exchange(log.is_torn, false)) compare(*replica, log);
  log.replica = replica;
  replica->journal_ = this;
  replica->log_ = log.disk;
  replica->start(topology);
  log.disk = replica->log_;  // recovery may have reset it
  return Status();
}

void SimJournal::compare(const SimNode& replica, const Log& log) {
  const auto describe = [](const raft::testing::DurableLog& of) {
    return fmt::format("term={} vote={} last={}.{}", of.hard_state.term.value,
                       of.hard_state.voted_for.value, of.last().term.value, of.last().index.value);
  };
  const std::string found = describe(log.disk.durable());
  const std::string promised = describe(replica.log_.durable());
  if (found == promised) return;
  on_violation(fmt::format("replica {} has {} instead of {}", replica.id().value, found, promised));
}

void SimJournal::erase(raft::NodeId replica) {
  const auto found = logs_.find(replica);
  if (found == logs_.end()) return;
  if (found->second.replica != nullptr) (void)journal_->detach(replica);
  logs_.erase(found);
}

void SimJournal::drop_deleted(const node::Catalog& catalog) {
  journal_->drop_absent([&](raft::NodeId id) { return catalog.has_dropped(id); });
}

// ---- Writing

void SimJournal::write_round(SimNode* replica) {
  if (!has_power_) return;
  std::vector<node::Journal::Write> writes;
  for (const auto& [id, log] : logs_) {
    if (log.replica != nullptr && !log.replica->log_.idle() &&
        (log.replica == replica || world_->chance(90)))
      writes.push_back({id, log.replica->log_.oldest_queued()});
  }
  (void)journal_->write(writes, [this](const node::Journal::Write& durable) {
    SimNode& told = *logs_.at(durable.replica).replica;
    told.report_persisted(told.log_.persist(1));
  });
}

bool SimJournal::drain(SimNode* replica) {
  while (has_power_ && !replica->log_.idle()) write_round(replica);
  return has_power_;
}

bool SimJournal::compact(SimNode* replica, raft::LogId upto) {
  return drain(replica) && logs_.at(replica->id()).compact(upto).ok();
}

bool SimJournal::reset(SimNode* replica, raft::LogId base) {
  if (!drain(replica) || !journal_->settle(replica->id()).ok()) return false;
  logs_.at(replica->id()).disk.reset(base);
  return true;
}

}  // namespace kvstore::sim
