#include "host/daemon/storage_choice.hpp"

#include <tuple>

#include <fmt/format.h>

#include "data_dir/identity_file.hpp"

namespace kvstore::host {
namespace {

// Returns the name of the plugin in plugin_dir with the given id, or `otherwise` if there is none.
// For a new data directory the id is empty, and no plugins are loaded.
std::string name_of(const std::string& id, const char* otherwise, Loader* loader) {
  if (id.empty()) return otherwise;
  for (const std::string& name : loader->available()) {
    const Result<PluginInfo> info = loader->inspect(name);
    if (info && info->id == id) return name;
  }
  return otherwise;
}

}  // namespace

std::string EngineChange::describe(const Config& config) const {
  const std::string change =
      fmt::format("the {} in {} from {} to {}", role, config.data_dir, old_id, new_id);
  if (!old_plugin.empty()) return "the next start will convert " + change;
  return fmt::format("cannot convert {}: put the old plugin into {}", change, config.plugin_dir);
}

std::vector<EngineChange> choose_storage(Config* config, Loader* loader) {
  // Ignore errors here.  The server reports an unreadable directory or a plugin mismatch.
  const auto found = read_identity(config->data_dir);
  const auto known = (found ? *found : std::nullopt).value_or(IdentityFile());
  std::vector<EngineChange> changes;
  for (const auto& [role, plugin, old_id, otherwise] :
       {std::tuple{"log", &config->log.plugin, known.log_plugin, "log-file"},
        std::tuple{"state", &config->state.plugin, known.state_plugin, "storage-leveldb"}}) {
    if (plugin->empty()) {
      *plugin = name_of(old_id, otherwise, loader);
    } else if (!old_id.empty()) {
      const Result<PluginInfo> chosen = loader->inspect(*plugin);
      if (chosen && chosen->id != old_id)
        changes.push_back({role, old_id, chosen->id, name_of(old_id, "", loader)});
    }
  }
  return changes;
}

}  // namespace kvstore::host
