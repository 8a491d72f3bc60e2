// Faults of an API plugin.  README.md lists them.  The good plugin gets a changed engine table, so
// the checker sees the calls that a faulty plugin would make.  Supports one instance at a time.
#include <atomic>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/slice.hpp>

#include "wrapper.hpp"

namespace {

namespace sdk = kvstore::sdk;
using kvstore::sabotage::is;

const kvs_api_api& good() {
  return kvstore::sabotage::good<kvs_api_api>(KVS_API_ID);
}

kvs_engine host;     // the checker's engine
kvs_engine changed;  // the good plugin's engine

// A transaction that begins with a PUT.
struct Put {
  std::string key, value;
  kvs_done done;
  void* user;
};

// Completes a put of api-http, which reads the key back.
void report_success(kvs_done done, void* user) {
  const kvs_item item{};
  const kvs_op_result ops[] = {{KVS_OP_PUT, 0, nullptr, 0, 1, {}},
                               {KVS_OP_GET, 0, &item, 1, 1, {}}};
  kvs_result result{};
  result.struct_size = sizeof result;
  result.revision = 2;
  result.committed = KVS_COMMITTED_YES;
  result.succeeded = 1;
  result.ops = ops;
  result.op_count = 2;
  done(user, &result);
}

void resubmit(const Put& put) {
  kvs_call call{};
  call.struct_size = sizeof call;
  kvs_op op{};
  op.kind = KVS_OP_PUT;
  op.range.key = sdk::slice(put.key);
  op.value = sdk::slice(put.value);
  const kvs_txn txn{sizeof txn, 0, nullptr, &op, nullptr, 0, 1, 0, 0};
  host.txn(host.ctx, &call, &txn, put.done, put.user, nullptr);
}

void on_put_done(void* user, const kvs_result* result) noexcept {
  const std::unique_ptr<Put> put(static_cast<Put*>(user));
  if (is("answers-before-commit")) return;
  if (result->status == KVS_E_INDETERMINATE) {
    if (is("success-on-indeterminate")) return report_success(put->done, put->user);
    if (is("resubmits-indeterminate")) return resubmit(*put);
  }
  if (result->status == KVS_E_DENIED && is("success-on-denied")) {
    return report_success(put->done, put->user);
  }
  put->done(put->user, result);
}

kvs_status txn(void* ctx, const kvs_call* c, const kvs_txn* t, kvs_done done, void* user,
               kvs_error* err) noexcept {
  if (t->then_count == 0) return host.txn(ctx, c, t, done, user, err);
  auto* put = new Put{std::string(sdk::view(t->then_ops->range.key)),
                      std::string(sdk::view(t->then_ops->value)), done, user};
  const kvs_status status = host.txn(ctx, c, t, on_put_done, put, err);
  if (status != KVS_OK) delete put;
  if (status == KVS_OK && is("answers-before-commit")) {
    std::thread(report_success, done, user).detach();
  }
  return status;
}

std::atomic<kvs_read_done> plugin_read_done;

void read_in_completion(void* user, const kvs_result* result, kvs_reader* reader) noexcept {
  const kvs_range all{{}, {}, KVS_RANGE_ALL, 0};
  uint64_t keys = 0;
  if (reader != nullptr) host.count(reader, &all, &keys, nullptr);
  plugin_read_done.load()(user, result, reader);
}

kvs_status read_open(void* ctx, const kvs_call* c, const kvs_read_options* given,
                     kvs_read_done done, void* user, kvs_reader** now, kvs_error* err) noexcept {
  kvs_read_options options = *given;
  if (is("stale-reads")) options.consistency = KVS_READ_STALE;
  if (is("reads-in-completion")) plugin_read_done = std::exchange(done, read_in_completion);
  return host.read_open(ctx, c, &options, done, user, now, err);
}

kvs_status get(kvs_reader* r, const kvs_slice* key, kvs_item_sink sink, void* sctx,
               kvs_error* err) noexcept {
  if (is("ignores-large-values")) {
    const kvs_item empty{*key, {}, 1, 1, 1, 0, 0, 0, {}};
    return sink(sctx, &empty);
  }
  if (!is("keeps-borrowed-item")) return host.get(r, key, sink, sctx, err);
  const auto keep = [](void* kept, const kvs_item* item) noexcept -> kvs_status {
    *static_cast<kvs_item*>(kept) = *item;
    return KVS_OK;
  };
  kvs_item kept{};
  const kvs_status status = host.get(r, key, keep, &kept, err);
  return status == KVS_OK ? sink(sctx, &kept) : status;
}

kvs_status open_api(const kvs_host* h, const kvs_api_options* given, kvs_api** out,
                    kvs_error* err) noexcept {
  host = changed = *given->engine;
  changed.txn = txn;
  changed.read_open = read_open;
  changed.get = get;
  if (is("leaks-reader")) changed.read_close = [](kvs_reader*) noexcept {};
  if (is("no-watch-credit")) changed.watch_credit = [](kvs_watch*, uint32_t) noexcept {};
  if (is("no-calls-end")) changed.calls_end = [](void*) noexcept {};
  kvs_api_options options = *given;
  options.engine = &changed;
  return good().open(h, &options, out, err);
}

void close_api(kvs_api* api) noexcept {
  if (is("calls-engine-after-stop")) host.calls_end(host.ctx);
  good().close(api);
}

void change(kvs_api_api& table) {
  table.open = open_api;
  table.close = close_api;
}

}  // namespace

KVS_WRAPPER_ENTRY(kvs_api_api, KVS_API_ID, change)
