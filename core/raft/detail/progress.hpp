// The leader's replication state for one peer (nextIndex and matchIndex in Figure 2).
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "raft/raft_node.hpp"
#include "raft/types.hpp"

namespace kvstore::raft {

// Appends in flight to one peer, oldest first.
class Inflight {
 public:
  void add(Index last, uint64_t bytes);
  // Removes the appends that end at or before `match`.  Returns true if there were any.
  bool free_to(Index match);
  void clear();

  bool empty() const { return appends_.empty(); }
  Index last() const { return appends_.back().last; }  // requires !empty()
  size_t count() const { return appends_.size(); }
  uint64_t bytes() const { return bytes_; }

 private:
  struct Append {
    Index last;
    uint64_t bytes;
  };
  std::deque<Append> appends_;
  uint64_t bytes_ = 0;
};

// States:
// - Probe: the match point is unknown, so one append is sent at a time.
// - Replicate: appends are pipelined optimistically within the window.
// - Snapshot: no appends are sent until the snapshot has arrived.
struct Progress {
  using State = PeerStatus::State;

  NodeId id;
  bool voter = false;
  State state = State::kProbe;
  Index match;               // durable on the peer; never decreases within a term
  uint64_t match_round = 0;  // the read round in which match last grew
  Index held;                // committed and acknowledged in earlier terms, see Holding
  Index next;                // the first entry that the next append carries; above match

  bool paused = false;        // probe: wait for a reply, or for a heartbeat interval
  uint32_t silent_ticks = 0;  // since the peer's last reply
  bool space_low = false, is_bystander = false;
  bool reverted = false;
  uint32_t wait_ticks = 0;  // since the last append or acknowledgement, while a reply is due
  Inflight inflight;

  Index commit_sent;        // the commit index last sent to the peer
  uint64_t round_sent = 0;  // the latest read round sent
  uint64_t round_acked = 0;
  bool is_spare = false;  // a quorum had confirmed round_acked before this peer did
  // From the peer's latest reply.
  uint64_t promise_ms = 0;
  uint64_t token = 0;
  // token_pending is the token at the start of fresh_round_.  Once a quorum confirms that round,
  // heartbeats carry it as token_confirmed, together with commit_confirmed.
  uint64_t token_pending = 0;
  uint64_t token_confirmed = 0;
  Index commit_confirmed;
  uint64_t heartbeat_round = 0;  // the round and match index at the last heartbeat
  Index heartbeat_match;

  bool load_pending = false;  // a LoadRequest for load_first is outstanding
  Index load_first;
  uint32_t snapshot_backoff_ticks = 0;

  // A learner's catch-up round (§4.2.1): it began when the log ended at catch_up_target.
  bool caught_up = false;
  Index catch_up_target;
  uint32_t catch_up_ticks = 0;

  // Index of the entry that removed the peer.  Replication continues until the peer learns that it
  // is committed.
  std::optional<Index> removed_at;
  uint32_t leaving_ticks = 0;  // since the removal was committed

  Progress(NodeId peer, Index next_index) : id(peer), next(next_index) {}

  void become_probe();
  void become_replicate();
  void become_snapshot();
  void pause();
  // Lets the next probe repeat the last one.
  void resume();
};

}  // namespace kvstore::raft
