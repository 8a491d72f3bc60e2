// Notices clients that renew leases in etcd.  A renewal is in no watch and no log: it shows only as
// an expiry that has moved.
#pragma once

#include <chrono>
#include <map>
#include <string>
#include <vector>

#include "common/cluster.hpp"
#include "etcd/client.hpp"

namespace kvstore::mirror {

// TTLs in ms, by lease id.
using LeaseTtls = std::map<uint64_t, uint64_t>;

struct LeaseGroup {
  uint64_t count = 0;
  uint64_t id = 0;  // of one of them
  std::string key;  // of that one; may be empty

  // Returns a text such as "lease 1f with the key 'a' (and 2 more)".
  std::string text() const;
};

// Only `unrelated` has leases that are known to have no copied key.
struct LeaseFindings {
  LeaseGroup renewed;       // by a client, within their TTL
  LeaseGroup unrelated;     // the same
  LeaseGroup idle;          // not renewed for half of their TTL
  LeaseGroup unknown;       // not observed for long enough
  bool needs_time = false;  // a few more seconds will tell more
  bool has_unknown_lock = false;
};

// Not thread-safe.
class EtcdRenewals {
 public:
  // Lists the leases, and reads the remaining time of as many as fit into a moment.
  Failure observe(etcd::Client& client, const kv::Strings& prefixes);
  // Renews the leases that may have less than half of their TTL left.  Renewing the others would
  // hide their holders.  Call observe() first.
  Failure renew(etcd::Client& client);

  LeaseTtls ttls() const;
  LeaseFindings findings() const;

 private:
  // Nanoseconds would overflow with etcd's longest TTL.
  using Time = std::chrono::time_point<std::chrono::steady_clock, std::chrono::milliseconds>;
  struct Lease {
    std::chrono::seconds ttl{0};
    Time earliest = {}, latest = Time::max();  // bounds of the expiry, unless a client renews it
    uint64_t term = 0;                         // 0: not read yet
    Time held_until = {};                      // by a client's renewal
    bool was_idle = false;
    std::string key;
  };

  static Time now();
  static Failure read(etcd::Client& client, const kv::Strings& prefixes, uint64_t id, Lease* lease);

  std::map<uint64_t, Lease> leases_;
  uint64_t last_read_ = 0;
  Time began_ = now(), observed_ = began_;  // the start of the latest observe()
  std::chrono::milliseconds renewal_time_{0};
};

}  // namespace kvstore::mirror
