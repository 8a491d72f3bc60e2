#include "host/variables.hpp"

#include <algorithm>
#include <cctype>
#include <utility>

#include "host/spelling.hpp"

namespace kvstore::host {
namespace {

using Words = std::vector<std::string>;

constexpr std::string_view kVariablePrefix = "KVSTORE_";
// These are read or set by the server, by kvstore-client or by a library.
constexpr std::string_view kKnownVariables =
    " ADVERTISE_ADDRESS BIND_ADDRESS BOOTSTRAP CHECK_CONFIG COMPATIBILITY CONFIG DATA_DIR"
    " DETAILED_EXIT_CODE GRPC_PORT HOLD_FEATURE_LEVEL HTTP_ADDRESS HTTP_PORT INITIAL_MEMBERS"
    " INSECURE LIST_PLUGINS LOG_FILE LOG_LEVEL METRICS_ADDRESS NODE_ID PEERS PLUGIN_DIR"
    " PRINT_CONFIG SALVAGE SALVAGE_DAMAGED SALVAGE_IN_PLACE SALVAGE_KEYSPACE"
    " SALVAGE_WITHOUT_JOURNAL SET"
    " WATCH_CONFIG ZONE"
    " ALLOW_PLAINTEXT BACKUP BACKUP_ALL_KEYSPACES BACKUP_KEEP BACKUP_KEY_FILE BACKUP_REPLACES"
    " CERT_DIR CLUSTER KEYSPACE LOCK_KEY LOCK_REVISION MIRROR_KEEP_DIR MIRROR_KEY_FILE PASSWORD"
    " PASSWORD_FILE SERVER TLS TOKEN TOKEN_FILE USER WATCH_KEY WATCH_KEY_BASE64 WATCH_REVISION"
    " WATCH_TYPE ";
// A variable with a word that begins like this is meant to protect something.
constexpr std::string_view kProtectiveStems[] = {"AUDIT", "AUTH", "ENCRYPT", "TLS"};
// Other programs use the first word for the second.
constexpr std::pair<std::string_view, std::string_view> kAliases[] = {
    {"SSL", "TLS"}, {"ENC", "ENCRYPTION"}, {"MASTER", "ENCRYPTION"}, {"NAME", "ID"}};

// Returns {"AUTH", "REQUIRED"} for "auth.required".
Words words_of(std::string_view name) {
  Words words(1);
  for (const char c : name) {
    const auto byte = static_cast<unsigned char>(c);
    if (std::isalnum(byte) != 0) {
      words.back() += static_cast<char>(std::toupper(byte));
    } else {
      words.emplace_back();
    }
  }
  std::erase(words, "");
  return words;
}

std::string letters_of(std::string_view name) {
  std::string letters;
  for (const std::string& word : words_of(name)) letters += word;
  return letters;
}

// Returns true if each of several words is in `whole`, possibly with another ending.
bool is_part_of(const Words& part, const Words& whole) {
  constexpr size_t kStemLetters = 4;
  return part.size() > 1 && std::ranges::all_of(part, [&](const std::string& a) {
           return std::ranges::any_of(whole, [&](const std::string& b) {
             return a == b || (std::min(a.size(), b.size()) >= kStemLetters &&
                               (a.starts_with(b) || b.starts_with(a)));
           });
         });
}

bool shares_words(Words variable, Words setting) {
  if (is_part_of(variable, setting) || is_part_of(setting, variable)) return true;
  // Users often confuse a file, its folder and its content.
  for (Words* words : {&variable, &setting}) {
    if (words->size() > 1)
      std::erase_if(*words, [](const std::string& word) {
        return word == "FILE" || word == "PATH" || word == "DIR";
      });
  }
  return variable == setting || is_part_of(setting, variable);
}

bool shares_protection(const Words& variable, const Words& setting) {
  return std::ranges::any_of(kProtectiveStems, [&](std::string_view stem) {
    const auto has_stem = [stem](const std::string& word) { return word.starts_with(stem); };
    return has_stem(setting.front()) && std::ranges::any_of(variable, has_stem);
  });
}

const Nameable* meant_setting(const std::string& name, const std::vector<Nameable>& settings) {
  Words spellings;
  for (const Nameable& setting : settings) spellings.push_back(letters_of(setting.name));
  const auto closest = std::ranges::find(spellings, nearest(letters_of(name), spellings));
  if (closest != spellings.end()) return &*(settings.begin() + (closest - spellings.begin()));
  Words words = words_of(name);
  for (const auto& [alias, word] : kAliases)
    std::ranges::replace(words, std::string(alias), std::string(word));
  for (const Nameable& setting : settings) {
    if (shares_words(words, words_of(setting.name))) return &setting;
  }
  for (const Nameable& setting : settings) {
    if (shares_protection(words, words_of(setting.name))) return &setting;
  }
  return nullptr;
}

}  // namespace

Nameable nameable_variable(const std::string& variable) {
  return {variable.substr(kVariablePrefix.size()), "did you mean " + variable + '?'};
}

std::vector<std::string> unknown_variables(const char* const* variables) {
  std::vector<std::string> unknown;
  for (; *variables != nullptr; ++variables) {
    const std::string_view text = *variables;
    const size_t equals = text.find('=');
    if (equals == text.npos || equals < kVariablePrefix.size() || equals + 1 == text.size() ||
        letters_of(text.substr(0, kVariablePrefix.size())) != letters_of(kVariablePrefix))
      continue;
    const std::string name(text.substr(kVariablePrefix.size(), equals - kVariablePrefix.size()));
    const bool is_known = text.starts_with(kVariablePrefix) &&
                          kKnownVariables.find(' ' + name + ' ') != std::string_view::npos;
    // A link to a container named kvstore repeats its variables after KVSTORE_ENV_.
    if (is_known || name.starts_with("ENV_") || describes_service(name, text.substr(equals + 1)))
      continue;
    unknown.emplace_back(text.substr(0, equals));
  }
  return unknown;
}

Status check_variable(const std::string& variable, const std::vector<Nameable>& settings) {
  const Nameable* meant = meant_setting(variable.substr(kVariablePrefix.size()), settings);
  if (meant == nullptr) return Status();
  return invalid("the environment variable " + variable +
                 " would have no effect, so it must be removed; " + meant->remedy);
}

bool describes_service(const std::string& name, std::string_view value) {
  const auto has = [&](const char* part) { return name.find(part) != name.npos; };
  return name == "PORT" || value.starts_with("tcp://") || value.starts_with("udp://") ||
         name.ends_with("SERVICE_HOST") || has("SERVICE_PORT") || has("_TCP") || has("_UDP");
}

}  // namespace kvstore::host
