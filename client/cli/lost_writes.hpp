// Saves the writes of a fenced store that the primary lacks.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "mirror/side.hpp"

namespace kvstore::cli {

struct LostWrites {
  uint64_t revision = 0;  // both had the same history up to here; 0: unknown
  uint64_t puts = 0;
  std::set<std::string> deletions = {};  // bounded by the history or the keys of a cluster
  bool has_rules = false;                // the access rules or namespaces may have changed too
};

// Fails unless `path` and its ".deleted" can be created.
mirror::Failure check_lost_writes_path(const std::string& path);

// Writes the puts to `path`, and the deletions to its ".deleted" if there are any.  `planned` is
// the primary's status before the rejoin changed it.
client::Result<LostWrites> save_lost_writes(mirror::Side& primary, const kv::MirrorSide& planned,
                                            mirror::Side& former, uint64_t shared_revision,
                                            const std::string& path);

}  // namespace kvstore::cli
