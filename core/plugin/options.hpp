// Options for opening plugin instances.
#pragma once

#include <string>

namespace kvstore::plugin {

// Mirrors kvs_storage_options.
struct StorageOptions {
  std::string data_dir;       // exclusive to this instance
  std::string config_json{};  // the plugin's "options" object, "" or "{}" for none
  bool create = false;        // create the instance; if false, a missing one is kNotFound
  bool read_only = false;
};

// Configures the proxy between a wrapper and its plugin. Without checks and metrics, the plugin's
// table is called directly.
struct ProxyOptions {
  // Checks the pre- and postconditions of every call. A violation by the plugin is logged as
  // PLUGIN_BUG and becomes kInternal. A violation by the host aborts the process.
  bool checked = false;
  // Measures call latencies if the host offers "kvstore.host.metrics/1".
  bool metrics = true;
  // The label `plugin` of metrics and the name in reports, e.g. "storage-leveldb".
  std::string plugin;
};

}  // namespace kvstore::plugin
