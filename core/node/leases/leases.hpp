// Lease expiry, which the leader's clock decides, and the verbs lease.*.
//
// A keep-alive is acknowledged after a read round. The round proves that this node was still the
// leader after the request arrived. Any later leader therefore restarts the full TTL after that
// point, and any LeaseEnd proposed earlier has been applied. LeaseCheckpoints adds a log entry
// for long TTLs.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "node/context.hpp"
#include "node/leases/lease_checkpoints.hpp"
#include "node/leases/lease_clock.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/held_calls.hpp"
#include "node/requests/leader_check.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class Leases {
 public:
  Leases(Context& ctx, Proposer& proposer, LeaderCheck& leader, Forwarder& forwarder,
         HeldCalls& held);

  // The verbs lease.* and ttl.get. Call them through LeaderCheck::admit().
  void grant(ControlPtr control);
  void revoke(ControlPtr control);
  void keepalive(ControlPtr control);
  void list(ControlPtr control);
  void get(ControlPtr control);
  void get_ttl(ControlPtr control);

  void on_applied(const kv::LeaseChanges& changes);
  // Restarts the lease clock once per term in which this node is the leader.
  void maybe_begin_leading();
  // Proposes to end the expired leases. Call on each tick and after each apply, so that the next
  // batch of a lease with many keys does not wait for a tick.
  void expire(uint64_t now_ms);
  const LeaseClock& clock() const { return clock_; }

 private:
  void expire_orphans();
  void end_leases(std::vector<kv::LeaseRef> due, uint64_t deadline_ms);
  void on_end_answered(const std::vector<kv::LeaseRef>& due, raft::Term term,
                       const ProposalOutcome& outcome);
  uint64_t choose_id();
  void revoke_batch(ControlPtr control, uint64_t id, uint64_t deleted);
  using Serve = void (Leases::*)(ControlPtr);
  void confirm_current(ControlPtr control, Serve serve);
  void confirm_leading(ControlPtr control, Serve serve);
  bool is_shared_with(const Control& control, uint64_t id) const;
  void check_writable(ControlPtr control, uint64_t id, const std::string& after, Serve serve);
  Status check_owner(const Control& control, uint64_t id) const;
  kv::auth::UserPtr restricted_reader(const Control& control) const;
  Status hide_unreadable(const Control& control, const LeaseClock::Lease& lease,
                         kv::LeaseKeys* keys) const;
  void serve_revoke(ControlPtr control);
  void begin_revoke(ControlPtr control);
  void serve_keepalive(ControlPtr control);
  void renew(ControlPtr control);
  void serve_list(ControlPtr control);
  void serve_get(ControlPtr control);
  void read_page(ControlPtr control, uint64_t id, const std::string& after,
                 std::function<void(ControlPtr, const kv::LeaseKeys&)> done);
  void read_keys(ControlPtr control, const LeaseClock::Lease& lease, const std::string& after);
  void send_keys(ControlPtr control, const LeaseClock::Lease& lease, kv::LeaseKeys keys);
  void serve_ttl(ControlPtr control);
  void send_ttl(ControlPtr control, const kv::KeyTtl& found);
  void reject(ControlPtr control, const Status& why);

  Context& ctx_;
  Proposer& proposer_;
  LeaderCheck& leader_;
  Forwarder& forwarder_;
  HeldCalls& held_;

  LeaseClock clock_;
  LeaseCheckpoints checkpoints_{ctx_, proposer_, clock_};
  raft::Term led_in_;        // the term in which clock_ started
  uint64_t rules_seen_ = 0;  // the revision of the rules at the last expire_orphans() in this term
  uint64_t ends_in_flight_ = 0;
  uint64_t id_seed_;
  uint64_t role_version_ = 0;  // kv::MirrorState::version
  Status writable_;            // the refusal of a standby
};

}  // namespace kvstore::node
