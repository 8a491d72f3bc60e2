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

// The name of the role that has all permissions, and of the user who always has this role.
inline constexpr Bytes kRootName = "root";

inline constexpr size_t kUsersMax = 10'000;
inline constexpr size_t kRolesMax = 1'000;
inline constexpr size_t kServiceKeysMax = 10'000;
// So that one user cannot take all service keys.
inline constexpr size_t kUserServiceKeysMax = 100;
inline constexpr size_t kUserRolesMax = 100;
inline constexpr size_t kRolePermissionsMax = 1'000;
inline constexpr size_t kRecordBytesMax = 256 << 10;
// For the names of users and roles, and for the labels of service keys.
inline constexpr size_t kNameBytesMax = 128;
inline constexpr size_t kSecretBytes = 32;
inline constexpr size_t kPasswordBytesMax = 511;  // the limit of crypt(3)

inline bool is_valid_password(Bytes password) {
  return !password.empty() && password.size() <= kPasswordBytesMax &&
         password.find('\0') == Bytes::npos;
}

enum class Mode : uint8_t {
  kOff = 0,
  kObserve = 1,  // requests are checked, but none is refused
  kOn = 2,
};

// Bits of Permission::access.
inline constexpr uint8_t kRead = 1, kWrite = 2, kGrant = 4;
// Bits of Role::capabilities.
inline constexpr uint8_t kCanMaintain = 1, kCanMembers = 2, kCanBackup = 4;

struct Settings {
  Mode mode = Mode::kOff;
  uint64_t revision = 0;     // of the rules: increases by 1 with each change
  uint64_t next_number = 1;  // for the next user or role; numbers are never reused
  // Each secret has kSecretBytes, and is empty at revision 0.
  std::string secret;  // marks service keys, and is not enough to forge one
  // Signs session tokens.  A backup does not contain it, and a restore draws a new one.
  std::string session_secret = {};
  bool operator==(const Settings&) const = default;
};

struct User {
  std::string name;
  uint64_t number = 0;
  uint32_t generation = 1;      // increases to end all sessions
  std::string password_hash;    // as crypt(3) writes it; empty: no password
  std::vector<uint64_t> roles;  // numbers; those of deleted roles have no effect
  bool operator==(const User&) const = default;
};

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
  bool operator==(const Role&) const = default;
};

struct ServiceKey {
  uint64_t id = 0;
  uint64_t user = 0;
  std::string sha256;       // of the key's text
  uint64_t expires_ms = 0;  // Unix time; 0: never
  std::string label;
  // The user whose password made it, also through a session or another key; 0: none.  Unknown for
  // a key from before kRevocationLevel.
  std::optional<uint64_t> maker = {};
  bool operator==(const ServiceKey&) const = default;
};

Record encode(const Settings& settings);
Record encode(const User& user);
Record encode(const Role& role);
Record encode(const ServiceKey& key);

// These return CORRUPT for a malformed record.
Result<Settings> decode_settings(Bytes value);
Result<User> decode_user(Bytes key, Bytes value);
Result<Role> decode_role(Bytes key, Bytes value);
Result<ServiceKey> decode_service_key(Bytes key, Bytes value);
// Returns the value of kSettingsKey with another session secret, which may be empty.
Result<std::string> with_session_secret(Bytes value, Bytes session_secret);

}  // namespace kvstore::kv::auth
