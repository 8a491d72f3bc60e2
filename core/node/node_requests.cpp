#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "node/node.hpp"
#include "wire/frame.hpp"
#include "wire/peer_codec.hpp"

namespace kvstore::node {
namespace {
// Size limit for the commands in one log write. A single command may exceed it. See LogThread.
constexpr uint64_t kProposeBytesMax = 1 << 20;
// Delay before a request is retried after a rejected send.
constexpr uint64_t kResubmitPauseMs = 50;

Status check_command(Bytes encoded, uint32_t* level) {
  Result<kv::DecodedCommand> command = kv::decode_command(encoded);
  if (!command) return command.status();
  *level = kv::required_level(command->command);
  const auto* txn = std::get_if<kv::Txn>(&command->command);
  return txn != nullptr ? kv::validate_txn(*txn) : Status::ok();
}

// Returns the substitute for a response that is too large for an older member.
template <typename Response>
std::string too_large(uint64_t request, uint64_t bytes) {
  Response response;
  response.request = request;
  response.code = Code::kIndeterminate;
  response.message = fmt::format(
      "the request was executed, but its response of {} bytes cannot be forwarded until all "
      "members are upgraded: connect to the leader directly",
      bytes);
  return wire::encode(response);
}

// A malformed configuration must not reach the log, where it would stop this node.
Status check_memberships(const raft::Message& message) {
  for (const raft::Entry& entry : message.entries) {
    if (entry.kind != raft::EntryKind::kConfiguration) continue;
    Result<raft::Configuration> configuration = raft::Configuration::decode(entry.data.view());
    if (!configuration) return configuration.status();
    Result<Membership> membership = Membership::decode(*configuration);
    if (!membership) return membership.status();
  }
  return Status::ok();
}
}  // namespace

// Returns why this node currently rejects requests, or OK if it accepts them.
Status Node::refusal() const {
  if (failed()) return {Code::kClosed, "this node stopped: " + failure_.message()};
  if (!foreign_.empty()) return {Code::kUnreachable, foreign_};
  if (draining_) return {Code::kClosed, "the node is shutting down"};
  return Status::ok();
}

void Node::submit(std::vector<ProposalPtr> proposals) {
  counters_.proposals += proposals.size();
  if (Status refused = refusal(); !refused) {
    for (ProposalPtr& p : proposals) p->fail(refused.code(), refused.message(), Committed::kNo);
    return;
  }
  if (leads()) {
    propose_local(std::move(proposals));
    return;
  }
  refuse_unsupported(&proposals);
  for (ProposalPtr& p : proposals) forward(std::move(p));
}

void Node::propose_local(std::vector<ProposalPtr> proposals) {
  fail_expired(&proposals, ports_.clock->now_ms());
  refuse_unsupported(&proposals);
  const bool deletes = enforce_disk_reserve(&proposals);
  const uint64_t time_ms = log_clock_.read(ports_.clock->now_ms());
  KVS_ASSERT(out_.proposals.empty());
  // Keep the commands, so that a rejected one can be sent to the next leader. Sharing avoids a
  // copy.
  std::vector<SharedBytes> commands;
  commands.reserve(proposals.size());
  raft::Propose event;
  uint64_t event_bytes = 0;
  for (size_t i = 0; i < proposals.size(); ++i) {
    kv::stamp_time(&proposals[i]->command, time_ms);
    commands.emplace_back(std::move(proposals[i]->command));
    event.proposals.push_back({i, commands.back()});
    event_bytes += commands.back().size();
    if (event_bytes < kProposeBytesMax && i + 1 < proposals.size()) continue;
    step(std::exchange(event, {}));
    event_bytes = 0;
  }
  if (deletes) {
    last_deletion_ = raft_->log().last().index;
    last_deletion_ms_ = ports_.clock->now_ms();
  }
  for (const raft::ProposeResult& result : std::exchange(out_.proposals, {})) {
    ProposalPtr proposal = std::move(proposals[result.token]);
    if (result.code == Code::kOk) {
      proposals_.add(result.id, std::move(proposal));
    } else if (proposal->may_forward &&
               (result.code == Code::kNotLeader || raft_->transferring())) {
      proposal->command = commands[result.token].view();
      forwards_.wait_for_leader(std::move(proposal));
    } else if (result.code == Code::kBusy && !raft_->transferring()) {
      proposal->fail(Code::kBusy, "too many writes are waiting to be committed and applied",
                     Committed::kNo);
    } else {
      proposal->fail(Code::kNotLeader, "this node is not the leader", Committed::kNo);
    }
  }
}

void Node::forward(ForwardTable::Request request) {
  bool may_forward = std::visit([](const auto& r) { return r->may_forward; }, request);
  raft::NodeId leader = raft_->leader();
  if (!may_forward) {
    refuse(std::move(request), Code::kNotLeader, "this node is not the leader");
    return;
  }
  uint64_t now_ms = ports_.clock->now_ms();
  uint64_t deadline_ms = deadline_of(request);
  if (!leader || leader == identity_.id || deadline_ms <= now_ms) {
    forwards_.wait_for_leader(std::move(request));
    return;
  }
  uint64_t number = forwards_.next_number();
  std::string frame;
  if (auto* proposal = std::get_if<ProposalPtr>(&request)) {
    wire::ForwardRequest message;
    message.request = number;
    message.timeout_ms = deadline_ms - now_ms;
    message.command = SharedBytes(nullptr, (*proposal)->command);  // borrowed while encoding
    frame = wire::encode(message);
  } else {
    const ControlPtr& control = std::get<ControlPtr>(request);
    frame = wire::encode(
        wire::ControlRequest{number, deadline_ms - now_ms, control->verb, control->json});
  }
  forwards_.add_sent(number, leader, std::move(request));
  send_request(leader, std::move(frame), number);
}

// Callers must respect the size limits. An oversized message would be rejected, or close the
// connection, on every retry.
Status Node::send_to(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages) {
  Status sent = ports_.transport->send(to, lane, std::move(messages));
  KVS_ASSERT(sent.code() != Code::kInvalid);
  return sent;
}

// Sends one message on the lane for requests and responses.
Status Node::send_frame(raft::NodeId to, std::string frame) {
  std::vector<wire::EncodedMessage> one(1);
  one[0].bytes = frame.size();
  one[0].parts.push_back(SharedBytes(std::move(frame)));
  return send_to(to, Lane::kClient, std::move(one));
}

void Node::send_request(raft::NodeId to, std::string frame, uint64_t number) {
  if (send_frame(to, std::move(frame))) {
    ++counters_.forwarded;
    return;
  }
  forwards_.wait_for_leader(forwards_.take_back(number));
  next_resubmit_ms_ = ports_.clock->now_ms() + kResubmitPauseMs;
}

// The presumed leader says that it is not the leader. An immediate retry would loop until one of
// the two nodes learns who is.
void Node::pause_after_refusal(raft::NodeId from, Code code) {
  if (code != Code::kNotLeader || from != raft_->leader()) return;
  next_resubmit_ms_ = ports_.clock->now_ms() + kResubmitPauseMs;
}

void Node::resubmit_waiting() {
  if (!forwards_.has_waiting() || !raft_->leader()) return;
  if (leads() && raft_->transferring()) return;
  if (ports_.clock->now_ms() < next_resubmit_ms_) return;
  std::vector<ProposalPtr> proposals;
  for (ForwardTable::Request& request : forwards_.take_waiting()) {
    if (!leads()) {
      forward(std::move(request));
    } else if (auto* proposal = std::get_if<ProposalPtr>(&request)) {
      proposals.push_back(std::move(*proposal));
    } else {
      execute(std::move(std::get<ControlPtr>(request)));
    }
  }
  if (!proposals.empty()) propose_local(std::move(proposals));
}

void Node::on_message(raft::NodeId from, const SharedBytes& payload) {
  if (failed()) return;
  Result<wire::FrameKind> kind = wire::frame_kind(payload.view());
  if (!kind || !accept_cluster_of(from)) {
    ++counters_.messages_dropped;
    return;
  }
  peers_.on_heard(from, ports_.clock->now_ms());
  switch (*kind) {
    case wire::FrameKind::kRaft: {
      Result<raft::Message> message = wire::decode_message(payload);
      if (!message || message->from != from || message->to != identity_.id) {
        ++counters_.messages_dropped;
        KVS_LOG(kWarn, "node", "dropped a raft message from={:016x}: {}", from.value,
                message ? "wrong sender or receiver" : message.status().message());
        return;
      }
      if (Status valid = check_memberships(*message); !valid) {
        ++counters_.messages_dropped;
        KVS_LOG(kError, "node", "dropped log entries from={:016x}: {}", from.value,
                valid.message());
        return;
      }
      if (message->type == raft::MessageType::kHeartbeat)
        freshness_.on_heartbeat_token(message->token, message->match, ports_.clock->now_ms());
      step(raft::MessageReceived{std::move(*message)});
      return;
    }
    case wire::FrameKind::kForwardRequest:
      on_forward_request(from, payload);
      return;
    case wire::FrameKind::kControlRequest:
      on_control_request(from, payload);
      return;
    case wire::FrameKind::kForwardResponse:
      if (auto response = wire::decode_forward_response(payload)) {
        pause_after_refusal(from, response->code);
        forwards_.on_response(from, std::move(*response));
      }
      return;
    case wire::FrameKind::kControlResponse:
      if (auto response = wire::decode_control_response(payload)) {
        pause_after_refusal(from, response->code);
        forwards_.on_response(from, std::move(*response));
      }
      return;
  }
}

bool Node::reserve_forwarded(uint64_t bytes) {
  if (forwarded_requests_ >= options_.forwarded_requests_max ||
      (forwarded_requests_ > 0 && forwarded_bytes_ + bytes > options_.forwarded_bytes_max)) {
    return false;
  }
  ++forwarded_requests_;
  forwarded_bytes_ += bytes;
  return true;
}

void Node::respond(raft::NodeId to, std::string frame) {
  // If the response is lost, the request times out on the other node.
  Status sent = send_frame(to, std::move(frame));
  if (!sent)
    KVS_LOG(kDebug, "node", "cannot send a response to {:016x}: {}", to.value, sent.to_string());
}

void Node::on_forward_request(raft::NodeId from, const SharedBytes& payload) {
  Result<wire::ForwardRequest> request = wire::decode_forward_request(payload);
  if (!request) {
    ++counters_.messages_dropped;
    return;
  }
  wire::ForwardResponse response;
  response.request = request->request;
  Status refused = refusal();
  if (refused && !leads()) refused = Status(Code::kNotLeader, "this node is not the leader");
  uint64_t bytes = request->command.size();
  if (refused && !reserve_forwarded(bytes)) {
    refused = Status(Code::kBusy, "the leader has too many forwarded requests");
  }
  uint32_t level = kv::kFeatureLevelMin;
  // A malformed command must not reach the log, where it would stop every node.
  if (refused) {
    refused = check_command(request->command.view(), &level);
    if (!refused) {
      --forwarded_requests_;
      forwarded_bytes_ -= bytes;
    }
  }
  if (!refused) {
    // A leader that rejects all requests is transferring leadership. Its successor serves this one.
    const bool handing_over =
        refused.code() == Code::kClosed || refused.code() == Code::kUnreachable;
    response.code = handing_over ? Code::kNotLeader : refused.code();
    response.message = refused.message();
    respond(from, wire::encode(response));
    return;
  }
  auto proposal = std::make_unique<Proposal>();
  proposal->command = request->command.view();
  proposal->level = level;
  proposal->deadline_ms = ports_.clock->now_ms() + request->timeout_ms;
  proposal->may_forward = false;
  proposal->done = Completion<ProposalOutcome>(
      [this, from, bytes, number = request->request](ProposalOutcome&& outcome) {
        wire::ForwardResponse answer;
        answer.request = number;
        answer.code = outcome.code;
        answer.message = std::move(outcome.message);
        answer.term = outcome.at.term.value;
        answer.index = outcome.at.index.value;
        if (outcome.code == Code::kOk || outcome.result.reason != Reason::kNone)
          answer.result = SharedBytes(kv::encode_result(outcome.result));
        ports_.executor->post([this, from, bytes, number, frame = wire::encode(answer)]() mutable {
          --forwarded_requests_;
          forwarded_bytes_ -= bytes;
          if (frame.size() > payload_bytes_max(applied_.feature_level))
            frame = too_large<wire::ForwardResponse>(number, frame.size());
          respond(from, std::move(frame));
        });
      });
  std::vector<ProposalPtr> one;
  one.push_back(std::move(proposal));
  propose_local(std::move(one));
}

void Node::on_control_request(raft::NodeId from, const SharedBytes& payload) {
  Result<wire::ControlRequest> request = wire::decode_control_request(payload);
  if (!request) {
    ++counters_.messages_dropped;
    return;
  }
  auto control = std::make_unique<Control>();
  control->verb = std::move(request->verb);
  control->json = std::move(request->json);
  control->deadline_ms = ports_.clock->now_ms() + request->timeout_ms;
  control->may_forward = false;
  bool reserved = reserve_forwarded(0);
  control->done = Completion<ControlOutcome>([this, from, reserved,
                                              number = request->request](ControlOutcome&& outcome) {
    wire::ControlResponse answer{number, outcome.code, std::move(outcome.message),
                                 std::move(outcome.json)};
    ports_.executor->post([this, from, reserved, number, frame = wire::encode(answer)]() mutable {
      if (reserved) --forwarded_requests_;
      if (frame.size() > payload_bytes_max(applied_.feature_level))
        frame = too_large<wire::ControlResponse>(number, frame.size());
      respond(from, std::move(frame));
    });
  });
  if (!reserved) {
    control->finish(Code::kBusy, "the leader has too many forwarded requests");
  } else if (control->verb == kHashAtVerb) {
    control_hash_at(std::move(control));
  } else if (!leads() || !refusal()) {  // during a transfer, the next leader serves it
    control->finish(Code::kNotLeader, "this node is not the leader, or is stepping down");
  } else {
    execute(std::move(control));
  }
}

}  // namespace kvstore::node
