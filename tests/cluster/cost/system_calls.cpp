#include "cost/system_calls.hpp"

#include <filesystem>
#include <fstream>
#include <future>
#include <string>

#include <fcntl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>

namespace kvstore::test {
namespace {

bool attach_to_threads(pid_t process) {
  constexpr long kOptions = PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACECLONE;
  bool attached = false;
  for (const pid_t thread : threads_of(process)) {
    if (::ptrace(PTRACE_SEIZE, thread, 0L, kOptions) != 0) continue;
    ::ptrace(PTRACE_INTERRUPT, thread, 0L, 0L);
    attached = true;
  }
  return attached;
}

bool is_synchronous_file(pid_t thread, uint64_t fd) {
  std::ifstream in("/proc/" + std::to_string(thread) + "/fdinfo/" + std::to_string(fd));
  int flags = 0;
  for (std::string word; in >> word;) {
    if (word == "flags:") in >> std::oct >> flags;
  }
  return (flags & O_DSYNC) != 0;  // O_SYNC includes this bit
}

bool is_synchronous_write(pid_t thread, uint64_t call, const uint64_t* arguments) {
  if (call == SYS_fsync || call == SYS_fdatasync) return true;
  if (call == SYS_pwritev2 && (arguments[5] & (RWF_DSYNC | RWF_SYNC)) != 0) return true;
  const bool writes = call == SYS_pwrite64 || call == SYS_pwritev || call == SYS_pwritev2;
  return writes && is_synchronous_file(thread, arguments[0]);
}

}  // namespace

std::vector<pid_t> threads_of(pid_t process) {
  std::vector<pid_t> threads;
  const std::string dir = "/proc/" + std::to_string(process) + "/task";
  for (const auto& entry : std::filesystem::directory_iterator(dir)) {
    threads.push_back(std::stoi(entry.path().filename()));
  }
  return threads;
}

SystemCallCounter::SystemCallCounter(pid_t process) {
  // Only the thread that attached may trace.
  std::packaged_task<bool(pid_t)> task(attach_to_threads);
  std::future<bool> attached = task.get_future();
  tracer_ = std::jthread([this, process, attach = std::move(task)](std::stop_token stop) mutable {
    attach(process);
    trace(stop);
  });
  is_attached_ = attached.get();
}

void SystemCallCounter::trace(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    int status = 0;
    const pid_t thread = ::waitpid(-1, &status, __WALL | __WNOTHREAD);
    if (thread < 0) return;
    if (!WIFSTOPPED(status)) continue;
    const bool is_call = WSTOPSIG(status) == (SIGTRAP | 0x80);
    const bool is_event = status >> 16 != 0;
    if (is_call) count(thread);
    const long signal = is_call || is_event ? 0 : WSTOPSIG(status);
    ::ptrace(PTRACE_SYSCALL, thread, 0L, signal);
  }
}

void SystemCallCounter::count(pid_t thread) {
  __ptrace_syscall_info info{};
  ::ptrace(PTRACE_GET_SYSCALL_INFO, thread, sizeof info, &info);
  // Reading the clock is a system call only on some machines.
  if (info.op != PTRACE_SYSCALL_INFO_ENTRY || info.entry.nr == SYS_clock_gettime) return;
  ++calls_;
  if (info.entry.nr == SYS_futex) ++futex_calls_;
  if (is_synchronous_write(thread, info.entry.nr, info.entry.args)) ++synchronous_writes_;
}

}  // namespace kvstore::test
