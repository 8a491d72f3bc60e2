#include "host/daemon/history_choice.hpp"

#include <filesystem>

#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/identity_file.hpp"
#include "data_dir/layout.hpp"
#include "runtime/stores/restore_file.hpp"

namespace kvstore::host {
namespace {

// Returns true if the directory, which has no record yet, has the data of etcd's clients.
bool seems_to_serve_etcd(const std::string& data_dir) {
  const auto identity = read_identity(data_dir);
  if (identity && !*identity) return node::runtime::is_restore_of_etcd(data_dir);
  // Every release leaves the guard file if it runs with the compatibility etcd, or restores.
  std::error_code ignored;
  return identity && !(*identity)->restored_file &&
         std::filesystem::is_regular_file(layout::path(data_dir, layout::kEtcdFolder), ignored);
}

std::string recorded_history(const std::string& data_dir) {
  const Result<std::string> text = read_whole_file(layout::path(data_dir, layout::kHistory));
  const bool keeps = text ? *text != "recent\n" : seems_to_serve_etcd(data_dir);
  return keeps ? "until_compacted" : "recent";
}

}  // namespace

void recall_history(Config* config) {
  HistoryConfig& history = config->history;
  if (history.is_keep_named) return;
  history.keep = recorded_history(config->data_dir);
  if (history.keep == "recent") return;
  config->warnings.push_back(
      "keeping the history until a client compacts it, because " + config->data_dir +
      " may hold the data of such clients; set history.keep, or --compatibility etcd");
}

void record_history(const std::string& data_dir, const HistoryConfig& history) {
  // The signs of etcd may not last, so only a record keeps the history for certain.
  std::error_code ignored;
  const bool is_certain =
      history.keep == "recent" ||
      std::filesystem::exists(layout::path(data_dir, layout::kHistory), ignored);
  if (is_certain && recorded_history(data_dir) == history.keep) return;
  const Status status = write_durable_file(data_dir, layout::kHistory, history.keep + '\n');
  if (!status.ok()) KVS_LOG(kWarn, "server", "cannot record history.keep: {}", status.message());
}

}  // namespace kvstore::host
