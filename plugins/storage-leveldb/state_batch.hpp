// Converts a kvs_kv_batch to LevelDB batches.
//
// LevelDB has no range deletion, so the keys are looked up and deleted individually.  A batch with
// up to kChunkDeletions such deletions becomes one atomic WriteBatch.
//
// A larger batch is written in chunks to bound memory.  A redo record keeps it atomic: the record
// holds the whole batch, is written first, and is removed with the last chunk.  Batches are
// idempotent, so recovery applies the record again.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>

#include <kvstore/abi/state.h>

#include "database.hpp"

namespace kvstore::storage_leveldb {

// Adds operations, in order, to a WriteBatch that it owns.  A full batch is passed to `flush`.
// Without `flush`, add() returns false when range deletions exceed kChunkDeletions keys.
class BatchBuilder {
 public:
  static constexpr uint64_t kChunkDeletions = 16384;
  static constexpr size_t kChunkBytes = 2u << 20;
  using Flush = std::function<void(WriteBatch*)>;

  // Set `has_ranges` if the operations include a DELETE_RANGE, which must see earlier puts of the
  // same batch.
  BatchBuilder(Database& db, bool has_ranges, Flush flush = nullptr)
      : db_(db), has_ranges_(has_ranges), flush_(std::move(flush)) {}

  [[nodiscard]] bool add(const kvs_kv_op& op);
  void add_applied(const kvs_log_id& at, const kvs_slice& meta);
  WriteBatch* batch() { return &batch_; }

 private:
  bool delete_range(const kvs_kv_op& op);
  bool remove(std::string_view key);
  void flush_if_full();

  Database& db_;
  const bool has_ranges_;
  Flush flush_;
  WriteBatch batch_;
  std::set<std::string, std::less<>> pending_;  // keys put in batch_, if has_ranges_
  uint64_t range_deletions_ = 0;
  std::string key_;
};

// Returns the redo record for a batch.
std::string encode_redo(const kvs_kv_batch& batch, const kvs_applied& applied);
// Applies a redo record in chunks, and removes it with the last chunk.  If `sync` is set, that
// write is synced.  Throws CORRUPT if the record is damaged.
void apply_redo(Database& db, const std::string& record, bool sync);

}  // namespace kvstore::storage_leveldb
