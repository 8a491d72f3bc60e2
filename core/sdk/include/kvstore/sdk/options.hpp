// Reading a plugin's JSON options with defaults, ranges and clear errors.
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::sdk {

// How to use: construct from config_json, read every option once, call reject_unknown().  Each
// failure is an Error(KVS_E_INVALID) that names the option as a JSON pointer below the plugin's
// section.
class Options {
 public:
  explicit Options(const kvs_slice& config_json) {
    if (config_json.len == 0) return;
    json_ = nlohmann::json::parse(view(config_json), nullptr, /*allow_exceptions=*/false);
    if (!json_.is_object()) throw Error(KVS_E_INVALID, "/: the options are not a JSON object");
  }
  // With the manifest's config_schema, for number() and text().  `role` selects from "x-defaults".
  Options(const kvs_slice& config_json, const char* schema, const char* role = "")
      : Options(config_json) {
    schema_ = nlohmann::json::parse(schema).at("properties");
    for (nlohmann::json& rules : schema_) {
      if (rules.contains("x-defaults")) rules["default"] = rules["x-defaults"].at(role);
    }
  }

  // The schema must have the number's range and the text's default.
  // `fallback` applies to a number without a default.
  uint64_t number(const char* key, uint64_t fallback = 0) {
    const nlohmann::json& rules = schema_.at(key);
    return unsigned_integer(key, rules.value("default", fallback), rules.at("minimum"),
                            rules.at("maximum"));
  }
  // Returns a percentage of number(), but at least its minimum.
  uint64_t share(const char* key, uint32_t percent) {
    return std::max(number(key) * percent / 100, schema_.at(key).at("minimum").get<uint64_t>());
  }
  std::string text(const char* key) { return string(key, schema_.at(key).at("default")); }

  uint64_t unsigned_integer(const char* key, uint64_t fallback, uint64_t min, uint64_t max) {
    const nlohmann::json* v = find(key);
    if (v == nullptr) return fallback;
    if (!v->is_number_unsigned()) throw bad(key, "is not a non-negative integer");
    uint64_t n = v->get<uint64_t>();
    if (n < min || n > max) {
      throw bad(key, "must be " + std::to_string(min) + ".." + std::to_string(max) + ", got " +
                         std::to_string(n));
    }
    return n;
  }

  bool boolean(const char* key, bool fallback) {
    const nlohmann::json* v = find(key);
    if (v == nullptr) return fallback;
    if (!v->is_boolean()) throw bad(key, "is not true or false");
    return v->get<bool>();
  }

  std::string string(const char* key, const std::string& fallback) {
    const nlohmann::json* v = find(key);
    if (v == nullptr) return fallback;
    if (!v->is_string()) throw bad(key, "is not a string");
    return v->get<std::string>();
  }

  // An array of strings; empty when the option is missing.
  std::vector<std::string> strings(const char* key) {
    std::vector<std::string> out;
    const nlohmann::json* v = find(key);
    if (v == nullptr) return out;
    if (!v->is_array()) throw bad(key, "is not an array of strings");
    for (const nlohmann::json& entry : *v) {
      if (!entry.is_string()) throw bad(key, "is not an array of strings");
      out.push_back(entry.get<std::string>());
    }
    return out;
  }

  void reject_unknown() const {
    for (const auto& [key, value] : json_.items()) {
      if (known_.count(key) == 0) throw bad(key, "is not an option of this plugin");
    }
  }

 private:
  const nlohmann::json* find(const char* key) {
    known_.insert(key);
    auto it = json_.find(key);
    return it == json_.end() ? nullptr : &*it;
  }
  static Error bad(const std::string& key, const std::string& what) {
    return Error(KVS_E_INVALID, "/" + key + ": " + what);
  }

  nlohmann::json json_ = nlohmann::json::object(), schema_;
  std::set<std::string> known_;
};

}  // namespace kvstore::sdk
