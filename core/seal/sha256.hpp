// SHA-256.  [any-thread]
#pragma once

#include <string>

#include "base/bytes.hpp"

namespace kvstore::seal {

// Returns the 32 bytes of the digest.
std::string sha256(Bytes data);
// Returns the digest as 64 lower-case hexadecimal digits.
std::string sha256_hex(Bytes data);

}  // namespace kvstore::seal
