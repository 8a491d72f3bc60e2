#include "plugin/state_store.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <thread>
#include <utility>
#include <vector>

#include "base/assert.hpp"
#include "plugin/call.hpp"
#include "plugin/open.hpp"
#include "plugin/slice.hpp"
#include "plugin/state_features.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {

struct StateHandle {
  StateHandle(const kvs_state_api* t, const kvs_host* host, const std::string& plugin)
      : table(t), contract(host, plugin, "state"), calls(host, plugin, "state") {}

  const kvs_state_api* table;
  kvs_state* state = nullptr;
  const Contract contract;
  const PluginCalls calls;
  const CallLatency open_latency{calls, "open"};
  const CallLatency write_latency{calls, "write"};
  const CallLatency sync_latency{calls, "sync"};
  const CallLatency get_many_latency{calls, "get_many"};
  const CallLatency view_get_latency{calls, "view_get"};
  const CallLatency iter_open_latency{calls, "iter_open"};
  const CallLatency iter_next_latency{calls, "iter_next"};
  const CallLatency iter_seek_latency{calls, "iter_seek"};
  const CallLatency view_open_latency{calls, "view_open"};
  const CallLatency view_applied_latency{calls, "view_applied"};
  const CallLatency restore_begin_latency{calls, "restore_begin"};
  const CallLatency restore_put_latency{calls, "restore_put"};
  const CallLatency restore_commit_latency{calls, "restore_commit"};
  const CallLatency stats_latency{calls, "stats"};
  std::function<bool()> release_view;
  kv::VersionHints* hints = nullptr;
  std::atomic<int> children{0};  // open views and restores
  std::atomic<bool> has_restore{false};
  std::atomic<bool> is_replacing{false};
  Exclusive writer;

  // [apply-thread]
  uint64_t written_bytes = 0;
  std::vector<kvs_slice> keys;  // reused by get_many()
  std::vector<kvs_kv_op> ops;   // reused by write()
};

namespace {

// Limit on retries to open a view while all views are in use. Each retry waits a millisecond.
constexpr int kViewRetriesMax = 5'000;

static_assert(int(kv::WriteOp::Kind::kPut) == KVS_KV_PUT &&
              int(kv::WriteOp::Kind::kDelete) == KVS_KV_DELETE &&
              int(kv::WriteOp::Kind::kDeleteRange) == KVS_KV_DELETE_RANGE &&
              int(kv::WriteOp::Kind::kAppendStored) == KVS_KV_APPEND_STORED);

kvs_status deliver_value(void* sink, const kvs_slice* value) noexcept {
  (*static_cast<const kv::GetSink*>(sink))(to_bytes(*value));
  return KVS_OK;
}

kvs_status deliver_found(void* sink, uint32_t i, uint32_t found, const kvs_slice* value) noexcept {
  Bytes bytes = found != 0 && value != nullptr ? to_bytes(*value) : Bytes();
  (*static_cast<const kv::GetManySink*>(sink))(i, found != 0, bytes);
  return KVS_OK;
}

kv::Head to_head(const kvs_head& head) {
  return {to_bytes(head.bytes), head.value_bytes - head.bytes.len};
}

kvs_status deliver_head(void* sink, uint32_t i, const kvs_head* head) noexcept {
  (*static_cast<const kv::GetHeadsSink*>(sink))(i, head != nullptr,
                                                head != nullptr ? to_head(*head) : kv::Head());
  return KVS_OK;
}

template <typename Get, typename Deliver, typename Sink>
Status get_keys(StateHandle* handle, Get get, uint32_t table, std::span<const Bytes> keys,
                Deliver deliver, const Sink& sink) {
  handle->keys.clear();
  for (Bytes key : keys) handle->keys.push_back(to_slice(key));
  return handle->get_many_latency.call(get, handle->state, table, handle->keys.data(),
                                       static_cast<uint32_t>(keys.size()), deliver,
                                       const_cast<Sink*>(&sink));
}

kvs_applied raw_applied(const kv::AppliedMark& mark) {
  kvs_applied applied{};
  applied.struct_size = sizeof applied;
  applied.at = {mark.term, mark.index};
  applied.meta = to_slice(mark.meta);
  return applied;
}

// The number of pairs to fetch per plugin call. It doubles during sequential reads.
struct Prefetch {
  size_t pairs_min;
  size_t pairs_max;
  uint64_t bytes_max;
};
constexpr Prefetch kScanPrefetch{16, 128, 64 << 10};
constexpr Prefetch kCursorPrefetch{2, 64, 64 << 10};  // a caller that seeks often needs few pairs

class StateView final : public kv::View {
 public:
  StateView(StateHandle* state, kvs_view* view) : state_(state), view_(view) { ++state_->children; }
  StateView(const StateView&) = delete;
  ~StateView() override {
    KVS_ASSERT(cursors_ == 0);
    state_->table->view_close(view_);
    --state_->children;
  }

  Result<kv::AppliedMark> applied() override;
  Status get(uint32_t table, Bytes key, const kv::GetSink& sink) override;
  Status scan(const kv::ScanOptions& options, const kv::ScanSink& sink) override;
  Status scan_heads(const kv::ScanOptions& options, const kv::HeadScanSink& sink) override;
  Result<std::unique_ptr<kv::Cursor>> cursor(const kv::ScanOptions& options) override;
  const kv::VersionHints* hints() const override { return state_->hints; }

 private:
  friend class StateCursor;
  Result<kvs_iter*> open_iterator(const kv::ScanOptions& options);

  StateHandle* const state_;
  kvs_view* const view_;
  int cursors_ = 0;
};

class StateCursor final : public kv::Cursor {
 public:
  StateCursor(StateView* view, kvs_iter* iter, const Prefetch& prefetch, uint64_t expected = 0)
      : view_(view), state_(view->state_), iter_(iter), prefetch_(prefetch), expected_(expected) {
    ++view_->cursors_;
  }
  StateCursor(const StateCursor&) = delete;
  ~StateCursor() override {
    state_->table->iter_close(iter_);
    --view_->cursors_;
  }

  Result<bool> next() override {
    if (++position_ < count_) return true;
    const uint64_t wanted = expected_ == 0 ? batch_pairs_ : std::min(expected_, batch_pairs_);
    uint32_t count = 0;
    CallError error;
    kvs_status status = state_->iter_next_latency.measure(
        state_->table->iter_next, iter_, pairs_.data(), static_cast<uint32_t>(wanted),
        prefetch_.bytes_max, &count, error.raw());
    if (status == KVS_E_END) return false;
    if (status != KVS_OK) return error.status(status, "state.iter_next");
    position_ = 0;
    count_ = count;
    expected_ -= std::min<uint64_t>(expected_, count);
    batch_pairs_ = std::min(batch_pairs_ * 2, prefetch_.pairs_max);
    return count_ != 0;
  }

  Bytes key() const override { return to_bytes(pairs_[position_].key); }
  Bytes value() const override { return to_bytes(pairs_[position_].value); }

  Status seek(Bytes key) override {
    position_ = count_ = 0;
    batch_pairs_ = prefetch_.pairs_min;
    kvs_slice raw = to_slice(key);
    return state_->iter_seek_latency.call(state_->table->iter_seek, iter_, &raw);
  }

 private:
  StateView* const view_;
  StateHandle* const state_;
  kvs_iter* const iter_;
  const Prefetch prefetch_;
  uint64_t expected_;  // the rest of ScanOptions::expected_pairs
  size_t batch_pairs_ = prefetch_.pairs_min;
  std::array<kvs_pair, kScanPrefetch.pairs_max> pairs_;  // the first count_ are valid
  size_t count_ = 0;
  size_t position_ = 0;
};

Result<kv::AppliedMark> StateView::applied() {
  kvs_log_id at{};
  std::string meta;
  Status status = state_->view_applied_latency.call(state_->table->view_applied, view_, &at,
                                                    append_sink, &meta);
  if (!status.ok()) return status;
  return kv::AppliedMark{at.term, at.index, std::move(meta)};
}

Status StateView::get(uint32_t table, Bytes key, const kv::GetSink& sink) {
  kvs_slice raw = to_slice(key);
  return state_->view_get_latency.call(state_->table->view_get, view_, table, &raw, deliver_value,
                                       const_cast<kv::GetSink*>(&sink));
}

Status StateView::scan(const kv::ScanOptions& options, const kv::ScanSink& sink) {
  Result<kvs_iter*> iter = open_iterator(options);
  if (!iter) return iter.status();
  StateCursor pairs(this, *iter, kScanPrefetch, options.expected_pairs);
  for (;;) {
    Result<bool> more = pairs.next();
    if (!more) return more.status();
    if (!*more || !sink(pairs.key(), pairs.value())) return Status();
  }
}

Status StateView::scan_heads(const kv::ScanOptions& options, const kv::HeadScanSink& sink) {
  if (!has_heads(state_->table) || options.keys_only) return View::scan_heads(options, sink);
  Result<kvs_iter*> opened = open_iterator(options);
  if (!opened) return opened.status();
  const std::unique_ptr<kvs_iter, void (*)(kvs_iter*)> iter(*opened, state_->table->iter_close);
  std::array<kvs_head, kScanPrefetch.pairs_max> heads;
  for (;;) {
    uint32_t count = 0;
    CallError error;
    const kvs_status status = state_->iter_next_latency.measure(
        state_->table->iter_next_heads, iter.get(), heads.data(),
        static_cast<uint32_t>(heads.size()), kScanPrefetch.bytes_max, &count, error.raw());
    if (status == KVS_E_END) return Status();
    if (status != KVS_OK || count == 0) return error.status(status, "state.iter_next_heads");
    for (const kvs_head& head : std::span(heads.data(), count)) {
      if (!sink(to_bytes(head.key), to_head(head))) return Status();
    }
  }
}

Result<std::unique_ptr<kv::Cursor>> StateView::cursor(const kv::ScanOptions& options) {
  Result<kvs_iter*> iter = open_iterator(options);
  if (!iter) return iter.status();
  return std::unique_ptr<kv::Cursor>(std::make_unique<StateCursor>(this, *iter, kCursorPrefetch));
}

Result<kvs_iter*> StateView::open_iterator(const kv::ScanOptions& options) {
  kvs_iter_options raw{};
  raw.struct_size = sizeof raw;
  raw.flags = (options.reverse ? uint32_t{KVS_ITER_REVERSE} : 0) |
              (options.keys_only ? uint32_t{KVS_ITER_KEYS_ONLY} : 0);
  raw.table = options.table;
  raw.lower = to_slice(options.lower);
  raw.upper = to_slice(options.upper);
  return state_->iter_open_latency.open<kvs_iter>(state_->contract, state_->table->iter_open, view_,
                                                  &raw);
}

}  // namespace

// ---- Restore

Restore::Restore(StateHandle* state, kvs_restore* restore)
    : state_(state), restore_(restore, {state}) {
  ++state_->children;
}

Status Restore::put(uint32_t table, std::span<const kvs_pair> pairs) {
  KVS_ASSERT(restore_ != nullptr);
  return state_->restore_put_latency.call(state_->table->restore_put, restore_.get(), table,
                                          pairs.data(), static_cast<uint32_t>(pairs.size()));
}

Status Restore::put_all(const kv::PairSource& source) {
  constexpr size_t kRunBytes = 1 << 20;
  std::vector<std::pair<std::string, std::string>> run;
  uint32_t run_table = 0;
  size_t run_bytes = 0;
  const auto flush = [&] {
    std::vector<kvs_pair> pairs;
    for (const auto& [key, value] : run) pairs.push_back({to_slice(key), to_slice(value)});
    Status status = pairs.empty() ? Status() : put(run_table, pairs);
    run.clear();
    run_bytes = 0;
    return status;
  };
  const Status status = source([&](uint32_t table, Bytes key, Bytes value) {
    Status flushed = table != run_table || run_bytes >= kRunBytes ? flush() : Status();
    run.emplace_back(key, value);
    run_table = table;
    run_bytes += key.size() + value.size();
    return flushed;
  });
  return status.ok() ? flush() : status;
}

Status Restore::commit(const kv::AppliedMark& mark) {
  KVS_ASSERT(restore_ != nullptr);
  Exclusive::Scope exclusive(state_->writer);
  kvs_applied applied = raw_applied(mark);
  Status status = state_->restore_commit_latency.call(state_->table->restore_commit,
                                                      restore_.release(), &applied);
  state_->has_restore = false;
  --state_->children;
  return status;
}

void Restore::Abort::operator()(kvs_restore* restore) const {
  state->table->restore_abort(restore);
  state->has_restore = false;
  --state->children;
}

// ---- StateStore

Result<StateStore> StateStore::open(const kvs_state_api* table, const kvs_host* host,
                                    const StorageOptions& options,
                                    const InstanceOptions& instance) {
  KVS_ASSERT(table != nullptr && host != nullptr);
  auto handle = std::make_unique<StateHandle>(table, host, instance.plugin);
  Status status = handle->open_latency.call([&](kvs_error* err) {
    return open_storage(&handle->table, host, options, instance.checked, handle->contract,
                        &handle->state, err);
  });
  if (!status.ok()) return status;
  StateStore store;
  store.handle_.reset(handle.release());
  return store;
}

void StateStore::Close::operator()(StateHandle* handle) const {
  KVS_ASSERT(handle->children == 0 && !handle->writer.busy());
  handle->table->close(handle->state);
  delete handle;
}

Status StateStore::get_many(uint32_t table, std::span<const Bytes> keys,
                            const kv::GetManySink& sink) {
  KVS_ASSERT(is_open());
  return get_keys(handle_.get(), handle_->table->get_many, table, keys, deliver_found, sink);
}

bool StateStore::shares_values() const {
  return has_heads(handle_->table);
}

Status StateStore::get_heads(uint32_t table, std::span<const Bytes> keys,
                             const kv::GetHeadsSink& sink) {
  KVS_ASSERT(is_open());
  if (!shares_values()) return Store::get_heads(table, keys, sink);
  return get_keys(handle_.get(), handle_->table->get_heads, table, keys, deliver_head, sink);
}

Status StateStore::write(std::span<const kv::WriteOp> ops, const kv::AppliedMark& mark) {
  KVS_ASSERT(is_open());
  Exclusive::Scope exclusive(handle_->writer);
  handle_->ops.clear();
  for (const kv::WriteOp& op : ops) {
    handle_->ops.push_back(
        {static_cast<uint32_t>(op.kind), op.table, to_slice(op.key), to_slice(op.value)});
    handle_->written_bytes += op.key.size() + op.value.size();
  }
  kvs_applied applied = raw_applied(mark);
  kvs_kv_batch batch{};
  batch.struct_size = sizeof batch;
  batch.ops = handle_->ops.data();
  batch.op_count = ops.size();
  batch.applied = &applied;
  return handle_->write_latency.call(handle_->table->write, handle_->state, &batch);
}

uint64_t StateStore::take_written_bytes() {
  return std::exchange(handle_->written_bytes, 0);
}

Result<kvs_log_id> StateStore::sync() {
  KVS_ASSERT(is_open());
  kvs_log_id durable{};
  Status status = handle_->sync_latency.call(handle_->table->sync, handle_->state, &durable);
  if (!status.ok()) return status;
  return durable;
}

Result<std::unique_ptr<kv::View>> StateStore::open_view() {
  KVS_ASSERT(is_open());
  for (int retries = 0;; ++retries) {
    const Result<kvs_view*> view = handle_->view_open_latency.open<kvs_view>(
        handle_->contract, handle_->table->view_open, handle_->state);
    if (view) return std::unique_ptr<kv::View>(std::make_unique<StateView>(handle_.get(), *view));
    const bool may_retry =
        view.status().code() == Code::kBusy && retries < kViewRetriesMax && handle_->release_view;
    if (!may_retry || !handle_->release_view()) return view.status();
  }
}

void StateStore::set_release_view(std::function<bool()> release) {
  handle_->release_view = std::move(release);
}

void StateStore::set_hints(kv::VersionHints* hints) {
  handle_->hints = hints;
}

kv::VersionHints* StateStore::hints() {
  return handle_->hints;
}

Result<Restore> StateStore::restore() {
  KVS_ASSERT(is_open());
  if (handle_->has_restore.exchange(true))
    return Status(Code::kBusy, "another state is being staged");
  const Result<kvs_restore*> restore = handle_->restore_begin_latency.open<kvs_restore>(
      handle_->contract, handle_->table->restore_begin, handle_->state);
  if (restore) return Restore(handle_.get(), *restore);
  handle_->has_restore = false;
  return restore.status();
}

Status StateStore::replace_all(const kv::PairSource& pairs, const kv::AppliedMark& mark) {
  handle_->is_replacing = true;
  Result<Restore> staged = restore();
  while (staged.status().code() == Code::kBusy) {
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    staged = restore();
  }
  Status status = staged ? staged->put_all(pairs) : staged.status();
  if (status.ok()) status = staged->commit(mark);
  handle_->is_replacing = false;
  return status;
}

bool StateStore::is_replacing() const {
  return handle_->is_replacing;
}

void StateStore::upgrade() {
  KVS_ASSERT(is_open());
  upgrade_format(handle_->table, handle_->state);
}

Status StateStore::scrub() const {
  KVS_ASSERT(is_open());
  return scrub_with(handle_->table->get_extension(handle_->state, KVS_SCRUB_ID), "state.scrub");
}

Status StateStore::check_files() const {
  KVS_ASSERT(is_open());
  return check_files_with(handle_->table->get_extension(handle_->state, KVS_SCRUB_ID), "state");
}

uint64_t StateStore::disk_bytes_needed() const {
  KVS_ASSERT(is_open());
  return needed_bytes_of(handle_->table->get_extension(handle_->state, KVS_DISK_SPACE_ID));
}

Result<std::string> StateStore::stats() const {
  KVS_ASSERT(is_open());
  return handle_->stats_latency.text(handle_->table->stats, handle_->state);
}

}  // namespace kvstore::plugin
