// The stored values of the keys that the writer has read.
//
// The host reads a key before it replaces it.  Without this cache, that searches two change
// buffers, two memtables and several tables, and takes longer than the write.
#pragma once

#include <array>
#include <cstdint>
#include <memory_resource>
#include <span>
#include <string>
#include <string_view>

#include "key_index.hpp"
#include "layers.hpp"

namespace kvstore::storage_leveldb {

// A full cache takes no new keys, and is emptied after many misses.  Unlike LRU, that costs little
// when the writer uses more keys than fit.  Not thread-safe.
class WriterCache {
 public:
  explicit WriterCache(uint64_t bytes_max) : bytes_max_(bytes_max) {}

  // Like layers.get_stored() on the newest layers.  The result is valid until the next call.
  ChangeBuffer::Value get(const Layers& layers, uint32_t table, std::string_view key);
  // Speeds up get() for these keys.
  void prefetch(uint32_t table, std::span<const kvs_slice> keys) const;
  // Call it for every operation that the change buffer gets.
  void on_write(const kvs_kv_op& op);
  void clear();

 private:
  struct Entry {
    std::string_view key;
    std::span<char> room{};  // for the value
    ChangeBuffer::Value value{};
    bool is_known = false;  // false if the value did not fit
  };
  struct Table {
    std::pmr::monotonic_buffer_resource memory;
    KeyIndex<Entry> index;
    uint64_t bytes = 0;
  };

  void store(Table& table, Entry* entry, ChangeBuffer::Value value);
  bool reserve(Table& table, uint64_t bytes);
  void clear(Table& table);

  const uint64_t bytes_max_;
  uint64_t bytes_ = 0;
  uint64_t refused_bytes_ = 0;  // since the last clear()
  std::array<Table, KVS_STATE_TABLES> tables_;
  std::string scratch_;
};

}  // namespace kvstore::storage_leveldb
