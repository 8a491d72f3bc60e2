// Threads whose work no request waits for, unless they fall far behind.
#pragma once

#include <pthread.h>
#include <unistd.h>

namespace kvstore::storage_leveldb {

// Names the calling thread and lowers its priority.  A write passes through a dozen threads, and on
// busy cores each of them would otherwise wait for the end of this thread's time slice.  A much
// lower priority would let the thread sit on a lock.
inline void begin_background_thread(const char* name) {
  constexpr int kNiceness = 5;
  pthread_setname_np(pthread_self(), name);
  [[maybe_unused]] const int niceness = ::nice(kNiceness);  // on Linux, only of this thread
}

}  // namespace kvstore::storage_leveldb
