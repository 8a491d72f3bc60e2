// The checks.  gate_waiting.cpp has the requests that wait for a read barrier or a hash.
#include "runtime/auth/gate.hpp"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "kv/commands/txn_tree.hpp"
#include "kv/mirror/state.hpp"
#include "node/auth/verbs.hpp"
#include "node/verb_table.hpp"
#include "plugin/slice.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr size_t kCachedGates = 64;

uint64_t next_gate_serial() {
  static std::atomic<uint64_t> last{0};
  return ++last;
}

Status authorize(const kv::auth::Rules& rules, const kv::auth::User& user,
                 const kv::auth::Caller& caller, const Access& access) {
  if (access.txn != nullptr) return rules.check_txn(user, *access.txn);
  if (access.range != nullptr) return rules.check_range(user, kv::auth::kRead, *access.range);
  if (access.key != nullptr) return rules.check_key(user, kv::auth::kRead, *access.key);
  if (access.arguments != nullptr)
    return auth::check_verb(rules, user, access.action, *access.arguments, caller.service_key != 0);
  if (access.writes && !rules.is_writer(user))
    return {Code::kDenied, "user '" + user.name + "' has no write permission for any key"};
  return rules.check(user, access.need, access.action);
}

Status no_administrator(const AuthOptions& options) {
  if (!options.required)
    return {Code::kUnreachable,
            "this node does not have the keyspace's access rules yet: try again"};
  return {Code::kUnreachable,
          "auth.required is set, and this node does not have the access rules yet: try again"};
}

// The user root cannot be deleted, but its service keys can.
bool is_root_without_key(const kv::auth::Rules& rules, const kv::auth::Caller& caller) {
  const kv::auth::User* user = rules.user(caller.user);
  return user != nullptr && user->name == kv::auth::kRootName && caller.service_key == 0;
}

// Without a role, the store of a new copy would accept writes, and clients would take it for the
// primary.  Only its mirror needs a login.
bool is_served_before_role(const kv::auth::Rules& rules, const kv::auth::Caller& caller,
                           const Access& access) {
  const kv::auth::User* user = rules.user(caller.user);
  return access.diagnostic || access.early ||
         (access.login && (user == nullptr || rules.is_root(*user))) ||
         verb_named(access.action).server == Verb::Server::kMirror;
}

// Returns true for the requests that a copy serves however old its source's rules are.
bool is_served_without_mirror(const kv::MirrorState& copy, const kv::auth::Rules& rules,
                              const kv::auth::Caller& caller, const Access& access) {
  if (access.diagnostic || access.early || access.login || access.action == "mirror.status")
    return true;
  // The state machine refuses a write, and that error leads its client to the primary.
  bool writes = access.writes || verb_named(access.action).audit == Verb::Audit::kWrite;
  if (access.txn != nullptr)
    kv::for_each_op(*access.txn,
                    [&](const kv::Op& op) { writes |= kv::traits_of(op.kind).writes; });
  // A standby has its own password for root.
  if (writes || is_root_without_key(rules, caller)) return true;
  const kv::auth::User* user = rules.user(caller.user);
  if (user == nullptr) return false;
  // Only a fenced store has its last writes, so they must be saved from there.
  if (copy.role == kv::MirrorRole::kFenced && rules.check(*user, kv::auth::Need::kBackup, {}).ok())
    return true;
  // The verbs of an administrator resume the mirror, or promote the copy.
  return access.arguments != nullptr && rules.is_root(*user);
}

}  // namespace

Status audit_verdict(const AuditRecord& audit, const Verdict& verdict) {
  if (!verdict.user.empty()) audit.set_user(verdict.user, verdict.via);
  if (!verdict.claimed.empty()) audit.set_claimed_user(verdict.claimed);
  if (const auto& token = verdict.token)
    audit.set_subject(token->issuer, token->subject, verdict.caller.user);
  audit.would_refuse(verdict.would_refuse);
  return verdict.status.ok() ? audit.admit() : verdict.status;
}

CallCopy::CallCopy(const kvs_call& call)
    : flags_(call.flags & ~uint32_t{KVS_CALL_MORE}),
      principal_(plugin::to_bytes(call.principal)),
      credential_(plugin::to_bytes(call.credential)),
      remote_address_(plugin::to_bytes(call.remote_address)) {}

kvs_call CallCopy::get() const {
  kvs_call call{};
  call.struct_size = sizeof call;
  call.flags = flags_;
  call.principal = plugin::to_slice(principal_);
  call.credential = plugin::to_slice(credential_);
  call.remote_address = plugin::to_slice(remote_address_);
  return call;
}

Gate::Gate(Parts parts, AuthOptions options)
    : parts_(std::move(parts)),
      options_(std::move(options)),
      serial_(next_gate_serial()),
      metrics_(parts_.metrics),
      authenticator_(
          {[this] { return parts_.clock->now_ms(); }, [this] { return parts_.clock->wall_ms(); },
           parts_.cluster_id, options_.session_ms, &parts_.shared->attempts, parts_.group,
           options_.etcd_passwords, options_.allows_plaintext, options_.check_outside_token},
          options_.hash_cost),
      first_catch_up_(parts_.catching_up, parts_.clock->now_ms()) {}

kv::auth::RulesPtr& Gate::thread_rules() const {
  // An event loop serves all keyspaces in turn.
  thread_local std::array<std::pair<uint64_t, kv::auth::RulesPtr>, kCachedGates> cache;
  auto& [owner, rules] = cache[serial_ % kCachedGates];
  if (owner != serial_ || rules->stamp() < parts_.machine->rules_stamp()) {
    rules = parts_.machine->rules();
    owner = serial_;
  }
  return rules;
}

const Home* Gate::home() const {
  if (parts_.group == 0) return nullptr;
  thread_local std::pair<uint64_t, std::shared_ptr<const Home>> cached;
  if (const uint64_t serial = parts_.shared->home_serial; cached.first != serial)
    cached = {serial, parts_.shared->home.load()};
  return cached.second.get();
}

Verdict Gate::judge(const kvs_call& call, const Access& access, bool after_barrier) {
  // Rules that are read earlier could be from before the catch-up.
  const bool is_new = catching_up();
  const kv::auth::Rules& rules = *thread_rules();
  Verdict verdict;
  if (is_new && needs_catch_up(rules, access)) {
    const bool wants_leader = (call.flags & KVS_CALL_NO_FORWARD) != 0 && !access.local_state;
    const Code code = wants_leader ? Code::kNotLeader : Code::kUnreachable;
    verdict.status = awaits_administrator(rules)
                         ? no_administrator(options_)
                         : Status(code, first_catch_up_.refusal(/*with_cause=*/!enforces(rules)),
                                  access.local_state ? Reason::kTooStale : Reason::kNone);
    verdict.awaits_catch_up = true;
    verdict.pending = first_catch_up_.is_imminent(parts_.clock->now_ms()) ||
                      (first_catch_up_.may_be_founder() && !access.local_state);
    return verdict;
  }
  if (awaits_administrator(rules)) {
    if (access.diagnostic && call.credential.len == 0 &&
        plugin::to_bytes(call.principal) == "user:root") {
      verdict.user = kv::auth::kRootName;
      verdict.via = "certificate";
    } else if (!access.probe) {
      verdict.status = no_administrator(options_);
      verdict.pending = true;
    }
    return verdict;
  }
  if (rules.mode() != kv::auth::Mode::kOff || call.credential.len != 0 || call.principal.len != 0)
    judge_user(rules, call, access, &verdict);
  if (options_.is_copy && !parts_.machine->role() && verdict.status.ok() &&
      !is_served_before_role(rules, verdict.caller, access)) {
    verdict.status = {Code::kUnreachable, "this new keyspace waits for its mirror: try again"};
    verdict.pending = false;
  }
  if (after_barrier) verdict.confirmed_ms = parts_.clock->now_ms();
  if (verdict.status.ok()) {
    verdict.status = check_age(rules, verdict, access);
    verdict.pending = verdict.pending || !verdict.status.ok();
  }
  return verdict;
}

void Gate::judge_user(const kv::auth::Rules& rules, const kvs_call& call, const Access& access,
                      Verdict* verdict) {
  Identified who = authenticator_.identify(rules, call, home());
  const bool refuses = access.login || (enforces(rules) && !access.probe);
  const bool observes = rules.mode() == kv::auth::Mode::kObserve && !access.probe;
  verdict->unverified = std::move(who.unverified);
  verdict->token = std::move(who.token);
  verdict->claimed = std::move(who.claimed);
  // Even if nothing is refused here, the cluster may already have turned auth on.  Certificates
  // without a user are normal while auth is off, so they must not cost a barrier.
  verdict->pending = who.may_become_valid && (refuses || call.credential.len != 0);
  if (who.user != nullptr) {
    verdict->caller = who.caller;
    verdict->user = who.user->name;
    verdict->via = who.via;
    if (enforces(rules) && !rules.is_root(*who.user))
      verdict->limited_user = share_of(who.user->number);
    verdict->pending = access.login;
  }
  // The response to a probe shows if its credential is valid, so a guess must be audited.
  if (access.probe && enforces(rules) && call.credential.len != 0)
    verdict->would_refuse = who.status;
  if (!refuses && !observes) return;
  Status refusal = !who.status.ok()      ? who.status
                   : who.user != nullptr ? authorize(rules, *who.user, who.caller, access)
                                         : rules.authenticate({}).status();
  if (refusal.ok()) return;
  if (!refuses) {
    verdict->would_refuse = std::move(refusal);
    return;
  }
  verdict->status = std::move(refusal);
  verdict->retry_after_ms = who.retry_after_ms;
  // Newer rules may grant the permission, or turn auth off unless it is required.
  if (who.status.ok()) verdict->pending = who.user != nullptr || !options_.required;
}

// Requests about the node itself tell the operator what is wrong.  They may need a login.
bool Gate::needs_catch_up(const kv::auth::Rules& rules, const Access& access) {
  if (access.login) return rules.mode() != kv::auth::Mode::kOn;
  return !access.diagnostic && !access.early;
}

Status Gate::check_age(const kv::auth::Rules& rules, const Verdict& verdict,
                       const Access& access) const {
  const uint64_t age_ms_max = options_.stale_ms_max;
  if (age_ms_max == 0) return Status();
  if (access.local_state && may_miss_changes(rules, verdict)) {
    return {Code::kUnreachable,
            fmt::format("this node's access rules may be more than {} ms old: use another node or "
                        "root's certificate, or restart this one with auth.stale_ms_max=0",
                        age_ms_max),
            Reason::kTooStale};
  }
  if (rules.mode() != kv::auth::Mode::kOn) return Status();
  const kv::MirrorStatePtr copy = parts_.machine->role();
  if (!copy || copy->is_primary() || copy->peer.own_rules) return Status();
  // The source's rules arrive with the base.
  const bool is_current =
      copy->role != kv::MirrorRole::kCopying && copy->lag_ms(parts_.clock->wall_ms()) <= age_ms_max;
  if (is_current || is_served_without_mirror(*copy, rules, verdict.caller, access)) return Status();
  return {Code::kUnreachable,
          fmt::format("this cluster's copy of the access rules may be more than {} ms old: use the "
                      "primary, or root's password or certificate, and see 'mirror status'",
                      age_ms_max),
          Reason::kTooStale};
}

// Nothing can revoke one member of a group, so the expiry of its token must end its reads.
Status Gate::check_open_read(const kv::auth::Rules& rules, const Verdict& verdict,
                             const Access& access) const {
  if (verdict.token && enforces(rules) && parts_.clock->wall_ms() >= verdict.token->expires_ms)
    return {Code::kUnauthenticated, "the token has expired: get a new one", Reason::kInvalidToken};
  return check_age(rules, verdict, access);
}

// Returns true if the cluster may have revoked the caller's access too long ago.
bool Gate::may_miss_changes(const kv::auth::Rules& rules, const Verdict& verdict) const {
  // Once root exists, a single change turns auth on.  A crash can also undo applied changes.
  const bool may_be_on =
      rules.user(kv::auth::kRootName) != nullptr ||
      (home() != nullptr && home()->rules->user(kv::auth::kRootName) != nullptr) ||
      parts_.machine->applied_index() < rules_change_index_;
  if (!may_be_on || is_fresh(options_.stale_ms_max)) return false;
  // No change of the rules revokes root's certificate.
  if (verdict.caller.generation == 0 && is_root_without_key(rules, verdict.caller)) return false;
  return verdict.confirmed_ms == 0 ||
         parts_.clock->now_ms() > verdict.confirmed_ms + options_.stale_ms_max;
}

void Gate::check_rate(RequestMeter& meter, Verdict* verdict) const {
  if (!verdict->status.ok() || verdict->pending) return;
  if (verdict->deferred) meter.end_phase(&RequestCost::queue_ns);
  verdict->status = meter.admit(*thread_rules(), verdict->user, &verdict->retry_after_ms);
}

void Gate::count(const Verdict& verdict) const {
  metrics_.refused(verdict.status.code(), verdict.status.reason());
  if (!verdict.would_refuse.ok() && !enforces()) metrics_.would_refuse(verdict.would_refuse);
}

Status Gate::recheck(const kv::auth::Rules& rules, Verdict* verdict, const Access& access) const {
  if (awaits_administrator(rules)) return no_administrator(options_);
  if (Status s = access.local_state ? check_open_read(rules, *verdict, access) : Status(); !s.ok())
    return s;
  if (rules.mode() == kv::auth::Mode::kOff) return Status();
  if (rules.mode() == kv::auth::Mode::kObserve && !verdict->would_refuse.ok()) return Status();
  const Result<kv::auth::UserPtr> user = rules.authenticate(verdict->caller);
  Status refusal = user ? authorize(rules, **user, verdict->caller, access) : user.status();
  if (rules.mode() == kv::auth::Mode::kOn) {
    metrics_.refused(refusal.code(), refusal.reason());
    return refusal;
  }
  metrics_.would_refuse(refusal);
  verdict->would_refuse = std::move(refusal);
  return Status();
}

Status Gate::recheck(kv::View* view, Verdict* verdict, const Access& access) const {
  kv::auth::RulesPtr& rules = thread_rules();
  if (Status s = parts_.machine->refresh_rules(view, &rules); !s.ok()) return s;
  return recheck(*rules, verdict, access);
}

bool Gate::awaits_administrator(const kv::auth::Rules& rules) const {
  // A restore drops the directory, and the cluster may be stricter than the backup.
  if (parts_.group != 0 && rules.is_unified() && rules.directory_state().changes == 0) return true;
  if (options_.required) return rules.mode() != kv::auth::Mode::kOn;
  return options_.inherited_mode != kv::auth::Mode::kOff && rules.revision() == 0;
}

void Gate::caught_up(uint64_t fresh_ms) {
  if (catching_up()) first_catch_up_.complete(fresh_ms, parts_.machine->revision());
}

bool Gate::is_fresh(uint64_t age_ms_max) const {
  const uint64_t fresh_ms = std::max(fresh_ms_.load(), first_catch_up_.fresh_ms());
  return fresh_ms != 0 && parts_.clock->now_ms() <= fresh_ms + age_ms_max;
}

void Gate::set_fresh_ms(uint64_t fresh_ms) {
  fresh_ms_.store(fresh_ms, std::memory_order_release);
  if (fresh_ms != 0) caught_up(fresh_ms);
}

uint64_t Gate::deadline_ms(const kvs_call& call) const {
  // Rounded up, so that the caller's own clock agrees with a timeout.
  if (call.deadline_ns != 0) return (call.deadline_ns - 1) / 1'000'000 + 1;
  return parts_.clock->now_ms() + parts_.request_timeout_ms;
}

}  // namespace kvstore::node::runtime
