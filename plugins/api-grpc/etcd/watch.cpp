// etcd's Watch service.
//
// After a lost connection, a client resumes behind the last event or progress report that it has
// received.  Therefore:
// * A response contains whole revisions.  Its fragments are consecutive.
// * A report of revision R follows all events up to R and precedes all later ones.
// * A report is never older than what the client knew when it created the watch.
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <etcd/watch.pb.h>

#include "etcd/leader_guard.hpp"
#include "etcd/protocol.hpp"
#include "rpc/etcd_metrics.hpp"
#include "rpc/subscription.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {

// One call of Watch.  It reads requests and takes changes only while the client reads responses.
class WatchSession {
 public:
  explicit WatchSession(Call& call) : call_(call), subscriptions_(call) { reset_response(); }

  Task<> run();

 private:
  struct Watch {
    uint64_t start_revision = 0;
    bool omits_puts = false, omits_deletes = false;
    bool allows_fragments = false;
    bool omits_first_prev = false;  // of the events at start_revision
    bool wants_notifications = false;
    bool is_idle = true;  // no event was sent in the current notification interval
    bool is_notification_due = false;
  };

  // Marks a refused creation, and a progress report for all watches.
  static constexpr int64_t kNoId = -1;
  // Then other calls get a turn.
  static constexpr uint32_t kStepsPerTurn = 256;
  // Protobuf cannot encode 2 GiB.
  static constexpr uint64_t kResponseBytesMax = 1 << 30;
  static constexpr size_t kCompactedIdsMax = 1000;

  Task<bool> step();
  Task<std::optional<ChangeBatch>> poll();
  Task<> refresh_revision();
  Task<bool> is_compacted(uint64_t revision);
  Task<> handle(const pb::WatchRequest& request);
  Task<> create(const pb::WatchCreateRequest& request);
  std::string reason_of(EngineError error) const;
  void refuse(const std::string& reason);
  void cancel(int64_t id, uint64_t compacted_revision = 0, const char* reason = "");
  void request_progress();
  void request_notifications();
  void schedule_notifications();
  void deliver(const ChangeBatch& batch);
  void add_event(const ChangeBatch& batch, const Watch& watch, const Change& change);
  mvccpb::KeyValue* borrow(const SharedItem& item);
  void send(int64_t id, uint64_t revision);
  void reset_response();
  // A lagging member may not have reached the start of a watch.
  bool has_started(const Watch& watch) const { return watch.start_revision <= revision_ + 1; }

  Call& call_;
  SubscriptionSet subscriptions_;
  std::map<int64_t, Watch> watches_;
  std::set<int64_t> compacted_ids_;  // ended watches; etcd still confirms their cancellation
  int64_t next_id_ = 0;
  uint64_t revision_ = 1;                      // the newest that this node is known to have
  std::optional<uint64_t> progress_revision_;  // of the progress request being served
  uint64_t notify_ns_ = net::kNever;

  // The response that is being built.  In an arena, it can borrow the items of its events.
  std::vector<SharedItem> borrowed_;
  google::protobuf::Arena arena_;
  pb::WatchResponse* response_ = nullptr;
  uint64_t response_bytes_ = 0;
  bool is_within_revision_ = false;
};

// The watches continue after the client has sent its last request.
Task<> WatchSession::run() {
  LeaderGuard guard(call_);
  while (true) {
    bool has_work = true;
    for (uint32_t steps = 0; steps < kStepsPerTurn && has_work && call_.can_send(); ++steps) {
      has_work = co_await step();
    }
    if (has_work && call_.can_send()) call_.wake();
    co_await guard.wait(notify_ns_);
    if (call_.now_ns() < notify_ns_) continue;
    co_await refresh_revision();
    request_notifications();
  }
}

// Serves at most one request and one batch.  Returns false if there was nothing to do.
Task<bool> WatchSession::step() {
  pb::WatchRequest request;
  const bool has_request =
      !is_within_revision_ && !progress_revision_ && call_.try_receive(&request) == Input::kMessage;
  if (has_request) co_await handle(request);
  const std::optional<ChangeBatch> batch = co_await poll();
  if (batch) deliver(*batch);
  if (progress_revision_ && subscriptions_.has_reached_barrier()) {
    send(kNoId, *progress_revision_);
    progress_revision_.reset();
    subscriptions_.lift_barrier();
    co_return true;
  }
  co_return has_request || batch.has_value();
}

// A watch whose permission was revoked is canceled.  The others continue.
Task<std::optional<ChangeBatch>> WatchSession::poll() {
  while (true) {
    try {
      std::optional<ChangeBatch> batch = co_await subscriptions_.poll();
      co_return std::move(batch);
    } catch (const EngineError& error) {
      if (error.status != KVS_E_DENIED) throw;
      cancel(subscriptions_.failed_id(), 0, reason_of(error).c_str());
    }
  }
}

Task<> WatchSession::refresh_revision() {
  try {
    const uint64_t revision = co_await local_revision(call_);
    revision_ = std::max(revision_, revision);
  } catch (const EngineError& error) {
    if (!error.is_access_error()) throw;
    // Watches outlive the session that has created them.
    if (!watches_.empty()) revision_ = std::max(revision_, call_.node().revision);
  }
}

Task<bool> WatchSession::is_compacted(uint64_t revision) {
  try {
    co_await api::read_revision(call_, engine_call(call_), read_options(KVS_READ_STALE, revision));
  } catch (const EngineError& error) {
    co_return error.status == KVS_E_COMPACTED;  // the watch itself reports other problems
  }
  co_return false;
}

// Returns an access error as etcd prints it.  Clients compare this text.
std::string WatchSession::reason_of(EngineError error) const {
  call_.add_code(&error);
  const Status status = translate(error);
  return std::string("rpc error: code = ") + go_name(status.code) + " desc = " + status.message;
}

// Like etcd, ignores unknown requests and ids.
Task<> WatchSession::handle(const pb::WatchRequest& request) {
  if (request.has_create_request()) {
    try {
      co_await create(request.create_request());
    } catch (const EngineError& error) {
      if (!error.is_access_error()) throw;
      refuse(reason_of(error));
    }
    co_return;
  }
  co_await refresh_revision();
  if (request.has_cancel_request()) cancel(request.cancel_request().watch_id());
  if (request.has_progress_request()) request_progress();
}

Task<> WatchSession::create(const pb::WatchCreateRequest& request) {
  const uint64_t revision = co_await local_revision(call_);
  revision_ = std::max(revision_, revision);
  if (request.start_revision() < 0) {
    co_return refuse("etcdserver: mvcc: required revision has been compacted");
  }
  std::string_view key = request.key();
  if (key.empty()) key = std::string_view("\0", 1);
  const std::optional<kvs_range> range = to_range(key, request.range_end());
  if (!range) co_return refuse("mvcc: watcher range is empty");
  int64_t id = request.watch_id();
  if (id == 0) {
    while (watches_.contains(next_id_)) ++next_id_;
    id = next_id_++;
  } else if (id == kNoId || watches_.contains(id)) {
    co_return refuse("mvcc: duplicate watch ID provided on the WatchStream");
  }

  Watch watch;
  watch.start_revision = static_cast<uint64_t>(request.start_revision());
  if (watch.start_revision == 0) watch.start_revision = revision_ + 1;
  for (const int filter : request.filters()) {
    if (filter == pb::WatchCreateRequest::NOPUT) watch.omits_puts = true;
    if (filter == pb::WatchCreateRequest::NODELETE) watch.omits_deletes = true;
  }
  watch.allows_fragments = request.fragment();
  watch.wants_notifications = request.progress_notify();
  try {
    co_await authorize_watch(call_, *range);
    if (request.prev_kv() && call_.context().options.etcd_rules &&
        watch.start_revision <= revision_) {
      const bool lacks_previous = co_await is_compacted(watch.start_revision - 1);
      watch.omits_first_prev = lacks_previous;
    }
    const uint32_t flags = request.prev_kv() ? uint32_t{KVS_WATCH_PREV} : 0u;
    subscriptions_.open(id, *range, watch.start_revision, flags);
  } catch (const EngineError& error) {
    if (error.status != KVS_E_BUSY && error.status != KVS_E_INVALID) throw;
    co_return refuse(error.message);
  }
  watches_.emplace(id, watch);
  if (watch.wants_notifications) schedule_notifications();
  response_->set_created(true);
  send(id, revision_);
}

void WatchSession::refuse(const std::string& reason) {
  response_->set_created(true);
  response_->set_canceled(true);
  response_->set_cancel_reason(reason);
  send(kNoId, revision_);
}

void WatchSession::cancel(int64_t id, uint64_t compacted_revision, const char* reason) {
  if (watches_.erase(id) + compacted_ids_.erase(id) == 0) return;
  if (compacted_revision != 0) compacted_ids_.insert(id);
  if (compacted_ids_.size() > kCompactedIdsMax) compacted_ids_.erase(compacted_ids_.begin());
  subscriptions_.close(id);
  is_within_revision_ = false;
  reset_response();
  response_->set_canceled(true);
  response_->set_compact_revision(static_cast<int64_t>(compacted_revision));
  response_->set_cancel_reason(reason);
  send(id, revision_);
}

// Like etcd, does not respond if there is no watch or if one starts in the future.
void WatchSession::request_progress() {
  if (watches_.empty()) return;
  for (const auto& [id, watch] : watches_) {
    if (!has_started(watch)) return;
  }
  progress_revision_ = revision_;
  subscriptions_.set_barrier(revision_);
}

void WatchSession::request_notifications() {
  notify_ns_ = net::kNever;
  for (auto& [id, watch] : watches_) {
    if (!watch.wants_notifications) continue;
    schedule_notifications();
    watch.is_notification_due = std::exchange(watch.is_idle, true) && has_started(watch);
    if (watch.is_notification_due) subscriptions_.request_progress(id);
  }
}

void WatchSession::schedule_notifications() {
  if (notify_ns_ != net::kNever) return;
  notify_ns_ = call_.now_ns() + call_.context().options.progress_notify_ms * 1'000'000;
}

void WatchSession::deliver(const ChangeBatch& batch) {
  if (batch.compacted_revision != 0) return cancel(batch.id, batch.compacted_revision);
  Watch& watch = watches_.at(batch.id);
  for (const Change& change : batch.changes) {
    if (!(change.is_delete ? watch.omits_deletes : watch.omits_puts))
      add_event(batch, watch, change);
  }
  is_within_revision_ = batch.is_partial();
  if (is_within_revision_) {
    const uint64_t limit =
        std::min(call_.context().options.max_memory_bytes / 4, kResponseBytesMax);
    if (response_bytes_ > limit && !watch.allows_fragments) {
      return cancel(batch.id, 0, "the events of a revision are too large: watch with fragment");
    }
    call_.release_memory();
    call_.reserve_memory(response_bytes_);
    return;
  }
  if (response_->events().empty() && !watch.is_notification_due) return;
  watch.is_idle = response_->events().empty();
  watch.is_notification_due = false;
  send(batch.id, batch.revision);
}

void WatchSession::add_event(const ChangeBatch& batch, const Watch& watch, const Change& change) {
  const kvs_item& now = change.now->view();
  const uint64_t bytes =
      key_value_bytes(now) + (change.prev ? key_value_bytes(change.prev->view()) : 0);
  const uint64_t fragment_bytes_max = call_.context().options.message_bytes_max();
  if (watch.allows_fragments && response_bytes_ != 0 &&
      response_bytes_ + bytes > fragment_bytes_max) {
    response_->set_fragment(true);
    send(batch.id, batch.changes.back().revision);
  }
  response_bytes_ += bytes;
  mvccpb::Event* const event = response_->add_events();
  if (change.is_delete) event->set_type(mvccpb::Event::DELETE);
  event->unsafe_arena_set_allocated_kv(borrow(change.now));
  const bool omits_prev = watch.omits_first_prev && change.revision == watch.start_revision;
  if (change.prev && !omits_prev) event->unsafe_arena_set_allocated_prev_kv(borrow(change.prev));
}

// The response only reads the result.
mvccpb::KeyValue* WatchSession::borrow(const SharedItem& item) {
  return const_cast<mvccpb::KeyValue*>(&borrowed_.emplace_back(item)->message());
}

void WatchSession::send(int64_t id, uint64_t revision) {
  revision_ = std::max(revision_, revision);
  response_->set_watch_id(id);
  set_header(call_, revision, response_->mutable_header());
  call_.release_memory();  // the transport counts the encoded response
  call_.send(*response_);
  if (const EtcdMetrics* metrics = call_.context().etcd_metrics)
    metrics->on_events(response_->events_size());
  reset_response();
}

void WatchSession::reset_response() {
  arena_.Reset();
  borrowed_ = std::vector<SharedItem>();  // clear() would keep the memory
  response_ = google::protobuf::Arena::CreateMessage<pb::WatchResponse>(&arena_);
  response_bytes_ = 0;
  call_.release_memory();
}

namespace {

Task<> serve_watch_session(Call& call) {
  WatchSession session(call);
  try {
    co_await session.run();
  } catch (const EngineError& error) {
    // With this code, clients resume their watches instead of giving up.  They log in again first.
    if (error.status == KVS_E_UNAUTHENTICATED)
      throw etcd_error(Code::kUnavailable, "invalid auth token");
    // A deletion would otherwise look like a stop, after which they resume too.
    if (call.context().is_replaced(call.context().keyspaces.own(), call.keyspace().group))
      throw Status(Code::kNotFound, api::kKeyspaceReplaced);
    if (error.status != KVS_E_BUSY) throw;
    throw Status(Code::kUnavailable, error.message);
  }
}

}  // namespace

void add_watch_service(Router* router) {
  router->add(kProtocol, "/etcdserverpb.Watch/Watch", serve_watch_session);
}

}  // namespace kvstore::grpc::etcd
