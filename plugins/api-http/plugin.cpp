// The plugin's manifest and the kvstore.api/1 table, which forwards to Instance.
#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/abi/plugin.h>
#include <kvstore/sdk/api_table.hpp>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/slice.hpp>

#include <Poco/Foundation.h>
#include <Poco/Version.h>

#include "instance.hpp"

namespace kvstore::http {
namespace {

constexpr kvs_api_api kTable = sdk::api_table<Instance>();

constexpr kvs_plugin_manifest kManifest = sdk::manifest<kTable>({.id = "kvstore.api-http",
                                                                 .version = "0.2.0",
                                                                 .summary = "HTTP API",
                                                                 .config_schema = kConfigSchema});

}  // namespace
}  // namespace kvstore::http

KVS_PLUGIN_ENTRY(kvstore::http::kManifest)
