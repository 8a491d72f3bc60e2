#include "node/requests/forwarder.hpp"

#include <algorithm>

#include "wire/peer_codec.hpp"

namespace kvstore::node {
namespace {

// Delay before a request is retried after a rejected send.
constexpr uint64_t kResubmitPauseMs = 50;

std::string control_frame(const Control& control, uint64_t number, uint64_t timeout_ms) {
  return wire::encode(wire::ControlRequest{number, timeout_ms, control.verb, control.json,
                                           control.caller, control.from_node});
}

}  // namespace

Forwarder::Forwarder(Context& ctx)
    : ctx_(ctx), table_(first_number(ctx.options().raft.seed, ctx.ports().clock)) {}

void Forwarder::forward(ForwardTable::Request request) {
  bool may_forward = std::visit([](const auto& r) { return r->may_forward; }, request);
  raft::NodeId leader = ctx_.raft().leader();
  if (!may_forward) {
    refuse(std::move(request), Code::kNotLeader, "this node is not the leader");
    return;
  }
  uint64_t now_ms = ctx_.now_ms();
  uint64_t deadline_ms = deadline_of(request);
  if (!leader || leader == ctx_.identity().id || deadline_ms <= now_ms) {
    table_.wait_for_leader(std::move(request));
    return;
  }
  uint64_t number = table_.next_number();
  std::string frame;
  if (auto* proposal = std::get_if<ProposalPtr>(&request)) {
    wire::ForwardRequest message;
    message.request = number;
    message.timeout_ms = deadline_ms - now_ms;
    message.command = SharedBytes(nullptr, (*proposal)->command);  // borrowed while encoding
    frame = wire::encode(message);
  } else {
    frame = control_frame(*std::get<ControlPtr>(request), number, deadline_ms - now_ms);
  }
  table_.add_sent(number, leader, std::move(request));
  if (ctx_.send_frame(leader, std::move(frame)).ok()) {
    ++ctx_.counters().forwarded;
  } else {
    table_.wait_for_leader(table_.take_back(number));
    next_resubmit_ms_ = now_ms + kResubmitPauseMs;
  }
}

void Forwarder::ask_member(raft::NodeId member, ControlPtr control) {
  const uint64_t now_ms = ctx_.now_ms();
  const uint64_t timeout_ms = control->deadline_ms - std::min(now_ms, control->deadline_ms);
  const uint64_t number = table_.next_number();
  Status sent = ctx_.send_frame(member, control_frame(*control, number, timeout_ms));
  if (!sent.ok()) {
    control->finish(sent.code(), "not reachable");
    return;
  }
  table_.add_sent(number, member, std::move(control));
}

void Forwarder::redirect(ControlPtr call) {
  if (call->may_forward)
    table_.wait_for_leader(std::move(call));
  else
    call->finish(Code::kNotLeader, "this node is not the leader");
}

std::vector<ForwardTable::Request> Forwarder::take_retries() {
  if (!table_.has_waiting() || !ctx_.raft().leader()) return {};
  if (ctx_.leads() && ctx_.raft().transferring()) return {};
  if (ctx_.now_ms() < next_resubmit_ms_) return {};
  return table_.take_waiting();
}

// The presumed leader says that it is not the leader. An immediate retry would loop until one of
// the two nodes learns who is.
void Forwarder::pause_after_refusal(raft::NodeId from, Code code) {
  if (code != Code::kNotLeader || from != ctx_.raft().leader()) return;
  next_resubmit_ms_ = ctx_.now_ms() + kResubmitPauseMs;
}

void Forwarder::expire(uint64_t now_ms, const std::string& no_leader) {
  if (ctx_.leads() && ctx_.raft().any_space_low()) {
    table_.expire(
        now_ms, {Code::kNoSpace,
                 "a disk is nearly full, and space from earlier deletes is still being reclaimed"});
  } else {
    table_.expire(
        now_ms, {Code::kUnreachable,
                 no_leader.empty() ? "the leader did not accept the request in time" : no_leader});
  }
}

}  // namespace kvstore::node
