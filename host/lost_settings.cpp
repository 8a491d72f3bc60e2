#include "host/lost_settings.hpp"

#include <algorithm>
#include <map>

#include <kvstore/sdk/text/ascii.hpp>

#include "host/config.hpp"

namespace kvstore::host {
namespace {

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

}  // namespace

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

std::vector<Nameable> nameable_keys() {
  // The keys that turn a protection on come first, as the best advice for a vague name.
  std::vector<std::string> keys{"auth.required", "tls.dir", "encryption.key", "audit.file",
                                "storage.plugin"};
  for (const auto& [key, unused] : default_settings()) keys.push_back(key);
  std::vector<Nameable> all{{"storage", "use KVSTORE_SET=storage.plugin=VALUE"}};
  for (const std::string& key : keys) all.push_back({key, "use KVSTORE_SET=" + key + "=VALUE"});
  for (const std::string role : {"storage", "log", "state", "transport", "apis.0"})
    all.push_back({role + ".options", "use KVSTORE_SET=" + role + ".options.NAME=VALUE"});
  return all;
}

}  // namespace kvstore::host
