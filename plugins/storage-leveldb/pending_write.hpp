// One write on its way into the change buffer.  Large values go to the value files at once, and the
// buffer gets their references.
#pragma once

#include <deque>
#include <span>
#include <string>
#include <string_view>

#include "layers.hpp"
#include "value_files.hpp"
#include "writer_cache.hpp"

namespace kvstore::storage_leveldb {

// Lifecycle: any number of changes, then finish().  Borrows the values until then.
class PendingWrite {
 public:
  // `layers` has the sequence number of this write, so that it shows the changes so far.
  PendingWrite(Layers layers, ValueWriter* values, WriterCache* cache)
      : layers_(std::move(layers)), values_(*values), cache_(*cache) {}

  // `may_separate` allows new references.
  void add(std::span<const kvs_kv_op> ops, bool may_separate);
  // Writes `body` to the active file, unless the key no longer has the reference `stored` to it.
  void move(uint32_t table, std::string_view key, std::string_view stored, std::string_view body);
  void finish() { values_.write(); }

  ValueWriter& values() { return values_; }

 private:
  std::string_view with_stored(std::string_view prefix, const kvs_kv_op& source, bool may_separate);
  void put(uint32_t table, const kvs_slice& key, std::string_view stored);
  void record(const kvs_kv_op& op);

  const Layers layers_;
  ValueWriter& values_;
  WriterCache& cache_;
  std::deque<std::string> joined_;
  std::string scratch_;
  std::string encoded_;
};

}  // namespace kvstore::storage_leveldb
