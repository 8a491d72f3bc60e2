// Decides whether this node is ready, and explains why it is not.
#pragma once

#include <cstdint>
#include <string>

#include "node/context.hpp"
#include "node/members/peer_directory.hpp"
#include "node/reads/reads.hpp"
#include "node/requests/disk_reserve.hpp"
#include "node/status/apply_delay.hpp"

namespace kvstore::node {

class Health {
 public:
  Health(const Context& ctx, const PeerDirectory& peers, const DiskReserve& reserve,
         const Reads& reads)
      : ctx_(ctx), peers_(peers), reserve_(reserve), reads_(reads) {}

  // The verb health.
  void check(ControlPtr control) const;

  MissingLeader missing_leader() const;
  // Returns a problem if the leader's messages arrive, but this node cannot send it any.
  std::string one_way_link() const;
  // Describes the active alarms, or returns "".
  std::string alarms() const;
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
  const DiskReserve& reserve_;
  const Reads& reads_;

  ApplyDelay apply_delay_;
  uint64_t reached_leader_ms_ = 0;  // the last tick with a connection to a leader
  std::string no_leader_;           // the reason at the last tick, and when it last changed
  uint64_t no_leader_since_ms_ = 0;
  bool no_leader_logged_ = false;
};

}  // namespace kvstore::node
