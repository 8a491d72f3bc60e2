// Tracks lease expiry using only the leader's elapsed time. A lease never expires early.
//
// Every node tracks the leases that it has applied, but only the leader expires them. A lease gets
// its full TTL when it is granted, when it is kept alive, and when this node becomes leader. Each
// advance() counts at most `step_ms_max`, so that a node that was suspended does not expire all
// leases when it resumes.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "kv/apply/leases.hpp"
#include "kv/auth/rules.hpp"

namespace kvstore::node {

// Memory: about 200 bytes for each of at most kv::kLeasesMax leases.
class LeaseClock {
 public:
  explicit LeaseClock(uint64_t step_ms_max) : step_ms_max_(step_ms_max) {}

  struct Lease {
    uint64_t id = 0;
    uint64_t ttl_ms = 0;
    uint64_t remaining_ms = 0;  // 0: expiring
    bool ends = false;          // can no longer be renewed
    uint64_t owner = 0;         // the user who granted it; 0: none
    bool shared = false;        // see kv::LeaseRecord
  };

  // Advances the clock. Call before any of the methods below.
  void advance(uint64_t now_ms);

  // Records the lease changes that the state machine applied.
  void apply(const kv::LeaseChanges& changes);
  // Call when this node becomes leader. Resets every lease to its full TTL.
  void begin_leading();
  // Resets every lease to its full TTL. On a standby, the clock then stands still.
  void restart(bool is_paused);
  // Leaves a lease only what remains of its TTL after `elapsed_ms`.
  void set_elapsed(uint64_t id, uint64_t elapsed_ms);
  // The time that advance() has counted.
  uint64_t counted_ms() const { return clock_ms_; }

  // Returns up to `max` leases that have expired or are partly deleted. They can no longer be
  // renewed, unless end_not_proposed() reports that their LeaseEnd is in no log.
  std::vector<kv::LeaseRef> take_due(size_t max);
  void end_not_proposed(const std::vector<kv::LeaseRef>& leases);
  // Their LeaseEnd has met a damaged key.  Each is due again alone, after ever longer pauses.
  void end_failed(const std::vector<kv::LeaseRef>& leases);

  // Makes the granted leases of deleted users expire now, unless they are shared or their TTL is at
  // most `ttl_ms`.
  void expire_orphans(const kv::auth::Rules& rules, uint64_t ttl_ms);

  // Excludes a lease from take_due() while the caller revokes it.
  void hold(uint64_t id);
  void release(uint64_t id);

  // Resets the lease to its full TTL. Returns false if it does not exist or is ending.
  bool renew(uint64_t id);

  std::optional<Lease> find(uint64_t id) const;
  // Granted leases with ids above `after`, in order of their ids.
  std::vector<Lease> list(uint64_t after, size_t limit) const;
  // The same for the leases of one user and those without an owner.
  std::vector<Lease> list_for(uint64_t user, uint64_t after, size_t limit) const;
  size_t size() const { return leases_.size(); }
  // Number of leases that are per-key TTLs.
  size_t own_count() const { return own_count_; }
  // Number of leases that expired while this node was leader.
  uint64_t ended() const { return ended_; }

 private:
  const uint64_t step_ms_max_;
  struct Entry {
    uint64_t ttl_ms = 0;
    uint64_t generation = 0;
    uint64_t deadline_ms = 0;  // on clock_ms_
    bool ending = false;       // the state machine has deleted the first batch of keys
    bool proposed = false;     // a LeaseEnd is in flight
    bool overdue = false;      // it ends because it expired
    bool shared = false;
    uint8_t failures = 0;  // of its LeaseEnd
    uint32_t holds = 0;
    uint64_t owner = 0;
  };
  // A scheduled expiry check. The lease may have been renewed or deleted since.
  struct Look {
    uint64_t at_ms = 0;
    uint64_t id = 0;
    bool operator<(const Look& other) const { return at_ms > other.at_ms; }
  };

  void apply(const kv::LeaseChange& change);
  // Returns the deadline of a TTL that starts now. Adds 1 ms because the clock truncates.
  uint64_t full_time(uint64_t ttl_ms) const { return clock_ms_ + ttl_ms + 1; }
  Lease describe(uint64_t id, const Entry& entry) const;
  void look_at(uint64_t id, const Entry& entry);
  void look_at_all();

  std::map<uint64_t, Entry> leases_;
  std::set<std::pair<uint64_t, uint64_t>> by_owner_;  // owner and id of each granted lease
  size_t own_count_ = 0;
  uint64_t ended_ = 0;
  std::vector<Look> looks_;  // a heap, the earliest first
  uint64_t clock_ms_ = 0;
  uint64_t last_now_ms_ = 0;
  bool is_paused_ = false;
};

}  // namespace kvstore::node
