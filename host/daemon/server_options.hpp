// Converts the configuration into options for the node runtime.
#pragma once

#include "base/status.hpp"
#include "host/config.hpp"
#include "host/daemon/storage_choice.hpp"
#include "host/loader.hpp"
#include "host/metrics.hpp"
#include "host/services.hpp"
#include "runtime/audit/options.hpp"
#include "runtime/options.hpp"

namespace kvstore::host {

node::HistoryLimits history_limits(const HistoryConfig& config);
node::MembershipPolicy membership_policy(const MembershipConfig& config);
void set_load_options(const LoadConfig& config, node::runtime::LoadOptions* out);

node::runtime::AuditOptions make_audit_options(const Config& config);

// Loads every configured plugin.  On failure, the one-line message names the plugin and the cause.
Result<node::runtime::ProcessOptions> make_server_options(const Config& config, Loader* loader,
                                                          Services* services, Metrics* metrics,
                                                          const std::string& version);
// With convert_storage, loads the plugins that the changes replace, with their default options.
Status load_old_plugins(const Config& config, const std::vector<EngineChange>& changes,
                        Loader* loader, Services* services, node::runtime::ProcessOptions* out);

}  // namespace kvstore::host
