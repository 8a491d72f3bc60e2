// An API plugin that does not ask for the host's TLS service.  It serves nothing.
#include <string>

#include <kvstore/sdk/api_table.hpp>
#include <kvstore/sdk/plugin.hpp>

namespace {

namespace sdk = kvstore::sdk;

struct PlainApi {
  PlainApi(const kvs_host*, const kvs_api_options&) {}
  void start() {}
  void stop() {}
  std::string bound_address() const { return "127.0.0.1:1"; }
};

constexpr kvs_api_api kApi = sdk::api_table<PlainApi>();
constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kApi>({.id = "test.plain-api", .version = "1.0.0", .summary = "API without TLS"});

}  // namespace

KVS_PLUGIN_ENTRY(kManifest)
