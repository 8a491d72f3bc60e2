// A LevelDB batch that counts what it writes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include <leveldb/write_batch.h>

namespace kvstore::storage_leveldb {

// Statistics of one or more batches.
struct Written {
  // Bounds of the deleted and obsolete keys.  There is one range per first byte (the table or the
  // kind of key).
  struct Range {
    std::string first;
    std::string last;
    uint64_t deletions = 0;
    uint64_t obsolete_bytes = 0;  // as far as they are known
  };

  void add_deletion(std::string_view key, uint64_t known_value_bytes);
  // Records that the database has a value of this size which is no longer needed.
  void add_obsolete(std::string_view key, uint64_t bytes);
  void add(const Written& other);

  uint64_t puts = 0;
  uint64_t put_bytes = 0;
  std::vector<Range> deleted;

 private:
  Range& cover(std::string_view first, std::string_view last);
};

class WriteBatch {
 public:
  void put(const leveldb::Slice& key, const leveldb::Slice& value);
  void remove(const leveldb::Slice& key, uint64_t known_value_bytes = 0);
  void clear();
  size_t bytes() const { return batch_.ApproximateSize(); }

  leveldb::WriteBatch* raw() { return &batch_; }
  const Written& written() const { return written_; }

 private:
  leveldb::WriteBatch batch_;
  Written written_;
};

}  // namespace kvstore::storage_leveldb
