// The part of the API proxy that checks the plugin's calls to the engine.
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "plugin/checked_api_parts.hpp"
#include "plugin/extensible.hpp"

namespace kvstore::plugin::checked_api {
namespace {

constexpr size_t kRequestIdBytesMax = 128;
// Far above the engine's limit, so that only a cycle reaches it.
constexpr uint32_t kCycleDepth = 1000;

CheckedApi& api_of(void* ctx) {
  return *static_cast<CheckedApi*>(ctx);
}
const kvs_engine& host_of(const CheckedApi& api) {
  return *api.host_engine;
}

std::string call_violation(const CheckedApi& api, const kvs_call* call) {
  if (!api.running) return "called before start() or after stop()";
  if (call == nullptr) return "";  // the engine decides whether the plugin may ask for itself
  if (!has_size(call)) return "with a kvs_call whose struct_size is not set";
  const kvs_call c = full_copy(call);
  for (const kvs_slice* s :
       {&c.request_id, &c.principal, &c.credential, &c.remote_address, &c.keyspace}) {
    if (!valid_slice(s)) return "with a kvs_call that has a NULL slice";
  }
  return c.request_id.len > kRequestIdBytesMax ? "with a request_id above 128 bytes" : "";
}

std::string range_violation(const kvs_range& r) {
  return valid_slice(&r.key) && valid_slice(&r.end) ? "" : "with a range that has a NULL slice";
}

// ---- completions

// Unregisters a completed call. Asserts that it completes once, and not during its submission.
std::unique_ptr<Pending> take_completed(void* user, const kvs_result* r) {
  KVS_ASSERT(user != t_submitting && r != nullptr);
  KVS_ASSERT(pending_calls().remove(user));
  std::unique_ptr<Pending> call(static_cast<Pending*>(user));
  --call->api->pending;
  return call;
}

// Forgets a call that will not complete.
void cancel_pending(Pending* call) {
  KVS_ASSERT(pending_calls().remove(call));
  --call->api->pending;
  delete call;
}

void complete(void* user, const kvs_result* r) noexcept {
  std::unique_ptr<Pending> call = take_completed(user, r);
  call->done(call->user, r);
}

// Registers a pending call and runs fn(pending). Unregisters the call if it is not accepted.
template <typename Fn>
kvs_status submit(CheckedApi& api, Pending made, Fn fn) {
  Pending* call = pending_calls().add(new Pending(made));
  ++api.pending;
  const Pending* outer = t_submitting;
  t_submitting = call;
  kvs_status status = fn(call);
  t_submitting = outer;
  KVS_ASSERT(known_status(status));
  if (status != KVS_OK) cancel_pending(call);
  return status;
}

// ---- transactions

std::string txn_violation(const CheckedApi& api, const kvs_txn* t, uint32_t depth);

std::string ops_violation(const CheckedApi& api, const kvs_op* ops, uint32_t count,
                          uint32_t depth) {
  if (count > 0 && ops == nullptr) return "with operations that are NULL";
  for (uint32_t i = 0; i < count; ++i) {
    if (std::string violation = range_violation(ops[i].range); !violation.empty()) return violation;
    if (!valid_slice(&ops[i].value)) return "with a value that is NULL";
    if (ops[i].upload != nullptr && !api.uploads.has(ops[i].upload)) {
      return "with an upload that is not open";
    }
    if (ops[i].kind != KVS_OP_TXN) continue;
    if (std::string violation = txn_violation(api, ops[i].txn, depth + 1); !violation.empty())
      return violation;
  }
  return "";
}

std::string txn_violation(const CheckedApi& api, const kvs_txn* given, uint32_t depth) {
  if (depth == kCycleDepth) return "with a transaction that contains itself";
  if (!has_size(given)) return "without a kvs_txn whose struct_size is set";
  const kvs_txn t = full_copy(given);
  if (t.compare_count > 0 && t.compares == nullptr) return "with compares that are NULL";
  for (uint32_t i = 0; i < t.compare_count; ++i) {
    if (std::string violation = range_violation(t.compares[i].range); !violation.empty())
      return violation;
    if (!valid_slice(&t.compares[i].value)) return "with a compare whose value is NULL";
  }
  std::string violation = ops_violation(api, t.then_ops, t.then_count, depth);
  return violation.empty() ? ops_violation(api, t.else_ops, t.else_count, depth) : violation;
}

// A copy of a transaction with the upload handles unwrapped.
struct HostTxn {
  explicit HostTxn(const kvs_txn* t)
      : txn(full_copy(t)), ops(txn.then_ops, txn.then_ops + txn.then_count) {
    ops.insert(ops.end(), txn.else_ops, txn.else_ops + txn.else_count);
    txn.then_ops = ops.data();
    txn.else_ops = ops.data() + txn.then_count;
    for (kvs_op& op : ops) {
      if (op.upload != nullptr) op.upload = reinterpret_cast<Upload*>(op.upload)->inner;
      if (op.kind == KVS_OP_TXN) op.txn = &nested.emplace_back(op.txn).txn;
    }
  }
  HostTxn(const HostTxn&) = delete;
  HostTxn& operator=(const HostTxn&) = delete;

  kvs_txn txn;
  std::vector<kvs_op> ops;
  std::list<HostTxn> nested;
};

kvs_status txn(void* ctx, const kvs_call* c, const kvs_txn* t, kvs_done done, void* user,
               kvs_error* err) noexcept {
  CheckedApi& api = api_of(ctx);
  std::string violation = call_violation(api, c);
  if (violation.empty()) violation = txn_violation(api, t, 0);
  if (violation.empty() && done == nullptr) violation = "without a completion";
  if (!violation.empty()) return api.contract.plugin_bug(err, "engine.txn", violation);
  const HostTxn proxied(t);
  return submit(api, {&api, user, done, nullptr}, [&](Pending* call) {
    return host_of(api).txn(host_of(api).ctx, c, &proxied.txn, complete, call, err);
  });
}

// ---- readers

kvs_reader* wrap_reader(CheckedApi& api, kvs_reader* inner) {
  auto* reader = new Reader{&api, inner, {}};
  return reinterpret_cast<kvs_reader*>(api.readers.add(reader));
}

void complete_read(void* user, const kvs_result* r, kvs_reader* rd) noexcept {
  std::unique_ptr<Pending> call = take_completed(user, r);
  KVS_ASSERT((r->status == KVS_OK) == (rd != nullptr));
  call->read_done(call->user, r, rd == nullptr ? nullptr : wrap_reader(*call->api, rd));
}

kvs_status read_open(void* ctx, const kvs_call* c, const kvs_read_options* o, kvs_read_done done,
                     void* user, kvs_reader** now, kvs_error* err) noexcept {
  CheckedApi& api = api_of(ctx);
  std::string violation = call_violation(api, c);
  if (violation.empty() && !has_size(o)) violation = "without options";
  if (violation.empty() && (done == nullptr || now == nullptr))
    violation = "without a callback or an output pointer";
  if (!violation.empty()) return api.contract.plugin_bug(err, "engine.read_open", violation);
  kvs_reader* ready = nullptr;
  *now = nullptr;
  kvs_status status = submit(api, {&api, user, nullptr, done}, [&](Pending* call) {
    kvs_status opened =
        host_of(api).read_open(host_of(api).ctx, c, o, complete_read, call, &ready, err);
    if (opened == KVS_OK && ready != nullptr) cancel_pending(call);
    return opened;
  });
  if (status == KVS_OK && ready != nullptr) *now = wrap_reader(api, ready);
  return status;
}

// Unwraps a reader handle. A closed handle cannot be reported, because its API instance is unknown.
Reader& reader_of(kvs_reader* r) {
  return *reinterpret_cast<Reader*>(r);
}

// Calls the host's function of a reader, unless the plugin has violated the contract.
template <auto kFunction>
kvs_status use_reader(kvs_reader* r, const char* call, bool is_valid, kvs_error* err,
                      auto... args) {
  Reader& reader = reader_of(r);
  if (!is_valid || reader.user.busy()) {
    return reader.api->contract.plugin_bug(err, call,
                                           "with NULL arguments, or on two threads at once");
  }
  Exclusive::Scope exclusive(reader.user);
  return (host_of(*reader.api).*kFunction)(reader.inner, args..., err);
}

kvs_status read_revision(kvs_reader* r, uint64_t* revision, kvs_error* err) noexcept {
  return use_reader<&kvs_engine::read_revision>(r, "engine.read_revision", revision != nullptr, err,
                                                revision);
}

kvs_status get(kvs_reader* r, const kvs_slice* key, kvs_item_sink sink, void* sctx,
               kvs_error* err) noexcept {
  const bool is_valid = valid_slice(key) && sink != nullptr;
  return use_reader<&kvs_engine::get>(r, "engine.get", is_valid, err, key, sink, sctx);
}

kvs_status scan(kvs_reader* r, const kvs_range* range, uint32_t flags, uint64_t limit,
                uint64_t bytes_max, kvs_item_sink sink, void* sctx, kvs_slice_sink cursor,
                kvs_error* err) noexcept {
  const bool is_valid = range != nullptr && range_violation(*range).empty() && sink != nullptr;
  return use_reader<&kvs_engine::scan>(r, "engine.scan", is_valid, err, range, flags, limit,
                                       bytes_max, sink, sctx, cursor);
}

kvs_status count_keys(kvs_reader* r, const kvs_range* range, uint64_t* out,
                      kvs_error* err) noexcept {
  const bool is_valid = range != nullptr && range_violation(*range).empty() && out != nullptr;
  return use_reader<&kvs_engine::count>(r, "engine.count", is_valid, err, range, out);
}

kvs_status read_history(kvs_reader* r, const kvs_history_options* options, kvs_event_sink sink,
                        void* sctx, kvs_slice_sink cursor, uint64_t* oldest,
                        kvs_error* err) noexcept {
  const bool is_valid = options != nullptr && KVS_COVERS(options, bytes_max) &&
                        range_violation(options->range).empty() && valid_slice(&options->cursor) &&
                        sink != nullptr && oldest != nullptr;
  return use_reader<&kvs_engine::history>(r, "engine.history", is_valid, err, options, sink, sctx,
                                          cursor, oldest);
}

kvs_status value_read(kvs_reader* r, const kvs_slice* key, uint64_t offset, uint64_t bytes,
                      kvs_slice_sink sink, void* sctx, kvs_error* err) noexcept {
  const bool is_valid = valid_slice(key) && sink != nullptr;
  return use_reader<&kvs_engine::value_read>(r, "engine.value_read", is_valid, err, key, offset,
                                             bytes, sink, sctx);
}

void read_close(kvs_reader* r) noexcept {
  std::unique_ptr<Reader> reader(&reader_of(r));
  (void)reader->api->readers.remove(reader.get());
  host_of(*reader->api).read_close(reader->inner);
}

// ---- uploads

kvs_status upload_open(void* ctx, const kvs_call* c, uint64_t total_bytes, kvs_upload** out,
                       kvs_error* err) noexcept {
  CheckedApi& api = api_of(ctx);
  std::string violation = call_violation(api, c);
  if (violation.empty() && out == nullptr) violation = "without an output pointer";
  if (!violation.empty()) return api.contract.plugin_bug(err, "engine.upload_open", violation);
  kvs_upload* inner = nullptr;
  kvs_status status = host_of(api).upload_open(host_of(api).ctx, c, total_bytes, &inner, err);
  if (status != KVS_OK) return status;
  KVS_ASSERT(inner != nullptr);
  *out = reinterpret_cast<kvs_upload*>(api.uploads.add(new Upload{&api, inner}));
  return KVS_OK;
}

kvs_status upload_write(kvs_upload* u, const kvs_slice* chunk, kvs_done done, void* user,
                        kvs_error* err) noexcept {
  Upload& upload = *reinterpret_cast<Upload*>(u);
  CheckedApi& api = *upload.api;
  if (!valid_slice(chunk) || done == nullptr || !api.running) {
    return api.contract.plugin_bug(err, "engine.upload_write",
                                   "with NULL arguments, or after stop()");
  }
  return submit(api, {&api, user, done, nullptr}, [&](Pending* call) {
    return host_of(api).upload_write(upload.inner, chunk, complete, call, err);
  });
}

void upload_close(kvs_upload* u) noexcept {
  std::unique_ptr<Upload> upload(reinterpret_cast<Upload*>(u));
  (void)upload->api->uploads.remove(upload.get());
  host_of(*upload->api).upload_close(upload->inner);
}

// ---- watches

// The watch whose callback is running on this thread.
thread_local Watch* t_in_watch = nullptr;

void deliver(void* user, kvs_status status, const kvs_event* e, uint32_t n,
             uint64_t revision) noexcept {
  auto* watch = static_cast<Watch*>(user);
  KVS_ASSERT(!watch->ended && (n == 0 || e != nullptr) && known_status(status));
  if (status == KVS_OK) {
    // Progress costs no credit.
    if (n > 0) KVS_ASSERT(watch->credit.fetch_sub(1) > 0);
  } else {
    KVS_ASSERT(n == 0);
    watch->ended = true;
  }
  bool closed;
  {
    Exclusive::Scope one_at_a_time(watch->in_fn);
    Watch* outer = t_in_watch;
    t_in_watch = watch;
    watch->fn(watch->user, status, e, n, revision);
    t_in_watch = outer;
    closed = watch->closed_inside;
  }
  if (closed) delete watch;
}

kvs_status watch_open(void* ctx, const kvs_call* c, const kvs_watch_options* o, kvs_watch_fn fn,
                      void* user, kvs_watch** out, kvs_error* err) noexcept {
  CheckedApi& api = api_of(ctx);
  std::string violation = call_violation(api, c);
  if (violation.empty() && !has_size(o)) violation = "without options";
  if (violation.empty()) violation = range_violation(full_copy(o).range);
  if (violation.empty() && (fn == nullptr || out == nullptr))
    violation = "without a callback or an output pointer";
  if (!violation.empty()) return api.contract.plugin_bug(err, "engine.watch_open", violation);
  auto* watch = new Watch;
  watch->api = &api;
  watch->fn = fn;
  watch->user = user;
  watch->credit = full_copy(o).credit;
  // Set the handle first: the callback may run before the host's function returns.
  *out = reinterpret_cast<kvs_watch*>(api.watches.add(watch));
  kvs_status status =
      host_of(api).watch_open(host_of(api).ctx, c, o, deliver, watch, &watch->inner, err);
  if (status != KVS_OK) {
    *out = nullptr;
    KVS_ASSERT(api.watches.remove(watch));
    delete watch;
    return status;
  }
  return KVS_OK;  // the callback may have closed and freed the watch already
}

void watch_credit(kvs_watch* w, uint32_t batches) noexcept {
  auto* watch = reinterpret_cast<Watch*>(w);
  watch->credit += batches;
  host_of(*watch->api).watch_credit(watch->inner, batches);
}

void watch_progress(kvs_watch* w) noexcept {
  auto* watch = reinterpret_cast<Watch*>(w);
  host_of(*watch->api).watch_progress(watch->inner);
}

void watch_close(kvs_watch* w) noexcept {
  auto* watch = reinterpret_cast<Watch*>(w);
  if (!watch->api->watches.remove(watch)) return;
  KVS_ASSERT(watch->inner != nullptr);
  const bool inside = t_in_watch == watch;
  // Write the flag only from inside the callback. Otherwise another thread may be reading it.
  if (inside) watch->closed_inside = true;
  host_of(*watch->api).watch_close(watch->inner);
  if (!inside) delete watch;
}

// ---- other calls

kvs_status control(void* ctx, const kvs_call* c, const char* verb, const kvs_slice* json,
                   kvs_done done, void* user, kvs_error* err) noexcept {
  CheckedApi& api = api_of(ctx);
  std::string violation = call_violation(api, c);
  if (violation.empty() && (verb == nullptr || !valid_slice(json)))
    violation = "without verb or document";
  if (violation.empty() && done == nullptr) violation = "without a completion";
  if (!violation.empty()) return api.contract.plugin_bug(err, "engine.control", violation);
  return submit(api, {&api, user, done, nullptr}, [&](Pending* call) {
    return host_of(api).control(host_of(api).ctx, c, verb, json, complete, call, err);
  });
}

kvs_status blob_open(void* ctx, const kvs_call* c, const char* what, kvs_blob** out,
                     kvs_error* err) noexcept {
  CheckedApi& api = api_of(ctx);
  std::string violation = call_violation(api, c);
  if (violation.empty() && (what == nullptr || out == nullptr)) violation = "with NULL arguments";
  if (!violation.empty()) return api.contract.plugin_bug(err, "engine.blob_open", violation);
  kvs_blob* inner = nullptr;
  kvs_status status = host_of(api).blob_open(host_of(api).ctx, c, what, &inner, err);
  if (status != KVS_OK) return status;
  KVS_ASSERT(inner != nullptr);
  *out = reinterpret_cast<kvs_blob*>(api.blobs.add(new Blob{&api, inner, {}}));
  return KVS_OK;
}

kvs_status blob_read(kvs_blob* b, uint64_t bytes_max, kvs_slice_sink sink, void* sctx,
                     kvs_error* err) noexcept {
  Blob& blob = *reinterpret_cast<Blob*>(b);
  if (sink == nullptr || blob.user.busy()) {
    return blob.api->contract.plugin_bug(err, "engine.blob_read",
                                         "without a sink, or on two threads at once");
  }
  Exclusive::Scope exclusive(blob.user);
  return host_of(*blob.api).blob_read(blob.inner, bytes_max, sink, sctx, err);
}

void blob_close(kvs_blob* b) noexcept {
  std::unique_ptr<Blob> blob(reinterpret_cast<Blob*>(b));
  (void)blob->api->blobs.remove(blob.get());
  host_of(*blob->api).blob_close(blob->inner);
}

kvs_status metrics(void* ctx, const kvs_call* c, kvs_slice_sink text, void* sctx,
                   kvs_error* err) noexcept {
  CheckedApi& api = api_of(ctx);
  std::string violation = call_violation(api, c);
  if (violation.empty() && text == nullptr) violation = "without a sink";
  if (!violation.empty()) return api.contract.plugin_bug(err, "engine.metrics", violation);
  return host_of(api).metrics(host_of(api).ctx, c, text, sctx, err);
}

const void* get_extension(void* ctx, const char* id) noexcept {
  const kvs_engine& host = host_of(api_of(ctx));
  return id == nullptr ? nullptr : host.get_extension(host.ctx, id);
}

void calls_end(void* ctx) noexcept {
  CheckedApi& api = api_of(ctx);
  if (!api.running) {
    api.contract.plugin_bug(nullptr, "engine.calls_end", "called before start() or after stop()");
  } else {
    host_of(api).calls_end(host_of(api).ctx);
  }
}

}  // namespace

HandleRegistry<Pending>& pending_calls() {
  static auto* const only = new HandleRegistry<Pending>;
  return *only;
}

kvs_engine make_engine(CheckedApi* api) {
  kvs_engine e{};
  e.struct_size = sizeof e;
  e.ctx = api;
  e.txn = txn;
  e.read_open = read_open;
  e.read_revision = read_revision;
  e.get = get;
  e.scan = scan;
  e.count = count_keys;
  if (KVS_HAS(&host_of(*api), history)) e.history = read_history;
  e.value_read = value_read;
  e.read_close = read_close;
  e.upload_open = upload_open;
  e.upload_write = upload_write;
  e.upload_close = upload_close;
  e.watch_open = watch_open;
  e.watch_credit = watch_credit;
  e.watch_progress = watch_progress;
  e.watch_close = watch_close;
  e.control = control;
  e.blob_open = blob_open;
  e.blob_read = blob_read;
  e.blob_close = blob_close;
  e.metrics = metrics;
  e.get_extension = get_extension;
  e.calls_end = calls_end;
  return e;
}

}  // namespace kvstore::plugin::checked_api
