// The settings of authentication on one node.  docs/configuration.md describes the keys `auth.*`.
#pragma once

#include <cstdint>
#include <string>

#include "kv/auth/records.hpp"

namespace kvstore::node::runtime {

struct AuthOptions {
  bool required = false;
  // In a keyspace other than `default`: the mode of its first rules.  It serves nothing before
  // them.
  kv::auth::Mode inherited_mode = kv::auth::Mode::kOff;
  std::string root_password_hash;    // for the first administrator; empty: no password
  bool client_certificates = false;  // clients can present certificates to this node
  bool allows_plaintext = false;
  bool stores_plaintext = false;  // there is no encryption at rest
  bool open_metrics = false;
  bool empty_passwords = false;  // may log in, if the hash of one was imported
  bool verifies_peers = true;    // false if their certificates are self-signed
  // The Raft port is on the loopback interface, and that suffices for auth if all members are.
  bool trusts_loopback = false;
  bool warns_of_open_peers = false;  // once auth is on
  uint64_t hash_cost = 5;
  uint64_t session_ms = 3'600'000;
  uint64_t stale_ms_max = 600'000;  // 0: no limit
};

}  // namespace kvstore::node::runtime
