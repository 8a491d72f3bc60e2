// Linearizable, lease and stale reads: decides when the local state may serve each of them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "node/context.hpp"
#include "node/reads/freshness.hpp"
#include "node/reads/leadership_clock.hpp"
#include "node/reads/read_table.hpp"

namespace kvstore::node {

class Reads {
 public:
  explicit Reads(Context& ctx);

  void add(ReadPtr read);
  // Requests one read index for all reads added since the last call.
  void request_index();
  void on_index(const raft::ReadResult& result) {
    if (result.code != Code::kOk) ++ctx_.counters().failed_read_indexes;
    table_.on_result(result, ctx_.raft().term());
  }
  void on_applied();
  // `no_leader` explains why there is no leader, and is empty if there is one.
  void tick(uint64_t now_ms, const std::string& no_leader) {
    table_.tick(now_ms, ctx_.options().read_retry_ms, no_leader);
  }
  void fail_all(Code code, const std::string& message) { table_.fail_all(code, message.c_str()); }

  // Exchange the tokens that bound a follower's staleness. See Freshness.
  void on_sending(raft::Message* message) const;
  void on_received(const raft::Message& message);
  // The same on a host-only node, through the polls of HostFeeder.  Returns the next token.
  uint64_t on_poll(const Control& poll);

  // Tells other threads which reads they may serve. Must run before this turn's messages are sent:
  // a peer that learns a commit index, or is told to campaign, may act on it immediately.
  void publish_local_reads();
  // Tells other threads that the state cannot be trusted.
  void stop_local_reads();
  uint64_t lease_until_ms() const { return lease_.until_ms(); }
  // The age that stale reads are checked against.  While it is unknown, the time since the start.
  uint64_t state_age_ms() const;
  // Returns true if this node leads, or has applied all that was committed when it started.
  bool has_caught_up() const;

 private:
  void add_stale(ReadPtr read);
  bool lease_holds(uint64_t now_ms) const { return now_ms < lease_.until_ms(); }
  std::optional<uint64_t> staleness_ms(uint64_t now_ms) const;

  Context& ctx_;

  ReadTable table_;
  uint64_t last_token_;  // of read index requests
  LeadershipClock lease_;
  Freshness freshness_;
  std::optional<raft::Index> first_commit_;  // of the first append from a leader
};

}  // namespace kvstore::node
