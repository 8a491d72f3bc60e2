#include "restore/access_rules.hpp"

#include <algorithm>
#include <iterator>
#include <optional>

#include "kv/range.hpp"

namespace kvstore::restore {
namespace {

namespace auth = kv::auth;

// With one more record, an event still fits into a record of the replay file.
constexpr size_t kRevocationBytesMax = 512 << 10;

template <typename Record>
using Records = std::map<std::string, Record>;

template <typename Record>
Status set_record(Records<Record>* records, Bytes key, Bytes value,
                  Result<Record> (*decode)(Bytes, Bytes)) {
  records->erase(std::string(key));
  if (value.empty()) return Status();
  const Result<Record> record = decode(key, value);
  if (record) records->emplace(key, *record);
  return record.status();
}

// Returns a permission without access if they have nothing in common.
auth::Permission common_permission(const auth::Permission& one, const auth::Permission& other) {
  const kv::KeyInterval a(one.range), b(other.range);
  const bool a_ends_first = b.upper.empty() || (!a.upper.empty() && a.upper <= b.upper);
  const kv::KeyInterval both(std::max(a.lower, b.lower), a_ends_first ? a.upper : b.upper);
  if (both.empty()) return {};
  const auto access = static_cast<uint8_t>(one.access & other.access);
  if (both.lower == a.lower && both.upper == a.upper) return {access, one.range};
  if (both.lower == b.lower && both.upper == b.upper) return {access, other.range};
  // An unbounded overlap would equal one of them.
  return {access, {kv::Range::Kind::kUntil, both.lower, both.upper}};
}

// Each returns the common part of two versions of a record.  A name that was deleted and created
// again has another number, and nothing in common.
std::optional<auth::Role> common_part(const auth::Role& then, const auth::Role& later) {
  if (then.number != later.number) return std::nullopt;
  auth::Role role = later;
  role.capabilities &= then.capabilities;
  role.is_cluster_wide = role.is_cluster_wide && then.is_cluster_wide;
  role.permissions.clear();
  for (const auth::Permission& old : then.permissions) {
    const bool is_kept = std::ranges::count(later.permissions, old) != 0;
    if (is_kept) role.permissions.push_back(old);
    for (size_t i = 0; !is_kept && i < later.permissions.size(); ++i) {
      const auth::Permission common = common_permission(old, later.permissions[i]);
      if (common.access != 0) role.permissions.push_back(common);
    }
  }
  role.permissions.resize(std::min(role.permissions.size(), auth::kRolePermissionsMax));
  return role;
}

std::optional<auth::User> common_part(const auth::User& then, const auth::User& later) {
  if (then.number != later.number) return std::nullopt;
  auth::User user = later;
  std::erase_if(user.roles, [&](auto role) { return std::ranges::count(then.roles, role) == 0; });
  return user;
}

std::optional<auth::Grant> common_part(const auth::Grant& then, const auth::Grant& later) {
  const std::optional<auth::User> user = common_part(auth::User(then), auth::User(later));
  return user ? std::optional(auth::Grant{*user}) : std::nullopt;
}

std::optional<auth::ServiceKey> common_part(const auth::ServiceKey& then,
                                            const auth::ServiceKey& later) {
  return then.sha256 == later.sha256 ? std::optional(later) : std::nullopt;
}

template <typename Record>
Records<Record> common_records(const Records<Record>& then, const Records<Record>& later) {
  Records<Record> common;
  for (const auto& [key, record] : then) {
    const auto found = later.find(key);
    if (found == later.end()) continue;
    if (const auto part = common_part(record, found->second)) common.emplace(key, *part);
  }
  return common;
}

// While auth is on, there must be an administrator who can log in.  `source` has one.
void provide_root(const AccessRules& source, AccessRules* rules) {
  const std::string user_key = std::string(auth::kUserPrefix).append(auth::kRootName);
  const std::string role_key = std::string(auth::kRolePrefix).append(auth::kRootName);
  if (!source.users.contains(user_key) || !source.roles.contains(role_key)) return;
  const uint64_t role = rules->roles.insert(*source.roles.find(role_key)).first->second.number;
  auth::User& root = rules->users.insert(*source.users.find(user_key)).first->second;
  if (std::ranges::count(root.roles, role) == 0) root.roles.assign(1, role);
  const auto is_of_root = [&](const auto& key) { return key.second.user == root.number; };
  if (!root.password_hash.empty() || std::ranges::any_of(rules->keys, is_of_root)) return;
  std::ranges::copy_if(source.keys, std::inserter(rules->keys, rules->keys.end()), is_of_root);
}

template <typename Record>
void append_differences(const Records<Record>& from, const Records<Record>& to,
                        std::vector<auth::Record>* changes) {
  for (const auto& [key, record] : from) {
    if (!to.contains(key)) changes->emplace_back(key, "");
  }
  for (const auto& [key, record] : to) {
    if (!from.contains(key) || from.at(key) != record) changes->push_back(auth::encode(record));
  }
}

}  // namespace

Status AccessRules::set(Bytes key, Bytes value) {
  if (key.starts_with(auth::kUserPrefix)) return set_record(&users, key, value, auth::decode_user);
  if (key.starts_with(auth::kRolePrefix)) return set_record(&roles, key, value, auth::decode_role);
  if (key.starts_with(auth::kServiceKeyPrefix))
    return set_record(&keys, key, value, auth::decode_service_key);
  if (key.starts_with(auth::kGrantPrefix))
    return set_record(&grants, key, value, auth::decode_grant);
  if (key != auth::kSettingsKey) return Status();
  const Result<auth::Settings> decoded = auth::decode_settings(value);
  if (!decoded) return decoded.status();
  settings = *decoded;
  settings.session_secret.clear();
  return Status();
}

Status AccessRules::apply(const kv::SystemEvent& event) {
  if (event.has_all_rules) *this = {};
  for (size_t i = 0; i < event.keys.size(); ++i) {
    if (Status s = set(event.keys[i], event.values[i]); !s.ok()) return s;
  }
  return Status();
}

AccessRules AccessRules::with_changes(const AccessRules& before, const AccessRules& after) const {
  AccessRules changed = *this;
  if (after.settings.mode != before.settings.mode) {
    changed.settings.mode = after.settings.mode;
    changed.settings.scope = after.settings.scope;
  }
  const auto update = [&](auto AccessRules::*kind) {
    for (const auto& [key, record] : before.*kind) {
      const auto now = (after.*kind).find(key);
      if (now == (after.*kind).end()) {
        (changed.*kind).erase(key);
      } else if (now->second != record) {
        (changed.*kind)[key] = now->second;
      }
    }
  };
  update(&AccessRules::users);
  update(&AccessRules::roles);
  update(&AccessRules::keys);
  update(&AccessRules::grants);
  return changed;
}

std::vector<kv::SystemEvent> revocations(const AccessRules& then, const AccessRules& later) {
  AccessRules wanted{then.settings, common_records(then.users, later.users),
                     common_records(then.roles, later.roles), common_records(then.keys, later.keys),
                     common_records(then.grants, later.grants)};
  const auth::Mode mode = std::max(then.settings.mode, later.settings.mode);
  if (mode == auth::Mode::kOn) provide_root(later.settings.mode == mode ? later : then, &wanted);
  std::vector<auth::Record> changes;
  append_differences(then.keys, wanted.keys, &changes);
  append_differences(then.roles, wanted.roles, &changes);
  append_differences(then.grants, wanted.grants, &changes);
  append_differences(then.users, wanted.users, &changes);
  // The later root may have no password here, because it logs in as a cluster user.
  const auth::Scope scope = (later.settings.mode == mode ? later : then).settings.scope;
  if (changes.empty() && mode == then.settings.mode) return {};

  std::vector<kv::SystemEvent> events(1);
  size_t bytes = 0;
  for (const auto& [key, value] : changes) {
    if (bytes > kRevocationBytesMax) {
      events.emplace_back();
      bytes = 0;
    }
    events.back().add(key, value);
    bytes += key.size() + value.size();
  }
  auth::Settings settings = then.settings;
  settings.next_number = std::max(settings.next_number, later.settings.next_number);
  if (settings.secret.find_first_not_of('\0') == Bytes::npos)
    settings.secret = later.settings.secret;
  for (kv::SystemEvent& event : events) {
    settings.revision++;
    if (&event == &events.back()) {
      settings.mode = mode;
      settings.scope = scope;
    }
    event.add(auth::kSettingsKey, auth::encode(settings).second);
  }
  return events;
}

}  // namespace kvstore::restore
