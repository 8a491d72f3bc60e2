// Lenient access to response fields.  A field of the wrong type is treated as missing.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

namespace kvstore::client {

using Json = nlohmann::json;

inline const Json* find_field(const Json& object, const char* name) {
  const auto it = object.find(name);
  return it == object.end() ? nullptr : &*it;
}

inline const Json* find_object(const Json& object, const char* name) {
  const Json* field = find_field(object, name);
  return field != nullptr && field->is_object() ? field : nullptr;
}

inline const Json* find_array(const Json& object, const char* name) {
  const Json* field = find_field(object, name);
  return field != nullptr && field->is_array() ? field : nullptr;
}

inline const Json& get_array(const Json& object, const char* name) {
  static const Json kNone = Json::array();
  const Json* list = find_array(object, name);
  return list != nullptr ? *list : kNone;
}

inline std::string get_string(const Json& object, const char* name) {
  const Json* field = find_field(object, name);
  return field != nullptr && field->is_string() ? field->get<std::string>() : std::string();
}

inline uint64_t get_number(const Json& object, const char* name) {
  const Json* field = find_field(object, name);
  return field != nullptr && field->is_number_unsigned() ? field->get<uint64_t>() : 0;
}

inline bool get_bool(const Json& object, const char* name) {
  const Json* field = find_field(object, name);
  return field != nullptr && field->is_boolean() && field->get<bool>();
}

// Appends the converted elements of an array.  Returns false if it is missing or one is invalid.
template <typename T>
bool read_array(const Json& object, const char* name, std::optional<T> (*convert)(const Json&),
                std::vector<T>* out) {
  const Json* array = find_array(object, name);
  if (array == nullptr) return false;
  out->reserve(array->size());
  for (const Json& element : *array) {
    std::optional<T> converted = convert(element);
    if (!converted) return false;
    out->push_back(std::move(*converted));
  }
  return true;
}

}  // namespace kvstore::client
