// Sample access rules, and a builder of changes.
//
// alice and bob may read and write below "app/".  olga may maintain the cluster and its members.
#pragma once

#include <string>
#include <utility>

#include "kv/auth/rules.hpp"

namespace kvstore::test {

inline constexpr uint64_t kRootUser = 1, kAlice = 2, kBob = 3, kOlga = 4;
inline constexpr uint64_t kRootRole = 5, kAppRole = 6, kOpsRole = 7;
inline constexpr uint64_t kAliceKey = 77;

// Returns a change that writes the records and sets the mode.
template <typename... Records>
kv::auth::Change rules_change(uint64_t base_revision, kv::auth::Mode mode,
                              const Records&... records) {
  const kv::auth::Settings settings{mode, base_revision + 1, 1'000,
                                    std::string(kv::auth::kSecretBytes, 's'),
                                    std::string(kv::auth::kSecretBytes, 's')};
  return {base_revision, {encode(settings), encode(records)...}, {}};
}

inline kv::auth::Role app_role(uint8_t access) {
  return {"app", kAppRole, 0, {{access, {kv::Range::Kind::kPrefix, "app/", ""}}}};
}

// Returns the first change of a cluster.
inline kv::auth::Change sample_rules(kv::auth::Mode mode) {
  using namespace kv::auth;
  return rules_change(0, mode, Role{"root", kRootRole, 0, {}}, app_role(kRead | kWrite),
                      Role{"ops", kOpsRole, kCanMaintain | kCanMembers, {}},
                      User{"root", kRootUser, 1, "", {kRootRole}},
                      User{"alice", kAlice, 1, "", {kAppRole}},
                      User{"bob", kBob, 1, "", {kAppRole}}, User{"olga", kOlga, 1, "", {kOpsRole}},
                      ServiceKey{kAliceKey, kAlice, "hash", 0, ""});
}

}  // namespace kvstore::test
