// kvstore.state/1 on LevelDB databases, one per generation.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include <kvstore/sdk/generations.hpp>
#include <kvstore/sdk/state_table.hpp>

#include "database.hpp"
#include "value_collector.hpp"
#include "write_back.hpp"

namespace kvstore::storage_leveldb {

// A state database in its own directory, shared by the State and its views.  The last owner closes
// it, and removes its files unless it is the current generation.
class Generation {
 public:
  Generation(const kvs_host* host, sdk::GenerationDir dir, const Options& options, bool create,
             bool waits_for_space = true)
      : dir_(std::move(dir)),
        db_(host, dir_.path(), options, create, waits_for_space),
        values_(dir_.path(), options, db_.waits_for_space()) {}

  sdk::GenerationDir& dir() { return dir_; }
  Database& db() { return db_; }
  ValueWriter& values() { return values_; }

 private:
  sdk::GenerationDir dir_;
  Database db_;
  ValueWriter values_;
};

// Concurrency: write(), get_many() and commit() on one thread.  Any thread may concurrently call
// sync(), open a view or begin a restore.
// Errors: throws sdk::Error.  sdk::state_table() applies the failure latch.
class State {
 public:
  // The format with value files.
  static constexpr uint32_t kNextFormat = 2;

  explicit State(const sdk::StorageOptions& options);

  void write(const sdk::Batch& batch);
  kvs_log_id sync() { return write_back_.sync(); }
  kvs_status get_many(uint32_t table, std::span<const kvs_slice> keys, sdk::FoundSink out) {
    return write_back_.get_many(table, keys, out);
  }
  kvs_status get_heads(uint32_t table, std::span<const kvs_slice> keys, sdk::HeadSink out) {
    return write_back_.get_heads(table, keys, out);
  }
  void upgrade() noexcept { write_back_.upgrade(); }
  bool is_upgraded() const { return write_back_.is_upgraded(); }
  std::string stats();
  bool scrub_step() { return write_back_.current().db->scrub_step(); }
  void check_files() const;
  uint64_t disk_bytes_needed() const noexcept { return write_back_.disk_bytes_needed(); }

  Layers view() const { return write_back_.view(); }

  std::shared_ptr<Generation> new_generation();
  // Makes a restored generation current.
  void commit(std::shared_ptr<Generation> next, const sdk::Applied& applied);

  const Options& options() const { return options_; }

 private:
  void attach(std::shared_ptr<Generation> generation, const kvs_log_id& applied, std::string meta);

  const kvs_host* host_;
  const Options options_;
  sdk::Generations generations_;
  const sdk::FailureLatch& latch_;

  std::atomic<uint64_t> generation_number_{0};
  std::shared_ptr<Generation> current_;  // only the writer uses it
  WriteBack write_back_;
  std::optional<ValueCollector> collector_;
};

// A point-in-time view of the state.  Not thread-safe.
class View {
 public:
  explicit View(State& state) : layers_(state.view()), salvages_(state.options().salvages) {}

  sdk::Applied applied() const { return {layers_.applied, *layers_.meta}; }
  kvs_status get(uint32_t table, std::string_view key, sdk::ValueSink out);
  const Layers& layers() const { return layers_; }
  bool salvages() const { return salvages_; }

 private:
  const Layers layers_;
  const bool salvages_;
};

// An iterator over a view.  Not thread-safe.
class Iter {
 public:
  Iter(View& view, const sdk::Range& range)
      : layers_(view.layers()),
        it_(view.layers(), range, /*skips_damage=*/view.salvages() && range.keys_only) {}

  void fill(sdk::PairSink& out);
  void fill_heads(sdk::PairSink& out);
  void seek(std::string_view key) { it_.seek(key); }

 private:
  const Layers& layers_;
  MergingIterator it_;
};

// Fills a new generation, which is removed unless it is committed.  Not thread-safe.
class Restore {
 public:
  explicit Restore(State& state)
      : state_(state), next_(state.new_generation()), commit_space_(next_->dir()) {}

  void put(uint32_t table, std::span<const kvs_pair> pairs);
  void commit(const sdk::Applied& applied);

 private:
  State& state_;
  std::shared_ptr<Generation> next_;
  sdk::CommitSpace commit_space_;
  WriteBatch batch_;
  std::string key_;
};

}  // namespace kvstore::storage_leveldb
