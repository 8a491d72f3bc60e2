#include "rpc/engine.hpp"

#include <algorithm>
#include <charconv>
#include <exception>
#include <optional>

#include <kvstore/sdk/auth_code.hpp>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "net/web_access.hpp"
#include "rpc/memory_charge.hpp"

namespace kvstore::grpc {
namespace {

constexpr uint64_t kEngineTimeoutNs = 7'000'000'000;
constexpr uint64_t kCatchUpTimeoutNs = 1'000'000'000;
constexpr uint64_t kNodeInfoAgeNs = 250'000'000;
// A scan checks after each step whether its call is still active.
constexpr uint64_t kScanStepBytes = 1 << 20;

// Awaits a callback on another thread.  Create it in the coroutine, start the operation, and await
// it.  The order of complete() and co_await does not matter.
class Completion {
 public:
  explicit Completion(Call& call) : scheduler_(call.scheduler()) {}

  // [any-thread] Runs `fn` and resumes the coroutine, which may destroy this object.
  template <typename Fn>
  void complete(Fn&& fn) noexcept {
    try {
      fn();
    } catch (...) {
      error_ = std::current_exception();
    }
    if (other_side_arrived_.exchange(true)) scheduler_.post(waiter_);
  }

  // gcc 12 may copy an awaiter, so it only points to the state.
  struct Awaiter {
    bool await_ready() const { return false; }
    bool await_suspend(std::coroutine_handle<> waiter) const {
      self->waiter_ = waiter;
      return !self->other_side_arrived_.exchange(true);
    }
    void await_resume() const {
      if (self->error_) std::rethrow_exception(self->error_);
    }
    Completion* self;
  };
  Awaiter wait() { return {this}; }

 private:
  Scheduler& scheduler_;
  std::coroutine_handle<> waiter_;
  std::exception_ptr error_;
  std::atomic<bool> other_side_arrived_{false};
};

// The `user` argument of an engine call that takes a kvs_done.
struct PendingResult : Completion {
  using Completion::Completion;

  static void done(void* user, const kvs_result* result) noexcept {
    auto* self = static_cast<PendingResult*>(user);
    self->complete([&] {
      if (result->status != KVS_OK) throw EngineError(*result);
      self->term = result->at.term;
      self->revision = result->revision;
      try {
        if (self->on_result) self->on_result(*result);
      } catch (EngineError& error) {
        error.may_have_committed = result->committed != KVS_COMMITTED_NO;
        throw;
      }
    });
  }

  std::function<void(const kvs_result&)> on_result;
  uint64_t term = 0, revision = 0;
};

// Work that lives in the frame of the coroutine that awaits it.
struct PendingWork : Completion, net::Work {
  explicit PendingWork(Call& owner) : Completion(owner), call(owner) {}
  void submit() { call.context().pool->submit({std::shared_ptr<void>(), this}); }
  void run() noexcept override { complete(fn); }

  Call& call;
  std::function<void()> fn;
};

// Passes a confirmed read directly to the work pool, without a turn of the event loop.
//
// The engine limits open readers, so a read holds none while it waits for a thread.  The first
// reader proves that this node's state is recent enough.  A later stale one is at least as recent.
struct PendingRead : PendingWork {
  using PendingWork::PendingWork;

  void open(const kvs_call& identity, const kvs_read_options& options) {
    caller = identity;
    revision = options.revision;
    if (kvs_reader* now = request(options, call.scheduler().defer_engine_call())) enqueue(now);
  }
  // Returns null if done() will be called.
  kvs_reader* request(const kvs_read_options& options, uint32_t flags) {
    const kvs_engine& engine = *call.context().engine;
    kvs_call flagged = caller;
    flagged.flags |= flags;
    kvs_reader* now = nullptr;
    kvs_error error = sdk::make_error();
    const kvs_status status =
        engine.read_open(engine.ctx, &flagged, &options, done, this, &now, &error);
    if (status != KVS_OK) fail(EngineError(status, error.message));
    return now;
  }
  static void done(void* user, const kvs_result* result, kvs_reader* opened) noexcept {
    auto* self = static_cast<PendingRead*>(user);
    if (result->status != KVS_OK) return self->complete([&] { self->fail(EngineError(*result)); });
    self->enqueue(opened);
  }
  void enqueue(kvs_reader* opened) {
    if (is_reopening) {
      reader = opened;
    } else {
      call.context().engine->read_close(opened);
    }
    if (cost == ReadCost::kSmall) return submit();
    call.context().scans.submit(call.metadata().remote_address, this);
  }
  void run() noexcept override {
    ScanQueue* const scans = cost == ReadCost::kScan ? &call.context().scans : nullptr;
    kvs_reader* now = reader;
    std::exception_ptr failure;
    try {
      if (!std::exchange(is_reopening, true)) {
        if (scans != nullptr) call.check_active();
        now = request(read_options(KVS_READ_STALE, revision), 0);
      }
    } catch (...) {
      failure = std::current_exception();
    }
    // With neither, the engine is checking the user again, and done() queues this work once more.
    if (now != nullptr || failure) {
      complete([&] {
        if (failure) std::rethrow_exception(std::exchange(failure, nullptr));
        reader = now;
        fn();
      });
    }
    if (scans != nullptr) scans->finish();
  }
  [[noreturn]] static void fail(EngineError error) {
    if (error.status == KVS_E_INVALID) error.code = "future_revision";
    throw error;
  }

  ReadCost cost = ReadCost::kSmall;
  kvs_call caller{};
  uint64_t revision = 0;
  bool is_reopening = false;  // the next reader is the second, which `fn` uses
  kvs_reader* reader = nullptr;
};

// The context of the sinks for one step of a scan.  The step ends at a large value, because a sink
// cannot use the reader.
struct ScanStep {
  static kvs_status take_item(void* ctx, const kvs_item* item) noexcept {
    auto* self = static_cast<ScanStep*>(ctx);
    ++self->items;
    try {
      if (!self->wants_values || item->value.len == item->value_bytes) {
        self->on_item(*item);
        return KVS_OK;
      }
      self->large = *item;
      self->cursor = sdk::view(item->key);
    } catch (...) {
      self->error = std::current_exception();
    }
    return KVS_E_END;
  }
  static kvs_status take_cursor(void* ctx, const kvs_slice* key) noexcept {
    return sdk::append_to_string(&static_cast<ScanStep*>(ctx)->cursor, key);
  }

  const Reader::OnItem& on_item;
  const bool wants_values;
  uint64_t items = 0;
  std::string cursor{};
  std::optional<kvs_item> large{};  // its key is `cursor`
  std::exception_ptr error{};
};

// Returns the XOR of the 64-bit words of a hexadecimal id, which may contain hyphens.
uint64_t fold_hex_id(const nlohmann::json& id) {
  std::string digits = id.is_string() ? id.get<std::string>() : "";
  std::erase(digits, '-');
  uint64_t folded = 0;
  for (size_t at = 0; at + 16 <= digits.size(); at += 16) {
    uint64_t word = 0;
    std::from_chars(&digits[at], &digits[at + 16], word, 16);
    folded ^= word;
  }
  return folded;
}

// Each keyspace is a cluster of its own to etcd's clients, so each Raft group has another id.
uint64_t cluster_id_of(const nlohmann::json& status) {
  const uint64_t folded = fold_hex_id(status.at("cluster_id"));
  return folded == 0 ? 0 : folded ^ status.value("group", uint64_t{0});
}

// Marks a refresh of NodeInfo as in progress.  At its end, resumes the calls that have joined it.
class NodeRefresh {
 public:
  struct Join : std::suspend_always {
    void await_suspend(std::coroutine_handle<> waiter) const { node->waiters.push_back(waiter); }
    NodeInfo* node;
  };

  explicit NodeRefresh(Call& call) : call_(call) { call_.node().is_refreshing = true; }
  NodeRefresh(const NodeRefresh&) = delete;
  ~NodeRefresh() {
    call_.node().is_refreshing = false;
    for (const auto waiter : std::exchange(call_.node().waiters, {}))
      call_.scheduler().post(waiter);
  }

 private:
  Call& call_;
};

void raise_revision(std::atomic<uint64_t>* revision, uint64_t to) {
  uint64_t known = *revision;
  while (known < to && !revision->compare_exchange_weak(known, to)) continue;
}

}  // namespace

EngineError::EngineError(const kvs_result& result)
    : status(result.status),
      message(sdk::view(result.message)),
      json(sdk::view(result.json)),
      may_have_committed(result.committed != KVS_COMMITTED_NO || status == KVS_E_INDETERMINATE),
      revision(result.revision),
      compacted_revision(result.compacted_revision),
      leader_name(sdk::view(result.leader_name)),
      leader_api_address(sdk::view(result.leader_api_address)) {
  const auto document = sdk::parse_json<nlohmann::json>(json);
  if (document.is_object()) code = document.value("code", "");
}

void check(kvs_status status, const kvs_error& error) {
  if (status != KVS_OK) throw EngineError(status, error.message);
}

kvs_call engine_call(Call& call) {
  kvs_call out{};
  out.struct_size = sizeof out;
  if (call.metadata().is_encrypted || net::is_loopback_client(call.metadata().remote_address))
    out.flags = KVS_CALL_SECURE;
  out.deadline_ns = std::min(call.metadata().deadline_ns, call.now_ns() + kEngineTimeoutNs);
  out.credential = sdk::slice(call.metadata().credential);
  out.principal = sdk::slice(call.metadata().principal);
  out.remote_address = sdk::slice(call.metadata().remote_address);
  return out;
}

bool has_identity(Call& call) {
  const kvs_call caller = engine_call(call);
  return caller.credential.len != 0 || caller.principal.len != 0;
}

void add_access_code(Call& call, EngineError* error) {
  if (error->status != KVS_E_UNAUTHENTICATED || !error->code.empty()) return;
  error->code = sdk::unauthenticated_code(engine_call(call));
}

std::string end_of_prefix(std::string_view prefix) {
  std::string end(prefix.substr(0, prefix.find_last_not_of('\xff') + 1));
  if (!end.empty()) ++end.back();
  return end;
}

uint64_t Reader::revision() const {
  uint64_t revision = 0;
  kvs_error error = sdk::make_error();
  check(engine_.read_revision(reader_, &revision, &error), error);
  return revision;
}

void Reader::scan(kvs_range range, uint32_t flags, uint64_t limit, const OnItem& on_item) const {
  const bool is_reverse = (flags & KVS_OP_REVERSE) != 0;
  std::string cursor, prefix_end;
  while (true) {
    ScanStep step{on_item, (flags & KVS_OP_KEYS_ONLY) == 0};
    kvs_error error = sdk::make_error();
    const kvs_status status =
        range.kind == KVS_RANGE_KEY && step.wants_values
            ? engine_.get(reader_, &range.key, ScanStep::take_item, &step, &error)
            : engine_.scan(reader_, &range, flags, limit, kScanStepBytes, ScanStep::take_item,
                           &step, ScanStep::take_cursor, &error);
    if (step.error) std::rethrow_exception(step.error);
    if (status != KVS_E_END && status != KVS_E_NOT_FOUND) check(status, error);
    if (step.large) {
      MemoryCharge charge(&call_.context());
      charge.set(step.large->value_bytes);
      if (charge.is_over_limit()) {
        throw EngineError(KVS_E_BUSY, "not enough memory for the value (max_memory_bytes)");
      }
      const std::string whole = value(step.cursor);
      step.large->key = sdk::slice(step.cursor);
      step.large->value = sdk::slice(whole);
      on_item(*step.large);
      if (!is_reverse) step.cursor.push_back('\0');
    }
    if (range.kind == KVS_RANGE_KEY || step.cursor.empty()) return;
    if (limit != 0 && (limit -= step.items) == 0) return;
    call_.check_active();

    if (range.kind == KVS_RANGE_PREFIX) prefix_end = end_of_prefix(sdk::view(range.key));
    if (range.kind != KVS_RANGE_UNTIL) range.end = sdk::slice(prefix_end);
    cursor = std::move(step.cursor);
    (is_reverse ? range.end : range.key) = sdk::slice(cursor);
    range.kind = range.end.len != 0 ? KVS_RANGE_UNTIL : KVS_RANGE_FROM;
  }
}

uint64_t Reader::count(const kvs_range& range) const {
  uint64_t count = 0;
  kvs_error error = sdk::make_error();
  check(engine_.count(reader_, &range, &count, &error), error);
  return count;
}

void Reader::check_readable(const kvs_range& range) const {
  scan(range, KVS_OP_KEYS_ONLY, 1, [](const kvs_item&) {});
}

std::string Reader::value(std::string_view key) const {
  std::string value;
  const kvs_slice name = sdk::slice(key);
  kvs_error error = sdk::make_error();
  check(engine_.value_read(reader_, &name, 0, INT64_MAX, sdk::append_to_string, &value, &error),
        error);
  return value;
}

kvs_read_options read_options(uint32_t consistency, uint64_t revision) {
  return {sizeof(kvs_read_options), consistency, revision, 0, 0};
}

Task<> read(Call& call, kvs_read_options options, std::function<void(const Reader&)> fn,
            ReadCost cost) {
  PendingRead pending(call);
  pending.cost = cost;
  pending.fn = [&] { fn(Reader(pending.call, pending.reader)); };
  pending.open(engine_call(call), options);
  co_await pending.wait();
}

Task<> open_reader(Call& call, kvs_call caller, kvs_read_options options,
                   std::optional<Reader>* reader, const std::function<void()>& fn, ReadCost cost) {
  PendingRead pending(call);
  pending.cost = cost;
  pending.fn = [&] {
    reader->emplace(pending.call, pending.reader);
    fn();
  };
  pending.open(caller, options);
  co_await pending.wait();
}

Task<> catch_up(Call& call) {
  kvs_read_options options = read_options(KVS_READ_STALE);
  options.min_revision = call.context().written_revision;
  if (options.min_revision <= call.context().awaited_revision) co_return;
  kvs_call caller = engine_call(call);
  caller.deadline_ns = call.now_ns() + kCatchUpTimeoutNs;
  PendingRead pending(call);
  pending.fn = [&] { const Reader closes(pending.call, pending.reader); };
  try {
    pending.open(caller, options);
    co_await pending.wait();
  } catch (const EngineError& error) {
    if (error.status != KVS_E_TIMEOUT) co_return;
  }
  raise_revision(&call.context().awaited_revision, options.min_revision);
}

Task<uint64_t> local_revision(Call& call) {
  co_await catch_up(call);
  uint64_t revision = 0;
  const auto take = [&](const Reader& reader) { revision = reader.revision(); };
  co_await read(call, read_options(KVS_READ_STALE), take);
  co_return revision;
}

// Opening a reader requires a user but no permission, and a stale one needs no leader.
Task<> authenticate_client(Call& call) {
  const auto ignore = [](const Reader&) {};
  try {
    co_await read(call, read_options(KVS_READ_STALE), ignore);
  } catch (const EngineError& error) {
    // BUSY includes too many logins.  The request itself reports any other problem.
    if (error.status == KVS_E_UNAUTHENTICATED || error.status == KVS_E_BUSY) throw;
  }
}

Task<> authorize_watch(Call& call, kvs_range range) {
  if (!has_identity(call)) co_return;
  const auto probe = [&](const Reader& reader) { reader.check_readable(range); };
  try {
    co_await read(call, read_options(KVS_READ_STALE), probe);
    co_return;
  } catch (const EngineError& error) {
    if (error.status != KVS_E_DENIED) throw;
  }
  // This node may not have applied the permission yet.
  co_await read(call, read_options(KVS_READ_LINEARIZABLE), probe);
}

Task<std::string> read_value(Call& call, std::string_view key, uint64_t revision) {
  kvs_read_options options = read_options(KVS_READ_STALE, revision);
  options.min_revision = revision;
  std::string value;
  const auto take = [&](const Reader& reader) { value = reader.value(key); };
  co_await read(call, options, take);
  co_return std::move(value);
}

Task<> run_blocking(Call& call, std::function<void()> fn) {
  PendingWork pending(call);
  pending.fn = std::move(fn);
  pending.submit();
  co_await pending.wait();
}

kvs_txn make_txn(std::span<const kvs_compare> compares, std::span<const kvs_op> then_ops,
                 std::span<const kvs_op> else_ops) {
  kvs_txn txn{};
  txn.struct_size = sizeof txn;
  txn.compares = compares.data();
  txn.compare_count = static_cast<uint32_t>(compares.size());
  txn.then_ops = then_ops.data();
  txn.then_count = static_cast<uint32_t>(then_ops.size());
  txn.else_ops = else_ops.data();
  txn.else_count = static_cast<uint32_t>(else_ops.size());
  return txn;
}

Task<> transact(Call& call, kvs_call options, const kvs_txn& txn,
                std::function<void(const kvs_result&)> on_result) {
  PendingResult pending(call);
  pending.on_result = std::move(on_result);
  const kvs_engine& engine = *call.context().engine;
  options.flags |= call.scheduler().defer_engine_call();
  kvs_error error = sdk::make_error();
  check(engine.txn(engine.ctx, &options, &txn, PendingResult::done, &pending, &error), error);
  co_await pending.wait();
  call.set_may_have_written();
  call.node().term = std::max(call.node().term, pending.term);
  raise_revision(&call.context().written_revision, pending.revision);
}

Task<> check_writable(Call& call, kvs_call caller, std::string_view key, bool reads) {
  if (!has_identity(call)) co_return;  // the first part is refused
  nlohmann::json request;
  request["key_base64"] = sdk::base64_encode(key);
  request["access"].push_back("write");
  if (reads) request["access"].push_back("read");
  try {
    co_await control(call, caller, "auth.check", request);
  } catch (const EngineError& error) {
    // The write itself reports any other problem.
    if (error.status == KVS_E_DENIED || error.status == KVS_E_UNAUTHENTICATED) throw;
  }
}

Task<Upload> upload(Call& call, std::string_view key, std::string_view value, bool reads) {
  const kvs_engine& engine = *call.context().engine;
  const kvs_call caller = engine_call(call);
  co_await check_writable(call, caller, key, reads);
  kvs_upload* opened = nullptr;
  kvs_error error = sdk::make_error();
  check(engine.upload_open(engine.ctx, &caller, value.size(), &opened, &error), error);
  Upload result(opened, engine.upload_close);
  for (size_t at = 0; at < value.size(); at += kInlineValueBytesMax) {
    co_await upload_part(call, opened, value.substr(at, kInlineValueBytesMax));
  }
  co_return std::move(result);
}

Task<> upload_part(Call& call, kvs_upload* target, std::string_view part) {
  const kvs_slice chunk = sdk::slice(part);
  PendingResult pending(call);
  kvs_error error = sdk::make_error();
  check(call.context().engine->upload_write(target, &chunk, PendingResult::done, &pending, &error),
        error);
  co_await pending.wait();
}

Task<> collect_metrics(Call& call, std::string* text) {
  return run_blocking(call, [&engine = *call.context().engine, caller = engine_call(call), text] {
    kvs_error error = sdk::make_error();
    check(engine.metrics(engine.ctx, &caller, sdk::append_to_string, text, &error), error);
  });
}

Task<nlohmann::json> control(Call& call, std::optional<kvs_call> options, const char* verb,
                             const nlohmann::json& request) {
  const std::string text = request.dump();
  const kvs_slice document = sdk::slice(text);
  std::string response;
  PendingResult pending(call);
  pending.on_result = [&](const kvs_result& result) { response = sdk::view(result.json); };
  const kvs_engine& engine = *call.context().engine;
  if (options) options->flags |= call.scheduler().defer_engine_call();
  const kvs_call* caller = options ? &*options : nullptr;
  kvs_error error = sdk::make_error();
  check(engine.control(engine.ctx, caller, verb, &document, PendingResult::done, &pending, &error),
        error);
  co_await pending.wait();
  co_return nlohmann::json::parse(response);
}

Task<nlohmann::json> control(Call& call, const char* verb, const nlohmann::json& request) {
  return control(call, engine_call(call), verb, request);
}

Task<> refresh_node(Call& call) {
  NodeInfo& node = call.node();
  if (node.has_leader && call.now_ns() < node.refreshed_ns + kNodeInfoAgeNs) co_return;
  if (node.is_refreshing) {
    const NodeRefresh::Join join{{}, &node};
    co_await join;
    co_return;
  }
  const NodeRefresh refresh(call);
  node.refreshed_ns = call.now_ns();
  nlohmann::json request;
  request["local"] = true;
  try {
    nlohmann::json status = co_await control(call, kOwnCall, "cluster.status", request);
    node.cluster_id = cluster_id_of(status);
    node.member_id = fold_hex_id(status["node"].value("admission_id", status["node"]["id"]));
    node.term = std::max(node.term, status["term"].get<uint64_t>());
    node.cluster_uuid = status["cluster_id"].get<std::string>();
    node.revision = status["revision"].get<uint64_t>();
    node.has_leader = !status["leader"].is_null();
  } catch (const EngineError& error) {
    // Too many verbs are in progress, for example lease renewals.  That must not fail other calls.
    if (error.status != KVS_E_BUSY) throw;
  }
}

}  // namespace kvstore::grpc
