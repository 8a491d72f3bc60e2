// A hash table from keys to entries that the caller owns.  Entries cannot be removed.
//
// A lookup usually misses the CPU's caches twice.  std::unordered_map follows four pointers, which
// takes a third of the writer's time with 100,000 keys.
#pragma once

#include <algorithm>
#include <cstdint>
#include <random>
#include <string_view>
#include <utility>
#include <vector>

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace kvstore::storage_leveldb {

// A key with its hash, for lookups in several indexes.
struct HashedKey {
  explicit HashedKey(std::string_view bytes)
      : key(bytes), hash(XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed())) {}

  std::string_view key;
  uint64_t hash;

 private:
  // Random, so that clients cannot choose keys that collide.
  static uint64_t seed() {
    static const uint64_t chosen = uint64_t{std::random_device()()} << 32 | std::random_device()();
    return chosen;
  }
};

// `Entry` has a member `key`.  Not thread-safe.
template <typename Entry>
class KeyIndex {
 public:
  // The average memory per entry.
  static constexpr uint64_t kBytesPerEntry = 32;

  bool empty() const { return size_ == 0; }

  Entry* find(const HashedKey& wanted) const {
    if (empty()) return nullptr;
    for (size_t i = wrap(wanted.hash);; i = wrap(i + 1)) {
      const Slot& slot = slots_[i];
      if (slot.entry == nullptr || (slot.hash == wanted.hash && slot.entry->key == wanted.key))
        return slot.entry;
    }
  }

  // Start to load what find() needs into the CPU's cache.  For many keys, call the first for all of
  // them, then the second.
  void prefetch_slot(const HashedKey& key) const {
    if (!empty()) prefetch(&slots_[wrap(key.hash)]);
  }
  void prefetch_entry(const HashedKey& key) const {
    if (empty()) return;
    for (size_t i = wrap(key.hash); slots_[i].entry != nullptr; i = wrap(i + 1)) {
      if (slots_[i].hash != key.hash) continue;
      // Three cache lines, for the key and the value that follow the entry.
      const auto entry = reinterpret_cast<uintptr_t>(slots_[i].entry);
      for (const uintptr_t at : {entry, entry + 64, entry + 128})
        prefetch(reinterpret_cast<const void*>(at));
      return;
    }
  }

  // The index must not have the key yet.
  void insert(const HashedKey& key, Entry* entry) {
    if (size_ >= slots_.size() / 4 * 3) grow();
    place({key.hash, entry});
    ++size_;
  }

 private:
  struct Slot {
    uint64_t hash = 0;
    Entry* entry = nullptr;
  };

  static void prefetch(const void* address) {
    __builtin_prefetch(address);
    asm volatile("");  // gcc removes the calls of a function that has no other effect
  }

  size_t wrap(uint64_t position) const { return position & (slots_.size() - 1); }

  void place(const Slot& slot) {
    size_t i = wrap(slot.hash);
    while (slots_[i].entry != nullptr) i = wrap(i + 1);
    slots_[i] = slot;
  }

  void grow() {
    const size_t count = std::max<size_t>(2 * slots_.size(), 16);
    for (const Slot& slot : std::exchange(slots_, std::vector<Slot>(count))) {
      if (slot.entry != nullptr) place(slot);
    }
  }

  std::vector<Slot> slots_;  // a power of two; linear probing
  size_t size_ = 0;
};

}  // namespace kvstore::storage_leveldb
