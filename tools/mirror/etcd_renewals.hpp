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

// Only `unrelated` has leases that are known to have no copied key.  Kubernetes never renews its
// leases, so they are neither `idle` nor `unknown`.
struct LeaseFindings {
  LeaseGroup renewed;       // by a client, within their TTL
  LeaseGroup unrelated;     // the same
  LeaseGroup idle;          // not renewed by a client for all of their TTL
  LeaseGroup unknown;       // not observed for long enough; names the one that needs the most time
  bool needs_time = false;  // a few more seconds will tell more
  std::chrono::milliseconds time_to_judge{0};  // all of `unknown`, as far as that is known
  std::chrono::seconds sufficient_wait{0};     // to judge all leases from the beginning
};

// Not thread-safe.
class EtcdRenewals {
 public:
  // Lists the leases, and reads the remaining time of as many as fit into a moment.
  Failure observe(etcd::Client& client, const kv::Strings& prefixes);
  // Renews the leases that may have little time left.  Renewing the others would hide their
  // holders.  Call observe() first.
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
    Time free_at = Time::max();                // it would end by then without renew()
    bool was_idle = false;                     // until `free_at`
    uint64_t revision = 0;                     // at which the following were read
    std::string key;
    bool is_of_kubernetes = false;  // all of its keys are
  };

  static Time now();
  Failure read(etcd::Client& client, const kv::Strings& prefixes, uint64_t id, Lease* lease) const;

  std::map<uint64_t, Lease> leases_;
  uint64_t last_read_ = 0;
  uint64_t revision_ = 0;                   // of etcd, at the start of the latest observe()
  Time began_ = now(), observed_ = began_;  // the start of the latest observe()
  std::chrono::milliseconds renewal_time_{0};
  size_t further_rounds_ = 0;  // of observe(), until each lease has had its turn
};

}  // namespace kvstore::mirror
