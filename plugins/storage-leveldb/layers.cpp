#include "layers.hpp"

#include <algorithm>

#include <kvstore/sdk/slice.hpp>

#include "state_format.hpp"

namespace kvstore::storage_leveldb {
namespace {

// For a larger body, the system call matters little beside the copy.
constexpr uint32_t kCachedBodyBytesMax = 1024;
// The memory of a cache entry apart from the body.
constexpr size_t kCachedBodyOverheadBytes = 160;

// Like values.read(), but keeps small bodies in the cache.
void read_cached(const ValueList& values, leveldb::Cache& cache, const Reference& reference,
                 char* out) {
  if (reference.body_bytes == 0 || reference.body_bytes > kCachedBodyBytesMax)
    return values.read(reference, out);
  char position[12];
  put_be(position, reference.file);
  put_be(position + 8, reference.offset);
  const leveldb::Slice key(position, sizeof position);
  char* const body = out + reference.head.copy(out, reference.head.size());
  leveldb::Cache::Handle* entry = cache.Lookup(key);
  if (entry != nullptr) {
    static_cast<const std::string*>(cache.Value(entry))->copy(body, reference.body_bytes);
  } else {
    values.read(reference, out);
    entry = cache.Insert(
        key, new std::string(body, reference.body_bytes),
        reference.body_bytes + kCachedBodyOverheadBytes,
        [](const leveldb::Slice&, void* cached) { delete static_cast<std::string*>(cached); });
  }
  cache.Release(entry);
}

}  // namespace

ChangeBuffer::Value Layers::get(uint32_t table, std::string_view key, std::string* scratch) const {
  return resolve(get_stored(table, key, scratch), scratch);
}

ChangeBuffer::Value Layers::resolve(ChangeBuffer::Value stored, std::string* scratch) const {
  const std::optional<Reference> reference = stored ? values->parse(*stored) : std::nullopt;
  if (!reference) return stored;
  std::string value(reference->value_bytes(), '\0');
  read_cached(*values, db->cache(), *reference, value.data());
  return *scratch = std::move(value);
}

sdk::Head Layers::head_of(std::string_view stored) const {
  const std::optional<Reference> reference = values->parse(stored);
  return reference ? sdk::Head{reference->head, reference->value_bytes()}
                   : sdk::Head{stored, stored.size()};
}

ChangeBuffer::Value Layers::get_stored(uint32_t table, std::string_view key,
                                       std::string* scratch) const {
  ChangeBuffer::Value value;
  const HashedKey hashed(key);
  if (active->find(table, hashed, sequence, &value)) return value;
  if (previous->find(table, hashed, sequence, &value)) return value;
  std::string stored_key;
  if (!db->get(table_key(table, key, &stored_key), snapshot.get(), scratch)) return std::nullopt;
  return *scratch;
}

MergingIterator::MergingIterator(const Layers& layers, const sdk::Range& range, bool skips_damage)
    : skips_damage_(skips_damage),
      table_(range.table),
      reverse_(range.reverse),
      lower_(range.lower),
      upper_(range.upper.value_or("")),
      cursors_{{{*layers.active, table_, layers.sequence, reverse_},
                {*layers.previous, table_, layers.sequence, reverse_}}},
      deleted_{layers.active->deleted_ranges(table_, {lower_, upper_}, layers.sequence),
               layers.previous->deleted_ranges(table_, {lower_, upper_}, layers.sequence)},
      ends_(layers.snapshot->ends()) {
  if (ends_.ends_before(table_, lower_)) {
    stored_.reset(leveldb::NewEmptyIterator());
  } else {
    stored_ = layers.db->iterate(layers.snapshot.get());
  }
  seek_all({lower_, upper_});
}

void MergingIterator::seek(std::string_view key) {
  KeyRange keys{lower_, upper_};
  target_ = key;
  if (!reverse_) {
    keys.begin = std::max(lower_, target_);
  } else if (keys.ends_after(target_)) {
    target_.push_back('\0');  // the smallest key after `key`
    keys.end = target_;
  }
  seek_all(keys);
}

void MergingIterator::seek_all(KeyRange keys) {
  for (ChangeBuffer::Cursor& cursor : cursors_) cursor.seek(keys);
  std::string begin;
  seek_database(reverse_ ? range_end(table_, keys.end) : table_key(table_, keys.begin, &begin));
  skip_deleted();
}

// Moves to the first stored key at or after `boundary`, or in reverse to the last one before it.
void MergingIterator::seek_database(std::string_view boundary) {
  stored_->Seek(to_leveldb(boundary));
  const bool is_exact = stored_->status().ok();
  if (!is_exact && !skips_damage_) return stored_key_.reset();
  if (reverse_) stored_->Valid() ? stored_->Prev() : stored_->SeekToLast();
  read_stored_key();
  if (reverse_ || !is_exact) return;
  const auto table = static_cast<char>(table_);
  // The empty iterator says nothing about the keys below lower_.
  if (boundary[0] == table && (!stored_->Valid() || stored_->key()[0] != table))
    ends_.note_end_before(table_, std::max<std::string_view>(boundary.substr(1), lower_));
}

// Call after each move of `stored_`.  It has started within the bounds, so only one needs a check.
void MergingIterator::read_stored_key() {
  stored_key_.reset();
  if (!stored_->Valid()) return;
  const std::string_view stored = to_view(stored_->key()), key = stored.substr(1);
  if (stored[0] != static_cast<char>(table_)) return;
  if (reverse_ ? key >= lower_ : KeyRange{lower_, upper_}.ends_after(key)) stored_key_ = key;
}

void MergingIterator::next() {
  skip_key();
  skip_deleted();
}

std::string_view MergingIterator::value() const {
  return layer_ == kDatabase ? to_view(stored_->value()) : *cursors_[layer_].value();
}

bool MergingIterator::has_key(size_t layer) const {
  return layer == kDatabase ? stored_key_.has_value() : cursors_[layer].valid();
}

std::string_view MergingIterator::key_of(size_t layer) const {
  return layer == kDatabase ? *stored_key_ : cursors_[layer].key();
}

// Returns the newest of the layers whose key comes first.
size_t MergingIterator::nearest_layer() const {
  size_t nearest = kNone;
  for (size_t layer = 0; layer <= kDatabase; ++layer) {
    if (!has_key(layer)) continue;
    if (nearest == kNone ||
        (reverse_ ? key_of(layer) > key_of(nearest) : key_of(layer) < key_of(nearest))) {
      nearest = layer;
    }
  }
  return nearest;
}

// Returns a range that a newer layer deleted and that contains the current key, or null.
const KeyRange* MergingIterator::hiding_range() const {
  for (size_t layer = 0; layer < layer_; ++layer) {
    for (const KeyRange& range : deleted_[layer]) {
      if (range.contains(key())) return &range;
    }
  }
  return nullptr;
}

// Moves all layers past the current key.
void MergingIterator::skip_key() {
  const std::string_view current = key();
  for (size_t layer = layer_; layer <= kDatabase; ++layer) {
    if (layer != layer_ && (!has_key(layer) || key_of(layer) != current)) continue;
    if (layer != kDatabase) {
      cursors_[layer].next();
    } else {
      reverse_ ? stored_->Prev() : stored_->Next();
      read_stored_key();
    }
  }
}

// Stops at the nearest key that exists.
void MergingIterator::skip_deleted() {
  while ((layer_ = nearest_layer()) != kNone) {
    const KeyRange* range = hiding_range();
    if (range == nullptr && (layer_ == kDatabase || cursors_[layer_].value())) return;
    if (layer_ != kDatabase) {
      skip_key();
    } else {
      std::string begin;
      seek_database(reverse_ ? table_key(table_, range->begin, &begin)
                             : range_end(table_, range->end));
      if (!stored_->status().ok()) break;  // the seek may not have left the range
    }
  }
  layer_ = kNone;
}

}  // namespace kvstore::storage_leveldb
