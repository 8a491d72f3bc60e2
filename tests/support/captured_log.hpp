// Collects the log lines of a test that has only one thread.
#pragma once

#include <string>
#include <vector>

#include "base/log.hpp"

namespace kvstore::test {

struct CapturedLog : LogSink {
  CapturedLog() { set_log_sink(this); }
  ~CapturedLog() override { set_log_sink(nullptr); }
  bool enabled(LogLevel, const char*) override { return true; }
  void write(LogLevel, const char*, const std::string& line) override { lines.push_back(line); }

  std::vector<std::string> lines;
};

}  // namespace kvstore::test
