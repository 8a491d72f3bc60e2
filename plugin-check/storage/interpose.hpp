// Intercepts the file system calls of plugins.
//
// This program defines read, write, fsync, rename, ... itself and exports them; a plugin and the
// libraries behind it, loaded later, bind to these.  That gives what an LD_PRELOAD library would:
// counting of syncs, injected failures, and crash images of the directory as a crash at any call
// would leave it.  It does not see writes through memory maps or from inside libc (stdio).
#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace kvstore::check::interpose {

// fsync and fdatasync calls, and writes that are durable on return (O_DSYNC), so far.
uint64_t sync_count();
// Bytes that the calling thread has read so far.
uint64_t bytes_read();

// kBackgroundWrite: a write by any thread other than the one that created the Fault.
enum class Kind { kSync, kWrite, kRead, kBackgroundWrite };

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

// While this object exists, statvfs reports no free space.
struct FullDisk {
  FullDisk();
  FullDisk(const FullDisk&) = delete;
  FullDisk& operator=(const FullDisk&) = delete;
  ~FullDisk();
};

// Serialises all calls on files under `dir` and records what each fsync made durable. Only one may
// exist at a time. Create it before the plugin opens files in `dir`.
class Recorder {
 public:
  // The initial files of `dir` are in the page cache. After a failed sync the kernel marks the
  // pages clean, so a later sync skips them.
  enum class Found { kUnsynced, kSyncFailed };
  // `durable` is a copy of `dir` with the durable content of its files. If omitted, nothing is
  // durable.
  explicit Recorder(const std::string& dir, const std::string& durable = "",
                    Found found = Found::kUnsynced);
  Recorder(const Recorder&) = delete;
  Recorder& operator=(const Recorder&) = delete;
  ~Recorder();

  // Called before each call that changes a file below `dir`, with all other such calls held back.
  // The hook may copy images; what it does itself is not recorded.
  void set_hook(std::function<void()> hook);

  // The directory as kill -9 would leave it now.
  void kill_image(const std::string& target) const;
  // The directory as a power cut would leave it: every file has the content of its last fsync, and
  // directory entries are durable immediately (the most forgiving file system).
  void power_image(const std::string& target) const;
  // Like power_image(), but an arbitrary subset of the unsynced pages is on disk.  The others hold
  // what was there before, or zeros in a file that grew.
  void torn_image(const std::string& target, uint64_t seed) const;
};

}  // namespace kvstore::check::interpose
