#include "node/leases/leases.hpp"

#include <optional>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "kv/commands/validate.hpp"
#include "kv/mirror/state.hpp"
#include "node/arguments.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

using nlohmann::ordered_json;

constexpr uint64_t kEndDeadlineMs = 60'000;
// Limit on LeaseEnd commands in flight. Each covers up to kLeaseEndMax leases and kLeaseEndKeysMax
// keys. Two are enough to keep the apply thread busy, and a write waits for at most two.
constexpr uint64_t kEndsInFlightMax = 2;
constexpr uint64_t kListMax = 1'000;
constexpr uint64_t kKeysMax = 1'000;
// A deleted user's lease with at most this TTL runs out as usual. It may guard a lock whose holder
// is still working.
constexpr uint64_t kOrphanTtlMsMax = 60'000;

// Returns the lease id argument.
Result<uint64_t> required_id(const Control& control) {
  Arguments args(control.json);
  const uint64_t id = args.number("id").value_or(0);
  if (Status s = args.first_error(); !s.ok()) return s;
  if (id == 0 || id > kv::kLeaseIdMax)
    return invalid_argument(fmt::format("'id' must be in 1..{}", kv::kLeaseIdMax));
  return id;
}

// Returns the key in the argument `name` or `name`_base64, or "" if there is none.
Result<std::string> key_argument(const Control& control, const std::string& name) {
  Arguments args(control.json);
  const std::string encoded = name + "_base64";
  const std::string text = args.text(name.c_str()).value_or("");
  const std::optional<std::string> bytes =
      sdk::base64_decode(args.text(encoded.c_str()).value_or(""));
  if (Status s = args.first_error(); !s.ok()) return s;
  if (!bytes) return invalid_argument(fmt::format("'{}' is not valid base64", encoded));
  if (!text.empty() && !bytes->empty())
    return invalid_argument(fmt::format("use either '{}' or '{}'", name, encoded));
  if (text.size() + bytes->size() > kv::kKeyBytesMax)
    return invalid_argument(fmt::format("'{}' is longer than {} bytes", name, kv::kKeyBytesMax));
  return text + *bytes;
}

ordered_json to_json(const LeaseClock::Lease& lease) {
  return {{"id", lease.id}, {"ttl_ms", lease.ttl_ms}, {"remaining_ms", lease.remaining_ms}};
}

}  // namespace

Leases::Leases(Context& ctx, Proposer& proposer, LeaderCheck& leader, Forwarder& forwarder,
               HeldCalls& held)
    : ctx_(ctx),
      proposer_(proposer),
      leader_(leader),
      forwarder_(forwarder),
      held_(held),
      clock_(ctx.options().step_ms_max),
      id_seed_(first_number(~ctx.options().raft.seed, ctx.ports().clock)) {}

void Leases::on_applied(const kv::LeaseChanges& changes) {
  clock_.advance(ctx_.now_ms());
  clock_.apply(changes);
  checkpoints_.on_applied(changes);
  // The holders may have renewed their leases in the other cluster until now.
  const kv::MirrorStatePtr& role = ctx_.applied().mirror;
  if (role == nullptr || std::exchange(role_version_, role->version) == role->version) return;
  writable_ = role->check_writable();
  clock_.restart(/*is_paused=*/!writable_.ok());
  rules_seen_ = 0;
}

void Leases::maybe_begin_leading() {
  if (!ctx_.leads() || led_in_ == ctx_.raft().term()) return;
  led_in_ = ctx_.raft().term();
  clock_.advance(ctx_.now_ms());
  clock_.begin_leading();
  rules_seen_ = 0;
}

void Leases::expire(uint64_t now_ms) {
  maybe_begin_leading();
  clock_.advance(now_ms);
  if (!ctx_.leads() || !ctx_.raft().leader_ready() || ctx_.draining() || !writable_.ok()) return;
  // An expiry must not follow a promotion in the log that the clock does not know yet.
  if (proposer_.may_change_role()) return;
  checkpoints_.propose_due(now_ms);
  expire_orphans();
  while (ends_in_flight_ < kEndsInFlightMax) {
    std::vector<kv::LeaseRef> due =
        clock_.take_due(ctx_.integrity().damage.empty() ? kv::kLeaseEndMax : 1);  // one may fail
    if (due.empty()) return;
    end_leases(std::move(due), now_ms + kEndDeadlineMs);
  }
}

// While auth is not on, other clients may still renew the leases of a deleted user.
void Leases::expire_orphans() {
  const kv::auth::RulesPtr& rules = ctx_.applied().rules;
  if (rules == nullptr || rules->mode() != kv::auth::Mode::kOn) return;
  if (std::exchange(rules_seen_, rules->stamp()) != rules->stamp())
    clock_.expire_orphans(*rules, kOrphanTtlMsMax);
}

void Leases::end_leases(std::vector<kv::LeaseRef> due, uint64_t deadline_ms) {
  ++ends_in_flight_;
  const kv::Command command = kv::LeaseEnd{due};
  proposer_.propose(command, deadline_ms,
                    [this, due = std::move(due), term = led_in_](ProposalOutcome&& outcome) {
                      --ends_in_flight_;
                      on_end_answered(due, term, outcome);
                    });
}

void Leases::on_end_answered(const std::vector<kv::LeaseRef>& due, raft::Term term,
                             const ProposalOutcome& outcome) {
  // The state machine reports commands that were applied. While a command may still be applied, its
  // leases must not be renewed.
  const bool applied =
      outcome.at.index != raft::Index{} && outcome.result.reason != Reason::kStandby;
  if (!applied && outcome.committed == Committed::kNo && term == led_in_)
    clock_.end_not_proposed(due);
  if (has_met_damage(outcome) && term == led_in_) clock_.end_failed(due);
  // A rejected command is retried on the next tick.
  if (outcome.code == Code::kOk) expire(ctx_.now_ms());
}

void Leases::grant(ControlPtr control) {
  Arguments args(control->json);
  const uint64_t wanted = args.number("id").value_or(0);
  const uint64_t ttl_ms = args.number("ttl_ms").value_or(0);
  const bool shared = args.boolean("shared").value_or(false) && control->caller.user != 0;
  Status valid = args.first_error();
  if (valid.ok()) valid = kv::validate_ttl(ttl_ms, kv::kLeaseTtlMsMax);
  if (valid.ok() && wanted > kv::kLeaseIdMax)
    valid = invalid(fmt::format("'id' must be in 1..{}", kv::kLeaseIdMax));
  if (!valid.ok()) return reject(std::move(control), invalid_argument(valid.message()));
  const uint64_t id = wanted != 0 ? wanted : choose_id();
  auto done = [this, id, ttl_ms](ControlPtr call, const ProposalOutcome& outcome) {
    if (outcome.code == Code::kNotLeader) {
      forwarder_.redirect(std::move(call));
    } else if (outcome.code != Code::kOk) {
      reject(std::move(call), outcome.status());
    } else {
      ++ctx_.counters().leases_granted;
      call->finish(
          Code::kOk, {},
          ordered_json{{"id", id}, {"ttl_ms", ttl_ms}, {"revision", outcome.result.revision}}
              .dump());
    }
  };
  proposer_.propose_for(std::move(control), kv::LeaseGrant{id, ttl_ms, shared}, std::move(done));
}

// Returns an id that is very unlikely to be in use. The state machine rejects duplicates.
uint64_t Leases::choose_id() {
  id_seed_ += 0x9e3779b97f4a7c15u;
  uint64_t x = id_seed_;
  x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
  x = (x ^ x >> 27) * 0x94d049bb133111ebu;
  x = (x ^ x >> 31) & kv::kChosenLeaseIdMax;
  return x == 0 ? choose_id() : x;
}

void Leases::revoke(ControlPtr control) {
  const Result<uint64_t> id = required_id(*control);
  // The lease may have a new owner that this leader has not applied yet.
  if (id && !check_owner(*control, *id).ok())
    return confirm_leading(std::move(control), &Leases::serve_revoke);
  serve_revoke(std::move(control));
}

// The state machine checks the owner too. This check keeps other users from delaying the expiry.
void Leases::serve_revoke(ControlPtr control) {
  const Result<uint64_t> id = required_id(*control);
  const std::optional<LeaseClock::Lease> lease = id ? clock_.find(*id) : std::nullopt;
  // The state machine checks a limited number of keys, and a revocation cannot stop halfway.
  if (lease && lease->shared && leader_.restricted_user(*control) != nullptr)
    return check_writable(std::move(control), *id, "", &Leases::begin_revoke);
  begin_revoke(std::move(control));
}

void Leases::begin_revoke(ControlPtr control) {
  const Result<uint64_t> id = required_id(*control);
  const Status status = id ? check_owner(*control, *id) : id.status();
  if (!status.ok()) return reject(std::move(control), status);
  clock_.hold(*id);
  revoke_batch(std::move(control), *id, 0);
}

// Proposes LeaseEnd repeatedly until no key is left.
void Leases::revoke_batch(ControlPtr control, uint64_t id, uint64_t deleted) {
  auto done = [this, id, deleted](ControlPtr call, const ProposalOutcome& outcome) {
    const bool ok = outcome.code == Code::kOk;
    const uint64_t count = deleted + (ok ? outcome.result.ops.front().count : 0);
    const bool more = ok && outcome.result.ops.front().more;
    // By a later term, another leader may have finished, and the id may belong to a new lease.
    if (more && outcome.at.term == ctx_.raft().term())
      return revoke_batch(std::move(call), id, count);
    // Any remaining keys are deleted as for an expired lease.
    clock_.release(id);
    // Once revocation has begun, the leader continues it automatically and may finish first.
    if ((ok && !more) || (deleted != 0 && outcome.code == Code::kNotFound)) {
      ++ctx_.counters().leases_revoked;
      call->finish(Code::kOk, {},
                   ordered_json{{"id", id},
                                {"revoked", true},
                                {"deleted", count},
                                {"revision", outcome.result.revision}}
                       .dump());
    } else if (count != 0) {
      // The next leader continues the revocation. Reporting "no effect" would be wrong. So would
      // forwarding the request, because that leader may find the lease already gone.
      call->finish(
          Code::kIndeterminate,
          fmt::format(
              "lease {} is being revoked: {} of its keys are deleted, and the rest will follow", id,
              count));
    } else if (outcome.code == Code::kNotLeader) {
      forwarder_.redirect(std::move(call));
    } else {
      reject(std::move(call), outcome.status());
    }
  };
  proposer_.propose_for(std::move(control), kv::LeaseEnd{{{id, 0}}}, std::move(done));
}

void Leases::keepalive(ControlPtr control) {
  confirm_leading(std::move(control), &Leases::serve_keepalive);
}

void Leases::list(ControlPtr control) {
  confirm_current(std::move(control), &Leases::serve_list);
}

void Leases::get(ControlPtr control) {
  confirm_current(std::move(control), &Leases::serve_get);
}

void Leases::get_ttl(ControlPtr control) {
  confirm_current(std::move(control), &Leases::serve_ttl);
}

// A fenced store would report leases that its successor has ended.
void Leases::confirm_current(ControlPtr control, Serve serve) {
  const kv::MirrorStatePtr& role = ctx_.applied().mirror;
  if (Status s = role ? role->check_readable() : Status(); !s.ok())
    return reject(std::move(control), s);
  confirm_leading(std::move(control), serve);
}

void Leases::confirm_leading(ControlPtr control, Serve serve) {
  leader_.confirm(std::move(control), [this, serve](ControlPtr call) {
    maybe_begin_leading();
    clock_.advance(ctx_.now_ms());
    checkpoints_.resume();
    (this->*serve)(std::move(call));
  });
}

// Returns true if the caller may use another user's lease only after check_writable().
bool Leases::is_shared_with(const Control& control, uint64_t id) const {
  const kv::auth::UserPtr user = leader_.restricted_user(control);
  const std::optional<LeaseClock::Lease> lease = clock_.find(id);
  return user != nullptr && lease && lease->shared && lease->owner != user->number;
}

// Serves the request if the caller can write all keys of the lease that follow `after`.
void Leases::check_writable(ControlPtr control, uint64_t id, const std::string& after,
                            Serve serve) {
  read_page(std::move(control), id, after, [=, this](ControlPtr call, const kv::LeaseKeys& page) {
    const kv::auth::UserPtr user = leader_.restricted_user(*call);
    for (const std::string& key : page.keys) {
      if (user == nullptr || ctx_.applied().rules->check_key(*user, kv::auth::kWrite, key).ok())
        continue;
      return call->fail(
          {Code::kDenied,
           fmt::format("user '{}' has no write permission for a key of lease {}", user->name, id)});
    }
    if (page.more) return check_writable(std::move(call), id, page.keys.back(), serve);
    confirm_leading(std::move(call), serve);  // the term may have changed meanwhile
  });
}

// Returns DENIED if the lease exists, belongs to another user and is not shared.
Status Leases::check_owner(const Control& control, uint64_t id) const {
  const kv::auth::UserPtr user = leader_.restricted_user(control);
  if (user == nullptr) return Status();
  const std::optional<LeaseClock::Lease> lease = clock_.find(id);
  return lease && !lease->shared ? ctx_.applied().rules->check_lease(*user, id, lease->owner)
                                 : Status();
}

// Returns null if the caller may see every lease. A backup needs their TTLs, and a snapshot
// contains them anyway.
kv::auth::UserPtr Leases::restricted_reader(const Control& control) const {
  const kv::auth::UserPtr user = leader_.restricted_user(control);
  if (user == nullptr) return nullptr;
  return ctx_.applied().rules->check(*user, kv::auth::Need::kBackup, {}).ok() ? nullptr : user;
}

// Removes the keys that the user cannot read. The owner still gets the TTL, which a client that may
// only write needs too. So does any user of a shared lease. Others are refused.
Status Leases::hide_unreadable(const Control& control, const LeaseClock::Lease& lease,
                               kv::LeaseKeys* keys) const {
  const kv::auth::UserPtr user = restricted_reader(control);
  if (user == nullptr || keys->keys.empty()) return Status();
  const size_t hidden = std::erase_if(keys->keys, [&](const std::string& key) {
    return !ctx_.applied().rules->check_key(*user, kv::auth::kRead, key).ok();
  });
  const bool may_hide =
      lease.owner != 0 && !Arguments(control.json).boolean("all_keys").value_or(false);
  if (hidden == 0 || may_hide) return Status();
  return {Code::kDenied, fmt::format("user '{}' has no read permission for a key of lease {}",
                                     user->name, lease.id)};
}

void Leases::serve_keepalive(ControlPtr control) {
  const Result<uint64_t> id =
      leader_.restricted_user(*control) != nullptr ? required_id(*control) : uint64_t{0};
  if (id && is_shared_with(*control, *id))
    return check_writable(std::move(control), *id, "", &Leases::renew);
  renew(std::move(control));
}

void Leases::renew(ControlPtr control) {
  const Result<uint64_t> id = required_id(*control);
  Status status = id ? check_owner(*control, *id) : id.status();
  if (status.ok()) status = writable_;
  if (status.ok() && !clock_.renew(*id)) status = kv::lease_not_found(*id);
  if (!status.ok()) return reject(std::move(control), status);
  ++ctx_.counters().lease_keepalives;
  std::string response = ordered_json{{"id", *id}, {"ttl_ms", clock_.find(*id)->ttl_ms}}.dump();
  const std::optional<kv::LeaseCheckpoint> checkpoint = checkpoints_.for_renewal(*id);
  if (!checkpoint) return control->finish(Code::kOk, {}, std::move(response));
  auto done = [this, response](ControlPtr call, const ProposalOutcome& outcome) {
    if (outcome.code == Code::kOk) return call->finish(Code::kOk, {}, response);
    if (outcome.code == Code::kConflict) return forwarder_.redirect(std::move(call));
    proposer_.fail_or_redirect(std::move(call), outcome);
  };
  proposer_.propose_for(std::move(control), *checkpoint, std::move(done));
}

void Leases::serve_list(ControlPtr control) {
  Arguments args(control->json);
  const uint64_t after = args.number("after").value_or(0);
  const uint64_t limit = args.number("limit").value_or(kListMax);
  const bool wants_all = args.boolean("all").value_or(false);
  if (Status s = args.first_error(); !s.ok()) return reject(std::move(control), s);
  if (limit == 0 || limit > kListMax) {
    return reject(std::move(control),
                  invalid_argument(fmt::format("'limit' must be in 1..{}", kListMax)));
  }
  const kv::auth::UserPtr user = restricted_reader(*control);
  std::vector<LeaseClock::Lease> leases = user != nullptr && !wants_all
                                              ? clock_.list_for(user->number, after, limit + 1)
                                              : clock_.list(after, limit + 1);
  const bool more = leases.size() > limit;
  if (more) leases.pop_back();
  ordered_json out{{"leases", ordered_json::array()}, {"more", more}};
  for (const LeaseClock::Lease& lease : leases) {
    if (user == nullptr || check_owner(*control, lease.id).ok())
      out["leases"].push_back(to_json(lease));
  }
  if (wants_all) out["restricted"] = user != nullptr;
  if (wants_all && more) out["after"] = leases.back().id;
  control->finish(Code::kOk, {}, out.dump());
}

void Leases::serve_get(ControlPtr control) {
  const Result<uint64_t> wanted = required_id(*control);
  const Result<std::string> after = key_argument(*control, "after");
  Status status = wanted ? after.status() : wanted.status();
  const uint64_t id = wanted ? *wanted : 0;
  const std::optional<LeaseClock::Lease> lease = clock_.find(id);
  if (status.ok() && restricted_reader(*control) != nullptr) status = check_owner(*control, id);
  if (status.ok() && (!lease || lease->ends)) status = kv::lease_not_found(id);
  if (!status.ok()) return reject(std::move(control), status);
  read_keys(std::move(control), *lease, *after);
}

void Leases::read_page(ControlPtr control, uint64_t id, const std::string& after,
                       std::function<void(ControlPtr, const kv::LeaseKeys&)> done) {
  const uint64_t number =
      held_.hold(std::move(control), {Code::kTimeout, "timed out reading the keys of the lease"});
  ctx_.ports().state->read_lease_keys(
      id, after, kKeysMax, [this, number, done = std::move(done)](Result<kv::LeaseKeys> keys) {
        ctx_.ports().executor->post([this, number, done, keys = std::move(keys)] {
          ControlPtr call = held_.take(number);
          if (!call) return;
          if (!keys) return call->finish(keys.status().code(), keys.status().message());
          // The rules may have changed while the keys were read.
          if (Status s = leader_.check(*call); !s.ok()) return call->fail(s);
          done(std::move(call), *keys);
        });
      });
}

void Leases::read_keys(ControlPtr control, const LeaseClock::Lease& lease,
                       const std::string& after) {
  read_page(std::move(control), lease.id, after,
            [this, lease](ControlPtr call, const kv::LeaseKeys& keys) {
              send_keys(std::move(call), lease, keys);
            });
}

void Leases::send_keys(ControlPtr control, const LeaseClock::Lease& lease, kv::LeaseKeys keys) {
  const std::string last = keys.more ? keys.keys.back() : "";
  // The lease may have changed while the keys were read.
  Status allowed;
  if (restricted_reader(*control) != nullptr) allowed = check_owner(*control, lease.id);
  if (allowed.ok()) allowed = hide_unreadable(*control, lease, &keys);
  if (!allowed.ok()) return control->fail(allowed);
  // A client continues after the last key that it got, so only the last page may be empty.
  if (keys.more && keys.keys.empty()) return read_keys(std::move(control), lease, last);
  ordered_json out = to_json(lease);
  out["keys"] = ordered_json::array();
  for (const std::string& key : keys.keys) out["keys"].push_back(key_json(key));
  out["more_keys"] = keys.more;
  control->finish(Code::kOk, {}, out.dump());
}

void Leases::serve_ttl(ControlPtr control) {
  const Result<std::string> key = key_argument(*control, "key");
  if (!key) return control->fail(key.status());
  if (key->empty()) return control->fail(invalid_argument("'key' is required"));
  if (const kv::auth::UserPtr user = leader_.restricted_user(*control)) {
    const Status allowed = ctx_.applied().rules->check_key(*user, kv::auth::kRead, *key);
    if (!allowed.ok()) return control->fail(allowed);
  }
  const uint64_t number =
      held_.hold(std::move(control), {Code::kTimeout, "timed out reading the key"});
  ctx_.ports().state->read_key_ttl(*key, [this, number](Result<kv::KeyTtl> found) {
    ctx_.ports().executor->post([this, number, found = std::move(found)] {
      ControlPtr call = held_.take(number);
      if (!call) return;
      if (!found) return call->fail(found.status());
      send_ttl(std::move(call), *found);
    });
  });
}

void Leases::send_ttl(ControlPtr control, const kv::KeyTtl& found) {
  if (found.mod_revision == 0) return control->finish(Code::kNotFound, "the key does not exist");
  ordered_json out{{"mod_revision", found.mod_revision}};
  if (found.ttl_ms != 0) {
    const std::optional<LeaseClock::Lease> lease = clock_.find(found.lease);
    if (!lease) return control->finish(Code::kBusy, "the key has just changed: ask again");
    out["ttl_ms"] = found.ttl_ms;
    out["remaining_ms"] = lease->remaining_ms;
  }
  control->finish(Code::kOk, {}, out.dump());
}

// Fails a lease request and counts the reason.
void Leases::reject(ControlPtr control, const Status& why) {
  LeaseRefusals& refusals = ctx_.counters().lease_refusals;
  if (why.reason() == Reason::kLeaseNotFound) ++refusals.not_found;
  if (why.reason() == Reason::kLeaseExists) ++refusals.exists;
  if (why.reason() == Reason::kInvalidArgument) ++refusals.invalid;
  if (why.reason() == Reason::kTooManyLeases) ++refusals.too_many;
  control->fail(why);
}

}  // namespace kvstore::node
