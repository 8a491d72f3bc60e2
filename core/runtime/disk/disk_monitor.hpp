// Monitors the free space and the disk usage of the data directory.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "base/status.hpp"

namespace kvstore::node::runtime {

// Free bytes for unprivileged users on the file system of `path` (statvfs(3), f_bavail).
Result<uint64_t> free_bytes_of(const std::string& path);

// Logs a warning if the disk is so full that opening a store may wait for space.
void warn_if_full(const std::string& path);

// Total size of the files below `path`. Files created or deleted concurrently may be missed.
uint64_t used_bytes_of(const std::string& path);

struct DiskUse {
  uint64_t free_bytes = 0;           // minimum over all paths
  std::vector<uint64_t> used_bytes;  // per path
};

// Reports at startup and then every kIntervalMs. Uses its own thread, because statvfs blocks while
// a disk hangs. Paths for which statvfs fails are skipped; if all fail, the last space counts. Disk
// usage is refreshed every kRoundsPerWalk reports.
class DiskMonitor {
 public:
  static constexpr uint64_t kIntervalMs = 100;
  static constexpr uint64_t kRoundsPerWalk = 100;

  void start(std::vector<std::string> paths, std::function<void(const DiskUse&)> report);
  void stop() { thread_ = {}; }  // waits for the thread, as the destructor does

 private:
  std::jthread thread_;
};

}  // namespace kvstore::node::runtime
