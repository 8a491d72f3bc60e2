// kvs_engine for an event loop.  Nothing in this file is specific to Redis.
//
// The host runs completions on its own threads.  They must not block, and their arguments are only
// borrowed.  Each completion therefore copies its result and posts it to the loop.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

namespace redis {

namespace asio = boost::asio;
namespace sdk = kvstore::sdk;

// Calls a function of the engine whose last parameter is a kvs_error.  Throws if it fails.
void call_or_throw(auto function, auto... arguments) {
  kvs_error err = sdk::make_error();
  const kvs_status status = function(arguments..., &err);
  if (status != KVS_OK) throw sdk::Error(status, err.message);
}

struct Item {
  bool exists = false;
  std::string key, value;  // the value is empty if it is larger than 1 MiB
  uint64_t value_bytes = 0, mod_revision = 0;
};

inline Item copy_item(const kvs_item& item) {
  return {true, std::string(sdk::view(item.key)), std::string(sdk::view(item.value)),
          item.value_bytes, item.mod_revision};
}

// A consistent view of the store.  Its functions may wait for the disk, and throw sdk::Error.
class Reader {
 public:
  struct Page {
    std::vector<Item> items;  // without values
    std::string next;         // the key to continue from; empty at the end
  };

  Reader(const kvs_engine* table, kvs_reader* raw) : table_(table), raw_(raw, table->read_close) {}

  Item get(std::string_view key) const {
    const auto on_item = [](void* out, const kvs_item* item) noexcept {
      return sdk::guard(nullptr, [&] { *static_cast<Item*>(out) = copy_item(*item); });
    };
    Item item;
    const kvs_slice name = sdk::slice(key);
    kvs_error err = sdk::make_error();
    const kvs_status status = table_->get(raw_.get(), &name, on_item, &item, &err);
    if (status != KVS_OK && status != KVS_E_NOT_FOUND) throw sdk::Error(status, err.message);
    return item;
  }

  // Reads the value if get() has omitted it.
  void load_value(Item& item) const {
    if (item.value.size() == item.value_bytes) return;
    const kvs_slice key = sdk::slice(item.key);
    call_or_throw(table_->value_read, raw_.get(), &key, 0u, item.value_bytes, sdk::append_to_string,
                  &item.value);
  }

  Page scan(const kvs_range& range, uint64_t limit, uint64_t bytes_max) const {
    const auto on_item = [](void* to, const kvs_item* it) noexcept {
      return sdk::guard(nullptr, [&] { static_cast<Page*>(to)->items.push_back(copy_item(*it)); });
    };
    const auto on_next = [](void* to, const kvs_slice* key) noexcept {
      return sdk::append_to_string(&static_cast<Page*>(to)->next, key);
    };
    Page page;
    call_or_throw(table_->scan, raw_.get(), &range, KVS_OP_KEYS_ONLY, limit, bytes_max, on_item,
                  &page, on_next);
    return page;
  }

 private:
  const kvs_engine* table_;
  std::unique_ptr<kvs_reader, void (*)(kvs_reader*)> raw_;
};

struct Result {
  kvs_status status = KVS_OK;
  std::string message;
  Reader reader;           // of read()
  bool succeeded = false;  // of txn(): the comparisons held
  uint64_t count = 0;      // of txn(): the keys that its operations matched
  Item item{};             // of txn(): the last item that it read
  std::string json{};      // of control()
};

// Use it only on the loop's thread.  Each callback runs exactly once, later, on that thread.
class Engine {
 public:
  using Callback = std::function<void(const Result&)>;

  explicit Engine(const kvs_engine* engine) : table(engine) {}
  ~Engine() { const std::lock_guard wait_for_post(mutex_); }

  // Runs `task` on the loop.  Any thread may call this.
  void post(auto task) {
    const std::lock_guard lock(mutex_);  // the task may end the loop before asio::post() returns
    asio::post(loop, std::move(task));
  }

  void txn(kvs_call call, const kvs_txn& txn, Callback callback) {
    Pending* pending = begin(call, std::move(callback));
    kvs_error err = sdk::make_error();
    const kvs_status status = table->txn(table->ctx, &call, &txn, on_done, pending, &err);
    if (status != KVS_OK) finish(pending, {status, err.message, {table, nullptr}});
  }

  void control(kvs_call call, const char* verb, kvs_slice json, Callback callback) {
    Pending* pending = begin(call, std::move(callback));
    kvs_error err = sdk::make_error();
    const kvs_status status =
        table->control(table->ctx, &call, verb, &json, on_done, pending, &err);
    if (status != KVS_OK) finish(pending, {status, err.message, {table, nullptr}});
  }

  void read(kvs_call call, Callback callback) {
    Pending* pending = begin(call, std::move(callback));
    const kvs_read_options options{.struct_size = sizeof options,
                                   .consistency = KVS_READ_LINEARIZABLE};
    kvs_reader* now = nullptr;
    kvs_error err = sdk::make_error();
    const kvs_status status =
        table->read_open(table->ctx, &call, &options, complete, pending, &now, &err);
    if (status != KVS_OK || now != nullptr) finish(pending, {status, err.message, {table, now}});
  }

  const kvs_engine* const table;
  asio::io_context loop{1};
  uint64_t watch_count = 0;

 private:
  struct Pending {
    Engine* engine;
    Callback callback;
    asio::executor_work_guard<asio::io_context::executor_type> keeps_loop_running;
  };

  // The calls of one iteration of the loop start together, and wake the host's threads only once.
  Pending* begin(kvs_call& call, Callback callback) {
    call.flags |= KVS_CALL_MORE;
    if (!std::exchange(has_deferred_calls_, true)) {
      post([this] {
        has_deferred_calls_ = false;
        table->calls_end(table->ctx);
      });
    }
    return new Pending{this, std::move(callback), asio::make_work_guard(loop)};
  }

  static void on_done(void* user, const kvs_result* r) noexcept { complete(user, r, nullptr); }
  static void complete(void* user, const kvs_result* r, kvs_reader* reader) noexcept {
    auto* pending = static_cast<Pending*>(user);
    Result result{r->committed == KVS_COMMITTED_UNKNOWN ? KVS_E_INDETERMINATE : r->status,
                  std::string(sdk::view(r->message)),
                  {pending->engine->table, reader},
                  r->succeeded != 0};
    result.json = sdk::view(r->json);
    for (uint32_t i = 0; i < r->op_count; ++i) {
      result.count += r->ops[i].count;
      if (r->ops[i].item_count > 0) result.item = copy_item(r->ops[i].items[0]);
    }
    finish(pending, std::move(result));
  }

  static void finish(Pending* pending, Result result) {
    pending->engine->post([owned = std::unique_ptr<Pending>(pending), copy = std::move(result)] {
      owned->callback(copy);
    });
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
  ~Watch() {
    if (raw_ != nullptr) engine_.table->watch_close(raw_);  // waits for a running on_events()
    --engine_.watch_count;
  }

  void open(const kvs_call& call, const kvs_range& range) {
    const kvs_watch_options options{.struct_size = sizeof options, .range = range, .credit = 1};
    call_or_throw(engine_.table->watch_open, engine_.table->ctx, &call, &options, on_events, this,
                  &raw_);
  }

  void resume() {
    if (std::exchange(is_paused_, false)) engine_.table->watch_credit(raw_, 1);
  }

 private:
  static void on_events(void* user, kvs_status status, const kvs_event* events, uint32_t count,
                        uint64_t /*revision*/) noexcept {
    std::vector<Item> items;
    for (uint32_t i = 0; i < count; ++i) {
      items.emplace_back(copy_item(events[i].now)).exists = events[i].kind == KVS_EVENT_PUT;
    }
    auto* self = static_cast<Watch*>(user);
    self->engine_.post([weak = self->weak_from_this(), status, batch = std::move(items)] {
      if (const auto watch = weak.lock()) {
        watch->is_paused_ |= !batch.empty();  // an empty batch uses no credit
        watch->callback_(status, batch);
      }
    });
  }

  Engine& engine_;
  Callback callback_;
  kvs_watch* raw_ = nullptr;
  bool is_paused_ = false;
};

}  // namespace redis
