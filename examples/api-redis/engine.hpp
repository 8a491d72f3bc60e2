// Passes the results of sdk::Engine to an event loop.  Nothing in this file is specific to Redis.
//
// The host runs completions on its own threads.  They must not block, and their arguments are only
// borrowed.  Each completion therefore copies its result and posts it to the loop.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include <kvstore/sdk/engine.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

namespace redis {

namespace asio = boost::asio;
namespace sdk = kvstore::sdk;

struct Item {
  bool exists = false;
  std::string key, value;  // the value is empty if it is larger than 1 MiB
  uint64_t value_bytes = 0, mod_revision = 0;
};

inline Item copy_item(const kvs_item& item) {
  return {true, std::string(sdk::view(item.key)), std::string(sdk::view(item.value)),
          item.value_bytes, item.mod_revision};
}

struct Result {
  kvs_status status = KVS_OK;
  std::string message{};
  sdk::Reader reader{};    // of read()
  bool succeeded = false;  // of txn(): the comparisons held
  uint64_t count = 0;      // of txn(): the keys that its operations matched
  Item item{};             // of txn(): the last item that it read
  std::string json{};      // of control()
};

// Use it only on the loop's thread.  Each callback runs exactly once, later, on that thread.
class Engine {
 public:
  using Callback = std::function<void(const Result&)>;

  explicit Engine(const kvs_engine* table) : calls(table) {}
  ~Engine() { const std::lock_guard wait_for_post(mutex_); }

  // Runs `task` on the loop.  Any thread may call this.
  void post(auto task) {
    const std::lock_guard lock(mutex_);  // the task may end the loop before asio::post() returns
    asio::post(loop, std::move(task));
  }

  void txn(kvs_call call, const kvs_txn& txn, Callback callback) {
    start(call, std::move(callback), [&](Pending done) { calls.txn(call, txn, done); });
  }
  void control(kvs_call call, const char* verb, std::string_view json, Callback callback) {
    start(call, std::move(callback), [&](Pending done) { calls.control(&call, verb, json, done); });
  }
  void read(kvs_call call, Callback callback) {
    start(call, std::move(callback), [&](Pending done) {
      sdk::Reader now = calls.read(call, sdk::read_options(KVS_READ_LINEARIZABLE), done);
      if (now) done.finish({.reader = std::move(now)});
    });
  }

  const sdk::Engine calls;
  asio::io_context loop{1};
  uint64_t watch_count = 0;

 private:
  // A call in progress.  It completes exactly once, and the loop's thread then frees it.
  struct Pending {
    struct State {
      Callback callback;
      asio::executor_work_guard<asio::io_context::executor_type> keeps_loop_running;
    };

    void operator()(const kvs_result& r, sdk::Reader reader = {}) const {
      Result result{r.committed == KVS_COMMITTED_UNKNOWN ? KVS_E_INDETERMINATE : r.status,
                    std::string(sdk::view(r.message)), std::move(reader), r.succeeded != 0};
      result.json = sdk::view(r.json);
      for (const kvs_op_result& op : std::span(r.ops, r.op_count)) {
        result.count += op.count;
        if (op.item_count > 0) result.item = copy_item(op.items[0]);
      }
      finish(std::move(result));
    }
    void finish(Result result) const {
      engine->post([owned = std::unique_ptr<State>(state), copy = std::move(result)] {
        owned->callback(copy);
      });
    }

    Engine* engine;
    State* state;
  };

  // The calls of one iteration of the loop start together, and wake the host's threads only once.
  void start(kvs_call& call, Callback callback, auto submit) {
    call.flags |= KVS_CALL_MORE;
    if (!std::exchange(has_deferred_calls_, true)) {
      post([this] {
        has_deferred_calls_ = false;
        calls.end_calls();
      });
    }
    const Pending done{this, new Pending::State{std::move(callback), asio::make_work_guard(loop)}};
    try {
      submit(done);
    } catch (const sdk::EngineError& error) {
      done.finish({error.status, error.message});
    }
  }

  std::mutex mutex_;
  bool has_deferred_calls_ = false;
};

// Delivers changes on the loop, one batch for each resume().  A status other than OK ends the
// watch. Create it with make_shared().  The callback does not run after the watch is destroyed.
class Watch : public std::enable_shared_from_this<Watch> {
 public:
  using Callback = std::function<void(kvs_status, const std::vector<Item>&)>;

  Watch(Engine& engine, Callback callback) : engine_(engine), callback_(std::move(callback)) {
    ++engine_.watch_count;
  }
  ~Watch() { --engine_.watch_count; }

  void open(const kvs_call& call, const kvs_range& range) {
    watch_.open(call, range, /*from_revision=*/0, /*flags=*/0, /*credit=*/1);
  }
  void resume() {
    if (std::exchange(is_paused_, false)) watch_.add_credit(1);
  }

 private:
  void on_events(kvs_status status, std::span<const kvs_event> events, uint64_t /*revision*/) {
    std::vector<Item> items;
    for (const kvs_event& event : events) {
      items.emplace_back(copy_item(event.now)).exists = event.kind == KVS_EVENT_PUT;
    }
    engine_.post([weak = weak_from_this(), status, batch = std::move(items)] {
      if (const auto watch = weak.lock()) {
        watch->is_paused_ |= !batch.empty();  // an empty batch uses no credit
        watch->callback_(status, batch);
      }
    });
  }

  Engine& engine_;
  Callback callback_;
  bool is_paused_ = false;
  sdk::Watch watch_{engine_.calls, std::bind_front(&Watch::on_events, this)};
};

}  // namespace redis
