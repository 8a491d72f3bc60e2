#include "writer_cache.hpp"

#include <utility>

#include <kvstore/sdk/slice.hpp>

namespace kvstore::storage_leveldb {
namespace {

// A value may grow by this much in place, as it does when its revisions get longer.
constexpr size_t kGrowthBytes = 8;
constexpr size_t kCachedValueBytesMax = 1024;
// The cache is emptied when it has refused this many times its size.
constexpr uint64_t kRefusedCachesMax = 4;

}  // namespace

ChangeBuffer::Value WriterCache::get(const Layers& layers, uint32_t table, std::string_view key) {
  if (refused_bytes_ > kRefusedCachesMax * bytes_max_) clear();
  Table& cached = tables_[table];
  const HashedKey hashed(key);
  Entry* entry = cached.index.find(hashed);
  if (entry != nullptr && entry->is_known) return entry->value;
  const ChangeBuffer::Value stored = layers.get_stored(table, key, &scratch_);
  if (stored && stored->size() > kCachedValueBytesMax) return stored;
  if (entry == nullptr) {
    if (!reserve(cached, sizeof(Entry) + key.size() + cached.index.kBytesPerEntry)) return stored;
    void* const memory = cached.memory.allocate(sizeof(Entry) + key.size(), alignof(Entry));
    char* const copy = static_cast<char*>(memory) + sizeof(Entry);
    entry = new (memory) Entry{.key = {copy, key.copy(copy, key.size())}};
    cached.index.insert(hashed, entry);
  }
  store(cached, entry, stored);
  return stored;
}

void WriterCache::prefetch(uint32_t table, std::span<const kvs_slice> keys) const {
  const KeyIndex<Entry>& index = tables_[table].index;
  for (const kvs_slice& key : keys) index.prefetch_slot(HashedKey(sdk::view(key)));
  for (const kvs_slice& key : keys) index.prefetch_entry(HashedKey(sdk::view(key)));
}

void WriterCache::on_write(const kvs_kv_op& op) {
  Table& cached = tables_[op.table];
  if (cached.index.empty()) return;
  if (op.kind == KVS_KV_DELETE_RANGE) return clear(cached);
  if (Entry* const entry = cached.index.find(HashedKey(sdk::view(op.key))))
    store(cached, entry, op.kind == KVS_KV_PUT ? std::optional(sdk::view(op.value)) : std::nullopt);
}

void WriterCache::store(Table& table, Entry* entry, ChangeBuffer::Value value) {
  entry->is_known = false;
  if (value && value->size() > entry->room.size()) {
    const size_t bytes = value->size() + kGrowthBytes;
    if (value->size() > kCachedValueBytesMax || !reserve(table, bytes)) return;
    entry->room = {static_cast<char*>(table.memory.allocate(bytes, 1)), bytes};
  }
  char* const data = entry->room.data();
  entry->value = value ? ChangeBuffer::Value({data, value->copy(data, value->size())}) : value;
  entry->is_known = true;
}

// Memory returns only when a table is cleared.
bool WriterCache::reserve(Table& table, uint64_t bytes) {
  if (bytes_ + bytes > bytes_max_) {
    refused_bytes_ += bytes;
    return false;
  }
  table.bytes += bytes;
  bytes_ += bytes;
  return true;
}

void WriterCache::clear() {
  for (Table& table : tables_) clear(table);
  refused_bytes_ = 0;
}

void WriterCache::clear(Table& table) {
  bytes_ -= std::exchange(table.bytes, 0);
  table.index = {};
  table.memory.release();
}

}  // namespace kvstore::storage_leveldb
