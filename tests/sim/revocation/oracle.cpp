#include "sim/revocation/oracle.hpp"

#include <fmt/format.h>

#include "kv/records/lease_records.hpp"

namespace kvstore::sim::revocation {
namespace {

size_t area_of(const kv::Range& range) {
  return static_cast<size_t>(range.key[0] - '0');
}

bool allows_txn(const Policy& policy, size_t account, const kv::Txn& txn) {
  bool allowed = true;
  for (const kv::Compare& compare : txn.compares)
    allowed &= policy.allows(account, kv::auth::kRead, area_of(compare.range));
  for (const auto* ops : {&txn.then_ops, &txn.else_ops}) {
    for (const kv::Op& op : *ops) {
      const bool is_get = op.kind == kv::Op::Kind::kGet;
      if (is_get || (op.flags & kv::kOpPrev) != 0)
        allowed &= policy.allows(account, kv::auth::kRead, area_of(op.range));
      if (!is_get) allowed &= policy.allows(account, kv::auth::kWrite, area_of(op.range));
    }
  }
  return allowed;
}

bool agree(const kv::auth::Rules& rules, const Policy& policy) {
  if ((rules.mode() == kv::auth::Mode::kOn) != policy.on) return false;
  for (size_t account = 0; account < kAccounts; ++account) {
    const kv::auth::User* user = rules.user(account_name(account));
    if ((user != nullptr) != (policy.accounts[account].incarnation != 0)) return false;
    for (size_t area = 0; user != nullptr && area < kAreas; ++area) {
      for (const uint8_t access : {kv::auth::kRead, kv::auth::kWrite}) {
        const bool allowed = rules.check_key(*user, access, area_prefix(area)).ok();
        if (allowed != policy.allows(account, access, area)) return false;
      }
    }
  }
  return true;
}

// Returns true for a transaction whose lease has ended and is only in the branch that did not run.
bool skipped_ended_lease(SimNode& node, const kv::Command& command,
                         const kv::CommandResult& result) {
  const auto* txn = std::get_if<kv::Txn>(&command);
  if (txn == nullptr || result.succeeded) return false;
  return !node.store()
              .share()
              ->tables.at(kv::kTableSystem)
              .contains(kv::lease_key(txn->then_ops[0].lease));
}

}  // namespace

std::string account_name(size_t account) {
  return "user" + std::to_string(account);
}

std::string area_prefix(size_t area) {
  return std::to_string(area) + "/";
}

bool Policy::accepts(const Credential& credential) const {
  const Account& account = accounts[credential.account];
  return account.incarnation == credential.incarnation &&
         (credential.session == 0 || credential.session == account.session) &&
         (credential.key == 0 || credential.key == account.key);
}

bool Policy::allows(size_t account, uint8_t wanted, size_t area) const {
  for (size_t role = 0; role < kRoles; ++role) {
    if (accounts[account].roles[role] && (access[role][area] & wanted) != 0) return true;
  }
  return false;
}

void Oracle::expect(const kv::auth::Change& change, const Policy& next) {
  expected_[kv::encode_command(change)] = next;
}

void Oracle::on_login(const kv::auth::Caller& caller, const Credential& credential) {
  logins_.emplace(std::tuple(caller.user, caller.generation, caller.service_key), credential);
}

const Credential* Oracle::credential_of(const kv::auth::Caller& caller) const {
  const auto found = logins_.find({caller.user, caller.generation, caller.service_key});
  return found == logins_.end() ? nullptr : &found->second;
}

void Oracle::check_read(Checker& checker, SimNode& node, const kv::auth::Caller& caller,
                        size_t area, uint64_t floor) const {
  const uint64_t revision = revision_at_[node.store().share()->applied.index];
  const Policy& then = policies_[revision];
  const Credential* credential = credential_of(caller);
  const bool allowed = !then.on || (credential != nullptr && then.accepts(*credential) &&
                                    then.allows(credential->account, kv::auth::kRead, area));
  if (allowed && revision >= floor) return;
  checker.violated(name(), fmt::format("{} shows area {} to user {} at revision {} of the rules; "
                                       "revision {} was acknowledged",
                                       node.name(), area, caller.user, revision, floor));
}

void Oracle::check_renewal(Checker& checker, const kv::auth::Caller& caller, uint64_t lease,
                           uint64_t floor) const {
  for (uint64_t revision = floor; revision < policies_.size(); ++revision) {
    const Policy& then = policies_[revision];
    if (!then.on || (then.accepts(*credential_of(caller)) && !is_foreign(caller, lease))) return;
  }
  checker.violated(name(), fmt::format("user {} renewed lease {}", caller.user, lease));
}

bool Oracle::permits(const kv::DecodedCommand& decoded) const {
  const Policy& now = policies_.back();
  const auto* txn = std::get_if<kv::Txn>(&decoded.command);
  if (!now.on) return true;
  // The only commands that the clients send without a user are transactions.
  if (decoded.caller.user == 0) return txn == nullptr;
  const Credential* credential = credential_of(decoded.caller);
  if (credential == nullptr) return true;
  return now.accepts(*credential) && (txn == nullptr || allows_txn(now, credential->account, *txn));
}

bool Oracle::is_foreign(const kv::auth::Caller& caller, uint64_t lease) const {
  const Credential* credential = credential_of(caller);
  const auto owner = lease_owners_.find(lease);
  return credential != nullptr && owner != lease_owners_.end() &&
         owner->second != credential->incarnation;
}

bool Oracle::uses_foreign_lease(const kv::DecodedCommand& decoded) const {
  if (const auto* end = std::get_if<kv::LeaseEnd>(&decoded.command))
    return is_foreign(decoded.caller, end->leases[0].id);
  const auto* txn = std::get_if<kv::Txn>(&decoded.command);
  return txn != nullptr && is_foreign(decoded.caller, txn->then_ops[0].lease);
}

std::string Oracle::judge(SimNode& node, const kv::DecodedCommand& decoded,
                          const kv::CommandResult& result) const {
  const bool refused = result.code == Code::kDenied || result.code == Code::kUnauthenticated;
  if (refused && (result.revision != store_revision_ || !result.ops.empty()))
    return "was refused, but had an effect";
  if (!permits(decoded)) return refused ? "" : "was not refused, although the rules forbid it";
  if (!policies_.back().on) return refused ? "was refused while auth was not on" : "";
  // The lease may have ended.  The command then fails anyway, or is the retry of an earlier one.
  if (uses_foreign_lease(decoded)) {
    const bool harmless = result.code != Code::kOk || result.replayed ||
                          skipped_ended_lease(node, decoded.command, result);
    return harmless ? "" : "used the lease of another user";
  }
  if (refused) return "was refused, although the rules allow it";
  const bool is_txn = std::holds_alternative<kv::Txn>(decoded.command);
  return is_txn && result.code == Code::kConflict ? "collided with another user's request id" : "";
}

std::string Oracle::record(const kv::DecodedCommand& decoded, const kv::CommandResult& result) {
  if (result.code != Code::kOk) return "";
  if (const auto* change = std::get_if<kv::auth::Change>(&decoded.command)) {
    if (change->base_revision + 1 != policies_.size()) return "changed rules that it had not seen";
    policies_.push_back(expected_.at(kv::encode_command(*change)));
  } else if (const auto* grant = std::get_if<kv::LeaseGrant>(&decoded.command)) {
    const Credential* credential = credential_of(decoded.caller);
    if (credential == nullptr) return "granted a lease without its caller";
    lease_owners_[grant->id] = credential->incarnation;
  } else if (const auto* txn = std::get_if<kv::Txn>(&decoded.command); txn && txn->request) {
    const bool is_first = executed_.insert(txn->request->fingerprint.low).second;
    if (is_first == result.replayed) return is_first ? "got another's result" : "ran twice";
  }
  return "";
}

void Oracle::on_applied(Checker& checker, SimNode& node, const raft::Entry& entry,
                        const kv::CommandResult& result) {
  // The first node to apply an entry is judged.  deterministic_state() compares the others with it.
  if (entry.id.index.value != revision_at_.size()) return;
  if (entry.kind == raft::EntryKind::kCommand) {
    const kv::DecodedCommand decoded = kv::decode_command(entry.data.view()).value();
    if (!permits(decoded)) checker.coverage().count(Fault::kRefusedAtApply);
    if (result.replayed) checker.coverage().count(Fault::kRequestReplayed);
    const std::string wrong = judge(node, decoded, result) + record(decoded, result);
    if (!wrong.empty()) {
      checker.violated(
          name(), fmt::format("entry {} of user {} {}: {} {}", entry.id.index.value,
                              decoded.caller.user, wrong, code_name(result.code), result.message));
    }
  }
  if (!result.replayed) store_revision_ = result.revision;
  revision_at_.push_back(policies_.size() - 1);
}

void Oracle::on_state(Checker& checker, SimNode& node) {
  const uint64_t index = node.store().share()->applied.index, revision = revision_at_[index];
  const kv::auth::RulesPtr rules = node.machine().rules();
  const bool is_known = std::exchange(compared_[&node], rules) == rules;
  if (rules->revision() == revision && node.machine().rules_stamp() == revision &&
      (is_known || agree(*rules, policies_[revision])))
    return;
  checker.violated(
      "equal rules on all nodes",
      fmt::format("the rules of {} at entry {} have revision {}, and differ from those "
                  "of revision {}",
                  node.name(), index, rules->revision(), revision));
}

}  // namespace kvstore::sim::revocation
