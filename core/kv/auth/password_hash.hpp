// The kinds of password hashes.
#pragma once

#include <algorithm>

#include "base/bytes.hpp"

namespace kvstore::kv::auth {

inline constexpr size_t kHashBytesMax = 255;

// Every login with the user's name costs one hash, so its cost must be bounded.  yescrypt has the
// default parameters of libcrypt's costs 1 to 8; bcrypt has at most cost 14.
inline bool is_supported_hash(Bytes hash) {
  const auto is_hash_character = [](char c) {
    return c == '$' || (c >= '.' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z');
  };
  if (hash.size() < 50 || hash.size() > kHashBytesMax) return false;
  if (!std::ranges::all_of(hash, is_hash_character) || hash[6] != '$') return false;
  for (const Bytes start : {"j75", "j85", "j7T", "j8T", "j9T", "jAT", "jBT", "jCT"}) {
    if (hash.starts_with("$y$") && hash.substr(3, 3) == start) return true;
  }
  const Bytes kind = hash.substr(0, 4), cost = hash.substr(4, 2);
  return (kind == "$2a$" || kind == "$2b$" || kind == "$2y$") && cost >= "04" && cost <= "14";
}

// etcd can check only these.
inline bool is_bcrypt_hash(Bytes hash) {
  return hash.size() == 60 && hash.starts_with("$2");
}

}  // namespace kvstore::kv::auth
