// Intercepts the file system calls of plugins.
//
// This program defines read, write, fsync, rename, ... itself and exports them.  A plugin and its
// libraries are loaded later and bind to these.  The definitions count syncs, inject failures and
// notify an Observer.  They do not see writes through mapped files or stdio, or raw system calls.
#pragma once

#include <cstdint>
#include <limits>
#include <string>

#include <sys/stat.h>

namespace kvstore::check::interpose {

// The number of calls so far that were to make something durable: fsync, fdatasync, syncfs, sync,
// msync with MS_SYNC, and writes with O_SYNC, O_DSYNC, RWF_SYNC or RWF_DSYNC.
uint64_t sync_count();
// Bytes that the calling thread has read so far.
uint64_t bytes_read();

enum class Kind {
  kSync,   // every call that sync_count() counts.  A synchronous write fails after it has written.
  kWrite,  // all forms of write, truncate and fallocate
  kRead,
  kBackgroundWrite  // a kWrite by any thread other than the one that created the Fault
};

// While this object exists, the n-th call of `kind` on files under `dir` fails with sys_errno (1 is
// the next call). If sticky, all later calls fail too.  `dir` may also name a single file.
class Fault {
 public:
  Fault(const std::string& dir, Kind kind, uint64_t n, int sys_errno, bool sticky);
  Fault(const Fault&) = delete;
  Fault& operator=(const Fault&) = delete;
  ~Fault();
  uint64_t hits() const;
};

// While this object exists, statvfs reports at most `free_bytes`.
struct FullDisk {
  explicit FullDisk(uint64_t free_bytes = 0);
  FullDisk(const FullDisk&) = delete;
  FullDisk& operator=(const FullDisk&) = delete;
  ~FullDisk();
};

// While this object exists, sync calls do not wait for the real disk.
struct FastSyncs {
  FastSyncs();
  FastSyncs(const FastSyncs&) = delete;
  FastSyncs& operator=(const FastSyncs&) = delete;
  ~FastSyncs();
};

// The bytes begin..end of a file.
struct Range {
  static constexpr uint64_t kEnd = std::numeric_limits<uint64_t>::max();
  uint64_t begin = 0;
  uint64_t end = kEnd;
};

enum class SyncScope {
  kData,       // a range of a file, and the metadata that is needed to read it
  kOwnWrite,   // the same, as part of a synchronous write
  kFile,       // a file or directory with all its metadata
  kFileSystem  // everything
};

// Receives the successful calls on all files of the process, one at a time.  Its own calls are not
// intercepted.  `call` is the name of the function.
class Observer {
 public:
  // Precedes a write.
  virtual void before_write() = 0;
  virtual void on_write(const char* call, const struct stat& file, Range range) = 0;
  // Precede and follow a call that changes names or the size of a file.
  virtual void before_metadata() = 0;
  virtual void on_metadata(const char* call) = 0;
  // `path` leads to the file, even if it has no name.
  virtual void on_sync(const char* call, const std::string& path, Range range, SyncScope scope) = 0;

 protected:
  ~Observer() = default;
};

// Sets the only observer, or removes it.
void set_observer(Observer* observer);

// While this object exists, the calls of other threads wait if there is a Fault or an Observer.
// The calls of this thread are not intercepted.
class Exclusive {
 public:
  Exclusive();
  Exclusive(const Exclusive&) = delete;
  Exclusive& operator=(const Exclusive&) = delete;
  ~Exclusive();
};

}  // namespace kvstore::check::interpose
