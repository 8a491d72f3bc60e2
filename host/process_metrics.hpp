// Process statistics, read from /proc/self.
#pragma once

#include <cstdint>

namespace kvstore::host {

struct ProcessStats {
  double cpu_seconds = 0;         // user and system
  double start_time_seconds = 0;  // since the epoch
  uint64_t resident_bytes = 0;
  uint64_t virtual_bytes = 0;
  uint64_t threads = 0;
  uint64_t open_fds = 0;
  uint64_t max_fds = 0;
};

// Fields that cannot be read are left at 0.
ProcessStats read_process_stats();

}  // namespace kvstore::host
