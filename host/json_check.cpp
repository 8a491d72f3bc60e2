#include "host/json_check.hpp"

#include <algorithm>
#include <exception>
#include <vector>

#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/json_input.hpp>

// valijson's wrappers do not convert to JSON.  To find that out, nlohmann_json would call
// std::begin on them before their iterators are defined, which GCC 16 rejects.
namespace valijson::adapters {
void is_valijson_wrapper(const void*);  // lookup finds it only for the types of this namespace
}
template <typename T>
concept ValijsonWrapper = requires(const T* wrapper) {
  is_valijson_wrapper(wrapper);
};
template <ValijsonWrapper T>
struct nlohmann::adl_serializer<T> {};

#include <valijson/adapters/nlohmann_json_adapter.hpp>
#include <valijson/schema.hpp>
#include <valijson/schema_parser.hpp>
#include <valijson/validation_results.hpp>
#include <valijson/validator.hpp>

#include "host/secret_options.hpp"
#include "host/spelling.hpp"

namespace kvstore::host {
namespace {

using Adapter = valijson::adapters::NlohmannJsonAdapter;

// valijson reports the location of an error as "<root>", "[raft]", "[heartbeat_ms]".
std::vector<std::string> path_of(const valijson::ValidationResults::Error& error) {
  std::vector<std::string> path;
  for (size_t i = 1; i < error.context.size(); ++i) {
    const std::string& step = error.context[i];
    bool bracketed = step.size() >= 2 && step.front() == '[' && step.back() == ']';
    path.push_back(bracketed ? step.substr(1, step.size() - 2) : step);
  }
  return path;
}

std::string pointer_text(const std::string& root, const std::vector<std::string>& path) {
  std::string text = root;
  for (const std::string& step : path) {
    text += '/';
    for (char c : step) {
      if (c == '~') {
        text += "~0";
      } else if (c == '/') {
        text += "~1";
      } else {
        text += c;
      }
    }
  }
  return text.empty() ? "/" : text;
}

const Json* child(const Json& value, const std::string& step) {
  if (value.is_object()) {
    auto it = value.find(step);
    return it == value.end() ? nullptr : &*it;
  }
  if (value.is_array() && !step.empty() && step.find_first_not_of("0123456789") == step.npos) {
    size_t index = std::stoul(step);
    return index < value.size() ? &value[index] : nullptr;
  }
  return nullptr;
}

// Returns the schema of a value's child, following only "properties" and "items".
const Json* child_schema(const Json& schema, const Json& value, const std::string& step) {
  if (value.is_array()) {
    auto items = schema.find("items");
    return items != schema.end() && items->is_object() ? &*items : nullptr;
  }
  auto properties = schema.find("properties");
  return properties == schema.end() ? nullptr : child(*properties, step);
}

std::string with_article(const std::string& type) {
  bool vowel = type.find_first_of("aeiou") == 0;
  return (vowel ? "an " : "a ") + type;
}

std::string type_text(const Json& value) {
  if (value.is_number_integer()) return "an integer";
  return with_article(value.type_name());
}

bool has_type(const Json& value, const std::string& type) {
  if (type == "integer") return value.is_number_integer();
  return value.type_name() == type;
}

std::string shown(const Json& value) {
  std::string text = value.dump(-1, ' ', false, Json::error_handler_t::replace);
  // Only a plugin knows which of its options are secret.
  constexpr std::string_view kOptions = "\"options\":";
  if (const size_t at = text.find(kOptions); at != text.npos)
    text.replace(at + kOptions.size(), text.npos, "...");
  constexpr size_t kShown = 60;
  return text.size() <= kShown ? text : text.substr(0, kShown) + "...";
}

std::string range_text(const Json& schema) {
  std::string low = schema.contains("minimum") ? schema["minimum"].dump() : "";
  std::string high = schema.contains("maximum") ? schema["maximum"].dump() : "";
  if (low.empty() && high.empty()) return "";
  return ' ' + low + ".." + high;
}

std::string explain_object(const Json& schema, const Json& value) {
  std::vector<std::string> known;
  if (schema.contains("properties")) {
    for (const auto& [key, unused] : schema["properties"].items()) known.push_back(key);
  }
  if (schema.value("additionalProperties", Json(true)) == Json(false)) {
    for (const auto& [key, unused] : value.items()) {
      if (std::find(known.begin(), known.end(), key) != known.end()) continue;
      const size_t dot = key.find('.');
      if (dot != key.npos && std::ranges::count(known, key.substr(0, dot)) != 0) {
        return "unknown key \"" + key + "\"; write \"" + key.substr(0, dot) + "\": {\"" +
               key.substr(dot + 1) + "\": ...}";
      }
      std::string hint = nearest(key, known);
      if (!hint.empty()) return "unknown key \"" + key + "\"; did you mean \"" + hint + "\"?";
      if (known.empty()) return "unknown key \"" + key + "\"; remove it: no keys are allowed here";
      std::string all;
      for (const std::string& k : known) all += (all.empty() ? "" : ", ") + k;
      return "unknown key \"" + key + "\"; remove it, or use one of: " + all;
    }
  }
  for (const Json& key : schema.value("required", Json::array())) {
    if (!value.contains(key.get<std::string>())) {
      return "the key " + key.dump() + " is missing; add it";
    }
  }
  return "";
}

// Describes how `value` violates `schema`.  Returns "" for uncommon violations.
std::string explain(const Json& schema, const Json& value) {
  std::string type = schema.contains("type") && schema["type"].is_string()
                         ? schema["type"].get<std::string>()
                         : "";
  if (is_quantity(schema) && !value.is_string()) type = "integer";
  if (!type.empty() && !has_type(value, type)) {
    return "must be " + with_article(type) + range_text(schema) + ", got " +
           (value.is_null() ? "" : type_text(value) + ' ') + shown(value);
  }
  if (value.is_object()) return explain_object(schema, value);
  if (schema.contains("enum")) {
    return "must be one of " + shown(schema["enum"]) + ", got " + shown(value);
  }
  if (value.is_number() && !range_text(schema).empty()) {
    return "must be" + range_text(schema) + ", got " + shown(value);
  }
  if (value.is_string()) {
    if (schema.contains("pattern")) {
      return "is " + shown(value) + ", which does not match the pattern " +
             schema["pattern"].get<std::string>();
    }
    if (value.get<std::string>().empty()) return "must not be empty";
    if (schema.contains("maxLength")) {
      return "is longer than " + schema["maxLength"].dump() + " characters; shorten it";
    }
  }
  if (value.is_array() && schema.contains("maxItems")) {
    return "has more than " + schema["maxItems"].dump() + " items; remove some";
  }
  return "";
}

std::string describe(const Json& root_schema, const Json& root, const std::string& where,
                     const valijson::ValidationResults::Error& error) {
  std::vector<std::string> path = path_of(error);
  for (const std::string& secret : secret_pointers(root_schema, root)) {
    if (!is_within(pointer_text("", path), secret)) continue;
    return where + secret + ": the secret value \"" + kHiddenValue +
           "\" does not match the schema; correct it";
  }
  const Json visible = without_secrets(root_schema, root);
  const Json* schema = &root_schema;
  const Json* value = &visible;
  for (const std::string& step : path) {
    const Json* next = child(*value, step);
    if (schema != nullptr) schema = child_schema(*schema, *value, step);
    if (next == nullptr) break;
    value = next;
  }
  std::string what = schema != nullptr ? explain(*schema, *value) : "";
  if (what.empty()) what = error.description + "; the value is " + shown(*value);
  return pointer_text(where, path) + ": " + what;
}

}  // namespace

Result<JsonSchema> JsonSchema::parse(std::string_view text) {
  JsonSchema schema;
  schema.json_ = sdk::parse_json<Json>(text);
  if (!schema.json_.is_object()) return Status(Code::kInternal, "the schema is not a JSON object");
  try {
    schema.parsed_ = std::make_shared<valijson::Schema>();
    valijson::SchemaParser().populateSchema(Adapter(schema.json_), *schema.parsed_);
  } catch (const std::exception& e) {
    return Status(Code::kInternal, std::string("the schema is not usable: ") + e.what());
  }
  return schema;
}

Status JsonSchema::check(const Json& value, const std::string& root) const {
  try {
    valijson::ValidationResults results;
    valijson::Validator validator;
    if (validator.validate(*parsed_, Adapter(value), &results)) return Status();
    // The deepest error is the cause of the others.
    const valijson::ValidationResults::Error* worst = nullptr;
    for (const auto& error : results) {
      if (worst == nullptr || error.context.size() > worst->context.size()) worst = &error;
    }
    if (worst == nullptr) return Status(Code::kInvalid, root + ": does not match the schema");
    return Status(Code::kInvalid, describe(json_, value, root, *worst));
  } catch (const std::exception& e) {
    return Status(Code::kInternal, root + ": the schema is not usable: " + e.what());
  }
}

Result<Json> parse_json(std::string_view text, std::string_view subject) {
  std::string error;
  std::optional<Json> document =
      sdk::read_json<Json>(text, subject, &error, {.elements_max = 65536});
  if (!document) return invalid(error);
  return std::move(*document);
}

bool is_quantity(const Json& schema) {
  return schema.contains("type") && schema["type"] == Json::array({"integer", "string"});
}

}  // namespace kvstore::host
