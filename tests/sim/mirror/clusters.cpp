// Goal: switches, failovers and rejoins cover every keyspace, wherever they are killed.
// Method: each keyspace is a real state machine, and kv/mirror/sites.hpp decides.  A command is a
// list of steps, between which anything may happen.  README.md lists the checks.
#include <algorithm>
#include <functional>
#include <list>
#include <set>

#include <fmt/format.h>

#include "kv/mirror/sites.hpp"
#include "sim/mirror/store.hpp"

namespace kvstore::sim::lineage {
namespace {

using StorePtr = std::shared_ptr<Store>;

struct Cluster {
  struct Keyspace {
    std::string origin;
    StorePtr store;
  };
  struct Catalog {
    std::map<std::string, Keyspace> keyspaces;
    std::vector<uint32_t> deletions = {};

    void remove_with_copies(const std::string& name) {
      deletions.push_back(kv::deletion_mark(name, keyspaces.at(name).store->side().cluster_id));
      keyspaces.erase(name);
    }
  };

  kv::Site view() const {
    kv::Site site{home->side(), home->machine().catalog()->version, {}, catalog.deletions};
    for (const auto& [name, keyspace] : catalog.keyspaces) {
      const MirrorSide side = keyspace.store->side();
      site.keyspaces.push_back({name, side.cluster_id, keyspace.origin, "", side});
    }
    return site;
  }
  Store& operator[](const std::string& name) const { return *catalog.keyspaces.at(name).store; }
  bool takes_writes() const {
    return home->side().is_primary() || std::ranges::any_of(catalog.keyspaces, [](const auto& one) {
             return one.second.store->side().is_primary();
           });
  }

  StorePtr home;
  Catalog catalog = {};
};

// Returns true if it has further steps.
using Command = std::function<bool()>;

class ClusterSchedule {
 public:
  explicit ClusterSchedule(const RunOptions& options) : options_(options), world_(options.seed) {}

  RunResult run() {
    for (uint64_t count = world_.chance(70) ? 2 : 3; clusters_.size() < count;) add_cluster();
    const bool has_failover = world_.chance(50);
    for (uint64_t left = world_.between(40, 160); left != 0 && result_.good(); left--) {
      act(has_failover && !has_failed_over_);
      require(has_failed_over_ || std::ranges::count_if(clusters_, &Cluster::takes_writes) <= 1,
              "at most one site takes writes");
    }
    commands_.clear();
    if (result_.good()) settle();
    result_.plan = fmt::format("{} whole clusters", clusters_.size());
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
    const auto text = [](const MirrorSide& side) {
      return fmt::format("{} {} peer={} revision={}", side.cluster_id,
                         names_of(side.role)[static_cast<size_t>(side.role)], side.peer.id,
                         side.head.revision);
    };
    for (const Cluster& cluster : clusters_) {
      const kv::Site site = cluster.view();
      line += "\n    " + text(site.home);
      for (const kv::SiteKeyspace& one : site.keyspaces)
        line += fmt::format("\n      {} ({}): {}", one.name, one.origin, text(*one.status));
    }
    options_.trace(line);
  }

  StorePtr new_store(bool is_copy) {
    auto store = std::make_shared<Store>(fmt::format("c{}", ++ids_), test::MemoryData(), &world_);
    store->run(kv::RaiseLevel{kv::kFeatureLevelMax});
    store->is_copy = is_copy;
    return store;
  }

  void add_cluster() {
    Cluster& cluster = clusters_.emplace_back(new_store(false));
    if (clusters_.size() == 1) return;
    Store& source = *clusters_.front().home;
    KVS_ASSERT(cluster.home->follow(source, /*force=*/false, /*is_whole=*/true) &&
               cluster.home->copy_from(source));
  }

  template <typename List>
  auto pick(List& list) {
    return std::next(list.begin(), static_cast<ptrdiff_t>(world_.below(list.size())));
  }

  void act(bool allows_failover) {
    Cluster &cluster = *pick(clusters_), &other = *pick(clusters_);
    const uint64_t dice = world_.below(100);
    if (dice < 50 && !commands_.empty()) {
      const auto command = pick(commands_);
      if (dice < 2 || !(*command)()) commands_.erase(command);
    } else if (dice < 62) {
      write(cluster);
    } else if (dice < 74) {
      change_keyspace(cluster, std::string(1, static_cast<char>('a' + world_.below(3))));
    } else if (dice < 76) {
      // An operator does not promote a cluster while a switch runs.
      if (allows_failover && !cluster.home->side().is_primary()) commands_ = {promotion(cluster)};
    } else if (&cluster != &other && dice < 86) {
      if (Command command = switch_over(cluster, other)) commands_.push_back(std::move(command));
    } else if (&cluster != &other) {
      mirror(cluster, other);
    }
  }

  // ---- Clients

  void write(Cluster& cluster) {
    Cluster::Keyspace keyspace{"", cluster.home};
    if (!cluster.catalog.keyspaces.empty() && world_.chance(80))
      keyspace = pick(cluster.catalog.keyspaces)->second;
    if (keyspace.store->is_copy && keyspace.store->side().version == 0) return;  // as the gate does
    kv::Txn txn;
    const std::string key = std::to_string(++result_.operations);
    txn.then_ops.emplace_back().range.key = key;
    if (keyspace.store->run(txn).code != Code::kOk) return;
    result_.acknowledged++;
    unsaved_[key] = keyspace.origin;
  }

  // Returns the entry that the leader would propose now.  It returns true if it takes effect.
  static std::function<bool()> proposal(Cluster& cluster, Cluster::Catalog next) {
    const kv::StateMachine& machine = cluster.home->machine();
    const kv::CatalogChange change{machine.catalog()->version,
                                   kv::catalog_stamp(0, *machine.mirror(), machine.feature_level()),
                                   "catalog"};
    return [&cluster, change, next = std::move(next)] {
      if (cluster.home->run(change).code != Code::kOk) return false;
      cluster.catalog = next;
      return true;
    };
  }

  void change_keyspace(Cluster& cluster, const std::string& name) {
    if (!cluster.home->side().check_catalog_writable().ok()) return;
    Cluster::Catalog next = cluster.catalog;
    const std::string gone = next.keyspaces.contains(name) ? next.keyspaces[name].origin : "";
    // As after a start from old disks, the keyspace and its writes vanish without a deletion.
    const bool is_lost = !gone.empty() && world_.chance(10);
    if (gone.empty()) {
      StorePtr store = new_store(false);
      next.keyspaces[name] = {store->side().cluster_id, store};
    } else if (is_lost) {
      next.keyspaces.erase(name);
    } else {
      next.remove_with_copies(name);
    }
    commands_.emplace_back([=, this, commit = proposal(cluster, next)] {
      if (commit() && !gone.empty()) (is_lost ? lost_ : deleted_).insert(gone);
      return false;
    });
  }

  // ---- The mirror

  static void copy(Store& source, Store& standby) {
    if (const auto step = kv::update_step(source.side(), standby.side())) standby.take(*step);
    standby.copy_from(source);
  }

  static void mirror_pair(Store& from, Store& to) {
    using enum kv::Pairing::Action;
    const auto [action, is_reversed] = kv::pair_sides(from.side(), to.side(), {}, /*force=*/false);
    Store &source = is_reversed ? to : from, &target = is_reversed ? from : to;
    const MirrorSide its = source.side(), own = target.side();
    if (const auto step = kv::fence_step(its, own); action == kFence && step) target.take(*step);
    if (action == kReverse) target.take(kv::reverse_step(its, own));
    if (its.role == MirrorRole::kCopying) return;
    if (action == kMove || (action == kStart && target.is_copy && kv::is_empty_copy(own)))
      target.follow(source, /*force=*/false, own.is_whole);
    if (action == kContinue) copy(source, target);
  }

  // Returns the change of the standby's catalog, or null.
  std::function<bool()> catalog_change(const Cluster& source, Cluster& standby) {
    const kv::Site listed = source.view(), copied = standby.view();
    if (!kv::copies_catalog(listed.home, copied.home)) return nullptr;
    const kv::CatalogPlan plan = kv::plan_catalog(listed, copied, /*force=*/false);
    Cluster::Catalog next = standby.catalog;
    for (const std::string& name : plan.deleted) {
      require(deleted_.contains(copied.find(name)->origin) || standby[name].keys().empty(),
              "a mirror deletes only the keyspaces that a client has deleted", name);
      next.remove_with_copies(name);
    }
    for (const kv::SiteKeyspace* original : plan.put) {
      Cluster::Keyspace& keyspace = next.keyspaces[original->name];
      keyspace = {original->origin, keyspace.store ? keyspace.store : new_store(true)};
    }
    if (plan.deleted.empty() && plan.put.empty()) return nullptr;
    return proposal(standby, next);
  }

  void mirror(Cluster& from, Cluster& to, bool is_quick = false) {
    mirror_pair(*from.home, *to.home);
    const bool is_reversed = kv::is_source_of(to.home->side(), from.home->side());
    Cluster &source = is_reversed ? to : from, &target = is_reversed ? from : to;
    if (const auto commit = catalog_change(source, target);
        commit && (is_quick || world_.chance(70))) {
      commit();
    } else if (commit) {
      commands_.emplace_back([commit] { return commit() && false; });
    }
    fence(from, to);
    fence(to, from);
    const kv::Site listed = source.view(), copied = target.view();
    for (const kv::SiteKeyspace& keyspace : listed.keyspaces) {
      if (!kv::is_source_of(listed.home, copied.home) || copied.partner_of(keyspace) == nullptr)
        continue;
      for (uint64_t n = is_quick ? 2 : world_.below(4); n != 0; n--)
        mirror_pair(source[keyspace.name], target[keyspace.name]);
    }
    say(fmt::format("mirror {} to {}", listed.home.address, copied.home.address));
  }

  void fence(const Cluster& successor, Cluster& former) {
    const kv::Site own = former.view();
    for (const kv::SiteKeyspace& keyspace : own.keyspaces) {
      if (kv::stops_all_keyspaces(own.home) && keyspace.status->is_primary())
        former[keyspace.name].take(kv::site_fence_step(successor.view(), own, keyspace));
    }
    require(own.home.role != MirrorRole::kFenced || !former.takes_writes(),
            "a mirror stops every keyspace of an old primary", own.home.address);
  }

  // ---- Commands

  using Pairs = std::vector<std::pair<StorePtr, StorePtr>>;

  static bool can_switch(const MirrorSide& from, const MirrorSide& to) {
    if (to.promotion == Promotion::kSwitch && to.has_peer(from)) return true;
    return to.role == MirrorRole::kStandby && to.has_peer(from) && kv::can_continue(from, to) &&
           (from.is_primary() || (from.role == MirrorRole::kDemoted && from.has_peer(to)));
  }

  // Returns null after a refusal.
  Command switch_over(Cluster& from, Cluster& to) {
    if (has_failed_over_ || !can_switch(from.home->side(), to.home->side())) return nullptr;
    if (const auto commit = catalog_change(from, to)) commit();
    const kv::Site listed = from.view(), copied = to.view();
    const bool has_moved = copied.home.is_primary();
    if (!has_moved && !kv::plan_catalog(listed, copied, /*force=*/false).own.empty())
      return nullptr;
    Pairs pairs{{from.home, to.home}};
    for (const kv::SiteKeyspace& keyspace : listed.keyspaces) {
      const kv::SiteKeyspace* partner = copied.partner_of(keyspace);
      if (has_moved &&
          (partner == nullptr || (partner->status->is_primary() && keyspace.status->follows())))
        continue;
      if (partner == nullptr || !can_switch(*keyspace.status, *partner->status)) return nullptr;
      pairs.emplace_back(from.catalog.keyspaces.at(keyspace.name).store,
                         to.catalog.keyspaces.at(keyspace.name).store);
    }
    // The operator runs one switch at a time, and repeats only the last one.
    if (has_moved && std::ranges::any_of(clusters_, [&](const Cluster& one) {
          return one.home->side().epoch > copied.home.epoch;
        }))
      return nullptr;
    return [=, this, &from, &to, number = ++switches_] {
      return number == switches_ &&
             switch_step(from, to, pairs, listed.catalog_version, copied.catalog_version);
    };
  }

  bool switch_step(Cluster& from, Cluster& to, const Pairs& pairs, uint64_t catalog_version,
                   uint64_t copied_version) {
    using enum kv::SwitchStage::Action;
    std::list<MirrorSide> sides;
    std::vector<kv::SwitchPair> statuses;
    for (const auto& [first, second] : pairs)
      statuses.push_back({sides.emplace_back(first->side()), sides.emplace_back(second->side())});
    const std::optional<kv::SwitchStage> stage = kv::next_switch_stage(statuses);
    if (!stage) return check_switched(from, to, pairs);
    const size_t i = *pick(stage->pairs);
    const auto& [source, target] = pairs[i];
    const auto& [its, own] = statuses[i];
    kv::DemoteStep demotion = kv::demote_step(own, its);
    if (demotion.is_whole) demotion.catalog_version = catalog_version;
    const bool is_done = stage->action == kDemote ? source->take(demotion)
                         : stage->action == kPromote
                             ? target->take(kv::switch_promotion(statuses[i], copied_version))
                         : stage->action == kReverse ? source->take(kv::reverse_step(own, its))
                                                     : target->copy_from(*source).has_value();
    say(fmt::format("switch {} to {}: action {}", its.address, own.address,
                    static_cast<int>(stage->action)));
    return is_done;
  }

  bool check_switched(const Cluster& from, const Cluster& to, const Pairs& pairs) {
    result_.coverage.count(Fault::kSwitch);
    require(!from.takes_writes(), "a switch covers every keyspace");
    for (const kv::SiteKeyspace& keyspace : to.view().keyspaces)
      require(keyspace.status->is_primary(), "a switch covers every keyspace", keyspace.name);
    require(pairs.front().second->side().is_primary(), "a switch covers every keyspace");
    check_kept(to, "a switch loses nothing");
    return false;
  }

  Command promotion(Cluster& cluster) {
    has_failed_over_ = true;
    result_.coverage.count(Fault::kFailover);
    cluster.home->take(kv::PromoteStep{cluster.home->side().version, Promotion::kFailover});
    heir_ = &cluster;
    say("promote " + cluster.home->side().address);
    return [this, &cluster] { return promotion_step(cluster); };
  }

  bool promotion_step(Cluster& cluster) {
    const kv::Site site = cluster.view();
    const kv::Strings without = kv::unready_keyspaces(site, Promotion::kFailover);
    for (const auto& [name, id, origin, settings, status] : site.keyspaces) {
      if (status->is_primary() || std::ranges::count(without, name) != 0) continue;
      require(cluster[name].take(kv::PromoteStep{status->version, Promotion::kFailover}),
              "a promotion covers every keyspace that it does not name", name);
      return true;
    }
    return false;
  }

  void save(Store& store) {
    for (const auto& [key, revision] : store.keys()) unsaved_.erase(key);
  }

  void rejoin_pair(Store& primary, Store& former, bool is_whole) {
    const auto plan = [&] {
      return kv::plan_rejoin(primary.side(), former.side(), /*force=*/true);
    };
    if (plan().objection == kv::Rejoin::Objection::kDone) return;
    if (const auto step = plan().promotion) primary.take(*step);
    if (const auto step = kv::fence_step(primary.side(), former.side())) former.take(*step);
    const uint64_t shared = kv::shared_revision(primary.side(), former.side());
    for (const auto& [key, revision] : former.keys()) {
      if (revision > shared) unsaved_.erase(key);
    }
    require(former.follow(primary, plan().replaces, is_whole), "a rejoin always works",
            former.side().address);
  }

  void rejoin(Cluster& primary, Cluster& former) {
    const kv::Site listed = primary.view();
    for (const kv::SiteKeyspace& keyspace : former.view().keyspaces) {
      if (kv::is_empty_copy(*keyspace.status) && listed.partner_of(keyspace) != nullptr) continue;
      if (kv::rejoin_partner(listed, keyspace) != nullptr) {
        rejoin_pair(primary[keyspace.name], former[keyspace.name], /*is_whole=*/false);
      } else {
        save(former[keyspace.name]);
        former.catalog.keyspaces.erase(keyspace.name);
      }
    }
    rejoin_pair(*primary.home, *former.home, /*is_whole=*/true);
    result_.coverage.count(Fault::kRejoin);
    say("rejoin " + former.home->side().address);
  }

  // ---- The end

  void check_kept(const Cluster& primary, const char* invariant) {
    std::map<std::string, Keys> kept{{"", primary.home->keys()}};
    for (const auto& [name, keyspace] : primary.catalog.keyspaces)
      kept[keyspace.origin] = keyspace.store->keys();
    for (const auto& [key, origin] : unsaved_)
      require(deleted_.contains(origin) || lost_.contains(origin) || kept[origin].contains(key),
              invariant, key);
  }

  // Runs the mirrors between all sites, and repeats an interrupted switch.
  void connect_all() {
    for (int round = 0; round < 3; round++) {
      for (Cluster& from : clusters_) {
        for (Cluster& to : clusters_) {
          if (&from == &to) continue;
          const bool is_due = !from.home->side().is_primary();
          for (const Command step = is_due ? switch_over(from, to) : nullptr; step && step();) {
          }
          mirror(from, to, /*is_quick=*/true);
        }
      }
    }
  }

  void settle() {
    connect_all();
    const auto primary = std::ranges::find_if(clusters_, [this](const Cluster& one) {
      return heir_ != nullptr ? &one == heir_ : one.home->side().is_primary();
    });
    require(
        primary != clusters_.end() && std::ranges::count_if(clusters_, &Cluster::takes_writes) == 1,
        "the mirrors leave one primary");
    if (!result_.good()) return;
    if (has_failed_over_) {
      while (promotion_step(*primary) && result_.good()) {
      }
      // The operator deletes the keyspaces whose source is not the old primary any more.
      for (const std::string& name : kv::unready_keyspaces(primary->view(), Promotion::kFailover))
        primary->catalog.keyspaces.erase(name);
    }
    for (Cluster& other : clusters_) {
      // A standby that has missed a switch and a deletion keeps the keyspace too.
      if (&other != &*primary && (has_failed_over_ || clusters_.size() > 2 || !lost_.empty()))
        rejoin(*primary, other);
    }
    connect_all();
    check_kept(*primary, "every lost write of every keyspace is in a file");
    for (const Cluster& other : clusters_) {
      const auto contents = [](const auto& one) {
        return std::tuple(one.first, one.second.origin, one.second.store->keys());
      };
      require(std::ranges::equal(other.catalog.keyspaces, primary->catalog.keyspaces, {}, contents,
                                 contents),
              "all standbys have all keyspaces", other.home->side().address);
    }
  }

  const RunOptions& options_;
  World world_;
  RunResult result_;
  std::list<Cluster> clusters_;
  std::list<Command> commands_;  // that have begun
  uint64_t ids_ = 0, switches_ = 0;
  bool has_failed_over_ = false;
  Cluster* heir_ = nullptr;
  std::map<std::string, std::string> unsaved_;  // acknowledged writes, with their keyspace's origin
  std::set<std::string> deleted_;               // by a client
  std::set<std::string> lost_;
};

}  // namespace

RunResult run_clusters(const RunOptions& options) {
  return ClusterSchedule(options).run();
}

}  // namespace kvstore::sim::lineage
