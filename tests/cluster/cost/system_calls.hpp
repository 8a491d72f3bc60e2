// Counts the system calls of a child process with ptrace, which needs no privileges.
#pragma once

#include <atomic>
#include <cstdint>
#include <thread>
#include <vector>

#include <sys/types.h>

namespace kvstore::test {

std::vector<pid_t> threads_of(pid_t process);

// Traces all threads of a process during its own lifetime.  Every system call then causes context
// switches.  The destructor waits for the next system call.
//
// Do not call waitpid() for the process meanwhile, as Node::is_running() does.
class SystemCallCounter {
 public:
  explicit SystemCallCounter(pid_t process);

  // False if the machine forbids ptrace.
  bool is_attached() const { return is_attached_; }
  uint64_t calls() const { return calls_; }
  uint64_t futex_calls() const { return futex_calls_; }
  // Counts fsync(), fdatasync(), and positioned writes with O_DSYNC, O_SYNC or their RWF_ forms.
  uint64_t synchronous_writes() const { return synchronous_writes_; }

 private:
  void trace(const std::stop_token& stop);
  void count(pid_t thread);

  bool is_attached_ = false;
  std::atomic<uint64_t> calls_ = 0, futex_calls_ = 0, synchronous_writes_ = 0;
  std::jthread tracer_;  // the kernel detaches when this thread exits
};

}  // namespace kvstore::test
