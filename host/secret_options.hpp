// Plugin options that their schema marks with "writeOnly": true.  Internal, because it includes
// nlohmann_json.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json.hpp>

namespace kvstore::host {

inline constexpr const char* kHiddenValue = "***";

// Returns the JSON pointers of the secret parts of `value`, which need not match the schema.  A
// part is secret if any alternative of the schema says so.  No result is inside another one.
std::vector<std::string> secret_pointers(const nlohmann::json& schema, const nlohmann::json& value);

// Returns `value` with kHiddenValue in place of each secret part.
nlohmann::json without_secrets(const nlohmann::json& schema, nlohmann::json value);

// Returns true if `pointer` is `parent` or points into it.
inline bool is_within(const std::string& pointer, const std::string& parent) {
  return (pointer + '/').starts_with(parent + '/');
}

}  // namespace kvstore::host
