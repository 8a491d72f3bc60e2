#include "node/leases/lease_clock.hpp"

#include <algorithm>
#include <utility>

#include "kv/records/lease_records.hpp"

namespace kvstore::node {
namespace {

// Obsolete heap entries are dropped once there is more than about one per lease.
constexpr size_t kLooksSlack = 1024;

}  // namespace

void LeaseClock::advance(uint64_t now_ms) {
  if (now_ms > last_now_ms_ && last_now_ms_ != 0 && !is_paused_)
    clock_ms_ += std::min(now_ms - last_now_ms_, step_ms_max_);
  last_now_ms_ = std::max(last_now_ms_, now_ms);
}

void LeaseClock::apply(const kv::LeaseChanges& changes) {
  std::map<uint64_t, Entry> before;
  if (changes.reset) {
    before = std::exchange(leases_, {});
    own_count_ = 0;
    by_owner_.clear();
    looks_.clear();
  }
  for (const kv::LeaseChange& change : changes.changes) {
    if (auto it = before.find(change.id); it != before.end()) {
      leases_.insert(before.extract(it));
      own_count_ += kv::is_private_lease(change.id) ? 1 : 0;
    }
    apply(change);
  }
}

void LeaseClock::apply(const kv::LeaseChange& change) {
  const size_t own = kv::is_private_lease(change.id) ? 1 : 0;
  if (change.ttl_ms == 0) {
    const auto gone = leases_.find(change.id);
    if (gone == leases_.end()) return;
    own_count_ -= own;
    ended_ += gone->second.overdue ? 1 : 0;
    by_owner_.erase({gone->second.owner, change.id});
    leases_.erase(gone);
    return;
  }
  const auto [it, is_new] = leases_.try_emplace(change.id);
  if (is_new) own_count_ += own;
  Entry& entry = it->second;
  if (entry.generation != change.generation) {
    by_owner_.erase({entry.owner, change.id});
    entry = {change.ttl_ms, change.generation, full_time(change.ttl_ms)};
    entry.owner = change.owner;
    entry.shared = change.shared;
  }
  if (own == 0) by_owner_.emplace(entry.owner, change.id);
  if (change.ending) {
    // The next batch of keys is due.
    entry.ending = true;
    entry.proposed = false;
    entry.deadline_ms = clock_ms_;
  }
  look_at(change.id, entry);
}

void LeaseClock::begin_leading() {
  for (auto& [id, entry] : leases_) entry.proposed = false;
  restart(is_paused_);
}

void LeaseClock::restart(bool is_paused) {
  is_paused_ = is_paused;
  for (auto& [id, entry] : leases_) {
    if (entry.ending) continue;
    entry.overdue = false;
    entry.deadline_ms = full_time(entry.ttl_ms);
  }
  look_at_all();
}

void LeaseClock::set_elapsed(uint64_t id, uint64_t elapsed_ms) {
  Entry& entry = leases_.at(id);
  const uint64_t remaining_ms = entry.ttl_ms - std::min(elapsed_ms, entry.ttl_ms);
  entry.deadline_ms = std::min(entry.deadline_ms, full_time(remaining_ms));
  look_at(id, entry);
}

std::vector<kv::LeaseRef> LeaseClock::take_due(size_t max) {
  std::vector<kv::LeaseRef> due;
  while (due.size() < max && !looks_.empty() && looks_.front().at_ms <= clock_ms_) {
    std::pop_heap(looks_.begin(), looks_.end());
    const uint64_t id = looks_.back().id;
    looks_.pop_back();
    auto it = leases_.find(id);
    if (it == leases_.end() || it->second.proposed || it->second.holds != 0) continue;
    Entry& entry = it->second;
    if (entry.deadline_ms > clock_ms_) {
      look_at(id, entry);
      continue;
    }
    if (entry.failures != 0 && !due.empty()) {
      look_at(id, entry);
      break;
    }
    entry.proposed = true;
    entry.overdue = entry.overdue || !entry.ending;
    due.push_back({id, entry.generation});
    if (entry.failures != 0) break;
  }
  return due;
}

void LeaseClock::end_not_proposed(const std::vector<kv::LeaseRef>& leases) {
  for (const kv::LeaseRef& lease : leases) {
    auto it = leases_.find(lease.id);
    if (it == leases_.end() || it->second.generation != lease.generation) continue;
    it->second.proposed = false;
    if (!it->second.ending) it->second.overdue = false;
    look_at(lease.id, it->second);
  }
}

void LeaseClock::end_failed(const std::vector<kv::LeaseRef>& leases) {
  constexpr uint8_t kFailuresMax = 4;
  constexpr uint64_t kPausesMs[kFailuresMax] = {0, 10'000, 600'000, 3'600'000};
  for (const kv::LeaseRef& lease : leases) {
    auto it = leases_.find(lease.id);
    if (it == leases_.end() || it->second.generation != lease.generation) continue;
    Entry& entry = it->second;
    entry.proposed = false;
    entry.deadline_ms = clock_ms_ + kPausesMs[entry.failures];
    if (entry.failures + 1 < kFailuresMax) ++entry.failures;
    look_at(lease.id, entry);
  }
}

void LeaseClock::expire_orphans(const kv::auth::Rules& rules, uint64_t ttl_ms) {
  auto it = by_owner_.lower_bound({1, 0});
  while (it != by_owner_.end()) {
    const auto next_owner = by_owner_.lower_bound({it->first + 1, 0});
    if (!rules.was_deleted(it->first)) it = next_owner;
    for (; it != next_owner; ++it) {
      Entry& entry = leases_.at(it->second);
      if (entry.shared || entry.ttl_ms <= ttl_ms || entry.deadline_ms <= clock_ms_) continue;
      entry.deadline_ms = clock_ms_;
      look_at(it->second, entry);
    }
  }
}

void LeaseClock::hold(uint64_t id) {
  if (auto it = leases_.find(id); it != leases_.end()) ++it->second.holds;
}

void LeaseClock::release(uint64_t id) {
  auto it = leases_.find(id);
  // The id may have been reused.
  if (it == leases_.end() || it->second.holds == 0) return;
  if (--it->second.holds == 0) look_at(id, it->second);
}

bool LeaseClock::renew(uint64_t id) {
  auto it = leases_.find(id);
  if (it == leases_.end() || it->second.ending) return false;
  if (it->second.proposed) return false;
  if (it->second.failures != 0) return false;
  it->second.deadline_ms = full_time(it->second.ttl_ms);
  return true;
}

LeaseClock::Lease LeaseClock::describe(uint64_t id, const Entry& entry) const {
  Lease lease{id,          entry.ttl_ms, 0, entry.ending || entry.proposed || entry.failures != 0,
              entry.owner, entry.shared};
  if (!lease.ends)
    lease.remaining_ms =
        std::min(entry.deadline_ms - std::min(entry.deadline_ms, clock_ms_), entry.ttl_ms);
  return lease;
}

std::optional<LeaseClock::Lease> LeaseClock::find(uint64_t id) const {
  auto it = leases_.find(id);
  if (it == leases_.end()) return std::nullopt;
  return describe(id, it->second);
}

std::vector<LeaseClock::Lease> LeaseClock::list(uint64_t after, size_t limit) const {
  std::vector<Lease> out;
  for (auto it = leases_.upper_bound(after); it != leases_.end() && out.size() < limit; ++it) {
    if (kv::is_private_lease(it->first)) break;  // these ids sort after all granted leases
    out.push_back(describe(it->first, it->second));
  }
  return out;
}

std::vector<LeaseClock::Lease> LeaseClock::list_for(uint64_t user, uint64_t after,
                                                    size_t limit) const {
  KVS_ASSERT(user != 0);
  std::vector<Lease> out;
  for (const uint64_t owner : {uint64_t{0}, user}) {
    auto it = by_owner_.upper_bound({owner, after});
    for (size_t n = 0; n < limit && it != by_owner_.end() && it->first == owner; ++n, ++it)
      out.push_back(describe(it->second, leases_.at(it->second)));
  }
  std::ranges::sort(out, {}, &Lease::id);
  out.resize(std::min(out.size(), limit));
  return out;
}

void LeaseClock::look_at(uint64_t id, const Entry& entry) {
  if (looks_.size() > 2 * leases_.size() + kLooksSlack) {
    look_at_all();
    return;
  }
  looks_.push_back({entry.deadline_ms, id});
  std::push_heap(looks_.begin(), looks_.end());
}

void LeaseClock::look_at_all() {
  looks_.clear();
  for (const auto& [id, entry] : leases_) looks_.push_back({entry.deadline_ms, id});
  std::make_heap(looks_.begin(), looks_.end());
}

}  // namespace kvstore::node
