// A token of an outside issuer, as the host has verified it.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>

#include "kv/auth/records.hpp"

namespace kvstore::node::runtime {

struct OutsideToken {
  std::string issuer, subject;
  uint64_t expires_ms = 0;  // Unix time
  // A list gives one claim for each member.  The name of a nested claim is its path, with dots.
  std::set<kv::auth::Claim> claims = {};
};

// Checks the signature, the issuer, the audience and the times.  UNAUTHENTICATED, or UNREACHABLE
// while the key may still arrive.  No message has a part of the token.  [any-thread]; never waits.
using TokenCheck = std::function<Result<OutsideToken>(Bytes token, uint64_t wall_ms)>;

}  // namespace kvstore::node::runtime
