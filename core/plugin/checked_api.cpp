// The checking proxy for kvstore.api/1.
#include <memory>
#include <string>

#include "plugin/checked_api_parts.hpp"
#include "plugin/open.hpp"

namespace kvstore::plugin {
namespace checked_api {
namespace {

// Handles are opaque to the host, so the proxy substitutes its own object.
CheckedApi* self(kvs_api* a) {
  KVS_ASSERT(a != nullptr);
  return reinterpret_cast<CheckedApi*>(a);
}

kvs_status start(kvs_api* handle, kvs_error* err) noexcept {
  CheckedApi& api = *self(handle);
  KVS_ASSERT(!api.running);
  api.running = true;
  kvs_status status = api.table->start(api.inner, err);
  status = api.contract.check_status("start", status, err);
  if (status != KVS_OK) api.running = false;
  return status;
}

// Checks that stop() released everything.
void check_stopped(const CheckedApi& api) {
  // The host drains the engine first, so every completion has run.
  KVS_ASSERT(api.pending == 0);
  const std::pair<const char*, size_t> left[] = {{"readers", api.readers.size()},
                                                 {"uploads", api.uploads.size()},
                                                 {"watches", api.watches.size()},
                                                 {"blobs", api.blobs.size()}};
  for (const auto& [what, count] : left) {
    if (count == 0) continue;
    (void)api.contract.plugin_bug(nullptr, "stop",
                                  "did not close " + std::to_string(count) + ' ' + what);
  }
}

void stop(kvs_api* handle) noexcept {
  CheckedApi& api = *self(handle);
  KVS_ASSERT(api.running);
  api.table->stop(api.inner);
  api.running = false;
  check_stopped(api);
}

void close(kvs_api* handle) noexcept {
  std::unique_ptr<CheckedApi> api(self(handle));
  KVS_ASSERT(!api->running);
  api->table->close(api->inner);
}

kvs_status bound_address(kvs_api* handle, kvs_slice_sink sink, void* ctx) noexcept {
  CheckedApi& api = *self(handle);
  KVS_ASSERT(sink != nullptr);
  return api.contract.check_status("bound_address", api.table->bound_address(api.inner, sink, ctx),
                                   nullptr);
}

constexpr kvs_api_api kApiTable = {sizeof(kvs_api_api), 0, /*open=*/nullptr, start, stop, close,
                                   bound_address};

}  // namespace
}  // namespace checked_api

kvs_status open_checked(const kvs_api_api** table, const kvs_host* host,
                        const kvs_api_options& options, const Contract& contract, kvs_api** out,
                        kvs_error* err) {
  using namespace checked_api;
  KVS_ASSERT(options.engine != nullptr);
  auto api = std::make_unique<CheckedApi>(*table, contract);
  api->host_engine = options.engine;
  kvs_api_options proxied = options;
  api->engine = make_engine(api.get());
  proxied.engine = &api->engine;
  kvs_status status = (*table)->open(host, &proxied, &api->inner, err);
  status = contract.check_status("open", status, err);
  status = contract.check_handle("open", status, api->inner, err);
  if (status != KVS_OK) return status;
  *table = &kApiTable;
  *out = reinterpret_cast<kvs_api*>(api.release());
  return KVS_OK;
}

}  // namespace kvstore::plugin
