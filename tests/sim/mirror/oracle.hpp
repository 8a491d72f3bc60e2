// Checks two clusters that mirror each other.  README.md lists the rules.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>

#include "sim/checker.hpp"

namespace kvstore::sim::mirror {

inline constexpr uint64_t kTtlMs = 1'200;  // of all leases and keys

// The known state of one cluster.
struct Facts {
  uint64_t applied = 0;  // the highest index that a node has applied
  bool is_primary = true;
  std::map<uint64_t, size_t> keys;                    // digests by revision
  std::map<std::array<uint64_t, 3>, size_t> records;  // digests by the head of the feed
  uint64_t promoted_us = 0;                           // when its last promotion was first sent
  // The run fills these with the times at which it sent requests.
  std::map<uint64_t, uint64_t> promotions_us;  // by the version that they name
  std::map<uint64_t, uint64_t> renewals_us;    // by lease; only acknowledged ones
};

class Oracle final : public Invariant {
 public:
  Oracle(Facts* own, const Facts* peer) : own_(*own), peer_(*peer) {}

  const char* name() const override { return "a standby equals its source"; }
  void on_applied(Checker& checker, SimNode& node, const raft::Entry& entry,
                  const kv::CommandResult& result) override;
  void on_state(Checker& checker, SimNode& node) override;

 private:
  void note_step(Checker& checker, const kv::MirrorCommand& command);
  void check_expiry(Checker& checker, const kv::LeaseEnd& end);

  Facts& own_;
  const Facts& peer_;
};

}  // namespace kvstore::sim::mirror
