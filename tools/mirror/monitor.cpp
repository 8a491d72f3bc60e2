#include "mirror/monitor.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include "common/process.hpp"
#include "mirror/upload.hpp"

namespace kvstore::mirror {
namespace {

constexpr size_t kHeadsMax = 10'000;

// Containers can have equal host names and process ids.
std::string name_of_process() {
  return fmt::format("process {} on {} ({:08x})", ::getpid(), tools::host_name(),
                     random_id() & UINT32_MAX);
}

}  // namespace

Monitor::Monitor(Log log) : log_(std::move(log)), name_(name_of_process()) {}

void Monitor::set_activity(const std::string& text) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(last_line_, text) != text) log_(text);
}

void Monitor::set_error(const std::string& text) {
  const std::lock_guard lock(mutex_);
  error_ = text;
  failures_ += text.empty() ? 0 : 1;
}

void Monitor::on_standby(const kv::MirrorStatus& status) {
  const std::lock_guard lock(mutex_);
  standby_revision_ = status.head.revision;
  compacted_revision = 0;
  has_diverged =
      status.role == kv::MirrorRole::kStandby && (has_diverged || status.report.has_diverged);
  awaits_base = status.role == kv::MirrorRole::kCopying;
  const bool has_rival = !status.report.mirror.empty() && status.report.mirror != name_;
  if (std::exchange(standby_id_, status.cluster_id) == status.cluster_id && !has_rival) return;
  heads_.clear();
  complete_until_ = Clock::now() - std::chrono::milliseconds(status.current_lag_ms);
  source_revision_ = status.report.source_revision;
}

void Monitor::on_head(Clock::time_point asked, const kv::FeedPosition& head) {
  const std::lock_guard lock(mutex_);
  if (heads_.size() == kHeadsMax) heads_.pop_back();
  heads_.push_back({asked, head});
  source_revision_ = head.revision;
}

void Monitor::on_applied(const kv::FeedPosition& position) {
  const std::lock_guard lock(mutex_);
  for (; !heads_.empty() && position.includes(heads_.front().position); heads_.pop_front())
    complete_until_ = heads_.front().asked;
  standby_revision_ = position.revision;
  error_.clear();
}

kv::MirrorReport Monitor::report() const {
  const std::lock_guard lock(mutex_);
  return {name_,        source_revision_, milliseconds_since(complete_until_),
          copied_bytes, error_,           compacted_revision,
          has_diverged};
}

std::vector<tools::Metric> Monitor::metrics() const {
  const std::lock_guard lock(mutex_);
  return {{"lag_seconds", std::chrono::duration<double>(Clock::now() - complete_until_).count(),
           "The standby has all writes that the source acknowledged this long ago."},
          {"lag_revisions", source_revision_ - std::min(source_revision_, standby_revision_),
           "Known revisions of the source that the standby lacks."},
          {"base_bytes", copied_bytes, "Copied bytes of the current base."},
          {"bases_total", bases, "Attempts to copy a base."},
          {"failures_total", failures_, "Failed attempts to follow the source."}};
}

}  // namespace kvstore::mirror
