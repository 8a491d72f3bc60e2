// Finds the TTLs of leases, which a watch does not report.
#pragma once

#include <cstdint>
#include <unordered_map>

#include <kvstore/client/client.hpp>

namespace kvstore::backup {

// Asks for each lease once.  If many are new, it lists all leases instead, so that the round trips
// do not limit the rate of changes.  Use a new object from time to time, because ids can be reused.
class LeaseTtls {
 public:
  // Returns 0 if the lease has ended.  `revision` is that of the put that uses it.
  client::Result<uint64_t> ttl_ms(client::Client& client, uint64_t lease, uint64_t revision);

 private:
  std::unordered_map<uint64_t, uint64_t> known_;
  uint64_t listed_revision_ = 0;  // the list had all live leases that were used up to this revision
  size_t requests_ = 0;           // since the last list
};

}  // namespace kvstore::backup
