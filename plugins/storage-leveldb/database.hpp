// A LevelDB database with its environment, and the conversion of LevelDB statuses to sdk::Error.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include <kvstore/abi/host.h>
#include <kvstore/sdk/host.hpp>

#include <leveldb/cache.h>
#include <leveldb/db.h>
#include <leveldb/filter_policy.h>

#include "env.hpp"
#include "options.hpp"
#include "reclaimer.hpp"
#include "scrubber.hpp"
#include "space_budget.hpp"
#include "table_ends.hpp"
#include "write_batch.hpp"

namespace kvstore::storage_leveldb {

inline leveldb::Slice to_leveldb(std::string_view s) {
  return {s.data(), s.size()};
}
inline std::string_view to_view(const leveldb::Slice& s) {
  return {s.data(), s.size()};
}

// Returns true if the key does not exist.  NotFound with a message means a missing table file.
bool is_absent(const leveldb::Status& status);
// Unless the status is OK, throws CORRUPT, NO_SPACE, NO_MEMORY or IO with LevelDB's message.
void check(const leveldb::Status& status);
// Valid() with a check.  An iterator skips a block that it cannot read and stays valid, and
// may then show older versions of the block's pairs.  Throws like check().
inline bool has_pair(const leveldb::Iterator& it) {
  check(it.status());
  return it.Valid();
}

// Owns a LevelDB snapshot.
class Snapshot {
 public:
  explicit Snapshot(leveldb::DB& db) : db_(&db), snapshot_(db.GetSnapshot()) {}
  Snapshot(const Snapshot&) = delete;
  Snapshot& operator=(const Snapshot&) = delete;
  ~Snapshot() { db_->ReleaseSnapshot(snapshot_); }
  const leveldb::Snapshot* get() const { return snapshot_; }
  TableEnds& ends() const { return ends_; }

 private:
  leveldb::DB* db_;
  const leveldb::Snapshot* snapshot_;
  mutable TableEnds ends_;
};

// Concurrency: thread-safe, like leveldb::DB.  All reads verify checksums.
class Database {
 public:
  // Opens the database in `dir`.  If `create` is set, a missing database is created.
  Database(const kvs_host* host, const std::string& dir, const Options& options, bool create,
           bool waits_for_space = true);
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;
  ~Database();

  void write(WriteBatch* batch, bool sync);
  // Reports values that earlier writes have replaced.
  void on_obsolete(const Written& values) { reclaimer_->on_write(values); }
  // Until the next sync(), writes bypass the write-ahead file and cannot be synced individually.
  // A crash still leaves a prefix of the writes, because LevelDB stores whole memtables in order.
  void skip_wal();
  // Makes all completed writes durable.  Writers wait for it.
  void sync();
  // Completes the background work that earlier writes cause, and throws if it failed.
  void finish_background_work();
  // Returns false if the key does not exist.  Reads the newest value if `snapshot` is null.
  bool get(std::string_view key, const Snapshot* snapshot, std::string* value);
  std::unique_ptr<leveldb::Iterator> iterate(const Snapshot* snapshot);
  // See Scrubber.
  bool scrub_step() { return scrubber_.step(*db_, dir_); }
  // See SafeEnv.
  void check_files() { env_.check_current_files(); }
  void wait_for_space(bool on) { env_.wait_for_space(on); }
  const std::atomic<bool>* waits_for_space() const { return env_.waits_for_space(); }
  const std::string& dir() const { return dir_; }
  // The block cache.  LevelDB's own keys in it have 16 bytes.
  leveldb::Cache& cache() { return *cache_; }
  const SpaceBudget& space() const { return *space_; }
  leveldb::DB& raw() { return *db_; }
  // Returns a numeric LevelDB property, or 0 if the property is unknown.
  uint64_t property(const char* name);

 private:
  void limit_memtable(uint64_t written_bytes);

  // Forwards LevelDB's messages to the host at debug level.
  class HostLogger : public leveldb::Logger {
   public:
    explicit HostLogger(const kvs_host* host) : host_(host) {}
    void Logv(const char* format, std::va_list args) override;

   private:
    sdk::Host host_;
  };

  const std::string dir_;
  // Order matters: the database must be destroyed before the objects that it uses.
  SafeEnv env_;
  HostLogger logger_;
  std::unique_ptr<leveldb::Cache> cache_;
  std::unique_ptr<const leveldb::FilterPolicy> filter_;
  std::unique_ptr<leveldb::DB> db_;
  std::mutex writes_;  // held during each write, see Reclaimer
  const uint64_t write_buffer_bytes_;
  uint64_t unmeasured_bytes_ = 0;
  uint64_t memtable_bytes_ = 0;  // written since limit_memtable() last started a memtable
  std::unique_ptr<SpaceBudget> space_;
  std::unique_ptr<Reclaimer> reclaimer_;
  Scrubber scrubber_;
};

}  // namespace kvstore::storage_leveldb
