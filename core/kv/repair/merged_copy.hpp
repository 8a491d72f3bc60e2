// Copies a state from several equal replicas, each of which may be damaged in other places.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "kv/store.hpp"

namespace kvstore::kv {

// Consecutive pairs of one table.  It has none only at the end of the table.
struct PairRun {
  std::vector<std::pair<std::string, std::string>> pairs;
  bool is_last = false;

  std::string encode() const;
  static Result<PairRun> decode(Bytes bytes);
};

// Reads approximately half a MiB from `lower` on, or less if damage follows.
Result<PairRun> read_run(View& view, uint32_t table, Bytes lower);

// Does the same on one replica.  All sources must have applied the same entries.
using RunSource = std::function<Result<PairRun>(uint32_t table, Bytes lower)>;

// Takes each run from the first source that can read it.  If none can, returns the first error
// that is not damage, or else CORRUPT.
Status copy_merged(std::span<const RunSource> sources, const PairSink& sink);

}  // namespace kvstore::kv
