#include "log.hpp"

#include <algorithm>

#include <kvstore/sdk/file.hpp>
#include <kvstore/sdk/slice.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::storage_leveldb {
namespace {

// The subdirectory of data_dir that holds the database.
constexpr const char* kDatabase = "/leveldb-log";
// Compacted entries are deleted incrementally, so that no single call is slow.  A compaction
// deletes up to kSweepPerCompaction entries.  A write deletes up to kSweepPerWrite plus two for
// each entry that it appends, so deletion outpaces appending.
constexpr uint64_t kSweepPerCompaction = 4096;
constexpr uint64_t kSweepPerWrite = 64;
// A batch larger than this is freed instead of reused.
constexpr size_t kKeepBatchBytes = 4u << 20;

sdk::Error corrupt_log(const std::string& what) {
  return sdk::Error(KVS_E_CORRUPT, "leveldb log: " + what);
}

}  // namespace

Log::Log(const sdk::StorageOptions& options) : latch_(options.latch) {
  const Options parsed = parse_options(options.config_json, Role::kLog, options.cache_percent);
  db_ = std::make_unique<Database>(options.host, options.dir + kDatabase, parsed, options.create);
  create_or_recover(options.create);
  // LevelDB does not sync the name of the directory that it creates.
  if (options.create) sdk::sync_dir(options.dir);
}

void Log::create_or_recover(bool create) {
  std::string value;
  if (!db_->get(kBaseKey, nullptr, &value)) {
    if (!create) throw corrupt_log("the base record is missing");
    WriteBatch batch;
    batch.put(to_leveldb(kBaseKey), encode_base(base_));
    db_->write(&batch, true);
  } else if (!decode_base(value, &base_)) {
    throw corrupt_log("the base record is damaged");
  }
  if (db_->get(kHardStateKey, nullptr, &value) && !decode_hard_state(value, &hard_)) {
    throw corrupt_log("the hard state record is damaged");
  }
  recover_tail();
  recover_garbage();
}

void Log::recover_tail() {
  last_ = base_.id;
  auto it = db_->iterate(nullptr);
  it->SeekToLast();
  if (!has_pair(*it)) throw corrupt_log("the database is empty");
  auto position = parse_entry_key(to_view(it->key()));
  if (!position.has_value() || position->epoch < base_.epoch) return;
  if (position->epoch > base_.epoch) throw corrupt_log("an entry belongs to a later epoch");
  if (position->index <= base_.id.index) return;
  kvs_entry entry;
  if (!decode_entry(to_view(it->value()), position->index, &entry)) {
    throw corrupt_log("entry " + std::to_string(position->index) + " is damaged");
  }
  last_ = entry.id;
  const EntryKey first(base_.epoch, base_.id.index + 1);
  it->Seek(to_leveldb(first.view()));
  if (!has_pair(*it) || to_view(it->key()) != first.view()) {
    throw corrupt_log("entry " + std::to_string(base_.id.index + 1) + " is missing");
  }
}

void Log::recover_garbage() {
  auto it = db_->iterate(nullptr);
  it->Seek(to_leveldb(std::string_view(&kEntryPrefix, 1)));
  while (has_pair(*it)) {
    auto first = parse_entry_key(to_view(it->key()));
    if (!first.has_value()) throw corrupt_log("a key is damaged");
    if (first->epoch == base_.epoch) {
      if (first->index <= base_.id.index) {
        garbage_.push_back({base_.epoch, first->index, base_.id.index + 1});
      }
      break;
    }
    // The last entry of this epoch immediately precedes the first entry of the next.
    it->Seek(to_leveldb(EntryKey(first->epoch + 1, 0).view()));
    if (has_pair(*it)) {
      it->Prev();
    } else {
      it->SeekToLast();
    }
    if (!has_pair(*it)) break;
    auto end = parse_entry_key(to_view(it->key()));
    if (!end.has_value()) throw corrupt_log("a key is damaged");
    garbage_.push_back({first->epoch, first->index, end->index + 1});
    it->Next();
  }
}

void Log::publish(const kvs_hard_state& hard, const Base& base, const kvs_log_id& last) {
  std::lock_guard lock(mutex_);
  hard_ = hard;
  base_ = base;
  last_ = last;
}

uint64_t Log::sweep(uint64_t count_max, WriteBatch* batch) const {
  uint64_t count = 0;
  for (const Garbage& g : garbage_) {
    for (uint64_t index = g.begin; index < g.end; ++index) {
      if (count == count_max) return count;
      batch->remove(to_leveldb(EntryKey(g.epoch, index).view()));
      ++count;
    }
  }
  return count;
}

void Log::swept(uint64_t count) {
  while (count > 0) {
    Garbage& g = garbage_.front();
    const uint64_t step = std::min(count, g.end - g.begin);
    g.begin += step;
    count -= step;
    if (g.begin == g.end) garbage_.pop_front();
  }
}

void Log::write(const kvs_log_write& w) {
  const kvs_log_id last = sdk::last_after(w, *this);
  batch_.clear();
  kvs_hard_state hard = hard_;
  if ((w.flags & KVS_LOG_SET_HARD_STATE) != 0) {
    hard = w.hard;
    batch_.put(to_leveldb(kHardStateKey), encode_hard_state(hard));
  }
  if ((w.flags & KVS_LOG_TRUNCATE) != 0) {
    // Entries that are overwritten below need not be deleted.
    for (uint64_t index = last.index + 1; index <= last_.index; ++index) {
      batch_.remove(to_leveldb(EntryKey(base_.epoch, index).view()));
    }
  }
  for (uint64_t i = 0; i < w.entry_count; ++i) {
    encode_entry(w.entries[i], &scratch_);
    batch_.put(to_leveldb(EntryKey(base_.epoch, w.entries[i].id.index).view()), scratch_);
  }
  const uint64_t count = sweep(kSweepPerWrite + 2 * w.entry_count, &batch_);
  db_->write(&batch_, (w.flags & KVS_LOG_SYNC) != 0);
  swept(count);
  publish(hard, base_, last);
  if (batch_.bytes() > kKeepBatchBytes) {
    batch_ = WriteBatch();
    std::string().swap(scratch_);
  }
}

void Log::compact(const kvs_log_id& upto) {
  const Base base{upto, base_.epoch};
  batch_.clear();
  batch_.put(to_leveldb(kBaseKey), encode_base(base));
  // This batch turns the entries up to the new base into garbage.
  const bool extends = !garbage_.empty() && garbage_.back().epoch == base_.epoch;
  if (extends) {
    garbage_.back().end = upto.index + 1;
  } else {
    garbage_.push_back({base_.epoch, base_.id.index + 1, upto.index + 1});
  }
  const uint64_t count = sweep(kSweepPerCompaction, &batch_);
  db_->write(&batch_, false);
  swept(count);
  publish(hard_, base, last_);
}

void Log::reset(const kvs_log_id& id) {
  const Base base{id, base_.epoch + 1};
  batch_.clear();
  batch_.put(to_leveldb(kBaseKey), encode_base(base));
  db_->write(&batch_, true);
  if (last_.index > base_.id.index) {
    garbage_.push_back({base_.epoch, base_.id.index + 1, last_.index + 1});
  }
  publish(hard_, base, id);
}

sdk::LogState Log::state() const {
  std::lock_guard lock(mutex_);
  return {hard_, base_.id, last_};
}

Base Log::base_at(const Snapshot& snapshot) {
  std::string value;
  Base base;
  if (!db_->get(kBaseKey, &snapshot, &value) || !decode_base(value, &base)) {
    throw corrupt_log("the base record is damaged");
  }
  return base;
}

kvs_status Log::read(uint64_t first, sdk::EntrySink& out) {
  const Snapshot snapshot(db_->raw());
  const Base base = base_at(snapshot);
  if (first <= base.id.index) return KVS_E_COMPACTED;
  auto it = db_->iterate(&snapshot);
  uint64_t index = first;
  it->Seek(to_leveldb(EntryKey(base.epoch, first).view()));
  for (; has_pair(*it); it->Next(), ++index) {
    auto position = parse_entry_key(to_view(it->key()));
    kvs_entry entry;
    if (!position.has_value() || position->epoch != base.epoch || position->index != index ||
        !decode_entry(to_view(it->value()), index, &entry)) {
      throw corrupt_log("entry " + std::to_string(index) + " is missing or damaged");
    }
    if (!out.add(entry)) return KVS_OK;
  }
  return index == first ? KVS_E_END : KVS_OK;
}

kvs_status Log::term(uint64_t index, uint64_t* term) {
  {
    std::lock_guard lock(mutex_);
    if (index < base_.id.index) return KVS_E_COMPACTED;
    if (index > last_.index) return KVS_E_END;
    if (index == base_.id.index || index == last_.index) {
      *term = index == base_.id.index ? base_.id.term : last_.term;
      return KVS_OK;
    }
  }
  return term_from_database(index, term);
}

kvs_status Log::term_from_database(uint64_t index, uint64_t* term) {
  const Snapshot snapshot(db_->raw());
  const Base base = base_at(snapshot);
  if (index < base.id.index) return KVS_E_COMPACTED;
  if (index == base.id.index) {
    *term = base.id.term;
    return KVS_OK;
  }
  auto it = db_->iterate(&snapshot);
  const EntryKey key(base.epoch, index);
  it->Seek(to_leveldb(key.view()));
  if (!has_pair(*it)) return KVS_E_END;  // truncated concurrently
  kvs_entry entry;
  if (to_view(it->key()) != key.view() || !decode_entry(to_view(it->value()), index, &entry)) {
    throw corrupt_log("entry " + std::to_string(index) + " is missing or damaged");
  }
  *term = entry.id.term;
  return KVS_OK;
}

std::string Log::stats() {
  const sdk::LogState s = state();
  return nlohmann::json{{"engine", "leveldb"},
                        {"base_index", s.base.index},
                        {"last_index", s.last.index},
                        {"memory_bytes", db_->property("leveldb.approximate-memory-usage")},
                        {"failed", latch_.is_set()}}
      .dump();
}

}  // namespace kvstore::storage_leveldb
