// KVS_STORAGE_SALVAGE for one database.  These functions change its files.
#pragma once

#include <string>

#include <leveldb/db.h>

namespace kvstore::storage_leveldb {

// Opens a database that may lack files, or the end of its write-ahead file.  A missing table is
// replaced by one that fails every read, so that no older version of its pairs appears.
leveldb::Status open_damaged(const leveldb::Options& options, const std::string& dir,
                             leveldb::DB** db);

}  // namespace kvstore::storage_leveldb
