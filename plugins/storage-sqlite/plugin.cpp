// The manifest of storage-sqlite.

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/log_table.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/state_table.hpp>

#include <sqlite3.h>

#include "log.hpp"
#include "options.hpp"
#include "state.hpp"

namespace kvstore::storage_sqlite {
namespace {

constexpr kvs_log_api kLogTable = sdk::log_table<Log>({.current = 1, .oldest = 1});
constexpr kvs_state_api kStateTable =
    sdk::state_table<State, View, Iter, Restore>({.current = 2, .oldest = 1});

// Different threads use different connections concurrently, which needs a thread-safe SQLite build.
kvs_status load(const kvs_host*, kvs_error* err) noexcept {
  if (sqlite3_threadsafe() != 0) return KVS_OK;
  return sdk::fail(err, KVS_E_UNSUPPORTED, "the SQLite library is built without thread support");
}

constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kLogTable, kStateTable>({.id = "kvstore.storage-sqlite",
                                           .version = "0.4.0",
                                           .summary = "Replicated log and applied state on SQLite",
                                           .config_schema = kConfigSchema,
                                           .build = KVS_COMPILER ", sqlite " SQLITE_VERSION,
                                           .load = load});

}  // namespace
}  // namespace kvstore::storage_sqlite

KVS_PLUGIN_ENTRY(kvstore::storage_sqlite::kManifest)
