// Command-line parsing for kvstore-server.
// Precedence, highest first: flags, environment, configuration file, defaults.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/status.hpp"
#include "host/config.hpp"
#include "runtime/salvage/request.hpp"

namespace kvstore::host {

enum class Action {
  kRun,
  kCheckConfig,  // the configuration is valid; load the plugins, then exit
  kPrintConfig,
  kListPlugins,
  kSalvage,
  kExit  // print `output` (help or version) and exit
};

using node::runtime::SalvageRequest;

struct CommandLine {
  Action action = Action::kRun;
  Config config;       // for kListPlugins only plugin_dir and log_level need be meaningful
  std::string output;  // for kExit: the text to print on stdout
  // Prefix for errors found while loading plugins: "--config: PATH: ".  Empty if there is no file.
  std::string config_prefix;
  std::vector<std::string> flag_keys{};  // the dotted paths of --set
  std::string watched_file{};            // the configuration file, with --watch-config
  std::string config_text{};             // its content when it was parsed
  SalvageRequest salvage{};              // for kSalvage
  bool has_detailed_exit_code = false;
};

// Exit code for a usage or configuration error.
inline constexpr int kExitUsage = 2;
// With --detailed-exit-code: the data directory is damaged, so a restart cannot help.
inline constexpr int kExitDamaged = 3;
// With --detailed-exit-code: a conversion has failed, and each restart would repeat its copy.
inline constexpr int kExitNotConverted = 4;

// Reads an environment variable; nullptr when it is not set.
using Environment = std::function<const char*(const char*)>;

// Parses the arguments and builds the configuration.  `arguments` starts with the program name.
// The default plugin_dir is relative to `program_dir`, the directory of the executable.  On
// failure, the caller should print the one-line message to stderr and exit with kExitUsage.
Result<CommandLine> parse_command_line(const std::vector<std::string>& arguments,
                                       const Environment& environment,
                                       const std::string& program_dir, const std::string& version);

// A value in JSON for a dotted key, and the name of its source.
struct Preset {
  std::string source, key, json;
};
// The same, but starts from `presets`.  All other sources override them.
Result<CommandLine> parse_after_presets(const std::vector<Preset>& presets,
                                        const std::vector<std::string>& arguments,
                                        const Environment& environment,
                                        const std::string& program_dir, const std::string& version);

// Returns an error for each KVSTORE_* variable that looks like a setting, but has no effect.  Adds
// a warning to `config` for other unknown ones.  `variables` is a list like environ.
std::vector<Status> check_variables(const char* const* variables, Config* config);

// Returns the directory of the running executable, or "." if it cannot be determined.
std::string program_directory();

}  // namespace kvstore::host
