// Checked access to untrusted JSON objects from clients or other nodes.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "base/status.hpp"

namespace kvstore::node {

// Returns the error for a missing or malformed argument of a verb.
inline Status invalid_argument(std::string message) {
  return {Code::kInvalid, std::move(message), Reason::kInvalidArgument};
}

// Reads and validates the arguments or the response of a verb. error() describes the first invalid
// field.
class JsonFields {
 public:
  explicit JsonFields(const std::string& text)
      : json_(text.empty() ? nlohmann::json::object() : sdk::parse_json<nlohmann::json>(text)) {
    if (!json_.is_object()) error_ = "the arguments are not a JSON object";
  }

  std::string string(const char* key) {
    auto it = json_.find(key);
    if (it == json_.end() || !it->is_string() || it->get<std::string>().empty()) {
      fail(std::string("'") + key + "' is required and must be a non-empty string");
      return {};
    }
    return it->get<std::string>();
  }
  std::string string(const char* key, const char* fallback) {
    auto it = json_.find(key);
    if (it == json_.end()) return fallback;
    if (it->is_string()) return it->get<std::string>();
    fail(std::string("'") + key + "' must be a string");
    return fallback;
  }
  bool boolean(const char* key, bool fallback) {
    auto it = json_.find(key);
    if (it == json_.end()) return fallback;
    if (!it->is_boolean()) fail(std::string("'") + key + "' must be true or false");
    return it->is_boolean() && it->get<bool>();
  }
  uint64_t number(const char* key, uint64_t fallback) {
    auto it = json_.find(key);
    if (it == json_.end()) return fallback;
    if (!it->is_number_unsigned()) {
      fail(std::string("'") + key + "' must be a non-negative integer");
      return fallback;
    }
    return it->get<uint64_t>();
  }
  bool has(const char* key) const { return json_.contains(key); }
  const std::string& error() const { return error_; }

 private:
  void fail(std::string message) {
    if (error_.empty()) error_ = std::move(message);
  }
  nlohmann::json json_;
  std::string error_;
};

}  // namespace kvstore::node
