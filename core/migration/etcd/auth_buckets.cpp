#include "migration/etcd/auth_buckets.hpp"

#include <algorithm>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "kv/auth/password_hash.hpp"
#include "kv/auth/rules.hpp"
#include "migration/etcd/fields.hpp"
#include "migration/etcd/format.hpp"

namespace kvstore::etcd {
namespace {

namespace auth = kv::auth;
using Names = std::set<std::string>;

std::string with_names(Bytes text, const Names& names) {
  return fmt::format("{}: '{}'", text, fmt::join(names, "', '"));
}

void report_loss(const Names& names, Bytes text, ExportReport* report) {
  if (!names.empty()) report->add_loss(with_names(text, names));
}

std::string encode_role(const auth::Role& role) {
  // As a start, this is etcd's lowest key.  As an end, it means that there is none.
  const std::string zero(1, '\0');
  std::map<std::pair<std::string, std::string>, uint64_t> ranges;  // etcd searches them by key
  for (const auth::Permission& permission : role.permissions) {
    const uint64_t access = permission.access & (auth::kRead | auth::kWrite);
    kv::KeyInterval keys(permission.range);
    keys.lower = std::max(keys.lower, zero);
    if (access == 0 || keys.empty()) continue;
    const bool is_single = permission.range.kind == kv::Range::Kind::kKey;
    ranges[{keys.lower, is_single ? "" : std::max(keys.upper, zero)}] |= access;
  }
  std::string out = string_field(kRoleName, role.name);
  for (const auto& [range, access] : ranges) {
    static_assert(auth::kRead == 1 && auth::kWrite == 2);  // etcd: 0 read, 1 write, 2 both
    out += string_field(kRolePermissions, number_field(kPermissionType, access - 1) +
                                              string_field(kPermissionKey, range.first) +
                                              string_field(kPermissionEnd, range.second));
  }
  return out;
}

void write_roles(const auth::Rules& rules, BoltWriter* bolt, ExportReport* report) {
  const auto grants = [](const auth::Permission& p) { return (p.access & auth::kGrant) != 0; };
  Names capable, granting;
  for (const auto& [name, role] : rules.roles()) {
    bolt->add(name, encode_role(*role));
    if (role->capabilities != 0) capable.insert(name);
    if (std::ranges::any_of(role->permissions, grants)) granting.insert(name);
  }
  bolt->end_bucket("authRoles");
  report_loss(capable, "etcd has no capabilities, so these roles lose theirs", report);
  report_loss(granting, "etcd has no permission 'grant', so these roles lose it", report);
}

std::string encode_user(const auth::Rules& rules, const auth::User& user, Bytes hash,
                        bool has_service_keys) {
  Names roles;  // etcd finds the role root by a binary search
  for (const uint64_t number : user.roles) {
    if (const auth::Role* role = rules.role(number)) roles.insert(role->name);
  }
  std::string out = string_field(kUserName, user.name) + string_field(kUserPassword, hash);
  for (const std::string& role : roles) out += string_field(kUserRoles, role);
  // With this option, a user can never get a password.  No password matches an empty hash either.
  const std::string options = number_field(kNoPassword, hash.empty() && !has_service_keys ? 1 : 0);
  return out + field_head(kUserOptions, options.size()) + options;
}

void write_users(const auth::Rules& rules, Bytes root_hash, BoltWriter* bolt,
                 ExportReport* report) {
  Names with_keys, with_other_hash;
  for (const auto& [id, key] : rules.service_keys()) {
    if (const auth::User* user = rules.user(key->user)) with_keys.insert(user->name);
  }
  for (const auto& [name, user] : rules.users()) {
    const bool is_root = name == auth::kRootName, has_keys = with_keys.contains(name);
    // A hash of another kind matches no password in etcd, but works again in kvstore.
    const Bytes hash = is_root && !root_hash.empty() ? root_hash : Bytes(user->password_hash);
    bolt->add(name, encode_user(rules, *user, hash, has_keys));
    if (auth::is_bcrypt_hash(hash)) continue;
    if (!hash.empty()) with_other_hash.insert(name);
    if (!is_root || !report->is_auth_on) continue;
    report->locks_root_out = !hash.empty() || has_keys;
    if (!report->locks_root_out)
      report->warnings.emplace_back("root has no password: start etcd with --client-cert-auth");
  }
  bolt->end_bucket("authUsers");
  report_loss(
      with_other_hash,
      "etcd cannot check yescrypt password hashes, so these users need 'etcdctl user passwd'",
      report);
  report_loss(with_keys,
              "etcd has no service keys, so these users need a password or a certificate", report);
}

}  // namespace

Status write_auth_buckets(kv::View* view, Bytes root_hash, BoltWriter* bolt, ExportReport* report) {
  const Result<auth::RulesPtr> loaded = auth::Rules::load(view);
  if (!loaded) return loaded.status();
  const auth::Rules& rules = **loaded;
  if (!root_hash.empty() && rules.user(auth::kRootName) == nullptr)
    return invalid("a password for root was given, but there is no such user, and auth is off");
  report->users = rules.users().size();
  report->roles = rules.roles().size();
  report->is_auth_on = rules.mode() == auth::Mode::kOn;
  if (rules.mode() == auth::Mode::kObserve)
    report->add_loss("etcd has no auth mode 'observe', so auth is off");
  if (!rules.directory().users.empty() || !rules.records().grants.empty())
    report->add_loss("the cluster users are in the keyspace 'default', and are left out");
  if (std::ranges::any_of(rules.users(), [](const auto& u) { return !u.second->issuer.empty(); }))
    report->add_loss("etcd accepts no tokens of outside issuers, so their users cannot log in");
  std::string revision;
  append_be64(&revision, std::max<uint64_t>(rules.revision(), 1));
  bolt->add("authEnabled", std::string(1, report->is_auth_on ? '\1' : '\0'));
  bolt->add("authRevision", revision);
  bolt->end_bucket("auth");
  write_roles(rules, bolt, report);
  write_users(rules, root_hash, bolt, report);
  return Status();
}

}  // namespace kvstore::etcd
