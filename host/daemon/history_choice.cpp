#include "host/daemon/history_choice.hpp"

#include <filesystem>

#include "base/log.hpp"
#include "runtime/data_dir/durable_file.hpp"
#include "runtime/data_dir/identity_file.hpp"
#include "wire/etcd_guard.hpp"

namespace kvstore::host {
namespace {

constexpr const char* kHistoryFileName = "HISTORY";

// Every release leaves the guard file if it runs with the compatibility etcd.
std::string recorded_history(const std::string& data_dir) {
  const Result<std::string> text =
      node::runtime::read_whole_file(data_dir + '/' + kHistoryFileName);
  std::error_code ignored;
  const bool keeps =
      text ? *text != "recent\n"
           : std::filesystem::is_regular_file(data_dir + '/' + wire::kEtcdGuardName, ignored);
  return keeps ? "until_compacted" : "recent";
}

}  // namespace

void recall_history(Config* config) {
  HistoryConfig& history = config->history;
  // A restore leaves the guard file too, in a directory that has not run yet.
  const auto identity = node::runtime::read_identity(config->data_dir);
  if (history.is_keep_named || !identity || !*identity) return;
  history.keep = recorded_history(config->data_dir);
  if (history.keep == "recent") return;
  config->warnings.push_back(
      "keeping the history until a client compacts it, because " + config->data_dir +
      " may hold the data of such clients; set history.keep, or --compatibility etcd");
}

void record_history(const std::string& data_dir, const HistoryConfig& history) {
  if (recorded_history(data_dir) == history.keep) return;
  const Status status =
      node::runtime::write_durable_file(data_dir, kHistoryFileName, history.keep + '\n');
  if (!status.ok()) KVS_LOG(kWarn, "server", "cannot record history.keep: {}", status.message());
}

}  // namespace kvstore::host
