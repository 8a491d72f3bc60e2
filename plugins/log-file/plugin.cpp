// The manifest of log-file.
#include <bit>
#include <cstring>

#include <kvstore/sdk/log_table.hpp>
#include <kvstore/sdk/plugin.hpp>

#include "log.hpp"
#include "options.hpp"

namespace kvstore::log_file {
namespace {

constexpr kvs_log_api kLogTable = sdk::LogTable<Log>::table();

const kvs_interface_ref kInterfaces[] = {{KVS_LOG_ID, 0, 0}};

const void* get_interface(const char* id) noexcept {
  return std::strcmp(id, KVS_LOG_ID) == 0 ? &kLogTable : nullptr;
}

const kvs_plugin_manifest kManifest = [] {
  auto m = sdk::manifest("kvstore.log-file", "0.1.0", "Replicated log in segment files",
                         kInterfaces, get_interface);
  m.config_schema = kConfigSchema;
  return m;
}();
static_assert(std::endian::native == std::endian::little, "the file format is little-endian");

}  // namespace
}  // namespace kvstore::log_file

KVS_PLUGIN_ENTRY(kvstore::log_file::kManifest)
