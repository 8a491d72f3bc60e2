// Elections: PreVote (§9.6), RequestVote (§3.4), the election restriction (§3.6.1), stickiness
// (§4.2.3).
#include <algorithm>

#include "raft/detail/impl.hpp"

namespace kvstore::raft {

void RaftNode::Impl::handle(Campaign&) {
  campaign();
}

void RaftNode::Impl::campaign() {
  if (role_ == Role::kLeader || !may_campaign()) return;
  // A sole voter needs no pre-vote.
  if (is_sole_voter()) return start_election(false);
  become_pre_candidate();
  count_vote(options_.id, true);
  request_votes(MessageType::kPreVote, term_ + 1, false);
}

void RaftNode::Impl::start_election(bool forced) {
  become_candidate();
  election_forced_ = forced;
  // This node's vote is counted once it is durable (see LogPersisted).  The requests are held until
  // then, because they also claim a log length.
  request_votes(MessageType::kVote, term_, forced);
}

bool RaftNode::Impl::has_responded(NodeId voter) const {
  return std::any_of(votes_.begin(), votes_.end(),
                     [voter](const auto& vote) { return vote.first == voter; });
}

void RaftNode::Impl::request_votes(MessageType type, Term term, bool forced) {
  for (const Member& member : configuration().members) {
    if (!member.voter || member.id == options_.id || has_responded(member.id)) continue;
    Message request = make(type, member.id);
    request.term = term;
    request.log = log_.last();
    request.forced = forced;
    send(std::move(request));
  }
}

// Otherwise one lost message would leave the cluster without a leader for an election timeout.
void RaftNode::Impl::repeat_vote_requests() {
  if (role_ == Role::kPreCandidate) request_votes(MessageType::kPreVote, term_ + 1, false);
  if (role_ == Role::kCandidate && own_vote_counted_)
    request_votes(MessageType::kVote, term_, election_forced_);
}

void RaftNode::Impl::count_vote(NodeId from, bool granted) {
  if (!configuration().is_voter(from)) return;
  // A peer that lost acknowledged entries may vote for a candidate that lacks them.
  if (is_reverted(from)) return;
  if (has_responded(from)) return;
  votes_.emplace_back(from, granted);
  const auto grants = static_cast<size_t>(
      std::count_if(votes_.begin(), votes_.end(), [](const auto& vote) { return vote.second; }));
  const size_t quorum = configuration().quorum();
  if (grants >= quorum)
    return role_ == Role::kPreCandidate ? start_election(false) : become_leader();
  if (votes_.size() - grants >= quorum) become_follower(term_, kNoNode);
}

bool RaftNode::Impl::sticks_to_leader(const Message& message) const {
  if (message.forced) return false;         // the leader itself asked for this election (§4.2.3)
  if (role_ == Role::kLeader) return true;  // CheckQuorum: it is in contact with a quorum
  return leader_ && election_elapsed_ < options_.election_ticks;
}

// The promise is independent of leader_.  A late reply with a higher term clears leader_, but the
// leader's lease still relies on the promise.
bool RaftNode::Impl::is_promised(const Message& message) const {
  if (options_.vote_promise_ms == 0 || message.forced) return false;
  return role_ == Role::kFollower && ticks_ < promised_until_tick_;
}

// Every node responds, even a learner or a node that does not know its configuration.  The
// candidate may have a newer one (§4.1).
void RaftNode::Impl::handle_vote_request(const Message& message) {
  const bool pre = message.type == MessageType::kPreVote;
  const bool free =
      voted_for_ == message.from || (!voted_for_ && !term_leader_) || (pre && message.term > term_);
  const bool current = message.log >= log_.last();
  if (!pre) check_holding(message.from, message.log.index);
  // A leader restored from an old disk image may campaign again in the term that it led.
  const bool whole = message.log.index >= known_holding(message.from);
  const bool granted = free && current && whole && !is_reverted(message.from);
  Message reply = make(pre ? MessageType::kPreVoteReply : MessageType::kVoteReply, message.from);
  reply.token = (log_.last().index + 1).value;
  reply.reject = !granted;
  if (granted && pre) reply.term = message.term;
  if (granted && !pre) {
    set_vote(message.from);
    election_elapsed_ = 0;
  }
  send(std::move(reply));  // held until the vote is durable
}

void RaftNode::Impl::handle_vote_reply(const Message& message) {
  const bool pre = message.type == MessageType::kPreVoteReply;
  if (role_ != (pre ? Role::kPreCandidate : Role::kCandidate)) return;
  // A granted pre-vote carries the requested term.  It may belong to an earlier attempt.
  if (pre && !message.reject && message.term != term_ + 1) return;
  if (!pre && message.token > 0) check_holding(message.from, {message.token - 1});
  count_vote(message.from, !message.reject);
}

void RaftNode::Impl::handle_timeout_now(const Message& message) {
  if (role_ == Role::kLeader || !may_campaign()) return;
  KVS_LOG(kInfo, "raft", "node {:016x}: {:016x} is transferring leadership to this node",
          options_.id.value, message.from.value);
  start_election(true);
}

}  // namespace kvstore::raft
