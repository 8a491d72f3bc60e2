#include "runtime/keyspaces/shared_sender.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace kvstore::node::runtime {

// Only the control lane can wait: Raft does not need to know that such a message was refused.
Status SharedSender::send(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages) {
  if (lane != Lane::kControl || !loop_->is_current())
    return transport_->send(to, lane, std::move(messages));
  if (waiting_.empty()) loop_->post([this] { flush(); });
  std::ranges::move(messages, std::back_inserter(waiting_[to]));
  return Status();
}

void SharedSender::flush() {
  for (auto& [to, messages] : std::exchange(waiting_, {}))
    (void)transport_->send(to, Lane::kControl, std::move(messages));
}

}  // namespace kvstore::node::runtime
