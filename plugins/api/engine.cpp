#include "api/engine.hpp"

#include <algorithm>
#include <exception>
#include <utility>

namespace kvstore::api {
namespace {

// Awaits a callback on another thread.  Create it in the coroutine, start the operation, and await
// it.  The order of complete() and co_await does not matter.
class Completion {
 public:
  explicit Completion(Call& owner) : call(owner), context(owner.scheduler().context()) {}

  // [any-thread] Runs `fn` and resumes the coroutine, which may destroy this object.
  template <typename Fn>
  void complete(Fn&& fn) noexcept {
    try {
      fn();
    } catch (...) {
      error_ = std::current_exception();
    }
    if (other_side_arrived_.exchange(true)) call.scheduler().post(waiter_);
  }
  // [any-thread] Completes with `on_result`, or with the result's error.
  void complete_with(const kvs_result& result, const OnResult& on_result) noexcept {
    complete([&] {
      if (result.committed != KVS_COMMITTED_NO) call.set_may_have_written();
      if (result.status != KVS_OK) throw EngineError(result);
      try {
        if (on_result) on_result(result);
      } catch (EngineError& error) {
        error.may_have_committed = result.committed != KVS_COMMITTED_NO;
        throw;
      }
    });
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

  Call& call;
  Context& context;

 private:
  std::coroutine_handle<> waiter_;
  std::exception_ptr error_;
  std::atomic<bool> other_side_arrived_{false};
};

// Work that lives in the frame of the coroutine that awaits it.
struct PendingWork : Completion, net::Work {
  using Completion::Completion;
  void submit() { context.pool.submit({std::shared_ptr<void>(), this}); }
};

// Passes a confirmed read directly to the work pool, without a turn of the event loop.
//
// If it may have to wait long, it closes its reader and opens another when it has a thread.  The
// first proves that this node's state is recent enough.  A later stale one is at least as recent.
class PendingRead final : public PendingWork {
 public:
  PendingRead(Call& owner, const kvs_call& caller, const kvs_read_options& options,
              const OnReader& fn, ReadCost cost)
      : PendingWork(owner), caller_(caller), options_(options), fn_(fn), cost_(cost) {}

  void start() {
    started_ns_ = call.now_ns();
    kvs_call deferred = call.is_exempt() ? exempted(caller_) : caller_;
    is_limited_ = deferred.exempt == 0;
    deferred.flags |= call.scheduler().defer_engine_call();
    if (sdk::Reader now = open(deferred, options_)) enqueue(std::move(now));
  }

 private:
  // Returns an empty reader if enqueue() or complete() will be called.
  sdk::Reader open(const kvs_call& caller, const kvs_read_options& options) {
    return context.engine.read(caller, options, [this](const kvs_result& result, sdk::Reader got) {
      if (result.status == KVS_OK) return enqueue(std::move(got));
      complete([&] { throw EngineError(result); });
    });
  }

  void enqueue(sdk::Reader opened) {
    if (caller_.exempt == 0) call.set_exempt();
    term_ = std::max(term_, opened.term());
    const bool has_room =
        cost_ == ReadCost::kSmall && context.queued_readers < context.queued_readers_max;
    if (has_room || is_reopening_) {
      reader_ = std::move(opened);
      ++context.queued_readers;
    } else {
      queued_ns_ = context.host.now_ns();
    }
    opened = {};
    if (cost_ == ReadCost::kSmall) return submit();
    context.scans.submit(caller_, this);
  }

  void run() noexcept override {
    ScanQueue* const scans = cost_ == ReadCost::kScan ? &context.scans : nullptr;
    sdk::Reader reader = std::move(reader_);
    std::exception_ptr failure;
    try {
      if (reader) {
        --context.queued_readers;
      } else {
        if (scans != nullptr) call.check_active();
        is_reopening_ = true;
        kvs_call again = exempted(caller_);
        // Otherwise all scans that arrive together would pass before the first is charged.
        if (is_limited_ && scans != nullptr) again.exempt = 2;
        again.consensus_ns = queued_ns_ - std::min(started_ns_, queued_ns_);
        again.queue_ns = context.host.now_ns() - queued_ns_;
        reader = open(again, sdk::read_options(KVS_READ_STALE, options_.revision));
      }
    } catch (...) {
      failure = std::current_exception();
    }
    // With neither, the engine is checking the user again, and this work is queued once more.
    if (reader || failure) {
      complete([&] {
        if (failure) std::rethrow_exception(std::exchange(failure, nullptr));
        sdk::Reader closed_before_resuming = std::move(reader);
        closed_before_resuming.set_term(term_);
        fn_(closed_before_resuming);
      });
    }
    if (scans != nullptr) scans->finish();
  }

  const kvs_call& caller_;
  const kvs_read_options& options_;
  const OnReader& fn_;
  const ReadCost cost_;
  bool is_limited_ = false;  // a rate limit may refuse it
  bool is_reopening_ = false;
  uint64_t started_ns_ = 0, queued_ns_ = 0;
  uint64_t term_ = 0;  // in which the read was confirmed
  sdk::Reader reader_;
};

// Runs `fn` on the work pool.  With a `scanner`, it waits for that caller's turn in the ScanQueue.
Task<> run_work(Call& call, const kvs_call* scanner, std::function<void()> fn) {
  struct Job final : PendingWork {
    using PendingWork::PendingWork;
    void run() noexcept override {
      ScanQueue* const queue = scans;  // complete() may destroy this object
      complete(work);
      if (queue != nullptr) queue->finish();
    }
    std::function<void()> work;
    ScanQueue* scans = nullptr;
  } pending(call);
  pending.work = std::move(fn);
  if (scanner != nullptr) pending.scans = &pending.context.scans;
  scanner != nullptr ? pending.scans->submit(*scanner, &pending) : pending.submit();
  co_await pending.wait();
}

}  // namespace

Task<> run_blocking(Call& call, std::function<void()> fn) {
  return run_work(call, nullptr, std::move(fn));
}

Task<> read(Call& call, kvs_call caller, kvs_read_options options, OnReader fn, ReadCost cost) {
  bool is_open = false;
  const OnReader use = [&is_open, &fn](sdk::Reader& reader) {
    is_open = true;
    fn(reader);
  };
  PendingRead pending(call, caller, options, use, cost);
  try {
    pending.start();
    co_await pending.wait();
  } catch (EngineError& error) {
    // A well-formed read can be invalid only because its revision does not exist yet.
    const bool has_revision = options.revision != 0 || options.min_revision != 0;
    if (!is_open && has_revision && error.status == KVS_E_INVALID && error.code.empty())
      error.code = "future_revision";
    throw;
  }
}

Task<> read_even_if_fenced(Call& call, kvs_call caller, kvs_read_options options, OnReader fn) {
  try {
    co_await read(call, caller, options, fn);
    co_return;
  } catch (const EngineError& error) {
    if (error.code != "standby") throw;
  }
  // A fenced store refuses after the barrier.  A stale read therefore misses none of its writes.
  options.consistency = KVS_READ_STALE;
  co_await read(call, caller, options, fn);
}

Task<uint64_t> read_revision(Call& call, kvs_call caller, kvs_read_options options) {
  uint64_t revision = 0;
  const auto take = [&](const sdk::Reader& reader) { revision = reader.revision(); };
  co_await read_even_if_fenced(call, exempted(caller), options, take);
  co_return revision;
}

Task<uint64_t> authorize_watch(Call& call, kvs_call caller, kvs_range range) {
  call.set_exempt();
  uint64_t revision = 0;
  const auto probe = [&](const sdk::Reader& reader) {
    if (has_identity(caller)) reader.check_readable(range);
    revision = reader.revision();
  };
  try {
    co_await read(call, caller, sdk::read_options(KVS_READ_STALE), std::ref(probe));
    co_return revision;
  } catch (const EngineError& error) {
    if (error.status != KVS_E_DENIED) throw;
  }
  // This node may not have applied the permission yet.
  co_await read(call, caller, sdk::read_options(KVS_READ_LINEARIZABLE), std::ref(probe));
  co_return revision;
}

Task<> LongRead::step(kvs_call caller, OnReader fn) {
  if (reader_) {
    const auto again = [&] { fn(reader_); };
    try {
      Task<> task = run_work(call_, cost_ == ReadCost::kScan ? &caller : nullptr, again);
      co_await task;
      co_return;
    } catch (const EngineError& error) {
      if (error.status != KVS_E_CANCELLED) throw;
    }
    reader_ = {};
  }
  const auto first = [&](sdk::Reader& opened) {
    options_ = sdk::read_options(KVS_READ_STALE, opened.revision());
    fn(opened);
    reader_ = std::move(opened);
  };
  co_await read(call_, caller, options_, first, cost_);
}

Task<> transact(Call& call, kvs_call caller, const kvs_txn& txn, OnResult on_result) {
  Completion pending(call);
  caller.flags |= call.scheduler().defer_engine_call();
  if (call.is_exempt()) caller.exempt = 1;
  const auto on_done = [&pending, &on_result](const kvs_result& result) {
    if (result.status != KVS_E_BUSY) pending.call.set_exempt();
    if (result.status == KVS_OK) pending.call.note_transaction(result);
    pending.complete_with(result, on_result);
  };
  try {
    pending.context.engine.txn(caller, txn, on_done);
    co_await pending.wait();
  } catch (EngineError& error) {
    error.has_request_id = caller.request_id.len != 0;
    throw;
  }
}

Task<> control(Call& call, std::optional<kvs_call> caller, const char* verb, std::string_view json,
               OnResult on_result) {
  Completion pending(call);
  if (caller) caller->flags |= call.scheduler().defer_engine_call();
  const auto on_done = [&](const kvs_result& result) { pending.complete_with(result, on_result); };
  pending.context.engine.control(caller ? &*caller : nullptr, verb, json, on_done);
  co_await pending.wait();
}

// The engine copies and hashes the part, which would delay the other calls of the event loop.
Task<> upload_part(Call& call, const sdk::Upload& upload, std::string_view part) {
  Completion pending(call);
  const auto on_done = [&pending](const kvs_result& result) {
    pending.complete([&] {
      if (result.status == KVS_OK) return pending.call.set_exempt();
      // No key changes before the final transaction, so the outcome is known.
      EngineError error(result);
      error.may_have_committed = false;
      if (error.status == KVS_E_INDETERMINATE) error.status = KVS_E_CANCELLED;
      throw error;
    });
  };
  const auto submit = [&] { pending.context.engine.write(upload, part, on_done); };
  co_await run_blocking(call, submit);
  co_await pending.wait();
}

}  // namespace kvstore::api
