// A storage plugin that keeps the log and the state in LMDB.
#include <kvstore/sdk/plugin.hpp>

#include "log.hpp"
#include "options.hpp"
#include "state.hpp"

namespace lmdb {

constexpr kvs_storage_format kFormat = {.current = 1, .oldest = 1};
constexpr kvs_log_api kLog = sdk::log_table<Log>(kFormat);
constexpr kvs_state_api kState = sdk::state_table<State, View, Iter, Restore>(kFormat);

constexpr kvs_plugin_manifest kManifest = sdk::manifest<kLog, kState>({
    .id = "example.storage-lmdb",
    .version = "1.0.0",
    .summary = "Log and state in LMDB",
    .config_schema = kConfigSchema,
});

}  // namespace lmdb

KVS_PLUGIN_ENTRY(lmdb::kManifest)
