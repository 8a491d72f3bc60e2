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
// "kvstore" in ASCII.  An alarm names a member, but etcd accepts any id.
constexpr uint64_t kAlarmMember = 0x6b7673746f7265;

// Unlike NOSPACE, the alarm CORRUPT also refuses deletes, and keeps leases from ending.  It passes
// through etcd's log, so no member applies a later write.  Returns true if it is raised.
client::Result<bool> call_alarm(Side& side, etcdserverpb::AlarmRequest::AlarmAction action) {
  etcdserverpb::AlarmRequest request;
  request.set_action(action);
  request.set_memberid(kAlarmMember);
  request.set_alarm(etcdserverpb::CORRUPT);
  const auto response = side.etcd_client().call<etcdserverpb::AlarmResponse>(
      "/etcdserverpb.Maintenance/Alarm", request);
  if (!response) return response.error();
  return !response->alarms().empty();
}

// Also reads etcd's final revision.
Failure raise_alarm(Side& side) {
  const Failure failed = failure_of(call_alarm(side, etcdserverpb::AlarmRequest::ACTIVATE));
  return failed ? failed : side.refresh();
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

Failure take_over(Side& from, Side& to, EtcdLeaseKeeper& keeper, const LeaseTtls& leases,
                  const Log& log) {
  from.options().etcd->has_alarm = true;
  if (Failure failed = raise_alarm(from)) return failed;
  log(fmt::format("etcd refuses writes after revision {}, because of its alarm CORRUPT.",
                  from.status().head.revision));
  log("If this command is interrupted, run it again.");
  Failure failed = copy_keys_and_rules(from, to);
  if (failed || (failed = copy_etcd_ttls(keeper, to, leases, log))) return failed;
  return promote_at(to, from.status().head);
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
        "Warning: no client has renewed {} for half of its TTL, so its holder counts as stopped. "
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
  const client::Result<bool> has_alarm = call_alarm(from, etcdserverpb::AlarmRequest::GET);
  if (!has_alarm) return has_alarm.error();
  from.options().etcd->has_alarm = *has_alarm;
  const client::CancelToken cancel;
  client::Result<etcd::Client> renewer = from.etcd_client().sibling(cancel);
  if (!renewer) return renewer.error();
  renewer->prefer_leader();  // a follower forwards one renewal at a time
  // During the alarm, no lease ends, and the renewal of an expired one would hang.
  EtcdLeaseKeeper keeper(std::move(*renewer), cancel, /*renews=*/!*has_alarm);
  const auto leases = keeper.start();
  if (!leases) return leases.error();

  const uint64_t& revision = from.status().head.revision;
  const Clock::time_point deadline = Clock::now() + patience;
  for (std::string last_line;;) {
    const uint64_t before = revision;
    std::this_thread::sleep_for(kQuietTime);
    Failure failed = catch_up(from.source(), to);
    if (failed || (failed = to.refresh()) || (failed = from.refresh())) return failed;
    LeaseFindings found = keeper.findings();
    const bool is_late = Clock::now() > deadline;
    if (revision == before && found.renewed.count == 0 && !found.needs_time &&
        (is_late || !found.has_unknown_lock)) {
      if ((failed = check_copy(from, to, log))) return failed;
      found = keeper.findings();
      if ((failed = from.refresh())) return failed;
      if (revision == before && found.renewed.count == 0) {
        warn_of_leases(found, log);
        warn_of_root(from.options().client, to.options().client, log);
        return take_over(from, to, keeper, *leases, log);
      }
    }
    if (is_late && revision != before) return still_changes(to);
    if (is_late && found.renewed.count != 0) return refusal(still_renewed(found.renewed));
    const std::string line = revision != before ? "Waiting for the writers of etcd to stop."
                             : found.renewed.count != 0
                                 ? "Waiting, because " + still_renewed(found.renewed) + "."
                                 : "Waiting to see whether etcd's leases are in use.";
    if (std::exchange(last_line, line) != line) log(line);
  }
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
