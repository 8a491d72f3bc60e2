#include "kv/auth/directory.hpp"

#include <algorithm>

#include "base/codec.hpp"

namespace kvstore::kv::auth {
namespace {

// With one more record, a step is still smaller than a part of a large value.
constexpr size_t kStepBytesMax = 512 << 10;

// Collects the differences between a directory and the rules of `default`, up to kStepBytesMax.
class Differences {
 public:
  Differences(const Rules& home, DirectoryChange* out) : home_(home), out_(*out) {}

  void collect(const RecordSet& old, const RecordSet& wanted) {
    compare(old.users, wanted.users);
    compare(old.roles, wanted.roles);
    compare(old.service_keys, wanted.service_keys);
  }
  bool has_all() const { return bytes_ < kStepBytesMax; }

 private:
  // These return the record for the directory, which has no secret, or nothing if it is left out.
  std::optional<User> listed(const User& user) const {
    User out{user.name, cluster_id_of(home_, user.number), user.generation, {}, {}};
    out.key_epoch = user.key_epoch;
    for (const uint64_t number : user.roles) {
      const Role* role = home_.role(number);
      if (role != nullptr && role->applies_everywhere())
        out.roles.push_back(cluster_id_of(home_, number));
    }
    return out;
  }
  std::optional<Role> listed(const Role& role) const {
    if (!role.applies_everywhere()) return std::nullopt;
    Role out = role;
    out.number = cluster_id_of(home_, role.number);
    return out;
  }
  std::optional<ServiceKey> listed(const ServiceKey& key) const {
    const uint64_t maker = key.maker.value_or(key.user);
    return ServiceKey{key.id, cluster_id_of(home_, key.user),
                      {},     0,
                      {},     maker != 0 ? cluster_id_of(home_, maker) : 0};
  }

  template <typename Map>
  void compare(const Map& old, const Map& wanted) {
    for (const auto& [key, record] : old) {
      if (!wanted.contains(key) && has_all()) erase(encode(*record));
    }
    for (const auto& [key, record] : wanted) {
      if (!has_all()) return;
      const auto* before = find_pointer(old, key);
      const auto after = listed(*record);
      if (after && (before == nullptr || *after != *before)) put(encode(*after));
      if (!after && before != nullptr) erase(encode(*before));
    }
  }
  void put(Record record) {
    bytes_ += record.first.size() + record.second.size();
    out_.puts.push_back(std::move(record));
  }
  void erase(Record record) {
    bytes_ += record.first.size();
    out_.deletes.push_back(std::move(record.first));
  }

  const Rules& home_;
  DirectoryChange& out_;
  size_t bytes_ = 0;
};

// Returns the change that deletes the keyspace's keys whose maker has been deleted, or has a new
// password.  Returns nothing if there are none.
std::optional<Change> revoking_change(const Rules& own, const Rules& home) {
  Change change{own.revision(), {}, {}};
  for (const auto& [id, key] : own.service_keys()) {
    const uint64_t number = number_in_default(key->maker.value_or(0));
    const User* maker = home.user(number);
    if (key->maker == cluster_id_of(home, number) &&
        (maker == nullptr || maker->key_epoch > key->maker_epoch))
      change.deletes.push_back(encode(*key).first);
  }
  if (change.deletes.empty()) return std::nullopt;
  Settings settings = own.settings();
  settings.revision++;
  change.puts.push_back(encode(settings));
  return change;
}

// The mode falls only when that of the cluster does, so a keyspace that arrives closed stays so.
// A standby has the data of its source, whose mode may be the reason for its own.
Mode next_mode(const Rules& own, const Rules& home, const Standing& standing) {
  const Mode before = own.directory_state().mode;
  const bool falls = own.is_unified() && before > home.mode() && before >= own.mode();
  return falls && standing.is_primary ? home.mode() : std::max(own.mode(), home.mode());
}

}  // namespace

// A standby has the secret of its source, so ids survive a switch and a restore.  The 21 bits are
// too few to guess the secret from.
uint64_t cluster_id_of(const Rules& home, uint64_t number) {
  const std::string& secret = home.settings().secret;
  const uint64_t tag =
      secret.empty() ? 0 : read_be64(secret.data()) % (kFirstClusterId / kNumberEnd);
  return kFirstClusterId + tag * kNumberEnd + number;
}

bool follows_cluster(const Rules& own, const Rules& home) {
  return own.is_unified() ||
         (own.mode() != Mode::kOn && (home.mode() != Mode::kOn || home.covers_keyspaces()));
}

std::optional<Change> unifying_change(const Rules& own, Mode mode, const Standing& standing) {
  Settings settings = own.settings();
  settings.mode = mode;
  settings.scope = Scope::kUnified;
  Change change{own.revision(), {}, {}};
  const auto take_number = [&] {
    if (!standing.is_primary)
      settings.next_number = std::max(settings.next_number, kStandbyRootNumber);
    return settings.next_number++;
  };
  const std::string name(kRootName);
  const User* old = own.user(name);
  User root = old != nullptr ? *old : User{name, 0, 1, {}, {}};
  if (!standing.inherited_hash.empty() && root.password_hash == standing.inherited_hash) {
    root.password_hash.clear();
    root.end_sessions();
  }
  // The keyspace needs its own root when it becomes a cluster of its own.
  if (mode == Mode::kOn && !own.is_root(root)) {
    const Role* role = own.role(name);
    root.roles.assign(1, role != nullptr ? role->number : take_number());
    if (role == nullptr) change.puts.push_back(encode(Role{name, root.roles[0], 0, {}}));
    if (old == nullptr) root.number = take_number();
  }
  if (root.number != 0 && (old == nullptr || root != *old)) change.puts.push_back(encode(root));
  if (change.puts.empty() && settings == own.settings()) return std::nullopt;
  settings.revision++;
  change.puts.push_back(encode(settings));
  return change;
}

std::optional<DirectoryChange> next_directory_change(const Rules& own, const Rules& home,
                                                     const Standing& standing) {
  const DirectoryState& old = own.directory_state();
  if (home.revision() < old.version || (home.revision() == 0 && !own.is_unified()))
    return std::nullopt;
  // A separate keyspace records only the version, so that it never takes older users later.
  const bool follows = standing.is_born_unified || follows_cluster(own, home);
  DirectoryChange change{.base_stamp = own.stamp(), .state = old};
  // This is a step of its own, which comes first.  A standby gets it from its source.
  if (follows && standing.is_primary) change.rules = revoking_change(own, home);
  Differences differences(home, &change);
  const RecordSet none;
  if (!change.rules) differences.collect(own.directory(), follows ? home.records() : none);
  if (!change.rules && differences.has_all()) {
    change.state = {old.changes, home.revision(), home.mode(),
                    follows ? cluster_id_of(home, 0) : 0};
    if (follows) change.rules = unifying_change(own, next_mode(own, home, standing), standing);
  }
  if (change.state == old && !change.rules && change.puts.empty() && change.deletes.empty())
    return std::nullopt;
  change.state.changes++;
  return change;
}

bool changes_meaning_of_names(const Rules& before, const Rules& after) {
  // Only a local user can share a name with another user.
  const auto differs = [&](const auto& local) {
    const User* now = after.user_named(local.first);
    return now != nullptr && now->number != before.user_named(local.first)->number &&
           after.user(local.second->number) != nullptr;
  };
  return before.mode() == Mode::kOn && after.directory_state().changes != 0 &&
         std::ranges::any_of(before.users(), differs);
}

}  // namespace kvstore::kv::auth
