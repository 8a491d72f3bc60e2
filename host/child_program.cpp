#include "host/child_program.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <thread>

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/wait.h>

#include "base/spawn.hpp"

namespace kvstore::host {
namespace {

Status wait_for_child(const ChildProgram& child, pid_t pid) {
  const std::string& program = child.words.front();
  const auto deadline = std::chrono::steady_clock::now() + child.timeout;
  int status = 0;
  for (pid_t ended = 0; ended != pid; ended = ::waitpid(pid, &status, WNOHANG)) {
    if (ended < 0) {
      return {Code::kIo, fmt::format("cannot wait for {}: {}", program, std::strerror(errno))};
    }
    if (std::chrono::steady_clock::now() >= deadline || child.stop.stop_requested()) {
      ::kill(-pid, SIGKILL);
      ::waitpid(pid, nullptr, 0);
      return {Code::kTimeout,
              fmt::format("{} did not exit within {} ms", program, child.timeout.count())};
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  if (WIFSIGNALED(status)) {
    return invalid(fmt::format("{} was killed by signal {}", program, WTERMSIG(status)));
  }
  if (WEXITSTATUS(status) == 0) return Status();
  return invalid(fmt::format("{} failed with exit status {}", program, WEXITSTATUS(status)));
}

}  // namespace

// The output waits in the pipe until the program has exited.  The pipe therefore limits its size.
Status ChildProgram::run(std::span<char>* output) const {
  int ends[2] = {-1, -1};
  pid_t pid = -1;
  if (::pipe2(ends, O_CLOEXEC) == 0) {
    Spawn child{words, {Spawn::kNull, Spawn::kNull, Spawn::kInherited}, variables};
    child.descriptors.at(static_cast<size_t>(output_fd)) = ends[1];
    pid = child.start();
  }
  const int error = errno;
  ::close(ends[1]);
  Status status =
      pid > 0 ? wait_for_child(*this, pid)
              : invalid(fmt::format("cannot run {}: {}", words.front(), std::strerror(error)));
  // A child of the program may keep the pipe open.
  ::fcntl(ends[0], F_SETFL, O_NONBLOCK);
  const ssize_t size = ::read(ends[0], output->data(), output->size());
  ::close(ends[0]);
  *output = output->first(static_cast<size_t>(std::max<ssize_t>(size, 0)));
  return status;
}

}  // namespace kvstore::host
