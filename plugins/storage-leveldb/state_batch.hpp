// Writes the changes of one flush to LevelDB, atomically.
//
// LevelDB has no range deletion, so the keys are looked up and deleted individually.  If these
// deletions take at most kChunkBytes, all changes become one WriteBatch.
//
// Otherwise they are written in chunks to bound memory.  A redo record keeps them atomic.  It holds
// the ranges and the puts within them.  It is written first, together with all other changes, and
// is removed with the last chunk.  It is idempotent, so recovery applies it again.
#pragma once

#include <span>
#include <string_view>

#include <kvstore/abi/state.h>

#include "database.hpp"

namespace kvstore::storage_leveldb {

constexpr size_t kChunkBytes = 2u << 20;

// Range deletions must precede the other operations.
void write_changes(Database& db, std::span<const kvs_kv_op> ops, const kvs_log_id& applied,
                   std::string_view meta);
// Returns the redo record for these changes.
std::string encode_redo(std::span<const kvs_kv_op> ops, const kvs_log_id& applied,
                        std::string_view meta);
// Completes a write that a crash interrupted.  Throws CORRUPT if its redo record is damaged.
void finish_interrupted_write(Database& db);

}  // namespace kvstore::storage_leveldb
