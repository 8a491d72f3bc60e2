// Lease records in table 1.
//
// A key with a TTL has a private lease, which the put creates and the key's next change removes.
// Expiry, failover and snapshots therefore deal only with leases.  Private lease ids are above all
// grantable ids, and clients never see them.
#pragma once

#include <cstdint>
#include <string>

#include "kv/types.hpp"

namespace kvstore::kv {

// Returns the unique private lease id for the `number`-th put with a TTL in `revision`.
uint64_t private_lease_id(uint64_t revision, uint64_t number);
inline bool is_private_lease(uint64_t id) {
  return id >> 63 != 0;
}

// Key "lease/" + be64(id).
struct LeaseRecord {
  uint64_t ttl_ms = 0;
  uint64_t generation = 0;  // increases each time the id is reused
  bool ending = false;      // being revoked: accepts no keys, cannot be renewed
  uint64_t owner = 0;       // the user who granted it or set the TTL; 0: none
  bool shared = false;      // any user who can write all of its keys may use it too
  void disown() {
    owner = 0;
    shared = false;
  }
  bool operator==(const LeaseRecord&) const = default;
};
inline constexpr Bytes kLeasePrefix = "lease/";

std::string lease_key(uint64_t id);
// CORRUPT if `key` is not a valid lease key.
Result<uint64_t> parse_lease_key(Bytes key);
std::string encode_lease(const LeaseRecord& record);
Result<LeaseRecord> decode_lease(Bytes bytes);

// Key "clock/" + be64(id): the lease time at which the TTL of a lease began.  For the id 0: the
// current lease time.  See LeaseCheckpoint.
struct LeaseTime {
  uint64_t id = 0;
  uint64_t time_ms = 0;
};
inline constexpr Bytes kLeaseTimePrefix = "clock/";
std::string lease_time_key(uint64_t id);
std::string encode_lease_time(uint64_t time_ms);
Result<LeaseTime> decode_lease_time(Bytes key, Bytes value);

// Key "leasekey/" + be64(id) + the user's key, with an empty value: the keys of a lease.
inline constexpr Bytes kLeaseIndexPrefix = "leasekey/";
std::string lease_keys_begin(uint64_t id);
std::string lease_keys_end(uint64_t id);
std::string lease_index_key(uint64_t id, Bytes key);
// Extracts the user key from a result of lease_index_key().
Bytes key_of_lease_index(Bytes index_key);

}  // namespace kvstore::kv
