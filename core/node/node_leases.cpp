// Lease expiry, which the leader's clock decides, and the verbs lease.*.
//
// A keep-alive is acknowledged after a read round. The round proves that this node was still the
// leader after the request arrived. Any later leader therefore restarts the full TTL after that
// point, and any LeaseEnd proposed earlier has been applied.
#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "node/json_bytes.hpp"
#include "node/json_fields.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

using nlohmann::ordered_json;

constexpr uint64_t kEndDeadlineMs = 60'000;
// Limit on LeaseEnd commands in flight. Each covers up to kLeaseEndMax leases and kLeaseEndKeysMax
// keys. Two are enough to keep the apply thread busy, and a write waits for at most two.
constexpr uint64_t kEndsInFlightMax = 2;
constexpr uint64_t kListMax = 1'000;
constexpr uint64_t kKeysMax = 1'000;

// Returns the lease id argument.
Result<uint64_t> required_id(const Control& control) {
  JsonFields args(control.json);
  const uint64_t id = args.number("id", 0);
  if (!args.error().empty()) return invalid_argument(args.error());
  if (id == 0 || id > kv::kLeaseIdMax)
    return invalid_argument(fmt::format("'id' must be in 1..{}", kv::kLeaseIdMax));
  return id;
}

ordered_json to_json(const LeaseClock::Lease& lease) {
  return {{"id", lease.id}, {"ttl_ms", lease.ttl_ms}, {"remaining_ms", lease.remaining_ms}};
}

}  // namespace

void Node::apply_leases(const kv::LeaseChanges& changes) {
  lease_clock_.advance(ports_.clock->now_ms());
  lease_clock_.apply(changes);
}

// Restarts the lease clock once per term in which this node is the leader.
void Node::maybe_begin_leases() {
  if (!leads() || leases_led_in_ == raft_->term()) return;
  leases_led_in_ = raft_->term();
  lease_clock_.advance(ports_.clock->now_ms());
  lease_clock_.begin_leading();
}

// Runs on each tick and after each apply, so that the next batch of a lease with many keys does not
// wait for a tick.
void Node::maybe_end_leases(uint64_t now_ms) {
  maybe_begin_leases();
  lease_clock_.advance(now_ms);
  if (!leads() || !raft_->leader_ready() || draining_) return;
  while (lease_ends_in_flight_ < kEndsInFlightMax) {
    std::vector<kv::LeaseRef> due = lease_clock_.take_due(kv::kLeaseEndMax);
    if (due.empty()) return;
    end_leases(std::move(due), now_ms + kEndDeadlineMs);
  }
}

void Node::end_leases(std::vector<kv::LeaseRef> due, uint64_t deadline_ms) {
  ++lease_ends_in_flight_;
  const kv::Command command = kv::LeaseEnd{due};
  propose_internal(command, deadline_ms,
                   [this, due = std::move(due), term = leases_led_in_](ProposalOutcome&& outcome) {
                     --lease_ends_in_flight_;
                     on_end_answered(due, term, outcome);
                   });
}

void Node::on_end_answered(const std::vector<kv::LeaseRef>& due, raft::Term term,
                           const ProposalOutcome& outcome) {
  // The state machine reports commands that were applied. While a command may still be applied, its
  // leases must not be renewed.
  const bool applied = outcome.at.index != raft::Index{};
  if (!applied && outcome.committed == Committed::kNo && term == leases_led_in_)
    lease_clock_.end_not_proposed(due);
  // A rejected command is retried on the next tick.
  if (outcome.code == Code::kOk) maybe_end_leases(ports_.clock->now_ms());
}

// `done` runs on the executor.
void Node::propose_internal(const kv::Command& command, uint64_t deadline_ms,
                            std::function<void(ProposalOutcome&&)> done) {
  auto proposal = std::make_unique<Proposal>();
  proposal->command = kv::encode_command(command);
  proposal->deadline_ms = deadline_ms;
  proposal->may_forward = false;
  proposal->done = Completion<ProposalOutcome>([executor = ports_.executor,
                                                done = std::move(done)](ProposalOutcome&& outcome) {
    // The completion runs on the apply thread.
    executor->post([done, outcome = std::move(outcome)]() mutable { done(std::move(outcome)); });
  });
  std::vector<ProposalPtr> one;
  one.push_back(std::move(proposal));
  propose_local(std::move(one));
}

// ---- requests that wait for a read round or an entry; a shutdown fails the remaining ones

uint64_t Node::hold_call(ControlPtr control, Status late) {
  held_calls_.emplace(++last_held_call_, HeldCall{std::move(control), std::move(late)});
  return last_held_call_;
}

ControlPtr Node::take_call(uint64_t number) {
  auto it = held_calls_.find(number);
  if (it == held_calls_.end()) return nullptr;
  ControlPtr control = std::move(it->second.control);
  held_calls_.erase(it);
  return control;
}

void Node::expire_held_calls(uint64_t now_ms) {
  for (auto it = held_calls_.begin(); it != held_calls_.end();) {
    if (it->second.late || it->second.control->deadline_ms > now_ms) {
      ++it;
      continue;
    }
    HeldCall call = std::move(it->second);
    it = held_calls_.erase(it);
    call.control->finish(call.late.code(), call.late.message());
  }
}

void Node::fail_held_calls(Code code, const std::string& message) {
  for (auto& [number, call] : std::exchange(held_calls_, {})) call.control->finish(code, message);
}

// Calls `serve` once this node has confirmed that it was the leader after the request arrived, and
// has applied everything committed before that.
void Node::confirm_leading(ControlPtr control, void (Node::*serve)(ControlPtr)) {
  auto read = std::make_unique<Read>();
  read->deadline_ms = control->deadline_ms;
  const uint64_t number = hold_call(std::move(control));
  read->done = Completion<ReadOutcome>([this, number, serve](ReadOutcome&& outcome) {
    ports_.executor->post([this, number, serve, outcome] {
      ControlPtr call = take_call(number);
      if (!call) return;
      if (outcome.code != Code::kOk) {
        call->finish(outcome.code, outcome.message);
      } else if (!leads()) {
        redirect_to_leader(std::move(call));
      } else {
        maybe_begin_leases();
        lease_clock_.advance(ports_.clock->now_ms());
        (this->*serve)(std::move(call));
      }
    });
  });
  reads_.add(std::move(read), applied_.revision);
}

// Redirects a request that had no effect because this node lost or is transferring leadership.
void Node::redirect_to_leader(ControlPtr call) {
  if (call->may_forward)
    forwards_.wait_for_leader(std::move(call));
  else
    call->finish(Code::kNotLeader, "this node is not the leader");
}

// Fails a lease request and counts the reason.
void Node::refuse_lease_call(ControlPtr control, const Status& why) {
  LeaseRefusals& refusals = counters_.lease_refusals;
  if (why.reason() == Reason::kLeaseNotFound) ++refusals.not_found;
  if (why.reason() == Reason::kLeaseExists) ++refusals.exists;
  if (why.reason() == Reason::kInvalidArgument) ++refusals.invalid;
  if (why.reason() == Reason::kTooManyLeases) ++refusals.too_many;
  control->fail(why);
}

void Node::execute_lease(ControlPtr control) {
  if (control->verb == "lease.grant") {
    control_lease_grant(std::move(control));
  } else if (control->verb == "lease.revoke") {
    control_lease_revoke(std::move(control));
  } else if (control->verb == "lease.list") {
    confirm_leading(std::move(control), &Node::control_lease_list);
  } else if (control->verb == "lease.get") {
    confirm_leading(std::move(control), &Node::control_lease_get);
  } else if (control->verb != "lease.keepalive") {
    control->finish(Code::kUnsupported, "unknown verb '" + control->verb + "'");
  } else {
    confirm_leading(std::move(control), &Node::control_lease_keepalive);
  }
}

// Returns an id that is very unlikely to be in use. The state machine rejects duplicates.
uint64_t Node::choose_lease_id() {
  lease_seed_ += 0x9e3779b97f4a7c15u;
  uint64_t x = lease_seed_;
  x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
  x = (x ^ x >> 27) * 0x94d049bb133111ebu;
  x = (x ^ x >> 31) & kv::kLeaseIdMax;
  return x == 0 ? choose_lease_id() : x;
}

void Node::control_lease_grant(ControlPtr control) {
  JsonFields args(control->json);
  const uint64_t wanted = args.number("id", 0);
  const uint64_t ttl_ms = args.number("ttl_ms", 0);
  Status valid = args.error().empty() ? kv::validate_ttl(ttl_ms) : invalid_argument(args.error());
  if (valid && wanted > kv::kLeaseIdMax)
    valid = invalid_argument(fmt::format("'id' must be in 1..{}", kv::kLeaseIdMax));
  if (!valid) return refuse_lease_call(std::move(control), invalid_argument(valid.message()));
  const uint64_t id = wanted != 0 ? wanted : choose_lease_id();
  const uint64_t deadline_ms = control->deadline_ms;
  const uint64_t number = hold_call(std::move(control));
  propose_internal(
      kv::LeaseGrant{id, ttl_ms}, deadline_ms,
      [this, number, id, ttl_ms](ProposalOutcome&& outcome) {
        ControlPtr call = take_call(number);
        if (!call) return;
        if (outcome.code == Code::kNotLeader) {
          redirect_to_leader(std::move(call));
        } else if (outcome.code != Code::kOk) {
          refuse_lease_call(std::move(call), outcome.status());
        } else {
          ++counters_.leases_granted;
          call->finish(Code::kOk, {}, ordered_json{{"id", id}, {"ttl_ms", ttl_ms}}.dump());
        }
      });
}

void Node::control_lease_revoke(ControlPtr control) {
  const Result<uint64_t> id = required_id(*control);
  if (!id) return refuse_lease_call(std::move(control), id.status());
  lease_clock_.hold(*id);
  revoke_lease(hold_call(std::move(control)), *id, 0);
}

// Proposes LeaseEnd repeatedly until no key is left.
void Node::revoke_lease(uint64_t number, uint64_t id, uint64_t deleted) {
  const uint64_t deadline_ms = held_calls_.at(number).control->deadline_ms;
  auto done = [this, number, id, deleted](ProposalOutcome&& outcome) {
    const bool waits = held_calls_.count(number) != 0;
    const bool ok = outcome.code == Code::kOk;
    const uint64_t count = deleted + (ok ? outcome.result.ops.front().count : 0);
    if (waits && ok && outcome.result.ops.front().more) return revoke_lease(number, id, count);
    // Any remaining keys are deleted as for an expired lease.
    lease_clock_.release(id);
    ControlPtr call = take_call(number);
    if (!call) return;
    // Once revocation has begun, the leader continues it automatically and may finish first.
    if (ok || (deleted != 0 && outcome.code == Code::kNotFound)) {
      ++counters_.leases_revoked;
      call->finish(Code::kOk, {},
                   ordered_json{{"id", id}, {"revoked", true}, {"deleted", count}}.dump());
    } else if (deleted != 0) {
      // The next leader continues the revocation. Reporting "no effect" would be wrong. So would
      // forwarding the request, because that leader may find the lease already gone.
      call->finish(
          Code::kIndeterminate,
          fmt::format(
              "lease {} is being revoked: {} of its keys are deleted, and the rest will follow", id,
              deleted));
    } else if (outcome.code == Code::kNotLeader) {
      redirect_to_leader(std::move(call));
    } else {
      refuse_lease_call(std::move(call), outcome.status());
    }
  };
  propose_internal(kv::LeaseEnd{{{id, 0}}}, deadline_ms, std::move(done));
}

void Node::control_lease_keepalive(ControlPtr control) {
  const Result<uint64_t> id = required_id(*control);
  Status status = id.status();
  if (status && !lease_clock_.renew(*id)) status = kv::lease_not_found(*id);
  if (!status) return refuse_lease_call(std::move(control), status);
  ++counters_.lease_keepalives;
  control->finish(Code::kOk, {},
                  ordered_json{{"id", *id}, {"ttl_ms", lease_clock_.find(*id)->ttl_ms}}.dump());
}

void Node::control_lease_list(ControlPtr control) {
  JsonFields args(control->json);
  const uint64_t after = args.number("after", 0);
  const uint64_t limit = args.number("limit", kListMax);
  if (!args.error().empty() || limit == 0 || limit > kListMax) {
    return refuse_lease_call(
        std::move(control),
        invalid_argument(!args.error().empty()
                             ? args.error()
                             : fmt::format("'limit' must be in 1..{}", kListMax)));
  }
  std::vector<LeaseClock::Lease> leases = lease_clock_.list(after, limit + 1);
  const bool more = leases.size() > limit;
  if (more) leases.pop_back();
  ordered_json out{{"leases", ordered_json::array()}, {"more", more}};
  for (const LeaseClock::Lease& lease : leases) out["leases"].push_back(to_json(lease));
  control->finish(Code::kOk, {}, out.dump());
}

void Node::control_lease_get(ControlPtr control) {
  const Result<uint64_t> wanted = required_id(*control);
  Status status = wanted.status();
  const uint64_t id = wanted ? *wanted : 0;
  const std::optional<LeaseClock::Lease> lease = lease_clock_.find(id);
  if (status && (!lease || lease->ends)) status = kv::lease_not_found(id);
  if (!status) return refuse_lease_call(std::move(control), status);
  const uint64_t number =
      hold_call(std::move(control), {Code::kTimeout, "timed out reading the keys of the lease"});
  ports_.state->read_lease_keys(id, kKeysMax, [this, number, lease](Result<kv::LeaseKeys> keys) {
    ports_.executor->post([this, number, lease, keys = std::move(keys)] {
      ControlPtr call = take_call(number);
      if (!call) return;
      if (!keys) {
        call->finish(keys.status().code(), keys.status().message());
        return;
      }
      ordered_json out = to_json(*lease);
      out["keys"] = ordered_json::array();
      for (const std::string& key : keys->keys) out["keys"].push_back(key_json(key));
      out["more_keys"] = keys->more;
      call->finish(Code::kOk, {}, out.dump());
    });
  });
}

}  // namespace kvstore::node
