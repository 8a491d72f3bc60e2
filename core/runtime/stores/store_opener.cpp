#include "runtime/stores/store_opener.hpp"

#include <type_traits>
#include <utility>

#include "base/log.hpp"
#include "plugin/state_features.hpp"
#include "runtime/auth/auth_startup.hpp"
#include "runtime/disk/startup_checks.hpp"

namespace kvstore::node::runtime {
namespace {

template <typename Table>
StorageOwner owner_of(const PluginUse& use) {
  const char* interface_id = std::is_same_v<Table, kvs_log_api> ? KVS_LOG_ID : KVS_STATE_ID;
  const auto* table = static_cast<const Table*>(use.table);
  StorageOwner owner{use.id, interface_id, table->format};
  if constexpr (std::is_same_v<Table, kvs_state_api>)
    owner.next_format = plugin::next_format(table);
  return owner;
}

template <typename Table>
Status claim_store(const std::string& path, const PluginUse& use, bool may_create,
                   StorageDirectory* dir) {
  Result<StorageDirectory> claimed =
      StorageDirectory::claim(path, owner_of<Table>(use), may_create);
  if (claimed) *dir = std::move(*claimed);
  if (may_create || claimed.status().code() != Code::kIncompatible) return claimed.status();
  // The plugin is the one that node.json names, so another name in the folder is damage.
  const Result<std::string> named = storage_plugin_of(path);
  return named && *named != use.id ? corrupt(claimed.status().message()) : claimed.status();
}

template <typename Table, typename Store>
Status open_store(const ReplicaOptions& options, const PluginUse& use, const KeyringFile& keys,
                  StorageDirectory* dir, Store* store, bool salvages = false) {
  Result<Store> opened = Store::open(static_cast<const Table*>(use.table), use.host,
                                     {dir->path(), use.config_json, dir->is_new(), keys.keyring(),
                                      options.group, options.cache_percent(), salvages},
                                     {options.checked, use.id});
  if (!opened) return opened.status();
  *store = std::move(*opened);
  return dir->finish_open();
}

template <typename Table, typename Store>
Status open_damaged_store(const std::string& path, const ReplicaOptions& options,
                          const PluginUse& use, const KeyringFile& keys, StorageDirectory* dir,
                          Store* store) {
  Status status = StorageDirectory::replace_damaged_marker(path, owner_of<Table>(use));
  if (status.ok()) status = claim_store<Table>(path, use, /*may_create=*/false, dir);
  if (status.ok()) status = open_store<Table>(options, use, keys, dir, store, /*salvages=*/true);
  return status.code() == Code::kUnsupported ? open_store<Table>(options, use, keys, dir, store)
                                             : status;
}

Status store_failed(const char* role, const PluginUse& plugin, const Status& status) {
  Status error = with_role(role, plugin, status);
  // Only a directory without node.json may have no store yet.
  if (status.code() != Code::kNotFound) return error;
  return {status.code(), error.message() + ": it was lost, and an old copy cannot replace it"};
}

}  // namespace

Status StoreOpener::claim(const ReplicaOptions& options, bool is_fresh, bool restores) {
  const std::string& dir = options.data_dir;
  // The mark tells the stores of an interrupted first start from those that lost their node.json.
  const bool must_be_new = is_fresh && !restores && !is_marked_catching_up(dir);
  const auto failed = [&](const char* role, const PluginUse& plugin, const Status& status) {
    // node.json names the engines, so without it the store may not be that of the chosen plugin.
    if (must_be_new && status.code() == Code::kIncompatible &&
        layout::has(layout::path(dir, role), layout::kEngineMark))
      return lacks_identity(dir);
    return store_failed(role, plugin, status);
  };
  Status s =
      claim_store<kvs_log_api>(layout::path(dir, layout::kLog), options.log, is_fresh, &log_dir_);
  if (!s.ok()) return failed(layout::kLog, options.log, s);
  s = claim_store<kvs_state_api>(layout::path(dir, layout::kState), options.state, is_fresh,
                                 &state_dir_);
  if (!s.ok()) return failed(layout::kState, options.state, s);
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
  if (!s.ok()) return store_failed(layout::kState, options.state, s);
  if (state_dir_.has_next_format()) state->upgrade();
  return Status();
}

Status StoreOpener::claim_state(const ReplicaOptions& options, bool may_create) {
  const Status s = claim_store<kvs_state_api>(layout::path(options.data_dir, layout::kState),
                                              options.state, may_create, &state_dir_);
  return s.ok() ? s : store_failed(layout::kState, options.state, s);
}

Status StoreOpener::claim_log(const ReplicaOptions& options, bool may_create, const char* folder) {
  const Status s = claim_store<kvs_log_api>(layout::path(options.data_dir, folder), options.log,
                                            may_create, &log_dir_);
  return s.ok() ? s : store_failed(layout::kLog, options.log, s);
}

Status StoreOpener::open_log(const ReplicaOptions& options, const KeyringFile& keys,
                             plugin::LogStore* log) {
  const Status s = open_store<kvs_log_api>(options, options.log, keys, &log_dir_, log);
  return s.ok() ? s : store_failed(layout::kLog, options.log, s);
}

Status StoreOpener::open_damaged(const ReplicaOptions& options, const KeyringFile& keys,
                                 plugin::LogStore* log) {
  return open_damaged_store<kvs_log_api>(layout::path(options.data_dir, layout::kLog), options,
                                         options.log, keys, &log_dir_, log);
}

Status StoreOpener::open_damaged(const ReplicaOptions& options, const KeyringFile& keys,
                                 plugin::StateStore* state) {
  return open_damaged_store<kvs_state_api>(layout::path(options.data_dir, layout::kState), options,
                                           options.state, keys, &state_dir_, state);
}

Status StoreOpener::check_in_place() const {
  const Status log = log_dir_.check_in_place();
  return !log.ok() || state_dir_.path().empty() ? log : state_dir_.check_in_place();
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
