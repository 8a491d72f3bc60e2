// The plugin's manifest and the kvstore.api/1 table, which forwards to Instance.
#include <cstring>
#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/abi/plugin.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/slice.hpp>

#include <Poco/Foundation.h>
#include <Poco/Version.h>

#include "instance.hpp"
#include "net/api_table.hpp"

namespace kvstore::http {
namespace {

constexpr kvs_api_api kTable = net::api_table<Instance>();

const kvs_interface_ref kInterfaces[] = {{KVS_API_ID, 0, 0}};

const void* get_interface(const char* id) noexcept {
  return std::strcmp(id, KVS_API_ID) == 0 ? &kTable : nullptr;
}

const kvs_plugin_manifest kManifest = [] {
  kvs_plugin_manifest m =
      sdk::manifest("kvstore.api-http", "0.1.0", "HTTP API", kInterfaces, get_interface);
  m.config_schema = kConfigSchema;
  return m;
}();

}  // namespace
}  // namespace kvstore::http

KVS_PLUGIN_ENTRY(kvstore::http::kManifest)
