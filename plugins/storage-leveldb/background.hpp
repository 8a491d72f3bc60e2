// The priority of threads that no request waits for, unless they fall far behind.
#pragma once

#include <unistd.h>

namespace kvstore::storage_leveldb {

// A write passes through a dozen threads.  On busy cores, each of them would wait for the end of a
// background thread's time slice.  A much lower priority would let that thread sit on a lock.
inline void lower_priority() {
  constexpr int kNiceness = 5;
  [[maybe_unused]] const int niceness = ::nice(kNiceness);  // on Linux, only of this thread
}

}  // namespace kvstore::storage_leveldb
