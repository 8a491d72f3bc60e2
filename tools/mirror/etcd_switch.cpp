#include "mirror/etcd_switch.hpp"

#include <algorithm>
#include <thread>

#include <etcd/maintenance.pb.h>
#include <fmt/format.h>

#include "etcd/state.hpp"
#include "kv/records/lease_records.hpp"
#include "mirror/etcd_context.hpp"
#include "mirror/etcd_leases.hpp"
#include "mirror/pump.hpp"
#include "mirror/verify.hpp"

namespace kvstore::mirror {
namespace {

// etcd's writers count as stopped after this time without a change.
constexpr std::chrono::seconds kQuietTime{1};
// etcd rounds the remaining time of a lease to seconds, and the findings are read once a second.
constexpr std::chrono::seconds kJudgingSlack{2};
constexpr std::chrono::hours kWaitMax{24};  // the limit of --wait
// "kvstore" in ASCII.  An alarm names a member, but etcd accepts any id.
constexpr uint64_t kAlarmMember = 0x6b7673746f7265;
// A second alarm with this id tells a repeated switch that the leases were not judged.
constexpr uint64_t kUnjudgedMember = kAlarmMember + 1;

// Unlike NOSPACE, the alarm CORRUPT also refuses deletes, and keeps leases from ending.  It passes
// through etcd's log, so no member applies a later write.
client::Result<etcdserverpb::AlarmResponse> call_alarm(
    Side& side, etcdserverpb::AlarmRequest::AlarmAction action, uint64_t member) {
  etcdserverpb::AlarmRequest request;
  request.set_action(action);
  request.set_memberid(member);
  request.set_alarm(etcdserverpb::CORRUPT);
  return side.etcd_client().call<etcdserverpb::AlarmResponse>("/etcdserverpb.Maintenance/Alarm",
                                                              request);
}

// Also reads etcd's final revision.
Failure raise_alarm(Side& side, uint64_t member = kAlarmMember) {
  const Failure failed = failure_of(call_alarm(side, etcdserverpb::AlarmRequest::ACTIVATE, member));
  return failed ? failed : side.refresh();
}

// Returns true if a switch has raised the alarm after it had judged the leases.
bool has_judged_leases(const etcdserverpb::AlarmResponse& raised) {
  const auto has = [&](uint64_t member) {
    return std::ranges::count(raised.alarms(), member, &etcdserverpb::AlarmMember::memberid) != 0;
  };
  return has(kAlarmMember) && !has(kUnjudgedMember);
}

Failure copy_etcd_rules(Side& from, Side& to) {
  if (to.status().peer.own_rules) return std::nullopt;
  EtcdContext& context = *from.options().etcd;
  EtcdRulesFollower follower(&from.etcd_client(), &context, from.options().client.timeout);
  if (Failure failed = follower.refresh()) return failed;
  if (!context.rules->problem.empty()) return refusal(context.rules->problem);
  kv::SystemEvent event = context.rules->event;
  event.end = to.status().position.events + 1;  // older rules from a running mirror then fail
  return apply_event(to, event);
}

// The feed misses the newest grants and revocations, and the new TTL of an id that was granted
// again.
Failure copy_etcd_ttls(EtcdLeaseKeeper& keeper, Side& to, const LeaseTtls& expected,
                       const Log& log) {
  auto ttls = keeper.finish();
  if (!ttls) return ttls.error();
  std::erase_if(*ttls, [](const auto& lease) { return lease.second == 0; });
  const auto ended = std::ranges::count_if(
      expected, [&](const auto& lease) { return !ttls->contains(lease.first); });
  if (ended != 0) log(fmt::format("Warning: {} of etcd's leases ended during the switch.", ended));
  const auto copied = to.cluster().client().list_leases();
  if (!copied) return copied.error();
  kv::SystemEvent event;
  for (const client::Lease& lease : copied->leases) {
    const auto found = ttls->find(lease.id);
    if (found == ttls->end()) {
      event.add(kv::lease_key(lease.id), "");
    } else if (std::chrono::milliseconds(found->second) == lease.ttl) {
      ttls->erase(found);
    }
  }
  for (const auto& [id, ttl_ms] : *ttls)
    event.add(kv::lease_key(id), kv::encode_lease({ttl_ms, 1}));
  return apply_event(to, event);
}

Failure copy_keys_and_rules(Side& from, Side& to) {
  Failure failed = catch_up(from.source(), to);
  if (failed || (failed = to.refresh())) return failed;
  return copy_etcd_rules(from, to);
}

// Finds every reason for a refusal while etcd still works.
Failure check_copy(Side& from, Side& to, const Log& log) {
  if (Failure failed = check_can_write(from, to)) return failed;
  const client::Result<Comparison> equal = compare_sides(from, to);
  if (!equal) return equal.error();
  log(fmt::format("Both sides are equal at revision {}.", equal->revision));
  if (equal->longest_key_bytes > etcd::kDefaultKeyBytesMax) {
    log(fmt::format(
        "Warning: the longest key has {} bytes. Raise limits.key_bytes_max on the servers.",
        equal->longest_key_bytes));
  }
  return copy_keys_and_rules(from, to);
}

Error still_changes(Side& standby) {
  const uint64_t revision = standby.status().head.revision;
  const std::string key = key_changed_at(standby.cluster(), revision);
  return refusal(fmt::format("etcd still changes{} at revision {}: stop its writers first",
                             key.empty() ? "" : ", such as the key '" + key + "'", revision));
}

std::string still_renewed(const LeaseGroup& leases) {
  return fmt::format(
      "a client still renews {} in etcd: stop it, or kvstore may grant its lock to another client",
      leases.text());
}

Error not_judged(const LeaseFindings& found) {
  const std::chrono::seconds enough = found.sufficient_wait + kJudgingSlack;
  return refusal(fmt::format(
      "--wait is too short to tell whether a client still renews {} in etcd, so kvstore might "
      "grant its lock to another client: {}pass --force if all of etcd's clients are stopped",
      found.unknown.text(),
      enough > kWaitMax ? "" : fmt::format("pass --wait {}s, or ", enough.count())));
}

void warn_of_leases(const LeaseFindings& found, const Log& log) {
  if (found.unrelated.count != 0) {
    log(fmt::format("Warning: a client still renews {} in etcd, which has no copied key.",
                    found.unrelated.text()));
  }
  if (found.unknown.count != 0) {
    log(fmt::format(
        "Warning: the switch was too short to tell whether a client still renews {}. Stop etcd "
        "now, or such a client keeps a lock that kvstore grants again after its TTL.",
        found.unknown.text()));
  }
  if (found.idle.count != 0) {
    log(fmt::format(
        "Warning: no client has renewed {} for its whole TTL, so its holder counts as stopped. "
        "Stop etcd now, or one that renews later keeps a lock that kvstore grants again.",
        found.idle.text()));
  }
}

// A standby keeps its own password for root, so a change in etcd does not arrive.
void warn_of_root(const client::ClientOptions& from, const client::ClientOptions& to,
                  const Log& log) {
  if (from.user == kv::auth::kRootName && to.user == from.user && to.password != from.password)
    log("Warning: root has another password than in etcd. To change it, run 'user passwd root'.");
}

struct Waiting {
  Clock::time_point deadline;
  bool accepts_unknown;  // leases that are not judged
  bool compares = true;  // all keys
};

// Returns once etcd's writers and lease holders have stopped.
client::Result<LeaseFindings> await_clients(Side& from, Side& to, EtcdLeaseKeeper& keeper,
                                            const Waiting& waiting, const Log& log) {
  const uint64_t& revision = from.status().head.revision;
  for (std::string last_line;;) {
    const uint64_t before = revision;
    const auto has_stopped = [&](const LeaseFindings& found) {
      return revision == before && found.renewed.count == 0 && !found.needs_time &&
             (found.unknown.count == 0 || waiting.accepts_unknown);
    };
    // The revision is read last, so an unchanged one shows that no lease has got a key since.
    const auto read_findings = [&]() -> client::Result<LeaseFindings> {
      client::Result<LeaseFindings> found = keeper.findings();
      if (Failure failed = from.refresh()) return *failed;
      return found;
    };
    std::this_thread::sleep_for(kQuietTime);
    Failure failed = catch_up(from.source(), to);
    if (failed || (failed = to.refresh())) return *failed;
    client::Result<LeaseFindings> found = read_findings();
    if (found && has_stopped(*found) && waiting.compares) {
      if ((failed = check_copy(from, to, log))) return *failed;
      found = read_findings();
    }
    if (!found || has_stopped(*found)) return found;

    const auto left =
        std::chrono::floor<std::chrono::milliseconds>(waiting.deadline - Clock::now());
    std::string line = "Waiting to see whether etcd's leases are in use.";
    if (revision != before) {
      if (left.count() < 0) return still_changes(to);
      line = "Waiting for the writers of etcd to stop.";
    } else if (found->renewed.count != 0) {
      if (left.count() < 0) return refusal(still_renewed(found->renewed));
      line = "Waiting, because " + still_renewed(found->renewed) + ".";
    } else if (!found->needs_time && found->time_to_judge > left + kJudgingSlack) {
      // This comes last, because a client that is still at work may yet revoke its lease.
      return not_judged(*found);
    }
    if (std::exchange(last_line, line) != line) log(line);
  }
}

}  // namespace

Failure apply_event(Side& standby, const kv::SystemEvent& event) {
  if (event.keys.empty()) return std::nullopt;
  std::string records;
  kv::append_feed_record(event, &records);
  const kv::MirrorStatus& status = standby.status();
  for (const uint64_t version = status.version;;) {
    Failure failed = standby.cluster().take(kv::ApplyStep{version, status.position, records});
    if (Failure unread = standby.refresh()) return unread;
    if (!failed || failed->code != "mirror_changed" || status.version != version) return failed;
  }
}

Failure switch_etcd(Side& from, Side& to, std::chrono::milliseconds patience, const Log& log) {
  EtcdContext& context = *from.options().etcd;
  const auto raised = call_alarm(from, etcdserverpb::AlarmRequest::GET, kAlarmMember);
  if (!raised) return raised.error();
  context.has_alarm = !raised->alarms().empty();
  const client::CancelToken cancel;
  client::Result<etcd::Client> renewer = from.etcd_client().sibling(cancel);
  if (!renewer) return renewer.error();
  renewer->prefer_leader();  // a follower forwards one renewal at a time
  // During the alarm, no lease ends, and the renewal of an expired one would hang.
  EtcdLeaseKeeper keeper(std::move(*renewer), cancel, /*renews=*/!context.has_alarm);
  const auto leases = keeper.start();
  if (!leases) return leases.error();

  // An interrupted switch has renewed the leases, so judging them again could take much longer.
  Waiting waiting{Clock::now() + patience, context.forces_switch || has_judged_leases(*raised)};
  client::Result<LeaseFindings> found = await_clients(from, to, keeper, waiting, log);
  if (!found) return found.error();
  const uint64_t judged_revision = from.status().head.revision;
  context.has_alarm = true;
  if (Failure failed = raise_alarm(from)) return failed;
  const bool has_changed = from.status().head.revision != judged_revision;
  if (Failure failed = has_changed ? raise_alarm(from, kUnjudgedMember) : Failure()) return failed;
  log(fmt::format("etcd refuses writes after revision {}, because of its alarm CORRUPT.",
                  from.status().head.revision));
  log("If this command is interrupted, run it again.");
  // A client may have taken a lock just before the alarm.
  waiting.compares = false;
  if (has_changed) found = await_clients(from, to, keeper, waiting, log);
  if (!found) return found.error();
  warn_of_leases(*found, log);
  warn_of_root(from.options().client, to.options().client, log);
  Failure failed = copy_keys_and_rules(from, to);
  if (failed || (failed = copy_etcd_ttls(keeper, to, *leases, log))) return failed;
  return to.take(kv::PromoteStep{to.status().version, kv::Promotion::kSwitch, from.status().head});
}

Failure finish_etcd_switch(Side& from, const Side& to) {
  const bool is_done = std::exchange(from.options().etcd->has_alarm, false);
  const uint64_t left_at = to.status().position.revision;
  // An etcd that has changed may be in use again.
  if (!is_done && from.status().head.revision == left_at) {
    if (Failure failed = raise_alarm(from)) return failed;
  }
  if (from.status().head.revision == left_at) return std::nullopt;
  return refusal(
      fmt::format("{} took over at revision {}, and lacks etcd's changes since then: copy etcd to "
                  "a new cluster",
                  to.address(), left_at));
}

client::Result<std::string> fence_etcd(Side& former, const Side& primary) {
  EtcdContext& context = *former.options().etcd;
  const kv::MirrorSide& its = primary.status();
  // The alarm would also stop the keys outside the prefixes.
  if (its.promotion == kv::Promotion::kFailover && its.peer.prefixes.empty() &&
      !context.has_alarm) {
    if (Failure failed = raise_alarm(former)) return *failed;
    context.has_alarm = true;
    context.log("etcd refuses writes now, because of its alarm CORRUPT");
  }
  if (!context.renewals.observe(former.etcd_client(), its.peer.prefixes)) {
    const LeaseGroup renewed = context.renewals.findings().renewed;
    if (renewed.count != 0) context.warn(still_renewed(renewed));
  }
  const uint64_t revision = former.status().head.revision;
  if (revision == its.position.revision)
    return primary.address() + " is the primary now: stop etcd and this mirror";
  return fmt::format("warning: etcd has changed since the move at revision {}, and is at {}",
                     its.position.revision, revision);
}

}  // namespace kvstore::mirror
