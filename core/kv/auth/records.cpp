#include "kv/auth/records.hpp"

#include "base/codec.hpp"
#include "kv/commands/validate.hpp"

namespace kvstore::kv::auth {
namespace {

constexpr uint8_t kFormat = 1;
constexpr uint8_t kKeyWithMakerFormat = 2;

// Returns a record with its key and the format byte.
Record begin_record(Bytes prefix, Bytes name, uint8_t format = kFormat) {
  return {std::string(prefix).append(name), std::string(1, static_cast<char>(format))};
}

// Returns a decoder that is positioned after the format byte.
Decoder open_record(Bytes value, uint8_t format = kFormat) {
  Decoder d(value);
  if (d.u8() != format || value.size() > kRecordBytesMax) d.fail();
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

}  // namespace

Record encode(const Settings& settings) {
  Record record = begin_record(kSettingsKey, "");
  Encoder e(&record.second);
  e.u8(static_cast<uint8_t>(settings.mode));
  e.varint(settings.revision);
  e.varint(settings.next_number);
  e.raw(settings.secret);
  e.bytes(settings.session_secret);
  return record;
}

Record encode(const User& user) {
  Record record = begin_record(kUserPrefix, user.name);
  Encoder e(&record.second);
  e.varint(user.number);
  e.u32(user.generation);
  e.bytes(user.password_hash);
  e.varint(user.roles.size());
  for (const uint64_t role : user.roles) e.varint(role);
  return record;
}

Record encode(const Role& role) {
  Record record = begin_record(kRolePrefix, role.name);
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
  Record record = begin_record(kServiceKeyPrefix, "", key.maker ? kKeyWithMakerFormat : kFormat);
  append_be64(&record.first, key.id);
  Encoder e(&record.second);
  e.varint(key.user);
  e.bytes(key.sha256);
  e.varint(key.expires_ms);
  e.bytes(key.label);
  if (key.maker) e.varint(*key.maker);
  return record;
}

Result<Settings> decode_settings(Bytes value) {
  Decoder d = open_record(value);
  Settings settings;
  const uint8_t mode = d.u8();
  settings.revision = d.varint();
  settings.next_number = d.varint();
  settings.secret = d.raw(kSecretBytes);
  settings.session_secret = d.bytes();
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
  Decoder d = open_record(value);
  User user;
  user.name = name_after(kUserPrefix, key, &d);
  user.number = d.varint();
  user.generation = d.u32();
  user.password_hash = d.bytes();
  user.roles.resize(d.count());
  for (uint64_t& role : user.roles) role = d.varint();
  if (!d.done() || user.number == 0 || user.generation == 0 || user.roles.size() > kUserRolesMax)
    return corrupt("the record of a user is malformed");
  return user;
}

Result<Role> decode_role(Bytes key, Bytes value) {
  Decoder d = open_record(value);
  Role role;
  role.name = name_after(kRolePrefix, key, &d);
  role.number = d.varint();
  role.capabilities = d.u8();
  const uint64_t count = d.count();
  if (count > kRolePermissionsMax) d.fail();
  for (uint64_t i = 0; i < count && d.ok(); ++i) role.permissions.push_back(decode_permission(&d));
  if (!d.done() || role.number == 0 ||
      role.capabilities > (kCanMaintain | kCanMembers | kCanBackup))
    return corrupt("the record of a role is malformed");
  return role;
}

Result<ServiceKey> decode_service_key(Bytes key, Bytes value) {
  const bool has_maker = Decoder(value).u8() == kKeyWithMakerFormat;
  Decoder d = open_record(value, has_maker ? kKeyWithMakerFormat : kFormat);
  const std::string id = name_after(kServiceKeyPrefix, key, &d);
  ServiceKey out;
  out.id = id.size() == sizeof(uint64_t) ? read_be64(id.data()) : 0;
  out.user = d.varint();
  out.sha256 = d.bytes();
  out.expires_ms = d.varint();
  out.label = d.bytes();
  if (has_maker) out.maker = d.varint();
  if (!d.done() || out.id == 0 || out.user == 0)
    return corrupt("the record of a service key is malformed");
  return out;
}

}  // namespace kvstore::kv::auth
