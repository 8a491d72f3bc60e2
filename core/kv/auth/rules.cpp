#include "kv/auth/rules.hpp"

#include <algorithm>
#include <bit>

#include <fmt/format.h>

namespace kvstore::kv::auth {
namespace {

constexpr size_t kQuotedBytesMax = 128;

// Returns a key in quotes, as printable ASCII.
std::string quote_key(Bytes key) {
  std::string out = "'";
  for (const char c : key.substr(0, kQuotedBytesMax)) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= ' ' && byte <= '~' && c != '\\')
      out += c;
    else
      out += fmt::format("\\x{:02x}", byte);
  }
  return out + (key.size() > kQuotedBytesMax ? "...'" : "'");
}

std::string describe_range(const Range& range) {
  switch (range.kind) {
    case Range::Kind::kKey:
      return "the key " + quote_key(range.key);
    case Range::Kind::kUntil:
      return "all keys from " + quote_key(range.key) + " to " + quote_key(range.end);
    case Range::Kind::kPrefix:
      return "all keys with the prefix " + quote_key(range.key);
    case Range::Kind::kFrom:
      return "all keys from " + quote_key(range.key);
    case Range::Kind::kAll:
      break;
  }
  return "all keys";
}

Status deny_range(const User& user, uint8_t access, const Range& range) {
  const char* name = access == kRead ? "read" : access == kWrite ? "write" : "grant";
  return {Code::kDenied,
          "user '" + user.name + "' has no " + name + " permission for " + describe_range(range)};
}

// No revision reaches 2^63, so this comparison reveals nothing.  API plugins use it to add a digest
// to the fingerprint of a request.
bool always_holds(const Compare& compare) {
  return compare.range.kind == Range::Kind::kKey &&
         compare.target == Compare::Target::kModRevision && compare.op == Compare::Op::kNe &&
         (compare.number >> 63) != 0;
}

// Returns true if `op` only fetches the revisions and the version of the key that `put` has just
// replaced.  They are part of the response to a put.
bool describes_put(const Op& put, const Op& op) {
  return put.kind == Op::Kind::kPut && (put.flags & (kOpKeepValue | kOpKeepLease)) == 0 &&
         op.kind == Op::Kind::kGet && op.flags == kOpKeysOnly && op.range == put.range;
}

Status check_count(size_t count, size_t max, const char* what) {
  if (count <= max) return Status();
  return corrupt("a cluster can have at most " + std::to_string(max) + " " + what);
}

Status revoked(const char* why) {
  return {Code::kUnauthenticated, why, Reason::kInvalidToken};
}

Status rules_changed() {
  return {Code::kConflict, "the access rules have changed", Reason::kRulesChanged};
}

// A malformed change is the fault of its sender, not damage to the state.
Result<RulesPtr> outcome_of_change(const Status& status, std::shared_ptr<Rules> next) {
  if (status.code() == Code::kCorrupt) return invalid(status.message());
  if (!status.ok()) return status;
  return RulesPtr(std::move(next));
}

}  // namespace

Result<RulesPtr> Rules::load(View* view) {
  auto rules = std::make_shared<Rules>();
  Status decoded;
  for (const Bytes prefix : {kPrefix, kDirectoryPrefix}) {
    const ScanOptions all{kTableSystem, std::string(prefix), sdk::end_of_prefix(prefix)};
    const Status scanned = view->scan(all, [&](Bytes key, Bytes value) {
      if (decoded.ok()) decoded = rules->put(key, value);
      return decoded.ok();
    });
    if (!scanned.ok()) return scanned;
  }
  if (decoded.ok()) decoded = rules->finish();
  if (!decoded.ok()) return corrupt("the access rules are damaged: " + decoded.message());
  return RulesPtr(std::move(rules));
}

Result<RulesPtr> Rules::with(const Change& change) const {
  auto next = std::make_shared<Rules>(*this);
  const Status status = next->apply(change);
  return outcome_of_change(status.ok() ? next->finish() : status, next);
}

Result<RulesPtr> Rules::with_directory(const DirectoryChange& change) const {
  if (change.base_stamp != stamp()) return rules_changed();
  if (change.state.changes != directory_state_.changes + 1 ||
      change.state.version < directory_state_.version)
    return invalid("a change of the directory must not go back");
  auto next = std::make_shared<Rules>(*this);
  next->directory_state_ = change.state;
  Status status = change.rules ? next->apply(*change.rules) : Status();
  for (const auto& [key, value] : change.puts) {
    if (status.ok()) status = next->directory_.put(key, value);
  }
  for (const std::string& key : change.deletes) {
    if (status.ok()) status = next->directory_.erase(key);
  }
  return outcome_of_change(status.ok() ? next->finish() : status, next);
}

Status Rules::apply(const Change& change) {
  if (change.base_revision != revision()) return rules_changed();
  for (const auto& [key, value] : change.puts) {
    if (!key.starts_with(kPrefix)) return corrupt("a record is not one of the access rules");
    if (Status s = put(key, value); !s.ok()) return s;
  }
  for (const std::string& key : change.deletes) {
    if (Status s = own_.erase(key); !s.ok()) return s;
  }
  if (revision() == change.base_revision + 1) return Status();
  return corrupt("a change of the access rules must have the next revision");
}

Status Rules::put(Bytes key, Bytes value) {
  if (key == kSettingsKey) {
    Result<Settings> settings = decode_settings(value);
    if (settings) settings_ = std::move(*settings);
    return settings.status();
  }
  if (key == kDirectoryStateKey) {
    const Result<DirectoryState> state = decode_directory_state(value);
    if (state) directory_state_ = *state;
    return state.status();
  }
  if (key.starts_with(kDirectoryPrefix))
    return directory_.put(key.substr(kDirectoryPrefix.size()), value);
  return own_.put(key, value);
}

Status Rules::finish() {
  // A keyspace at its limits must still get its root when the cluster turns auth on.
  const auto count = [this](const auto& records) {
    return records.size() - (directory_state_.changes != 0 ? records.count(kRootName) : 0);
  };
  for (Status s : {check_count(count(own_.users), kUsersMax, "users"),
                   check_count(count(own_.roles), kRolesMax, "roles"),
                   check_count(own_.grants.size(), kUsersMax, "cluster users in a keyspace"),
                   check_count(own_.service_keys.size(), kServiceKeysMax, "service keys")}) {
    if (!s.ok()) return s;
  }
  user_numbers_.clear();
  role_numbers_.clear();
  bool valid = true;
  const auto index = [&](const auto& records, auto* numbers) {
    for (const auto& [name, record] : records) {
      valid &= numbers->emplace(record->number, record.get()).second;
      valid &= record->number < settings_.next_number;
    }
  };
  index(own_.users, &user_numbers_);
  index(own_.roles, &role_numbers_);
  if (!valid) return corrupt("a user or a role has an invalid number");
  const Role* root_role = role(kRootName);
  root_roles_ = {root_role != nullptr ? root_role->number : 0, 0};
  index_directory();
  const User* root = user(kRootName);
  if (mode() != Mode::kOn || (root != nullptr && is_root(*root))) return Status();
  return {Code::kConflict, "while auth is on, there must be a user 'root' with the role 'root'",
          Reason::kRootRequired};
}

void Rules::index_directory() {
  granted_users_.clear();
  if (!admits_cluster_users()) return;
  for (const auto& [name, role] : directory_.roles) {
    role_numbers_.emplace(role->number, role.get());
    if (name == kRootName) root_roles_[1] = role->number;
  }
  for (const auto& [name, user] : directory_.users) user_numbers_.emplace(user->number, user.get());
  for (const auto& [name, grant] : own_.grants) {
    const User* listed = find_pointer(directory_.users, name);
    if (listed == nullptr || listed->number != grant->number) continue;
    const auto merged = std::make_shared<User>(*listed);
    merged->roles.insert(merged->roles.end(), grant->roles.begin(), grant->roles.end());
    user_numbers_[merged->number] = merged.get();
    granted_users_.push_back(merged);
  }
}

// While only the keyspace has auth on, anyone could create a cluster user.
bool Rules::admits_cluster_users() const {
  return is_unified() && directory_state_.first_id != 0 &&
         (mode() != Mode::kOn || directory_state_.mode == Mode::kOn);
}

const User* Rules::user(Bytes name) const {
  return find_pointer(own_.users, name);
}
const User* Rules::user(uint64_t number) const {
  return find_pointer(user_numbers_, number);
}
const MergedRole* Rules::role(Bytes name) const {
  return find_pointer(own_.roles, name);
}
const MergedRole* Rules::role(uint64_t number) const {
  return find_pointer(role_numbers_, number);
}
const ServiceKey* Rules::service_key(uint64_t id) const {
  return find_pointer(own_.service_keys, id);
}

const User* Rules::cluster_user(Bytes name) const {
  const User* listed = find_pointer(directory_.users, name);
  return listed != nullptr ? user(listed->number) : nullptr;
}

// A team must not be able to hide the backup agent or an administrator behind a user of its own.
const User* Rules::user_named(Bytes name) const {
  const User* local = user(name);
  const User* listed = cluster_user(name);
  if (listed == nullptr) return local;
  return local == nullptr || std::ranges::any_of(listed->roles, is_cluster_id) ? listed : local;
}

bool Rules::was_deleted(uint64_t id) const {
  const bool is_listed =
      admits_cluster_users() && id - number_in_default(id) == directory_state_.first_id;
  return (is_local_id(id) || is_listed) && user(id) == nullptr;
}

UserPtr Rules::user_of(const Caller& caller) const {
  if (!is_subject_id(caller.user)) return {UserPtr(), user(caller.user)};
  if (caller.matched.empty()) return nullptr;
  const auto subject = std::make_shared<User>();
  subject->number = caller.user;
  for (const uint64_t number : caller.matched) {
    const User* matched = user(number);
    if (matched == nullptr) return nullptr;
    if (subject->roles.empty()) subject->name = matched->name;
    subject->roles.insert(subject->roles.end(), matched->roles.begin(), matched->roles.end());
  }
  return subject;
}

Result<UserPtr> Rules::authenticate(const Caller& caller) const {
  if (caller.user == 0) {
    return Status(Code::kUnauthenticated,
                  "the request has no user: send a token, a password or a client certificate");
  }
  UserPtr found = user_of(caller);
  if (found == nullptr) return revoked("the user was deleted");
  if (caller.generation != 0 && caller.generation != found->generation)
    return revoked("the session was ended by a logout or a new password: log in again");
  const bool is_of_cluster =
      is_cluster_id(caller.matched.empty() ? caller.user : caller.matched.front());
  if (caller.service_key != 0) {
    const ServiceKey* key =
        find_pointer((is_of_cluster ? directory_ : own_).service_keys, caller.service_key);
    if (key == nullptr || key->user != caller.user) return revoked("the service key was deleted");
  }
  const auto exists = [this](uint64_t number) { return role(number) != nullptr; };
  if (is_of_cluster && mode() != Mode::kOff && std::ranges::none_of(found->roles, exists))
    return Status(Code::kDenied, "user '" + found->name + "' has no role in this keyspace");
  return found;
}

bool Rules::is_root(const User& user) const {
  return std::ranges::any_of(user.roles, [this](uint64_t number) {
    return number != 0 && (number == root_roles_[0] || number == root_roles_[1]);
  });
}

bool Rules::is_cluster_root(const User& user) const {
  return admits_cluster_users() && root_roles_[1] != 0
             ? std::ranges::count(user.roles, root_roles_[1]) != 0
             : is_root(user);
}

bool Rules::is_writer(const User& user) const {
  return is_root(user) || std::ranges::any_of(user.roles, [this](uint64_t number) {
           const MergedRole* found = role(number);
           return found != nullptr && !found->intervals[std::countr_zero(kWrite)].empty();
         });
}

const KeyInterval* Rules::find_interval(const User& user, uint8_t access, Bytes key) const {
  const KeyInterval* best = nullptr;
  for (const uint64_t number : user.roles) {
    const MergedRole* found = role(number);
    if (found == nullptr) continue;
    const std::vector<KeyInterval>& list = found->intervals[std::countr_zero(access)];
    const auto after = std::ranges::upper_bound(
        list, key, {}, [](const KeyInterval& i) { return Bytes(i.lower); });
    if (after == list.begin()) continue;
    const KeyInterval& candidate = *std::prev(after);
    if (candidate.contains(key) && (best == nullptr || ends_later(candidate, *best)))
      best = &candidate;
  }
  return best;
}

Status Rules::check_key(const User& user, uint8_t access, Bytes key) const {
  if (is_root(user) || find_interval(user, access, key) != nullptr) return Status();
  return deny_range(user, access, {Range::Kind::kKey, std::string(key), {}});
}

Status Rules::check_range(const User& user, uint8_t access, const Range& range) const {
  if (range.kind == Range::Kind::kKey) return check_key(user, access, range.key);
  if (is_root(user)) return Status();
  const KeyInterval wanted(range);
  // No key is empty, so a permission that starts at "\0" also covers a range that starts at "".
  Bytes next = wanted.lower.empty() ? Bytes("\0", 1) : Bytes(wanted.lower);
  while (wanted.contains(next)) {
    const KeyInterval* covered = find_interval(user, access, next);
    if (covered == nullptr) return deny_range(user, access, range);
    if (covered->upper.empty()) break;
    next = covered->upper;
  }
  return Status();
}

Status Rules::check_txn(const User& user, const Txn& txn) const {
  const auto is_txn = [](const Op& op) { return op.kind == Op::Kind::kTxn; };
  const bool is_flat =
      std::ranges::none_of(txn.then_ops, is_txn) && std::ranges::none_of(txn.else_ops, is_txn);
  return check_level(user, txn, is_flat);
}

// With nesting, the values of all named keys count against a limit.  Its error would reveal the
// size of a key that is only compared.
Status Rules::check_level(const User& user, const Txn& txn, bool is_flat) const {
  for (const Compare& compare : txn.compares) {
    if (is_flat && always_holds(compare)) continue;
    if (Status s = check_range(user, kRead, compare.range); !s.ok()) return s;
  }
  for (const auto* ops : {&txn.then_ops, &txn.else_ops}) {
    for (size_t i = 0; i < ops->size(); ++i) {
      const Op& op = (*ops)[i];
      if (i != 0 && describes_put((*ops)[i - 1], op)) continue;
      Status status;
      if (op.kind == Op::Kind::kTxn) {
        for (const Txn& nested : op.nested)
          status = status.ok() ? check_level(user, nested, is_flat) : status;
      } else {
        status = check_range(user, op.kind == Op::Kind::kGet ? kRead : kWrite, op.range);
        if (status.ok() && (op.flags & kOpPrev) != 0) status = check_range(user, kRead, op.range);
      }
      if (!status.ok()) return status;
    }
  }
  return Status();
}

Status Rules::check_lease(const User& user, uint64_t id, uint64_t owner) const {
  if (owner == 0 || owner == user.number || is_root(user)) return Status();
  return {Code::kDenied, "user '" + user.name + "' cannot use lease " + std::to_string(id) +
                             ": it belongs to another user"};
}

Status Rules::check(const User& user, Need need, Bytes action) const {
  if (need == Need::kNothing || need == Need::kUser || is_root(user)) return Status();
  const auto [bit, name] = need == Need::kMaintain
                               ? std::pair(kCanMaintain, "capability 'maintain'")
                           : need == Need::kMembers ? std::pair(kCanMembers, "capability 'members'")
                           : need == Need::kBackup  ? std::pair(kCanBackup, "capability 'backup'")
                                                    : std::pair(uint8_t{0}, "role 'root'");
  for (const uint64_t number : user.roles) {
    const Role* found = role(number);
    if (found != nullptr && (found->capabilities & bit) != 0) return Status();
  }
  return {Code::kDenied,
          "user '" + user.name + "' needs the " + name + " for " + quote_key(action)};
}

}  // namespace kvstore::kv::auth
