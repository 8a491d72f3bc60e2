// Error codes for refusals that the engine reports without a JSON document.
#pragma once

#include <algorithm>
#include <optional>
#include <string_view>

#include <kvstore/abi/api.h>

namespace kvstore::sdk {

// Returns the rest of an Authorization value if it has this scheme. `scheme` is in lower case.
inline std::optional<std::string_view> after_scheme(std::string_view credential,
                                                    std::string_view scheme) {
  if (credential.size() <= scheme.size() || credential[scheme.size()] != ' ') return std::nullopt;
  for (size_t i = 0; i < scheme.size(); ++i) {
    if ((credential[i] | 0x20) != scheme[i]) return std::nullopt;
  }
  return credential.substr(
      std::min(credential.find_first_not_of(' ', scheme.size()), credential.size()));
}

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
