#include "host/plugin_options.hpp"

#include <algorithm>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>

#include "host/config_values.hpp"
#include "host/json_check.hpp"
#include "host/loader.hpp"
#include "host/memory_budget.hpp"
#include "host/secret_options.hpp"

namespace kvstore::host {
namespace {

// Descriptors reserved for listeners, peer connections, the log, snapshot restore files and
// short-lived use by libraries.
constexpr uint64_t kOtherDescriptors = 128;

// Calls visit(name, schema) for each option.
template <typename Visit>
void each_option(const PluginOptions& plugin, Visit visit) {
  // The loader reports invalid schemas.
  const Json schema = sdk::parse_json<Json>(plugin.schema);
  if (!schema.is_object() || !schema.contains("properties")) return;
  for (const auto& [name, option] : schema["properties"].items()) visit(name, option);
}

Json default_of(const Json& option, const std::string& role) {
  const auto roles = option.find("x-defaults");
  if (roles != option.end() && roles->contains(role)) return roles->at(role);
  return option.value("default", Json());
}

// A plugin limit that determines how many file descriptors the plugin uses.
struct Bound {
  const PluginOptions* plugin;
  std::string option;
  uint64_t value;
  uint64_t least;
  uint64_t descriptors;  // per unit
};

std::vector<Bound> bounds_of(const std::vector<PluginOptions>& all) {
  std::vector<Bound> bounds;
  for (const PluginOptions& plugin : all) {
    const Json given = Json::parse(*plugin.options_json);
    each_option(plugin, [&](const std::string& name, const Json& option) {
      if (!option.contains("x-descriptors")) return;
      const Json value = given.value(name, default_of(option, plugin.name));
      // The loader rejects out-of-range values.
      if (!value.is_number_unsigned() || value > option.value("maximum", value)) return;
      bounds.push_back({&plugin, name, value.get<uint64_t>(), option.value("minimum", uint64_t{1}),
                        option["x-descriptors"].get<uint64_t>()});
    });
  }
  return bounds;
}

// The configured and minimum descriptor counts, either for clients or for storage and peers.
struct Demand {
  uint64_t most = 0, least = 0;
};

Demand demand_of(const std::vector<Bound>& bounds, bool for_clients) {
  Demand sum;
  for (const Bound& b : bounds) {
    if (b.plugin->for_clients != for_clients) continue;
    sum.most += b.value * b.descriptors;
    sum.least += std::min(b.value, b.least) * b.descriptors;
  }
  return sum;
}

// Scales all limits by the same factor.  Returns a description of the lowered limits.
std::string lower(const std::vector<Bound>& bounds, bool for_clients, uint64_t share) {
  const double factor =
      static_cast<double>(share) / static_cast<double>(demand_of(bounds, for_clients).most);
  std::string lowered;
  for (const Bound& b : bounds) {
    if (b.plugin->for_clients != for_clients || factor >= 1) continue;
    const auto part = static_cast<uint64_t>(static_cast<double>(b.value) * factor);
    const uint64_t value = std::min(b.value, std::max(b.least, part));
    Json options = Json::parse(*b.plugin->options_json);
    options[b.option] = value;
    *b.plugin->options_json = options.dump();
    lowered +=
        fmt::format("; {} of {}: {} instead of {}", b.option, b.plugin->name, value, b.value);
  }
  return lowered;
}

// The options of one plugin, and their place in the configuration.
struct Placed {
  std::string pointer;
  const std::string* plugin;
  std::string* options_json;
  std::string name;  // see PluginOptions
  bool for_clients = false;
};

std::vector<Placed> placed_options(Config* c) {
  std::vector<Placed> all = {
      {"/log/options", &c->log.plugin, &c->log.options_json, "log"},
      {"/state/options", &c->state.plugin, &c->state.options_json, "state"},
      {"/transport/options", &c->transport.plugin, &c->transport.options_json, "transport"}};
  for (size_t i = 0; i < c->apis.size(); ++i) {
    ApiChoice& api = c->apis[i];
    all.push_back(
        {fmt::format("/apis/{}/options", i), &api.plugin, &api.options_json, api.name, true});
  }
  return all;
}

// Returns true if --set with this dotted path sets all or part of the value at `pointer`.
bool flag_sets(std::string key, const std::string& pointer) {
  std::replace(key.begin(), key.end(), '.', '/');
  const auto overlaps = [&](const std::string& set) {
    return is_within(pointer, set) || is_within(set, pointer);
  };
  if (!is_within(key, "storage")) return overlaps('/' + key);
  const std::string rest = key.substr(std::string_view("storage").size());
  return overlaps("/log" + rest) || overlaps("/state" + rest);
}

}  // namespace

void hide_secrets(Config* config, Loader* loader) {
  for (const Placed& one : placed_options(config)) {
    const Result<PluginInfo> info = loader->inspect(*one.plugin);
    const Json schema = info ? sdk::parse_json<Json>(info->config_schema)
                             : Json::parse(R"({"additionalProperties": {"writeOnly": true}})");
    const Json options = Json::parse(*one.options_json);
    if (!secret_pointers(schema, options).empty())
      *one.options_json = without_secrets(schema, options).dump();
  }
}

Status check_no_secret_flags(Config config, const std::vector<std::string>& flag_keys,
                             Loader* loader) {
  for (const Placed& one : placed_options(&config)) {
    const Json options = Json::parse(*one.options_json);
    if (options.empty()) continue;
    const Result<PluginInfo> info = loader->inspect(*one.plugin);
    if (!info) continue;  // the caller reports this when it loads the plugin
    const Json schema = sdk::parse_json<Json>(info->config_schema);
    for (const std::string& secret : secret_pointers(schema, options)) {
      for (const std::string& key : flag_keys) {
        if (!flag_sets(key, one.pointer + secret)) continue;
        return invalid(
            fmt::format("--set {}: {}{} is a secret, and all users can see a command line; set it "
                        "in the configuration file",
                        key, one.pointer, secret));
      }
    }
  }
  return Status();
}

Status read_option_units(Config* config, Loader* loader) {
  for (const Placed& one : placed_options(config)) {
    Json options = Json::parse(*one.options_json);
    if (options.empty()) continue;
    const Result<PluginInfo> info = loader->inspect(*one.plugin);
    if (!info) continue;  // the caller reports this when it loads the plugin
    const Json schema = sdk::parse_json<Json>(info->config_schema);
    if (Status status = read_units(schema, one.pointer, &options); !status.ok()) return status;
    *one.options_json = options.dump();
  }
  return Status();
}

Result<std::vector<PluginOptions>> plugin_options(Config* config, Loader* loader) {
  std::vector<PluginOptions> all;
  for (const Placed& one : placed_options(config)) {
    const Result<PluginInfo> info = loader->inspect(*one.plugin);
    if (!info) return info.status();
    all.push_back({one.name, info->config_schema, one.options_json, one.for_clients});
  }
  return all;
}

void adapt_defaults(Config* config, Loader* loader) {
  const uint64_t budget_bytes = config->limits.memory_budget_bytes();
  const Result<std::vector<PluginOptions>> all = plugin_options(config, loader);
  if (!all) return;  // the caller reports this when it loads the plugin
  for (const PluginOptions& plugin : *all) {
    Json options = Json::parse(*plugin.options_json);
    each_option(plugin, [&](const std::string& name, const Json& option) {
      const auto defaults = option.find("x-compatibility");
      if (defaults != option.end() && defaults->contains(config->compatibility))
        options.emplace(name, defaults->at(config->compatibility));
      if (const auto lowered =
              lowered_default(option, default_of(option, plugin.name), budget_bytes))
        options.emplace(name, *lowered);
    });
    *plugin.options_json = options.dump();
  }
}

void add_defaults(const std::vector<PluginOptions>& all) {
  for (const PluginOptions& plugin : all) {
    Json options = Json::parse(*plugin.options_json);
    each_option(plugin, [&](const std::string& name, const Json& option) {
      const Json value = default_of(option, plugin.name);
      if (!options.contains(name) && !value.is_null()) options[name] = value;
    });
    *plugin.options_json = options.dump();
  }
}

Result<std::string> fit_descriptors(uint64_t limit, const std::vector<PluginOptions>& all) {
  const std::vector<Bound> bounds = bounds_of(all);
  const Demand own = demand_of(bounds, false), clients = demand_of(bounds, true);
  const uint64_t available = limit - std::min(limit, kOtherDescriptors);
  if (own.most + clients.most <= available) return std::string();
  const char* const remedy = "raise it with ulimit -n or systemd's LimitNOFILE";
  if (own.least + clients.least > available) {
    return Status(Code::kInvalid,
                  fmt::format("the open file limit is {}, but at least {} are needed: {}", limit,
                              kOtherDescriptors + own.least + clients.least, remedy));
  }
  const uint64_t left = available - std::min(available, clients.most);
  const uint64_t share = std::min(own.most, std::max({available / 2, left, own.least}));
  return fmt::format("the open file limit is {}, too low for the configuration: {} to {}{}{}",
                     limit, remedy, kOtherDescriptors + own.most + clients.most,
                     lower(bounds, false, share), lower(bounds, true, available - share));
}

}  // namespace kvstore::host
