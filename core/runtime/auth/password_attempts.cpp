#include "runtime/auth/password_attempts.hpp"

#include <algorithm>

#include <arpa/inet.h>

#include "runtime/auth/tokens.hpp"

namespace kvstore::node::runtime {
namespace {

// The length keeps the keys of users and networks distinct.
std::string attempts_key(const std::string& network, Bytes user) {
  return (std::to_string(network.size()) + ':' + network).append(user);
}

}  // namespace

std::string client_network(Bytes address) {
  Bytes host = client_host(address);
  if (host.starts_with('[')) host = host.substr(1, host.find_first_of("%]") - 1);
  const std::string text(host);
  in6_addr parsed{};
  const auto* bytes = reinterpret_cast<const char*>(&parsed);
  if (inet_pton(AF_INET, text.c_str(), &parsed) == 1) return '4' + std::string(bytes, 3);
  if (inet_pton(AF_INET6, text.c_str(), &parsed) != 1) return '?' + text;
  return IN6_IS_ADDR_V4MAPPED(&parsed) ? '4' + std::string(bytes + 12, 3)
                                       : '6' + std::string(bytes, 8);
}

PasswordAttempts::Outcome PasswordAttempts::begin(const PasswordAttempt& attempt, uint64_t now_ms) {
  const std::string key = attempts_key(attempt.network, attempt.user);
  const auto is_this = [&](Bytes other) { return secrets_equal(other, attempt.fingerprint); };
  std::lock_guard lock(mutex_);
  Entry* user = find(key);
  const bool remembers =
      user != nullptr && !user->correct.empty() && user->correct_hash == attempt.hash;
  if (user != nullptr) {
    if (std::ranges::any_of(user->unverified, is_this)) return {Outcome::kNeedsHash};
    if (now_ms < user->until_ms) return {Outcome::kDelayed, user->until_ms - now_ms};
    if (remembers && is_this(user->correct)) return {Outcome::kRemembered};
  }
  Entry* network = find_or_add(attempts_key(attempt.network, ""));
  const uint64_t until_ms = std::max(network->until_ms, now_ms) + kNetworkIntervalMs;
  const uint64_t limit_ms = now_ms + kNetworkBurst * kNetworkIntervalMs;
  if (until_ms > limit_ms) {
    // The response reveals that the guess differs from the remembered password.
    if (remembers) count_failure(user, now_ms);
    return {Outcome::kDelayed, until_ms - limit_ms};
  }
  network->until_ms = until_ms;
  user = find_or_add(key);
  count_failure(user, now_ms);
  if (user->unverified.size() == kUnverifiedMax) user->unverified.erase(user->unverified.begin());
  user->unverified.push_back(attempt.fingerprint);
  return {Outcome::kNeedsHash};
}

void PasswordAttempts::finish(const PasswordAttempt& attempt, bool correct) {
  std::lock_guard lock(mutex_);
  Entry* user = find_or_add(attempts_key(attempt.network, attempt.user));
  const bool was_counted = std::erase(user->unverified, attempt.fingerprint) != 0;
  if (!correct) return;
  user->correct = attempt.fingerprint;
  user->correct_hash = attempt.hash;
  if (!was_counted) return;
  // Only this attempt is taken back.  Otherwise each login would give an attacker new guesses.
  user->failures -= std::min(user->failures, 1u);
  user->until_ms = 0;
  if (Entry* network = find(attempts_key(attempt.network, "")))
    network->until_ms -= std::min(network->until_ms, kNetworkIntervalMs);
}

size_t PasswordAttempts::size() const {
  std::lock_guard lock(mutex_);
  return entries_.size();
}

void PasswordAttempts::count_failure(Entry* user, uint64_t now_ms) {
  if (now_ms >= user->failed_ms + kForgetFailuresMs) user->failures = 0;
  user->failed_ms = now_ms;
  if (++user->failures < kFailuresBeforeDelay) return;
  const uint32_t doublings = std::min(user->failures - kFailuresBeforeDelay, 16u);
  user->until_ms = now_ms + std::min(kFirstDelayMs << doublings, kDelayMsMax);
  ++delays_;
}

PasswordAttempts::Entry* PasswordAttempts::find(const std::string& key) {
  const auto found = index_.find(key);
  if (found == index_.end()) return nullptr;
  entries_.splice(entries_.begin(), entries_, found->second);
  return &entries_.front();
}

PasswordAttempts::Entry* PasswordAttempts::find_or_add(const std::string& key) {
  if (Entry* found = find(key)) return found;
  if (entries_.size() == kEntriesMax) {
    index_.erase(entries_.back().key);
    entries_.pop_back();
  }
  entries_.emplace_front().key = key;
  index_.emplace(entries_.front().key, entries_.begin());
  return &entries_.front();
}

}  // namespace kvstore::node::runtime
