// Checked access to the untrusted JSON objects of verbs, from clients or other nodes.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "base/status.hpp"

namespace kvstore::node {

// Returns the error for a missing or malformed argument of a verb.
inline Status invalid_argument(std::string message) {
  return {Code::kInvalid, std::move(message), Reason::kInvalidArgument};
}

// The arguments or the response of a verb.  Read all fields, then call finish().  Errors never
// quote a value, which may be a password.
class Arguments {
 public:
  explicit Arguments(const std::string& json);

  // Returns the first error, or an error for a field that was not read.  A misspelt field could
  // otherwise widen a permission.
  Status finish() const;
  // Ignores unknown fields.  Only for the verbs that nodes send, and those whose released versions
  // do so: a newer member may add a field.
  Status first_error() const;
  void fail(std::string message);

  bool has(const char* field) const { return json_.contains(field); }
  // Returns true if the field is null, which counts as reading it.
  bool is_null(const char* field);
  // These return nullopt if the field is absent or has the wrong type.
  std::optional<std::string> text(const char* field);
  std::optional<bool> boolean(const char* field);
  std::optional<uint64_t> number(const char* field);
  std::optional<std::vector<std::string>> texts(const char* field);
  // Reads `field`, or decodes the same name with the suffix _base64.
  std::optional<std::string> bytes(const std::string& field);
  // Fails unless the field is a string that is not empty.
  std::string required_text(const char* field);

 protected:
  Arguments() = default;
  const nlohmann::json* take(const char* field, nlohmann::json::value_t type, const char* expected);

  nlohmann::json json_;

 private:
  std::set<std::string> read_;
  std::string error_;
};

// Returns the name of a field in quotes.
inline std::string quote_field(const std::string& field) {
  return "'" + field + "'";
}

}  // namespace kvstore::node
