#include "write_batch.hpp"

namespace kvstore::storage_leveldb {

Written::Range& Written::cover(std::string_view first, std::string_view last) {
  for (Range& range : deleted) {
    if (range.first.front() != first.front()) continue;
    if (first < range.first) range.first = first;
    if (last > range.last) range.last = last;
    return range;
  }
  return deleted.emplace_back(Range{std::string(first), std::string(last)});
}

void Written::add_deletion(std::string_view key, uint64_t known_value_bytes) {
  Range& range = cover(key, key);
  ++range.deletions;
  range.obsolete_bytes += known_value_bytes;
}

void Written::add_obsolete(std::string_view key, uint64_t bytes) {
  cover(key, key).obsolete_bytes += bytes;
}

void Written::add(const Written& other) {
  puts += other.puts;
  put_bytes += other.put_bytes;
  for (const Range& added : other.deleted) {
    Range& range = cover(added.first, added.last);
    range.deletions += added.deletions;
    range.obsolete_bytes += added.obsolete_bytes;
  }
}

void WriteBatch::put(const leveldb::Slice& key, const leveldb::Slice& value) {
  batch_.Put(key, value);
  ++written_.puts;
  written_.put_bytes += key.size() + value.size();
}

void WriteBatch::remove(const leveldb::Slice& key, uint64_t known_value_bytes) {
  batch_.Delete(key);
  written_.add_deletion({key.data(), key.size()}, known_value_bytes);
}

void WriteBatch::clear() {
  batch_.Clear();
  written_ = {};
}

}  // namespace kvstore::storage_leveldb
