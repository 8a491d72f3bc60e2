// kvs_scrub for one database.  Only rows have checksums, and the host's reads check those.
#pragma once

#include <cstdint>
#include <string>

#include <kvstore/sdk/file.hpp>
#include <kvstore/sdk/page_cache.hpp>

#include "sqlite.hpp"

namespace kvstore::storage_sqlite {

// It must outlive all connections: closing any descriptor of the database releases SQLite's locks.
// The write-ahead file has no locks.
class Scrubber {
 public:
  // SQLite would go on using a deleted file until the next start.
  static void check_files(const std::string& path) {
    for (const std::string& file : {path, path + "-wal"}) sdk::require_file(file);
  }

  // Returns false at the end of a cycle.
  bool step(const std::string& path) {
    const std::string wal = path + "-wal";
    check_files(path);
    if (database_.get() < 0) database_ = sdk::Fd::open(path, O_RDONLY);
    if (database_end_ + wal_end_ == 0) {
      database_end_ = size_of_file(path);
      wal_end_ = size_of_file(wal);
    }
    database_end_ = sdk::reload_pages(database_.get(), database_end_);
    if (wal_end_ != 0) wal_end_ = sdk::reload_pages(sdk::Fd::open(wal, O_RDONLY).get(), wal_end_);
    return database_end_ + wal_end_ != 0;
  }

 private:
  sdk::Fd database_;
  uint64_t database_end_ = 0, wal_end_ = 0;  // of the parts that remain in this cycle
};

}  // namespace kvstore::storage_sqlite
