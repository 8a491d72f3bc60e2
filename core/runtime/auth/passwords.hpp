// Password hashes in the format of crypt(3).  New hashes use yescrypt.  Hashes imported from etcd
// use bcrypt.  A hash takes tens of milliseconds, so only the login thread computes them while a
// node runs.  [any-thread]
#pragma once

#include <cstdint>
#include <string>

#include "base/status.hpp"

namespace kvstore::node::runtime {

// One hash at this cost takes 128 MiB of memory.
inline constexpr uint64_t kYescryptCostMax = 8;

// Returns a hash's parameters and a new salt.  `cost` is in 1..kYescryptCostMax.  `for_etcd`
// selects bcrypt, which etcd can check, instead of yescrypt.  No password matches the result, but
// verifying one takes as long as with a real hash.
std::string make_hash_setting(uint64_t cost, bool for_etcd = false);

// Errors: INVALID for an invalid password; BUSY if there is not enough memory.
Result<std::string> hash_password(Bytes password, uint64_t cost, bool for_etcd = false);

// auth.user.put has limited the cost of the hash.
bool password_matches(Bytes password, const std::string& hash);

}  // namespace kvstore::node::runtime
