// A message claims nothing that a power cut could undo. Its term, vote and acknowledged entries are
// durable before it is sent.
#include <fmt/format.h>

#include "sim/invariants.hpp"

namespace kvstore::sim {
namespace {

class DurableBeforeSent final : public Invariant {
 public:
  const char* name() const override { return "durable before sent"; }

  void on_send(Checker& checker, SimNode& node, const raft::Message& message) override {
    const raft::testing::DurableLog& disk = node.log_disk().durable();
    const bool pre = message.type == raft::MessageType::kPreVote ||
                     (message.type == raft::MessageType::kPreVoteReply && !message.reject);
    // After a reset to the state's mark, the log's last term also counts as a stored term.
    const raft::Term stored = std::max(disk.hard_state.term, disk.last().term);
    if (!pre && message.term > stored) fail(checker, node, message, "its term");
    const bool votes = (message.type == raft::MessageType::kVoteReply && !message.reject) ||
                       message.type == raft::MessageType::kVote;
    const raft::NodeId candidate =
        message.type == raft::MessageType::kVote ? node.id() : message.to;
    if (votes && disk.hard_state.term == message.term && disk.hard_state.voted_for != candidate)
      fail(checker, node, message, "its vote");
    if (message.type == raft::MessageType::kAppendReply && !message.reject &&
        message.match > disk.last().index) {
      fail(checker, node, message, "what it acknowledges");
    }
  }

 private:
  void fail(Checker& checker, SimNode& node, const raft::Message& message, const char* what) {
    checker.violated(
        name(), fmt::format("{} sends a message of type {} in term {} although {} is "
                            "not on its disk",
                            node.name(), static_cast<int>(message.type), message.term.value, what));
  }
};

}  // namespace

std::unique_ptr<Invariant> durable_before_sent() {
  return std::make_unique<DurableBeforeSent>();
}

}  // namespace kvstore::sim
