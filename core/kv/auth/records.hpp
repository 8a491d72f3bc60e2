// The replicated records of users, roles and service keys.  README.md describes their formats.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.hpp"
#include "kv/types.hpp"

namespace kvstore::kv::auth {

// All records are in kTableSystem, below this prefix.
inline constexpr Bytes kPrefix = "auth/";
inline constexpr Bytes kSettingsKey = "auth/state";
inline constexpr Bytes kUserPrefix = "auth/user/";
inline constexpr Bytes kRolePrefix = "auth/role/";
inline constexpr Bytes kServiceKeyPrefix = "auth/key/";
inline constexpr Bytes kGrantPrefix = "auth/grant/";
// The directory has records of the same kinds below this prefix.  It does not travel with the data.
inline constexpr Bytes kDirectoryPrefix = "directory/";
inline constexpr Bytes kDirectoryStateKey = "directory/state";

// The name of the role that has all permissions, and of the user who always has this role.
inline constexpr Bytes kRootName = "root";

inline constexpr size_t kUsersMax = 10'000;
inline constexpr size_t kRolesMax = 1'000;
inline constexpr size_t kServiceKeysMax = 10'000;
// So that one user cannot take all service keys.
inline constexpr size_t kUserServiceKeysMax = 100;
inline constexpr size_t kUserRolesMax = 100;
inline constexpr size_t kRolePermissionsMax = 1'000;
inline constexpr size_t kUserClaimsMax = 16;
// The number of users whose claims one token may have.
inline constexpr size_t kMatchedUsersMax = 16;
inline constexpr size_t kRecordBytesMax = 256 << 10;
// For the names of users and roles, and for the labels of service keys.
inline constexpr size_t kNameBytesMax = 128;
inline constexpr size_t kSecretBytes = 32;
inline constexpr size_t kPasswordBytesMax = 511;  // the limit of crypt(3)
// For a user or role root that a standby creates.  Its source may use any low number, and its users
// may still list that of a deleted role.
inline constexpr uint64_t kStandbyRootNumber = 1 << 30;

inline bool is_valid_password(Bytes password) {
  return !password.empty() && password.size() <= kPasswordBytesMax &&
         password.find('\0') == Bytes::npos;
}

// Bits of Permission::access.
inline constexpr uint8_t kRead = 1, kWrite = 2, kGrant = 4;
// Bits of Role::capabilities.
inline constexpr uint8_t kCanMaintain = 1, kCanMembers = 2, kCanBackup = 4;

// A restore or a mirror can put a store in the other place, where its value means kSeparate.
enum class Scope : uint8_t {
  kSeparate = 0,
  kUnified = 1,  // outside `default`: it admits the cluster users, and follows their mode
  kCluster = 2,  // in `default`: the mode applies to every keyspace
};

struct Settings {
  Mode mode = Mode::kOff;
  uint64_t revision = 0;     // of the rules: increases by 1 with each change
  uint64_t next_number = 1;  // for the next user or role; numbers are never reused
  // Each secret has kSecretBytes.  While `session_secret` is empty, neither has been drawn.
  std::string secret;  // marks service keys, and is not enough to forge one
  // Signs session tokens.  A backup does not contain it, and a restore draws a new one.
  std::string session_secret = {};
  Scope scope = Scope::kSeparate;  // the others need kIdentityLevel
  bool operator==(const Settings&) const = default;
};

// The name and the value of a claim in a token of an outside issuer.
using Claim = std::pair<std::string, std::string>;

struct User {
  std::string name;
  uint64_t number = 0;
  uint32_t generation = 1;      // increases to end all sessions
  std::string password_hash;    // as crypt(3) writes it; empty: no password
  std::vector<uint64_t> roles;  // numbers; those of deleted roles have no effect
  // Tokens of this issuer that have all of these claims act as the user.  Neither ever changes.
  std::string issuer = {};
  std::vector<Claim> claims = {};
  // In `default`: increases to end the keys that its password has made in the other keyspaces.
  uint64_t key_epoch = 0;

  // Generation 0 means a credential that is not a session.
  void end_sessions() { generation = generation == UINT32_MAX ? 1 : generation + 1; }
  bool operator==(const User&) const = default;
};

// The roles of a cluster user in this keyspace.  It applies only to the user with both this name
// and this id.
struct Grant : User {};

struct Permission {
  uint8_t access = 0;
  Range range;
  bool operator==(const Permission&) const = default;
};

struct Role {
  std::string name;
  uint64_t number = 0;
  uint8_t capabilities = 0;
  std::vector<Permission> permissions;
  bool is_cluster_wide = false;  // only in `default`

  bool applies_everywhere() const { return is_cluster_wide || name == kRootName; }
  bool operator==(const Role&) const = default;
};

struct ServiceKey {
  uint64_t id = 0;
  uint64_t user = 0;
  std::string sha256;       // of the key's text
  uint64_t expires_ms = 0;  // Unix time; 0: never
  std::string label;
  // The user whose login made it, also through another key; 0: none, or root's certificate.
  // Unknown for a key from before kRevocationLevel.
  std::optional<uint64_t> maker = {};
  uint64_t maker_epoch = 0;  // of a cluster user: User::key_epoch at the creation
  bool operator==(const ServiceKey&) const = default;
};

Record encode(const Settings& settings);
Record encode(const User& user);
Record encode(const Role& role);
Record encode(const ServiceKey& key);
Record encode(const Grant& grant);
Record encode(const DirectoryState& state);

// Returns true if a version below kIdentityLevel cannot read the record.
bool is_of_identity_level(Bytes key, Bytes value);

// These return CORRUPT for a malformed record.
Result<Settings> decode_settings(Bytes value);
Result<User> decode_user(Bytes key, Bytes value);
Result<Role> decode_role(Bytes key, Bytes value);
Result<ServiceKey> decode_service_key(Bytes key, Bytes value);
Result<Grant> decode_grant(Bytes key, Bytes value);
Result<DirectoryState> decode_directory_state(Bytes value);
// Returns the value of kSettingsKey with another session secret, which may be empty.
Result<std::string> with_session_secret(Bytes value, Bytes session_secret);

}  // namespace kvstore::kv::auth
