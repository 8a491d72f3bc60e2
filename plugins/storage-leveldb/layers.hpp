// Reads the state through its three layers: two change buffers and the database below them.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/state_table.hpp>

#include "change_buffer.hpp"
#include "database.hpp"
#include "value_files.hpp"

namespace kvstore::storage_leveldb {

// The state after one batch.  A copy keeps showing that state.
struct Layers {
  // Returns the key's value, which is valid as long as this object and `scratch`.
  ChangeBuffer::Value get(uint32_t table, std::string_view key, std::string* scratch) const;
  // Like get(), but returns the reference of a value that is in a value file.
  ChangeBuffer::Value get_stored(uint32_t table, std::string_view key, std::string* scratch) const;
  // Returns the value that `stored` stands for.  It may point into `scratch`.
  ChangeBuffer::Value resolve(ChangeBuffer::Value stored, std::string* scratch) const;
  // Returns the part of a value that needs no value file.  It points into `stored`.
  sdk::Head head_of(std::string_view stored) const;

  uint64_t sequence = 0;  // counts the batches since the state was opened
  kvs_log_id applied{};
  std::shared_ptr<const std::string> meta;

  std::shared_ptr<ChangeBuffer> active;
  std::shared_ptr<ChangeBuffer> previous;
  std::shared_ptr<Database> db;
  // Has everything that is older than `previous`, and may have `previous` too.  It must be released
  // before `db`.
  std::shared_ptr<const Snapshot> snapshot;
  std::shared_ptr<const ValueList> values;
};

// Iterates in one direction over the stored pairs of one table.  Must not outlive the layers.
class MergingIterator {
 public:
  // Starts at the first pair within the bounds of `options`.
  // With `skips_damage`, it omits unreadable blocks, and may then show older versions.
  MergingIterator(const Layers& layers, const sdk::Range& range, bool skips_damage = false);

  // Moves to the first pair at or after `key` (in reverse: at or before it) within the bounds.
  void seek(std::string_view key);
  void next();
  bool valid() const { return layer_ != kNone; }
  // Both are valid until the iterator moves.
  std::string_view key() const { return key_of(layer_); }
  std::string_view value() const;
  // Throws if a read has failed.  The pairs since the last call must not be used then:
  // they may be older versions, see has_pair().  A check for each pair would slow scans by a fifth.
  void check_status() const {
    if (!skips_damage_) check(stored_->status());
  }

 private:
  // Layers are numbered from the newest to the oldest.
  static constexpr size_t kDatabase = 2;
  static constexpr size_t kNone = 3;

  void seek_all(KeyRange keys);
  void seek_database(std::string_view boundary);
  void read_stored_key();
  bool has_key(size_t layer) const;
  std::string_view key_of(size_t layer) const;
  size_t nearest_layer() const;
  const KeyRange* hiding_range() const;
  void skip_key();
  void skip_deleted();

  const bool skips_damage_;
  const uint32_t table_;
  const bool reverse_;
  const std::string lower_;
  const std::string upper_;
  std::string target_;  // the bound that the last seek() moved
  std::array<ChangeBuffer::Cursor, kDatabase> cursors_;
  std::array<std::vector<KeyRange>, kDatabase> deleted_;
  TableEnds& ends_;
  std::unique_ptr<leveldb::Iterator> stored_;
  std::optional<std::string_view> stored_key_;  // its key, unless it has left the bounds
  size_t layer_ = kNone;                        // the layer of the current pair
};

}  // namespace kvstore::storage_leveldb
