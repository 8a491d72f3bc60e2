// Linearizable reads without a log entry: ReadIndex (§6.4), batched in rounds.
#include <algorithm>
#include <utility>

#include "raft/detail/impl.hpp"

namespace kvstore::raft {

void RaftNode::Impl::handle(ReadIndexRequest& event) {
  if (role_ == Role::kLeader) return enqueue_read({kNoNode, event.token, commit_});
  if (!leader_) {
    out_->reads.push_back({event.token, Code::kNotLeader, {}});
    return;
  }
  if (forwarded_reads_.size() >= kPendingReadsMax) {
    out_->reads.push_back({event.token, Code::kBusy, {}});
    return;
  }
  forwarded_reads_.push_back(
      {event.token, ticks_ + uint64_t{kForwardedReadTimeouts} * options_.election_ticks});
  Message request = make(MessageType::kReadIndex, leader_);
  request.token = event.token;
  send(std::move(request));
}

void RaftNode::Impl::enqueue_read(const PendingRead& read) {
  if (reads_.count >= kPendingReadsMax) return complete_read(read, Code::kBusy, {});
  ++reads_.count;
  reads_.waiting.push_back(read);
}

// Reads that arrive during a round share the next one, because a reply sent before a read arrived
// cannot confirm it.  Reads also wait for this term's no-op to commit, because the commit index may
// be stale until then.
void RaftNode::Impl::start_read_round() {
  if (reads_.waiting.empty() || !is_ready()) return;
  ++read_round_;
  for (PendingRead& read : reads_.waiting) {
    if (read.index < term_start_) read.index = commit_;
  }
  reads_.batches.push_back({read_round_, std::move(reads_.waiting)});
  reads_.waiting.clear();
}

void RaftNode::Impl::run_reads() {
  confirm_reads();
  while (!reads_.waiting.empty() && reads_.batches.empty() && is_ready()) {
    start_read_round();
    for (Progress& peer : peers_) {
      // A peer that reads needs the commit index, which the heartbeat carries.
      const auto is_own = [&](const PendingRead& read) { return read.from == peer.id; };
      if (!peer.is_spare || std::ranges::any_of(reads_.batches.back().reads, is_own))
        send_heartbeat(peer);
    }
    confirm_reads();  // a quorum of one confirms immediately
  }
}

// One of the peers that were fastest may have failed.
void RaftNode::Impl::ask_spare_peers() {
  for (Progress& peer : peers_) {
    const bool was_spare = std::exchange(peer.is_spare, false);
    if (was_spare && !reads_.batches.empty() && peer.heartbeat_round < read_round_)
      send_heartbeat(peer);
  }
}

void RaftNode::Impl::confirm_reads() {
  if (reads_.batches.empty()) return;
  const uint64_t round = confirmed_round();
  while (!reads_.batches.empty() && reads_.batches.front().round <= round) {
    const ReadQueue::Batch batch = std::move(reads_.batches.front());
    reads_.batches.pop_front();
    reads_.count -= batch.reads.size();
    for (const PendingRead& read : batch.reads) complete_read(read, Code::kOk, read.index);
  }
}

uint64_t RaftNode::Impl::confirmed_round() {
  return quorum_value(read_round_, [](const Progress& peer) { return peer.round_acked; });
}

// Lets a follower bound its staleness using only its own clock.  This node was still the leader
// when a confirmed round began, and that was after it received the follower's token.
void RaftNode::Impl::note_freshness() {
  if (!is_ready()) return;
  if (fresh_round_ != 0) {
    if (confirmed_round() < fresh_round_) return;
    for (Progress& peer : peers_) {
      peer.token_confirmed = peer.token_pending;
      peer.commit_confirmed = fresh_commit_;
    }
  }
  fresh_round_ = read_round_;
  fresh_commit_ = commit_;
  for (Progress& peer : peers_) peer.token_pending = peer.token;
}

void RaftNode::Impl::complete_read(const PendingRead& read, Code code, Index index) {
  if (!read.from) {
    out_->reads.push_back({read.token, code, index});
    return;
  }
  Message reply = make(MessageType::kReadIndexReply, read.from);
  reply.token = read.token;
  reply.reject = code != Code::kOk;
  reply.commit = index;
  send(std::move(reply));
}

// Followers' requests need no reply: they fail when the follower learns of the new leader.
void RaftNode::Impl::fail_reads() {
  auto fail = [this](const PendingRead& read) {
    if (!read.from) out_->reads.push_back({read.token, Code::kNotLeader, {}});
  };
  for (const ReadQueue::Batch& batch : reads_.batches)
    std::for_each(batch.reads.begin(), batch.reads.end(), fail);
  std::for_each(reads_.waiting.begin(), reads_.waiting.end(), fail);
  reads_ = ReadQueue();
}

void RaftNode::Impl::handle_read_index(const Message& message) {
  const PendingRead read{message.from, message.token, commit_};
  if (role_ != Role::kLeader) return complete_read(read, Code::kNotLeader, {});
  enqueue_read(read);
}

void RaftNode::Impl::handle_read_index_reply(const Message& message) {
  auto forwarded = std::find_if(forwarded_reads_.begin(), forwarded_reads_.end(),
                                [&](const ForwardedRead& q) { return q.token == message.token; });
  if (forwarded == forwarded_reads_.end()) return;  // already completed
  forwarded_reads_.erase(forwarded);
  const Code code = message.reject ? Code::kNotLeader : Code::kOk;
  out_->reads.push_back({message.token, code, message.reject ? Index{} : message.commit});
}

void RaftNode::Impl::expire_forwarded_reads() {
  while (!forwarded_reads_.empty() && forwarded_reads_.front().deadline_tick <= ticks_) {
    out_->reads.push_back({forwarded_reads_.front().token, Code::kTimeout, {}});
    forwarded_reads_.pop_front();
  }
}

}  // namespace kvstore::raft
