// Password hashes in the format of crypt(3).  New hashes use yescrypt.  Hashes imported from etcd
// use bcrypt.  A hash takes tens of milliseconds, so only the login thread computes them while a
// node runs.  [any-thread]
#pragma once

#include <cstdint>
#include <string>

#include "base/status.hpp"

namespace kvstore::node::runtime {

inline constexpr size_t kPasswordBytesMax = 511;
// One hash at these costs takes 128 MiB of memory, or about one second.
inline constexpr uint64_t kYescryptCostMax = 8;
inline constexpr uint64_t kBcryptCostMax = 14;

// Returns true if the password has 1 to kPasswordBytesMax bytes and no NUL.
bool is_valid_password(Bytes password);

// Returns yescrypt's parameters and a new salt.  `cost` is in 1..kYescryptCostMax.  No password
// matches the result, but verifying one takes as long as with a real hash.
std::string make_hash_setting(uint64_t cost);

// Errors: INVALID for an invalid password; BUSY if there is not enough memory.
Result<std::string> hash_password(Bytes password, uint64_t cost);

// Returns INVALID unless `hash` is a yescrypt or bcrypt hash within the cost limits.
Status check_hash_cost(Bytes hash);

bool password_matches(Bytes password, const std::string& hash);

}  // namespace kvstore::node::runtime
