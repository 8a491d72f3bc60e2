#include "host/daemon/reload.hpp"

#include <fmt/format.h>

#include "base/log.hpp"
#include "host/daemon/history_choice.hpp"
#include "host/daemon/secrets.hpp"
#include "host/daemon/server_options.hpp"
#include "host/exposure.hpp"
#include "host/log_levels.hpp"

namespace kvstore::host {
namespace {

bool needs_restart(const std::string& key) {
  return key != "log_level" && key != "log_file" && key != "encryption.key" &&
         key != "encryption.old_key" && !key.starts_with("history.") &&
         !key.starts_with("membership.") && !key.starts_with("load.");
}

}  // namespace

void Reloader::reload(const char* cause, const Result<CommandLine>& line,
                      node::runtime::Server* server) {
  Status status = line.status();
  if (status.ok()) status = check_exposure(line->config);
  if (status.ok()) status = log_->open(line->config.log_file);
  if (!status.ok()) {
    KVS_LOG(kError, "config", "{}: keeping the current configuration: {}", cause, status.message());
    return;
  }
  Config next = line->config;
  log_->set_levels(parse_log_levels(next.log_level).value());  // already validated
  const Status keys = reload_master_keys(next.encryption, key_sources_, server);
  if (!keys.ok()) next.encryption = applied_.encryption;
  server->set_policies(history_limits(next.history), membership_policy(next.membership));
  record_history(started_.data_dir, next.history);
  set_load_options(next.load, server->load_options());
  for (const std::string& warning : next.warnings) KVS_LOG(kWarn, "config", "{}", warning);

  std::vector<std::string> changed = changed_keys(applied_, next);
  std::vector<std::string> waiting = changed_keys(started_, line->config);
  std::erase_if(changed, needs_restart);
  std::erase_if(waiting, std::not_fn(needs_restart));
  applied_ = std::move(next);
  std::string report = changed.empty() ? "applied no new setting"
                                       : fmt::format("applied {}", fmt::join(changed, ", "));
  if (!waiting.empty())
    report += fmt::format("; changes that need a restart: {}", fmt::join(waiting, ", "));
  if (!keys.ok()) {
    KVS_LOG(kError, "config", "{}: cannot apply encryption: {}; {}", cause, keys.message(), report);
  } else if (!waiting.empty()) {
    KVS_LOG(kWarn, "config", "{}: reloaded the configuration; {}", cause, report);
  } else {
    KVS_LOG(kInfo, "config", "{}: reloaded the configuration; {}", cause, report);
  }
}

}  // namespace kvstore::host
