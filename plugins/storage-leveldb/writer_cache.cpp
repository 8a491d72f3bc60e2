#include "writer_cache.hpp"

#include <kvstore/sdk/slice.hpp>

namespace kvstore::storage_leveldb {
namespace {

// The memory of an entry apart from its key and value.
constexpr uint64_t kCacheEntryBytes = 128;
constexpr size_t kCachedValueBytesMax = 1024;
// The cache is emptied when it has refused this many times its size.
constexpr uint64_t kRefusedCachesMax = 4;

}  // namespace

ChangeBuffer::Value WriterCache::get(const Layers& layers, uint32_t table, std::string_view key) {
  Table& cached = tables_[table];
  if (const auto found = cached.values.find(key); found != cached.values.end())
    return found->second ? ChangeBuffer::Value(*found->second) : std::nullopt;
  const ChangeBuffer::Value stored = layers.get_stored(table, key, &scratch_);
  const size_t value_bytes = stored ? stored->size() : 0;
  if (value_bytes > kCachedValueBytesMax) return stored;
  const uint64_t bytes = kCacheEntryBytes + key.size() + value_bytes;
  if (bytes_ + bytes > bytes_max_) {
    refused_bytes_ += bytes;
    if (refused_bytes_ > kRefusedCachesMax * bytes_max_) clear();
    return stored;
  }
  cached.values.emplace(key, stored);
  cached.bytes += bytes;
  bytes_ += bytes;
  return stored;
}

void WriterCache::on_write(const kvs_kv_op& op) {
  Table& cached = tables_[op.table];
  if (cached.values.empty()) return;
  if (op.kind == KVS_KV_DELETE_RANGE) return clear(cached);
  const auto found = cached.values.find(sdk::view(op.key));
  if (found == cached.values.end()) return;
  std::optional<std::string>& value = found->second;
  // A string keeps its memory, so the counts only grow until the next clear().
  const size_t capacity = value ? value->capacity() : 0;
  const size_t growth = op.value.len > capacity ? op.value.len - capacity : 0;
  if (op.kind == KVS_KV_DELETE || op.value.len > kCachedValueBytesMax ||
      bytes_ + growth > bytes_max_) {
    cached.values.erase(found);
  } else if (value && growth == 0) {
    value->assign(sdk::view(op.value));
  } else {
    value.emplace(sdk::view(op.value));
    cached.bytes += growth;
    bytes_ += growth;
  }
}

void WriterCache::clear() {
  for (Table& table : tables_) clear(table);
  refused_bytes_ = 0;
}

void WriterCache::clear(Table& table) {
  bytes_ -= table.bytes;
  table = Table();
}

}  // namespace kvstore::storage_leveldb
