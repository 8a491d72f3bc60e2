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

// No key of a network begins with this letter.
std::string host_key(const PasswordAttempt& attempt) {
  return attempts_key('h' + attempt.host, attempt.user);
}

std::string failed_host_key(const PasswordAttempt& attempt) {
  return attempts_key('h' + attempt.host, "");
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
  std::lock_guard lock(mutex_);
  Entry* user = find(user_key(attempt));
  const bool remembers = user != nullptr && user->remembers(attempt.hash);
  if (user != nullptr) {
    const auto guess = user->find_guess(attempt.fingerprint);
    const bool is_counted = guess != user->guesses.end();
    if (is_counted && guess->state == Guess::kAwaitsHash) return {Outcome::kNeedsHash};
    if (now_ms < user->until_ms) return {Outcome::kDelayed, user->until_ms - now_ms};
    if (is_counted && guess->state == Guess::kWrong) return {Outcome::kKnownWrong};
    if (remembers && secrets_equal(user->correct, attempt.fingerprint)) {
      remember(host_key(attempt), attempt);
      return {Outcome::kRemembered};
    }
  }
  // Even a delay reveals that the guess differs from the remembered password.
  Guess* const guess = remembers ? count_for_user(user, attempt, now_ms) : nullptr;
  if (const uint64_t delay_ms = network_delay_ms(attempt, now_ms); delay_ms != 0)
    return {Outcome::kDelayed, delay_ms};
  if (guess != nullptr) count_for_network(guess, attempt, now_ms);
  return {Outcome::kNeedsHash};
}

void PasswordAttempts::finish(const PasswordAttempt& attempt, bool correct, uint64_t now_ms) {
  std::lock_guard lock(mutex_);
  const std::string key = user_key(attempt);
  Entry* user = find_or_add(key);
  if (!correct) {
    Guess* const guess = count_for_user(user, attempt, now_ms);
    count_for_network(guess, attempt, now_ms);
    guess->state = Guess::kWrong;
    return;
  }
  // bcrypt ignores the end of a long password, so one that differs may still be correct.  Only this
  // attempt is taken back.  Otherwise each login would give an attacker new guesses.
  if (const auto guess = user->find_guess(attempt.fingerprint); guess != user->guesses.end()) {
    user->guesses.erase(guess);
    user->failures -= std::min(user->failures, 1u);
    user->until_ms = 0;
    if (Entry* network = find(attempts_key(attempt.network, "")))
      network->until_ms -= std::min(network->until_ms, kNetworkIntervalMs);
  }
  remember(key, attempt);
  remember(host_key(attempt), attempt);
}

size_t PasswordAttempts::size() const {
  std::lock_guard lock(mutex_);
  return entries_.size();
}

std::vector<PasswordAttempts::Guess>::iterator PasswordAttempts::Entry::find_guess(
    Bytes fingerprint) {
  return std::ranges::find_if(
      guesses, [&](const Guess& guess) { return secrets_equal(guess.fingerprint, fingerprint); });
}

std::string PasswordAttempts::user_key(const PasswordAttempt& attempt) {
  const Entry* host = find(host_key(attempt));
  if (host != nullptr && host->remembers(attempt.hash)) return host->key;
  return attempts_key(attempt.network, attempt.user);
}

void PasswordAttempts::remember(const std::string& key, const PasswordAttempt& attempt) {
  Entry* entry = find_or_add(key);
  entry->correct = attempt.fingerprint;
  entry->correct_hash = attempt.hash;
}

uint64_t PasswordAttempts::network_delay_ms(const PasswordAttempt& attempt, uint64_t now_ms) {
  const Entry* network = find(attempts_key(attempt.network, ""));
  if (network == nullptr) return 0;
  const Entry* host = find(failed_host_key(attempt));
  const bool has_failed = host != nullptr && now_ms < host->failed_ms + kForgetFailuresMs;
  const uint64_t burst = kNetworkBurst + (has_failed ? 0 : kNetworkReserve);
  const uint64_t limit_ms = now_ms + (burst - 1) * kNetworkIntervalMs;
  return network->until_ms - std::min(network->until_ms, limit_ms);
}

PasswordAttempts::Guess* PasswordAttempts::count_for_user(Entry* user,
                                                          const PasswordAttempt& attempt,
                                                          uint64_t now_ms) {
  const auto known = user->find_guess(attempt.fingerprint);
  if (known != user->guesses.end()) return &*known;
  count_failure(user, now_ms);
  if (user->guesses.size() == kGuessesMax) user->guesses.erase(user->guesses.begin());
  user->guesses.push_back({attempt.fingerprint});
  return &user->guesses.back();
}

void PasswordAttempts::count_for_network(Guess* guess, const PasswordAttempt& attempt,
                                         uint64_t now_ms) {
  if (guess->state != Guess::kRefused) return;
  guess->state = Guess::kAwaitsHash;
  find_or_add(failed_host_key(attempt))->failed_ms = now_ms;
  Entry* network = find_or_add(attempts_key(attempt.network, ""));
  network->until_ms = std::max(network->until_ms, now_ms) + kNetworkIntervalMs;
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
