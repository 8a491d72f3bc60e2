// The log and the figures of a running mirror.  All functions are [any-thread].
#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <mutex>
#include <string>

#include "common/metrics_server.hpp"
#include "kv/mirror/queries.hpp"

namespace kvstore::mirror {

using Clock = std::chrono::steady_clock;
// Receives one line, which may contain any bytes.
using Log = std::function<void(const std::string& line)>;

inline uint64_t milliseconds_since(Clock::time_point time) {
  return static_cast<uint64_t>((Clock::now() - time) / std::chrono::milliseconds(1));
}

// The lag needs only the mirror's clock: once the standby has reached the head that a read of the
// feed returned, it has every write that was acknowledged before that read was sent.
class Monitor {
 public:
  explicit Monitor(Log log);

  // Logs what the mirror does now, unless the previous line said the same.
  void set_activity(const std::string& text);
  // Records why it makes no progress, for the reports.
  void set_error(const std::string& text);

  // Continues with the lag that a standby has stored, unless it is the same as before and no other
  // mirror reports to it.
  void on_standby(const kv::MirrorStatus& status);
  void on_head(Clock::time_point asked, const kv::FeedPosition& head);
  void on_applied(const kv::FeedPosition& position);

  kv::MirrorReport report() const;
  std::vector<tools::Metric> metrics() const;

  std::atomic<uint64_t> copied_bytes{0};  // of the current base
  std::atomic<uint64_t> bases{0};
  std::atomic<uint64_t> compacted_revision{0};  // of the source
  std::atomic<bool> has_diverged{false};        // see kv::MirrorReport
  std::atomic<bool> awaits_base{false};         // the standby is `copying`

 private:
  struct Head {
    Clock::time_point asked;
    kv::FeedPosition position;
  };

  const Log log_;
  const std::string name_;
  mutable std::mutex mutex_;
  std::string last_line_, error_, standby_id_;
  std::deque<Head> heads_;  // that the standby has not reached
  Clock::time_point complete_until_ = Clock::now();
  uint64_t source_revision_ = 0, standby_revision_ = 0, failures_ = 0;
};

}  // namespace kvstore::mirror
