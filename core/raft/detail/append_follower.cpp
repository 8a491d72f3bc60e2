// The receiver's side of AppendEntries (Figure 2) and of heartbeats.
#include <algorithm>

#include "raft/detail/impl.hpp"

namespace kvstore::raft {

void RaftNode::Impl::handle_append(Message& message) {
  round_seen_ = std::max(round_seen_, message.read_round);
  // While a snapshot replaces the state and the log, nothing is appended to either.
  if (installing_) return echo_round(message.read_round);
  if (!matches_previous(message)) {
    return message.log.index <= commit_ ? report_divergence(message.from, message.log)
                                        : reject_append(message);
  }
  if (std::optional<LogId> other = find_different(message))
    return report_divergence(message.from, *other);
  const Index end = message.log.index + message.entries.size();
  const Index leader_commit = message.commit;
  if (!take_entries(message)) return;
  matched_ = std::max(matched_, end);
  ack_wanted_ = std::max(ack_wanted_, end);
  // Figure 2, receiver rule 5: commit no further than this message's last entry.
  advance_commit(std::max(commit_, std::min(leader_commit, end)));
  if (writes_.durable() >= end) return send_ack();
  // The acknowledgement must wait for the disk, but confirming leadership for a read need not.
  if (message.read_round > round_echoed_) echo_round(message.read_round);
}

bool RaftNode::Impl::matches_previous(const Message& message) {
  // Compacted entries are committed, so they match the leader's.
  if (message.log.index < log_.base().index) return true;
  return log_.contains(message.log);
}

std::optional<LogId> RaftNode::Impl::find_different(const Message& message) const {
  const auto differs = [this](const LogId& id, uint32_t crc) {
    return log_.contains(id) && log_.cached_crc(id.index).value_or(crc) != crc;
  };
  if (message.token != 0 && differs(message.log, static_cast<uint32_t>(message.token)))
    return message.log;
  for (const Entry& entry : message.entries) {
    if (entry.id.index > log_.last().index) break;
    if (differs(entry.id, entry.crc)) return entry.id;
  }
  return std::nullopt;
}

bool RaftNode::Impl::take_entries(Message& message) {
  std::vector<Entry>& entries = message.entries;
  size_t fresh = 0;
  std::optional<Index> conflict;
  for (; fresh < entries.size(); ++fresh) {
    const LogId& id = entries[fresh].id;
    if (id.index > log_.last().index) break;
    if (id.index < log_.base().index || log_.term_at(id.index) == id.term) continue;
    conflict = id.index;  // truncate only on a real conflict (receiver rule 3)
    break;
  }
  if (conflict && *conflict <= commit_) {
    report_divergence(message.from, entries[fresh].id);
    return false;
  }
  // Never replace an entry that this term's leader sent earlier.  It is uncommitted, so the local
  // data is not suspect; just withhold the acknowledgement.
  if (conflict && *conflict <= matched_) {
    KVS_LOG(kError, "raft",
            "node {:016x}: {:016x} sent entry {} of term {} that conflicts with one it sent "
            "before",
            options_.id.value, message.from.value, conflict->value, entries[fresh].id.term.value);
    return false;
  }
  std::vector<std::pair<Index, Configuration>> configurations;
  for (size_t i = fresh; i < entries.size(); ++i) {
    if (entries[i].kind != EntryKind::kConfiguration) continue;
    auto decoded = Configuration::decode(entries[i].data.view());
    if (!decoded) {
      KVS_LOG(kError, "raft", "node {:016x}: ignored an append from {:016x}: entry {}: {}",
              options_.id.value, message.from.value, entries[i].id.index.value,
              decoded.status().message());
      return false;
    }
    configurations.emplace_back(entries[i].id.index, std::move(decoded.value()));
  }
  if (conflict) truncate_log(*conflict);
  for (size_t i = fresh; i < entries.size(); ++i) append_entry(std::move(entries[i]));
  for (auto& [index, configuration] : configurations)
    adopt_configuration(index, std::move(configuration));
  return true;
}

void RaftNode::Impl::reject_append(const Message& message) {
  Message reply = make(MessageType::kAppendReply, message.from);
  reply.reject = true;
  reply.rejected = message.log.index;
  // Entries with a higher term than the leader's entry at this index cannot match either.
  reply.hint = log_.last_at_or_below(message.log.index, message.log.term);
  reply.read_round = message.read_round;
  round_echoed_ = std::max(round_echoed_, message.read_round);
  send(std::move(reply));
}

void RaftNode::Impl::send_ack() {
  Message reply = make(MessageType::kAppendReply, leader_);
  reply.match = std::min(matched_, writes_.durable());
  reply.read_round = round_seen_;
  acked_ = std::max(acked_, reply.match);
  round_echoed_ = std::max(round_echoed_, round_seen_);
  send(std::move(reply));
}

// One cumulative acknowledgement for all appends whose entries became durable together.
void RaftNode::Impl::send_ack_if_durable() {
  if (!leader_ || installing_) return;
  if (acked_ < ack_wanted_ && std::min(matched_, writes_.durable()) > acked_) send_ack();
}

void RaftNode::Impl::echo_round(uint64_t round) {
  Message reply = make(MessageType::kHeartbeatReply, leader_);
  reply.read_round = round;
  reply.match = std::min(matched_, writes_.durable());
  round_echoed_ = std::max(round_echoed_, round);
  send(std::move(reply));
}

void RaftNode::Impl::handle_heartbeat(const Message& message) {
  round_seen_ = std::max(round_seen_, message.read_round);
  // Cap at matched_: after a restart, the leader may assume a match that this node has not
  // verified.
  if (!installing_) advance_commit(std::max(commit_, std::min(message.commit, matched_)));
  if (message.read_round == 0) return;
  reverted_ = message.reverted;
  learn_holding(message);
  echo_round(message.read_round);
}

}  // namespace kvstore::raft
