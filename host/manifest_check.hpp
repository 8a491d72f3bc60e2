// Validation of plugin manifests and function tables.  Internal to the loader.
#pragma once

#include <string>

#include <kvstore/abi/plugin.h>

#include "base/status.hpp"

namespace kvstore::host {

// An error that names the plugin's file.
Status plugin_error(Code code, const std::string& path, const std::string& what);

// Checks everything that can be read without running the plugin; `path` names it in errors.
Status check_manifest(const std::string& path, const kvs_plugin_manifest* manifest);

// Checks that the plugin offers `interface_id` and supports this host's minor version of it.
Status check_interface(const std::string& path, const kvs_plugin_manifest& manifest,
                       const std::string& interface_id);

// Checks that a function table has every function of ABI 1.0.  Test later ones with KVS_HAS.
Status check_table(const std::string& path, const std::string& interface_id, const void* table);

}  // namespace kvstore::host
