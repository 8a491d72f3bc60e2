#include "kv/auth/records.hpp"

#include "base/codec.hpp"
#include "kv/auth/ids.hpp"
#include "kv/commands/validate.hpp"

namespace kvstore::kv::auth {
namespace {

constexpr uint8_t kFormat = 1;
// Sets the flag of its kind of record, or has further fields at the end.
constexpr uint8_t kLongFormat = 2;

// Returns a record with its key and the format byte.
Record begin_record(Bytes prefix, Bytes name, bool is_long = false) {
  return {std::string(prefix).append(name),
          std::string(1, static_cast<char>(is_long ? kLongFormat : kFormat))};
}

bool is_long_record(Bytes value) {
  return Decoder(value).u8() == kLongFormat;
}

// Returns a decoder that is positioned after the format byte.
Decoder open_record(Bytes value) {
  Decoder d(value);
  const uint8_t format = d.u8();
  if ((format != kFormat && format != kLongFormat) || value.size() > kRecordBytesMax) d.fail();
  return d;
}

std::string name_after(Bytes prefix, Bytes key, Decoder* d) {
  const Bytes name = key.starts_with(prefix) ? key.substr(prefix.size()) : Bytes();
  if (name.empty() || name.size() > kNameBytesMax) d->fail();
  return std::string(name);
}

Permission decode_permission(Decoder* d) {
  Permission p;
  p.access = d->u8();
  const uint8_t kind = d->u8();
  p.range.key = d->bytes();
  p.range.end = d->bytes();
  if (p.access == 0 || p.access > (kRead | kWrite | kGrant)) d->fail();
  if (kind > static_cast<uint8_t>(Range::Kind::kAll)) d->fail();
  if (d->ok()) p.range.kind = static_cast<Range::Kind>(kind);
  if (!validate_range(p.range).ok()) d->fail();
  return p;
}

Record encode_user(Bytes prefix, const User& user) {
  const bool is_long = !user.issuer.empty() || user.key_epoch != 0;
  Record record = begin_record(prefix, user.name, is_long);
  Encoder e(&record.second);
  e.varint(user.number);
  e.u32(user.generation);
  e.bytes(user.password_hash);
  e.varint(user.roles.size());
  for (const uint64_t role : user.roles) e.varint(role);
  if (!is_long) return record;
  e.varint(user.key_epoch);
  e.bytes(user.issuer);
  e.varint(user.claims.size());
  for (const auto& [name, value] : user.claims) {
    e.bytes(name);
    e.bytes(value);
  }
  return record;
}

Result<User> decode_user_below(Bytes prefix, Bytes key, Bytes value) {
  Decoder d = open_record(value);
  User user;
  user.name = name_after(prefix, key, &d);
  user.number = d.varint();
  user.generation = d.u32();
  user.password_hash = d.bytes();
  user.roles.resize(d.count());
  for (uint64_t& role : user.roles) role = d.varint();
  if (is_long_record(value)) {
    user.key_epoch = d.varint();
    user.issuer = d.bytes();
    for (uint64_t n = d.count(); n != 0 && d.ok(); n--) {
      const Bytes name = d.bytes();
      user.claims.emplace_back(name, d.bytes());
    }
    // Without a claim, every token of the issuer would match.
    if (user.issuer.empty() != user.claims.empty()) d.fail();
    if (user.issuer.empty() && user.key_epoch == 0) d.fail();
  }
  if (!d.done() || user.number == 0 || user.generation == 0 || user.roles.size() > kUserRolesMax)
    return corrupt("the record of a user is malformed");
  return user;
}

}  // namespace

Record encode(const Settings& settings) {
  Record record = begin_record(kSettingsKey, "", settings.scope != Scope::kSeparate);
  Encoder e(&record.second);
  e.u8(static_cast<uint8_t>(settings.mode));
  e.varint(settings.revision);
  e.varint(settings.next_number);
  e.raw(settings.secret.empty() ? std::string(kSecretBytes, '\0') : settings.secret);
  e.bytes(settings.session_secret);
  if (settings.scope != Scope::kSeparate) e.u8(static_cast<uint8_t>(settings.scope));
  return record;
}

Record encode(const User& user) {
  return encode_user(kUserPrefix, user);
}

Record encode(const Grant& grant) {
  return encode_user(kGrantPrefix, grant);
}

Record encode(const Role& role) {
  Record record = begin_record(kRolePrefix, role.name, role.is_cluster_wide);
  Encoder e(&record.second);
  e.varint(role.number);
  e.u8(role.capabilities);
  e.varint(role.permissions.size());
  for (const Permission& p : role.permissions) {
    e.u8(p.access);
    e.u8(static_cast<uint8_t>(p.range.kind));
    e.bytes(p.range.key);
    e.bytes(p.range.end);
  }
  return record;
}

Record encode(const ServiceKey& key) {
  Record record = begin_record(kServiceKeyPrefix, "", key.maker.has_value());
  append_be64(&record.first, key.id);
  Encoder e(&record.second);
  e.varint(key.user);
  e.bytes(key.sha256);
  e.varint(key.expires_ms);
  e.bytes(key.label);
  if (key.maker) e.varint(*key.maker);
  if (is_cluster_id(key.maker.value_or(0))) e.varint(key.maker_epoch);
  return record;
}

Record encode(const DirectoryState& state) {
  Record record = begin_record(kDirectoryStateKey, "");
  Encoder e(&record.second);
  e.varint(state.changes);
  e.varint(state.version);
  e.u8(static_cast<uint8_t>(state.mode));
  e.varint(state.first_id);
  return record;
}

bool is_of_identity_level(Bytes key, Bytes value) {
  return key.starts_with(kGrantPrefix) || is_long_record(value);
}

Result<Settings> decode_settings(Bytes value) {
  Decoder d = open_record(value);
  Settings settings;
  const uint8_t mode = d.u8();
  settings.revision = d.varint();
  settings.next_number = d.varint();
  settings.secret = d.raw(kSecretBytes);
  settings.session_secret = d.bytes();
  if (is_long_record(value)) {
    settings.scope = static_cast<Scope>(d.u8());
    if (settings.scope != Scope::kUnified && settings.scope != Scope::kCluster) d.fail();
  }
  if (!settings.session_secret.empty() && settings.session_secret.size() != kSecretBytes) d.fail();
  if (!d.done() || mode > static_cast<uint8_t>(Mode::kOn) || settings.next_number == 0)
    return corrupt("the record of the auth settings is malformed");
  settings.mode = static_cast<Mode>(mode);
  return settings;
}

Result<std::string> with_session_secret(Bytes value, Bytes session_secret) {
  Result<Settings> settings = decode_settings(value);
  if (!settings) return settings.status();
  settings->session_secret = session_secret;
  return encode(*settings).second;
}

Result<User> decode_user(Bytes key, Bytes value) {
  return decode_user_below(kUserPrefix, key, value);
}

Result<Grant> decode_grant(Bytes key, Bytes value) {
  const Result<User> user = decode_user_below(kGrantPrefix, key, value);
  if (!user) return user.status();
  return Grant{*user};
}

Result<DirectoryState> decode_directory_state(Bytes value) {
  Decoder d = open_record(value);
  const DirectoryState state{d.varint(), d.varint(), static_cast<Mode>(d.u8()), d.varint()};
  if (!d.done() || state.mode > Mode::kOn)
    return corrupt("the record of the directory is malformed");
  return state;
}

Result<Role> decode_role(Bytes key, Bytes value) {
  Decoder d = open_record(value);
  Role role;
  role.name = name_after(kRolePrefix, key, &d);
  role.number = d.varint();
  role.capabilities = d.u8();
  role.is_cluster_wide = is_long_record(value);
  const uint64_t count = d.count();
  if (count > kRolePermissionsMax) d.fail();
  for (uint64_t i = 0; i < count && d.ok(); ++i) role.permissions.push_back(decode_permission(&d));
  if (!d.done() || role.number == 0 ||
      role.capabilities > (kCanMaintain | kCanMembers | kCanBackup))
    return corrupt("the record of a role is malformed");
  return role;
}

Result<ServiceKey> decode_service_key(Bytes key, Bytes value) {
  Decoder d = open_record(value);
  const std::string id = name_after(kServiceKeyPrefix, key, &d);
  ServiceKey out;
  out.id = id.size() == sizeof(uint64_t) ? read_be64(id.data()) : 0;
  out.user = d.varint();
  out.sha256 = d.bytes();
  out.expires_ms = d.varint();
  out.label = d.bytes();
  if (is_long_record(value)) out.maker = d.varint();
  if (is_cluster_id(out.maker.value_or(0))) out.maker_epoch = d.varint();
  if (!d.done() || out.id == 0 || out.user == 0)
    return corrupt("the record of a service key is malformed");
  return out;
}

}  // namespace kvstore::kv::auth
