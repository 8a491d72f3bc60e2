// Compares the history in a machine's store with a model that keeps every revision.
#pragma once

#include <functional>

#include "model.hpp"

namespace kvstore::kv::test {

// Coverage counters, which show that the random logs reach each case.
struct PastOutcomes {
  uint64_t reads = 0;        // of old revisions
  uint64_t large_reads = 0;  // of old values in parts
  uint64_t changes = 0;
  uint64_t refused = 0;  // below the compacted revision

  void add(const PastOutcomes& other) {
    reads += other.reads;
    large_reads += other.large_reads;
    changes += other.changes;
    refused += other.refused;
  }
};

// Checks items, random pages in both directions, counts and values at every readable revision, and
// every change since the compacted revision.
PastOutcomes check_past(Machine& m, const Model& model,
                        const std::function<uint64_t(uint64_t)>& below);

}  // namespace kvstore::kv::test
