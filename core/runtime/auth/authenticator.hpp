// Finds the user of a call from its credential or its client certificate.
//
// In a keyspace, the credential of a cluster user is checked against this node's copy of `default`,
// and its caller then against the keyspace's directory.
// A credential takes precedence over the certificate, even if it is invalid.  Each thread caches
// verified credentials until the rules change, so a known credential takes no lock.
// Concurrency: [any-thread].  Only verify() blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include <kvstore/abi/api.h>

#include "kv/auth/rules.hpp"
#include "runtime/auth/password_attempts.hpp"
#include "runtime/auth/session_table.hpp"
#include "runtime/outside_token.hpp"

namespace kvstore::node::runtime {

// A password that needs a hash.
struct UnverifiedPassword {
  PasswordAttempt attempt;
  std::string password;
};

// This node's copy of `default`.
struct Home {
  kv::auth::RulesPtr rules = std::make_shared<const kv::auth::Rules>();
  std::string cluster_id = {};
  uint32_t feature_level = 0;
  bool operator==(const Home&) const = default;
};

struct Identified {
  Status status;           // OK also if the call has no credential
  kv::auth::UserPtr user;  // null unless identified
  kv::auth::Caller caller;
  const char* via = "";  // "session", "key", "password", "certificate" or "issuer"
  std::shared_ptr<const OutsideToken> token;  // without its claims; also if no user matches

  // For a failure:
  bool may_become_valid = false;  // with newer rules, or after verify()
  std::string claimed;            // the user whose credential was refused, if there is one
  uint64_t retry_after_ms = 0;
  std::shared_ptr<const UnverifiedPassword> unverified;
};

// Returns the credential "Basic ...".
std::string basic_credential(Bytes user, Bytes password);

class Authenticator {
 public:
  struct Parts {
    std::function<uint64_t()> now_ms;         // monotonic
    std::function<uint64_t()> wall_ms;        // Unix time
    std::function<std::string()> cluster_id;  // empty until the node has joined a cluster
    uint64_t session_ms = 0;                  // the time by which use extends a session
    PasswordAttempts* attempts = nullptr;
    uint64_t group = 0;
    bool etcd_passwords = false;
    bool allows_plaintext = false;
    TokenCheck check_outside_token = {};
  };
  static constexpr size_t kCacheSlots = 1'024;  // per thread

  Authenticator(Parts parts, uint64_t hash_cost);

  // A password that is not remembered fails with `unverified` set.  Call verify(), and repeat.
  // `home` is null in `default`.
  Identified identify(const kv::auth::Rules& rules, const kvs_call& call,
                      const Home* home = nullptr);
  // Computes one hash, also for an unknown user, and remembers a correct password.
  bool verify(const UnverifiedPassword& password);

  SessionTable* sessions() { return &sessions_; }

 private:
  class Realms;

  Identified identify_credential(const Realms& realms, const kvs_call& call, Bytes text);
  // These two set *expires_ms if the credential must be checked again at that time.
  Identified identify_and_extend(const Realms& realms, Bytes token, uint64_t* expires_ms);
  Identified identify_token(const Realms& realms, Bytes token, uint64_t* expires_ms) const;
  Identified identify_subject(const Realms& realms, Bytes token) const;
  Identified identify_password(const Realms& realms, Bytes encoded, Bytes address);
  // `user` is null if there is no user of this name.  `group` is that of its rules.
  Identified try_password(const kv::auth::User* user, uint64_t group, Bytes pair, Bytes address);

  const Parts parts_;
  const uint64_t serial_;  // distinguishes the cache entries of several nodes in one process
  const std::string unknown_user_hash_;
  SessionTable sessions_;
};

}  // namespace kvstore::node::runtime
