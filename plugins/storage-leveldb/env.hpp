// The leveldb::Env that every database of this plugin uses.
//
// It differs from the default environment of LevelDB 1.23 in these ways:
// * A write-ahead file is synced before LevelDB switches to the next one.  Otherwise a power
//   failure could lose its tail but keep later writes, and recovery would not notice the gap.
// * After a failed append, all further appends fail.
// * Directory entries are synced.
// * Appends to write-ahead files can be turned off.
// * Each database has its own background thread.  Env::Default() shares one thread, which never
//   exits, among all databases.  A compaction of the state would then delay the log.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include <leveldb/env.h>
#include <pthread.h>

namespace kvstore::storage_leveldb {

// Remembers the first failure of any write-ahead file; every later operation on such files returns
// it. [any-thread]
class WalLatch {
 public:
  // Returns the latched failure, or OK.
  leveldb::Status status() const;
  // Latches `status` if it is the first failure.  Returns the status that the caller must return.
  leveldb::Status note(const leveldb::Status& status);

 private:
  mutable std::mutex mutex_;
  leveldb::Status failure_;
};

// Lifecycle: outlives the databases opened with it; the destructor joins the background thread.
class SafeEnv : public leveldb::EnvWrapper {
 public:
  // `lowers_priority` applies to the background thread.
  explicit SafeEnv(bool lowers_priority);

  leveldb::Status NewWritableFile(const std::string& name, leveldb::WritableFile** result) override;
  leveldb::Status NewRandomAccessFile(const std::string& name,
                                      leveldb::RandomAccessFile** result) override;
  leveldb::Status NewSequentialFile(const std::string& name,
                                    leveldb::SequentialFile** result) override;
  bool FileExists(const std::string& name) override;
  leveldb::Status RenameFile(const std::string& from, const std::string& to) override;
  leveldb::Status RemoveFile(const std::string& name) override;
  void Schedule(void (*function)(void*), void* arg) override;

  // Call this before opening the database in `dir`.  Returns Corruption if a write-ahead file or
  // the MANIFEST is missing or shorter than its synced size.  LevelDB would not notice, and would
  // lose data.  Also truncates torn writes after the synced size; see torn_tail.hpp.
  static leveldb::Status prepare_files(const std::string& dir);
  // Throws CORRUPT if the synced part of these files is damaged.  The database may be in use.
  static void check_synced_files(const std::string& dir);
  // Throws CORRUPT if the current one of these files has lost its name.
  void check_current_files();
  // Returns true if CURRENT names a MANIFEST that has all its synced records.
  static bool has_whole_manifest(const std::string& dir);

  // Sets whether writes block while the disk is full (the default).  Turn this off to close the
  // database, and during a restore, because the live database may need the space.
  void wait_for_space(bool on) { waits_ = on; }
  const std::atomic<bool>* waits_for_space() const { return &waits_; }
  // While this is on, appends to write-ahead files are discarded.  See Database::skip_wal().
  void skip_wal(bool on) { skips_wal_ = on; }
  bool skips_wal() const { return skips_wal_; }

  // Returns when the background thread has no work left.
  void wait_until_idle();
  pthread_t background_thread() { return background_.native_handle(); }

 private:
  // Makes all completed writes to the current write-ahead file durable.
  leveldb::Status sync_current_wal();
  void run_background(const std::stop_token& stop);

  std::atomic<bool> waits_{true};
  std::atomic<bool> skips_wal_{false};
  WalLatch latch_;
  std::mutex mutex_;
  std::condition_variable_any ready_;
  std::condition_variable idle_;
  std::string current_wal_, current_manifest_;
  std::deque<std::pair<void (*)(void*), void*>> tasks_;  // including the running one
  std::jthread background_;  // last, so that it ends before the other members
};

}  // namespace kvstore::storage_leveldb
