// Finds, checks and loads plugins.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <kvstore/abi/api.h>
#include <kvstore/abi/log.h>
#include <kvstore/abi/plugin.h>
#include <kvstore/abi/state.h>
#include <kvstore/abi/transport.h>

#include "base/status.hpp"

namespace kvstore::host {

class Services;

// A description of a loaded plugin.
struct PluginInfo {
  struct Interface {
    std::string id;
    uint32_t minor = 0;
  };
  std::string name;  // the file name without .so
  std::string path;  // absolute
  std::string id;
  std::string version;
  std::string summary;
  std::string build;
  std::string config_schema;  // JSON Schema for its options; may be empty
  uint16_t abi_major = 0;
  uint16_t abi_minor = 0;
  std::vector<Interface> interfaces;

  // "storage-leveldb id=kvstore.storage-leveldb version=0.1.0 ...", for logs.
  std::string to_string() const;
};

// Loads plugins and returns their function tables.
//
// Plugins are named as in the configuration: "storage-leveldb" means
// <plugin_dir>/storage-leveldb.so, and a name that contains a slash is a path.  Each file is loaded
// only once.  Shared objects stay mapped until the process exits, even after unload_all().
//
// Lifecycle: close all plugin instances before calling unload_all() or the destructor.
// Concurrency: not thread-safe.
// Errors: the one-line message names the file, the problem and the fix.  The code is:
// - kNotFound or kInvalid for a missing or invalid file;
// - kIncompatible for a version mismatch;
// - kUnsupported for a missing interface;
// - otherwise, the code returned by the plugin's load().
class Loader {
 public:
  // `services` must outlive the loader.
  Loader(std::string plugin_dir, Services* services);
  ~Loader();
  Loader(const Loader&) = delete;
  Loader& operator=(const Loader&) = delete;

  // Each returns an interface table that has every function of ABI 1.0.  `options_json` is
  // validated against the plugin's config_schema.  `where` identifies the options in errors, for
  // example "node1.json: /log/options".
  Result<const kvs_log_api*> log(const std::string& plugin, const std::string& options_json,
                                 const std::string& where);
  Result<const kvs_state_api*> state(const std::string& plugin, const std::string& options_json,
                                     const std::string& where);
  Result<const kvs_transport_api*> transport(const std::string& plugin,
                                             const std::string& options_json,
                                             const std::string& where);
  Result<const kvs_api_api*> api(const std::string& plugin, const std::string& options_json,
                                 const std::string& where);

  // Loads a plugin without using it.
  Result<PluginInfo> inspect(const std::string& plugin);
  // Names of the files in plugin_dir that end in .so, sorted.
  std::vector<std::string> available() const;

  // The plugins loaded so far, in order.
  std::vector<PluginInfo> loaded() const;

  // Calls each plugin's unload() in reverse load order.  All instances must be closed.  Idempotent.
  void unload_all();

 private:
  struct Plugin;
  Result<Plugin*> load(const std::string& name);
  Result<const void*> interface(const std::string& name, const char* id,
                                const std::string& options_json, const std::string& where);

  const std::string plugin_dir_;
  Services* const services_;
  std::vector<std::unique_ptr<Plugin>> plugins_;
};

}  // namespace kvstore::host
