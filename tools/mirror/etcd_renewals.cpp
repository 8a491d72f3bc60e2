#include "mirror/etcd_renewals.hpp"

#include <algorithm>

#include <etcd/lease.pb.h>
#include <fmt/format.h>

#include "mirror/etcd_feed.hpp"
#include "mirror/etcd_leases.hpp"

namespace kvstore::mirror {
namespace {

using namespace std::chrono_literals;

constexpr auto kReadingTime = 200ms;
// For the different rates of the two clocks.
constexpr auto kExpirySlack = 200ms;
// etcd rounds the remaining time down to seconds, so even constant renewals take time to show.
constexpr auto kObservationMin = 2500ms;
// This time is enough for leases of up to kShortTtl.
constexpr auto kObservationMax = 7s, kShortTtl = 10s;
// A client's renewal right after ours does not show, so ours comes later than that of any usual
// client: in the last quarter of the TTL, within these bounds.
constexpr std::chrono::milliseconds kMarginMin = 1s, kMarginMax = 10s;

// kube-apiserver uses leases only to let these keys expire.  Other programs may have locks
// elsewhere below /registry/.
bool is_key_of_kubernetes(const std::string& key) {
  return key.starts_with("/registry/events/") || key.starts_with("/registry/masterleases/") ||
         key.starts_with("/registry/peerserverleases/");
}

void add_lease(uint64_t id, const std::string& key, LeaseGroup* group) {
  group->count++;
  if (!group->key.empty()) return;
  group->id = id;
  group->key = key;
}

}  // namespace

std::string LeaseGroup::text() const {
  return fmt::format("lease {:016x}{}{}", id, key.empty() ? "" : " with the key '" + key + "'",
                     count > 1 ? fmt::format(" (and {} more)", count - 1) : "");
}

EtcdRenewals::Time EtcdRenewals::now() {
  return std::chrono::time_point_cast<Time::duration>(std::chrono::steady_clock::now());
}

Failure EtcdRenewals::observe(etcd::Client& client, const kv::Strings& prefixes) {
  const auto header = read_etcd_header(client);
  if (!header) return header.error();
  const auto ids = list_etcd_leases(client);
  if (!ids) return ids.error();
  revision_ = static_cast<uint64_t>(header->revision());
  std::map<uint64_t, Lease> listed;
  for (const uint64_t id : *ids) listed[id] = std::move(leases_[id]);
  leases_ = std::move(listed);
  observed_ = now();
  size_t count = 0;
  for (; count < leases_.size() && now() < observed_ + kReadingTime; count++) {
    auto next = leases_.upper_bound(last_read_);
    if (next == leases_.end()) next = leases_.begin();
    last_read_ = next->first;
    // It then remains unknown, and is renewed.
    if (read(client, prefixes, next->first, &next->second)) break;
  }
  further_rounds_ = count == leases_.size() ? 0 : leases_.size() / std::max<size_t>(count, 1);
  return std::nullopt;
}

Failure EtcdRenewals::read(etcd::Client& client, const kv::Strings& prefixes, uint64_t id,
                           Lease* lease) const {
  const Time asked = now();
  const bool with_keys = lease->revision != revision_;
  const auto its = read_etcd_lease(client, id, with_keys);
  if (!its) return its.error();
  const std::chrono::seconds ttl(its->grantedttl()), left(its->ttl());
  if (ttl != lease->ttl) *lease = Lease();  // its id was granted again
  lease->ttl = ttl;
  if (with_keys) {
    lease->revision = revision_;
    lease->key.clear();
    for (const std::string& key : its->keys()) {
      if (!lease->key.empty() && !lease->is_of_kubernetes) break;
      if (!kv::is_selected(prefixes, key)) continue;
      lease->key = key;
      lease->is_of_kubernetes = is_key_of_kubernetes(key);
    }
  }
  // A new leader extends all leases, which may hide a renewal.
  const uint64_t term = its->header().raft_term();
  if (std::exchange(lease->term, term) != term || left > ttl)
    lease->latest = lease->free_at = Time::max();
  lease->was_idle |= left < 0s;
  if (left > ttl || left < 0s) return std::nullopt;
  lease->earliest = asked + left;
  if (lease->earliest - kExpirySlack > lease->latest) {
    lease->held_until = asked + ttl;
    lease->latest = lease->free_at = Time::max();
    lease->was_idle = false;
  }
  lease->latest = std::min(lease->latest, now() + left + 1s);
  lease->free_at = std::min(lease->free_at, lease->latest);
  lease->was_idle |= asked >= lease->free_at;
  return std::nullopt;
}

Failure EtcdRenewals::renew(etcd::Client& client) {
  std::vector<uint64_t> due;
  // If renewing is slow, keeping the leases matters more than observing them.
  const Time horizon = observed_ + std::max(renewal_time_ - kReadingTime, 0ms);
  for (auto& [id, lease] : leases_) {
    const auto margin = std::clamp(Time::duration(lease.ttl) / 4, kMarginMin, kMarginMax);
    if (lease.earliest >= horizon + margin) continue;
    due.push_back(id);
    lease.latest = Time::max();
  }
  const Time asked = now();
  const client::Result<LeaseTtls> renewed = renew_etcd_leases(client, due);
  renewal_time_ = now() - asked;
  if (!renewed) return renewed.error();
  for (const auto& [id, ttl_ms] : *renewed) {
    Lease& lease = leases_[id];
    lease.ttl = std::chrono::seconds(ttl_ms / 1000);
    lease.earliest = asked + lease.ttl;
    lease.latest = now() + lease.ttl;
  }
  return std::nullopt;
}

LeaseTtls EtcdRenewals::ttls() const {
  LeaseTtls ttls;
  for (const auto& [id, lease] : leases_) ttls[id] = static_cast<uint64_t>(lease.ttl / 1ms);
  return ttls;
}

LeaseFindings EtcdRenewals::findings() const {
  LeaseFindings found;
  const auto age = now() - began_;
  for (const auto& [id, lease] : leases_) {
    found.needs_time |= age < kObservationMin;
    const bool has_current_keys = lease.revision == revision_;
    const bool has_no_key = has_current_keys && lease.key.empty();
    if (observed_ < lease.held_until && (has_no_key || !lease.key.empty())) {
      add_lease(id, lease.key, has_no_key ? &found.unrelated : &found.renewed);
      continue;
    }
    if (has_no_key || (has_current_keys && lease.is_of_kubernetes)) continue;
    add_lease(id, lease.key, lease.was_idle ? &found.idle : &found.unknown);
    // A lease waits for its turn before and after its TTL, and two rounds take about a second.
    found.sufficient_wait =
        std::max(found.sufficient_wait, lease.ttl + std::chrono::seconds(further_rounds_));
    if (lease.was_idle) continue;
    found.needs_time |= age < kObservationMax && lease.ttl <= kShortTtl;
    if (has_current_keys && lease.free_at != Time::max() &&
        lease.free_at - observed_ > found.time_to_judge) {
      found.time_to_judge = lease.free_at - observed_;
      found.unknown.id = id;
      found.unknown.key = lease.key;
    }
  }
  return found;
}

}  // namespace kvstore::mirror
