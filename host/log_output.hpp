// The daemon's log: one logfmt line per message, on stderr or in a file.
//
//   ts=2026-01-02T03:04:05.678Z level=info module=raft node=node1 msg="became leader term=3"
//
// In systemd's journal, a line has a priority instead of the field "ts".
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <future>
#include <memory>
#include <string>
#include <thread>

#include "base/log.hpp"
#include "base/status.hpp"
#include "host/log_levels.hpp"

namespace kvstore::host {

// Limits on the queue of unwritten log lines.
inline constexpr size_t kLogLinesMax = 16'384;
inline constexpr size_t kLogBytesMax = 4 << 20;

// Writes log lines from a dedicated thread.
//
// Callers never block.  A stopped terminal, an unread pipe or a full disk blocks only the writer
// thread.  Lines that exceed the limits above or cannot be written are dropped.  The number of
// dropped lines is logged before the next successful line.
//
// Lifecycle: call open() and set_log_sink() before starting other threads.  The object must outlive
// those threads.  The destructor waits up to two seconds for queued lines.
// Concurrency: [any-thread], except that open() and set_levels() must be called from one thread.
class LogOutput final : public LogSink {
 public:
  LogOutput(LogLevels levels, std::string node);
  ~LogOutput() override;

  // Switches output to the file `path`, or to stderr if `path` is empty.  Appends to the file,
  // creating it with mode 0600 if necessary.  On failure, the output is unchanged.  If the file is
  // later renamed or deleted, it is recreated within a second.
  Status open(const std::string& path);
  void set_levels(LogLevels levels);

  bool enabled(LogLevel level, const char* module) override;
  void write(LogLevel level, const char* module, const std::string& line) override;

  // Waits up to two seconds for queued lines to be written.  Async-signal-safe.
  void flush() const;

 private:
  struct Writer;
  const std::shared_ptr<Writer> writer_;  // shared with the thread, which may outlive this
  std::future<void> finished_;
  std::thread thread_;
  std::deque<LogLevels> all_levels_;  // enabled() may still read an old element
  std::atomic<const LogLevels*> levels_;
  const std::string node_;  // quoted if necessary
};

// Returns true if systemd has connected stderr to its journal.
bool stderr_is_journal();

// Returns the number of log lines that this process has dropped.
uint64_t log_lines_dropped();

// Formats a logfmt value.  Quotes and escapes it if it contains a space, a quote, '=' or a control
// character.
std::string logfmt_value(std::string_view text);

}  // namespace kvstore::host
