// Repairs the tail of LevelDB's append-only files after a power failure.
//
// The kernel writes pages in any order.  After a power failure, a file may have grown but lack some
// of its last pages, which read as zeros.  LevelDB either reports corruption or silently skips the
// gap.  Unsynced writes may be lost, but those that survive must be a prefix.
#pragma once

#include <cstdint>
#include <string>

namespace kvstore::storage_leveldb {

// Truncates the file at the first damaged or incomplete record, and makes the rest durable.  Throws
// CORRUPT if that record starts before `synced_bytes`.  LevelDB mistakes some damage for the end of
// the file, and would lose synced data.
void truncate_torn_tail(const std::string& path, uint64_t synced_bytes);

// Verifies a file that was synced completely.  Throws CORRUPT if any record is damaged.
void check_intact(const std::string& path);

// Verifies the synced records of a file that is in use, unless it has been removed.
void check_prefix(const std::string& path, uint64_t synced_bytes);

}  // namespace kvstore::storage_leveldb
