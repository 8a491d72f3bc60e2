// kvstore.state/1 on LevelDB databases, one per generation.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/data_dir.hpp>
#include <kvstore/sdk/failure_latch.hpp>
#include <kvstore/sdk/generations.hpp>
#include <kvstore/sdk/pair_buffer.hpp>

#include "database.hpp"
#include "write_back.hpp"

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
  kvs_log_id sync() { return write_back_.sync(); }
  kvs_status get_many(uint32_t table, const kvs_slice* keys, uint32_t n, kvs_found_sink sink,
                      void* ctx);
  std::string stats();

  Layers view() const { return write_back_.view(); }

  std::shared_ptr<Generation> new_generation();
  // Makes a restored generation current.  If the update of CURRENT fails, it is unknown which
  // generation is current, so the failure is latched.
  void commit(std::shared_ptr<Generation> next, const kvs_applied& applied);

  const Options& options() const { return options_; }
  // Views share the latch, so it can outlive the State.
  const std::shared_ptr<sdk::FailureLatch>& latch() const { return latch_; }

 private:
  void attach(std::shared_ptr<Generation> generation, const kvs_log_id& applied, std::string meta);

  const kvs_host* host_;
  sdk::DataDir dir_;
  const Options options_;
  sdk::Generations generations_;
  std::shared_ptr<sdk::FailureLatch> latch_ = std::make_shared<sdk::FailureLatch>();

  std::atomic<uint64_t> generation_number_{0};
  // Only the writer uses these two.
  std::shared_ptr<Generation> current_;
  kvs_log_id applied_{};
  WriteBack write_back_;
};

// A point-in-time view of the state.  Not thread-safe.
class View {
 public:
  explicit View(State& state) : latch_(state.latch()), layers_(state.view()) {}

  kvs_status applied(kvs_log_id* at, kvs_slice_sink meta, void* ctx);
  kvs_status get(uint32_t table, std::string_view key, kvs_slice_sink sink, void* ctx);
  const Layers& layers() const { return layers_; }
  sdk::FailureLatch& latch() { return *latch_; }

 private:
  std::shared_ptr<sdk::FailureLatch> latch_;
  const Layers layers_;
  std::string scratch_;
};

// An iterator over a view.  Not thread-safe.
class Iter {
 public:
  Iter(View& view, const kvs_iter_options& options)
      : view_(view),
        keys_only_((options.flags & KVS_ITER_KEYS_ONLY) != 0),
        it_(view.layers(), options) {}

  kvs_status next(kvs_pair* out, uint32_t cap, uint64_t bytes_max, uint32_t* n);
  void seek(std::string_view key) { it_.seek(key); }
  sdk::FailureLatch& latch() { return view_.latch(); }

 private:
  View& view_;
  const bool keys_only_;
  MergingIterator it_;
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
