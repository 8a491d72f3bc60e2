// Limits password guessing, and remembers correct passwords so that they need only one hash.
//
// Both are kept per user name and source network, so an attacker cannot lock out clients in other
// networks.  A host that has sent the current password is counted apart from its network.
//
// Only wrong passwords count, and each only once.  A remembered password would let an attacker test
// guesses without a hash.  A password that differs from it therefore counts before its hash, and a
// delay also applies to a remembered password.
// Concurrency: [any-thread].
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <mutex>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/bytes.hpp"

namespace kvstore::node::runtime {

// "10.0.0.1:4711" -> "10.0.0.1"
inline Bytes client_host(Bytes address) {
  return address.substr(0, address.rfind(':'));
}

// Returns a key for the /24 or /64 network of "host:port".  Any other address is its own network.
std::string client_network(Bytes address);

struct PasswordAttempt {
  std::string network;
  std::string user;
  std::string fingerprint;  // a MAC of the user name, the password and `hash`
  std::string hash;         // the user's current hash; empty if there is none
  std::string host;
};

class PasswordAttempts {
 public:
  // Per user and network: the delay begins with this failure, and doubles with each further one.
  static constexpr uint32_t kFailuresBeforeDelay = 5;
  static constexpr uint64_t kFirstDelayMs = 1'000;
  static constexpr uint64_t kDelayMsMax = 60'000;
  static constexpr uint64_t kForgetFailuresMs = 900'000;
  // Per network, for all user names: a burst of failures, and then one per interval.
  static constexpr uint64_t kNetworkBurst = 100;
  static constexpr uint64_t kNetworkIntervalMs = 500;
  // Extends the burst for hosts without a failure, so that one host cannot block its neighbours.
  static constexpr uint64_t kNetworkReserve = 20;
  // At the limit, the entry that was unused for the longest time is dropped.
  static constexpr size_t kEntriesMax = 32'768;

  struct Outcome {
    enum Kind : uint8_t { kRemembered, kNeedsHash, kDelayed, kKnownWrong } kind;
    uint64_t retry_after_ms = 0;
  };
  // Repeating the same attempt is free.  Call it again directly before the hash, and compute one
  // hash at a time, because an earlier one may begin a delay.
  Outcome begin(const PasswordAttempt& attempt, uint64_t now_ms);
  // Reports the result of the hash.
  void finish(const PasswordAttempt& attempt, bool correct, uint64_t now_ms);

  // Increases when a delay begins.  A cached kRemembered is valid only while this is unchanged.
  uint64_t delays() const { return delays_.load(); }
  size_t size() const;

 private:
  static constexpr size_t kGuessesMax = 8;

  struct Guess {
    std::string fingerprint;
    // kRefused: the network was at its limit, so it has counted only for the user.
    enum State : uint8_t { kRefused, kAwaitsHash, kWrong } state = kRefused;
  };
  // For a user in a network or on a host, or for a network or a host.
  struct Entry {
    std::string key;
    // User: the end of the delay.  Network: when the whole burst is available again.
    uint64_t until_ms = 0;
    uint64_t failed_ms = 0;
    uint32_t failures = 0;
    std::vector<Guess> guesses;  // the latest that were counted
    std::string correct;         // the remembered fingerprint
    std::string correct_hash;    // the hash that it matched

    bool remembers(const std::string& hash) const {
      return !correct.empty() && correct_hash == hash;
    }
    std::vector<Guess>::iterator find_guess(Bytes fingerprint);
  };

  Entry* find(const std::string& key);
  Entry* find_or_add(const std::string& key);
  std::string user_key(const PasswordAttempt& attempt);
  void remember(const std::string& key, const PasswordAttempt& attempt);
  uint64_t network_delay_ms(const PasswordAttempt& attempt, uint64_t now_ms);
  // These two count a guess unless they have done so before.
  Guess* count_for_user(Entry* user, const PasswordAttempt& attempt, uint64_t now_ms);
  void count_for_network(Guess* guess, const PasswordAttempt& attempt, uint64_t now_ms);
  void count_failure(Entry* user, uint64_t now_ms);

  mutable std::mutex mutex_;
  std::list<Entry> entries_;  // the most recently used first
  std::unordered_map<Bytes, std::list<Entry>::iterator> index_;
  std::atomic<uint64_t> delays_{0};
};

}  // namespace kvstore::node::runtime
