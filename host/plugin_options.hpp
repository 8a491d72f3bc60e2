// Host-side handling of plugin options, driven by the plugins' schemas.
//
// An option with "writeOnly": true is secret.
//
// The host supports four optional keywords in addition to JSON Schema:
//   "x-defaults": {"log": 8, "state": 64}   per-role defaults
//   "x-compatibility": {"etcd": true}       defaults by the key `compatibility`
//   "x-memory-divisor": 32                  the default is at most 1/32 of the node's memory
//   "x-descriptors": 2                      each unit of this limit may use two file descriptors;
//                                           0: none, but it is lowered in proportion to the others
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/status.hpp"
#include "host/config.hpp"

namespace kvstore::host {

class Loader;

// The options of one plugin in one role.  Points into the Config, which must outlive it.
struct PluginOptions {
  std::string name;    // for messages: "log", "state", "transport", or the name of an API
  std::string schema;  // empty: the plugin has none
  std::string* options_json;
  bool for_clients;
};

// Loads the configured plugins and returns their options.
Result<std::vector<PluginOptions>> plugin_options(Config* config, Loader* loader);

// Replaces durations and sizes with a unit, such as "30s", with the numbers that plugins expect.
Status read_option_units(Config* config, Loader* loader);

// Sets the options that have another default in the configured `compatibility`, or with the node's
// memory.
void adapt_defaults(Config* config, Loader* loader);

// Fills in the default for every option that is not set.
void add_defaults(const std::vector<PluginOptions>& all);

// Replaces secret options with "***".  If a plugin cannot be loaded, all its options are secret.
void hide_secrets(Config* config, Loader* loader);

// Returns kInvalid if a secret option was set by one of `flag_keys`, the dotted paths of --set.
Status check_no_secret_flags(Config config, const std::vector<std::string>& flag_keys,
                             Loader* loader);

// Lowers plugin limits so that their combined file descriptor use fits `limit`, the process's open
// file limit.  Up to half of the descriptors are reserved for storage and peers.
//
// Returns a warning that lists the lowered limits, or "" if nothing changed.  Returns kInvalid if
// `limit` is too low for the node to run.
Result<std::string> fit_descriptors(uint64_t limit, const std::vector<PluginOptions>& all);

}  // namespace kvstore::host
