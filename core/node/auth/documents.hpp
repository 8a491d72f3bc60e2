// The JSON documents of the auth verbs: checked arguments and responses.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "kv/auth/rules.hpp"

namespace kvstore::node::auth {

// The arguments of a verb.  Read all fields, then call finish().  Errors never quote a password.
class Arguments {
 public:
  explicit Arguments(const std::string& json);

  // Returns the first error, or an error for a field that was not read.  A misspelt field could
  // otherwise widen a permission.
  Status finish();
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

  // The name of a user or a role.
  std::string name(const char* field);
  std::optional<std::string> password();
  std::optional<std::string> password_hash();
  kv::auth::Mode mode();
  std::optional<uint8_t> capabilities();
  kv::Range range();
  kv::auth::Permission permission();
  std::optional<std::vector<kv::auth::Permission>> permissions();

 private:
  Arguments() = default;
  const nlohmann::json* take(const char* field, nlohmann::json::value_t type, const char* expected);

  nlohmann::json json_;
  std::set<std::string> read_;
  std::string error_;
};

using Document = nlohmann::ordered_json;

const char* mode_name(kv::auth::Mode mode);
Document role_names(const kv::auth::Rules& rules, const kv::auth::User& user);
Document user_document(const kv::auth::Rules& rules, const kv::auth::User& user);
Document capability_names(uint8_t capabilities);
Document role_document(const kv::auth::Role& role);
Document key_document(const kv::auth::Rules& rules, const kv::auth::ServiceKey& key);

}  // namespace kvstore::node::auth
