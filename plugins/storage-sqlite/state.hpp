// kvstore.state/1 on SQLite databases, one per generation.
#pragma once

#include <atomic>
#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include <kvstore/sdk/generations.hpp>
#include <kvstore/sdk/state_table.hpp>

#include "generation.hpp"

namespace kvstore::storage_sqlite {

// Concurrency: write(), get_many() and commit() on one thread.  Any thread may concurrently call
// sync() or current(), or begin a restore.
// Errors: throws sdk::Error.  sdk::state_table() applies the failure latch.
class State {
 public:
  explicit State(const sdk::StorageOptions& options);

  void write(const sdk::Batch& batch);
  kvs_log_id sync();
  kvs_status get_many(uint32_t table, std::span<const kvs_slice> keys, sdk::FoundSink out);
  std::string stats();
  bool scrub_step() { return current()->scrub_step(); }
  void check_files() const {
    generations_.check_files();
    current()->check_files();
  }
  bool salvages() const { return salvages_; }
  uint64_t disk_bytes_needed() noexcept { return current()->checkpoint_growth(); }

  // Returns the current generation.
  std::shared_ptr<Generation> current() const;

  sdk::GenerationDir new_generation();
  // Finishes the staged generation in `dir` and makes it current.
  void commit(StagedGeneration& staged, sdk::GenerationDir dir, const sdk::Applied& applied);

  const Options& options() const { return options_; }
  // The writer's views are exempt from readers_max, because committed entries must be applied.
  bool on_writer_thread() const { return writer_thread_.load() == std::this_thread::get_id(); }

 private:
  const Options options_;
  const bool salvages_;
  sdk::Generations generations_;
  const sdk::FailureLatch& latch_;

  mutable std::mutex mutex_;
  std::shared_ptr<Generation> current_;
  kvs_log_id applied_{};
  std::atomic<std::thread::id> writer_thread_{};
};

// A point-in-time view of the state.  Not thread-safe.
class View {
 public:
  explicit View(State& state);
  ~View();

  sdk::Applied applied();
  kvs_status get(uint32_t table, std::string_view key, sdk::ValueSink out);
  StateReader& reader() { return *lease_; }
  bool salvages() const { return salvages_; }

 private:
  void check_neighbours(uint32_t table, std::string_view key);

  const bool salvages_;
  // Order matters: the connection must return to its pool before the generation is destroyed.
  std::shared_ptr<Generation> generation_;
  StateReaderPool::Lease lease_;
  kvs_log_id at_{};
};

// An iterator over a view.  Not thread-safe.
class Iter {
 public:
  Iter(View& view, const sdk::Range& range);
  ~Iter();

  void fill(sdk::PairSink& out);

 private:
  View& view_;
  const sdk::Range& range_;
  const ScanShape shape_;
  Statement scan_;
  bool has_row_ = false;
  std::exception_ptr failure_;  // of the step after the pairs that were delivered
};

// Fills a new generation, which is removed unless it is committed.  Not thread-safe.
class Restore {
 public:
  explicit Restore(State& state)
      : state_(state),
        dir_(state.new_generation()),
        commit_space_(dir_),
        staged_(dir_.path(), state.options()) {}

  void put(uint32_t table, std::span<const kvs_pair> pairs);
  void commit(const sdk::Applied& applied);

 private:
  State& state_;
  sdk::GenerationDir dir_;
  sdk::CommitSpace commit_space_;
  StagedGeneration staged_;
};

}  // namespace kvstore::storage_sqlite
