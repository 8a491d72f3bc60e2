// kvstore.log/1 on one SQLite database.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>

#include <kvstore/sdk/garbage_share.hpp>
#include <kvstore/sdk/log_table.hpp>

#include "open_mark.hpp"
#include "reader_pool.hpp"
#include "scrubber.hpp"
#include "sqlite.hpp"

namespace kvstore::storage_sqlite {

// The connection and prepared statements of one log reader.
struct LogReader {
  LogReader(const std::string& path, const Options& options);
  // Reads the base.  Call this first in each read transaction.
  kvs_log_id base();

  Connection connection;
  Statement begin, end, select_base, select_entries, select_term;
};

// Lifecycle: one object per open instance.
// Concurrency: write(), compact() and reset() on one thread; the other functions on any thread.
// Each read and each write is one transaction.
// Errors: throws sdk::Error.  sdk::log_table() applies the failure latch.
class Log {
 public:
  explicit Log(const sdk::StorageOptions& options);

  void write(const kvs_log_write& w);
  void compact(const kvs_log_id& upto);
  void reset(const kvs_log_id& base);

  sdk::LogState state() const;
  kvs_status read(uint64_t first, sdk::EntrySink& out);
  // Returns COMPACTED below the base, and END above the last entry.
  kvs_status term(uint64_t index, uint64_t* term);
  std::string stats();
  bool scrub_step();
  void check_files() const;

 private:
  void open_database(bool create);
  void recover();
  void store_hard_state(const kvs_hard_state& hard);
  void store_base(const kvs_log_id& base);
  void insert_entries(const kvs_log_write& w);
  // The transaction also deletes at most count_max compacted entries.
  template <typename Change>
  void transact_and_sweep(uint64_t count_max, uint64_t base_index, const Change& change);
  void publish(const kvs_hard_state& hard, const kvs_log_id& base, const kvs_log_id& last);

  const Options options_;
  sdk::FailureLatch& latch_;
  sdk::GarbageShare garbage_share_;
  std::string db_dir_;
  Scrubber scrubber_;  // before the connections

  std::unique_ptr<Connection> writer_;
  Statement put_meta_, insert_, truncate_, delete_range_, delete_all_;
  std::unique_ptr<ReaderPool<LogReader>> readers_;

  // Shared with readers.  Only the writer changes these members.
  mutable std::mutex mutex_;
  kvs_hard_state hard_{};
  kvs_log_id base_{};
  kvs_log_id last_{};

  // Used only by the writer.  Entries from sweep_from_ up to the base have not been deleted yet.
  uint64_t sweep_from_ = 1;
  uint64_t empty_syncs_ = 0;

  std::unique_ptr<OpenMark> open_mark_;  // last, so that it is destroyed before the connections
};

}  // namespace kvstore::storage_sqlite
