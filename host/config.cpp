#include "host/config.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <sstream>

#include <kvstore/sdk/text/host_port.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include "host/config_checks.hpp"
#include "host/config_fields.hpp"
#include "host/config_values.hpp"
#include "host/json_check.hpp"
#include "host/lost_settings.hpp"
#include "host/memory_budget.hpp"

namespace kvstore::host {

// Generated from config/schema.json by CMakeLists.txt.
extern const char kConfigSchemaText[];

std::string_view config_schema() {
  return kConfigSchemaText;
}

namespace {

constexpr size_t kConfigBytesMax = size_t{4} << 20;

const JsonSchema& schema() {
  static const JsonSchema* const parsed =
      new JsonSchema(JsonSchema::parse(kConfigSchemaText).value());
  return *parsed;
}

// ---- reading

template <typename Section>
void read_keys(const Json& object, Section* out) {
  for_each_key(*out, [&object](const char* key, auto& member) {
    if (auto value = object.find(key); value != object.end()) value->get_to(member);
  });
}

void read_plugin(const Json& document, const char* key, PluginChoice* out) {
  auto it = document.find(key);
  if (it == document.end()) return;
  out->plugin = it->value("plugin", "");
  out->options_json = it->value("options", Json::object()).dump();
}

// Requires that `document` matches the schema.
Config read_config(const Json& document) {
  Config c;
  read_keys(document, &c);
  read_plugin(document, "log", &c.log);
  read_plugin(document, "state", &c.state);
  read_plugin(document, "transport", &c.transport);
  if (auto apis = document.find("apis"); apis != document.end()) {
    c.apis.clear();
    for (const Json& one : *apis) {
      ApiChoice api;
      read_keys(one, &api);
      api.options_json = one.value("options", Json::object()).dump();
      c.apis.push_back(std::move(api));
    }
  }
  for_each_section(c, [&document](const char* key, auto& section) {
    if (auto object = document.find(key); object != document.end()) read_keys(*object, &section);
  });
  return c;
}

// ---- one source

// A newer format may have other keys, so this check precedes all others.
Status check_format(const Json& document, const std::string& source) {
  const Json format = document.value("format", Json());
  if (!format.is_number_unsigned() || format.get<uint64_t>() <= kConfigFormat) return Status();
  return bad(source,
             "/format: the file has format " + format.dump() +
                 " and was written for a newer version of kvstore; install that version, or "
                 "use a file of format " +
                 std::to_string(kConfigFormat));
}

// Expands the "storage" shorthand into "log" and "state".
Status expand(Json* document, const std::string& source) {
  auto storage = document->find("storage");
  if (storage == document->end()) return Status();
  for (const char* role : {"log", "state"}) {
    if (document->contains(role)) {
      return bad(source, std::string("/storage: is shorthand for log and state, but ") + role +
                             " is also set; remove one of them");
    }
  }
  Json both = std::move(*storage);
  document->erase("storage");
  (*document)["log"] = both;
  (*document)["state"] = std::move(both);
  return Status();
}

// Converts the units of a partial document and validates it.  Other sources may supply the missing
// keys.
Status check_part(Json* part, const std::string& source) {
  if (Status s = read_units(schema().json(), "", part); !s.ok()) return bad(source, s.message());
  Json document = *part;
  if (document.is_object() && !document.contains("node_id")) document["node_id"] = "unnamed";
  if (Status s = schema().check(document, ""); !s.ok()) return bad(source, s.message());
  Status each = check_each(read_config(document));
  return each.ok() ? Status() : bad(source, each.message());
}

// Returns the value at a dotted path, creating it if necessary.  Numbers index into arrays.
Result<Json*> locate(Json* at, const std::string& path) {
  std::istringstream steps(path);
  std::string step;
  while (std::getline(steps, step, '.')) {
    if (step.empty()) return Status(Code::kInvalid, "the key has an empty component");
    if (at->is_array()) {
      const size_t index = sdk::parse_number<size_t>(step).value_or(SIZE_MAX);
      if (index > at->size()) {
        return Status(Code::kInvalid, "\"" + step + "\" is not an index in 0.." +
                                          std::to_string(at->size()) + " for this list");
      }
      if (index == at->size()) at->push_back(Json::object());
      at = &(*at)[index];
    } else if (at->is_object() || at->is_null()) {
      at = &(*at)[step];
    } else {
      return Status(Code::kInvalid, "\"" + step + "\" is under a key that is not an object");
    }
  }
  return at;
}

Json default_apis() {
  return Json::array({{{"plugin", "api-http"}, {"listen", "127.0.0.1:8081"}}});
}

// Returns the index of the first API of `default` that uses `plugin`, or apis.size().
size_t find_api(const Json& apis, std::string_view plugin) {
  const auto matches = [plugin](const Json& api) {
    return base_name(api["plugin"].get<std::string>()) == plugin &&
           api.value("keyspace", "default") == "default" &&
           !is_monitoring(api.value("options", Json::object()).dump());
  };
  size_t i = 0;
  while (i < apis.size() && !matches(apis[i])) ++i;
  return i;
}

// Appends an API for `default`.  That of another keyspace may already have its name.
void add_api(Json api, Json* apis) {
  const auto name_of = [](const Json& one) {
    const std::string name = one.value("name", "");
    return name.empty() ? base_name(one["plugin"].get<std::string>()) : name;
  };
  const auto has_its_name = [&](const Json& other) {
    return other.value("keyspace", "default") != "default" && name_of(other) == name_of(api);
  };
  if (std::any_of(apis->begin(), apis->end(), has_its_name))
    api["name"] = name_of(api) + "-default";
  apis->push_back(std::move(api));
}

std::string with_port(const Json& address, uint16_t port) {
  const Result<sdk::HostPort> tcp = parse_address(address.get<std::string>());
  return sdk::HostPort{tcp ? tcp->host : "127.0.0.1", port}.text();
}

// Adds a gRPC API on the hosts of the HTTP API, unless there is one already.
void add_grpc_api(uint16_t port, Json* document) {
  Json apis = document->value("apis", default_apis());
  if (find_api(apis, "api-grpc") < apis.size()) return;
  const size_t i = find_api(apis, "api-http");
  const Json http = i < apis.size() ? apis[i] : default_apis()[0];
  Json grpc = {
      {"name", "grpc"}, {"plugin", "api-grpc"}, {"listen", with_port(http["listen"], port)}};
  if (!http.value("advertise", "").empty()) grpc["advertise"] = with_port(http["advertise"], port);
  add_api(std::move(grpc), &apis);
  (*document)["apis"] = std::move(apis);
}

// Returns the document with the defaults that etcd's clients expect.
Json with_etcd_defaults(const Json& document) {
  Json out;
  out["history"]["keep"] = "until_compacted";
  out["limits"]["txn_bytes_max"] = 2 << 20;  // etcd accepts requests of 1.5 MiB
  out.update(document, /*merge_objects=*/true);
  add_grpc_api(2379, &out);
  return out;
}

// Sets one value.  A role or list that is only partly specified starts from its default.
Status assign(Json* document, const std::string& path, const Json& value) {
  const std::string top = path.substr(0, path.find('.'));
  if (!document->contains(top) && path != top) {
    if (top == "apis") (*document)[top] = default_apis();
    if (top == "peers" || top == "initial_members") (*document)[top] = Json::array();
    if (top == "transport") (*document)[top] = {{"plugin", "transport-thrift"}};
  }
  for (const auto& [section, list] : {std::pair("load", "limits"), std::pair("auth", "issuers")}) {
    if (path.starts_with(std::string(section) + '.' + list + '.') &&
        !(*document)[section].contains(list))
      (*document)[section][list] = Json::array();
  }
  Result<Json*> at = locate(document, path);
  if (!at) return at.status();
  **at = value;
  return Status();
}

// Returns a copy of the document with one value set; "storage.x" sets log and state.
Result<Json> with_value(Json document, const std::string& path, const Json& value) {
  const std::string top = path.substr(0, path.find('.'));
  if (top != "storage") {
    Status status = assign(&document, path, value);
    if (!status.ok()) return status;
    return document;
  }
  for (const char* role : {"log", "state"}) {
    Status status = assign(&document, role + path.substr(top.size()), value);
    if (!status.ok()) return status;
  }
  return document;
}

struct Assignment {
  std::string source, path, value;
};

Status apply_assignment(const Assignment& assignment, Json* document) {
  const auto& [source, path, value] = assignment;
  const Json text = value;
  Json parsed = text;
  if (Json::accept(value)) {
    Result<Json> strict = parse_json(value, "the value");
    if (!strict) return bad(source, strict.status().message());
    parsed = std::move(*strict);
  } else if (const auto number = sdk::parse_number<uint64_t>(value)) {
    // JSON has no leading zeros.  Only a plugin knows whether its option is a number.
    if (path.find(".options.") == path.npos) parsed = *number;
  }
  Result<Json> changed = with_value(*document, path, parsed);
  if (!changed) return bad(source, path + ": " + changed.status().message());
  const Status status = check_part(&*changed, source);
  if (!status.ok()) {
    // A name such as 123 parses as a number, so try it as a string too.
    changed = with_value(*document, path, text);
    if (parsed.is_string() || !changed || !check_part(&*changed, source).ok()) return status;
  }
  *document = std::move(*changed);
  return Status();
}

// Warns about keys that `source` makes ineffective.  Refuses if one of them is a protection.
Status report_lost(const std::string& source, const std::vector<std::string>& keys,
                   const char* problem, const char* remedy, std::vector<std::string>* warnings) {
  if (keys.empty()) return Status();
  std::string names;
  for (const std::string& key : keys) names += (names.empty() ? "" : ", ") + key;
  const Status status = bad(source, problem + names + "; " + remedy);
  if (std::ranges::any_of(keys, is_protection)) return status;
  warnings->push_back(status.message());
  return Status();
}

// An assignment of an object.
struct Replacement {
  std::string source;
  Json before;
  std::vector<std::string> dropped;
};

// A later assignment may have set a dropped key again.
Status check_replacement(const Replacement& replacement, const Json& merged,
                         std::vector<std::string>* warnings) {
  std::vector<std::string> keys = dropped_keys(replacement.before, merged);
  std::erase_if(keys, [&](auto& key) { return std::ranges::count(replacement.dropped, key) == 0; });
  std::erase_if(keys, [&](const std::string& key) { return is_superseded(key, merged); });
  return report_lost(replacement.source, keys, "replaces the whole section, and so drops ",
                     "set each key separately, as in SECTION.KEY=VALUE", warnings);
}

}  // namespace

struct ConfigBuilder::Document {
  Json json = Json::object();
  std::map<std::string, std::string> sources;  // where each top-level key was last set
  std::optional<uint16_t> grpc_port;           // of the API that finish() adds
  std::vector<Assignment> deferred;            // to keys of that API
  std::vector<Replacement> replacements;
  std::vector<std::string> warnings;

  void note(const Json& keys, const std::string& source) {
    for (const auto& [key, unused] : keys.items()) sources[key] = source;
  }
  std::string source_of(const std::string& key) const {
    auto it = sources.find(key);
    return it == sources.end() ? "defaults" : it->second;
  }
};

ConfigBuilder::ConfigBuilder() : document_(std::make_unique<Document>()) {}
ConfigBuilder::~ConfigBuilder() = default;

Result<std::string> read_config_text(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  if (!in) {
    Code code = errno == ENOENT ? Code::kNotFound : Code::kIo;
    return Status(code, path + ": cannot be read: " + std::strerror(errno));
  }
  std::string text(kConfigBytesMax + 1, '\0');
  in.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (in.bad()) return Status(Code::kIo, path + ": cannot be read; is it a file?");
  text.resize(static_cast<size_t>(in.gcount()));
  if (text.size() > kConfigBytesMax)
    return bad(path, "has more than " + std::to_string(kConfigBytesMax) + " bytes");
  return text;
}

Status ConfigBuilder::add_file(const std::string& name) {
  Json expanded = name;
  std::vector<std::string> unused;
  if (Status status = expand_paths("file", &expanded, &unused); !status.ok()) return status;
  const std::string path = expanded.get<std::string>();
  const Result<std::string> text = read_config_text(path);
  if (!text) return text.status();
  file_text_ = *text;
  return add_text(path, *text);
}

Status ConfigBuilder::add_text(const std::string& source, std::string_view json) {
  Result<Json> parsed = parse_json(json);
  if (!parsed) return bad(source, parsed.status().message());
  if (!parsed->is_object()) return bad(source, "/: must be a JSON object { ... }");
  if (Status status = check_format(*parsed, source); !status.ok()) return status;
  if (Status status = expand(&*parsed, source); !status.ok()) return status;
  if (Status status = check_part(&*parsed, source); !status.ok()) return status;
  document_->json.merge_patch(*parsed);
  document_->note(*parsed, source);
  return Status();
}

Status ConfigBuilder::set(const std::string& source, const std::string& path,
                          std::string_view value) {
  if (!sdk::is_utf8(path) || !sdk::is_utf8(value)) return bad(source, "is not valid UTF-8");
  if (std::ranges::count(path, '.') >= 64)
    return bad(source.substr(0, 64), "the path has more than 64 parts");
  const Assignment assignment{source, path, std::string(value)};
  const Status single = report_lost(
      source, swallowed_keys(path, assignment.value), "the value swallows the setting of ",
      "repeat --set, or separate the settings of KVSTORE_SET with ';'. If the value is meant that "
      "way, put it in double quotes",
      &document_->warnings);
  if (!single.ok()) return single;
  const Json before = document_->json;
  // A later source may still ask for the gRPC API, which finish() appends to the list.
  const size_t apis = document_->json.value("apis", default_apis()).size();
  if (path.starts_with("apis." + std::to_string(apis) + '.')) {
    document_->deferred.push_back(assignment);
  } else if (Status status = apply_assignment(assignment, &document_->json); !status.ok()) {
    return status;
  }
  if (Json::parse(value, nullptr, /*allow_exceptions=*/false).is_object())
    document_->replacements.push_back({source, before, dropped_keys(before, document_->json)});
  document_->sources[path.substr(0, path.find('.'))] = source;
  return Status();
}

Status ConfigBuilder::set_http_port(const std::string& source, uint16_t port) {
  const Json apis = document_->json.value("apis", default_apis());
  const size_t i = find_api(apis, "api-http");
  return set_http_address(
      source, with_port((i < apis.size() ? apis[i] : default_apis()[0])["listen"], port));
}

Status ConfigBuilder::set_http_address(const std::string& source, const std::string& address) {
  if (!sdk::is_utf8(address)) return bad(source, "is not valid UTF-8");
  Json apis = document_->json.value("apis", default_apis());
  const size_t i = find_api(apis, "api-http");
  if (i == apis.size()) add_api({{"plugin", "api-http"}}, &apis);
  apis[i]["listen"] = address;
  return set(source, "apis", apis.dump());
}

Status ConfigBuilder::set_grpc_port(const std::string& source, uint16_t port) {
  document_->grpc_port = port;
  Json apis = document_->json.value("apis", default_apis());
  const size_t i = find_api(apis, "api-grpc");
  if (i < apis.size()) apis[i]["listen"] = with_port(apis[i]["listen"], port);
  return set(source, "apis", apis.dump());
}

uint64_t LimitsConfig::memory_budget_bytes() const {
  return memory_bytes != 0 ? memory_bytes : memory_limit_bytes();
}

namespace {

void fit_to_memory(Json* document) {
  const Config given = read_config(*document);
  const uint64_t budget_bytes = given.limits.memory_budget_bytes();
  for (const std::string section : {"raft", "limits"}) {
    // Each queue of Raft must hold one message.
    const uint64_t least = section == "raft" ? given.raft.append_message_bytes_max : 0;
    for (const auto& [key, setting] :
         schema().json()["properties"][section]["properties"].items()) {
      if (const auto lowered = lowered_default(setting, setting["default"], budget_bytes))
        (*document)[section].emplace(key, std::max(*lowered, least));
    }
  }
}

}  // namespace

Result<Config> ConfigBuilder::finish(const std::string& program_dir) const {
  if (!document_->json.contains("node_id")) {
    return Status(Code::kInvalid,
                  "/node_id: this node has no name; add --node-id NAME, or \"node_id\" in the file "
                  "given with --config");
  }
  Json merged = document_->json;
  if (document_->grpc_port) add_grpc_api(*document_->grpc_port, &merged);
  if (merged.value("compatibility", "") == "etcd") merged = with_etcd_defaults(merged);
  for (const Assignment& assignment : document_->deferred) {
    if (Status status = apply_assignment(assignment, &merged); !status.ok()) return status;
    if (!document_->grpc_port) continue;
    Json& listen = merged["apis"].back()["listen"];
    listen = with_port(listen, *document_->grpc_port);
  }
  std::vector<std::string> warnings = document_->warnings;
  for (const Replacement& replacement : document_->replacements) {
    if (Status s = check_replacement(replacement, document_->json, &warnings); !s.ok()) return s;
  }
  if (Status status = expand_paths("", &merged, &warnings); !status.ok()) return status;
  fit_to_memory(&merged);
  Config config = read_config(merged);
  config.warnings = std::move(warnings);
  config.history.is_keep_named = merged.value("history", Json::object()).contains("keep");
  add_metrics_api(&config);
  fill_names(&config);
  for (const auto& [key, check] : constraints()) {
    if (Status s = check(config); !s.ok()) return bad(document_->source_of(key), s.message());
  }
  if (config.data_dir.empty()) config.data_dir = "data/" + config.node_id;
  if (config.plugin_dir.empty()) {
    config.plugin_dir =
        (std::filesystem::path(program_dir) / "../lib/kvstore/plugins").lexically_normal();
  }
  warn_of_unused_limits(&config);
  return config;
}

namespace {

void add_changes(const Json& a, const Json& b, const std::string& name,
                 std::vector<std::string>* keys) {
  if (a == b) return;
  if (!a.is_object() || !b.is_object()) return keys->push_back(name);
  Json both = a;
  both.update(b);
  for (const auto& [key, unused] : both.items()) {
    add_changes(a.value(key, Json()), b.value(key, Json()), name.empty() ? key : name + '.' + key,
                keys);
  }
}

}  // namespace

std::vector<std::string> changed_keys(const Config& a, const Config& b) {
  std::vector<std::string> keys;
  add_changes(Json::parse(to_json(a)), Json::parse(to_json(b)), "", &keys);
  return keys;
}

std::string to_json(const Config& config) {
  nlohmann::ordered_json out;
  auto writer = [](nlohmann::ordered_json& into) {
    return [&into](const char* name, const auto& member) { into[name] = member; };
  };
  auto plugin = [&out](const char* role, const PluginChoice& choice) {
    out[role]["plugin"] = choice.plugin;
    out[role]["options"] = nlohmann::ordered_json::parse(choice.options_json);
  };
  for_each_key(config, writer(out));
  plugin("log", config.log);
  plugin("state", config.state);
  plugin("transport", config.transport);
  out["apis"] = nlohmann::ordered_json::array();
  for (const ApiChoice& api : config.apis) {
    nlohmann::ordered_json one;
    for_each_key(api, writer(one));
    one["options"] = nlohmann::ordered_json::parse(api.options_json);
    out["apis"].push_back(std::move(one));
  }
  for_each_section(config, [&](const char* key, const auto& section) {
    for_each_key(section, writer(out[key]));
  });
  return out.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

Status validate_options(std::string_view schema_text, std::string_view options_json,
                        const std::string& where) {
  Result<JsonSchema> parsed = JsonSchema::parse(schema_text);
  if (!parsed) return parsed.status();
  Result<Json> options = parse_json(options_json.empty() ? "{}" : options_json, "the text");
  if (!options) return bad(where, options.status().message());
  return parsed->check(*options, where);
}

Result<sdk::HostPort> parse_address(std::string_view text) {
  std::string reason;
  if (auto address = sdk::parse_host_port(text, &reason)) return *address;
  return invalid('"' + std::string(text) +
                 "\" is not host:port, such as 127.0.0.1:7001 or [::1]:7001: " + reason);
}

}  // namespace kvstore::host
