// The leader's side of AppendEntries: replication to each peer, and heartbeats.
#include <algorithm>

#include "raft/detail/impl.hpp"

namespace kvstore::raft {

using State = Progress::State;

namespace {

// A removed peer receives the log only up to its removal.  It may not understand later entries,
// because the remaining members are then free to use newer features.
Index last_for(const Progress& peer, const RaftLog& log) {
  return peer.removed_at ? *peer.removed_at : log.last().index;
}

}  // namespace

Progress* RaftNode::Impl::find_peer(NodeId id) {
  for (Progress& peer : peers_) {
    if (peer.id == id) return &peer;
  }
  return nullptr;
}

bool RaftNode::Impl::is_active(const Progress& peer) const {
  return peer.silent_ticks < options_.election_ticks;
}

void RaftNode::Impl::broadcast_appends() {
  for (Progress& peer : peers_) replicate(peer);
}

bool RaftNode::Impl::may_send_append(const Progress& peer) const {
  switch (peer.state) {
    case State::kProbe:
      return !peer.paused;
    case State::kReplicate:
      return peer.next <= last_for(peer, log_) &&
             peer.inflight.count() < options_.inflight_messages_max &&
             peer.inflight.bytes() < options_.inflight_bytes_max;
    case State::kSnapshot:
      break;
  }
  return false;
}

void RaftNode::Impl::replicate(Progress& peer) {
  while (may_send_append(peer) && send_append(peer)) {
  }
}

bool RaftNode::Impl::send_append(Progress& peer) {
  if (peer.load_pending || peer.reverted) return false;
  if (peer.next <= log_.base().index) {
    request_snapshot(peer);
    return false;
  }
  std::vector<Entry> entries;
  // An unresponsive peer is probed without entries.
  const bool empty_probe = peer.state == State::kProbe && !is_active(peer);
  if (const Index last = last_for(peer, log_); !empty_probe && peer.next <= last) {
    entries = log_.cached(peer.next, last, options_.append_bytes_max);
    if (entries.empty()) {
      request_load(peer);
      return false;
    }
  }
  send_entries(peer, std::move(entries));
  return true;
}

void RaftNode::Impl::send_entries(Progress& peer, std::vector<Entry> entries) {
  const Index previous = peer.next - 1;
  const Index end = previous + entries.size();
  KVS_ASSERT(entries.empty() || entries.front().id.index == peer.next);
  KVS_ASSERT(entries.empty() || entries.back().id.index == end);
  Message append = make_append(peer, previous);
  append.entries = std::move(entries);
  peer.commit_sent = std::max(peer.commit_sent, std::min(commit_, end));
  if (peer.state == State::kProbe) peer.pause();
  if (!append.entries.empty()) {
    uint64_t bytes = 0;
    for (const Entry& entry : append.entries) bytes += entry_bytes(entry);
    if (peer.inflight.empty()) peer.wait_ticks = 0;
    peer.inflight.add(end, bytes);
    if (peer.state == State::kReplicate) peer.next = end + 1;
  }
  send(std::move(append));
}

Message RaftNode::Impl::make_append(Progress& peer, Index previous) {
  Message append = make(MessageType::kAppend, peer.id);
  append.log = {*log_.term_at(previous), previous};
  append.token = log_.cached_crc(previous).value_or(0);
  append.commit = commit_;
  append.read_round = read_round_;
  peer.round_sent = read_round_;
  return append;
}

// Sends an empty append that follows those in flight.  The peer rejects it if any of them is lost.
// Sending the entries again instead would fill a slow link with copies.
void RaftNode::Impl::check_receipt(Progress& peer) {
  if (peer.inflight.last() < log_.base().index) return peer.become_probe();
  send(make_append(peer, peer.inflight.last()));
}

void RaftNode::Impl::request_load(Progress& peer) {
  peer.load_pending = true;
  peer.load_first = peer.next;
  const Index last = std::min(last_for(peer, log_), log_.first_cached() - 1);
  out_->loads.push_back({peer.id, peer.next, last, options_.append_bytes_max});
}

void RaftNode::Impl::handle(EntriesLoaded& event) {
  if (event.peer == kNoNode) return take_loaded_for_apply(event);
  if (role_ != Role::kLeader) return;
  Progress* peer = find_peer(event.peer);
  if (peer != nullptr) take_loaded(*peer, event);
}

void RaftNode::Impl::take_loaded(Progress& peer, EntriesLoaded& event) {
  // The result is stale if the peer has advanced or been probed again since the request.
  if (!peer.load_pending || peer.load_first != event.first) return;
  peer.load_pending = false;
  // An append includes the preceding entry's term, so the log must still have it.
  if (event.code == Code::kCompacted || event.first <= log_.base().index) {
    request_snapshot(peer);
    return;
  }
  if (event.code != Code::kOk || !is_intact_range(event.entries, event.first)) {
    if (event.code != Code::kOk)
      KVS_LOG(kError, "raft", "node {:016x}: cannot read entries from index {} for {:016x}: {}",
              options_.id.value, event.first.value, peer.id.value, code_name(event.code));
    // Retry at the next heartbeat.
    if (peer.state == State::kReplicate) peer.become_probe();
    peer.pause();
    return;
  }
  if (peer.next == event.first && may_send_append(peer))
    send_entries(peer, std::move(event.entries));
  replicate(peer);
}

void RaftNode::Impl::record_contact(Progress& peer, const Message& reply) {
  peer.silent_ticks = 0;
  peer.space_low = reply.space_low;
  peer.is_bystander = reply.is_bystander;
  if (peer.reverted) return;
  if (const uint64_t round = std::min(reply.read_round, read_round_); round > peer.round_acked) {
    peer.is_spare = !peer.voter || confirmed_round() >= round;
    peer.round_acked = round;
  }
  peer.promise_ms = reply.promise_ms;
  peer.token = reply.token;
  confirm_reads();
}

void RaftNode::Impl::handle_append_reply(const Message& message) {
  Progress* peer = role_ == Role::kLeader ? find_peer(message.from) : nullptr;
  if (peer == nullptr) return;
  // Check this first: a reverted peer's reply must not confirm reads.
  const bool reverted = message.reject && notice_reverted(*peer, message);
  record_contact(*peer, message);
  if (reverted) return;
  if (message.reject) return handle_append_rejected(*peer, message);
  if (message.match > log_.last().index) {
    KVS_LOG(kError, "raft", "node {:016x}: {:016x} acknowledged entry {} beyond the log's end {}",
            options_.id.value, message.from.value, message.match.value, log_.last().index.value);
    return;
  }
  if (peer->reverted) return;
  if (peer->inflight.free_to(message.match)) peer->wait_ticks = 0;
  const bool is_current = message.match >= peer->match;
  if (message.match > peer->match) peer->match_round = read_round_;
  peer->match = std::max(peer->match, message.match);
  peer->next = std::max(peer->next, peer->match + 1);
  if (is_current && peer->state == State::kProbe) peer->become_replicate();
  // This reply is the first sign that a snapshot has been installed.
  if (is_current && peer->state == State::kSnapshot && peer->match >= log_.base().index)
    peer->become_replicate();
  update_catch_up(*peer);
  maybe_commit();
  replicate(*peer);
  if (peer->id == transfer_target_) continue_transfer();
}

// Returns true if the rejection shows that the peer lost acknowledged entries.  Either the append
// was sent after their acknowledgement arrived, or they were acknowledged in an earlier term.
bool RaftNode::Impl::notice_reverted(Progress& peer, const Message& rejection) {
  const bool in_this_term =
      rejection.rejected <= peer.match && rejection.read_round > peer.match_round;
  // A late reply to an earlier term's append has index 0 and says nothing about the log.
  const bool since = rejection.rejected.value > 0 &&
                     std::min(rejection.rejected - 1, rejection.hint.index) < peer.held;
  if (!in_this_term && !since) return false;
  if (!peer.reverted) report_reverted(peer.id, std::max(peer.match, peer.held));
  peer.reverted = true;
  peer.round_acked = 0;
  peer.become_probe();
  return true;
}

void RaftNode::Impl::handle_append_rejected(Progress& peer, const Message& message) {
  // Only a rejection of the current attempt matters.  Others are late or duplicated.
  if (message.rejected <= peer.match) return;
  if (peer.state == State::kSnapshot) return;
  if (peer.state == State::kProbe && message.rejected != peer.next - 1) {
    const bool is_lost = peer.wait_ticks >= options_.heartbeat_ticks && !peer.inflight.empty() &&
                         message.rejected == peer.inflight.last();  // see check_receipt()
    if (is_lost) peer.resume();
    return replicate(peer);
  }
  if (message.rejected >= peer.next) return;
  // Skips, in one step, every entry of ours that the peer cannot have: those of terms newer than
  // the hint's (thesis §3.5's optimisation, from this side).
  const Index upto = std::min(message.hint.index, message.rejected - 1);
  const Index agreed = log_.last_at_or_below(upto, message.hint.term).index;
  peer.become_probe();
  // If even the base does not match, the peer needs a snapshot.  next <= base requests one.
  peer.next = std::max(peer.match, std::min(agreed, upto)) + 1;
  replicate(peer);
}

void RaftNode::Impl::send_heartbeat(Progress& peer) {
  Message heartbeat = make(MessageType::kHeartbeat, peer.id);
  heartbeat.commit = std::min(commit_, peer.match);
  heartbeat.read_round = read_round_;
  heartbeat.reverted = peer.reverted;
  heartbeat.token = peer.token_confirmed;
  heartbeat.match = peer.commit_confirmed;
  heartbeat.holding = holding_for(peer);
  peer.commit_sent = std::max(peer.commit_sent, heartbeat.commit);
  peer.round_sent = read_round_;
  peer.heartbeat_round = read_round_;
  peer.heartbeat_match = peer.match;
  send(std::move(heartbeat));
}

void RaftNode::Impl::broadcast_heartbeats() {
  for (Progress& peer : peers_) send_heartbeat(peer);
}

void RaftNode::Impl::handle_heartbeat_reply(const Message& message) {
  Progress* peer = role_ == Role::kLeader ? find_peer(message.from) : nullptr;
  if (peer == nullptr) return;
  // A peer that restarted in this term has forgotten its match index, so probe it again.  Its
  // replies confirm no reads until it has shown that its log is intact.
  const bool restarted =
      message.read_round == peer->heartbeat_round && message.match < peer->heartbeat_match;
  if (restarted) {
    peer->silent_ticks = 0;
    if (peer->state == State::kReplicate) peer->become_probe();
  } else {
    record_contact(*peer, message);
  }
  replicate(*peer);
}

void RaftNode::Impl::handle(PeerUnreachable& event) {
  Progress* peer = role_ == Role::kLeader ? find_peer(event.peer) : nullptr;
  if (peer != nullptr && !peer->is_spare) ask_spare_peers();
  if (peer == nullptr || peer->state != State::kReplicate) return;
  peer->become_probe();
  peer->pause();
}

void RaftNode::Impl::handle(PeerConnected& event) {
  Progress* peer = role_ == Role::kLeader ? find_peer(event.peer) : nullptr;
  if (peer == nullptr || peer->state == State::kSnapshot) return;
  // Messages in flight on the previous connection may be lost.
  if (peer->state == State::kReplicate) peer->become_probe();
  peer->resume();
  replicate(*peer);
}

// Sends the commit index to peers with nothing in flight, so that they apply promptly.  Round 0
// means that no reply is expected.
void RaftNode::Impl::send_commit_notices() {
  for (Progress& peer : peers_) {
    const Index commit = std::min(commit_, peer.match);
    if (peer.state != State::kReplicate || commit <= peer.commit_sent || !peer.inflight.empty())
      continue;
    Message notice = make(MessageType::kHeartbeat, peer.id);
    notice.commit = commit;
    peer.commit_sent = commit;
    send(std::move(notice));
  }
}

}  // namespace kvstore::raft
