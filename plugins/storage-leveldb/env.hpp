// The leveldb::Env below every database of this plugin.
//
// LevelDB 1.23 closes a write-ahead file without syncing it when it switches to the next one: a
// power cut can then lose that file's tail while later writes survive, a gap that it does not
// notice at recovery. It also goes on after one failed append.  This Env closes both holes, makes
// file names durable, and gives each database a background thread of its own (Env::Default() shares
// one thread between all databases of the process, so a compaction of the state would hold up the
// log, and never ends it).
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include <leveldb/env.h>

namespace kvstore::storage_leveldb {

// Remembers the first failure of any write-ahead file; every later operation on such files returns
// it. [any-thread]
class WalLatch {
 public:
  // The latched failure, or OK.
  leveldb::Status status() const;
  // Latches a failed status; returns what the caller must return.
  leveldb::Status note(const leveldb::Status& status);

 private:
  mutable std::mutex mutex_;
  leveldb::Status failure_;
};

// Lifecycle: outlives the databases opened with it; the destructor joins the background thread.
class SafeEnv : public leveldb::EnvWrapper {
 public:
  SafeEnv();
  ~SafeEnv() override;

  leveldb::Status NewWritableFile(const std::string& name, leveldb::WritableFile** result) override;
  leveldb::Status NewRandomAccessFile(const std::string& name,
                                      leveldb::RandomAccessFile** result) override;
  leveldb::Status RenameFile(const std::string& from, const std::string& to) override;
  leveldb::Status RemoveFile(const std::string& name) override;
  void Schedule(void (*function)(void*), void* arg) override;

  // Call before opening the database in `dir`.  LevelDB does not notice that a write-ahead file or
  // its list of tables (MANIFEST) has gone or was cut, and would come up with less than it had:
  // this says CORRUPT when one of them is shorter than it was when it was last synced.  It also
  // removes what a power cut left of later writes, see torn_tail.hpp.
  static leveldb::Status prepare_files(const std::string& dir);

  // Whether a write to a full disk waits for space, as it does at first.  Not while the database is
  // closed, nor while it is filled beside another one, which may need the space.
  void wait_for_space(bool on) { waits_ = on; }

  // Syncs the write-ahead file in use through a descriptor of its own, so that no writer waits for
  // it. What was written before the call is durable on return, unless the file was switched
  // meanwhile: then it was synced by the switch.  [any-thread]
  leveldb::Status sync_current_wal();

  // Returns when the background thread has no work left.
  void wait_until_idle();

 private:
  void run_background();

  std::atomic<bool> waits_{true};
  WalLatch latch_;
  std::mutex mutex_;
  std::condition_variable ready_;
  std::condition_variable idle_;
  std::string current_wal_;
  std::deque<std::pair<void (*)(void*), void*>> tasks_;  // including the running one
  bool stopping_ = false;
  std::thread background_;
};

}  // namespace kvstore::storage_leveldb
