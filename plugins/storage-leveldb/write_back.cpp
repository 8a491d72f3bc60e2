#include "write_back.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/slice.hpp>

#include <pthread.h>

#include "background.hpp"
#include "state_batch.hpp"
#include "state_format.hpp"

namespace kvstore::storage_leveldb {

WriteBack::WriteBack(uint64_t buffer_bytes, uint64_t cache_bytes, sdk::FailureLatch* latch)
    : pinned_bytes_max_(std::max(kPinnedBytesMin, kPinnedBuffersMax * buffer_bytes)),
      latch_(latch),
      cache_(cache_bytes),
      thread_([this] { run(); }) {}

WriteBack::~WriteBack() {
  if (layers_.sequence != 0) {
    layers_.db->wait_for_space(false);
    latch_->write(nullptr, [this] { sync(); });
  }
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

void WriteBack::attach(std::shared_ptr<Database> db, ValueWriter* values, const kvs_log_id& applied,
                       std::string meta) {
  Layers layers{.applied = applied,
                .meta = std::make_shared<std::string>(std::move(meta)),
                .active = std::make_shared<ChangeBuffer>(),
                .previous = std::make_shared<ChangeBuffer>(),
                .db = db,
                .snapshot = std::make_shared<Snapshot>(db->raw()),
                .values = values->list()};
  std::lock_guard writing(writing_);
  std::unique_lock lock(mutex_);
  wait_for_flush(lock, rotated_);
  layers.sequence = layers_.sequence;
  std::swap(layers_, layers);
  values_ = values;
  cache_.clear();
  obsolete_ = {};
  rotated_ = flushed_ = layers_.sequence;
  active_bytes_ = 0;
  writer_ = std::this_thread::get_id();
}

void WriteBack::write(const sdk::Batch& batch) {
  std::lock_guard writing(writing_);
  const uint64_t added_before = values_->added_bytes();
  commit(&batch, [&](PendingWrite& write) { write.add(batch.ops, is_upgraded_); });
  added_bytes_ += values_->added_bytes() - added_before;
}

// The writer reads a value before it replaces it.  A large one from format 1 then becomes garbage
// in LevelDB, but the small references that follow would not cause a compaction.
ChangeBuffer::Value WriteBack::read_for_writer(const Layers& layers, uint32_t table,
                                               std::string_view key) {
  const ChangeBuffer::Value stored = cache_.get(layers, table, key);
  if (stored && stored->size() >= ValueWriter::kSeparateBytesMin && is_upgraded_ &&
      !layers.values->parse(*stored)) {
    std::string stored_key;
    obsolete_.add_obsolete(table_key(table, key, &stored_key), stored->size());
  }
  return stored;
}

kvs_status WriteBack::get_many(uint32_t table, std::span<const kvs_slice> keys,
                               sdk::FoundSink out) {
  std::lock_guard writing(writing_);
  const Layers layers = current();
  std::string scratch;
  for (size_t i = 0; i < keys.size(); ++i) {
    const ChangeBuffer::Value stored = read_for_writer(layers, table, sdk::view(keys[i]));
    const kvs_status status = out(i, layers.resolve(stored, &scratch));
    if (status != KVS_OK) return status;
  }
  return KVS_OK;
}

kvs_status WriteBack::get_heads(uint32_t table, std::span<const kvs_slice> keys,
                                sdk::HeadSink out) {
  std::lock_guard writing(writing_);
  const Layers layers = current();
  cache_.prefetch(table, keys);
  for (size_t i = 0; i < keys.size(); ++i) {
    const ChangeBuffer::Value stored = read_for_writer(layers, table, sdk::view(keys[i]));
    const kvs_status status =
        out(i, stored ? std::optional(layers.head_of(*stored)) : std::nullopt);
    if (status != KVS_OK) return status;
  }
  return KVS_OK;
}

void WriteBack::maintain(const Database* db, const std::function<void(PendingWrite&)>& change) {
  std::lock_guard writing(writing_);
  if (layers_.db.get() == db) commit(nullptr, change);
}

// Makes the changes visible, with the mark of `batch` if there is one.  The caller holds
// `writing_`.
template <typename Change>
void WriteBack::commit(const sdk::Batch* batch, const Change& change) {
  const ChangeBuffer& buffer = *layers_.active;
  size_t ranges_max = kRangesMax;
  // Set the latch before unlocking, so that a concurrent flush() cannot store half of the batch.
  latch_->write(nullptr, [&] {
    Layers next = current();
    ++next.sequence;
    PendingWrite write(std::move(next), values_, &cache_);
    change(write);
    write.finish();
    std::lock_guard lock(mutex_);
    layers_.values = values_->list();
    ++layers_.sequence;
    active_bytes_ = buffer.bytes();
    if (flushed_ < rotated_) ranges_max = kRangesDuringFlushMax;
    if (batch == nullptr) return;
    if (!batch->meta.empty()) layers_.meta = std::make_shared<std::string>(batch->meta);
    layers_.applied = batch->at;
    writer_ = std::this_thread::get_id();
  });
  latch_->check();
  if (is_full(layers_) || buffer.range_count() >= ranges_max) rotate();
}

bool WriteBack::is_full(const Layers& layers) {
  return layers.active->bytes() >= layers.db->space().memtable_bytes_max() / 2;
}

kvs_log_id WriteBack::sync() {
  std::unique_lock lock(mutex_);
  const kvs_log_id applied = layers_.applied;
  const std::shared_ptr<Database> db = layers_.db;
  lock.unlock();
  flush();
  db->sync();
  return applied;
}

// Returns when LevelDB has all earlier writes.
void WriteBack::flush() {
  std::unique_lock lock(mutex_);
  const uint64_t sequence = layers_.sequence;
  wait_for_flush(lock, rotated_);  // so that rotate() does not make the writer wait
  if (rotated_ < sequence) {
    lock.unlock();
    std::lock_guard writing(writing_);
    if (rotated_ < sequence) rotate();
    lock.lock();
  }
  wait_for_flush(lock, sequence);
}

// Starts the flush of the active buffer.  The caller holds `writing_`.
void WriteBack::rotate() {
  auto fresh = std::make_shared<ChangeBuffer>();
  std::unique_lock lock(mutex_);
  wait_for_flush(lock, rotated_);
  queued_ = layers_;
  queued_obsolete_ = std::exchange(obsolete_, {});
  layers_.previous = std::exchange(layers_.active, std::move(fresh));
  rotated_ = layers_.sequence;
  flushing_bytes_ = std::exchange(active_bytes_, 0);
  lock.unlock();
  changed_.notify_all();
}

void WriteBack::wait_for_flush(std::unique_lock<std::mutex>& lock, uint64_t sequence) {
  changed_.wait(lock, [&] { return flushed_ >= sequence || latch_->is_set(); });
  latch_->check();
}

void WriteBack::run() {
  pthread_setname_np(pthread_self(), "leveldb-flush");
  lower_priority();
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait(lock, [this] { return stopping_ || queued_; });
    if (!queued_) return;
    Layers layers = *std::exchange(queued_, std::nullopt);
    const Written obsolete = std::move(queued_obsolete_);
    const uint64_t sequence = layers.sequence;
    lock.unlock();
    const kvs_status status = latch_->write(nullptr, [&] { store(std::move(layers), obsolete); });
    lock.lock();
    if (status == KVS_OK) flushed_ = sequence;
    flushing_bytes_ = 0;
    changed_.notify_all();
  }
}

// Writes the active buffer of `layers`, which by now is the previous buffer of the current layers.
void WriteBack::store(Layers layers, const Written& obsolete) {
  if (layers.previous.use_count() > 1) layers.previous->count_in(&pinned_bytes_);
  layers.previous.reset();
  // Under heavy load the data soon reaches a table anyway.  Under light load, a table for each sync
  // would cost much more than the write-ahead file.
  if (is_full(layers)) layers.db->skip_wal();
  std::vector<kvs_kv_op> ops = layers.active->net_changes();
  const std::string list = layers.values->sync();
  if (!list.empty())
    ops.push_back({KVS_KV_PUT, kOwnTable, sdk::slice(kValueListKey), sdk::slice(list)});
  write_changes(*layers.db, ops, layers.applied, *layers.meta);
  layers.db->on_obsolete(obsolete);
  std::shared_ptr<const Snapshot> snapshot = std::make_shared<Snapshot>(layers.db->raw());
  std::lock_guard lock(mutex_);
  layers_.snapshot.swap(snapshot);
}

Layers WriteBack::current() const {
  std::lock_guard lock(mutex_);
  return layers_;
}

uint64_t WriteBack::disk_bytes_needed() const {
  std::lock_guard lock(mutex_);
  // The live values of a file are written again before the file is removed.
  uint64_t largest_file = 0;
  for (const auto& [number, file] : layers_.values->files)
    largest_file = std::max(largest_file, file->bytes());
  return layers_.db->space().needed_bytes(active_bytes_ + flushing_bytes_) + largest_file;
}

Layers WriteBack::view() const {
  std::lock_guard lock(mutex_);
  if (pinned_bytes_ > pinned_bytes_max_ && writer_ != std::this_thread::get_id()) {
    throw sdk::Error(KVS_E_BUSY, "leveldb state: open views keep too many old changes in memory");
  }
  return layers_;
}

}  // namespace kvstore::storage_leveldb
