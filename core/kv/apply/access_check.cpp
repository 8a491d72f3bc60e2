#include "kv/apply/access_check.hpp"

#include <fmt/format.h>

#include "kv/commands/txn_tree.hpp"

namespace kvstore::kv {
namespace {

// Returns true for the commands that a leader proposes automatically.  They need no user.
bool is_housekeeping(const Command& command) {
  // A client's compaction is watchable.
  if (const auto* compact = std::get_if<Compact>(&command)) return !compact->watchable;
  if (const auto* end = std::get_if<LeaseEnd>(&command)) return end->is_expiry();
  if (const auto* change = std::get_if<AlarmChange>(&command))
    return change->is_active && change->alarm.kind == Alarm::Kind::kNoSpace;
  return std::holds_alternative<SweepUploads>(command) ||
         std::holds_alternative<auth::DirectoryChange>(command) ||
         std::holds_alternative<StoreQuota>(command) ||
         std::holds_alternative<Checkpoint>(command) || std::holds_alternative<RaiseLevel>(command);
}

}  // namespace

Status AccessCheck::run(const auth::Rules& rules, const DecodedCommand& decoded, Status* refusal) {
  // The leader has checked it, and it has no effect if the rules have changed since.
  if (std::holds_alternative<CatalogChange>(decoded.command)) return Status();
  // Only the leader makes it, and it has checked the keep-alive.
  if (std::holds_alternative<LeaseCheckpoint>(decoded.command)) return Status();
  if (decoded.caller.user == 0 && is_housekeeping(decoded.command)) return Status();
  const Result<auth::UserPtr> user = rules.authenticate(decoded.caller);
  *refusal = user ? check_command(rules, **user, decoded) : user.status();
  if (!refusal->ok() || rules.is_root(**user)) return Status();
  uint64_t visits = 0;
  for (const uint64_t id : leases_to_scan(**user, decoded.command)) {
    const Status status = check_lease_keys(rules, **user, id, &visits, refusal);
    if (!status.ok() || !refusal->ok()) return status;
  }
  return Status();
}

Status AccessCheck::check_command(const auth::Rules& rules, const auth::User& user,
                                  const DecodedCommand& decoded) const {
  const Command& command = decoded.command;
  // The node that received the request has checked it against these rules.
  const bool is_checked = decoded.caller.rules_stamp == rules.stamp();
  if (const auto* txn = std::get_if<Txn>(&command)) {
    const Status status = is_checked ? Status() : rules.check_txn(user, *txn);
    return status.ok() ? check_references(rules, user, *txn) : status;
  }
  if (const auto* part = std::get_if<UploadPart>(&command))
    return check_upload(user, part->upload_id);
  if (const auto* abort = std::get_if<UploadAbort>(&command))
    return check_upload(user, abort->upload_id);
  if (std::holds_alternative<LeaseGrant>(command)) return Status();
  if (const auto* end = std::get_if<LeaseEnd>(&command)) {
    for (const LeaseRef& lease : end->leases) {
      if (Status s = check_lease(rules, user, lease.id); !s.ok()) return s;
    }
    return Status();
  }
  if (std::holds_alternative<Compact>(command))
    return rules.check(user, auth::Need::kMaintain, "admin.compact");
  if (const auto* change = std::get_if<AlarmChange>(&command))
    return rules.check(user, auth::Need::kMaintain,
                       change->is_active ? "alarm.raise" : "alarm.clear");
  if (std::holds_alternative<BumpRevision>(command))
    return rules.check(user, auth::Need::kMaintain, "admin.bump-revision");
  if (std::holds_alternative<auth::Change>(command)) {
    // The records do not show which verb made them, so only the sender can check it again.
    if (is_checked) return Status();
    return {Code::kConflict, "the access rules have changed", Reason::kRulesChanged};
  }
  return rules.check(user, auth::Need::kRoot, "this command");
}

// Checks the owners of the leases and uploads in all branches.
Status AccessCheck::check_references(const auth::Rules& rules, const auth::User& user,
                                     const Txn& txn) const {
  Status status;
  for_each_op(txn, [&](const Op& op) {
    if (op.lease != 0 && status.ok()) status = check_lease(rules, user, op.lease);
    if (op.upload_id != 0 && status.ok()) status = check_upload(user, op.upload_id);
  });
  return status;
}

Status AccessCheck::check_lease(const auth::Rules& rules, const auth::User& user,
                                uint64_t id) const {
  const LeaseRecord* lease = leases_.find(id);
  return lease == nullptr || lease->shared ? Status() : rules.check_lease(user, id, lease->owner);
}

Status AccessCheck::check_upload(const auth::User& user, uint64_t id) const {
  const UploadRecord* upload = uploads_.find(id);
  if (upload == nullptr || upload->owner == user.number) return Status();
  return {Code::kDenied, fmt::format("user '{}' did not start upload {:016x}: send the value again",
                                     user.name, id)};
}

// Returns the leases that the command may use only if the user can write all their keys.
std::set<uint64_t> AccessCheck::leases_to_scan(const auth::User& user,
                                               const Command& command) const {
  std::set<uint64_t> ids;
  if (const auto* end = std::get_if<LeaseEnd>(&command)) {
    // Every user can name these leases.  Revoking one must not delete the keys of others.
    for (const LeaseRef& ref : end->leases) {
      const LeaseRecord* lease = leases_.find(ref.id);
      if (lease != nullptr && (lease->owner == 0 || lease->shared)) ids.insert(ref.id);
    }
  } else if (const auto* txn = std::get_if<Txn>(&command)) {
    for_each_op(*txn, [&](const Op& op) {
      const LeaseRecord* lease = op.lease != 0 ? leases_.find(op.lease) : nullptr;
      if (lease != nullptr && lease->shared && lease->owner != user.number) ids.insert(op.lease);
    });
  }
  return ids;
}

// The message names no key, because the user may not be allowed to read it.
Status AccessCheck::check_lease_keys(const auth::Rules& rules, const auth::User& user, uint64_t id,
                                     uint64_t* visits, Status* refusal) {
  const LeaseRecord lease = *leases_.find(id);
  const char* const kind = lease.shared ? "is shared and has" : "has no owner and";
  const char* const who = lease.shared ? "its owner and root can use" : "root can revoke";
  if (Status s = batch_.flush(); !s.ok()) return s;
  const Result<View*> view = batch_.view();
  if (!view) return view.status();
  const ScanOptions keys{kTableSystem, lease_keys_begin(id), lease_keys_end(id), false, true};
  return (*view)->scan(keys, [&](Bytes index_key, Bytes) {
    const bool too_many = ++*visits > visits_max_;
    if (too_many && lease.owner == user.number) return false;
    if (!too_many && rules.check_key(user, auth::kWrite, key_of_lease_index(index_key)).ok())
      return true;
    *refusal = {Code::kDenied,
                too_many ? fmt::format("lease {} {} more than {} keys: only {} it", id, kind,
                                       visits_max_, who)
                         : fmt::format("user '{}' has no write permission for a key of lease {}",
                                       user.name, id)};
    return false;
  });
}

}  // namespace kvstore::kv
