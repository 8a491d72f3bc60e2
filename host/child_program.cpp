#include "host/child_program.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <thread>

#include <fcntl.h>
#include <fmt/core.h>
#include <spawn.h>
#include <sys/wait.h>

namespace kvstore::host {
namespace {

// Starts the program in its own process group.  Returns an errno.
int spawn_child(const ChildProgram& child, int out, pid_t* pid) {
  std::vector<std::string> words = child.words;
  std::vector<char*> arguments, variables(child.variables.begin(), child.variables.end());
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  for (char** variable = environ; *variable != nullptr; ++variable) variables.push_back(*variable);
  variables.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, out, child.output_fd);
  posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  if (child.output_fd != STDOUT_FILENO)
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
  posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t all;
  sigfillset(&all);
  posix_spawnattr_setsigdefault(&attributes, &all);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF);
  const int error =
      posix_spawn(pid, arguments[0], &actions, &attributes, arguments.data(), variables.data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  return error;
}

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
  pid_t pid = 0;
  const int error = ::pipe2(ends, O_CLOEXEC) == 0 ? spawn_child(*this, ends[1], &pid) : errno;
  ::close(ends[1]);
  Status status =
      error == 0 ? wait_for_child(*this, pid)
                 : invalid(fmt::format("cannot run {}: {}", words.front(), std::strerror(error)));
  // A child of the program may keep the pipe open.
  ::fcntl(ends[0], F_SETFL, O_NONBLOCK);
  const ssize_t size = ::read(ends[0], output->data(), output->size());
  ::close(ends[0]);
  *output = output->first(static_cast<size_t>(std::max<ssize_t>(size, 0)));
  return status;
}

}  // namespace kvstore::host
