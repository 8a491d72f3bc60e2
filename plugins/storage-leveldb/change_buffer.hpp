// Recent changes of the state, in memory.  Each change has the sequence number of its batch, so a
// reader can ignore the batches that came after its view.
//
// Keys are found by their hash.  They are sorted only for a scan, a range deletion or a flush,
// because a search in a tree would take most of the time of a write.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory_resource>
#include <mutex>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include <kvstore/abi/state.h>

#include "key_index.hpp"

namespace kvstore::storage_leveldb {

// begin <= key < end.  An empty end is the end of the table.
struct KeyRange {
  std::string_view begin;
  std::string_view end;

  bool contains(std::string_view key) const { return begin <= key && ends_after(key); }
  bool ends_after(std::string_view key) const { return end.empty() || key < end; }
  bool overlaps(const KeyRange& other) const {
    return ends_after(other.begin) && other.ends_after(begin);
  }
  // Grows until it includes `other`.
  void extend(const KeyRange& other) {
    begin = std::min(begin, other.begin);
    end = end.empty() || other.end.empty() ? std::string_view() : std::max(end, other.end);
  }
};

// Concurrency: one writer and any number of readers.
// Lifecycle: nothing is ever removed, so returned keys and values are valid as long as the buffer.
class ChangeBuffer {
 public:
  // The value of a key after a change.  nullopt: the key was deleted.
  using Value = std::optional<std::string_view>;
  class Cursor;

  ~ChangeBuffer() {
    if (counter_ != nullptr) *counter_ -= bytes_;
  }
  // Includes the buffer's size in `*counter` until it is destroyed.  Call it after the last add().
  void count_in(std::atomic<uint64_t>* counter) {
    counter_ = counter;
    *counter_ += bytes_;
  }

  // Copies the operations.  `sequence` must not decrease.
  void add(std::span<const kvs_kv_op> ops, uint64_t sequence);
  // Only the writer may call these three.  The first speeds up add() for the keys of `ops`.
  void prefetch(std::span<const kvs_kv_op> ops) const;
  uint64_t bytes() const { return bytes_; }
  size_t range_count() const { return range_count_; }

  // Returns false if no batch up to `sequence` changed the key.
  bool find(uint32_t table, const HashedKey& key, uint64_t sequence, Value* value) const;
  // Returns the ranges that overlap `bounds` and were deleted by batches up to `sequence`.  They
  // hide older data only: the buffer has its own deletion for each of its keys in such a range.
  // A range that continues the previous one is merged with it.
  std::vector<KeyRange> deleted_ranges(uint32_t table, KeyRange bounds, uint64_t sequence) const;

  // Returns operations with the effect of all batches: first the range deletions, then the last
  // change of each key in key order.  Call it only after the last add().
  std::vector<kvs_kv_op> net_changes() const;

 private:
  struct Version {
    uint64_t sequence;
    const Version* older;
    Value value;
  };
  struct DeletedRange {
    KeyRange keys;
    uint64_t sequence;
  };
  struct Entry {
    std::string_view key;
    const Version* newest;
  };
  using Sorted = std::pmr::map<std::string_view, Entry*>;
  struct Table {
    // Holds the entries and their keys apart from the values, so that a search touches few pages.
    std::pmr::monotonic_buffer_resource memory;
    std::vector<Entry*> entries;  // in the order of their creation
    KeyIndex<Entry> index;
    mutable Sorted sorted{&memory};  // the first entries; see sort()
    std::vector<DeletedRange> ranges;
    KeyRange bounds;  // of all ranges
  };

  static const Version* visible(const Version* newest, uint64_t sequence);
  void sort(const Table& table) const;
  Entry* find_or_insert(Table& table, const HashedKey& key);
  void add_version(Entry* entry, Value value, uint64_t sequence);
  void delete_range(Table& table, KeyRange keys, uint64_t sequence);
  std::string_view copy(std::string_view bytes, std::pmr::memory_resource& memory);

  mutable std::mutex mutex_;  // guards the tables
  std::array<Table, KVS_STATE_TABLES> tables_;
  std::pmr::monotonic_buffer_resource values_;
  uint64_t bytes_ = 0;
  size_t range_count_ = 0;
  std::atomic<uint64_t>* counter_ = nullptr;
};

// Iterates in one direction over the keys of one table that batches up to `sequence` changed.
class ChangeBuffer::Cursor {
 public:
  Cursor(const ChangeBuffer& buffer, uint32_t table, uint64_t sequence, bool reverse)
      : mutex_(buffer.mutex_),
        sorted_(buffer.tables_[table].sorted),
        sequence_(sequence),
        reverse_(reverse) {
    buffer.sort(buffer.tables_[table]);
  }

  // Moves to the first key of `keys`, or to the last one in reverse.  Iteration ends with the
  // range, whose bounds must stay valid until the next seek().
  void seek(KeyRange keys);
  void next();
  bool valid() const { return version_ != nullptr; }
  std::string_view key() const { return key_; }
  Value value() const { return version_->value; }

 private:
  void step();
  void skip_invisible();

  std::mutex& mutex_;
  const Sorted& sorted_;
  const uint64_t sequence_;
  const bool reverse_;
  KeyRange keys_;
  Sorted::const_iterator entry_;
  std::string_view key_;
  const Version* version_ = nullptr;
};

}  // namespace kvstore::storage_leveldb
