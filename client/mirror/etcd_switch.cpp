#include "mirror/etcd_switch.hpp"

#include <algorithm>
#include <thread>

#include <fmt/format.h>

#include "etcd/state.hpp"
#include "kv/records/lease_records.hpp"
#include "mirror/etcd_leases.hpp"
#include "mirror/pump.hpp"
#include "mirror/verify.hpp"

namespace kvstore::mirror {
namespace {

// etcd's writers count as stopped after this time without a change.
constexpr std::chrono::seconds kQuietTime{1};

// Applies an event that is not in the feed, while a running mirror may move the position.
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

Failure copy_etcd_rules(Side& from, Side& to) {
  if (to.status().peer.own_rules) return std::nullopt;
  const auto rules = read_etcd_rules(from.etcd_client(), from.options().client.timeout);
  return rules ? apply_event(to, *rules) : rules.error();
}

// The feed misses the newest leases, and the new TTL of an id that was granted again.
Failure copy_etcd_ttls(Side& from, Side& to, const LeaseTtls& expected, const Log& log) {
  auto ttls = renew_etcd_leases(from.etcd_client());
  if (!ttls) return ttls.error();
  std::erase_if(*ttls, [](const auto& lease) { return lease.second == 0; });
  const auto ended = std::ranges::count_if(
      expected, [&](const auto& lease) { return !ttls->contains(lease.first); });
  if (ended != 0) log(fmt::format("Warning: {} of etcd's leases ended during the switch.", ended));
  const auto copied = to.cluster().client().list_leases();
  if (!copied) return copied.error();
  for (const client::Lease& lease : copied->leases) {
    const auto found = ttls->find(lease.id);
    if (found != ttls->end() && std::chrono::milliseconds(found->second) == lease.ttl)
      ttls->erase(found);
  }
  kv::SystemEvent event;
  for (const auto& [id, ttl_ms] : *ttls)
    event.add(kv::lease_key(id), kv::encode_lease({ttl_ms, 1}));
  return apply_event(to, event);
}

Failure complete_copy(Side& from, Side& to, const LeaseTtls& leases, const Log& log) {
  const client::Result<Comparison> equal = compare_sides(from, to);
  if (!equal) return equal.error();
  log(fmt::format("Both sides are equal at revision {}.", equal->revision));
  if (equal->longest_key_bytes > etcd::kDefaultKeyBytesMax) {
    log(fmt::format(
        "Warning: the longest key has {} bytes. Raise limits.key_bytes_max on the servers.",
        equal->longest_key_bytes));
  }
  const Failure failed = copy_etcd_rules(from, to);
  return failed ? failed : copy_etcd_ttls(from, to, leases, log);
}

Error still_changes(Side& standby) {
  const uint64_t revision = standby.status().head.revision;
  const std::string key = key_changed_at(standby.cluster(), revision);
  return refusal(fmt::format("etcd still changes{} at revision {}: stop its writers first",
                             key.empty() ? "" : ", such as the key '" + key + "'", revision));
}

}  // namespace

Failure switch_etcd(Side& from, Side& to, std::chrono::milliseconds patience, const Log& log) {
  const client::CancelToken cancel;
  client::Result<etcd::Client> renewer = from.etcd_client().sibling(cancel);
  if (!renewer) return renewer.error();
  renewer->prefer_leader();  // a follower forwards one renewal at a time
  const auto leases = renew_etcd_leases(*renewer);
  if (!leases) return leases.error();
  const EtcdLeaseKeeper keeper(std::move(*renewer), cancel);

  const uint64_t& revision = from.status().head.revision;
  const Clock::time_point deadline = Clock::now() + patience;
  for (bool is_first = true;; is_first = false) {
    const uint64_t before = revision;
    std::this_thread::sleep_for(kQuietTime);
    Failure failed = catch_up(from.source(), to);
    if (failed || (failed = to.refresh()) || (failed = from.refresh())) return failed;
    if (revision == before) {
      if ((failed = complete_copy(from, to, *leases, log)) || (failed = from.refresh()))
        return failed;
      if (revision == before) return promote_at(to, from.status().head);
    }
    if (Clock::now() > deadline) return still_changes(to);
    if (is_first) log("Waiting for the writers of etcd to stop.");
  }
}

}  // namespace kvstore::mirror
