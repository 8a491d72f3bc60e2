// A cache of upper bounds for the keys of each table in one snapshot.
#pragma once

#include <array>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/abi/state.h>

namespace kvstore::storage_leveldb {

// After each write, the watches scan the newest changes, which only a change buffer has.  A seek
// in LevelDB would read a block of each level to find that out again.  [any-thread]
class TableEnds {
 public:
  // Returns true if the table is known to have no key at or after `key`.
  bool ends_before(uint32_t table, std::string_view key) const {
    std::lock_guard lock(mutex_);
    return ends_[table] && *ends_[table] <= key;
  }
  void note_end_before(uint32_t table, std::string_view key) {
    std::lock_guard lock(mutex_);
    if (!ends_[table] || key < *ends_[table]) ends_[table] = key;
  }

 private:
  mutable std::mutex mutex_;
  std::array<std::optional<std::string>, KVS_STATE_TABLES> ends_;
};

}  // namespace kvstore::storage_leveldb
