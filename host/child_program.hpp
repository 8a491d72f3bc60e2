// Runs another program, without a shell, and takes its output.
#pragma once

#include <chrono>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include <unistd.h>

#include "base/status.hpp"

namespace kvstore::host {

struct ChildProgram {
  std::vector<std::string> words;  // the path and the arguments
  std::chrono::milliseconds timeout;
  int output_fd = STDOUT_FILENO;       // for STDERR_FILENO, the standard output is discarded
  std::span<char* const> variables{};  // "NAME=VALUE"; they hide those of this process
  std::stop_token stop{};

  // Fails unless the program exits with 0.  Kills it at the timeout or the stop, with TIMEOUT.
  // In any case, `output` gets the start of what it has written, and is shortened to that.
  Status run(std::span<char>* output) const;
};

}  // namespace kvstore::host
