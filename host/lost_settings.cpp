#include "host/lost_settings.hpp"

#include <algorithm>
#include <cctype>
#include <map>

#include <kvstore/sdk/text/ascii.hpp>

#include "host/config.hpp"
#include "host/spelling.hpp"

namespace kvstore::host {
namespace {

constexpr std::string_view kVariablePrefix = "KVSTORE_";
// These are read or set by kvstore-client, which often shares the server's environment.
constexpr std::string_view kClientVariables[] = {"BACKUP",
                                                 "BACKUP_KEEP",
                                                 "BACKUP_KEY_FILE",
                                                 "CERT_DIR",
                                                 "CLUSTER",
                                                 "LOCK_KEY",
                                                 "LOCK_REVISION",
                                                 "PASSWORD",
                                                 "PASSWORD_FILE",
                                                 "SERVER",
                                                 "TLS",
                                                 "TOKEN",
                                                 "TOKEN_FILE",
                                                 "USER",
                                                 "KEYSPACE",
                                                 "WATCH_KEY",
                                                 "WATCH_KEY_BASE64",
                                                 "WATCH_REVISION",
                                                 "WATCH_TYPE"};

// Adds the values below `key` with their dotted keys.  A list of strings is one value.
void add_settings(const std::string& key, const Json& value, std::map<std::string, Json>* out) {
  if (!value.is_object() && key != "apis") {
    out->emplace(key, value);
    return;
  }
  for (const auto& [name, member] : value.items())
    add_settings(key.empty() ? name : key + '.' + name, member, out);
}

std::map<std::string, Json> settings_of(const Json& document) {
  std::map<std::string, Json> settings;
  add_settings("", document, &settings);
  return settings;
}

std::map<std::string, Json> default_settings() {
  return settings_of(Json::parse(to_json(Config())));
}

// `name` and `known` are without the prefix.
std::string advice_for_variable(const std::string& name, std::vector<std::string> known) {
  std::map<std::string, std::string> keys;  // "AUTH_REQUIRED": "auth.required"
  for (const auto& [key, unused] : default_settings()) {
    std::string spelled = key;
    for (char& c : spelled) c = c == '.' ? '_' : static_cast<char>(std::toupper(c));
    if (std::ranges::count(known, spelled) != 0) continue;
    keys[spelled] = key;
    known.push_back(spelled);
  }
  const std::string meant = nearest(name, known);
  if (meant.empty()) return "see kvstore-server --help";
  if (keys.contains(meant)) return "use KVSTORE_SET=" + keys[meant] + "=VALUE";
  return "did you mean KVSTORE_" + meant + '?';
}

}  // namespace

bool describes_service(const std::string& name, std::string_view value) {
  return name == "PORT" || value.starts_with("tcp://") || name.ends_with("SERVICE_HOST") ||
         name.find("SERVICE_PORT") != name.npos || name.find("_TCP") != name.npos;
}

bool is_protection(const std::string& key) {
  return key == "auth.required" || key.starts_with("tls.") || key == "encryption.key" ||
         key == "auth" || key == "tls" || key == "encryption";
}

bool is_superseded(const std::string& key, const Json& document) {
  if (!key.starts_with("tls.")) return false;
  const Json tls = document.value("tls", Json::object());
  if (tls.value("peers", "") == "off" && tls.value("clients", "") == "off") return true;
  const bool has_files = !tls.value("dir", "").empty() || !tls.value("cert_file", "").empty();
  return has_files && (key == "tls.dir" || key.ends_with("_file"));
}

std::vector<std::string> dropped_keys(const Json& before, const Json& after) {
  std::map<std::string, Json> defaults = default_settings();
  const std::map<std::string, Json> kept = settings_of(after);
  std::vector<std::string> keys;
  for (const auto& [key, value] : settings_of(before)) {
    if (!kept.contains(key) && value != defaults[key]) keys.push_back(key);
  }
  return keys;
}

std::vector<std::string> swallowed_keys(const std::string& key, const std::string& value) {
  if (Json::accept(value)) return {};
  const std::map<std::string, Json> defaults = default_settings();
  std::vector<std::string> keys;
  // The arguments of a command are not settings.
  const char* separators = value.starts_with("command:") ? ",;\r\n" : ",; \t\r\n";
  for (size_t at = value.find_first_of(separators); at != value.npos;
       at = value.find_first_of(separators, at + 1)) {
    std::string_view rest = std::string_view(value).substr(at + 1);
    if (rest.starts_with("--set=")) rest.remove_prefix(rest.find('=') + 1);
    const std::string name(rest.substr(0, rest.find_first_of("=,; \t\r\n")));
    rest = sdk::trim(rest.substr(name.size()));
    if (!rest.starts_with('=')) continue;
    const bool is_module = key == "log_level" && name.find('.') == name.npos;
    const bool is_key = defaults.contains(name) || name.starts_with("apis.") ||
                        name.starts_with("storage.") || name.find(".options.") != name.npos;
    const bool is_section = !name.empty() && sdk::trim(rest.substr(1)).starts_with('{');
    if ((is_key && !is_module) || is_section) keys.push_back(name);
  }
  return keys;
}

std::vector<std::string> unknown_variables(const char* const* variables,
                                           std::vector<std::string> known) {
  std::erase_if(known, [](const std::string& name) { return !name.starts_with(kVariablePrefix); });
  for (std::string& name : known) name.erase(0, kVariablePrefix.size());
  std::vector<std::string> warnings;
  for (; *variables != nullptr; ++variables) {
    std::string_view text = *variables;
    if (!text.starts_with(kVariablePrefix)) continue;
    text.remove_prefix(kVariablePrefix.size());
    const std::string name(text.substr(0, text.find('=')));
    if (std::ranges::count(known, name) != 0 || std::ranges::count(kClientVariables, name) != 0 ||
        describes_service(name, text.substr(text.find('=') + 1)))
      continue;
    warnings.push_back("the environment variable KVSTORE_" + name +
                       " is unknown and has no effect; " + advice_for_variable(name, known));
  }
  return warnings;
}

}  // namespace kvstore::host
