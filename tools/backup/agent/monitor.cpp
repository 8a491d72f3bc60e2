#include "backup/agent/monitor.hpp"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace kvstore::backup {

void Monitor::log(const std::string& line) {
  const std::lock_guard lock(mutex_);
  log_(time_text(tools::unix_time_ms()) + " " + prefix_ + line);
}

void Monitor::log_failure(const std::string& action, const std::string& reason) {
  ++failures_;
  log(fmt::format("cannot {}, will retry: {}", action, reason));
}

void Monitor::log_failure(const std::string& action, const client::Error& error) {
  using enum client::ErrorKind;
  if (error.kind == kCancelled) return;
  std::unique_lock lock(mutex_);
  const bool may_pass =
      has_reached_cluster && (is_foreign(error) || grace_.covers(error, options_.client));
  lock.unlock();
  if (may_pass) return log_failure(action, error.message);
  if (error.kind != kUnauthenticated && error.kind != kPermissionDenied &&
      error.code != "tls_required")
    return log_failure(action, error.message);
  set_fatal_error(
      client::Error{error.kind, error.code, fmt::format("cannot {}: {}", action, error.message)});
}

void Monitor::set_fatal_error(std::optional<client::Error> error) {
  const std::lock_guard lock(mutex_);
  fatal_error_ = std::move(error);
}

std::optional<client::Error> Monitor::fatal_error() {
  const std::lock_guard lock(mutex_);
  return fatal_error_;
}

void Monitor::set_base(const BaseFile& base) {
  base_time_ms = base.time_ms;
  base_bytes = base.bytes;
  base_revision = base.revision;
}

std::string Monitor::status_json(const std::string& destination, const std::string& cluster) const {
  const nlohmann::ordered_json status = {
      {"destination", destination},
      {"host", tools::host_name()},
      {"cluster_id", cluster},
      {"base_time_ms", base_time_ms.load()},
      {"base_revision", base_revision.load()},
      {"changes_time_ms", changes_time_ms.load()},
      {"key_conflict", has_key_conflict.load()},
      {"revision", std::max(stored_revision.load(), base_revision.load())}};
  return status.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::vector<tools::Metric> Monitor::metrics() const {
  const auto seconds = [](auto ms) { return static_cast<double>(ms) / 1000; };
  return {
      {"active", is_active, "1 if this agent writes the backups."},
      {"base_timestamp_seconds", seconds(base_time_ms.load()), "Time of the newest base."},
      {"base_interval_seconds", seconds(options_.base_interval.count()), "The value of --base."},
      {"base_bytes", base_bytes, "Size of the newest base."},
      {"changes_timestamp_seconds", seconds(changes_time_ms.load()),
       "All changes before this time can be restored."},
      {"changes_interval_seconds", seconds(options_.changes_interval.count()),
       "The value of --changes."},
      {"verified_timestamp_seconds", seconds(verified_time_ms.load()),
       "Time of the newest verified base."},
      {"key_conflict", has_key_conflict, "1 if another backup in the folder has another key."},
      {"gaps_total", gaps, "Gaps in the changes."},
      {"failures_total", failures_, "Failed attempts to read the cluster or to store files."}};
}

}  // namespace kvstore::backup
