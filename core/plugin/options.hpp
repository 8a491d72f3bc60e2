// Options for opening plugin instances.
#pragma once

#include <cstdint>
#include <string>

namespace kvstore::seal {
class Keyring;
}

namespace kvstore::plugin {

// Options of a log or state, mostly those of kvs_storage_options.
struct StorageOptions {
  std::string data_dir;       // exclusive to this instance
  std::string config_json{};  // the plugin's "options" object, "" or "{}" for none
  bool create = false;        // the instance is new, see KVS_STORAGE_CREATE
  // If set, a proxy encrypts the data with these keys. They must outlive the instance.
  const seal::Keyring* keyring = nullptr;
  uint64_t group = 0;  // the proxy binds the data to this keyspace
  uint32_t cache_percent = 100;
  bool salvages = false;  // see KVS_STORAGE_SALVAGE
};

// Options common to all interfaces.
struct InstanceOptions {
  // Installs a proxy that checks the pre- and postconditions of every call. A violation by the
  // plugin is logged as PLUGIN_BUG and becomes kInternal. A violation by the host aborts.
  bool checked = false;
  // The label `plugin` of metrics and the name in reports, e.g. "storage-leveldb".
  std::string plugin;
};

}  // namespace kvstore::plugin
