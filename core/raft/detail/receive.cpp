// Messages: the rules for terms that hold for all of them (Figure 2, Rules for Servers), and
// dispatch.
#include "raft/detail/impl.hpp"

namespace kvstore::raft {

namespace {

bool is_vote_request(const Message& m) {
  return m.type == MessageType::kPreVote || m.type == MessageType::kVote;
}

}  // namespace

Message RaftNode::Impl::make(MessageType type, NodeId to) const {
  Message message;
  message.type = type;
  message.from = options_.id;
  message.to = to;
  message.term = term_;
  return message;
}

void RaftNode::Impl::handle(MessageReceived& event) {
  Message& message = event.message;
  if (const char* error = message_error(message)) {
    KVS_LOG(kError, "raft",
            "node {:016x}: ignored a message of type {} in term {} from {:016x}: {}",
            options_.id.value, static_cast<int>(message.type), message.term.value,
            message.from.value, error);
    return;
  }
  if (message.term < term_) return handle_lower_term(message);
  if (is_vote_request(message) && is_promised(message)) return;
  if (message.term > term_ && !handle_higher_term(message)) return;
  dispatch(message);
}

// Replying with the higher term makes a deposed leader step down and a late candidate catch up.
// With PreVote and CheckQuorum, it also lets a node whose term ran ahead rejoin: followers of a
// live leader ignore its vote requests, but the leader learns its term.
void RaftNode::Impl::handle_lower_term(const Message& message) {
  Message reply = make(MessageType::kHeartbeatReply, message.from);
  switch (message.type) {
    case MessageType::kHeartbeat:
      break;
    case MessageType::kAppend:
      reply.type = MessageType::kAppendReply;
      break;
    case MessageType::kPreVote:
      reply.type = MessageType::kPreVoteReply;
      break;
    case MessageType::kVote:
      reply.type = MessageType::kVoteReply;
      break;
    case MessageType::kReadIndex:
      reply.type = MessageType::kReadIndexReply;
      reply.token = message.token;
      break;
    default:
      return;  // a late reply
  }
  reply.reject = true;
  send(std::move(reply));
}

bool RaftNode::Impl::handle_higher_term(const Message& message) {
  if (is_vote_request(message) && sticks_to_leader(message)) {
    KVS_LOG(kDebug, "raft",
            "node {:016x}: ignored the candidate {:016x} in term {}: leader {:016x} is active",
            options_.id.value, message.from.value, message.term.value, leader_.value);
    return false;
  }
  // A pre-vote and its grant carry a term that has not started yet (§9.6).
  if (message.type == MessageType::kPreVote) return true;
  if (message.type == MessageType::kPreVoteReply && !message.reject) return true;
  become_follower(message.term, kNoNode);
  return true;
}

void RaftNode::Impl::dispatch(Message& message) {
  switch (message.type) {
    case MessageType::kPreVote:
    case MessageType::kVote:
      return handle_vote_request(message);
    case MessageType::kPreVoteReply:
    case MessageType::kVoteReply:
      return handle_vote_reply(message);
    case MessageType::kAppend:
      if (follow(message.from)) handle_append(message);
      return;
    case MessageType::kHeartbeat:
      if (follow(message.from)) handle_heartbeat(message);
      return;
    case MessageType::kAppendReply:
      return handle_append_reply(message);
    case MessageType::kHeartbeatReply:
      return handle_heartbeat_reply(message);
    case MessageType::kReadIndex:
      return handle_read_index(message);
    case MessageType::kReadIndexReply:
      return handle_read_index_reply(message);
    case MessageType::kTimeoutNow:
      return handle_timeout_now(message);
  }
}

bool RaftNode::Impl::follow(NodeId from) {
  // An empty node may have joined another cluster, whose leader happens to have the same term.
  const bool is_empty = log_.last().index.value == 0 && configuration().members.empty();
  if (is_empty && term_leader_ != from) term_leader_ = kNoNode;
  if (term_leader_ && term_leader_ != from) {
    KVS_LOG(kError, "raft", "node {:016x}: two leaders in term {}: {:016x} and {:016x}",
            options_.id.value, term_.value, term_leader_.value, from.value);
    if (!configuration().is_voter(from)) return false;
    // A bug or a forged identity has violated Election Safety.  Continuing could destroy
    // acknowledged data.
    KVS_ASSERT(false && "two leaders in one term");
  }
  if (role_ != Role::kFollower || leader_ != from) become_follower(term_, from);
  election_elapsed_ = 0;
  promised_until_tick_ = ticks_ + options_.election_ticks;
  return true;
}

// Leader Completeness (§3.6.3) or Election Safety is violated.  Either node may be the one that
// lost data, but this node has diverged from its cluster.
void RaftNode::Impl::report_divergence(NodeId leader, LogId theirs) {
  const Term own = *log_.term_at(theirs.index);
  std::string what =
      own == theirs.term
          ? fmt::format(
                "entry {} of term {} differs from the one that the leader {:016x} has: "
                "two leaders wrote in one term, possibly because a disk was reverted to an older "
                "copy",
                theirs.index.value, own.value, leader.value)
          : fmt::format(
                "entry {} of term {} is committed here, but the leader {:016x} has one of term {}",
                theirs.index.value, own.value, leader.value, theirs.term.value);
  KVS_LOG(kError, "raft", "node {:016x}: {}", options_.id.value, what);
  // An unknown peer that claims to lead must not be able to stop a healthy node.
  if (configuration().is_voter(leader)) out_->damage = std::move(what);
}

void RaftNode::Impl::send(Message message) {
  if (message.type == MessageType::kAppendReply || message.type == MessageType::kHeartbeatReply) {
    message.space_low = space_.low;
    message.is_bystander = space_.is_bystander;
    message.promise_ms = options_.vote_promise_ms;
  }
  // Never reveal a term that this node could forget in a crash.
  if (message.term == term_) return send_after(hard_state_sequence_, std::move(message));
  out_->messages.push_back(std::move(message));
}

}  // namespace kvstore::raft
