// Compares the keys of two clusters at one revision.
#pragma once

#include <cstdint>

#include "mirror/side.hpp"

namespace kvstore::mirror {

struct Comparison {
  uint64_t revision = 0;
  uint64_t keys = 0;
  uint64_t longest_key_bytes = 0;
};

// Compares the values, revisions, versions, leases and TTLs of the copied keys, at the newest
// revision that both statuses have.  The first difference is an error with the code "differs".
client::Result<Comparison> compare_sides(Side& source, Side& target);

// Returns a key that this revision has changed, or "" if that is unknown.
std::string key_changed_at(Cluster& cluster, uint64_t revision);

}  // namespace kvstore::mirror
