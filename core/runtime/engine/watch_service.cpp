#include "runtime/engine/watch_service.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include <fmt/format.h>
#include <pthread.h>

#include "base/log.hpp"
#include "base/log_scope.hpp"
#include "plugin/status.hpp"
#include "runtime/clock.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/engine/engine_convert.hpp"

struct kvs_watch final : kvstore::kv::WatchListener {
  std::shared_ptr<void> owner;  // see Engine::Parts; until it is closed
  kvstore::node::runtime::WatchService* service = nullptr;
  kvs_watch_fn fn = nullptr;
  void* user = nullptr;
  kvstore::kv::WatchOptions options;
  kvstore::sdk::FairShare::Claim claim;
  uint64_t id = 0;
  bool is_from_now = false;
  bool closed = false;                // guarded by the service's mutex
  std::optional<uint64_t> requested;  // likewise; the revision of a queued kProgress

  // Watch thread only.
  kvstore::kv::Watcher* watcher = nullptr;  // null until it is admitted
  kvstore::node::runtime::Verdict verdict;
  std::optional<uint64_t> checked;  // the revision of the rules that allow it
  bool ended = false;
  kvstore::node::runtime::ClientName client;
  kvstore::node::runtime::Usage usage;  // not reported yet

  kvstore::node::runtime::LoadSource source() const { return {client, "watch", options.range}; }

  void on_changes(std::span<const kvstore::kv::ChangeView> changes, uint64_t revision) override;
  void on_progress(uint64_t revision) override {
    service->call(this, kvstore::Code::kOk, {}, revision);
  }
  void on_end(const kvstore::Status& why, uint64_t revision) override {
    service->end(this, why.code(), revision);
  }
};

void kvs_watch::on_changes(std::span<const kvstore::kv::ChangeView> changes, uint64_t revision) {
  using kvstore::kv::ChangeView;
  if (!service->may_deliver(this, changes.front().revision, changes.back().revision)) return;
  std::vector<kvs_item>& items = service->items_;
  std::vector<kvs_event>& events = service->events_;
  std::vector<kvs_origin>& origins = service->origins_;
  // The rules are at least as new as the changes, so a missing user has been deleted.
  const kvstore::kv::auth::RulesPtr rules =
      options.with_origin ? service->machine_->rules() : nullptr;
  items.clear();
  items.reserve(changes.size());  // the events point into it
  origins.clear();
  if (options.with_origin) origins.reserve(changes.size());  // likewise
  events.clear();
  for (const ChangeView& change : changes) {
    kvs_event event = kvstore::node::runtime::event_to_abi(change);
    usage.bytes += event.now.key.len + event.now.value.len;
    if (change.prev != nullptr) {
      usage.bytes += change.prev->value.size();
      items.push_back(kvstore::node::runtime::item_to_abi(*change.prev));
      event.prev = &items.back();
    }
    if (options.with_origin)
      event.origin =
          &origins.emplace_back(kvstore::node::runtime::origin_to_abi(change.origin, *rules));
    events.push_back(event);
  }
  service->call(this, kvstore::Code::kOk, events, revision);
}

namespace kvstore::node::runtime {
namespace {

using std::chrono::milliseconds;

// Delay before retrying a read that failed for lack of resources.
constexpr milliseconds kRetryPause{50};
// How long cancel_all() waits for callbacks, which must not block.
constexpr milliseconds kCancelTimeout{5'000};
// The longest delay of writes in await_live_scan().
constexpr milliseconds kLiveScanTimeout{500};
// Interval between checks whether the node has published a revision, or has caught up.
constexpr std::chrono::microseconds kPublishPause{100};

uint64_t now_ms() {
  return static_cast<uint64_t>(
      std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now().time_since_epoch())
          .count());
}

}  // namespace

WatchService::WatchService(kv::Store* store, kv::StateMachine* machine, uint64_t watches_max,
                           const kv::WatchLimits& limits, FailedReadFn on_failed_read)
    : machine_(machine),
      watches_max_(watches_max),
      on_failed_read_(std::move(on_failed_read)),
      revision_(machine->revision()),
      hub_(store, limits) {}

WatchService::~WatchService() {
  stop();
}

void WatchService::start() {
  std::lock_guard lock(mutex_);
  running_ = true;
  thread_ = std::thread([this, keyspace = LogScope::current()] {
    const LogScope scope(&keyspace);
    run();
  });
  thread_id_ = thread_.get_id();
}

void WatchService::stop() {
  cancel_all();
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void WatchService::advanced(uint64_t revision) {
  revision_.store(revision);
  if (!sleeping_.load() || watches_.load() == 0) return;
  // Take the lock, so that the wakeup is not lost between the thread's last check and its wait.
  {
    std::lock_guard lock(mutex_);
    sleeping_.store(false);
  }
  wake_.notify_one();
}

void WatchService::await_live_scan(uint64_t revision) {
  std::unique_lock lock(mutex_);
  scanned_.wait_for(lock, kLiveScanTimeout, [&] {
    return watches_.load() == 0 || cancelled_ || live_revision_ >= revision;
  });
}

Result<uint64_t> WatchService::open(kv::WatchOptions options, bool allow_compacted,
                                    uint64_t limited_user, ClientName client, kvs_watch_fn fn,
                                    void* user, kvs_watch** out) {
  const uint64_t oldest = machine_->oldest_watchable();
  const bool is_from_now = options.from_revision == 0;
  if (is_from_now) {
    options.from_revision = machine_->revision() + 1;
  } else if (options.from_revision < oldest && !allow_compacted) {
    return kv::changes_compacted(options.from_revision, oldest);
  }
  auto watch = std::make_unique<kvs_watch>();
  const uint64_t used = watches_.fetch_add(1) + 1;
  if (used > watches_max_ || !shares_.admit(limited_user, 1, used, &watch->claim)) {
    watches_.fetch_sub(1);
    return Status(Code::kBusy,
                  fmt::format("{}the limit of {} open watches is reached (limits.watches_max)",
                              used > watches_max_ ? "" : "this user's share of ", watches_max_));
  }
  watch->owner = gate_->parts().owner.lock();
  watch->service = this;
  watch->client = std::move(client);
  watch->fn = fn;
  watch->user = user;
  watch->options = std::move(options);
  watch->is_from_now = is_from_now;
  uint64_t id = 0;
  {
    std::lock_guard lock(mutex_);
    if (!cancelled_ && running_) {
      id = watch->id = ++last_id_;
      *out = watch.release();
      commands_.push_back({Command::Kind::kOpen, *out});
      sleeping_.store(false);
    }
  }
  if (watch != nullptr) {
    watches_.fetch_sub(1);
    return Status(Code::kClosed, "the node is shutting down");
  }
  wake_.notify_one();
  return id;
}

void WatchService::admit(uint64_t id, Verdict verdict) {
  auto kept = std::make_shared<Verdict>(std::move(verdict));
  std::lock_guard lock(mutex_);
  if (running_) push({Command::Kind::kAdmit, nullptr, id, std::move(kept)});
}

void WatchService::push(Command command) {
  commands_.push_back(std::move(command));
  sleeping_.store(false);
  wake_.notify_one();
}

void WatchService::credit(kvs_watch* watch, uint32_t batches) {
  std::lock_guard lock(mutex_);
  // A running callback may grant credit while another thread closes the watch.
  if (!watch->closed) push({Command::Kind::kCredit, watch, batches});
}

void WatchService::request_progress(kvs_watch* watch) {
  std::lock_guard lock(mutex_);
  // Queue at most one command per watch, however often the caller asks.
  if (!watch->closed && !watch->requested) push({Command::Kind::kProgress, watch});
  watch->requested = machine_->revision();
}

void WatchService::close(kvs_watch* watch) {
  std::unique_lock lock(mutex_);
  watch->closed = true;
  watch->claim.reset();
  watches_.fetch_sub(1);
  if (!running_) {
    lock.unlock();
    delete watch;
    return;
  }
  push({Command::Kind::kClose, watch});
  if (std::this_thread::get_id() == thread_id_) return;
  ++waiting_;
  called_.wait(lock, [&] { return in_call_ != watch; });
  --waiting_;
}

void WatchService::cancel_all() {
  std::unique_lock lock(mutex_);
  if (!running_) return;
  if (!std::exchange(cancelled_, true)) push({Command::Kind::kCancelAll});
  ++waiting_;
  called_.wait_for(lock, kCancelTimeout, [this] { return all_notified_; });
  --waiting_;
}

void WatchService::run() {
  pthread_setname_np(pthread_self(), "kvs-watch");
  std::vector<Command> commands;
  bool more = false;
  while (wait(more, &commands)) {
    for (const Command& command : commands) execute(command);
    commands.clear();
    more = step();
    const uint64_t now = now_ms();
    if (now < progress_due_ms_) continue;
    progress_due_ms_ = now + kProgressMs;
    end_unconfirmed_watches();
    hub_.report_progress();
    report_load();
  }
  std::lock_guard lock(mutex_);
  running_ = false;
  for (const Command& command : commands_) {
    if (command.kind == Command::Kind::kClose) delete command.watch;
  }
  commands_.clear();
}

bool WatchService::wait(bool more, std::vector<Command>* commands) {
  std::unique_lock lock(mutex_);
  live_revision_ = hub_.live_revision();
  scanned_.notify_one();
  const auto has_work = [&] {
    // Set the flag before every check: advanced() clears it even if the revision is not new.
    sleeping_.store(true);
    const bool advanced = revision_.load() > seen_ || machine_->rules_stamp() > rules_seen_;
    return stopping_ || !commands_.empty() || (hub_.size() != 0 && advanced);
  };
  if (!more) {
    if (hub_.size() == 0) {
      wake_.wait(lock, has_work);
    } else {
      wake_.wait_for(lock, milliseconds(kProgressMs), has_work);
    }
    sleeping_.store(false);
  }
  commands->swap(commands_);
  return !stopping_ || !commands->empty();
}

void WatchService::execute(const Command& command) {
  kvs_watch* const watch = command.watch;
  switch (command.kind) {
    case Command::Kind::kOpen:
      open_.emplace(watch->id, watch);
      break;
    case Command::Kind::kAdmit:
      if (const auto found = open_.find(command.number); found != open_.end())
        start_watch(found->second, std::move(*command.verdict));
      break;
    case Command::Kind::kCredit:
      if (watch->watcher != nullptr)
        hub_.credit(watch->watcher, command.number);
      else
        watch->options.credit += command.number;
      break;
    case Command::Kind::kProgress:
      if (watch->watcher != nullptr) report_progress(watch);
      break;
    case Command::Kind::kClose:
      if (watch->watcher != nullptr) hub_.close(watch->watcher);
      open_.erase(watch->id);
      report_usage(watch);
      if (hub_.size() == 0) load_->set_lagging({});  // the thread may now sleep for long
      delete watch;
      break;
    case Command::Kind::kCancelAll: {
      hub_.end_all(Status(Code::kCancelled, "the node is shutting down"));
      for (const auto& [id, waiting] : open_)
        end(waiting, Code::kCancelled, waiting->options.from_revision - 1);
      std::lock_guard lock(mutex_);
      all_notified_ = true;
      called_.notify_all();
      break;
    }
  }
}

void WatchService::start_watch(kvs_watch* watch, Verdict verdict) {
  watch->verdict = std::move(verdict);
  if (watch->ended) return;
  const Status allowed = watch->verdict.status.ok() ? check_access(watch) : watch->verdict.status;
  if (!allowed.ok()) return end(watch, allowed.code(), watch->options.from_revision - 1);
  // The history that a new node has replayed since the watch was opened is not new.
  uint64_t& from = watch->options.from_revision;
  if (watch->is_from_now) from = std::max(from, gate_->first_catch_up().revision() + 1);
  if (!watch->verdict.user.empty()) watch->client.user = watch->verdict.user;
  watch->usage.calls = 1;
  watch->watcher = hub_.open(watch->options, watch);
  report_progress(watch);
}

// Serves a call of request_progress(), if there is one.
void WatchService::report_progress(kvs_watch* watch) {
  std::unique_lock lock(mutex_);
  const std::optional<uint64_t> revision = std::exchange(watch->requested, std::nullopt);
  lock.unlock();
  if (revision) hub_.request_progress(watch->watcher, *revision);
}

void WatchService::end(kvs_watch* watch, Code code, uint64_t revision) {
  call(watch, code, {}, revision);
  watch->ended = true;
}

Status WatchService::check_access(kvs_watch* watch) {
  const uint64_t revision = machine_->rules_stamp();
  if (watch->checked == revision) return Status();
  Status status = gate_->recheck(&watch->verdict, {.range = &watch->options.range});
  if (status.ok()) watch->checked = revision;
  return status;
}

bool WatchService::may_deliver(kvs_watch* watch, uint64_t first, uint64_t last) {
  if (watch->ended) return false;
  // A view can be ahead of the rules while a snapshot is installed. They are published before the
  // revision.
  while (machine_->revision() < last) {
    std::unique_lock lock(mutex_);
    if (cancelled_) {
      lock.unlock();
      end(watch, Code::kCancelled, first - 1);
      return false;
    }
    wake_.wait_for(lock, kPublishPause);
  }
  const Status allowed = check_access(watch);
  if (!allowed.ok()) end(watch, allowed.code(), first - 1);
  return allowed.ok();
}

// Also ends the watches that have no changes to deliver.
void WatchService::end_refused_watches() {
  const uint64_t revision = machine_->rules_stamp();
  if (std::exchange(rules_seen_, revision) == revision) return;
  for (const auto& [id, watch] : open_) {
    if (watch->watcher == nullptr || watch->ended) continue;
    if (Status allowed = check_access(watch); !allowed.ok()) hub_.end(watch->watcher, allowed);
  }
}

// A revocation cannot arrive while the node is cut off, or while a standby has no mirror.
void WatchService::end_unconfirmed_watches() {
  for (const auto& [id, watch] : open_) {
    if (watch->watcher == nullptr || watch->ended) continue;
    if (Status s = gate_->recheck_age(watch->verdict); !s.ok()) hub_.end(watch->watcher, s);
  }
}

void WatchService::report_usage(kvs_watch* watch) {
  const Usage usage = std::exchange(watch->usage, {});
  if (usage.calls != 0 || usage.bytes != 0) load_->add(watch->source(), usage, boot_time_ns());
}

// A watch lags if it lacks changes that already existed at the previous call.
void WatchService::report_load() {
  const uint64_t due = std::exchange(reported_revision_, seen_);
  std::vector<std::pair<uint64_t, const kvs_watch*>> behind;
  for (const auto& [id, watch] : open_) {
    report_usage(watch);
    const uint64_t at = watch->watcher != nullptr ? hub_.delivered_up_to(*watch->watcher) : seen_;
    if (at < std::min(due, seen_)) behind.emplace_back(at, watch);
  }
  std::ranges::sort(behind);
  behind.resize(std::min(behind.size(), LoadMonitor::kReportRows));
  std::vector<LoadMonitor::LaggingWatch> lagging;
  for (const auto& [at, watch] : behind) lagging.push_back({watch->source(), seen_ - at});
  load_->set_lagging(std::move(lagging));
}

// Returns true if more work is ready.
bool WatchService::step() {
  seen_ = revision_.load();
  end_refused_watches();
  Result<bool> more = hub_.step(seen_);
  if (more) return *more;
  const Status why = more.status();
  if (kv::is_damage(why)) {
    on_failed_read_(why);
    return true;
  }
  KVS_LOG(kWarn, "watch", "cannot read changes, will retry: {}", why.to_string());
  std::this_thread::sleep_for(kRetryPause);
  return true;
}

void WatchService::call(kvs_watch* watch, Code code, const std::vector<kvs_event>& events,
                        uint64_t revision) {
  {
    std::lock_guard lock(mutex_);
    if (watch->closed || watch->ended) return;
    in_call_ = watch;
  }
  watch->fn(watch->user, plugin::to_abi(code), events.data(), static_cast<uint32_t>(events.size()),
            revision);
  std::lock_guard lock(mutex_);
  in_call_ = nullptr;
  if (waiting_ != 0) called_.notify_all();
}

void engine_watch_credit(kvs_watch* w, uint32_t batches) noexcept {
  w->service->credit(w, batches);
}

void engine_watch_progress(kvs_watch* w) noexcept {
  w->service->request_progress(w);
}

void engine_watch_close(kvs_watch* w) noexcept {
  const std::shared_ptr<void> owner = std::move(w->owner);
  w->service->close(w);
}

}  // namespace kvstore::node::runtime
