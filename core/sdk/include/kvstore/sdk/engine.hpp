// kvs_engine for API plugins.  api.h describes each call.  Needs nlohmann_json.
//
//   const sdk::Engine engine(options.engine);
//   kvs_op put = sdk::key_op(KVS_OP_PUT, key);
//   put.value = sdk::slice(value);
//   engine.txn(call, sdk::make_txn({}, {&put, 1}), [](const kvs_result& result) { ... });
//
// A function throws EngineError if the engine refuses the call, which then has no effect.
// Otherwise its callback runs exactly once, on a host thread.  A callback must neither block nor
// throw, and only borrows its arguments.  Destroy all handles before the plugin's stop() returns.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include <kvstore/sdk/auth_code.hpp>
#include <kvstore/sdk/membership.hpp>
#include <kvstore/sdk/reader.hpp>

namespace kvstore::sdk {

// A value that is written in parts.  Put it into kvs_op.upload, and keep it until that completes.
using Upload = std::unique_ptr<kvs_upload, void (*)(kvs_upload*)>;

// A file that the node produces.  Concurrency: one thread at a time.
class Download {
 public:
  Download(const kvs_engine* engine, kvs_blob* raw)
      : engine_(engine), raw_(raw, engine->blob_close) {}

  // Appends at most `bytes_max` bytes.  Returns false at the end.  May block on the disk.
  bool read(uint64_t bytes_max, std::string* out) const {
    return call_engine<KVS_E_END>(engine_->blob_read, raw_.get(), bytes_max, append_to_string, out);
  }

 private:
  const kvs_engine* engine_;
  std::unique_ptr<kvs_blob, void (*)(kvs_blob*)> raw_;
};

// Copyable.  Concurrency: [any-thread], between the plugin's start() and the return of its stop().
class Engine {
 public:
  explicit Engine(const kvs_engine* table) : table_(table) {}

  const kvs_engine* table() const { return table_; }
  bool is_removed() const { return sdk::is_removed(table_); }
  // Returns the defaults if the host is too old to tell.
  const kvs_limits& limits() const {
    const void* known = table_->get_extension(table_->ctx, KVS_LIMITS_ID);
    return known != nullptr ? *static_cast<const kvs_limits*>(known) : kDefaultLimits;
  }

  // These three call done(const kvs_result&).
  template <typename Done>
  void txn(const kvs_call& call, const kvs_txn& txn, Done done) const {
    submit(std::move(done), table_->txn, table_->ctx, &call, &txn);
  }
  // Runs a verb of VERBS.md.  `call` is null if the plugin asks for itself.
  template <typename Done>
  void control(const kvs_call* call, const char* verb, std::string_view json, Done done) const {
    const kvs_slice document = slice(json);
    submit(std::move(done), table_->control, table_->ctx, call, verb, &document);
  }
  // Appends at most kInlineValueBytesMax.  Wait for `done` before the next part.
  template <typename Done>
  void write(const Upload& upload, std::string_view part, Done done) const {
    const kvs_slice bytes = slice(part);
    submit(std::move(done), table_->upload_write, upload.get(), &bytes);
  }

  // Returns a reader if one is available immediately.  Otherwise returns an empty one, and later
  // calls done(const kvs_result&, Reader).
  template <typename Done>
  [[nodiscard]] Reader read(const kvs_call& call, const kvs_read_options& options,
                            Done done) const {
    using Pending = std::pair<const kvs_engine*, Done>;
    auto pending = std::make_unique<Pending>(table_, std::move(done));
    const auto on_done = [](void* user, const kvs_result* result, kvs_reader* raw) noexcept {
      const std::unique_ptr<Pending> self(static_cast<Pending*>(user));
      self->second(*result, Reader(self->first, raw, result->at.term));
    };
    kvs_reader* now = nullptr;
    call_engine(table_->read_open, table_->ctx, &call, &options, on_done, pending.get(), &now);
    if (now == nullptr) std::ignore = pending.release();
    return {table_, now, 0};
  }

  // `total_bytes` is 0 if the size is unknown.
  Upload upload(const kvs_call& call, uint64_t total_bytes) const {
    kvs_upload* raw = nullptr;
    call_engine(table_->upload_open, table_->ctx, &call, total_bytes, &raw);
    return {raw, table_->upload_close};
  }
  Download snapshot(const kvs_call& call) const {
    kvs_blob* raw = nullptr;
    call_engine(table_->blob_open, table_->ctx, &call, "snapshot", &raw);
    return {table_, raw};
  }
  // May block, unless `call` is null: then the plugin asks for itself.
  std::string metrics(const kvs_call* call) const {
    std::string text;
    try {
      call_engine(table_->metrics, table_->ctx, call, append_to_string, &text);
    } catch (EngineError& error) {
      if (error.status == KVS_E_UNAUTHENTICATED && call != nullptr)
        error.code = unauthenticated_code(*call);
      throw;
    }
    return text;
  }
  // Returns false for a host before ABI 0.2, which lacks end_calls(), Reader::count() and
  // Watch::request_progress().
  bool is_complete() const { return KVS_HAS(table_, watch_progress); }
  // Starts the calls that have KVS_CALL_MORE.
  void end_calls() const { table_->calls_end(table_->ctx); }

 private:
  template <typename Done, typename... Arguments>
  static void submit(Done done, Arguments... arguments) {
    auto pending = std::make_unique<Done>(std::move(done));
    const auto on_done = [](void* user, const kvs_result* result) noexcept {
      (*std::unique_ptr<Done>(static_cast<Done*>(user)))(*result);
    };
    call_engine(arguments..., on_done, pending.get());
    std::ignore = pending.release();
  }

  const kvs_engine* table_;
};

// A subscription to changes.  Its callback does not run after close() or the destructor has
// returned, so declare a Watch after the members that the callback uses.
class Watch {
 public:
  // See kvs_watch_fn.  It may run before open() has returned, and may call add_credit().
  using OnEvents = std::function<void(kvs_status, std::span<const kvs_event>, uint64_t revision)>;

  Watch(Engine engine, OnEvents on_events)
      : engine_(engine.table()), on_events_(std::move(on_events)) {}
  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;
  ~Watch() { close(); }

  // `from_revision` 0 means from now on.  `flags` is a set of KVS_WATCH_*.  The engine may deliver
  // `credit` batches.  Throws EngineError.  A closed watch can be opened again.
  void open(const kvs_call& call, const kvs_range& range, uint64_t from_revision, uint32_t flags,
            uint32_t credit) {
    const kvs_watch_options options{sizeof options, flags, range, from_revision, credit, 0};
    const auto deliver = [](void* self, kvs_status status, const kvs_event* events, uint32_t count,
                            uint64_t revision) noexcept {
      static_cast<Watch*>(self)->on_events_(status, {events, count}, revision);
    };
    call_engine(engine_->watch_open, engine_->ctx, &call, &options, deliver, this, &raw_);
  }
  void close() {
    if (raw_ != nullptr) engine_->watch_close(raw_);
    raw_ = nullptr;
  }

  void add_credit(uint32_t batches) const { engine_->watch_credit(raw_, batches); }
  // Asks for a batch, empty if necessary, that reaches the revision that this node has applied.
  void request_progress() const { engine_->watch_progress(raw_); }

 private:
  const kvs_engine* const engine_;
  const OnEvents on_events_;
  kvs_watch* raw_ = nullptr;
};

}  // namespace kvstore::sdk
