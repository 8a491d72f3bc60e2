// kvstore.state/1 on LevelDB databases, one per generation.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/data_dir.hpp>
#include <kvstore/sdk/failure_latch.hpp>
#include <kvstore/sdk/generations.hpp>
#include <kvstore/sdk/pair_buffer.hpp>

#include "database.hpp"

namespace kvstore::storage_leveldb {

// A state database in its own directory, shared by the State and its views.  The last owner closes
// it, and removes its files unless it is the current generation.
class Generation {
 public:
  Generation(const kvs_host* host, sdk::GenerationDir dir, const Options& options, bool create,
             bool waits_for_space = true)
      : dir_(std::move(dir)), db_(host, dir_.path(), options, create, waits_for_space) {}

  sdk::GenerationDir& dir() { return dir_; }
  Database& db() { return db_; }

 private:
  sdk::GenerationDir dir_;
  Database db_;
};

// Concurrency: write(), get_many() and commit() on one thread.  Any thread may concurrently call
// sync(), open a view or begin a restore.
// Errors: throws sdk::Error.  sdk::StateTable applies the failure latch.
class State {
 public:
  State(const kvs_host* host, const kvs_storage_options& options);

  void write(const kvs_kv_batch& batch);
  kvs_log_id sync();
  kvs_status get_many(uint32_t table, const kvs_slice* keys, uint32_t n, kvs_found_sink sink,
                      void* ctx);
  std::string stats();

  // Returns the current generation, and stores a snapshot of it in `snapshot`.
  std::shared_ptr<Generation> pin(std::optional<Snapshot>* snapshot);

  std::shared_ptr<Generation> new_generation();
  // Makes a restored generation current.  If the update of CURRENT fails, it is unknown which
  // generation is current, so the failure is latched.
  void commit(std::shared_ptr<Generation> next, const kvs_applied& applied);

  const Options& options() const { return options_; }
  // Views share the latch, so it can outlive the State.
  const std::shared_ptr<sdk::FailureLatch>& latch() const { return latch_; }

 private:
  void recover(Generation& generation);
  void write_in_pieces(const kvs_kv_batch& batch, const kvs_applied& applied, bool sync);
  std::shared_ptr<Generation> current() const;

  const kvs_host* host_;
  sdk::DataDir dir_;
  const Options options_;
  sdk::Generations generations_;
  std::shared_ptr<sdk::FailureLatch> latch_ = std::make_shared<sdk::FailureLatch>();

  // Held only briefly, except by write_in_pieces(), so that no view sees a partial write.
  mutable std::mutex mutex_;
  std::shared_ptr<Generation> current_;
  kvs_log_id applied_{};

  std::string scratch_;  // used only by the writer
};

// A point-in-time view of the state.  Not thread-safe.
class View {
 public:
  explicit View(State& state) : latch_(state.latch()) { generation_ = state.pin(&snapshot_); }

  kvs_status applied(kvs_log_id* at, kvs_slice_sink meta, void* ctx);
  kvs_status get(uint32_t table, std::string_view key, kvs_slice_sink sink, void* ctx);
  std::unique_ptr<leveldb::Iterator> iterate() { return generation_->db().iterate(&*snapshot_); }
  sdk::FailureLatch& latch() { return *latch_; }

 private:
  std::shared_ptr<sdk::FailureLatch> latch_;
  // Order matters: the snapshot must be destroyed before the generation.
  std::shared_ptr<Generation> generation_;
  std::optional<Snapshot> snapshot_;
  std::string key_;
  std::string value_;
};

// An iterator over a view.  Not thread-safe.
class Iter {
 public:
  Iter(View& view, const kvs_iter_options& options);

  kvs_status next(kvs_pair* out, uint32_t cap, uint64_t bytes_max, uint32_t* n);
  void seek(std::string_view key);
  sdk::FailureLatch& latch() { return view_.latch(); }

 private:
  void position(const std::string& target, bool inclusive);
  bool in_range() const;

  View& view_;
  const uint32_t table_;
  const bool reverse_;
  const bool keys_only_;
  std::string lower_;  // inclusive, with the table prefix
  std::string upper_;  // exclusive, with the table prefix
  std::unique_ptr<leveldb::Iterator> it_;
  sdk::PairBuffer pairs_;
};

// Fills a new generation, which is removed unless it is committed.  Not thread-safe.
class Restore {
 public:
  explicit Restore(State& state)
      : state_(state), next_(state.new_generation()), commit_space_(next_->dir()) {}

  void put(uint32_t table, const kvs_pair* pairs, uint32_t n);
  void commit(const kvs_applied& applied);
  State& state() { return state_; }

 private:
  State& state_;
  std::shared_ptr<Generation> next_;
  sdk::CommitSpace commit_space_;
  WriteBatch batch_;
  std::string key_;
};

}  // namespace kvstore::storage_leveldb
