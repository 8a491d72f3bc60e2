#include "node/raft_messages.hpp"

#include <map>
#include <utility>

#include "base/log.hpp"

namespace kvstore::node {
namespace {

// More than a leader has in flight. Beyond this, it is repeating messages.
constexpr uint64_t kWaitingBytesMax = 32 << 20;

// A malformed configuration must not reach the log, where it would stop this node.
Status check_memberships(const raft::Message& message) {
  for (const raft::Entry& entry : message.entries) {
    if (entry.kind != raft::EntryKind::kConfiguration) continue;
    Result<raft::Configuration> configuration = raft::Configuration::decode(entry.data.view());
    if (!configuration) return configuration.status();
    Result<Membership> membership = Membership::decode(*configuration);
    if (!membership) return membership.status();
  }
  return Status();
}

}  // namespace

void RaftMessages::receive(raft::NodeId from, const SharedBytes& payload, bool log_is_full) {
  Result<raft::Message> message = wire::decode_message(payload);
  if (!message || message->from != from || message->to != ctx_.identity().id) {
    ++ctx_.counters().messages_dropped;
    KVS_LOG(kWarn, "node", "dropped a raft message from={:016x}: {}", from.value,
            message ? "wrong sender or receiver" : message.status().message());
    return;
  }
  if (Status valid = check_memberships(*message); !valid.ok()) {
    ++ctx_.counters().messages_dropped;
    KVS_LOG(kError, "node", "dropped log entries from={:016x}: {}", from.value, valid.message());
    return;
  }
  if (message->entries.empty() || (!log_is_full && waiting_.empty()))
    return step(std::move(*message));
  if (waiting_bytes_ >= kWaitingBytesMax) return;
  waiting_bytes_ += payload.size();
  waiting_.push_back({std::move(*message), payload.size()});
}

bool RaftMessages::receive_waiting() {
  if (waiting_.empty()) return false;
  Waiting oldest = std::move(waiting_.front());
  waiting_.pop_front();
  waiting_bytes_ -= oldest.bytes;
  step(std::move(oldest.message));
  return true;
}

void RaftMessages::step(raft::Message message) {
  reads_.on_received(message);
  ctx_.step(raft::MessageReceived{std::move(message)});
}

void RaftMessages::send(std::vector<raft::Message> messages) {
  // Appends share the LOG lane so that they stay in order. Other messages are small and must not
  // wait behind them.
  std::map<std::pair<raft::NodeId, Lane>, std::vector<wire::EncodedMessage>> batches;
  for (raft::Message& m : messages) {
    reads_.on_sending(&m);
    Lane lane = m.type == raft::MessageType::kAppend ? Lane::kLog : Lane::kControl;
    batches[{m.to, lane}].push_back(wire::encode_message(m));
  }
  for (auto& [key, batch] : batches) {
    Status sent = ctx_.send(key.first, key.second, std::move(batch));
    if (!sent.ok() && key.second == Lane::kLog) unreachable_.push_back(key.first);
    if (sent.code() == Code::kBusy && key.second == Lane::kLog) refused_.insert(key.first);
  }
}

// All keyspaces share the queue.  One that probed without need could take the room every time.
void RaftMessages::on_writable(raft::NodeId peer) {
  if (refused_.erase(peer) != 0) ctx_.step(raft::PeerConnected{peer});
}

void RaftMessages::report_unreachable() {
  for (raft::NodeId peer : std::exchange(unreachable_, {})) ctx_.step(raft::PeerUnreachable{peer});
}

}  // namespace kvstore::node
