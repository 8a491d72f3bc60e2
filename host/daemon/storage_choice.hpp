// Reconciles the configured storage plugins with those that wrote the data directory.
#pragma once

#include <string>
#include <vector>

#include "host/config.hpp"
#include "host/loader.hpp"

namespace kvstore::host {

// A role for which the configuration names another plugin than the directory has.
struct EngineChange {
  std::string role;  // "log" or "state"
  std::string old_id, new_id;
  std::string old_plugin;  // its name in plugin_dir; empty if it is not there

  // Returns what a start with convert_storage will do about it.
  std::string describe(const Config& config) const;
};

// Chooses the log and state plugins if the configuration does not name them.  Such a choice is
// never among the returned changes.
std::vector<EngineChange> choose_storage(Config* config, Loader* loader);

}  // namespace kvstore::host
