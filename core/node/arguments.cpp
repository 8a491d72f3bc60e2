#include "node/arguments.hpp"

#include <algorithm>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

namespace kvstore::node {
namespace {

using JsonType = nlohmann::json::value_t;

constexpr size_t kFieldBytesShown = 64;
constexpr size_t kArgumentDepthMax = 5;

}  // namespace

Arguments::Arguments(const std::string& json) {
  // A parser callback would take quadratic time for a list of objects.
  json_ =
      sdk::parse_json<nlohmann::json>(json.empty() ? "{}" : json, {.depth_max = kArgumentDepthMax});
  if (!json_.is_object()) fail("the arguments are not a JSON object, or are nested too deeply");
}

void Arguments::fail(std::string message) {
  if (error_.empty()) error_ = std::move(message);
}

Status Arguments::first_error() const {
  return error_.empty() ? Status() : invalid_argument(error_);
}

Status Arguments::finish() const {
  if (!json_.is_object()) return invalid_argument(error_);
  for (const auto& [field, value] : json_.items()) {
    if (read_.contains(field)) continue;
    return invalid_argument(field.size() > kFieldBytesShown
                                ? "a field is unknown"
                                : quote_field(field) + " is not a known field");
  }
  return first_error();
}

const nlohmann::json* Arguments::take(const char* field, JsonType type, const char* expected) {
  const auto found = json_.find(field);
  if (found == json_.end()) return nullptr;
  read_.insert(field);
  if (found->type() == type) return &*found;
  fail(quote_field(field) + " must be " + expected);
  return nullptr;
}

bool Arguments::is_null(const char* field) {
  return has(field) && json_[field].is_null() && take(field, JsonType::null, "null") != nullptr;
}

std::optional<std::string> Arguments::text(const char* field) {
  const auto* value = take(field, JsonType::string, "a string");
  return value != nullptr ? std::optional(value->get<std::string>()) : std::nullopt;
}

std::optional<bool> Arguments::boolean(const char* field) {
  const auto* value = take(field, JsonType::boolean, "true or false");
  return value != nullptr ? std::optional(value->get<bool>()) : std::nullopt;
}

std::optional<uint64_t> Arguments::number(const char* field) {
  const auto* value = take(field, JsonType::number_unsigned, "a non-negative integer");
  return value != nullptr ? std::optional(value->get<uint64_t>()) : std::nullopt;
}

std::optional<std::vector<std::string>> Arguments::texts(const char* field) {
  const auto* list = take(field, JsonType::array, "a list of strings");
  if (list == nullptr) return std::nullopt;
  if (std::ranges::all_of(*list, &nlohmann::json::is_string))
    return list->get<std::vector<std::string>>();
  fail(quote_field(field) + " must be a list of strings");
  return std::nullopt;
}

std::optional<std::string> Arguments::bytes(const std::string& field) {
  const std::string encoded_field = field + "_base64";
  std::optional<std::string> plain = text(field.c_str());
  const std::optional<std::string> encoded = text(encoded_field.c_str());
  if (!encoded) return plain;
  if (plain) fail(quote_field(field) + " cannot be combined with " + quote_field(encoded_field));
  std::optional<std::string> decoded = sdk::base64_decode(*encoded);
  if (!decoded) fail(quote_field(encoded_field) + " is not valid base64");
  return decoded;
}

std::string Arguments::required_text(const char* field) {
  std::string found = text(field).value_or("");
  if (found.empty()) fail(quote_field(field) + " is required");
  return found;
}

}  // namespace kvstore::node
