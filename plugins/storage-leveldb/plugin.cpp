// The manifest of storage-leveldb.

#include <kvstore/sdk/log_table.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/state_table.hpp>

#include <leveldb/db.h>

#include "log.hpp"
#include "options.hpp"
#include "state.hpp"

namespace kvstore::storage_leveldb {
namespace {

constexpr kvs_log_api kLogTable = sdk::log_table<Log>({.current = 1, .oldest = 1});
constexpr kvs_state_api kStateTable =
    sdk::state_table<State, View, Iter, Restore>({.current = 1, .oldest = 1});

constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kLogTable, kStateTable>({.id = "kvstore.storage-leveldb",
                                           .version = "0.4.0",
                                           .summary = "Replicated log and applied state on LevelDB",
                                           .config_schema = kConfigSchema,
                                           .build = KVS_COMPILER ", leveldb 1.23"});
static_assert(leveldb::kMajorVersion == 1 && leveldb::kMinorVersion == 23,
              "The environment in env.hpp was written against the internals of LevelDB 1.23.");

}  // namespace
}  // namespace kvstore::storage_leveldb

KVS_PLUGIN_ENTRY(kvstore::storage_leveldb::kManifest)
