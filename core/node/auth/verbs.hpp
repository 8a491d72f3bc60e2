// The verbs that read and change users, roles and service keys (core/abi/VERBS.md).
//
// The functions are pure.  The runtime supplies the rules, the time, random bytes and hashes, and
// proposes the resulting change.  It implements auth.login itself.
#pragma once

#include <optional>
#include <string>

#include "kv/auth/rules.hpp"
#include "node/auth/coverage.hpp"

namespace kvstore::node::auth {

// The inputs of a verb that are not deterministic or take long to compute.
struct VerbInputs {
  uint64_t now_ms = 0;  // Unix time
  // Each has kSecretBytes random bytes, and is used if the rules do not have it yet.
  std::string secret, session_secret;
  std::string password_hash;  // the hash of new_password(), if there is one
  uint32_t feature_level = kv::kFeatureLevelMin;
  // For auth.key.create.
  kv::auth::Caller credential{};
  uint64_t key_id = 0;  // random, in 1..2^53-1
  std::string key_text;
  std::string key_sha256;
  // For a keyspace other than `default`.  See kv::auth::Standing.
  bool is_keyspace = false;
  bool is_primary = true;
  std::string inherited_hash;
};

struct VerbResult {
  std::string json;                        // the response, once the change has been applied
  std::optional<kv::auth::Change> change;  // none: the verb only reads
  Coverage coverage;                       // in `default`: what must hold before the response
};

// Returns DENIED unless `user` may run a verb with these arguments.  Accepts every verb of
// VERBS.md.  It does not check the owners of leases.
Status check_verb(const kv::auth::Rules& rules, const kv::auth::User& user, Bytes verb,
                  const std::string& json, bool by_service_key = false);

// Returns the password that the verb sets, if it sets a valid one.
std::optional<std::string> new_password(Bytes verb, const std::string& json);

// Returns the mode that the verb sets, and its argument `force`.
struct NewMode {
  kv::auth::Mode mode;
  bool force;
};
std::optional<NewMode> new_mode(Bytes verb, const std::string& json);

// Returns the furthest that a verb of Server::kRules can reach.
Reach reach_of(Bytes verb);

// Runs a verb of Server::kRules without checking permissions.  `user` is null for an anonymous
// caller.
Result<VerbResult> run_verb(const kv::auth::Rules& rules, const kv::auth::User* user, Bytes verb,
                            const std::string& json, const VerbInputs& inputs);

// Returns the change that creates the user and the role root if they are missing, and sets the
// mode.  If inputs.password_hash is not empty, it becomes the password of a root who has none.
kv::auth::Change first_administrator(const kv::auth::Rules& rules, const VerbInputs& inputs,
                                     kv::auth::Mode mode = kv::auth::Mode::kOn);

}  // namespace kvstore::node::auth
