// Remembers which change wrote each recent version of a key.  A search for an old revision can then
// begin at its goal, instead of reading the changes that the links lead through.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "kv/records/record.hpp"

namespace kvstore::kv {

// A hash table of fixed size that drops its oldest entries.  A hint may be wrong, so the reader
// checks it against the change.  Several stores can therefore share one table, and neither a
// rejected transaction nor a new snapshot has to remove anything.  [any-thread]
class VersionHints {
 public:
  // The default grows to 8 MiB.
  explicit VersionHints(size_t entries = 1 << 20);

  void add(Bytes key, const Record& version);
  // Returns the oldest known change after `revision` among those that led to `newest`.
  std::optional<ChangePosition> find(Bytes key, const Record& newest, uint64_t revision) const;

 private:
  static constexpr size_t kBucketEntries = 8;
  struct alignas(uint64_t) Entry {
    uint32_t revision;     // its low bits
    uint32_t change : 10;  // likewise
    uint32_t tag : 22;     // from the hash; 0: unused
  };
  // One cache line, newest first.
  struct alignas(64) Bucket : std::array<Entry, kBucketEntries> {};

  std::unique_ptr<void, void (*)(void*)> memory_;
  std::span<Bucket> buckets_;
};

}  // namespace kvstore::kv
