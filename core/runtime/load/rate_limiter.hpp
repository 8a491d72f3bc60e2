// Enforces load.limits in one keyspace of one node.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <tuple>
#include <utility>

#include "kv/auth/rules.hpp"
#include "runtime/load_options.hpp"

namespace kvstore::node::runtime {

// Two token buckets that each hold one second of their rate.  The cost of a request is not known
// in advance, so they can go into debt.  [any-thread]
class Allowance {
 public:
  explicit Allowance(const RateLimit& limit)
      : calls_per_second_(limit.calls_per_second), bytes_per_second_(limit.bytes_per_second) {}

  // Takes `calls` and returns 0, or returns the nanoseconds until that will be possible.
  uint64_t try_call(uint64_t now_ns, uint64_t calls = 1);
  void charge(uint64_t bytes, uint64_t calls, uint64_t now_ns);
  bool is_full(uint64_t now_ns);

 private:
  const uint64_t calls_per_second_, bytes_per_second_;
  std::mutex mutex_;
  uint64_t calls_full_ns_ = 0, bytes_full_ns_ = 0;  // when each bucket will be full again
};

struct ClientName {
  std::string user;     // or the name in the certificate, if there is no such user; may be empty
  std::string address;  // without the port
  bool operator==(const ClientName&) const = default;
};

// [any-thread]
class RateLimiter {
 public:
  // Further clients share one allowance for each limit.
  static constexpr size_t kClientsMax = 16'384;

  RateLimiter(const LoadOptions* options, std::string keyspace)
      : options_(options), keyspace_(std::move(keyspace)) {}

  // Returns the client's allowance under the first limit that matches, or null.
  std::shared_ptr<Allowance> find(const ClientName& client, const kv::auth::Rules& rules,
                                  uint64_t now_ns);

 private:
  using Key = std::tuple<const RateLimit*, std::string, std::string>;  // with user or address

  const LoadOptions* const options_;
  const std::string keyspace_;
  std::mutex mutex_;                          // guards the following
  std::shared_ptr<const RateLimits> limits_;  // of allowances_
  std::map<Key, std::shared_ptr<Allowance>> allowances_;
  uint64_t sweep_due_ns_ = 0;
};

}  // namespace kvstore::node::runtime
