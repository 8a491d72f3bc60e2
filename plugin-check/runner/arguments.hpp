// The command line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kvstore::check {

inline constexpr int kExitPassed = 0;
inline constexpr int kExitFailed = 1;
inline constexpr int kExitNotChecked = 2;  // bad arguments, or the plugin cannot be loaded

struct Arguments {
  std::string program;  // as it was called
  std::string kind;     // "log", "state", "transport" or "api"
  std::string plugin;
  std::string config = "{}";
  bool memory = false;
  bool before_upgrade = false;
  std::string put_command, get_command, watch_command;

  bool list = false;
  std::string include, exclude;
  std::vector<std::string> cases;

  bool strict = false;
  uint64_t seed = 0;
  std::string json;
  std::string dir;
  bool keep_dirs = false;
  unsigned jobs = 1;
  unsigned timeout_s = 0;
  bool in_process = false;
  std::string child;  // internal: runs this Child in `dir`

  // Returns the kind, the plugin and the options that change what a case does, except the seed.
  std::vector<std::string> subject() const;
};

// Fills *out.  If the program must end instead, prints the reason and returns the exit status.
std::optional<int> parse_arguments(int argc, char** argv, Arguments* out);

}  // namespace kvstore::check
