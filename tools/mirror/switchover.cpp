#include "mirror/switchover.hpp"

#include <algorithm>
#include <map>
#include <thread>

#include <fmt/format.h>

#include "mirror/catalog_copy.hpp"
#include "mirror/cluster_users.hpp"
#include "mirror/etcd_context.hpp"
#include "mirror/etcd_switch.hpp"
#include "mirror/pump.hpp"

namespace kvstore::mirror {
namespace {

// Each round copies what arrived during the previous one, so that little is left for the pause.
constexpr int kCatchUpRounds = 2;
constexpr std::chrono::milliseconds kFirstCopyPause{50};
// While the switch waits for some keyspaces, the others must not fall behind again.
constexpr std::chrono::seconds kCatchUpInterval{3};
// A catalog that changes faster than its copy is stopped after this time and this many changes.
// The pause then includes first copies, so a single new keyspace must not cause that.
constexpr std::chrono::seconds kOvertakenAfter{5};
constexpr uint64_t kOvertakingChanges = 4;
// After a crash, the next mirror begins only once the previous one has been silent.
constexpr uint64_t kMirrorRestartMs = 20'000;

Failure check_switch(const Side& from, const Side& to) {
  const kv::MirrorStatus& source = from.status();
  if (Failure failed = check_no_failover(from, to)) return failed;
  if (!to.follows(from) && std::ranges::count(to.status().peer.upstream, source.cluster_id) != 0 &&
      to.status().follows()) {
    return refusal(fmt::format("{} is not a standby of {} itself: switch to {} first", to.address(),
                               from.address(), to.status().peer.address));
  }
  if (!to.follows(from)) {
    return refusal(fmt::format("{} is not a standby of {}: {}", to.address(), from.address(),
                               from.follows(to) ? "it is its source, so exchange --from and --to"
                                                : "see 'mirror status'"));
  }
  if (to.status().report.has_diverged || !kv::can_continue(from.status(), to.status()))
    return refusal("the source has lost changes that the standby has: see 'mirror status'");
  if (to.status().role == kv::MirrorRole::kCopying)
    return refusal("the first copy is not complete: let 'mirror run' finish it");
  if (!to.status().peer.prefixes.empty())
    return refusal(
        "a copy of prefixes cannot replace its source: stop their writers, and use 'mirror promote "
        "--detach'");
  if (!source.is_primary() && !(source.role == kv::MirrorRole::kDemoted && from.has_peer(to)))
    return refusal(
        fmt::format("{} is not the primary: see {}{}", from.address(), source.peer.address,
                    source.follows() && !from.options().client.keyspace.empty()
                        ? ". To end that copy, run 'mirror promote --detach' here, with --keyspace"
                        : ""));
  return std::nullopt;
}

// Finds every reason for a refusal while the source still works, and leaves little to copy.
Failure prepare(Side& from, Side& to) {
  Failure failed = check_permission(to);
  if (!failed) failed = check_permission(from);
  // A running mirror would put its own address back, and that would interrupt the copy below.
  kv::MirrorSide source = from.status();
  source.address = to.status().peer.address;
  if (const auto step = kv::update_step(source, to.status()); step && !failed)
    failed = to.take(*step);
  for (int round = 0; round < kCatchUpRounds && !failed; round++)
    failed = catch_up(from.source(), to);
  return failed ? failed : check_can_write(from, to);
}

void warn_of_auth(const Side& from, const Side& to, const Log& log) {
  if (from.status().auth_on == to.status().auth_on) return;
  const bool secures = to.status().auth_on;
  log(fmt::format("Warning: auth is on in {}, but anyone can read the keys in {}.",
                  (secures ? to : from).address(), (secures ? from : to).address()));
}

// A keyspace must not leave the other keyspaces of a whole standby behind.
Failure check_separable(Side& from, Side& to) {
  const client::Result<Site> target = open_cluster_of(to);
  if (!target || !target->home().status().is_whole) return std::nullopt;
  const client::Result<Site> source = open_cluster_of(from);
  if (!source || !target->home().follows(source->home()) || source->names().empty())
    return std::nullopt;
  return inseparable("switch");
}

bool is_outdated(Site& site) {
  const uint64_t version = site.view().catalog_version;
  return !site.refresh() && site.view().catalog_version != version;
}

class Switch {
 public:
  Switch(Sites& sites, std::chrono::milliseconds patience, const Log& log)
      : sites_(sites),
        from_(sites.from.home()),
        to_(sites.to.home()),
        patience_(patience),
        log_(log) {}

  Failure run();
  void warn_of_rules() const;

 private:
  struct Pair {
    std::string name;  // empty for the first one
    Side &from, &to;
  };
  struct Listing {
    kv::Site site;
    Clock::time_point time;
  };

  bool has_moved() const { return to_.has_left(from_, kv::Promotion::kSwitch); }
  bool is_cluster() const { return sites_.from.is_cluster() && sites_.to.is_cluster(); }
  // The status may be newer than the list from which the pairs were made.
  uint64_t listed_version(const Site& site) const {
    return is_cluster() ? site.listed_version() : site.home().status().catalog_version;
  }
  bool is_overtaken();
  Failure stop_catalog();
  Failure attempt();
  Failure check(Side& from, Side& to);
  Failure pair_keyspaces();
  Failure check_keyspaces();
  Failure await_first_copies(const kv::Strings& names) const;
  Failure take_stages();
  Failure take(kv::SwitchStage::Action action, const Pair& pair);
  Failure demote(const Pair& pair, uint64_t catalog_version);

  Sites& sites_;
  Side &from_, &to_;
  const std::chrono::milliseconds patience_;
  Clock::time_point deadline_;
  const Log& log_;
  std::vector<Pair> pairs_;
  std::optional<Listing> listing_;  // of the source, after an earlier attempt
  std::mutex mutex_;
  std::map<std::string, std::optional<Clock::time_point>> caught_up_;  // by the source's cluster id
};

Failure Switch::run() {
  for (bool is_first = true;; is_first = false) {
    Failure failed = attempt();
    if (!failed) return failed;
    // The first attempt has the slow checks, which must not use up the time for the others.
    if (is_first) deadline_ = Clock::now() + patience_;
    const bool is_late = Clock::now() >= deadline_;
    // The nodes learn of a creation or a deletion one after another.
    const bool is_unsettled =
        failed->code == "keyspace_not_found" && !pairs_.empty() && is_cluster();
    if (failed->code == "mirror_changed") {
      if (is_late && from_.status().is_primary() && !sites_.from.names().empty())
        return refusal("the keyspaces of the source keep changing: try again when they do not");
    } else if ((failed->code == "waiting" || is_unsettled) && !is_late) {
      std::this_thread::sleep_for(kFirstCopyPause);
    } else if (pairs_.empty() || is_late || !(is_outdated(sites_.to) || is_outdated(sites_.from))) {
      // A deletion also causes other errors, but then a catalog has changed.
      return failed;
    }
    if (is_overtaken() && (failed = stop_catalog())) return failed;
  }
}

// Returns true if only the newest keyspaces are unchecked, but there are always new ones.
bool Switch::is_overtaken() {
  const kv::Site& listed = sites_.from.view();
  if (!is_cluster() || !listed.home.is_primary() || !to_.status().is_whole ||
      !to_.status().has_running_mirror())
    return false;
  if (listing_ && (Clock::now() < listing_->time + kOvertakenAfter ||
                   listed.catalog_version < listing_->site.catalog_version + kOvertakingChanges))
    return false;
  const std::optional<Listing> earlier = std::exchange(listing_, Listing{listed, Clock::now()});
  return earlier && caught_up_[listed.home.cluster_id] &&
         std::ranges::all_of(listed.keyspaces, [&](const kv::SiteKeyspace& keyspace) {
           return earlier->site.partner_of(keyspace) == nullptr || caught_up_[keyspace.cluster_id];
         });
}

// Demotes `default`, so that the next attempt finds the final catalog.
Failure Switch::stop_catalog() {
  deadline_ = Clock::now() + patience_;
  for (;;) {
    Failure failed = from_.refresh();
    if (failed || !from_.status().is_primary()) return failed;
    failed = demote({"", from_, to_}, from_.status().catalog_version);
    if (!failed || failed->code != "mirror_changed") return failed;
    if (Clock::now() >= deadline_) return failed;
  }
}

Failure Switch::attempt() {
  pairs_.clear();
  if (Failure failed = refresh_both(to_, from_)) return failed;
  if (from_.options().is_etcd) {
    Failure failed = has_moved() ? Failure() : check_switch(from_, to_);
    if (!failed && !has_moved()) failed = switch_etcd(from_, to_, patience_, log_);
    if (failed || (failed = refresh_both(to_, from_))) return failed;
    return finish_etcd_switch(from_, to_);
  }
  Failure failed;
  if (!is_cluster() && from_.status().is_primary() && to_.follows(from_)) {
    failed = check_separable(from_, to_);
    if (!failed) failed = catch_up_users(from_, to_);
  }
  if (failed || (failed = check(from_, to_))) return failed;
  pairs_.push_back({"", from_, to_});
  if (is_cluster() && (failed = pair_keyspaces())) return failed;
  return take_stages();
}

// Only a keyspace that is new since the last attempt needs the slow checks.  An attempt must be
// quick to fit between two changes of a busy catalog.
Failure Switch::check(Side& from, Side& to) {
  if (to.has_left(from, kv::Promotion::kSwitch)) return std::nullopt;
  if (Failure failed = check_switch(from, to)) return failed;
  std::unique_lock lock(mutex_);
  std::optional<Clock::time_point>& caught_up = caught_up_[from.status().cluster_id];
  lock.unlock();
  if (caught_up && Clock::now() < *caught_up + kCatchUpInterval) return std::nullopt;
  Failure failed = caught_up ? catch_up(from.source(), to) : check_encryption(from, to);
  if (!failed && !caught_up && from.status().is_primary()) failed = prepare(from, to);
  if (!failed) caught_up = Clock::now();
  return failed;
}

Failure Switch::await_first_copies(const kv::Strings& names) const {
  if (names.empty()) return std::nullopt;
  const kv::MirrorSide& standby = to_.status();
  const bool has_mirror = standby.is_whole && !standby.report.mirror.empty() &&
                          standby.report_age_ms < kMirrorRestartMs;
  const std::string lack =
      fmt::format("{} has no complete copy of {}", to_.address(), keyspaces_text(names));
  if (has_mirror) return waiting(lack + " yet: see 'mirror status'");
  return refusal(lack + (to_.status().is_whole ? ": let 'mirror run' finish it"
                                               : ": start 'mirror run' without --keyspace, or pass "
                                                 "--keyspace default to switch only that"));
}

Failure Switch::pair_keyspaces() {
  Site &source = sites_.from, &target = sites_.to;
  Failure failed = target.refresh();
  if (failed || (failed = source.refresh())) return failed;
  if (to_.follows(from_)) {
    if (!can_be_whole(source, target)) {
      if (source.names().empty()) return std::nullopt;
      return refusal(
          fmt::format("below feature level {}, each keyspace switches alone: pass --keyspace for "
                      "'default' and for {}",
                      kv::kWholeStandbyLevel, keyspaces_text(source.names())));
    }
    if (!to_.status().is_whole && (failed = await_first_copies(missing_keyspaces(source, target))))
      return failed;
    failed = copy_catalog(source, target, /*force=*/false, log_);
    // Keyspaces that only the target has are no reason to keep a plain pair from switching.
    if (failed && failed->code == "own_keyspaces" && !to_.status().is_whole &&
        source.names().empty())
      return std::nullopt;
    if (failed && failed->code != "mirror_changed") return failed;
    if (Failure unread = target.refresh()) return unread;
    for (const kv::SiteKeyspace& copy : target.view().keyspaces) {
      if (source.view().partner_of(copy) == nullptr) failed = roles_changed();
    }
  } else if (!to_.status().is_whole) {
    if (source.names().empty()) return std::nullopt;
    return refusal("only 'default' has switched: pass --keyspace for " +
                   keyspaces_text(source.names()));
  }
  // The next attempt is quicker if this one has checked what it can.
  const Failure unchecked = check_keyspaces();
  return failed ? failed : unchecked;
}

Failure Switch::check_keyspaces() {
  Site &source = sites_.from, &target = sites_.to;
  kv::Strings paired, incomplete;
  for (const kv::SiteKeyspace& keyspace : source.view().keyspaces) {
    // After the promotion, the new primary may have deleted it.
    if (target.view().partner_of(keyspace) != nullptr) {
      paired.push_back(keyspace.name);
    } else if (!has_moved()) {
      incomplete.push_back(keyspace.name);
    }
  }
  Failure unread = target.read(paired, &source);
  if (Failure failed = source.read(paired, &target); !unread) unread = failed;
  const kv::Site &listed = source.view(), &copied = target.view();
  std::erase_if(paired, [&](const std::string& name) {
    const auto &its = listed.find(name)->status, &copy = copied.find(name)->status;
    if (!its || !copy) return true;
    if (copy->role == kv::MirrorRole::kCopying) incomplete.push_back(name);
    // The new primary has created it.
    return copy->role == kv::MirrorRole::kCopying ||
           (has_moved() && copy->is_primary() && its->follows());
  });
  for (const std::string& name : paired)
    pairs_.push_back({name, source.side(name), target.side(name)});
  const Failure failed =
      in_parallel(paired, [&](size_t i) { return check(pairs_[i + 1].from, pairs_[i + 1].to); });
  return unread ? unread : failed ? failed : await_first_copies(incomplete);
}

Failure Switch::take_stages() {
  std::vector<kv::SwitchPair> statuses;
  for (const Pair& pair : pairs_) statuses.push_back({pair.from.status(), pair.to.status()});
  while (const std::optional<kv::SwitchStage> stage = kv::next_switch_stage(statuses)) {
    kv::Strings names;
    for (const size_t i : stage->pairs) names.push_back(pairs_[i].name);
    if (Failure failed = in_parallel(
            names, [&](size_t i) { return take(stage->action, pairs_[stage->pairs[i]]); }))
      return failed;
  }
  for (const Pair& pair : pairs_) {
    if (!pair.to.status().is_primary() || pair.from.status().is_primary())
      return refusal(
          fmt::format("the roles of {} have changed again meanwhile: see 'mirror status'",
                      pair.from.address()));
  }
  return std::nullopt;
}

Failure Switch::take(kv::SwitchStage::Action action, const Pair& pair) {
  using enum kv::SwitchStage::Action;
  const auto& [name, from, to] = pair;
  if (action == kPromote)
    return to.take(kv::switch_promotion({from.status(), to.status()}, listed_version(sites_.to)));
  if (action == kReverse) return from.take(kv::reverse_step(to.status(), from.status()));
  if (action != kDemote) {
    const Failure failed = action == kDrain
                               ? catch_up(from.source(), to)
                               : await_users(to.cluster(), to_.status().rules_revision);
    return failed ? failed : to.refresh();
  }
  return demote(pair, listed_version(sites_.from));
}

Failure Switch::demote(const Pair& pair, uint64_t catalog_version) {
  const auto& [name, from, to] = pair;
  kv::DemoteStep step = kv::demote_step(to.status(), from.status());
  if (step.is_whole) step.catalog_version = catalog_version;
  if (Failure failed = from.take(step)) return failed;
  // The status is newer than the step, and its handover must be that of this switch.
  if (from.status().role != kv::MirrorRole::kDemoted || !from.has_peer(to)) return roles_changed();
  if (!name.empty()) return std::nullopt;
  log_(fmt::format("{} refuses writes after revision {}.", from.address(),
                   from.status().handover.revision));
  log_("If this command is interrupted, run it again.");
  return std::nullopt;
}

void Switch::warn_of_rules() const {
  warn_of_auth(from_, to_, log_);
  for (const Pair& pair : pairs_) {
    if (!pair.name.empty() && from_.status().auth_on == to_.status().auth_on)
      warn_of_auth(pair.from, pair.to, log_);
  }
  if (to_.status().peer.own_rules)
    log_("Warning: users, roles and namespaces are not copied between these clusters.");
  if (const std::string risk = warning_of_raft_port(to_); !risk.empty())
    log_("Warning: " + risk + ".");
}

}  // namespace

Failure switch_over(Sites& sites, std::chrono::milliseconds patience, const Log& log) {
  const Side &from = sites.from.home(), &to = sites.to.home();
  Switch planned(sites, patience, log);
  Failure failed = planned.run();
  if (!failed) planned.warn_of_rules();
  if (failed && failed->kind == client::ErrorKind::kUnauthenticated && !to.status().auth_on)
    failed->message += "; the copied users have turned auth on, so run this command again";
  if (failed && failed->code == "differs")
    failed->message += "; copy it again with 'mirror run --force'";
  if (failed && needs_base(*failed))
    failed->message = "the standby is too far behind, so let 'mirror run' copy a new base first: " +
                      failed->message;
  if (failed && failed->code == "no_space")
    failed->message = to.address() + " cannot take over: " + failed->message;
  if (failed && from.status().role == kv::MirrorRole::kDemoted && from.has_peer(to)) {
    failed->message += "; the old primary already refuses writes, so run this command again";
    if (to.follows(from)) failed->message += ", or go back with 'mirror promote' there";
  }
  if (failed && from.options().is_etcd && from.options().etcd->has_alarm) {
    failed->message +=
        "; etcd may already refuse writes, so run this command again. To stay with etcd, check "
        "that 'mirror status' shows a standby, and run 'etcdctl alarm disarm'";
  }
  return failed;
}

}  // namespace kvstore::mirror
