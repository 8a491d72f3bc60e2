#include "write_back.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/slice.hpp>

#include <pthread.h>

#include "state_batch.hpp"

namespace kvstore::storage_leveldb {

WriteBack::WriteBack(uint64_t buffer_bytes, sdk::FailureLatch* latch)
    : pinned_bytes_max_(std::max(kPinnedBytesMin, kPinnedBuffersMax * buffer_bytes)),
      latch_(latch),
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

void WriteBack::attach(std::shared_ptr<Database> db, const kvs_log_id& applied, std::string meta) {
  Layers layers{.sequence = layers_.sequence,
                .applied = applied,
                .meta = std::make_shared<std::string>(std::move(meta)),
                .active = std::make_shared<ChangeBuffer>(),
                .previous = std::make_shared<ChangeBuffer>(),
                .db = db,
                .snapshot = std::make_shared<Snapshot>(db->raw())};
  std::lock_guard writing(writing_);
  std::unique_lock lock(mutex_);
  wait_for_flush(lock, rotated_);
  std::swap(layers_, layers);
  rotated_ = flushed_ = layers_.sequence;
  active_bytes_ = 0;
  writer_ = std::this_thread::get_id();
}

void WriteBack::write(const sdk::Batch& batch) {
  std::lock_guard writing(writing_);
  ChangeBuffer& buffer = *layers_.active;
  // Set the latch before unlocking, so that a concurrent flush() cannot store half of the batch.
  latch_->write(nullptr, [&] {
    buffer.add(batch.ops, layers_.sequence + 1);
    std::lock_guard lock(mutex_);
    if (!batch.meta.empty()) layers_.meta = std::make_shared<std::string>(batch.meta);
    layers_.applied = batch.at;
    ++layers_.sequence;
    active_bytes_ = buffer.bytes();
    writer_ = std::this_thread::get_id();
  });
  latch_->check();
  if (is_full(layers_) || buffer.range_count() >= kRangesMax) rotate();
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
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait(lock, [this] { return stopping_ || queued_; });
    if (!queued_) return;
    Layers layers = *std::exchange(queued_, std::nullopt);
    const uint64_t sequence = layers.sequence;
    lock.unlock();
    const kvs_status status = latch_->write(nullptr, [&] { store(std::move(layers)); });
    lock.lock();
    if (status == KVS_OK) flushed_ = sequence;
    flushing_bytes_ = 0;
    changed_.notify_all();
  }
}

// Writes the active buffer of `layers`, which by now is the previous buffer of the current layers.
void WriteBack::store(Layers layers) {
  if (layers.previous.use_count() > 1) layers.previous->count_in(&pinned_bytes_);
  layers.previous.reset();
  // Under heavy load the data soon reaches a table anyway.  Under light load, a table for each sync
  // would cost much more than the write-ahead file.
  if (is_full(layers)) layers.db->skip_wal();
  write_changes(*layers.db, layers.active->net_changes(), layers.applied, *layers.meta);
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
  return layers_.db->space().needed_bytes(active_bytes_ + flushing_bytes_);
}

Layers WriteBack::view() const {
  std::lock_guard lock(mutex_);
  if (pinned_bytes_ > pinned_bytes_max_ && writer_ != std::this_thread::get_id()) {
    throw sdk::Error(KVS_E_BUSY, "leveldb state: open views keep too many old changes in memory");
  }
  return layers_;
}

}  // namespace kvstore::storage_leveldb
