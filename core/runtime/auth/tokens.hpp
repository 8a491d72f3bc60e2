// Session tokens and service keys.  README.md describes their formats.  [any-thread]
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/bytes.hpp"

namespace kvstore::node::runtime {

inline constexpr Bytes kSessionPrefix = "kvs1_";
inline constexpr Bytes kServiceKeyPrefix = "kvk1_";

// Returns bytes from a secure random source.
std::string secure_random(size_t bytes);
std::string hmac_sha256(Bytes key, Bytes data);
// Compares in a time that depends only on the sizes.
bool secrets_equal(Bytes a, Bytes b);

struct Session {
  uint64_t user = 0;
  uint32_t generation = 0;
  uint64_t expires_ms = 0;  // Unix time
  bool operator==(const Session&) const = default;
};

// `secret` is Settings::session_secret.  An empty one verifies nothing.
std::string make_session_token(const Session& session, Bytes secret, Bytes cluster_id);
// Returns nothing unless this cluster issued the token.  Does not check the expiry time.
std::optional<Session> open_session_token(Bytes token, Bytes secret, Bytes cluster_id);

// `secret` is Settings::secret, so a service key stays valid after a restore.
std::string make_service_key(uint64_t id, Bytes secret);
// Returns the id of a key that was issued with this secret.  The caller must still compare the
// key's SHA-256 with its record.
std::optional<uint64_t> open_service_key(Bytes key, Bytes secret);

// Returns true if the text has the form of a session token or a service key.
bool has_token_format(Bytes text);

}  // namespace kvstore::node::runtime
