// The audit log: a bounded buffer of lines and the thread that writes them.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <set>
#include <string>
#include <thread>

#include "plugin/metric.hpp"
#include "runtime/audit/file.hpp"
#include "runtime/audit/options.hpp"

namespace kvstore::node::runtime {

// Lifecycle: start(), then stop() after the last request has finished.
// Concurrency: [any-thread], except for start() and stop().  Only these two wait for the disk.
class AuditLog {
 public:
  // Decides what happens to a line when there are too many.
  enum class Priority : uint8_t {
    kAnonymousRefusal,  // rate-limited; may use only half of the buffer
    kUserRefusal,       // the same, with a rate limit of its own
    kNormal,            // lost if the buffer is full
    kAdmitted,          // never lost; the engine's limits on requests in progress bound these
  };

  // Registers the metrics.  `metrics` may be null.
  AuditLog(AuditOptions options, const kvs_metrics* metrics);
  ~AuditLog() { stop(); }

  // Opens the file and starts the thread.
  Status start();
  // Writes and syncs the remaining lines.
  void stop();
  // Makes the thread close the file and open its path again.
  void reopen();

  const AuditOptions& options() const { return options_; }
  // Returns BUSY if the buffer is full or the file cannot be written.
  Status check_room() const;
  // Adds a line.  `fields` are members of a JSON object, each with a leading comma.
  void add(Bytes fields, Priority priority);
  // Returns true at the first call for this reader in each period of five minutes.
  bool is_new_reader(const std::string& reader);

 private:
  void run();
  void write_lines(bool must_sync, bool must_reopen);
  // These require the mutex.
  void append_line(Bytes fields);
  void report_losses();
  void refill_allowances();

  const AuditOptions options_;
  const plugin::Metric lost_metric_, suppressed_metric_, failing_metric_;
  std::string node_field_;
  // The size of `lines_` and `batch_`.  It changes only under the mutex.
  std::atomic<uint64_t> buffered_bytes_{0};
  std::atomic<bool> is_failing_{false};

  std::mutex mutex_;
  std::condition_variable wake_;
  std::string lines_;
  uint64_t sequence_ = 0;
  int64_t second_ = -1;       // of the last line, in Unix time
  std::string second_text_;   // the start of a line in that second
  uint64_t allowance_[2];     // bytes, for the two kinds of refusals
  uint64_t suppressed_[2]{};  // lines since the last report
  uint64_t lost_ = 0;         // the same
  std::set<std::string> readers_;
  std::chrono::steady_clock::time_point readers_until_;
  bool must_reopen_ = false;
  bool must_stop_ = false;

  // Owned by the thread.
  AuditFile file_;
  std::string batch_;  // lines that are being written
  std::thread thread_;
};

}  // namespace kvstore::node::runtime
