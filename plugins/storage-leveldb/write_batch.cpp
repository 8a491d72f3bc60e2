#include "write_batch.hpp"

namespace kvstore::storage_leveldb {

void Written::cover(std::string_view first, std::string_view last) {
  for (Range& range : deleted) {
    if (range.first.front() != first.front()) continue;
    if (first < range.first) range.first = first;
    if (last > range.last) range.last = last;
    return;
  }
  deleted.push_back({std::string(first), std::string(last)});
}

void Written::add_deletion(std::string_view key) {
  ++deletions;
  cover(key, key);
}

void Written::add_obsolete(std::string_view key, uint64_t bytes) {
  obsolete_bytes += bytes;
  cover(key, key);
}

void Written::add(const Written& other) {
  obsolete_bytes += other.obsolete_bytes;
  puts += other.puts;
  put_bytes += other.put_bytes;
  deletions += other.deletions;
  for (const Range& range : other.deleted) cover(range.first, range.last);
}

void WriteBatch::put(const leveldb::Slice& key, const leveldb::Slice& value) {
  batch_.Put(key, value);
  ++written_.puts;
  written_.put_bytes += key.size() + value.size();
}

void WriteBatch::remove(const leveldb::Slice& key, uint64_t known_value_bytes) {
  written_.obsolete_bytes += known_value_bytes;
  batch_.Delete(key);
  written_.add_deletion({key.data(), key.size()});
}

void WriteBatch::clear() {
  batch_.Clear();
  written_ = {};
}

}  // namespace kvstore::storage_leveldb
