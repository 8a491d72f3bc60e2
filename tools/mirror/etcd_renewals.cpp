#include "mirror/etcd_renewals.hpp"

#include <algorithm>

#include <etcd/lease.pb.h>
#include <fmt/format.h>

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
  const auto ids = list_etcd_leases(client);
  if (!ids) return ids.error();
  std::map<uint64_t, Lease> listed;
  for (const uint64_t id : *ids) listed[id] = std::move(leases_[id]);
  leases_ = std::move(listed);
  observed_ = now();
  for (size_t left = leases_.size(); left > 0 && now() < observed_ + kReadingTime; left--) {
    auto next = leases_.upper_bound(last_read_);
    if (next == leases_.end()) next = leases_.begin();
    last_read_ = next->first;
    // It then remains unknown, and is renewed.
    if (read(client, prefixes, next->first, &next->second)) break;
  }
  return std::nullopt;
}

Failure EtcdRenewals::read(etcd::Client& client, const kv::Strings& prefixes, uint64_t id,
                           Lease* lease) {
  const Time asked = now();
  const auto its = read_etcd_lease(client, id, /*with_keys=*/lease->key.empty());
  if (!its) return its.error();
  const std::chrono::seconds ttl(its->grantedttl()), left(its->ttl());
  if (ttl != lease->ttl) *lease = Lease();  // its id was granted again
  lease->ttl = ttl;
  for (const std::string& key : its->keys()) {
    if (lease->key.empty() && kv::is_selected(prefixes, key)) lease->key = key;
  }
  // A new leader extends all leases.
  const uint64_t term = its->header().raft_term();
  if (std::exchange(lease->term, term) != term || left > ttl) lease->latest = Time::max();
  lease->was_idle |= left < ttl / 2;
  if (left > ttl || left < 0s) return std::nullopt;
  lease->earliest = asked + left;
  if (lease->earliest - kExpirySlack > lease->latest) {
    lease->held_until = asked + ttl;
    lease->latest = Time::max();
  }
  lease->latest = std::min(lease->latest, now() + left + 1s);
  return std::nullopt;
}

Failure EtcdRenewals::renew(etcd::Client& client) {
  std::vector<uint64_t> due;
  // If renewing is slow, keeping the leases matters more than observing them.
  const Time horizon = observed_ + std::max(renewal_time_ - kReadingTime, 0ms);
  for (auto& [id, lease] : leases_) {
    if (lease.earliest >= horizon + std::max(lease.ttl / 2, 1s)) continue;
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
    if (observed_ < lease.held_until) {
      add_lease(id, lease.key, lease.key.empty() ? &found.unrelated : &found.renewed);
    } else if (!lease.key.empty() || lease.term == 0) {
      add_lease(id, lease.key, lease.was_idle ? &found.idle : &found.unknown);
      if (lease.was_idle) continue;
      found.needs_time |= age < kObservationMax && lease.ttl <= kShortTtl;
      // etcd's locks and elections name their keys in this way.
      found.has_unknown_lock |= lease.key.ends_with(fmt::format("/{:x}", id));
    }
  }
  return found;
}

}  // namespace kvstore::mirror
