// The version and the plugins of a node, as the cluster status shows them.
#pragma once

#include <string>

#include "base/log.hpp"
#include "runtime/options.hpp"

namespace kvstore::node::runtime {

std::string node_info_json(const ProcessOptions& options);

// Describes the built-in proxy that encrypts the log and the state.  Handshakes carry the plugins,
// so any member can tell a client that the cluster is encrypted.
PluginUse encryption_plugin(const ProcessOptions& options);

// Logs the `stats` of a storage or transport plugin at the level `debug`.
template <typename Instance>
void log_statistics(const char* role, const Instance& instance) {
  if (!instance.is_open() || !log_enabled(LogLevel::kDebug, "server")) return;
  Result<std::string> stats = instance.stats();
  KVS_LOG(kDebug, "server", "{} statistics: {}", role, stats ? *stats : stats.status().to_string());
}

}  // namespace kvstore::node::runtime
