#include "etcd/auth.hpp"

#include <algorithm>
#include <set>

#include <kvstore/sdk/text/prefix.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "etcd/message.hpp"
#include "kv/auth/password_hash.hpp"
#include "kv/auth/rules.hpp"
#include "seal/cipher.hpp"
#include "seal/sha256.hpp"

namespace kvstore::etcd {
namespace {

namespace auth = kv::auth;

constexpr uint8_t kAccessOfType[] = {auth::kRead, auth::kWrite, auth::kRead | auth::kWrite};

Status refuse(Bytes kind, Bytes name, const std::string& why) {
  return {Code::kUnsupported, fmt::format("{} '{}' {}: change or delete it in etcd", kind,
                                          name.substr(0, auth::kNameBytesMax), why)};
}

// The server's API could not refer to other names.
Status check_name(Bytes kind, Bytes name) {
  const auto is_forbidden = [](unsigned char c) { return c < ' ' || c == 0x7f || c == ':'; };
  if (name.size() <= auth::kNameBytesMax && sdk::is_utf8(name) &&
      std::ranges::none_of(name, is_forbidden))
    return Status();
  return refuse(kind, name,
                fmt::format("needs a name of at most {} bytes of UTF-8, without control "
                            "characters and ':'",
                            auth::kNameBytesMax));
}

// Only a file that kvstore wrote has yescrypt hashes.
bool is_supported_hash(Bytes hash) {
  return auth::is_supported_hash(hash) && (auth::is_bcrypt_hash(hash) || hash.starts_with("$y$"));
}

// Returns the form that api-grpc chooses, so that etcdctl can revoke the permission.  Returns
// nullopt if it grants nothing in etcd, where an empty start sorts after all keys.
std::optional<kv::Range> range_of(const std::string& key, const std::string& end) {
  using enum kv::Range::Kind;
  if (key.empty()) return std::nullopt;
  if (end.empty()) return kv::Range{kKey, key, {}};
  if (end == Bytes("\0", 1)) return kv::Range{kFrom, key, {}};
  if (end <= key) return std::nullopt;
  return end == sdk::end_of_prefix(key) ? kv::Range{kPrefix, key, {}} : kv::Range{kUntil, key, end};
}

Status add_permission(Bytes encoded, std::vector<auth::Permission>* permissions) {
  const std::optional<Message> fields = parse_message(encoded);
  if (!fields || fields->numbers[kPermissionType] >= std::size(kAccessOfType))
    return corrupt("the record of a permission is damaged");
  const std::optional<kv::Range> range = range_of(std::string(fields->strings[kPermissionKey]),
                                                  std::string(fields->strings[kPermissionEnd]));
  if (!range) return Status();
  // etcd can list a range twice.
  auto found = std::ranges::find(*permissions, *range, &auth::Permission::range);
  if (found == permissions->end()) found = permissions->insert(found, {0, *range});
  found->access |= kAccessOfType[fields->numbers[kPermissionType]];
  return Status();
}

// Lifecycle: add all roles, add all users, finish().
class AuthConverter {
 public:
  Status add_role(const Bolt::Entry& entry) {
    const std::optional<Message> fields = parse_message(entry.value, kRolePermissions);
    if (!fields || fields->strings[kRoleName] != entry.key)
      return corrupt("the record of a role is damaged");
    if (Status s = check_name("role", entry.key); !s.ok()) return s;
    if (roles_.size() == auth::kRolesMax)
      return refuse("role", entry.key, exceeds(auth::kRolesMax, "roles"));
    if (fields->repeated.size() > auth::kRolePermissionsMax)
      return refuse("role", entry.key, exceeds(auth::kRolePermissionsMax, "permissions"));
    std::vector<auth::Permission> permissions;
    for (const Bytes permission : fields->repeated) {
      if (Status s = add_permission(permission, &permissions); !s.ok()) return s;
    }
    put_role(entry.key, std::move(permissions));
    if (records_.back().second.size() <= auth::kRecordBytesMax) return Status();
    records_.pop_back();
    roles_.erase(std::string(entry.key));
    return refuse("role", entry.key, exceeds(auth::kRecordBytesMax, "bytes"));
  }

  Status add_user(const Bolt::Entry& entry) {
    const std::optional<Message> fields = parse_message(entry.value, kUserRoles);
    const auto options = fields ? parse_message(fields->strings[kUserOptions]) : std::nullopt;
    if (!options || fields->strings[kUserName] != entry.key)
      return corrupt("the record of a user is damaged");
    if (Status s = check_name("user", entry.key); !s.ok()) return s;
    if (++users_ > auth::kUsersMax)
      return refuse("user", entry.key, exceeds(auth::kUsersMax, "users"));
    if (fields->repeated.size() > auth::kUserRolesMax)
      return refuse("user", entry.key, exceeds(auth::kUserRolesMax, "roles"));
    auth::User user;
    user.name = entry.key;
    user.number = take_number(auth::kUserPrefix, entry.key);
    // Only etcd's requests have the hash in base64.  It is stored as bcrypt writes it.
    if (options->numbers[kNoPassword] == 0) user.password_hash = fields->strings[kUserPassword];
    if (!user.password_hash.empty() && !is_supported_hash(user.password_hash))
      return refuse("user", entry.key, "needs a bcrypt password hash of cost 4 to 14");
    for (const Bytes role : fields->repeated) {
      // In etcd, this role needs no record.
      if (role == auth::kRootName && !roles_.contains(role)) put_role(role, {});
      if (const auto found = roles_.find(role); found != roles_.end())
        user.roles.push_back(found->second);
    }
    records_.push_back(auth::encode(user));
    return Status();
  }

  Result<std::vector<auth::Record>> finish(bool is_on, uint64_t revision) {
    if (records_.empty() && !is_on) return records_;
    auth::Settings settings{is_on ? auth::Mode::kOn : auth::Mode::kOff, 1, kNextAuthNumber,
                            std::string(seal::Key::random()->bytes())};
    records_.push_back(auth::encode(settings));
    // A server would refuse to start with rules that fail as a first change.
    if (Status s = auth::Rules().with({0, records_, {}}).status(); !s.ok())
      return Status(Code::kUnsupported, "the users and roles cannot be converted: " + s.message());
    settings.revision = std::max(settings.revision, revision);
    records_.back() = auth::encode(settings);
    std::ranges::sort(records_);
    return std::move(records_);
  }

 private:
  static std::string exceeds(size_t limit, Bytes unit) {
    return fmt::format("exceeds the limit of {} {}", limit, unit);
  }

  uint64_t take_number(Bytes prefix, Bytes name) {
    uint64_t number = read_be64(seal::sha256(std::string(prefix).append(name)).data());
    while (!numbers_.insert(number % kNextAuthNumber).second) ++number;
    return number % kNextAuthNumber;
  }

  void put_role(Bytes name, std::vector<auth::Permission> permissions) {
    const auth::Role role{std::string(name), take_number(auth::kRolePrefix, name), 0,
                          std::move(permissions)};
    roles_[role.name] = role.number;
    records_.push_back(auth::encode(role));
  }

  std::vector<auth::Record> records_;
  std::map<std::string, uint64_t, std::less<>> roles_;
  std::set<uint64_t> numbers_{0};  // unavailable ones
  size_t users_ = 0;
};

}  // namespace

Result<std::vector<kv::auth::Record>> read_auth_records(const File& file, std::string* skipped) {
  const Bolt& bolt = file.bolt();
  bool is_on = false;
  uint64_t revision = 0;
  Status status = bolt.scan("auth", [&](const Bolt::Entry& entry) {
    if (entry.key == "authRevision" && entry.value.size() == sizeof revision) {
      revision = read_be64(entry.value.data());
    } else if (entry.key == "authEnabled" && entry.value.size() == 1) {
      is_on = entry.value[0] != 0;
    } else {
      return corrupt("the auth settings are damaged");
    }
    return Status();
  });
  AuthConverter converter;
  const auto or_skip = [skipped](Status added) {
    if (skipped == nullptr || added.code() != Code::kUnsupported) return added;
    if (skipped->empty()) *skipped = added.message();
    return Status();
  };
  if (status.ok())
    status = bolt.scan("authRoles",
                       [&](const auto& entry) { return or_skip(converter.add_role(entry)); });
  if (status.ok())
    status = bolt.scan("authUsers",
                       [&](const auto& entry) { return or_skip(converter.add_user(entry)); });
  return status.ok() ? converter.finish(is_on, revision) : status;
}

}  // namespace kvstore::etcd
