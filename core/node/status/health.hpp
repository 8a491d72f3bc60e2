// Decides whether this node is ready, and explains why it is not.
#pragma once

#include <cstdint>
#include <string>

#include "node/context.hpp"
#include "node/keyspaces/local_replicas.hpp"
#include "node/members/foreign_claim.hpp"
#include "node/members/formation.hpp"
#include "node/members/peer_directory.hpp"
#include "node/reads/reads.hpp"
#include "node/requests/disk_reserve.hpp"
#include "node/status/apply_delay.hpp"

namespace kvstore::node {

class Health {
 public:
  Health(const Context& ctx, const PeerDirectory& peers, const Formation& formation,
         const ForeignClaim& claim, const DiskReserve& reserve, const LocalReplicas& replicas,
         const Reads& reads)
      : ctx_(ctx),
        peers_(peers),
        formation_(formation),
        claim_(claim),
        reserve_(reserve),
        replicas_(replicas),
        reads_(reads) {}

  // The verb health.
  void check(ControlPtr control) const;

  struct MissingLeader {
    std::string check;  // name of the failing health check
    std::string why;    // includes the remedy; empty if there is a leader
  };
  MissingLeader missing_leader() const;
  // `no_leader` is missing_leader().why. It is logged if it persists.
  void tick(uint64_t now_ms, const std::string& no_leader);

  // Logs how `next` differs from the applied alarms.
  void log_alarms(const kv::Alarms& next) const;

 private:
  MissingLeader missing_members() const;
  std::string slow_disk() const;
  std::string missing_quorum() const;
  void log_missing_leader(const std::string& why, uint64_t now_ms);

  const Context& ctx_;
  const PeerDirectory& peers_;
  const Formation& formation_;
  const ForeignClaim& claim_;
  const DiskReserve& reserve_;
  const LocalReplicas& replicas_;
  const Reads& reads_;

  ApplyDelay apply_delay_;
  std::string no_leader_;  // the reason at the last tick, and when it last changed
  uint64_t no_leader_since_ms_ = 0;
  bool no_leader_logged_ = false;
};

}  // namespace kvstore::node
