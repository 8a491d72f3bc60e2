// The checking proxy for kvstore.api/1.
#include <memory>
#include <string>

#include "plugin/checked_api_parts.hpp"
#include "plugin/open.hpp"

namespace kvstore::plugin {
namespace checked_api {
namespace {

// Checks that stop() released everything.
void check_stopped(const CheckedApi& api) {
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

// A call that the engine accepted after its drain may complete after stop(), but not after close().
void close_api(kvs_api* handle) noexcept {
  KVS_ASSERT(CheckedApi::of(handle).pending == 0);
  CheckedApi::close(handle);
}

constexpr kvs_api_api kApiTable = {sizeof(kvs_api_api),
                                   0,
                                   /*open=*/nullptr,
                                   CheckedApi::start,
                                   CheckedApi::stop<check_stopped>,
                                   close_api,
                                   CheckedApi::bound_address};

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
  if (kvs_status status = api->open(host, proxied, err); status != KVS_OK) return status;
  *table = &kApiTable;
  *out = reinterpret_cast<kvs_api*>(api.release());
  return KVS_OK;
}

}  // namespace kvstore::plugin
