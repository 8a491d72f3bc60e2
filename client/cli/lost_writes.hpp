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
  std::set<std::string> expired = {};
  bool has_history = false;  // otherwise the deletions are inferred from the primary's keys
  bool is_proven = false;    // `revision` has the same time in both
  // Keys from before `revision` that differ on the primary.  Unless that is proven, they may be
  // lost.
  uint64_t older_keys = 0;
  bool has_rules = false;  // the access rules or namespaces may have changed too
};

// Returns true if `path` or one of its further files exists.
bool has_lost_writes_at(const std::string& path);
// Fails unless `path` and its further files can be created.
mirror::Failure check_lost_writes_path(const std::string& path);

// Writes the puts to `path`, any deletions to its ".deleted", and any older keys to its ".older".
// `planned` is the primary's status before the rejoin changed it.
client::Result<LostWrites> save_lost_writes(mirror::Side& primary, const kv::MirrorSide& planned,
                                            mirror::Side& former, uint64_t shared_revision,
                                            const std::string& path);

}  // namespace kvstore::cli
