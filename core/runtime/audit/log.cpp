#include "runtime/audit/log.hpp"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <utility>

#include <fmt/format.h>
#include <pthread.h>

#include "base/log.hpp"
#include "base/utc.hpp"
#include "runtime/audit/fields.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr std::chrono::milliseconds kAuditWriteInterval{100};
constexpr std::chrono::seconds kAuditSyncInterval{1};
// The thread is woken early when this fraction of the buffer is in use.
constexpr uint64_t kAuditWakeFraction = 16;
constexpr uint64_t kAuditFormat = 1;

}  // namespace

AuditLog::AuditLog(AuditOptions options, const kvs_metrics* metrics)
    : options_(std::move(options)),
      lost_metric_(metrics, KVS_METRIC_COUNTER, "kvstore_audit_lost_total",
                   "Audit records lost because the buffer was full.", ""),
      suppressed_metric_(metrics, KVS_METRIC_COUNTER, "kvstore_audit_suppressed_total",
                         "Audit records of refused requests omitted by the rate limit.", ""),
      failing_metric_(metrics, KVS_METRIC_GAUGE, "kvstore_audit_failing",
                      "1 while the audit file cannot be written.", ""),
      allowance_{options_.refusal_burst_bytes, options_.refusal_burst_bytes},
      file_(options_.file, options_.file_bytes_max, options_.files_max) {
  audit::add_number("format", kAuditFormat, &node_field_);
  audit::add_text("node", options_.node, &node_field_);
}

Status AuditLog::start() {
  add(R"(,"do":"audit.start")", Priority::kAdmitted);
  if (Status status = file_.append(&lines_); !status.ok()) return status;
  buffered_bytes_ = 0;
  thread_ = std::thread([this] { run(); });
  return Status();
}

void AuditLog::stop() {
  if (!thread_.joinable()) return;
  {
    std::lock_guard lock(mutex_);
    must_stop_ = true;
  }
  wake_.notify_one();
  thread_.join();
}

bool AuditLog::is_new_reader(const std::string& reader) {
  constexpr size_t kReadersMax = 1024;
  const std::lock_guard lock(mutex_);
  const auto now = std::chrono::steady_clock::now();
  if (now >= readers_until_ || readers_.size() == kReadersMax) {
    readers_.clear();
    readers_until_ = now + std::chrono::minutes(5);
  }
  return readers_.insert(reader).second;
}

void AuditLog::reopen() {
  std::lock_guard lock(mutex_);
  must_reopen_ = true;
  wake_.notify_one();
}

Status AuditLog::check_room() const {
  if (is_failing_) {
    return {Code::kBusy, "the audit file cannot be written (audit.when_full): see the node's log"};
  }
  if (buffered_bytes_ < options_.buffer_bytes) return Status();
  return {Code::kBusy, "the audit buffer is full (audit.when_full): try again later"};
}

void AuditLog::add(Bytes fields, Priority priority) {
  std::lock_guard lock(mutex_);
  if (priority < Priority::kNormal) {
    const auto kind = static_cast<size_t>(priority);
    const uint64_t bytes = second_text_.size() + node_field_.size() + fields.size();
    if (bytes > allowance_[kind] || buffered_bytes_ >= options_.buffer_bytes / 2) {
      ++suppressed_[kind];
      return suppressed_metric_.add(1);
    }
    allowance_[kind] -= bytes;
  } else if (priority == Priority::kNormal && buffered_bytes_ >= options_.buffer_bytes) {
    ++lost_;
    return lost_metric_.add(1);
  }
  const uint64_t wake_bytes = options_.buffer_bytes / kAuditWakeFraction;
  const bool was_below = lines_.size() < wake_bytes;
  append_line(fields);
  if (was_below && lines_.size() >= wake_bytes) wake_.notify_one();
}

// The time is read under the mutex, so that the lines are ordered by it.
void AuditLog::append_line(Bytes fields) {
  timespec now{};
  clock_gettime(CLOCK_REALTIME, &now);
  if (now.tv_sec != second_) {
    second_ = now.tv_sec;
    second_text_ = format_utc(second_, R"({"ts":"%FT%T.)").value_or("");
  }
  const size_t before = lines_.size();
  lines_ += second_text_;
  const fmt::format_int ms(1'000 + now.tv_nsec / 1'000'000);
  lines_.append(ms.data() + 1, 3).append("Z\"").append(node_field_);
  audit::add_number("seq", ++sequence_, &lines_);
  lines_.append(fields).append("}\n");
  buffered_bytes_ += lines_.size() - before;
}

void AuditLog::report_losses() {
  if (lost_ != 0) {
    append_line(fmt::format(R"(,"do":"audit.lost","count":{})", std::exchange(lost_, 0)));
  }
  if (suppressed_[0] + suppressed_[1] == 0) return;
  append_line(fmt::format(R"(,"do":"audit.suppressed","anonymous":{},"users":{})", suppressed_[0],
                          suppressed_[1]));
  suppressed_[0] = suppressed_[1] = 0;
}

void AuditLog::refill_allowances() {
  for (uint64_t& bytes : allowance_)
    bytes = std::min(bytes + options_.refusal_bytes_per_second, options_.refusal_burst_bytes);
}

void AuditLog::run() {
  pthread_setname_np(pthread_self(), "kvs-audit");
  auto sync_time = std::chrono::steady_clock::now() + kAuditSyncInterval;
  std::unique_lock lock(mutex_);
  for (bool is_last = false; !is_last;) {
    wake_.wait_for(lock, kAuditWriteInterval, [this] {
      const bool is_filling = lines_.size() >= options_.buffer_bytes / kAuditWakeFraction;
      return must_stop_ || must_reopen_ || (is_filling && !is_failing_);
    });
    is_last = must_stop_;
    const auto now = std::chrono::steady_clock::now();
    const bool is_due = now >= sync_time;
    if (is_due) {
      sync_time = now + kAuditSyncInterval;
      refill_allowances();
    }
    // Reports must not pile up while nothing can be written.
    if (is_last || (is_due && !is_failing_)) report_losses();
    if (is_last) append_line(R"(,"do":"audit.stop")");
    if (batch_.empty()) batch_.swap(lines_);
    batch_ += lines_;
    lines_.clear();
    const bool must_reopen = std::exchange(must_reopen_, false);
    lock.unlock();
    write_lines(is_due || is_last, must_reopen);
    lock.lock();
    buffered_bytes_ = lines_.size() + batch_.size();
  }
  file_.close();
  if (batch_.empty()) return;
  KVS_LOG(kError, "audit", "{} lines were not written to {}",
          std::count(batch_.begin(), batch_.end(), '\n'), options_.file);
}

void AuditLog::write_lines(bool must_sync, bool must_reopen) {
  if (is_failing_ && !must_sync && !must_reopen) return;
  Status status;
  if (must_reopen || (must_sync && file_.was_moved())) {
    status = file_.sync();
    file_.close();
  }
  if (status.ok()) status = file_.append(&batch_);
  if (status.ok() && must_sync) status = file_.sync();
  if (is_failing_.exchange(!status.ok()) == !status.ok()) return;
  failing_metric_.set(status.ok() ? 0 : 1);
  if (status.ok()) {
    KVS_LOG(kInfo, "audit", "{} can be written again", options_.file);
  } else {
    KVS_LOG(kError, "audit", "{}; trying again every second", status.message());
  }
}

}  // namespace kvstore::node::runtime
