// Binary and JSON encodings of the structs that list their members in `fields(self, visit)`.
//
// A member is a number, a bool, an enum with names_of(), a string, another such struct, or a vector
// of these.  In JSON, the strings of a member whose name ends in "_base64" are encoded so.
//
// Older versions do not know the members in `added_fields(self, visit)`, nor the still newer ones
// in `cluster_fields(self, visit)`.  JSON has them only if they are set, and put_fields() omits
// them.
#pragma once

#include <algorithm>
#include <iterator>
#include <string>
#include <type_traits>
#include <variant>
#include <vector>

#include <kvstore/sdk/text/base64.hpp>

#include "base/codec.hpp"
#include "base/status.hpp"

namespace kvstore::kv {

using Strings = std::vector<std::string>;

template <typename T>
concept FieldList = std::is_same_v<T, std::vector<typename T::value_type>>;

void visit_added_fields(auto& value, const auto& visit) {
  if constexpr (requires { value.added_fields(value, visit); }) value.added_fields(value, visit);
}

void visit_cluster_fields(auto& value, const auto& visit) {
  if constexpr (requires { value.cluster_fields(value, visit); })
    value.cluster_fields(value, visit);
}

template <typename T>
bool is_field_set(const T& member) {
  return member != T();
}

bool has_cluster_fields(const auto& value) {
  bool has_any = false;
  visit_cluster_fields(value, [&](Bytes, const auto& member) { has_any |= is_field_set(member); });
  return has_any;
}

template <typename T>
void put_fields(Encoder* e, const T& value) {
  if constexpr (std::is_scalar_v<T>) {
    e->varint(static_cast<uint64_t>(value));
  } else if constexpr (std::is_convertible_v<T, Bytes>) {
    e->bytes(value);
  } else if constexpr (FieldList<T>) {
    e->varint(value.size());
    for (const auto& one : value) put_fields(e, one);
  } else {
    T::fields(value, [e](Bytes, const auto& member) { put_fields(e, member); });
  }
}

template <typename T>
void take_fields(Decoder* d, T* value) {
  if constexpr (std::is_scalar_v<T>) {
    const uint64_t number = d->varint();
    *value = static_cast<T>(number);
    if (static_cast<uint64_t>(*value) != number) d->fail();
    if constexpr (std::is_enum_v<T>) {
      if (number >= names_of(T()).size()) d->fail();
    }
  } else if constexpr (std::is_convertible_v<T, Bytes>) {
    *value = d->bytes();
  } else if constexpr (FieldList<T>) {
    for (uint64_t n = d->count(); n != 0 && d->ok(); n--) take_fields(d, &value->emplace_back());
  } else {
    T::fields(*value, [d](Bytes, auto& member) { take_fields(d, &member); });
  }
}

void put_cluster_fields(Encoder* e, const auto& value) {
  visit_cluster_fields(value, [e](Bytes, const auto& member) { put_fields(e, member); });
}

// Fails unless one is set, because the value would then have an older format.
void take_cluster_fields(Decoder* d, auto* value) {
  visit_cluster_fields(*value, [d](Bytes, auto& member) { take_fields(d, &member); });
  if (!has_cluster_fields(*value)) d->fail();
}

// A variant of such structs is its index u8, and then the struct.
template <typename... T>
void put_alternative(Encoder* e, const std::variant<T...>& value) {
  e->u8(static_cast<uint8_t>(value.index()));
  std::visit([e](const auto& one) { put_fields(e, one); }, value);
}

template <typename... T>
void take_alternative(Decoder* d, std::variant<T...>* value) {
  const size_t index = d->u8();
  if (index >= sizeof...(T)) d->fail();
  size_t i = 0;
  ((i++ == index ? take_fields(d, &value->template emplace<T>()) : void()), ...);
}

template <typename Json, typename T>
Json fields_to_json(const T& value, Bytes name = {}) {
  if constexpr (std::is_enum_v<T>) {
    return names_of(T())[static_cast<size_t>(value)];
  } else if constexpr (std::is_scalar_v<T>) {
    return value;
  } else if constexpr (std::is_same_v<T, std::string>) {
    return name.ends_with("_base64") ? sdk::base64_encode(value) : value;
  } else if constexpr (FieldList<T>) {
    Json list = Json::array();
    for (const auto& one : value) list.push_back(fields_to_json<Json>(one, name));
    return list;
  } else {
    Json object = Json::object();
    T::fields(value, [&object](const char* key, const auto& member) {
      object[key] = fields_to_json<Json>(member, key);
    });
    const auto put_if_set = [&object](const char* key, const auto& member) {
      if (is_field_set(member)) object[key] = fields_to_json<Json>(member, key);
    };
    visit_added_fields(value, put_if_set);
    visit_cluster_fields(value, put_if_set);
    return object;
  }
}

// A response may come from a newer version, but a request with an unknown field is a mistake.
enum class UnknownFields : uint8_t { kIgnore, kRefuse };

// Leaves the members that `json` lacks.  INVALID names the first field that does not fit.
template <typename Json, typename T>
Status fields_from_json(const Json& json, UnknownFields unknown, T* value, Bytes name = {}) {
  const auto wrong = [name](const std::string& why) {
    return Status(Code::kInvalid,
                  (name.empty() ? "the document" : "'" + std::string(name) + "'") + why,
                  Reason::kInvalidArgument);
  };
  Status status;
  if constexpr (std::is_enum_v<T>) {
    const auto names = names_of(T());
    const auto found = std::ranges::find_if(names, [&](const char* one) { return json == one; });
    if (found == names.end()) return wrong(" must be one of " + Json(names).dump());
    *value = static_cast<T>(found - names.begin());
  } else if constexpr (std::is_same_v<T, bool>) {
    if (!json.is_boolean()) return wrong(" must be true or false");
    json.get_to(*value);
  } else if constexpr (std::is_same_v<T, uint64_t>) {
    if (!json.is_number_unsigned()) return wrong(" must be a non-negative integer");
    json.get_to(*value);
  } else if constexpr (std::is_same_v<T, std::string>) {
    if (!json.is_string()) return wrong(" must be a string");
    const auto& text = json.template get_ref<const std::string&>();
    auto bytes = name.ends_with("_base64") ? sdk::base64_decode(text) : text;
    if (!bytes) return wrong(" is not valid base64");
    *value = std::move(*bytes);
  } else if constexpr (FieldList<T>) {
    if (!json.is_array())
      return wrong(std::is_same_v<T, Strings> ? " must be a list of strings" : " must be a list");
    for (auto it = json.begin(); it != json.end() && status.ok(); ++it)
      status = fields_from_json(*it, unknown, &value->emplace_back(), name);
  } else {
    if (!json.is_object()) return wrong(" must be a JSON object");
    for (auto it = json.begin(); it != json.end() && status.ok(); ++it) {
      if (unknown == UnknownFields::kRefuse)
        status = wrong(" has the unknown field '" + it.key().substr(0, 64) + "'");
      const auto take = [&](Bytes key, auto& member) {
        if (key == it.key()) status = fields_from_json(*it, unknown, &member, key);
      };
      T::fields(*value, take);
      visit_added_fields(*value, take);
      visit_cluster_fields(*value, take);
    }
  }
  return status;
}

}  // namespace kvstore::kv
