#include "fake_engine.hpp"

#include <algorithm>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include "kv/commands/fingerprint.hpp"
#include "kv/read/reader.hpp"
#include "memory_machine.hpp"
#include "plugin/status.hpp"
#include "runtime/engine_convert.hpp"

namespace kvstore::conformance {
namespace {

namespace runtime = node::runtime;

constexpr uint64_t kTerm = 7;
constexpr runtime::EngineLimits kLimits;

// The objects behind the handles.  The structs that the ABI names are defined by the real engine.
struct Blob {
  FakeEngine* engine;
  size_t at = 0;
};

struct Reader {
  FakeEngine* engine;
  std::unique_ptr<kv::View> view;
  uint64_t reads = 0;
};

struct Upload {
  FakeEngine* engine;
  uint64_t id;
  uint64_t total;
  uint64_t bytes = 0;
  uint32_t parts = 0;
  kv::ContentHash content{};
  bool writing = false;
};

Result<kv::Txn> make_txn(const kvs_txn& from, Bytes request_id) {
  std::vector<kv::Fingerprint> contents;
  Result<kv::Txn> txn = runtime::txn_from_abi(from, kLimits, [&](kvs_upload* handle, kv::Op* op) {
    const auto* upload = reinterpret_cast<const Upload*>(handle);
    op->upload_id = upload->id;
    op->upload_bytes = upload->bytes;
    contents.push_back(upload->content.sum());
    return Status();
  });
  if (!txn) return txn;
  if (!request_id.empty()) {
    txn->request = kv::RequestId{"", std::string(request_id), kv::fingerprint_of(*txn, contents)};
  }
  return txn;
}

kvs_result result_of(const Scripted& answer) {
  kvs_result result{};
  result.struct_size = sizeof result;
  result.status = answer.status;
  result.at = {kTerm, 100};
  result.committed = answer.committed;
  result.message = sdk::slice(answer.message);
  result.json = sdk::slice(answer.json);
  result.leader_name = sdk::slice(answer.leader_name);
  result.leader_api_address = sdk::slice(answer.leader_api_address);
  return result;
}

void complete(const Scripted& answer, kvs_done done, void* user) {
  const kvs_result result = result_of(answer);
  done(user, &result);
}

// Completes a transaction with the state machine's result, as modified by the script.
void complete(kv::CommandResult applied, const Scripted& answer, kvs_done done, void* user) {
  if (answer.without_items) {
    for (kv::OpResult& op : applied.ops) op.items.clear();
  }
  const runtime::ResultArrays arrays(applied);
  kvs_result result = result_of(answer);
  result.status = plugin::to_abi(applied.code);
  result.message = sdk::slice(applied.message);
  result.json = sdk::slice(reason_json(applied.reason));
  result.committed = applied.code == Code::kOk ? KVS_COMMITTED_YES : KVS_COMMITTED_NO;
  result.revision = applied.revision;
  result.succeeded = applied.succeeded ? 1 : 0;
  result.replayed = answer.replayed;
  if (applied.replayed) result.replayed = applied.shortened ? KVS_REPLAYED_SHORTENED : KVS_REPLAYED;
  result.ops = arrays.ops();
  result.op_count = arrays.count();
  done(user, &result);
}

}  // namespace

// Implements the engine's function table.
struct FakeTable {
  static FakeEngine& engine(void* ctx) {
    auto& e = *static_cast<FakeEngine*>(ctx);
    e.called();
    return e;
  }
  template <typename Object>
  static Object* object(void* handle) {
    auto* self = static_cast<Object*>(handle);
    self->engine->called();
    return self;
  }
  static kvs_status closed(kvs_error* err) {
    return sdk::fail(err, KVS_E_CLOSED, "the engine is drained");
  }

  static kv::CommandResult apply(FakeEngine& e, const kv::Txn& txn) {
    kv::CommandResult result = e.machine_->apply(txn);
    std::lock_guard lock(e.mutex_);
    if (txn.request) e.requests_.emplace(txn.request->id, kv::encode_txn(txn));
    return result;
  }

  static kvs_status txn(void* ctx, const kvs_call* c, const kvs_txn* t, kvs_done done, void* user,
                        kvs_error* err) noexcept {
    FakeEngine& e = engine(ctx);
    ++e.txn_calls_;
    if (e.drained_) return closed(err);
    Scripted answer;
    const bool scripted = e.take_script(&answer);
    if (answer.at_once != KVS_OK) return sdk::fail(err, answer.at_once, answer.message);
    {
      std::lock_guard lock(e.mutex_);
      e.last_call_ = *c;
      e.last_request_id_ = sdk::view(c->request_id);
    }
    Result<kv::Txn> made = make_txn(*t, e.remembers_ ? sdk::view(c->request_id) : Bytes());
    if (!made) return plugin::fill_error(err, made.status());
    const bool by_store = !scripted || answer.by_store || answer.replayed != 0;
    e.later({[&e, command = std::move(*made), answer, by_store, done, user] {
               if (by_store) return complete(apply(e, command), answer, done, user);
               if (answer.lost) apply(e, command);
               complete(answer, done, user);
             },
             [done, user] {
               Scripted cancelled;
               cancelled.status = KVS_E_INDETERMINATE;
               cancelled.committed = KVS_COMMITTED_UNKNOWN;
               complete(cancelled, done, user);
             }},
            c);
    return KVS_OK;
  }

  // A reader sees the newest revision, whichever was requested.
  static kvs_reader* make_reader(FakeEngine& e) {
    ++e.open_readers_;
    ++e.readers_opened_;
    return reinterpret_cast<kvs_reader*>(new Reader{&e, e.machine_->open_view()});
  }

  static bool is_too_old(Reader* r) {
    const uint64_t allowed = r->engine->reads_per_reader_;
    return allowed != 0 && ++r->reads > allowed;
  }

  static kvs_status read_open(void* ctx, const kvs_call* c, const kvs_read_options* o,
                              kvs_read_done done, void* user, kvs_reader** now,
                              kvs_error* err) noexcept {
    FakeEngine& e = engine(ctx);
    ++e.read_calls_;
    if (e.drained_) return closed(err);
    Scripted answer;
    e.take_script(&answer);
    if (answer.at_once != KVS_OK) return sdk::fail(err, answer.at_once, answer.message);
    *now = nullptr;
    {
      std::lock_guard lock(e.mutex_);
      e.last_call_ = *c;
      e.last_revision_ = o->revision;
    }
    if (e.readers_ready_ || (e.stale_readers_ready_ && o->consistency == KVS_READ_STALE)) {
      *now = make_reader(e);
      return KVS_OK;
    }
    e.later({[&e, answer, done, user] {
               const kvs_result result = result_of(answer);
               done(user, &result, answer.status == KVS_OK ? make_reader(e) : nullptr);
             },
             [done, user] {
               Scripted cancelled;
               cancelled.status = KVS_E_CANCELLED;
               const kvs_result result = result_of(cancelled);
               done(user, &result, nullptr);
             }},
            c);
    return KVS_OK;
  }

  static kvs_status read_revision(kvs_reader* handle, uint64_t* revision, kvs_error* err) noexcept {
    auto* r = object<Reader>(handle);
    const kvs_status refusal = r->engine->view_refusal_;
    if (refusal != KVS_OK) return sdk::fail(err, refusal, "no view of the state");
    *revision = kv::read_revision(*r->view).value();
    return KVS_OK;
  }

  static kvs_status get(kvs_reader* handle, const kvs_slice* key, kvs_item_sink sink, void* sctx,
                        kvs_error* err) noexcept {
    auto* r = object<Reader>(handle);
    kvs_status sunk = KVS_OK;
    const Status status =
        kv::read_item(*r->view, 0, sdk::view(*key), [&](const kv::ItemView& item) {
          const kvs_item out = runtime::item_to_abi(item);
          sunk = sink(sctx, &out);
          return true;
        });
    return status.ok() ? sunk : plugin::fill_error(err, status);
  }

  static kvs_status scan(kvs_reader* handle, const kvs_range* range, uint32_t flags, uint64_t limit,
                         uint64_t bytes_max, kvs_item_sink sink, void* sctx, kvs_slice_sink cursor,
                         kvs_error* err) noexcept {
    auto* r = object<Reader>(handle);
    if (is_too_old(r)) return sdk::fail(err, KVS_E_CANCELLED, "the read took too long");
    if (r->engine->endless_) {
      const kvs_slice same = (flags & KVS_OP_REVERSE) != 0 ? range->end : range->key;
      return cursor(sctx, &same);
    }
    const Result<kv::Range> bounds = runtime::range_from_abi(*range, kLimits);
    if (!bounds) return plugin::fill_error(err, bounds.status());
    kvs_status sunk = KVS_OK;
    std::string after_younger;  // the cursor, if the scan stops at a newer key
    const auto deliver = [&](const kv::ItemView& item) {
      if (item.key.front() == r->engine->younger_) {
        after_younger = item.key;
        if ((flags & KVS_OP_REVERSE) == 0) after_younger.push_back('\0');
        return false;
      }
      const kvs_item out = runtime::item_to_abi(item);
      sunk = sink(sctx, &out);
      return sunk == KVS_OK;
    };
    const auto page = kv::scan_items(*r->view, 0, *bounds, flags, limit, bytes_max, deliver);
    if (!page) return plugin::fill_error(err, page.status());
    const kvs_slice next = sdk::slice(after_younger.empty() ? page->cursor : after_younger);
    return sunk == KVS_OK && next.len != 0 && cursor != nullptr ? cursor(sctx, &next) : sunk;
  }

  static kvs_status count(kvs_reader* r, const kvs_range* range, uint64_t* out,
                          kvs_error* err) noexcept {
    const auto add = [](void* sum, const kvs_item*) noexcept -> kvs_status {
      ++*static_cast<uint64_t*>(sum);
      return KVS_OK;
    };
    *out = 0;
    return scan(r, range, KVS_OP_KEYS_ONLY, 0, UINT64_MAX, add, out, nullptr, err);
  }

  static kvs_status value_read(kvs_reader* handle, const kvs_slice* key, uint64_t offset,
                               uint64_t bytes, kvs_slice_sink sink, void* sctx,
                               kvs_error* err) noexcept {
    auto* r = object<Reader>(handle);
    if (is_too_old(r)) return sdk::fail(err, KVS_E_CANCELLED, "the read took too long");
    kvs_status sunk = KVS_OK;
    const Status status =
        kv::read_value(*r->view, 0, sdk::view(*key), offset, bytes, [&](Bytes piece) {
          const kvs_slice out = sdk::slice(piece);
          if (sunk == KVS_OK) sunk = sink(sctx, &out);
        });
    return status.ok() ? sunk : plugin::fill_error(err, status);
  }

  static void read_close(kvs_reader* handle) noexcept {
    auto* r = object<Reader>(handle);
    --r->engine->open_readers_;
    delete r;
  }

  static kvs_status upload_open(void* ctx, const kvs_call*, uint64_t total, kvs_upload** out,
                                kvs_error*) noexcept {
    FakeEngine& e = engine(ctx);
    ++e.upload_calls_;
    ++e.open_uploads_;
    e.last_upload_total_ = total;
    *out = reinterpret_cast<kvs_upload*>(new Upload{&e, ++e.last_upload_id_, total});
    return KVS_OK;
  }

  static kvs_status upload_write(kvs_upload* handle, const kvs_slice* chunk, kvs_done done,
                                 void* user, kvs_error* err) noexcept {
    auto* u = object<Upload>(handle);
    FakeEngine& e = *u->engine;
    Scripted answer;
    e.take_script(&answer);
    if (answer.at_once != KVS_OK) return sdk::fail(err, answer.at_once, answer.message);
    if (chunk->len == 0 || chunk->len > kv::kPartBytes) e.violation("a chunk's size");
    if (u->writing) e.violation("a chunk before the last one was done");
    if (u->bytes % kv::kPartBytes != 0) e.violation("a chunk after a short one");
    u->writing = true;
    u->bytes += chunk->len;
    u->content.add(sdk::view(*chunk));
    e.machine_->apply(kv::UploadPart{u->id, u->parts++, std::string(sdk::view(*chunk))});
    e.upload_bytes_ += chunk->len;
    if (u->total != 0 && u->bytes > u->total) e.violation("more than was announced");
    const auto end = [u, done, user](const Scripted& a) {
      u->writing = false;
      complete(a, done, user);
    };
    e.later({[end, answer] { end(answer); },
             [end] {
               Scripted cancelled;
               cancelled.status = KVS_E_CANCELLED;
               end(cancelled);
             }},
            nullptr);
    return KVS_OK;
  }

  static void upload_close(kvs_upload* handle) noexcept {
    auto* u = object<Upload>(handle);
    if (u->writing) u->engine->violation("an upload closed while it is written");
    --u->engine->open_uploads_;
    delete u;
  }

  static kvs_status watch_open(void* ctx, const kvs_call* c, const kvs_watch_options* o,
                               kvs_watch_fn fn, void* user, kvs_watch** out,
                               kvs_error* err) noexcept {
    FakeEngine& e = engine(ctx);
    if (e.drained_) return closed(err);
    return e.watches.watch_open(*c, *o, fn, user, out, err);
  }

  static kvs_status control(void* ctx, const kvs_call* c, const char* verb, const kvs_slice* json,
                            kvs_done done, void* user, kvs_error* err) noexcept {
    FakeEngine& e = engine(ctx);
    if (e.drained_) return closed(err);
    Scripted answer;
    answer.status = KVS_E_UNSUPPORTED;
    {
      std::lock_guard lock(e.mutex_);
      e.control_calls_.push_back({verb, std::string(sdk::view(*json))});
      // Ignore the plugin's own lookups of the node's name.
      if (std::string_view(verb) != "cluster.status") e.last_call_ = *c;
      const auto found = e.controls_.find(verb);
      if (found != e.controls_.end()) answer = found->second;
    }
    if (answer.at_once != KVS_OK) return sdk::fail(err, answer.at_once, answer.message);
    e.later({[answer, done, user] { complete(answer, done, user); },
             [done, user] {
               Scripted cancelled;
               cancelled.status = KVS_E_CANCELLED;
               complete(cancelled, done, user);
             },
             answer.at_any_time},
            c);
    return KVS_OK;
  }

  static kvs_status blob_open(void* ctx, const kvs_call*, const char* what, kvs_blob** out,
                              kvs_error* err) noexcept {
    FakeEngine& e = engine(ctx);
    if (e.drained_) return closed(err);
    if (std::string_view(what) != "snapshot") e.violation("a blob of another name");
    const kvs_status refusal = e.snapshot_refusal_.exchange(KVS_OK);
    if (refusal != KVS_OK) return sdk::fail(err, refusal, "no snapshot now");
    ++e.open_blobs_;
    *out = reinterpret_cast<kvs_blob*>(new Blob{&e});
    return KVS_OK;
  }
  static kvs_status blob_read(kvs_blob* handle, uint64_t bytes_max, kvs_slice_sink sink, void* sctx,
                              kvs_error* err) noexcept {
    auto* b = object<Blob>(handle);
    FakeEngine& e = *b->engine;
    std::string piece;
    kvs_status end = KVS_OK;
    {
      std::lock_guard lock(e.mutex_);
      if (b->at == e.snapshot_.size()) end = e.snapshot_end_;
      piece = e.snapshot_.substr(b->at, std::min(bytes_max, e.snapshot_piece_));
    }
    if (end != KVS_OK) return sdk::fail(err, end, "the snapshot ends");
    b->at += piece.size();
    const kvs_slice slice = sdk::slice(piece);
    return sink(sctx, &slice);
  }
  static void blob_close(kvs_blob* handle) noexcept {
    auto* b = object<Blob>(handle);
    --b->engine->open_blobs_;
    delete b;
  }

  static kvs_status metrics(void* ctx, const kvs_call*, kvs_slice_sink text, void* sctx,
                            kvs_error*) noexcept {
    engine(ctx);
    for (const std::string_view line : {"# TYPE fake_total counter\n", "fake_total 1\n"}) {
      const kvs_slice slice = sdk::slice(line);
      const kvs_status status = text(sctx, &slice);
      if (status != KVS_OK) return status;
    }
    return KVS_OK;
  }
  static const void* get_extension(void*, const char*) noexcept { return nullptr; }

  static void calls_end(void* ctx) noexcept {
    auto& e = *static_cast<FakeEngine*>(ctx);
    e.called();
    std::lock_guard lock(e.mutex_);
    for (FakeEngine::Waiting& waiting : e.queue_) waiting.more = false;
    e.wake_.notify_all();
  }
};

FakeEngine::FakeEngine() : machine_(std::make_unique<MemoryMachine>()) {
  using T = FakeTable;
  table_ = {sizeof table_,
            0,
            this,
            T::txn,
            T::read_open,
            T::read_revision,
            T::get,
            T::scan,
            T::value_read,
            T::read_close,
            T::upload_open,
            T::upload_write,
            T::upload_close,
            T::watch_open,
            FakeWatches::watch_credit,
            FakeWatches::watch_close,
            T::control,
            T::blob_open,
            T::blob_read,
            T::blob_close,
            T::metrics,
            T::get_extension,
            T::calls_end,
            T::count,
            FakeWatches::watch_progress};
  Scripted status;
  status.json = R"({"cluster_id":"cluster-x","node":{"node_id":"node-x"},"term":7})";
  controls_["cluster.status"] = status;
  thread_ = std::thread([this] { run(); });
}

FakeEngine::~FakeEngine() {
  {
    std::lock_guard lock(mutex_);
    stop_ = true;
  }
  wake_.notify_all();
  thread_.join();
}

void FakeEngine::run() {
  std::unique_lock lock(mutex_);
  while (true) {
    auto found = queue_.end();
    wake_.wait(lock, [&] {
      found = std::find_if(queue_.begin(), queue_.end(),
                           [&](const Waiting& w) { return !w.more && (!held_ || w.at_any_time); });
      return stop_ || found != queue_.end();
    });
    if (stop_) return;
    Waiting next = std::move(*found);
    queue_.erase(found);
    lock.unlock();
    next.complete();
    next = {};
    lock.lock();
  }
}

void FakeEngine::later(Waiting waiting, const kvs_call* call) {
  waiting.more = call != nullptr && (call->flags & KVS_CALL_MORE) != 0;
  std::lock_guard lock(mutex_);
  if (drained_) {  // accepted a moment before the drain
    waiting.complete = waiting.cancel;
    held_ = false;
  }
  queue_.push_back(std::move(waiting));
  wake_.notify_all();
}

void FakeEngine::hold() {
  std::lock_guard lock(mutex_);
  held_ = true;
}

void FakeEngine::release() {
  std::lock_guard lock(mutex_);
  held_ = false;
  wake_.notify_all();
}

void FakeEngine::drain() {
  std::deque<Waiting> waiting;
  {
    std::lock_guard lock(mutex_);
    drained_ = true;
    waiting.swap(queue_);
  }
  for (Waiting& w : waiting) w.cancel();
  watches.cancel_all();
}

size_t FakeEngine::held() const {
  std::lock_guard lock(mutex_);
  return queue_.size();
}

void FakeEngine::script(Scripted answer) {
  std::lock_guard lock(mutex_);
  scripts_.push_back(std::move(answer));
}

bool FakeEngine::take_script(Scripted* answer) {
  std::lock_guard lock(mutex_);
  if (scripts_.empty()) return false;
  *answer = std::move(scripts_.front());
  scripts_.pop_front();
  return true;
}

void FakeEngine::set_control(const std::string& verb, Scripted answer) {
  std::lock_guard lock(mutex_);
  controls_[verb] = std::move(answer);
}

void FakeEngine::put(const std::string& key, std::string value) {
  kv::Op op;
  op.range.key = key;
  if (value.size() <= kv::kPartBytes) {
    op.value = std::move(value);
  } else {
    op.upload_id = ++last_upload_id_;
    op.upload_bytes = value.size();
    for (uint32_t part = 0; part * kv::kPartBytes < value.size(); ++part) {
      machine_->apply(
          kv::UploadPart{op.upload_id, part, value.substr(part * kv::kPartBytes, kv::kPartBytes)});
    }
  }
  const kv::CommandResult result = machine_->apply(kv::Txn{{}, {op}, {}});
  KVS_ASSERT(result.succeeded);
}

void FakeEngine::grant_lease(uint64_t id) {
  machine_->apply(kv::LeaseGrant{id, kv::kTtlMsMax});
}

bool FakeEngine::has(const std::string& key) const {
  return kv::read_item(*machine_->open_view(), 0, key, [](const auto&) { return true; }).ok();
}

std::string FakeEngine::value_of(const std::string& key) const {
  std::string value;
  const Status status = kv::read_value(*machine_->open_view(), 0, key, 0, UINT64_MAX,
                                       [&](Bytes piece) { value.append(piece); });
  KVS_ASSERT(status.ok() || status.code() == Code::kNotFound);
  return value;
}

std::map<std::string, std::string> FakeEngine::remembered_requests() const {
  std::lock_guard lock(mutex_);
  return requests_;
}

std::vector<FakeEngine::ControlCall> FakeEngine::control_calls() const {
  std::lock_guard lock(mutex_);
  return control_calls_;
}

kvs_call FakeEngine::last_call() const {
  std::lock_guard lock(mutex_);
  kvs_call call = last_call_;
  call.flags &= ~uint32_t{KVS_CALL_MORE};  // a batching hint, not part of the request
  return call;
}

void FakeEngine::called() {
  if (forbidden_) violation("a call after stop()");
}

void FakeEngine::violation(const std::string& what) {
  std::lock_guard lock(mutex_);
  violations_.append(what).append("; ");
}

std::string FakeEngine::violations() const {
  std::lock_guard lock(mutex_);
  return violations_;
}

}  // namespace kvstore::conformance
