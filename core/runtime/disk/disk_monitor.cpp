#include "runtime/disk/disk_monitor.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstring>
#include <filesystem>
#include <mutex>
#include <utility>

#include <pthread.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/log.hpp"

namespace kvstore::node::runtime {

Result<uint64_t> free_bytes_of(const std::string& path) {
  struct statvfs info {};
  if (statvfs(path.c_str(), &info) != 0) {
    return Status(Code::kIo, path + ": " + std::strerror(errno));
  }
  return uint64_t{info.f_bavail} * info.f_frsize;
}

void warn_if_full(const std::string& path) {
  constexpr uint64_t kFullBytes = 8 << 20;
  const Result<uint64_t> free = free_bytes_of(path);
  if (!free || *free >= kFullBytes) return;
  KVS_LOG(kWarn, "disk", "only {} KiB are free in {}: the start may wait until there is more space",
          *free >> 10, path);
}

uint64_t used_bytes_of(const std::string& path) {
  namespace fs = std::filesystem;
  uint64_t bytes = 0;
  std::error_code error;
  for (fs::recursive_directory_iterator it(path, error), end; !error && it != end;
       it.increment(error)) {
    struct stat info {};
    if (::lstat(it->path().c_str(), &info) == 0 && S_ISREG(info.st_mode)) {
      bytes += static_cast<uint64_t>(info.st_size);
    }
  }
  return bytes;
}

void DiskMonitor::start(std::vector<std::string> paths,
                        std::function<void(const DiskUse&)> report) {
  thread_ =
      std::jthread([paths = std::move(paths), report = std::move(report)](std::stop_token stop) {
        pthread_setname_np(pthread_self(), "kvs-disk");
        std::mutex mutex;
        std::condition_variable_any wake;
        DiskUse use{UINT64_MAX, {}};
        use.used_bytes.resize(paths.size());
        for (uint64_t round = 0; !stop.stop_requested(); ++round) {
          const uint64_t last_free_bytes = std::exchange(use.free_bytes, UINT64_MAX);
          for (size_t i = 0; i < paths.size(); ++i) {
            if (Result<uint64_t> here = free_bytes_of(paths[i])) {
              use.free_bytes = std::min(use.free_bytes, *here);
            }
            if (round % kRoundsPerWalk == 0) use.used_bytes[i] = used_bytes_of(paths[i]);
          }
          if (use.free_bytes == UINT64_MAX) use.free_bytes = last_free_bytes;
          if (use.free_bytes != UINT64_MAX) report(use);
          std::unique_lock lock(mutex);
          wake.wait_for(lock, stop, std::chrono::milliseconds(kIntervalMs), [] { return false; });
        }
      });
}

}  // namespace kvstore::node::runtime
