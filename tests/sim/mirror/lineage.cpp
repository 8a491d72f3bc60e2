// Goal: whatever happens to up to four sites, one rejoin leaves one primary and loses no write.
// Method: each site is a real state machine, and the product's own functions pair them.  Every
// write has a key of its own, so the checks need no lineage.  README.md lists them.
#include <map>
#include <memory>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "kv/mirror/event_log.hpp"
#include "sim/mirror/store.hpp"

namespace kvstore::sim::lineage {
namespace {

class Schedule {
 public:
  explicit Schedule(const RunOptions& options)
      : options_(options), world_(options.seed), is_old_(options.seed % 5 == 0) {}

  RunResult run() {
    for (uint64_t count = world_.between(2, 4); sites_.size() < count;) add_site();
    // Schedules with few disasters show that the mirrors alone stop an old primary.
    const uint64_t disasters_max = world_.chance(40) ? 1 : 8;
    for (uint64_t left = world_.between(20, 120); left != 0 && result_.good(); left--)
      act(disasters_ < disasters_max);
    if (result_.good()) settle();
    result_.plan = fmt::format("{} sites{}", sites_.size(), is_old_ ? ", upgraded" : "");
    return result_;
  }

 private:
  void require(bool holds, const char* invariant, const std::string& what = "") {
    if (holds || !result_.good()) return;
    result_.invariant = invariant;
    result_.what = what;
    say(invariant);
  }

  void say(std::string line) {
    if (!options_.trace) return;
    for (const auto& site : sites_) {
      const MirrorSide side = site->side();
      line += fmt::format("\n    {} {} peer={} revision={}:", side.cluster_id,
                          names_of(side.role)[static_cast<size_t>(side.role)], side.peer.id,
                          side.head.revision);
      for (const kv::Timeline& one : side.lineage)
        line +=
            fmt::format(" {}.{}({} {})", one.cluster_id, one.epoch,
                        names_of(one.cause)[static_cast<size_t>(one.cause)], one.parent_revision);
    }
    options_.trace(line);
  }

  std::unique_ptr<Store> new_site(test::MemoryData data) {
    return std::make_unique<Store>(fmt::format("s{}", ++ids_), std::move(data), &world_);
  }

  void add_site() {
    Store& site = *sites_.emplace_back(new_site({}));
    site.run(kv::RaiseLevel{is_old_ ? kv::kLineageLevel - 1 : kv::kFeatureLevelMax});
    if (sites_.size() == 1) return write(site);
    Store& source = *sites_[world_.below(sites_.size() - 1)];
    KVS_ASSERT(site.follow(source, /*force=*/false) && copy(source, site));
  }

  // A mirror is stopped whenever this does not choose it.
  void act(bool allows_disaster) {
    const size_t slot = world_.below(sites_.size());
    Store& site = *sites_[slot];
    Store& other = *sites_[(slot + world_.between(1, sites_.size() - 1)) % sites_.size()];
    const uint64_t dice = world_.below(100);
    if (!site.is_up || dice < 3) {
      site.restart();
      site.is_up = !site.is_up && world_.chance(30);
    } else if (dice < 35) {
      write(site);
    } else if (dice < 39) {
      backups_.emplace_back(site.side(), site.data());
    } else if (dice < 42) {
      site.run(kv::Compact{site.side().head.revision, kv::kCompactChangesMax});
      site.run(kv::RaiseLevel{kv::kFeatureLevelMax});
    } else if (dice < 46) {
      if (allows_disaster) promote(site, dice == 42 ? Promotion::kDetach : Promotion::kFailover);
    } else if (dice < 48) {
      if (allows_disaster && !backups_.empty()) restore(slot);
    } else if (other.is_up && dice < 51) {
      if (allows_disaster && disasters_ != 0 && !is_old_) rejoin(site, {&other}, world_.chance(70));
    } else if (other.is_up && dice < 72) {
      switch_over(site, other, world_.chance(70) ? 3 : world_.between(1, 2));
    } else if (other.is_up) {
      mirror(site, other);
    }
  }

  void write(Store& site) {
    kv::Txn txn;
    const std::string key = std::to_string(++result_.operations);
    txn.then_ops.emplace_back().range.key = key;
    const kv::CommandResult done = site.run(txn);
    if (done.code != Code::kOk) return;
    result_.acknowledged++;
    unsaved_.insert(key);
    // Only detached copies, and two restores with the same gap, issue the same revisions.
    require(issued_.insert(done.revision).second || is_old_ || has_detached_ || restores_ > 1,
            "no two primaries issue one revision", key);
    observe(site);
  }

  void observe(Store& site) {
    const MirrorSide side = site.side();
    const Keys keys = site.keys();
    const auto check = [&](const std::string& scope) {
      require(states_.try_emplace({scope, side.head.revision}, keys).first->second == keys,
              "a revision names one state", scope);
    };
    check(side.cluster_id);
    if (is_old_) return;
    check(fmt::format("{} at {}", side.lineage.back().cluster_id, side.lineage.back().time_ms));
  }

  bool copy(Store& source, Store& standby) {
    if (const auto step = kv::update_step(source.side(), standby.side()))
      require(standby.take(*step), "a standby accepts the news of its source");
    const std::optional<Fault> done = standby.copy_from(source);
    if (done) result_.coverage.count(*done);
    observe(standby);
    return done.has_value();
  }

  void mirror(Store& from, Store& to) {
    using enum kv::Pairing::Action;
    const auto [action, is_reversed] = kv::pair_sides(from.side(), to.side(), {}, /*force=*/false);
    Store &source = is_reversed ? to : from, &target = is_reversed ? from : to;
    const MirrorSide its = source.side(), own = target.side();
    const Keys before = target.keys();
    if (const auto step = kv::fence_step(its, own); action == kFence && step) {
      require(disasters_ != 0, "only a disaster fences a store");
      require(target.take(*step), "a store can be fenced");
    }
    if (action == kReverse) require(target.take(kv::reverse_step(its, own)), "a switch ends");
    if (action == kMove) require(target.follow(source, /*force=*/false), "a standby can move");
    if (action == kContinue && its.role != MirrorRole::kCopying) copy(source, target);
    say(fmt::format("mirror {} to {}: action {}", its.address, own.address,
                    static_cast<int>(action)));
    require(is_old_ || !own.has_data_of_peer() || std::ranges::includes(target.keys(), before),
            "a mirror discards no write", own.address);
  }

  // Stops after this number of its three steps.
  void switch_over(Store& from, Store& to, uint64_t steps) {
    const MirrorSide its = from.side(), own = to.side();
    const bool resumes = its.role == MirrorRole::kDemoted && its.has_peer(own);
    if (!own.is_standby_of(its) || !(its.is_primary() || resumes) || !kv::can_continue(its, own) ||
        !copy(from, to))
      return;
    bool is_ok = resumes || from.take(kv::demote_step(to.side(), its));
    if (steps > 1) {
      is_ok &=
          to.take(kv::PromoteStep{to.side().version, Promotion::kSwitch, from.side().handover});
      result_.coverage.count(Fault::kSwitch);
    }
    if (steps > 2) is_ok &= from.take(kv::reverse_step(to.side(), from.side()));
    say(fmt::format("switch {} to {}", its.address, own.address));
    require(is_ok && from.keys() == to.keys(), "a switch loses nothing");
  }

  void promote(Store& site, Promotion promotion) {
    if (!site.take(kv::PromoteStep{site.side().version, promotion})) return;
    disasters_++;
    has_detached_ |= promotion == Promotion::kDetach;
    if (promotion == Promotion::kFailover) result_.coverage.count(Fault::kFailover);
    say("promote " + site.side().address);
  }

  // The site loses its disks.
  void restore(size_t slot) {
    for (const auto& [key, revision] : sites_[slot]->keys()) unsaved_.erase(key);
    auto [saved, data] = backups_[world_.below(backups_.size())];
    test::MemoryData::Table& system = data.tables[kv::kTableSystem];
    std::string& record = system[std::string(kv::kMachineKey)];
    kv::MachineRecord machine = kv::decode_machine(record).value();
    machine.revision += kv::kRevisionGap;
    machine.compact(machine.revision, /*watchable=*/false);
    record = kv::encode_machine(machine);
    system.erase(std::string(kv::kMirrorKey));
    system.erase(std::string(kv::kEventBoundsKey));
    system[std::string(kv::kLineageKey)] = kv::encode_lineages(
        kv::restored_mirror_state(saved, saved.cluster_id, saved.head.revision, machine.revision));
    sites_[slot] = new_site(std::move(data));
    for (const auto& site : sites_) {
      for (const auto& [key, revision] : is_old_ ? Keys() : site->keys()) {
        if (!saved_.contains(key)) unsaved_.insert(key);
      }
    }
    disasters_++;
    restores_++;
    result_.coverage.count(Fault::kSiteRestored);
    say("restore " + saved.address);
  }

  // Returns false after a refusal.  Unless it `finishes`, it is interrupted after the fences.
  bool rejoin(Store& primary, std::vector<Store*> formers, bool finishes) {
    using enum kv::Rejoin::Objection;
    const auto plan = [&](Store* former) {
      return kv::plan_rejoin(primary.side(), former->side(), /*force=*/is_old_);
    };
    std::erase_if(formers, [&](Store* former) { return plan(former).objection == kDone; });
    for (Store* former : formers) {
      // The operator may insist on an earlier primary, or on a detached copy.
      if (!std::set{kNone, kSwapped, kDetached}.contains(plan(former).objection)) return false;
    }
    disasters_++;
    for (Store* former : formers) {
      if (const auto step = plan(former).promotion)
        require(primary.take(*step), "the chosen store can be promoted");
      if (const auto step = kv::fence_step(primary.side(), former->side()))
        require(former->take(*step), "a store can be fenced");
      require(!plan(former).promotion, "one promotion is enough");
    }
    for (Store* former : finishes ? formers : std::vector<Store*>()) {
      save_lost_writes(primary, *former);
      require(former->follow(primary, plan(former).replaces), "a fenced store can follow");
      result_.coverage.count(Fault::kRejoin);
    }
    say("rejoin " + primary.side().address);
    return true;
  }

  void save_lost_writes(Store& primary, Store& former) {
    const uint64_t shared = kv::shared_revision(primary.side(), former.side());
    const Keys kept = primary.keys();
    for (const auto& [key, revision] : former.keys()) {
      require(revision > shared || kept.contains(key), "every lost write is in a file", key);
      if (revision <= shared) continue;
      require(is_old_ || !kept.contains(key), "a file has only lost writes", key);
      unsaved_.erase(key);
      saved_.insert(key);
    }
  }

  // Runs a mirror in each direction between all sites, and finishes the interrupted switches.
  void connect_all() {
    for (int round = 0; round < 3; round++) {
      for (const auto& from : sites_) {
        for (const auto& to : sites_) {
          if (from == to) continue;
          if (from->side().role == MirrorRole::kDemoted) switch_over(*from, *to, 3);
          mirror(*from, *to);
        }
      }
    }
  }

  ptrdiff_t primaries() {
    return std::ranges::count_if(sites_,
                                 [](const auto& site) { return site->side().is_primary(); });
  }

  void settle() {
    for (const auto& site : sites_) site->run(kv::RaiseLevel{kv::kFeatureLevelMax});
    const bool needs_no_choice = disasters_ <= 1 && restores_ == 0 && !has_detached_ && !is_old_;
    if (needs_no_choice || world_.chance(50)) connect_all();
    require(!needs_no_choice || primaries() == 1, "mirrors leave one primary after one failover");

    Store& chosen = *sites_[world_.below(sites_.size())];
    if (const MirrorSide side = chosen.side(); side.follows())
      promote(chosen, side.can_take_over() ? Promotion::kFailover : Promotion::kDetach);
    std::vector<Store*> others;
    for (const auto& site : sites_) {
      if (site.get() != &chosen) others.push_back(site.get());
    }
    require(rejoin(chosen, others, /*finishes=*/true), "a rejoin always works");
    require(chosen.side().is_primary() && primaries() == 1, "a rejoin leaves one primary");
    write(chosen);
    connect_all();
    require(chosen.side().is_primary() && primaries() == 1, "the chosen primary stays");
    const Keys kept = chosen.keys();
    for (Store* other : others)
      require(other->keys() == kept, "all standbys catch up", other->side().address);
    for (const std::string& key : unsaved_)
      require(kept.contains(key), "every lost write is in a file", key);
  }

  const RunOptions& options_;
  World world_;
  const bool is_old_;  // the sites begin without lineages, and are upgraded one by one
  RunResult result_;
  std::vector<std::unique_ptr<Store>> sites_;
  std::vector<std::pair<MirrorSide, test::MemoryData>> backups_;
  uint64_t ids_ = 0, disasters_ = 0, restores_ = 0;
  bool has_detached_ = false;
  std::set<uint64_t> issued_;
  std::map<std::pair<std::string, uint64_t>, Keys> states_;  // by site or timeline, and revision
  std::set<std::string> unsaved_, saved_;                    // acknowledged writes
};

}  // namespace
}  // namespace kvstore::sim::lineage

kvstore::sim::RunResult kvstore::sim::run_lineage(const RunOptions& options) {
  RunResult result = lineage::Schedule(options).run();
  if (!result.good()) return result;
  RunResult second = lineage::run_clusters(options);
  second.coverage.add(result.coverage);
  second.operations += result.operations;
  second.acknowledged += result.acknowledged;
  return second;
}
