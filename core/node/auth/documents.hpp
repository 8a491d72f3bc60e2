// The JSON documents of the auth verbs: checked arguments and responses.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "kv/auth/rules.hpp"
#include "node/arguments.hpp"

namespace kvstore::node::auth {

// Adds the fields of the auth verbs.
class Arguments : public node::Arguments {
 public:
  using node::Arguments::Arguments;

  // The name of a user or a role.
  std::string name(const char* field);
  std::optional<std::string> password();
  std::optional<std::string> password_hash();
  // These two are empty if the field is absent.  The claims are sorted.
  std::string issuer();
  std::vector<kv::auth::Claim> claims(bool is_required);
  kv::auth::Mode mode();
  std::optional<uint8_t> capabilities();
  kv::Range range();
  kv::auth::Permission permission();
  std::optional<std::vector<kv::auth::Permission>> permissions();

 private:
  Arguments() = default;
};

using Document = nlohmann::ordered_json;

const char* mode_name(kv::auth::Mode mode);
Document role_names(const kv::auth::Rules& rules, const kv::auth::User& user);
Document user_document(const kv::auth::Rules& rules, const kv::auth::User& user);
Document capability_names(uint8_t capabilities);
Document role_document(const kv::auth::Role& role);
Document key_document(const kv::auth::Rules& rules, const kv::auth::ServiceKey& key);

}  // namespace kvstore::node::auth
