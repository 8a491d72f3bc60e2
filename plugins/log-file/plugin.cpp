// The manifest of log-file.
#include <bit>

#include <kvstore/sdk/log_table.hpp>
#include <kvstore/sdk/plugin.hpp>

#include "log.hpp"
#include "options.hpp"

namespace kvstore::log_file {
namespace {

constexpr kvs_log_api kLogTable = sdk::log_table<Log>({.current = 1, .oldest = 1});

constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kLogTable>({.id = "kvstore.log-file",
                              .version = "0.4.0",
                              .summary = "Replicated log in segment files",
                              .config_schema = kConfigSchema});
static_assert(std::endian::native == std::endian::little, "the file format is little-endian");

}  // namespace
}  // namespace kvstore::log_file

KVS_PLUGIN_ENTRY(kvstore::log_file::kManifest)
