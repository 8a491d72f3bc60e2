// One database of the state: writer, readers and checkpoints.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/garbage_share.hpp>
#include <kvstore/sdk/generations.hpp>
#include <kvstore/sdk/state_table.hpp>

#include "pair_writer.hpp"
#include "reader_pool.hpp"
#include "scrubber.hpp"
#include "sqlite.hpp"

namespace kvstore::storage_sqlite {

// Returns a CORRUPT error for the state.
sdk::Error corrupt_state(const std::string& what);

// The direction and bounds of a scan.  Each shape has its own SQL statement.
struct ScanShape {
  bool reverse = false;
  bool bounded = false;       // has an upper bound
  bool is_unchecked = false;  // selects only the keys, so it cannot verify the checksums
  size_t number() const {
    return (reverse ? 1u : 0u) | (bounded ? 2u : 0u) | (is_unchecked ? 4u : 0u);
  }
};

// The connection and prepared statements of one view.
class StateReader {
 public:
  StateReader(const std::string& path, const Options& options);

  // Begins a read transaction and returns the applied mark.  Reading the mark pins the snapshot,
  // which a deferred BEGIN alone does not.
  kvs_log_id begin();
  void end() noexcept { end_.run_ignoring_errors(); }
  std::string meta();
  Statement& select_value() { return select_value_; }
  // A cache of prepared statements for iterators.
  Statement acquire_scan(const ScanShape& shape);
  void release_scan(const ScanShape& shape, Statement statement) noexcept;

 private:
  Connection connection_;
  Statement begin_, end_, select_mark_, select_meta_, select_value_;
  std::array<std::vector<Statement>, 8> scans_;
};

using StateReaderPool = ReaderPool<StateReader>;

// A state database, shared by the State and its views.  The last owner closes it, and removes its
// files unless it is the current generation.
//
// Concurrency: write() and get_many() on one thread; sync() and readers() on any thread.
class Generation {
 public:
  // If `create` is set, creates a database with an empty state.
  Generation(sdk::GenerationDir dir, const Options& options, bool create);

  void write(const sdk::Batch& batch);
  // Makes all completed writes durable, and checkpoints the write-ahead file if it is large.
  void sync();
  kvs_status get_many(uint32_t table, std::span<const kvs_slice> keys, sdk::FoundSink out);
  sdk::Applied mark();
  bool scrub_step() { return scrubber_.step(path_); }
  void check_files() const { Scrubber::check_files(path_); }

  StateReaderPool& readers() { return *readers_; }
  sdk::GenerationDir& dir() { return dir_; }
  uint64_t file_bytes(const char* suffix) const;
  // Returns how much the next checkpoint adds to the database file.
  uint64_t checkpoint_growth() const;

 private:
  void apply(const kvs_kv_op& op);
  void put_applied(const sdk::Batch& batch);
  void measure();
  bool shrink(uint64_t kept_bytes_max);
  bool checkpoint(bool empty_file);

  sdk::GenerationDir dir_;
  const std::string path_;
  const Options options_;
  sdk::GarbageShare garbage_share_;
  Scrubber scrubber_;  // before the connections

  std::mutex writer_mutex_;  // guards the writer connection and its statements
  std::unique_ptr<Connection> writer_;
  std::unique_ptr<PairWriter> pairs_;
  Statement put_mark_, put_meta_, select_value_;
  uint64_t syncs_ = 0;
  uint64_t unmeasured_bytes_ = 0;
  std::atomic<uint64_t> database_bytes_{0};  // including the pages in the write-ahead file

  std::mutex checkpoint_mutex_;  // guards the checkpoint connection
  std::unique_ptr<Connection> checkpointer_;
  std::unique_ptr<StateReaderPool> readers_;
};

// A generation that a restore is filling.  It needs no journal or syncs, because it is discarded
// after a crash.
class StagedGeneration {
 public:
  StagedGeneration(const std::string& dir, const Options& options);
  void put(uint32_t table, std::span<const kvs_pair> pairs);
  // Stores the mark, closes the database and makes it durable.
  void finish(const sdk::Applied& mark);

 private:
  const std::string dir_;
  std::unique_ptr<Connection> connection_;
  std::unique_ptr<PairWriter> pairs_;
};

}  // namespace kvstore::storage_sqlite
