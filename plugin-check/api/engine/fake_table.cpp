// The function table of FakeEngine.
#include <algorithm>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include "api/engine/fake_engine.hpp"
#include "api/engine/memory_machine.hpp"
#include "api/engine/poison.hpp"
#include "kv/commands/fingerprint.hpp"
#include "kv/commands/txn_tree.hpp"
#include "kv/read/reader.hpp"
#include "plugin/status.hpp"
#include "runtime/engine/engine_convert.hpp"

namespace kvstore::check {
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

// Describes a call for the interceptor.
DataCall describe(const kvs_call& call) {
  DataCall out;
  out.request_id = sdk::view(call.request_id);
  out.principal = sdk::view(call.principal);
  out.remote_address = sdk::view(call.remote_address);
  return out;
}

DataCall describe(const kvs_call& call, const kv::Txn& txn) {
  DataCall out = describe(call);
  kv::for_each_op(txn, [&](const kv::Op& op) { out.writes |= kv::traits_of(op.kind).writes; });
  return out;
}

Scripted failure(kvs_status status, uint32_t committed = KVS_COMMITTED_NO) {
  Scripted answer;
  answer.status = status;
  answer.committed = committed;
  return answer;
}

void complete(Scripted answer, kvs_done done, void* user) {
  kvs_result result = result_of(answer);
  done(user, &result);
  poison(&result);
  poison({&answer.message, &answer.json, &answer.leader_name, &answer.leader_api_address});
}

// Passes a copy of the item to the sink, and then overwrites the copy.
kvs_status lend(const kv::ItemView& item, kvs_item_sink sink, void* sctx) {
  std::string key(item.key), value(item.value);
  kvs_item out = runtime::item_to_abi(item);
  out.key = sdk::slice(key);
  out.value = sdk::slice(value);
  const kvs_status status = sink(sctx, &out);
  poison(&out);
  poison({&key, &value});
  return status;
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
  poison(&result);
  for (kv::OpResult& op : applied.ops) {
    for (kv::Item& item : op.items) poison({&item.key, &item.value});
  }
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
  // For the functions that may block on the disk.
  template <typename Object>
  static Object* blocking(void* handle, const char* function) {
    auto* self = object<Object>(handle);
    self->engine->may_block(function);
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
    {
      std::lock_guard lock(e.mutex_);
      ++e.txn_calls_;
      e.last_call_ = *c;
      e.last_request_id_ = sdk::view(c->request_id);
    }
    if (e.drained_) return closed(err);
    Result<kv::Txn> made = make_txn(*t, e.remembers_ ? sdk::view(c->request_id) : Bytes());
    Scripted answer;
    const bool scripted = e.take_script(&answer) || (made && e.ask(describe(*c, *made), &answer));
    if (answer.at_once != KVS_OK) return sdk::fail(err, answer.at_once, answer.message);
    if (!made) return plugin::fill_error(err, made.status());
    const bool by_store = !scripted || answer.by_store || answer.replayed != 0;
    return e.later({[&e, command = std::move(*made), answer, by_store, done, user] {
                      if (by_store) return complete(apply(e, command), answer, done, user);
                      if (answer.lost) apply(e, command);
                      complete(answer, done, user);
                    },
                    [done, user] {
                      complete(failure(KVS_E_INDETERMINATE, KVS_COMMITTED_UNKNOWN), done, user);
                    }},
                   c, err);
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
    DataCall call = describe(*c);
    call.consistency = o->consistency;
    Scripted answer;
    if (!e.take_script(&answer)) e.ask(call, &answer);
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
    const auto end = [&e, done, user](const Scripted& a) {
      kvs_result result = result_of(a);
      done(user, &result, a.status == KVS_OK ? make_reader(e) : nullptr);
      poison(&result);
    };
    return e.later({[end, answer] { end(answer); }, [end] { end(failure(KVS_E_CANCELLED)); }}, c,
                   err);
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
    auto* r = blocking<Reader>(handle, "get");
    if (const kvs_status refusal = r->engine->read_refusal_.exchange(KVS_OK); refusal != KVS_OK) {
      return sdk::fail(err, refusal, "the read failed");
    }
    kvs_status sunk = KVS_OK;
    const Status status =
        kv::read_item(*r->view, 0, sdk::view(*key), [&](const kv::ItemView& item) {
          sunk = lend(item, sink, sctx);
          return true;
        });
    return status.ok() ? sunk : plugin::fill_error(err, status);
  }

  static kvs_status scan(kvs_reader* handle, const kvs_range* range, uint32_t flags, uint64_t limit,
                         uint64_t bytes_max, kvs_item_sink sink, void* sctx, kvs_slice_sink cursor,
                         kvs_error* err) noexcept {
    auto* r = blocking<Reader>(handle, "scan");
    if (const kvs_status refusal = r->engine->read_refusal_.exchange(KVS_OK); refusal != KVS_OK) {
      return sdk::fail(err, refusal, "the read failed");
    }
    if (is_too_old(r)) return sdk::fail(err, KVS_E_CANCELLED, "the read took too long");
    if (r->engine->endless_) {
      const kvs_slice same = (flags & KVS_OP_REVERSE) != 0 ? range->end : range->key;
      return cursor(sctx, &same);
    }
    const Result<kv::Range> bounds = runtime::range_from_abi(*range);
    if (!bounds) return plugin::fill_error(err, bounds.status());
    kvs_status sunk = KVS_OK;
    std::string after_younger;  // the cursor, if the scan stops at a newer key
    const auto deliver = [&](const kv::ItemView& item) {
      if (item.key.front() == r->engine->younger_) {
        after_younger = item.key;
        if ((flags & KVS_OP_REVERSE) == 0) after_younger.push_back('\0');
        return false;
      }
      sunk = lend(item, sink, sctx);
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
    auto* r = blocking<Reader>(handle, "value_read");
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
    const kvs_status status = e.later(
        {[end, answer] { end(answer); }, [end] { end(failure(KVS_E_CANCELLED)); }}, nullptr, err);
    if (status != KVS_OK) u->writing = false;
    return status;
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
    // A timer sends this verb. It must not appear among the calls that requests cause.
    if (std::string_view(verb) == "stats.put")
      return sdk::fail(err, KVS_E_UNSUPPORTED, "no other members");
    Scripted answer;
    answer.status = KVS_E_UNSUPPORTED;
    {
      std::lock_guard lock(e.mutex_);
      e.control_calls_.push_back({verb, std::string(sdk::view(*json))});
      // Ignore the plugin's own lookups of the node's name.
      if (c != nullptr && std::string_view(verb) != "cluster.status") e.last_call_ = *c;
      const auto found = e.controls_.find(verb);
      if (found != e.controls_.end()) answer = found->second;
    }
    if (answer.at_once != KVS_OK) return sdk::fail(err, answer.at_once, answer.message);
    return e.later(
        {[answer, done, user] { complete(answer, done, user); },
         [done, user] { complete(failure(KVS_E_CANCELLED), done, user); }, answer.at_any_time},
        c, err);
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
    auto* b = blocking<Blob>(handle, "blob_read");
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

kvs_engine FakeEngine::make_table() {
  using T = FakeTable;
  return {sizeof(kvs_engine),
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
          FakeWatches::watch_progress,
          /*history=*/nullptr};  // a plugin must expect a host without it
}

}  // namespace kvstore::check
