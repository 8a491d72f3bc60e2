// The state that the threads of an agent share while it is active for one cluster.
#pragma once

#include <algorithm>
#include <condition_variable>

#include "backup/agent/monitor.hpp"
#include "backup/agent/recent_files.hpp"
#include "backup/change_file.hpp"

namespace kvstore::backup {

// After this many intervals, an idle cluster gets a change file, and the catalog is checked.
inline constexpr int kIdleIntervals = 30;

// The time between two writes of the status key, and between two attempts after a failure.
inline std::chrono::milliseconds tick_of(const AgentOptions& options) {
  return std::min<std::chrono::milliseconds>(options.changes_interval, std::chrono::seconds(10));
}

// The time after which an agent or a server that makes no progress is replaced.
inline std::chrono::milliseconds patience_of(const AgentOptions& options) {
  return std::max<std::chrono::milliseconds>(3 * tick_of(options), std::chrono::seconds(2));
}

inline client::Error local_error(std::string message) {
  return {client::ErrorKind::kRefused, "local_failure", std::move(message)};
}

// Reads `key` linearizably.  The result also has the revision and the id of the cluster.
client::Result<client::TxnResult> read_current(client::Client& client,
                                               const std::string& key = std::string(kStatusPrefix));

// Tells whether a file has been waiting for too long to be stored.  [any-thread]
class Delay {
 public:
  // Lets it wait for at most `more` from now.  An earlier limit stays.
  void limit(Clock::duration more) {
    const Clock::time_point due = Clock::now() + more;
    for (Clock::time_point old = due_; due < old && !due_.compare_exchange_weak(old, due);)
      continue;
  }
  void end() { due_ = kNone; }
  bool is_exceeded() const { return due_.load() < Clock::now(); }

 private:
  static constexpr Clock::time_point kNone = Clock::time_point::max();
  std::atomic<Clock::time_point> due_{kNone};
};

// All functions are [any-thread].
class Session {
 public:
  Session(const AgentOptions& agent_options, Monitor& agent_monitor, std::string cluster_id);

  // Returns a client of this cluster whose calls end at stop().  It tries the server with the index
  // `first_server` first.  Fails if the TLS files have become unreadable.
  client::Result<client::Client> connect(size_t first_server = 0) const;
  // Makes the calls of such a client also end at `deadline`.
  void limit_calls(client::Client& client, Clock::time_point deadline) const {
    client.limit_calls({.deadline = deadline, .cancel = cancel_});
  }

  // Each makes one attempt to store a file.  The session stalls if that takes too long, or if it
  // fails and no other attempt succeeds soon.
  Status store(const BaseFile& base, const ScratchFile& file) {
    return store(base.name(), file, &base_delay, &monitor.base_upload_time);
  }
  Status store(const ChangeFile& changes, const ScratchFile& file) {
    return store(changes.name(), file, &changes_delay_, &monitor.changes_upload_time);
  }

  // Ends all transfers and waits.
  void stop();
  bool is_stopped() const { return cancel_.is_cancelled(); }
  // Returns false if the session was stopped.  Returns early if `wakes` returns true, which is
  // checked after require_base() and notify().
  bool sleep(std::chrono::milliseconds duration, const std::function<bool()>& wakes = {});
  void notify();

  // Records that the changes up to `revision` are incomplete.
  void require_base(uint64_t revision);
  // Records that the events before `offset` are incomplete.
  void require_events(uint64_t offset) { required_events_ = offset; }
  // Sets BaseEvents::end() of the base that was just stored.
  void set_base_events(std::optional<uint64_t> end) { base_events_ = end ? *end + 1 : 0; }
  // Returns true if no base continues into the changes that are being recorded.
  bool is_base_required() const {
    return monitor.base_revision < required_revision_ || base_events_ <= required_events_;
  }
  // Returns true if files have been waiting for so long that another agent should take over.
  bool is_stalled() const {
    return record_delay.is_exceeded() || changes_delay_.is_exceeded() || base_delay.is_exceeded();
  }

  const AgentOptions& options;
  Monitor& monitor;
  const std::string cluster;
  const std::unique_ptr<Destination> destination;
  Delay record_delay;  // of the open change file in TMPDIR
  Delay base_delay;
  RecentFiles recent_files;
  std::atomic<bool> has_recovered{false};  // a file was stored after a failure

 private:
  Status store(const std::string& name, const ScratchFile& file, Delay* delay,
               std::atomic<Clock::duration>* upload_time);

  Delay changes_delay_;
  std::atomic<bool> has_failed_{false};
  const client::CancelToken cancel_;
  std::atomic<uint64_t> required_revision_{1};  // every base has at least revision 1
  std::atomic<uint64_t> required_events_{0};
  // Events that begin at any lower offset continue the last base.  The first base is always taken.
  std::atomic<uint64_t> base_events_{UINT64_MAX};
  std::mutex mutex_;
  std::condition_variable changed_;
};

}  // namespace kvstore::backup
