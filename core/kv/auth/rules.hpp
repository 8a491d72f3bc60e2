// The access rules of a keyspace at one revision, with its directory, and the checks against them.
//
// The checks do not depend on the mode.  The caller decides whether a failed check refuses a
// request. Concurrency: immutable, so [any-thread].
#pragma once

#include <array>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "kv/auth/ids.hpp"
#include "kv/auth/record_set.hpp"
#include "kv/store.hpp"

namespace kvstore::kv::auth {

// The requirement for a verb of core/abi/VERBS.md.
enum class Need : uint8_t {
  kNothing,
  kUser,  // any authenticated user; the verb may check more
  kMaintain,
  kMembers,
  kBackup,
  kRoot,
};

class Rules;
using RulesPtr = std::shared_ptr<const Rules>;
// Owns only a subject.  Any other user belongs to the rules, and costs no reference count.
using UserPtr = std::shared_ptr<const User>;

class Rules {
 public:
  // Reads the rules of a state.  A state without records has revision 0 and Mode::kOff.
  static Result<RulesPtr> load(View* view);
  // Returns the rules after a change.  Errors: CONFLICT with kRulesChanged for another base
  // revision; INVALID if the change is malformed or exceeds a limit; CONFLICT with kRootRequired.
  Result<RulesPtr> with(const Change& change) const;
  Result<RulesPtr> with_directory(const DirectoryChange& change) const;

  const Settings& settings() const { return settings_; }
  Mode mode() const { return settings_.mode; }
  bool is_unified() const { return settings_.scope == Scope::kUnified; }
  bool covers_keyspaces() const { return settings_.scope == Scope::kCluster; }
  uint64_t revision() const { return settings_.revision; }
  // Increases with each change of the rules or the directory.  Equal stamps give equal verdicts.
  uint64_t stamp() const { return revision() + directory_state_.changes; }

  // The store's own records.
  const RecordSet& records() const { return own_; }
  const ByName<User>& users() const { return own_.users; }
  const ByName<MergedRole>& roles() const { return own_.roles; }
  const ServiceKeys& service_keys() const { return own_.service_keys; }

  const RecordSet& directory() const { return directory_; }
  const DirectoryState& directory_state() const { return directory_state_; }
  bool admits_cluster_users() const;

  // These return null if there is no such record.  Pointers are valid as long as the rules.
  // A name finds only the store's own records, and a number those of the cluster too.
  const User* user(Bytes name) const;
  const User* user(uint64_t number) const;
  const MergedRole* role(Bytes name) const;
  const MergedRole* role(uint64_t number) const;
  const ServiceKey* service_key(uint64_t id) const;
  // Its roles are the cluster-wide ones and those of its grant.
  const User* cluster_user(Bytes name) const;
  // Returns the user for whom a certificate with this name stands: the holder of a cluster-wide
  // role, or else a local user, or else another cluster user.
  const User* user_named(Bytes name) const;
  // Returns false for a subject, and for a user of another cluster.
  bool was_deleted(uint64_t id) const;

  // Returns null if the user was deleted.  Does not check the credential.  A subject has the roles
  // of all its users, and the name of the first that has a role.
  UserPtr user_of(const Caller& caller) const;
  // Returns the caller's user.  UNAUTHENTICATED if the caller is anonymous, and with kInvalidToken
  // if the user was deleted or the credential was revoked.  DENIED for a cluster user without a
  // role in this keyspace.  Expiry times are not checked.
  Result<UserPtr> authenticate(const Caller& caller) const;

  bool is_root(const User& user) const;
  // Where there are cluster users, the keyspace's own role is not enough.
  bool is_cluster_root(const User& user) const;
  // Returns true if the user may write at least one key.
  bool is_writer(const User& user) const;
  // These return DENIED with a message that names the user and the missing permission.
  // `access` is one of kRead, kWrite and kGrant.  The user's roles together must cover the range.
  Status check_key(const User& user, uint8_t access, Bytes key) const;
  Status check_range(const User& user, uint8_t access, const Range& range) const;
  // Checks all comparisons and both branches, at every level.  Leases are not checked.
  // Two reads need no permission: a keys-only get directly after the put of its key, and a
  // comparison of one key's mod_revision for inequality with a number that no revision reaches.
  // The second exception does not apply if the transaction has nested ones.
  Status check_txn(const User& user, const Txn& txn) const;
  // Checks that the user may use a lease that `owner` granted.  Owner 0 stands for everyone.
  Status check_lease(const User& user, uint64_t id, uint64_t owner) const;
  // `action` names the request in the message.
  Status check(const User& user, Need need, Bytes action) const;

 private:
  Status apply(const Change& change);
  Status put(Bytes key, Bytes value);
  // Builds the indexes, and checks what must hold across records.
  Status finish();
  void index_directory();
  Status check_level(const User& user, const Txn& txn, bool is_flat) const;
  // Returns the interval of the user's roles that contains `key` and extends furthest, or null.
  const KeyInterval* find_interval(const User& user, uint8_t access, Bytes key) const;

  Settings settings_;
  RecordSet own_;
  DirectoryState directory_state_;
  RecordSet directory_;
  std::vector<UserPtr> granted_users_;  // those of the directory, with the roles of their grants
  std::unordered_map<uint64_t, const User*> user_numbers_;
  std::unordered_map<uint64_t, const MergedRole*> role_numbers_;
  std::array<uint64_t, 2> root_roles_{};  // the store's own and the cluster's; 0: it does not exist
};

}  // namespace kvstore::kv::auth
