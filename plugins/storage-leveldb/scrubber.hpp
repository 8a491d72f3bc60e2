// kvs_scrub for one database.  It checks what LevelDB keeps in memory, and would read again only
// after a restart: cached blocks, the indexes of tables, the write-ahead file and the MANIFEST.
// The host's reads check the values in value files.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include <leveldb/db.h>

namespace kvstore::storage_leveldb {

// Concurrency: one thread at a time, while others use the database.
class Scrubber {
 public:
  // Returns false at the end of a cycle.  Throws sdk::Error.
  bool step(leveldb::DB& db, const std::string& dir);

 private:
  struct File {
    std::string path;
    uint64_t end;                         // of the part that remains
    uint64_t table = 0, table_bytes = 0;  // its number and size, if it is a table
  };

  void list_files(leveldb::DB& db, const std::string& dir);

  std::vector<File> files_;  // that remain in this cycle
};

}  // namespace kvstore::storage_leveldb
