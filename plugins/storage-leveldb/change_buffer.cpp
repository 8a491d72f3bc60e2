#include "change_buffer.hpp"

#include <algorithm>

#include <kvstore/sdk/slice.hpp>

namespace kvstore::storage_leveldb {
namespace {

// The size of a node of std::map with a key and a pointer.
constexpr uint64_t kSortedEntryBytes = 56;
// The writer waits while this many keys are sorted.
constexpr size_t kSortStepKeys = 64;

// Returns true if `next` begins inside `range` or at its end.
bool continues(const KeyRange& range, const KeyRange& next) {
  return range.begin <= next.begin && (range.end.empty() || next.begin <= range.end);
}

}  // namespace

void ChangeBuffer::add(std::span<const kvs_kv_op> ops, uint64_t sequence) {
  for (const kvs_kv_op& op : ops) {
    Table& table = tables_[op.table];
    if (op.kind == KVS_KV_DELETE_RANGE) {
      delete_range(table, {sdk::view(op.key), sdk::view(op.value)}, sequence);
      continue;
    }
    Value value;
    if (op.kind == KVS_KV_PUT) value = copy(sdk::view(op.value), values_);
    const HashedKey key(sdk::view(op.key));
    std::lock_guard lock(mutex_);
    add_version(find_or_insert(table, key), value, sequence);
  }
}

void ChangeBuffer::prefetch(std::span<const kvs_kv_op> ops) const {
  for (const kvs_kv_op& op : ops)
    tables_[op.table].index.prefetch_slot(HashedKey(sdk::view(op.key)));
}

// Adds all entries that exist now to `sorted`.
void ChangeBuffer::sort(const Table& table) const {
  Sorted& sorted = table.sorted;
  for (size_t end = SIZE_MAX;;) {
    std::lock_guard lock(mutex_);
    end = std::min(end, table.entries.size());
    for (size_t i = 0; i < kSortStepKeys; ++i) {
      if (sorted.size() >= end) return;
      Entry* const entry = table.entries[sorted.size()];
      // With the hint, ascending keys such as those of the history need no search.
      sorted.emplace_hint(sorted.end(), entry->key, entry);
    }
  }
}

ChangeBuffer::Entry* ChangeBuffer::find_or_insert(Table& table, const HashedKey& key) {
  if (Entry* const entry = table.index.find(key)) return entry;
  bytes_ += sizeof(Entry) + sizeof(Entry*) + table.index.kBytesPerEntry + kSortedEntryBytes;
  void* const memory = table.memory.allocate(sizeof(Entry), alignof(Entry));
  auto* const entry = new (memory) Entry{copy(key.key, table.memory), nullptr};
  table.entries.push_back(entry);
  table.index.insert(key, entry);
  return entry;
}

void ChangeBuffer::add_version(Entry* entry, Value value, uint64_t sequence) {
  bytes_ += sizeof(Version);
  void* memory = values_.allocate(sizeof(Version), alignof(Version));
  entry->newest = new (memory) Version{sequence, entry->newest, value};
}

void ChangeBuffer::delete_range(Table& table, KeyRange keys, uint64_t sequence) {
  sort(table);
  std::lock_guard lock(mutex_);
  auto at = table.sorted.lower_bound(keys.begin);
  for (; at != table.sorted.end() && keys.ends_after(at->first); ++at) {
    if (at->second->newest->value) add_version(at->second, std::nullopt, sequence);
  }
  table.ranges.push_back(
      {{copy(keys.begin, table.memory), copy(keys.end, table.memory)}, sequence});
  if (table.ranges.size() == 1) table.bounds = table.ranges.back().keys;
  table.bounds.extend(table.ranges.back().keys);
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

bool ChangeBuffer::find(uint32_t table, const HashedKey& key, uint64_t sequence,
                        Value* value) const {
  const Table& changes = tables_[table];
  std::lock_guard lock(mutex_);
  const Entry* const entry = changes.index.find(key);
  const Version* version = entry != nullptr ? visible(entry->newest, sequence) : nullptr;
  *value = version != nullptr ? version->value : std::nullopt;
  if (version != nullptr) return true;
  return changes.bounds.contains(key.key) &&
         std::ranges::any_of(changes.ranges, [&](const DeletedRange& range) {
           return range.sequence <= sequence && range.keys.contains(key.key);
         });
}

std::vector<KeyRange> ChangeBuffer::deleted_ranges(uint32_t table, KeyRange bounds,
                                                   uint64_t sequence) const {
  std::vector<KeyRange> found;
  std::lock_guard lock(mutex_);
  if (!tables_[table].bounds.overlaps(bounds)) return found;
  for (const auto& [keys, deleted_at] : tables_[table].ranges) {
    if (deleted_at > sequence || !keys.overlaps(bounds)) continue;
    if (!found.empty() && continues(found.back(), keys)) {
      found.back().extend(keys);
    } else {
      found.push_back(keys);
    }
  }
  return found;
}

std::vector<kvs_kv_op> ChangeBuffer::net_changes() const {
  std::vector<kvs_kv_op> ops;
  for (uint32_t table = 0; table < tables_.size(); ++table) {
    for (const KeyRange& keys : deleted_ranges(table, {}, UINT64_MAX)) {
      ops.push_back({KVS_KV_DELETE_RANGE, table, sdk::slice(keys.begin), sdk::slice(keys.end)});
    }
  }
  for (uint32_t table = 0; table < tables_.size(); ++table) {
    const size_t first = ops.size();
    for (const Entry* entry : tables_[table].entries) {
      const Value& value = entry->newest->value;
      const uint32_t kind = value ? KVS_KV_PUT : KVS_KV_DELETE;
      ops.push_back({kind, table, sdk::slice(entry->key), sdk::slice(value.value_or(""))});
    }
    const std::span changes = std::span(ops).subspan(first);
    const auto key_of = [](const kvs_kv_op& op) { return sdk::view(op.key); };
    if (!std::ranges::is_sorted(changes, {}, key_of)) std::ranges::sort(changes, {}, key_of);
  }
  return ops;
}

void ChangeBuffer::Cursor::seek(KeyRange keys) {
  keys_ = keys;
  std::lock_guard lock(mutex_);
  if (reverse_) {
    entry_ = keys.end.empty() ? sorted_.end() : sorted_.lower_bound(keys.end);
    step();
  } else {
    entry_ = sorted_.lower_bound(keys.begin);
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
    entry_ = entry_ == sorted_.begin() ? sorted_.end() : std::prev(entry_);
  } else {
    ++entry_;
  }
}

void ChangeBuffer::Cursor::skip_invisible() {
  version_ = nullptr;
  for (; entry_ != sorted_.end() && keys_.contains(entry_->first); step()) {
    key_ = entry_->first;
    version_ = visible(entry_->second->newest, sequence_);
    if (version_ != nullptr) return;
  }
}

}  // namespace kvstore::storage_leveldb
