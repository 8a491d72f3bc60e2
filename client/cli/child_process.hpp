// Runs and supervises a child process.
#pragma once

#include <csignal>
#include <optional>
#include <string>
#include <vector>

#include <sys/types.h>

namespace kvstore::cli {

// Returns the exit code that env(1) has for an error of ChildProcess::start().
int start_failure_code(int error);

// The child receives SIGTERM if this process exits first.  In the foreground of a terminal, the
// child shares this process group so that it can read input.  Otherwise it has its own group, so
// signals also reach its children.
class ChildProcess {
 public:
  // Starts `command`, adding `variables` ("NAME=VALUE") to the inherited environment.  Returns 0 on
  // success, or an errno value.  If `input` is a descriptor, it becomes the standard input.
  int start(const std::vector<std::string>& command, const std::vector<std::string>& variables,
            const sigset_t& mask, int input = -1);

  // Returns true until the child and the rest of its own process group have been reaped.
  bool is_running() const;
  void send(int signal) const;
  // Forwards a signal to the child, unless the terminal already sent it to both processes.
  void forward(const siginfo_t& signal) const;
  // Reaps all exited descendants.  If the child is one, returns its exit code (128 + N for signal
  // N).
  std::optional<int> reap();
  // Blocks until the child has exited, and returns its exit code as reap() does.
  int wait();

 private:
  pid_t pid_ = 0;
  bool has_own_group_ = false;
};

}  // namespace kvstore::cli
