#include "runtime/node_info.hpp"

#include <nlohmann/json.hpp>

namespace kvstore::node::runtime {

PluginUse encryption_plugin(const ProcessOptions& options) {
  PluginUse use;
  use.id = "kvstore.seal";
  use.version = options.version;
  return use;
}

std::string node_info_json(const ProcessOptions& options) {
  nlohmann::ordered_json info;
  info["version"] = options.version;
  info["commit"] = options.commit;
  auto plugins = nlohmann::ordered_json::array();
  auto add = [&](const std::string& role, const PluginUse& use) {
    plugins.push_back(
        {{"role", role}, {"id", use.id}, {"version", use.version}, {"path", use.path}});
  };
  add("log", options.replica.log);
  add("state", options.replica.state);
  add("transport", options.transport);
  if (options.master_keys.key) add("encryption", encryption_plugin(options));
  for (const ApiUse& api : options.apis) add("api", api.plugin);
  info["plugins"] = std::move(plugins);
  return info.dump();
}

}  // namespace kvstore::node::runtime
