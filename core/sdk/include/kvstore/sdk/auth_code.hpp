// Error codes for refusals that the engine reports without a JSON document.
#pragma once

#include <kvstore/abi/api.h>
#include <kvstore/sdk/text/auth_scheme.hpp>

namespace kvstore::sdk {

inline bool has_password(const kvs_call& call) {
  const auto* data = reinterpret_cast<const char*>(call.credential.data);
  return after_scheme({data, call.credential.len}, "basic").has_value();
}

// Returns the code of VERBS.md for a call that failed with KVS_E_UNAUTHENTICATED.
inline const char* unauthenticated_code(const kvs_call& call) {
  if (call.credential.len == 0) return "unauthenticated";
  if (!has_password(call)) return "invalid_token";
  return (call.flags & KVS_CALL_SECURE) != 0 ? "login_failed" : "tls_required";
}

}  // namespace kvstore::sdk
