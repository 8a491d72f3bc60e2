#include "host/secret_options.hpp"

#include <algorithm>

namespace kvstore::host {
namespace {

using Schemas = std::vector<const nlohmann::json*>;

const nlohmann::json* member(const nlohmann::json& object, const std::string& key) {
  const auto found = object.find(key);
  return found == object.end() ? nullptr : &*found;
}

// Adds a schema or a list of schemas, and all those that they refer to or combine.
void add_schemas(const nlohmann::json& root, const nlohmann::json* schema, Schemas* out) {
  if (schema == nullptr || std::ranges::find(*out, schema) != out->end()) return;
  if (schema->is_array()) {
    for (const nlohmann::json& one : *schema) add_schemas(root, &one, out);
  }
  if (!schema->is_object()) return;
  out->push_back(schema);
  for (const char* keyword : {"allOf", "anyOf", "oneOf", "then", "else"}) {
    add_schemas(root, member(*schema, keyword), out);
  }
  if (const nlohmann::json* reference = member(*schema, "$ref")) {
    try {
      const nlohmann::json::json_pointer target(reference->get<std::string>().substr(1));
      add_schemas(root, &root.at(target), out);
    } catch (const std::exception&) {
      // The loader rejects a schema whose references are not local.
    }
  }
}

// Patterns are not evaluated: each applies to all keys that "properties" does not list.
Schemas child_schemas(const nlohmann::json& root, const Schemas& schemas, bool in_array,
                      const std::string& key) {
  Schemas out;
  for (const nlohmann::json* schema : schemas) {
    const nlohmann::json* properties = member(*schema, "properties");
    if (in_array) {
      add_schemas(root, member(*schema, "items"), &out);
      add_schemas(root, member(*schema, "additionalItems"), &out);
    } else if (const nlohmann::json* listed = properties ? member(*properties, key) : nullptr) {
      add_schemas(root, listed, &out);
    } else {
      add_schemas(root, member(*schema, "additionalProperties"), &out);
      if (const nlohmann::json* patterns = member(*schema, "patternProperties")) {
        for (const nlohmann::json& one : *patterns) add_schemas(root, &one, &out);
      }
    }
  }
  return out;
}

void find_secrets(const nlohmann::json& root, const Schemas& schemas, const nlohmann::json& value,
                  const nlohmann::json::json_pointer& at, std::vector<std::string>* out) {
  for (const nlohmann::json* schema : schemas) {
    const nlohmann::json* mark = member(*schema, "writeOnly");
    if (mark != nullptr && *mark == true) return out->push_back(at.to_string());
  }
  if (schemas.empty() || !value.is_structured()) return;
  for (const auto& [key, child] : value.items()) {
    find_secrets(root, child_schemas(root, schemas, value.is_array(), key), child, at / key, out);
  }
}

}  // namespace

std::vector<std::string> secret_pointers(const nlohmann::json& schema,
                                         const nlohmann::json& value) {
  Schemas schemas;
  add_schemas(schema, &schema, &schemas);
  std::vector<std::string> pointers;
  find_secrets(schema, schemas, value, nlohmann::json::json_pointer(), &pointers);
  return pointers;
}

nlohmann::json without_secrets(const nlohmann::json& schema, nlohmann::json value) {
  for (const std::string& pointer : secret_pointers(schema, value)) {
    value[nlohmann::json::json_pointer(pointer)] = kHiddenValue;
  }
  return value;
}

}  // namespace kvstore::host
