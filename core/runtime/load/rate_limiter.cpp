#include "runtime/load/rate_limiter.hpp"

#include <algorithm>

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kBucketNs = 1'000'000'000;

uint64_t refill_ns(uint64_t tokens, uint64_t per_second) {
  return per_second == 0 ? 0 : std::min<uint64_t>(tokens, UINT32_MAX) * kBucketNs / per_second;
}

bool has_named_role(const kv::auth::Rules& rules, Bytes user_name, Bytes role_name) {
  const kv::auth::User* user = rules.user_named(user_name);
  return user != nullptr && std::ranges::any_of(user->roles, [&](uint64_t number) {
           const kv::auth::Role* role = rules.role(number);
           return role != nullptr && role->name == role_name;
         });
}

}  // namespace

uint64_t Allowance::try_call(uint64_t now_ns, uint64_t calls) {
  const std::lock_guard lock(mutex_);
  const uint64_t calls_full_ns =
      std::max(calls_full_ns_, now_ns) + refill_ns(calls, calls_per_second_);
  const uint64_t used_ns = std::max(calls != 0 ? calls_full_ns : now_ns, bytes_full_ns_) - now_ns;
  if (used_ns > kBucketNs) return used_ns - kBucketNs;
  calls_full_ns_ = calls_full_ns;
  return 0;
}

void Allowance::charge(uint64_t bytes, uint64_t calls, uint64_t now_ns) {
  const std::lock_guard lock(mutex_);
  calls_full_ns_ = std::max(calls_full_ns_, now_ns) + refill_ns(calls, calls_per_second_);
  bytes_full_ns_ = std::min(std::max(bytes_full_ns_, now_ns) + refill_ns(bytes, bytes_per_second_),
                            UINT64_MAX / 2);
}

bool Allowance::is_full(uint64_t now_ns) {
  const std::lock_guard lock(mutex_);
  return std::max(calls_full_ns_, bytes_full_ns_) <= now_ns;
}

std::shared_ptr<Allowance> RateLimiter::find(const ClientName& client, const kv::auth::Rules& rules,
                                             uint64_t now_ns) {
  const std::shared_ptr<const RateLimits> limits = options_->limits.load();
  if (limits == nullptr) return nullptr;
  const auto limit = std::ranges::find_if(*limits, [&](const RateLimit& one) {
    return (one.user.empty() || one.user == client.user) &&
           (one.address.empty() || one.address == client.address) &&
           (one.keyspace.empty() || one.keyspace == keyspace_) &&
           (one.role.empty() || has_named_role(rules, client.user, one.role));
  });
  if (limit == limits->end()) return nullptr;

  const std::lock_guard lock(mutex_);
  if (std::exchange(limits_, limits) != limits) allowances_.clear();
  if (now_ns >= sweep_due_ns_) {
    sweep_due_ns_ = now_ns + kBucketNs;
    std::erase_if(allowances_, [now_ns](const auto& entry) {
      return entry.second.use_count() == 1 && entry.second->is_full(now_ns);
    });
  }
  Key key{&*limit, client.user, client.user.empty() ? client.address : ""};
  if (allowances_.size() >= kClientsMax && !allowances_.contains(key)) key = {&*limit, "", ""};
  std::shared_ptr<Allowance>& allowance = allowances_[key];
  if (allowance == nullptr) allowance = std::make_shared<Allowance>(*limit);
  return allowance;
}

}  // namespace kvstore::node::runtime
