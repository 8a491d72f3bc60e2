#include "kv/records/version_hints.hpp"

#include <atomic>
#include <cstdlib>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/assert.hpp"

namespace kvstore::kv {
namespace {

constexpr uint32_t kHintChangeMask = (1 << 10) - 1, kHintTagMask = (1 << 22) - 1;

// Identifies the key from its creation to its deletion.
uint64_t hash_generation(Bytes key, const Record& version) {
  return XXH3_64bits_withSeed(key.data(), key.size(), version.create_revision);
}

uint64_t hash_version(uint64_t generation, uint64_t version) {
  return XXH3_64bits_withSeed(&version, sizeof version, generation);
}

uint32_t hint_tag(uint64_t hash) {
  return static_cast<uint32_t>(hash >> 32) % kHintTagMask + 1;
}

}  // namespace

// Unlike a vector, calloc touches no page, so a node that overwrites few keys pays for few.
VersionHints::VersionHints(size_t entries) : memory_(nullptr, std::free) {
  const size_t count = entries / kBucketEntries;
  size_t bytes = (count + 1) * sizeof(Bucket);
  void* first = std::calloc(bytes, 1);
  KVS_ASSERT(first != nullptr);
  memory_.reset(first);
  std::align(alignof(Bucket), count * sizeof(Bucket), first, bytes);
  buckets_ = {static_cast<Bucket*>(first), count};
}

// Writers that meet in a bucket can lose an entry, which is harmless.
void VersionHints::add(Bytes key, const Record& version) {
  const uint64_t hash = hash_version(hash_generation(key, version), version.version);
  Entry entry{static_cast<uint32_t>(version.mod_revision), version.change & kHintChangeMask,
              hint_tag(hash) & kHintTagMask};
  for (Entry& slot : buckets_[hash % buckets_.size()]) {
    const Entry older = std::atomic_ref(slot).load(std::memory_order_relaxed);
    std::atomic_ref(slot).store(entry, std::memory_order_relaxed);
    entry = older;
  }
}

std::optional<ChangePosition> VersionHints::find(Bytes key, const Record& newest,
                                                 uint64_t revision) const {
  const uint64_t generation = hash_generation(key, newest);
  const auto change_of = [&](uint64_t version) -> std::optional<ChangePosition> {
    const uint64_t hash = hash_version(generation, version);
    for (Entry& slot : buckets_[hash % buckets_.size()]) {
      const Entry entry = std::atomic_ref(slot).load(std::memory_order_relaxed);
      if (entry.tag != hint_tag(hash)) continue;
      const uint32_t age = static_cast<uint32_t>(newest.mod_revision) - entry.revision;
      if (age >= newest.mod_revision - revision) break;
      return ChangePosition{newest.mod_revision - age, entry.change};
    }
    return std::nullopt;
  };
  // A binary search, in which a forgotten version counts as too old.
  std::optional<ChangePosition> oldest;
  for (uint64_t low = 2, high = newest.version; low < high;) {
    const uint64_t middle = low + (high - low) / 2;
    if (const std::optional<ChangePosition> change = change_of(middle)) {
      oldest = change;
      high = middle;
    } else {
      low = middle + 1;
    }
  }
  return oldest;
}

}  // namespace kvstore::kv
