#include "change_buffer.hpp"

#include <algorithm>

#include <kvstore/sdk/slice.hpp>

namespace kvstore::storage_leveldb {
namespace {

// The size of a node of std::map with a key and a pointer.
constexpr uint64_t kIndexEntryBytes = 56;

}  // namespace

void ChangeBuffer::add(std::span<const kvs_kv_op> ops, uint64_t sequence) {
  for (const kvs_kv_op& op : ops) {
    Table& table = tables_[op.table];
    Value value;
    if (op.kind == KVS_KV_PUT) value = copy(sdk::view(op.value), values_);
    std::lock_guard lock(mutex_);
    if (op.kind == KVS_KV_DELETE_RANGE) {
      delete_range(table, {sdk::view(op.key), sdk::view(op.value)}, sequence);
    } else {
      add_version(find_or_insert(table, sdk::view(op.key)), value, sequence);
    }
  }
}

ChangeBuffer::Index::iterator ChangeBuffer::find_or_insert(Table& table, std::string_view key) {
  Index& index = table.index;
  // Ascending keys, such as those of the history, need no search.
  const bool is_last = index.empty() || index.rbegin()->first < key;
  const auto entry = is_last ? index.end() : index.lower_bound(key);
  if (!is_last && entry->first == key) return entry;
  bytes_ += kIndexEntryBytes;
  return index.emplace_hint(entry, copy(key, table.memory), nullptr);
}

void ChangeBuffer::add_version(Index::iterator entry, Value value, uint64_t sequence) {
  bytes_ += sizeof(Version);
  void* memory = values_.allocate(sizeof(Version), alignof(Version));
  entry->second = new (memory) Version{sequence, entry->second, value};
}

void ChangeBuffer::delete_range(Table& table, KeyRange keys, uint64_t sequence) {
  auto entry = table.index.lower_bound(keys.begin);
  for (; entry != table.index.end() && keys.ends_after(entry->first); ++entry) {
    if (entry->second->value) add_version(entry, std::nullopt, sequence);
  }
  table.ranges.push_back(
      {{copy(keys.begin, table.memory), copy(keys.end, table.memory)}, sequence});
  ++range_count_;
}

std::string_view ChangeBuffer::copy(std::string_view bytes, std::pmr::memory_resource& memory) {
  bytes_ += bytes.size();
  char* data = static_cast<char*>(memory.allocate(bytes.size(), 1));
  bytes.copy(data, bytes.size());
  return {data, bytes.size()};
}

const ChangeBuffer::Version* ChangeBuffer::visible(const Version* newest, uint64_t sequence) {
  while (newest != nullptr && newest->sequence > sequence) newest = newest->older;
  return newest;
}

bool ChangeBuffer::find(uint32_t table, std::string_view key, uint64_t sequence,
                        Value* value) const {
  const Table& changes = tables_[table];
  std::lock_guard lock(mutex_);
  const auto entry = changes.index.find(key);
  const Version* version =
      entry != changes.index.end() ? visible(entry->second, sequence) : nullptr;
  *value = version != nullptr ? version->value : std::nullopt;
  return version != nullptr || std::ranges::any_of(changes.ranges, [&](const DeletedRange& range) {
           return range.sequence <= sequence && range.keys.contains(key);
         });
}

std::vector<KeyRange> ChangeBuffer::deleted_ranges(uint32_t table, KeyRange bounds,
                                                   uint64_t sequence) const {
  std::vector<KeyRange> found;
  std::lock_guard lock(mutex_);
  for (const DeletedRange& range : tables_[table].ranges) {
    if (range.sequence <= sequence && range.keys.overlaps(bounds)) found.push_back(range.keys);
  }
  return found;
}

std::vector<kvs_kv_op> ChangeBuffer::net_changes() const {
  std::vector<kvs_kv_op> ops;
  for (uint32_t table = 0; table < tables_.size(); ++table) {
    for (const auto& [keys, sequence] : tables_[table].ranges) {
      ops.push_back({KVS_KV_DELETE_RANGE, table, sdk::slice(keys.begin), sdk::slice(keys.end)});
    }
  }
  for (uint32_t table = 0; table < tables_.size(); ++table) {
    for (const auto& [key, version] : tables_[table].index) {
      const uint32_t kind = version->value ? KVS_KV_PUT : KVS_KV_DELETE;
      ops.push_back({kind, table, sdk::slice(key), sdk::slice(version->value.value_or(""))});
    }
  }
  return ops;
}

void ChangeBuffer::Cursor::seek(KeyRange keys) {
  keys_ = keys;
  std::lock_guard lock(mutex_);
  if (reverse_) {
    entry_ = keys.end.empty() ? index_.end() : index_.lower_bound(keys.end);
    step();
  } else {
    entry_ = index_.lower_bound(keys.begin);
  }
  skip_invisible();
}

void ChangeBuffer::Cursor::next() {
  std::lock_guard lock(mutex_);
  step();
  skip_invisible();
}

// Moves to end() after the last entry, in either direction.
void ChangeBuffer::Cursor::step() {
  if (reverse_) {
    entry_ = entry_ == index_.begin() ? index_.end() : std::prev(entry_);
  } else {
    ++entry_;
  }
}

void ChangeBuffer::Cursor::skip_invisible() {
  version_ = nullptr;
  for (; entry_ != index_.end() && keys_.contains(entry_->first); step()) {
    key_ = entry_->first;
    version_ = visible(entry_->second, sequence_);
    if (version_ != nullptr) return;
  }
}

}  // namespace kvstore::storage_leveldb
