// The log and the figures of an agent.  All functions are [any-thread].
#pragma once

#include <atomic>
#include <mutex>

#include "backup/agent/agent.hpp"
#include "common/metrics_server.hpp"
#include "common/process.hpp"
#include "lib/setup_errors.hpp"

namespace kvstore::backup {

class Monitor {
 public:
  // Each line of the log has `prefix` after its time.
  Monitor(const AgentOptions& options, const AgentLog& log, std::string prefix = "")
      : options_(options), prefix_(std::move(prefix)), log_(log) {}

  void log(const std::string& line);
  // Logs and counts a failed attempt.  `action` is a text such as "store the changes".
  void log_failure(const std::string& action, const std::string& reason);
  // Like log_failure(), but an error that repeating cannot fix is kept for fatal_error() instead.
  void log_failure(const std::string& action, const client::Error& error);
  void set_fatal_error(std::optional<client::Error> error);
  std::optional<client::Error> fatal_error();

  void set_base(const BaseFile& base);
  // The value of the status key.
  std::string status_json(const std::string& destination, const std::string& cluster) const;
  std::vector<tools::Metric> metrics() const;

  // Times are Unix times.  0 means unknown.
  std::atomic<bool> is_active{false};
  std::atomic<bool> is_failing{false};        // the keyspace cannot be read
  std::atomic<bool> has_key_conflict{false};  // another backup in the folder has another key
  std::atomic<bool> has_reached_cluster{false};
  std::atomic<uint64_t> base_revision{0}, base_time_ms{0}, base_bytes{0};  // of the newest base
  std::atomic<uint64_t> verified_time_ms{0};  // of the newest verified base
  std::atomic<uint64_t> stored_revision{0};   // the end of the newest change file
  std::atomic<uint64_t> changes_time_ms{0};   // all changes before it can be restored
  std::atomic<uint64_t> gaps{0};
  // The durations of the last attempts to store a file, successful or not.
  std::atomic<Clock::duration> base_upload_time{}, changes_upload_time{};

 private:
  const AgentOptions& options_;
  const std::string prefix_;
  std::atomic<uint64_t> failures_{0};
  std::mutex mutex_;
  const AgentLog& log_;
  std::optional<client::Error> fatal_error_;
  client::CredentialGrace grace_;
};

}  // namespace kvstore::backup
