#include "runtime/stores/store_opener.hpp"

#include <type_traits>
#include <utility>

#include <unistd.h>

#include "base/log.hpp"
#include "plugin/state_features.hpp"
#include "runtime/auth/auth_startup.hpp"
#include "data_dir/damage_mark.hpp"
#include "runtime/disk/startup_checks.hpp"

namespace kvstore::node::runtime {
namespace {

template <typename Table>
Status claim_store(const std::string& path, const PluginUse& use, bool may_create,
                   StorageDirectory* dir) {
  const char* interface_id = std::is_same_v<Table, kvs_log_api> ? KVS_LOG_ID : KVS_STATE_ID;
  const auto* table = static_cast<const Table*>(use.table);
  StorageOwner owner{use.id, interface_id, table->format};
  if constexpr (std::is_same_v<Table, kvs_state_api>)
    owner.next_format = plugin::next_format(table);
  Result<StorageDirectory> claimed = StorageDirectory::claim(path, std::move(owner), may_create);
  if (claimed) *dir = std::move(*claimed);
  return claimed.status();
}

template <typename Table, typename Store>
Status open_store(const ReplicaOptions& options, const PluginUse& use, const KeyringFile& keys,
                  StorageDirectory* dir, Store* store) {
  Result<Store> opened = Store::open(static_cast<const Table*>(use.table), use.host,
                                     {dir->path(), use.config_json, dir->is_new(), keys.keyring(),
                                      options.group, options.cache_percent()},
                                     {options.checked, use.id});
  if (!opened) return opened.status();
  *store = std::move(*opened);
  return dir->finish_open();
}

Status store_failed(const ReplicaOptions& options, const char* role, const PluginUse& plugin,
                    const Status& status) {
  Status error = with_role(role, plugin, status);
  // Only a directory without node.json may have no store yet.
  if (status.code() != Code::kNotFound) return error;
  const std::string advice =
      options.keyspace == kDefaultKeyspace
          ? rebuild_advice(options.data_dir)
          : "delete " + options.data_dir +
                ", start the node, and move the replica, also to this node, to build it again";
  return {status.code(),
          error.message() + ": it was lost, and an old copy cannot replace it; " + advice};
}

}  // namespace

Status StoreOpener::claim(const ReplicaOptions& options, bool is_fresh, bool restores) {
  const std::string& dir = options.data_dir;
  // The mark tells the stores of an interrupted first start from those that lost their node.json.
  const bool must_be_new = is_fresh && !restores && !is_marked_catching_up(dir);
  const auto failed = [&](const char* role, const PluginUse& plugin, const Status& status) {
    // node.json names the engines, so without it the store may not be that of the chosen plugin.
    const std::string marker = dir + "/" + role + "/" KVS_STORAGE_MARKER;
    if (must_be_new && status.code() == Code::kIncompatible && ::access(marker.c_str(), F_OK) == 0)
      return lacks_identity(dir);
    return store_failed(options, role, plugin, status);
  };
  Status s = claim_store<kvs_log_api>(dir + "/log", options.log, is_fresh, &log_dir_);
  if (!s.ok()) return failed("log", options.log, s);
  s = claim_store<kvs_state_api>(dir + "/state", options.state, is_fresh, &state_dir_);
  if (!s.ok()) return failed("state", options.state, s);
  if (!must_be_new) return Status();
  return log_dir_.is_new() && state_dir_.is_new() ? mark_catching_up(dir) : lacks_identity(dir);
}

Status StoreOpener::open(const ReplicaOptions& options, const KeyringFile& keys,
                         plugin::LogStore* log, plugin::StateStore* state) {
  if (Status s = open_log(options, keys, log); !s.ok()) return s;
  return open_state(options, keys, state);
}

Status StoreOpener::open_state(const ReplicaOptions& options, const KeyringFile& keys,
                               plugin::StateStore* state) {
  const Status s = open_store<kvs_state_api>(options, options.state, keys, &state_dir_, state);
  if (!s.ok()) return store_failed(options, "state", options.state, s);
  if (state_dir_.has_next_format()) state->upgrade();
  return Status();
}

Status StoreOpener::claim_state(const ReplicaOptions& options, bool may_create) {
  const Status s = claim_store<kvs_state_api>(options.data_dir + "/state", options.state,
                                              may_create, &state_dir_);
  return s.ok() ? s : store_failed(options, "state", options.state, s);
}

Status StoreOpener::claim_log(const ReplicaOptions& options, bool may_create, const char* folder) {
  const Status s =
      claim_store<kvs_log_api>(options.data_dir + '/' + folder, options.log, may_create, &log_dir_);
  return s.ok() ? s : store_failed(options, "log", options.log, s);
}

Status StoreOpener::open_log(const ReplicaOptions& options, const KeyringFile& keys,
                             plugin::LogStore* log) {
  const Status s = open_store<kvs_log_api>(options, options.log, keys, &log_dir_, log);
  return s.ok() ? s : store_failed(options, "log", options.log, s);
}

void StoreOpener::upgrade_state(uint32_t feature_level, plugin::StateStore* state) {
  if (feature_level < kv::kValueFilesLevel) return;
  std::call_once(upgraded_, [&] {
    if (state_dir_.has_next_format()) return;
    const Status marked = state_dir_.allow_next_format();
    if (marked.ok()) return state->upgrade();
    KVS_LOG(kWarn, "server", "the state keeps its older format until the next start: {}",
            marked.message());
  });
}

}  // namespace kvstore::node::runtime
