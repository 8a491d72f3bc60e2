// Per-module log levels, written as "info,raft=debug,apply=off".
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/log.hpp"
#include "base/status.hpp"

namespace kvstore::host {

struct LogLevels {
  LogLevel fallback = LogLevel::kInfo;
  std::map<std::string, LogLevel, std::less<>> modules;

  LogLevel of(std::string_view module) const {
    auto it = modules.find(module);
    return it == modules.end() ? fallback : it->second;
  }
};

// Parses a level list.  The levels are trace, debug, info, warn, error and off.  Returns kInvalid
// with the offending item on failure.
Result<LogLevels> parse_log_levels(std::string_view text);

// Returns the name used in log lines, such as "info".
std::string_view level_name(LogLevel level);

}  // namespace kvstore::host
