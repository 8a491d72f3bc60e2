// The plugins and the plugin host for the runtime tests.
#pragma once

#include <kvstore/abi/host.h>
#include <kvstore/abi/log.h>
#include <kvstore/abi/state.h>
#include <kvstore/abi/transport.h>

namespace kvstore::test {

const kvs_host* runtime_host();

// Loaded once per process from KVS_STORAGE_PLUGIN and KVS_TRANSPORT_PLUGIN, never unloaded.
struct PluginSet {
  const kvs_log_api* log = nullptr;
  const kvs_state_api* state = nullptr;
  const kvs_transport_api* transport = nullptr;
};
const PluginSet& plugins();

// Returns the state plugin whose path is in this environment variable. Each is loaded once.
const kvs_state_api* state_plugin(const char* variable);

}  // namespace kvstore::test
