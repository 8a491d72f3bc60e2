// The plugin's manifest and the kvstore.api/1 table.
#include <kvstore/sdk/api_table.hpp>
#include <kvstore/sdk/plugin.hpp>

#include "api/instance.hpp"
#include "service.hpp"

namespace kvstore::http {
namespace {

constexpr kvs_api_api kTable = sdk::api_table<api::Instance<Service, Config>>();

constexpr kvs_plugin_manifest kManifest = sdk::manifest<kTable>({.id = "kvstore.api-http",
                                                                 .version = "0.4.0",
                                                                 .summary = "HTTP API",
                                                                 .config_schema = kConfigSchema});

}  // namespace
}  // namespace kvstore::http

KVS_PLUGIN_ENTRY(kvstore::http::kManifest)
