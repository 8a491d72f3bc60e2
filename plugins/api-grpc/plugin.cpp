// The plugin's manifest and the kvstore.api/1 table.
#include <kvstore/sdk/api_table.hpp>
#include <kvstore/sdk/plugin.hpp>

#include "api/instance.hpp"
#include "service.hpp"

namespace kvstore::grpc {
namespace {

constexpr kvs_api_api kTable = sdk::api_table<api::Instance<Service, Options>>();

constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kTable>({.id = "kvstore.api-grpc",
                           .version = "0.4.0",
                           .summary = "etcd v3 API and native gRPC API",
                           .config_schema = kOptionsSchema});

}  // namespace
}  // namespace kvstore::grpc

KVS_PLUGIN_ENTRY(kvstore::grpc::kManifest)
