// The trace of a run.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "support/sim/world.hpp"

namespace kvstore::sim {

// Adds the core's log lines to the trace, prefixed with the virtual time.
class TraceSink final : public LogSink {
 public:
  TraceSink(const World* world, std::function<void(const std::string&)> trace)
      : world_(world), trace_(std::move(trace)) {
    if (trace_) set_log_sink(this);
  }
  ~TraceSink() override {
    if (trace_) set_log_sink(nullptr);
  }
  bool enabled(LogLevel level, const char*) override { return level >= LogLevel::kDebug; }
  void write(LogLevel, const char* module, const std::string& line) override {
    say(fmt::format("{}: {}", module, line));
  }
  void say(const std::string& line) {
    if (trace_) trace_(fmt::format("[{:>14}] {}", world_->now_us(), line));
  }

 private:
  const World* world_;
  std::function<void(const std::string&)> trace_;
};

}  // namespace kvstore::sim
