// A progress line on standard error for long-running commands.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "run.hpp"

namespace kvstore::cli {

// The line is drawn only if Io::progress is set.  It appears after 300 ms, is updated at most every
// 100 ms, and is erased at the end.
class Progress {
 public:
  using ClockMs = std::function<uint64_t()>;

  // Tests may supply `clock`.  The default is the steady clock.
  Progress(Io& io, std::string title, ClockMs clock = {});
  // Starts with a total, as set_total() sets it.
  Progress(Io& io, std::string title, uint64_t total, std::string unit);
  ~Progress();
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  // Sets the total amount of work, or 0 if unknown.  The unit "bytes" is scaled to KiB, MiB, etc.
  void set_total(uint64_t total, std::string unit);
  void update(uint64_t done, std::string_view note = "");
  // Erases the line, so that something else can be printed.
  void finish();

 private:
  std::string line(uint64_t done, std::string_view note) const;

  std::ostream* out_;  // null: draws nothing
  const std::string title_;
  const ClockMs clock_;
  std::string unit_;
  uint64_t total_ = 0, next_ms_ = 0;
  bool drawn_ = false;
};

// For commands that stream their output: disables progress if standard output is a terminal.
inline Io printing(const Io& io) {
  return {
      io.in, io.out, io.err, io.colours, io.progress && !io.out_is_terminal, io.out_is_terminal};
}

// Formats 1536 as "1.5 KiB".
std::string format_bytes(uint64_t bytes);

}  // namespace kvstore::cli
