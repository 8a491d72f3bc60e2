#include "host/etcd/flags.hpp"

#include <algorithm>
#include <cmath>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <boost/algorithm/string/case_conv.hpp>
#include <boost/algorithm/string/replace.hpp>
#include <fmt/format.h>
#include <yaml-cpp/yaml.h>

#include "host/config.hpp"
#include "host/config_checks.hpp"
#include "host/etcd/flag_table.hpp"
#include "host/etcd/go_syntax.hpp"
#include "host/spelling.hpp"
#include "host/variables.hpp"

namespace kvstore::host::etcd {
namespace {

using boost::algorithm::to_lower_copy;

std::string advice_for(const std::string& unknown) {
  std::vector<std::string> names;
  for (const FlagSpec& flag : flag_table()) names.emplace_back(flag.name);
  const std::string meant = nearest(unknown, names);
  return meant.empty() ? "see kvstore-etcd --help" : "did you mean --" + meant + "?";
}

Status store(const FlagSpec& flag, const std::string& source, std::string text, Flags* out) {
  if (!sdk::is_utf8(text)) return bad(source, "is not valid UTF-8");
  if (flag.is_boolean) {
    const auto is = [&](std::string_view word) { return sdk::equal_ignoring_case(text, word); };
    const bool is_on = is("true") || is("t") || is("1");
    if (!is_on && !is("false") && !is("f") && !is("0"))
      return bad(source, fmt::format("must be true or false, got {:?}", text));
    text = is_on ? "true" : "false";
  }
  const FlagValue& used = out->values.try_emplace(flag.name, FlagValue{source, text}).first->second;
  if (used.text != text) return bad(source, "contradicts " + used.source + "; remove one of them");
  return {};
}

// etcd still accepts these flags, with or without =VALUE, but does not list them.
bool is_obsolete(std::string_view name) {
  constexpr std::string_view kNames =
      " cluster-active-size cluster-remove-delay cluster-sync-interval config force "
      "max-result-buffer max-retry-attempts peer-heartbeat-interval peer-election-timeout "
      "retry-interval snapshot v vv test.coverprofile test.outputdir ";
  return kNames.find(fmt::format(" {} ", name)) != std::string_view::npos;
}

// Accepts -flag and --flag, with =VALUE or, unless it is boolean, with the next argument.
Status read_arguments(const std::vector<std::string>& arguments, Flags* out) {
  for (size_t i = 1; i < arguments.size(); ++i) {
    const std::string& argument = arguments[i];
    if (argument == "--" && i + 1 == arguments.size()) break;
    if (argument == "gateway" || argument == "grpc-proxy")
      return invalid("kvstore has no " + argument + "; run etcd's in front of it");
    if (!argument.starts_with('-'))
      return invalid(
          fmt::format("{:?} is not a flag; a boolean takes its value as --FLAG=false", argument));
    const size_t begin = argument.starts_with("--") ? 2 : 1, equals = argument.find('=');
    const std::string name = argument.substr(begin, equals - begin), source = "--" + name;
    if (is_obsolete(name)) {
      out->warnings.push_back(source + " has no effect, as in etcd");
      continue;
    }
    const FlagSpec* flag = find_flag(name);
    if (flag == nullptr)
      return invalid(fmt::format("unknown flag {:?}; {}", source, advice_for(name)));
    std::string text = "true";
    if (equals != std::string::npos) {
      text = argument.substr(equals + 1);
    } else if (!flag->is_boolean) {
      if (++i == arguments.size()) return bad(source, "needs a value");
      text = arguments[i];
    }
    if (flag->treatment == Treatment::kForwarded) {
      out->forwarded.push_back(fmt::format("--{}={}", flag->name, text));
      continue;
    }
    out->values.erase(flag->name);  // the last one counts
    if (Status status = store(*flag, source, text, out); !status.ok()) return status;
  }
  return {};
}

// Returns a flag that a variable or the file may set, or null.
const FlagSpec* find_setting(std::string_view name) {
  const FlagSpec* flag = find_flag(name);
  const bool is_setting = flag != nullptr && flag->treatment != Treatment::kForwarded &&
                          flag->name != "version" && flag->name != "help";
  return is_setting ? flag : nullptr;
}

// With a configuration file, the variables have no effect, so their errors are only warnings.
Status read_variables(const char* const* variables, Flags* out) {
  constexpr std::string_view kPrefix = "ETCD_";
  std::vector<Status> errors;
  for (; *variables != nullptr; ++variables) {
    const std::string_view variable = *variables;
    if (!variable.starts_with(kPrefix)) continue;
    const std::string source(variable.substr(0, variable.find('=')));
    std::string text(variable.substr(std::min(variable.size(), source.size() + 1)));
    if (text.ends_with('\r')) text.pop_back();
    std::string name = source.substr(kPrefix.size());
    if (text.empty() || describes_service(name, text)) continue;
    std::ranges::replace(name, '_', '-');
    const FlagSpec* flag = find_setting(to_lower_copy(name));
    if (flag == nullptr) {
      out->warnings.push_back("the environment variable " + source +
                              " is unknown and has no effect");
    } else if (Status status = store(*flag, source, text, out); !status.ok()) {
      errors.push_back(status);
    }
  }
  const auto file = out->values.find("config-file");
  const bool has_file = file != out->values.end() && !file->second.text.empty();
  if (!errors.empty() && !has_file) return errors[0];
  for (const Status& error : errors) out->warnings.push_back(error.message());
  return {};
}

// Returns a whole number in the syntax of a flag.  Helm, for one, writes large numbers as floats.
std::string number_text(const YAML::Node& value) {
  std::string text = value.Scalar();
  if (value.Tag() == "!") {  // in quotes, and so not octal
    const auto decimal = sdk::parse_number<uint64_t>(text);
    return decimal ? fmt::to_string(*decimal) : text;
  }
  if (parse_go_integer(text)) return text;
  std::erase(text, '_');
  const auto real = sdk::parse_number<double>(text.substr(text.starts_with('+') ? 1 : 0));
  return real && *real == std::trunc(*real) ? fmt::format("{:.0f}", *real) : value.Scalar();
}

// yaml-cpp needs several hundred bytes for each byte of a list, and an alias repeats its text.
constexpr size_t kYamlBytesMax = 128 << 10;
constexpr const char* kYamlTooLarge = "it has more than 131072 bytes";

// Returns a value of the file as it would be written on the command line.
std::string text_of(const FlagSpec& flag, const YAML::Node& value) {
  if (value.IsSequence()) {
    size_t bytes = 0;
    for (const YAML::Node& item : value) bytes += item.Scalar().size();
    if (bytes > kYamlBytesMax) throw YAML::Exception(value.Mark(), kYamlTooLarge);
    return fmt::to_string(fmt::join(value.as<std::vector<std::string>>(), ","));
  }
  bool is_on = false;
  if (flag.is_boolean && YAML::convert<bool>::decode(value, is_on)) return is_on ? "true" : "false";
  auto text = value.as<std::string>();
  if (flag.name == "proxy" && text == "false") return "off";  // the same in YAML 1.1
  if (flag.name == "watch-progress-notify-interval") {
    if (const auto ns = parse_go_integer(number_text(value)))
      return fmt::format("{}ms", ns->is_negative ? 0 : ns->magnitude / 1'000'000);
  }
  return flag.is_number ? number_text(value) : text;
}

bool is_blank(const YAML::Node& value) {
  return value.size() == 0 && value.Scalar().empty();
}

// Sorted by key, which is the order in which etcd applies "Name" and "name".
using Entries = std::multimap<std::string, YAML::Node>;

// Resolves the merge keys of a map.  As in etcd, "<<" also replaces the keys above it.
Entries entries_of(const YAML::Node& map, int* merges_left) {
  Entries own, merged;
  for (const auto& entry : map) {
    const auto key = entry.first.as<std::string>();
    if (key != "<<" || is_blank(entry.second)) {
      merged.erase(key);
      own.emplace(key, entry.second);
      continue;
    }
    using Nodes = std::vector<YAML::Node>;
    const Nodes bases = entry.second.IsSequence() ? entry.second.as<Nodes>() : Nodes{entry.second};
    for (size_t i = bases.size(); i-- > 0;) {
      if (!bases[i].IsMap()) throw YAML::Exception(entry.first.Mark(), "<< can merge only maps");
      if (--*merges_left < 0)
        throw YAML::Exception(entry.first.Mark(), "too many merges, or a cycle of them");
      for (const auto& [name, value] : entries_of(bases[i], merges_left)) {
        own.erase(name);
        merged.erase(name);
        merged.emplace(name, value);
      }
    }
  }
  own.merge(merged);
  return own;
}

Entries entries_of(const YAML::Node& map) {
  constexpr int kMergesMax = 100;
  int merges_left = kMergesMax;
  return entries_of(map, &merges_left);
}

bool enables_discovery(const YAML::Node& section) {
  return !section.IsMap() || std::ranges::any_of(entries_of(section), [](const auto& entry) {
    const std::string key = to_lower_copy(entry.first);
    return (key == "token" || key == "endpoints") && !is_blank(entry.second);
  });
}

bool is_security_key(std::string_view name) {
  constexpr std::string_view kKeys[] = {"cert-file",        "key-file",
                                        "client-cert-file", "client-key-file",
                                        "client-cert-auth", "trusted-ca-file",
                                        "auto-tls",         "allowed-cn",
                                        "allowed-hostname", "skip-client-san-verification"};
  return std::ranges::count(kKeys, name) != 0;
}

// `role` is "client" or "peer" within the sections for TLS, and otherwise empty.
Status read_entry(const std::string& source, const std::string& role, std::string name,
                  const YAML::Node& value, Flags* out) {
  if (is_blank(value) || (name == "discovery-config" && !enables_discovery(value))) return {};
  if (name == "discovery-config")
    return bad(source, "is not supported: list the members in initial-cluster");
  if (!role.empty() && !is_security_key(name))
    return bad(source, "is unknown, and may be meant to restrict access; correct or remove it");
  if (role == "client" && name == "skip-client-san-verification")
    return {};  // only peers have this check
  if (!role.empty() && name.starts_with("allowed-")) {
    name = role + "-cert-" + name;
  } else if (role == "peer") {
    name = "peer-" + name;
  }
  const FlagSpec* flag = find_setting(name);
  if (flag == nullptr) {
    out->warnings.push_back(source + " is unknown and has no effect");
    return {};
  }
  const std::string text = text_of(*flag, value);
  if (text.empty()) return bad(source, "has an empty element; correct or remove it");
  if (out->values.contains(flag->name)) {
    const bool is_old_name = name != flag->name;
    out->warnings.push_back(fmt::format("{} is set twice; using {:?}", source,
                                        is_old_name ? out->values[flag->name].text : text));
    if (is_old_name) return {};
    out->values.erase(flag->name);
  }
  return store(*flag, source, text, out);
}

Status read_document(const std::string& path, const YAML::Node& document, Flags* out) {
  if (!document.IsMap() && !document.IsNull())
    return bad(path, "must have lines such as 'name: node1'");
  Entries sections;  // are read last, because etcd takes the settings for TLS only from them
  for (const auto& [spelling, value] : entries_of(document)) {
    const std::string key = to_lower_copy(spelling);  // etcd ignores the case
    if (key == "client-transport-security" || key == "peer-transport-security") {
      sections.emplace(key, value);
    } else if (Status s = read_entry(fmt::format("{}: {}", path, key), "", key, value, out);
               !s.ok()) {
      return s;
    }
  }
  for (const auto& [key, section] : sections) {
    const std::string source = fmt::format("{}: {}", path, key);
    if (!section.IsMap() && !section.IsNull())
      return bad(source, "must be a section with keys such as cert-file");
    if (sections.count(key) > 1)
      out->warnings.push_back(source + " is set twice; unlike etcd, kvstore combines the sections");
    for (const auto& [spelling, value] : entries_of(section)) {
      const std::string name = to_lower_copy(spelling);
      Status s = read_entry(fmt::format("{}.{}", source, name), key.substr(0, key.find('-')), name,
                            value, out);
      if (!s.ok()) return s;
    }
  }
  return {};
}

// As in etcd, the file replaces all flags and variables.
Status read_config_file(Flags* out) {
  const FlagValue file = out->values.extract("config-file").mapped();
  for (const auto& [name, value] : std::exchange(out->values, {}))
    out->warnings.push_back(value.source + " has no effect beside " + file.source);
  Result<std::string> text = read_config_text(file.text);
  if (!text) return bad(file.source, text.status().message());
  if (text->size() > kYamlBytesMax) return bad(file.text, kYamlTooLarge);
  // yaml-cpp 0.7 does not take a CR alone for the end of a line.  A text with NUL is UTF-16.
  if (text->find('\0') == std::string::npos) {
    boost::algorithm::replace_all(*text, "\r\n", "\n");
    std::ranges::replace(*text, '\r', '\n');
  }
  try {
    return read_document(file.text, YAML::Load(*text), out);
  } catch (const YAML::BadConversion& error) {
    return bad(file.text,
               fmt::format("line {}: expected a single value or a list", error.mark.line + 1));
  } catch (const YAML::Exception& error) {
    return bad(file.text, fmt::format("line {}: invalid YAML: {}", error.mark.line + 1, error.msg));
  }
}

// Returns true if a member dials with the same certificate or key that it listens with.
bool repeats_peer_file(std::string_view name, const Flags& flags) {
  constexpr std::string_view kPrefix = "peer-client-";
  if (!name.starts_with(kPrefix)) return false;
  const auto other = flags.values.find(fmt::format("peer-{}", name.substr(kPrefix.size())));
  return other != flags.values.end() && other->second.text == flags.values.at(name).text;
}

Status check_treatments(Flags* out) {
  std::string refusals;
  for (const auto& [name, value] : out->values) {
    const FlagSpec& flag = *find_flag(name);
    if (flag.treatment == Treatment::kUsed || value.text == flag.neutral) continue;
    if (repeats_peer_file(name, *out)) continue;
    // etcd 3.7 has no v2 API either, and refuses these only as arguments.
    const bool is_leftover = name.starts_with("enable-v2") && !value.source.starts_with("--");
    if (flag.treatment == Treatment::kIgnored || is_leftover) {
      out->warnings.push_back(fmt::format("{} has no effect: {}", value.source, flag.note));
    } else {
      refusals += fmt::format("{}{} is not supported: {}", refusals.empty() ? "" : ". ",
                              value.source, flag.note);
    }
  }
  return refusals.empty() ? Status() : invalid(refusals);
}

}  // namespace

Result<Flags> read_flags(const std::vector<std::string>& arguments, const char* const* variables) {
  Flags flags;
  Status status = read_arguments(arguments, &flags);
  for (const char* action : {"help", "version"}) {
    const auto given = flags.values.find(action);
    if (given != flags.values.end() && given->second.text == "true") return flags;
  }
  if (status.ok()) status = read_variables(variables, &flags);
  std::erase_if(flags.values, [](const auto& entry) { return entry.second.text.empty(); });
  if (status.ok() && flags.values.contains("config-file")) status = read_config_file(&flags);
  if (status.ok()) status = check_treatments(&flags);
  if (!status.ok()) return status;
  return flags;
}

}  // namespace kvstore::host::etcd
