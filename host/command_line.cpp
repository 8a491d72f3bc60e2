#include "host/command_line.hpp"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <sstream>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <CLI/CLI.hpp>

#include "host/flag_values.hpp"
#include "host/json_check.hpp"
#include "host/lost_settings.hpp"
#include "host/user_path.hpp"

namespace kvstore::host {
namespace {

struct Flag {
  const char* name;         // "--node-id"
  const char* environment;  // "KVSTORE_NODE_ID"
  const char* key;          // configuration key; nullptr if the flag is handled separately
  const char* type;         // of its value, shown in the help; nullptr if it takes none
  const char* help;
};

constexpr Flag kFlags[] = {
    {"--node-id", "KVSTORE_NODE_ID", "node_id", "NAME", "Name of this node, unique in the cluster"},
    {"--zone", "KVSTORE_ZONE", "zone", "NAME", "Zone or datacenter in which this node runs"},
    {"--bind-address", "KVSTORE_BIND_ADDRESS", "bind_address", "HOST:PORT",
     "Address to listen on for other nodes (default 127.0.0.1:7001)"},
    {"--advertise-address", "KVSTORE_ADVERTISE_ADDRESS", "advertise_address", "HOST:PORT",
     "Address advertised to other nodes (default: the bind address)"},
    {"--http-address", "KVSTORE_HTTP_ADDRESS", nullptr, "HOST:PORT",
     "Address of the HTTP API (default 127.0.0.1:8081)"},
    {"--http-port", "KVSTORE_HTTP_PORT", nullptr, "PORT",
     "Port of the HTTP API; overrides the port in its address"},
    {"--grpc-port", "KVSTORE_GRPC_PORT", nullptr, "PORT",
     "Serve etcd's API and the native gRPC API on this port, on the host of the HTTP API"},
    {"--metrics-address", "KVSTORE_METRICS_ADDRESS", "metrics_address", "HOST:PORT",
     "Serve the probes and /metrics on this address too, without TLS or a user"},
    {"--compatibility", "KVSTORE_COMPATIBILITY", "compatibility", "none|etcd",
     "With etcd: serve gRPC (default port 2379) and keep the history until a client compacts it"},
    {"--data-dir", "KVSTORE_DATA_DIR", "data_dir", "DIR",
     "Data directory of this node (default data/NAME)"},
    {"--peers", "KVSTORE_PEERS", nullptr, "HOST:PORT,...",
     "Nodes to contact in order to join a cluster"},
    {"--initial-members", "KVSTORE_INITIAL_MEMBERS", nullptr, "NAME=HOST:PORT,...",
     "Initial members of a new cluster; use the same list on every member"},
    {"--config", "KVSTORE_CONFIG", nullptr, "FILE", "Configuration file (JSON)"},
    {"--log-level", "KVSTORE_LOG_LEVEL", "log_level", "LIST",
     "trace, debug, info, warn, error or off, with optional per-module levels: info,raft=debug"},
    {"--log-file", "KVSTORE_LOG_FILE", "log_file", "FILE",
     "Append log lines to this file (default: stderr)"},
    {"--plugin-dir", "KVSTORE_PLUGIN_DIR", "plugin_dir", "DIR",
     "Plugin directory (default ../lib/kvstore/plugins, relative to the executable)"},
    {"--salvage", "KVSTORE_SALVAGE", nullptr, "FILE",
     "Save this stopped node with all writes in its log, then exit. Each keyspace but default goes "
     "to FILE.NAME"},
    {"--salvage-keyspace", "KVSTORE_SALVAGE_KEYSPACE", nullptr, "NAME",
     "With --salvage: save only this keyspace, to FILE"},
};

constexpr Flag kWithoutJournal = {
    "--salvage-without-journal", "KVSTORE_SALVAGE_WITHOUT_JOURNAL", nullptr, nullptr,
    "With --salvage-keyspace: ignore a damaged journal, which can lose the newest writes"};
constexpr Flag kSalvageDamaged = {
    "--salvage-damaged", "KVSTORE_SALVAGE_DAMAGED", nullptr, nullptr,
    "With --salvage: try even if the data was found damaged, or differs from that of the cluster"};
constexpr Flag kSalvageInPlace = {
    "--salvage-in-place", "KVSTORE_SALVAGE_IN_PLACE", nullptr, nullptr,
    "With --salvage: need no room for a copy. The node can then never rejoin its cluster"};
constexpr Flag kBootstrap = {
    "--bootstrap", "KVSTORE_BOOTSTRAP", "bootstrap", nullptr,
    "Create a new single-node cluster. If kvstore-client restored a snapshot or a backup into the "
    "data directory, start from it"};
constexpr Flag kInsecure = {"--insecure", "KVSTORE_INSECURE", "insecure", nullptr,
                            "Allow addresses other than loopback without a login for clients, or "
                            "without TLS between nodes"};
constexpr Flag kHoldLevel = {"--hold-feature-level", "KVSTORE_HOLD_FEATURE_LEVEL",
                             "hold_feature_level", nullptr,
                             "Do not raise the cluster's feature level automatically, so that an "
                             "upgrade can be rolled back"};
constexpr Flag kWatchConfig = {"--watch-config", "KVSTORE_WATCH_CONFIG", nullptr, nullptr,
                               "Reload the configuration file whenever it changes"};
constexpr Flag kDetailedExit = {
    "--detailed-exit-code", "KVSTORE_DETAILED_EXIT_CODE", nullptr, nullptr,
    "Exit with 3 for a damaged data directory, 4 for a failed conversion"};
constexpr Flag kCheckConfig = {"--check-config", "KVSTORE_CHECK_CONFIG", nullptr, nullptr,
                               "Check configuration and plugins, then exit"};
constexpr Flag kPrintConfig = {"--print-config", "KVSTORE_PRINT_CONFIG", nullptr, nullptr,
                               "Print the effective configuration, then exit"};
constexpr Flag kListPlugins = {"--list-plugins", "KVSTORE_LIST_PLUGINS", nullptr, nullptr,
                               "List the plugins in the plugin directory, then exit"};
constexpr Flag kSwitches[] = {kWithoutJournal, kSalvageDamaged, kSalvageInPlace, kBootstrap,
                              kInsecure,       kHoldLevel,      kWatchConfig,    kDetailedExit,
                              kCheckConfig,    kPrintConfig,    kListPlugins};

enum class Origin { kEnvironment, kFlag };

// A value and the name of its source, for error messages.
struct Setting {
  std::string source;
  std::string value;
  Origin origin;
};

// Trims KEY=VALUE.  Keeps the blanks after a path that exists with them, because it may hold data.
std::string trim_assignment(const std::string& text) {
  const std::string_view trimmed = sdk::trim(text);
  std::string value = text.substr(text.find('=') + 1);
  if (value.starts_with("file:")) value.erase(0, value.find(':') + 1);
  if (trimmed.empty() || !path_exists(value)) return std::string(trimmed);
  return trimmed.data();  // up to the end of `text`
}

// Looks up raw settings.  A flag hides the environment variable of the same name.
class Settings {
 public:
  Settings(const CLI::App& app, const Environment& environment)
      : app_(app), environment_(environment) {}

  std::optional<Setting> find(const Flag& flag) const {
    const auto& values = app_.get_option(flag.name)->results();
    if (values.empty()) return from_environment(flag.environment);
    return Setting{flag.name, values.back(), Origin::kFlag};
  }

  std::optional<Setting> find(const Flag& flag, Origin origin) const {
    const auto setting = find(flag);
    return setting && setting->origin == origin ? setting : std::nullopt;
  }

  // Returns the KEY.PATH=VALUE arguments of both --set and KVSTORE_SET.
  std::vector<Setting> assignments() const {
    std::vector<Setting> all;
    for (const std::string& text : app_.get_option("--set")->results()) {
      all.push_back({"--set", text, Origin::kFlag});
    }
    const char* const list = environment_("KVSTORE_SET");
    std::istringstream parts(list != nullptr ? list : "");
    for (std::string part; std::getline(parts, part, ';');) {
      const std::string text = trim_assignment(part);
      if (!text.empty()) all.push_back({"KVSTORE_SET", text, Origin::kEnvironment});
    }
    return all;
  }

 private:
  std::optional<Setting> from_environment(const char* name) const {
    const char* const found = environment_(name);
    std::string value = found != nullptr ? found : "";
    if (value.ends_with('\r') && !path_exists(value)) value.pop_back();
    // Kubernetes sets KVSTORE_HTTP_PORT to a URL if there is a service named kvstore-http.
    if (value.empty() || (std::string_view(name).ends_with("_PORT") && value.starts_with("tcp://")))
      return std::nullopt;
    return Setting{name, value, Origin::kEnvironment};
  }

  const CLI::App& app_;
  const Environment& environment_;
};

const Flag& flag(const std::string& name) {
  return *std::find_if(std::begin(kFlags), std::end(kFlags),
                       [&](const Flag& f) { return name == f.name; });
}

// Encodes `text` as a JSON string.  Invalid UTF-8 is returned unchanged, so that
// ConfigBuilder::set() rejects it.
std::string json_string(const std::string& text) {
  return sdk::is_utf8(text) ? Json(text).dump() : text;
}

void declare(CLI::App& app) {
  for (const Flag& f : kFlags) {
    const std::string help = std::string(f.help) + " [" + f.environment + ']';
    app.add_option(f.name, help)->type_name(f.type)->expected(1);
  }
  const std::string set_help =
      "Set any configuration key; may be repeated: --set raft.heartbeat_ms=50 [KVSTORE_SET, "
      "separated by ';']";
  app.add_option("--set", set_help)
      ->type_name("KEY.PATH=VALUE")
      ->expected(1)
      ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
  for (const Flag& s : kSwitches) {
    const std::string help = std::string(s.help) + " [" + s.environment + ']';
    app.add_flag(s.name, help);
  }
  app.footer(
      "Precedence, highest first: flags, environment, configuration file, defaults.\n"
      "All configuration keys are described in docs/reference/settings.md.\n\n"
      "Single-node cluster: kvstore-server --node-id node1 --bootstrap\n"
      "Three-node cluster:  kvstore-server --node-id node1 --bind-address 10.0.0.1:7001 \\\n"
      "    --set tls.dir=certs/node1 --set auth.required=true \\\n"
      "    --initial-members node1=10.0.0.1:7001,node2=10.0.0.2:7001,node3=10.0.0.3:7001\n"
      "  Run the same command on node2 and node3, with their own names and addresses.");
}

Result<bool> parse_boolean(const Setting& setting) {
  if (setting.value == "true" || setting.value == "1") return true;
  if (setting.value == "false" || setting.value == "0") return false;
  return Status(Code::kInvalid,
                setting.source + ": must be true or false, got \"" + setting.value + '"');
}

Result<uint16_t> parse_port(const Setting& setting) {
  if (const auto port = sdk::parse_number<uint16_t>(setting.value)) return *port;
  return Status(Code::kInvalid,
                setting.source + ": must be a port in 0..65535, got \"" + setting.value + '"');
}

Status apply_sets(const Settings& settings, Origin origin, ConfigBuilder* builder) {
  constexpr size_t kAssignmentsMax = 256;  // each one checks the whole configuration
  const std::vector<Setting> all = settings.assignments();
  if (all.size() > kAssignmentsMax)
    return invalid("--set and KVSTORE_SET have more than 256 settings: use --config");
  for (const Setting& one : all) {
    if (one.origin != origin) continue;
    size_t equals = one.value.find('=');
    if (equals == 0 || equals == one.value.npos) {
      return Status(Code::kInvalid, one.source + ": \"" + one.value +
                                        "\" is not KEY.PATH=VALUE, e.g. raft.heartbeat_ms=50");
    }
    const std::string key = one.value.substr(0, equals);
    Status status = builder->set(one.source + ' ' + key, key, one.value.substr(equals + 1));
    if (!status.ok()) return status;
  }
  return Status();
}

Status apply_flags(const Settings& settings, Origin origin, ConfigBuilder* builder) {
  for (const Flag& f : kFlags) {
    if (f.key == nullptr) continue;
    if (auto setting = settings.find(f, origin)) {
      Status status = builder->set(setting->source, f.key, json_string(setting->value));
      if (!status.ok()) return status;
    }
  }
  for (const auto& [name, key] :
       {std::pair{"--peers", "peers"}, std::pair{"--initial-members", "initial_members"}}) {
    auto setting = settings.find(flag(name), origin);
    if (!setting) continue;
    const std::string list = sdk::is_utf8(setting->value)
                                 ? Json(sdk::split_addresses(setting->value)).dump()
                                 : setting->value;
    if (Status status = builder->set(setting->source, key, list); !status.ok()) return status;
  }
  if (auto setting = settings.find(flag("--http-address"), origin)) {
    Status status = builder->set_http_address(setting->source, setting->value);
    if (!status.ok()) return status;
  }
  if (auto setting = settings.find(flag("--http-port"), origin)) {
    Result<uint16_t> port = parse_port(*setting);
    if (!port) return port.status();
    Status status = builder->set_http_port(setting->source, *port);
    if (!status.ok()) return status;
  }
  if (auto setting = settings.find(flag("--grpc-port"), origin)) {
    Result<uint16_t> port = parse_port(*setting);
    if (!port) return port.status();
    Status status = builder->set_grpc_port(setting->source, *port);
    if (!status.ok()) return status;
  }
  for (const Flag& f : {kBootstrap, kInsecure, kHoldLevel}) {
    auto setting = settings.find(f, origin);
    if (!setting) continue;
    Result<bool> on = parse_boolean(*setting);
    if (!on) return on.status();
    Status status = builder->set(setting->source, f.key, *on ? "true" : "false");
    if (!status.ok()) return status;
  }
  return Status();
}

Result<bool> is_on(const Settings& settings, const Flag& option) {
  const auto setting = settings.find(option);
  return setting ? parse_boolean(*setting) : false;
}

// Returns the requested action.  If several are requested, the first one listed below wins.
Result<Action> chosen_action(const Settings& settings) {
  const std::pair<Flag, Action> actions[] = {{kListPlugins, Action::kListPlugins},
                                             {kPrintConfig, Action::kPrintConfig},
                                             {kCheckConfig, Action::kCheckConfig}};
  for (const auto& [s, action] : actions) {
    Result<bool> on = is_on(settings, s);
    if (!on) return on.status();
    if (*on && settings.find(flag("--salvage"), Origin::kFlag))
      return invalid(std::string(s.name) + " cannot be combined with --salvage");
    if (*on) return action;
  }
  return settings.find(flag("--salvage")) ? Action::kSalvage : Action::kRun;
}

Status read_salvage_flags(const Settings& settings, SalvageRequest* out) {
  for (const auto& [which, is_set] : {std::pair{&kWithoutJournal, &out->skips_journal},
                                      std::pair{&kSalvageDamaged, &out->accepts_damage},
                                      std::pair{&kSalvageInPlace, &out->is_in_place}}) {
    const Result<bool> value = is_on(settings, *which);
    if (!value) return value.status();
    *is_set = *value;
    if (*value && which != &kWithoutJournal && !settings.find(flag("--salvage")))
      return invalid(std::string(which->name) + " needs --salvage FILE");
  }
  const auto keyspace = settings.find(flag("--salvage-keyspace"));
  if (!keyspace)
    return out->skips_journal ? invalid("--salvage-without-journal needs --salvage-keyspace")
                              : Status();
  if (keyspace->value.empty() || !settings.find(flag("--salvage")))
    return invalid("--salvage-keyspace needs a name, and --salvage FILE");
  out->keyspace = keyspace->value;
  return Status();
}

// Reads the flags that are not keys of the configuration.
Status read_process_flags(const Settings& settings, CommandLine* out) {
  const Result<bool> watches = is_on(settings, kWatchConfig),
                     is_detailed = is_on(settings, kDetailedExit);
  if (!watches || !is_detailed) return (watches ? is_detailed : watches).status();
  out->has_detailed_exit_code = *is_detailed;
  const auto read_path = [&](const char* name, std::string* path) {
    const auto given = settings.find(flag(name));
    if (!given || given->value.empty()) return invalid(std::string(name) + " needs a file");
    const Result<std::string> resolved = resolve_path(given->value, &out->config.warnings);
    if (resolved) *path = *resolved;
    return resolved.status();
  };
  if (Status s = read_salvage_flags(settings, &out->salvage); !s.ok()) return s;
  if (out->action == Action::kSalvage) return read_path("--salvage", &out->salvage.file);
  if (!*watches) return Status();
  std::error_code ignored;
  if (read_path("--config", &out->watched_file).ok() &&
      std::filesystem::is_regular_file(out->watched_file, ignored))
    return Status();
  return invalid("--watch-config needs --config with a regular file");
}

Result<CommandLine> build(const std::vector<Preset>& presets, const Settings& settings,
                          const std::string& program_dir) {
  CommandLine out;
  Result<Action> action = chosen_action(settings);
  if (!action) return action.status();
  out.action = *action;

  ConfigBuilder builder;
  for (const auto& [source, key, json] : presets) {
    if (Status status = builder.set(source, key, json); !status.ok()) return status;
  }
  if (auto file = settings.find(flag("--config"))) {
    Status status = builder.add_file(file->value);
    if (!status.ok()) return Status(status.code(), file->source + ": " + status.message());
    out.config_text = builder.file_text();
    out.config_prefix = file->source + ": " + file->value + ": ";
  }
  for (const Origin origin : {Origin::kEnvironment, Origin::kFlag}) {
    if (Status status = apply_sets(settings, origin, &builder); !status.ok()) return status;
    if (Status status = apply_flags(settings, origin, &builder); !status.ok()) return status;
  }
  if (out.action == Action::kListPlugins) {
    // Listing plugins needs no node, but a valid configuration needs a name.
    Status status = builder.set("--list-plugins", "node_id", "\"unnamed\"");
    if (!status.ok()) return status;
  }
  Result<Config> config = builder.finish(program_dir);
  if (!config) return config.status();
  out.config = *config;
  if (Status status = read_process_flags(settings, &out); !status.ok()) return status;
  for (const Setting& one : settings.assignments()) {
    if (one.origin == Origin::kFlag)
      out.flag_keys.push_back(one.value.substr(0, one.value.find('=')));
  }
  return out;
}

}  // namespace

Result<CommandLine> parse_command_line(const std::vector<std::string>& arguments,
                                       const Environment& environment,
                                       const std::string& program_dir, const std::string& version) {
  return parse_after_presets({}, arguments, environment, program_dir, version);
}

Result<CommandLine> parse_after_presets(const std::vector<Preset>& presets,
                                        const std::vector<std::string>& arguments,
                                        const Environment& environment,
                                        const std::string& program_dir,
                                        const std::string& version) {
  CLI::App app("kvstore-server: one node of a replicated key-value store", "kvstore-server");
  app.set_version_flag("--version", "kvstore-server " + version);
  app.set_help_flag("--help,-h", "Print this help, then exit");
  declare(app);
  std::vector<std::string> words(arguments.begin() + (arguments.empty() ? 0 : 1), arguments.end());
  try {
    check_flag_values(app, &words);
    std::ranges::reverse(words);  // as CLI11 expects
    app.parse(words);
  } catch (const CLI::CallForHelp&) {
    return CommandLine{Action::kExit, {}, app.help(), {}};
  } catch (const CLI::CallForVersion&) {
    return CommandLine{Action::kExit, {}, "kvstore-server " + version + '\n', {}};
  } catch (const CLI::ParseError& e) {
    std::string message = e.what();
    if (dynamic_cast<const CLI::ExtrasError*>(&e) != nullptr) {
      // This error lists the arguments backwards, so pass them in reverse.
      message = CLI::ExtrasError(app.remaining_for_passthrough()).what();
    }
    std::replace(message.begin(), message.end(), '\n', ' ');
    return Status(Code::kInvalid, message + "; see kvstore-server --help");
  }
  return build(presets, Settings(app, environment), program_dir);
}

std::vector<Status> check_variables(const char* const* variables, Config* config) {
  std::vector<Nameable> settings{nameable_variable("KVSTORE_SET")};
  for (const Flag& f : kFlags) settings.push_back(nameable_variable(f.environment));
  for (const Flag& f : kSwitches) settings.push_back(nameable_variable(f.environment));
  for (const Nameable& key : nameable_keys()) settings.push_back(key);
  const EncryptionConfig& keys = config->encryption;
  std::vector<Status> errors;
  // A shell may have it for the client of a secured node.
  for (const char* const* one = variables; *one != nullptr && !config->tls.has_files(); ++one) {
    if (std::string_view text = *one; text.starts_with("KVSTORE_TLS=") && !text.ends_with('='))
      errors.push_back(
          invalid("KVSTORE_TLS is a variable of the client, so this node would serve no TLS: set "
                  "tls.dir, or remove it"));
  }
  for (const std::string& name : unknown_variables(variables)) {
    const std::string source = "env:" + name;
    if (source == keys.key || source == keys.old_key || source == keys.restore_key) continue;
    if (Status status = check_variable(name, settings); !status.ok()) {
      errors.push_back(std::move(status));
    } else {
      config->warnings.push_back("the environment variable " + name +
                                 " is unknown and has no effect");
    }
  }
  return errors;
}

std::string program_directory() {
  std::error_code error;
  std::filesystem::path self = std::filesystem::read_symlink("/proc/self/exe", error);
  return error ? "." : self.parent_path().string();
}

}  // namespace kvstore::host
