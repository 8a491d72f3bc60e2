#include "node/requests/router.hpp"

#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "node/requests/forward_table.hpp"
#include "wire/peer_codec.hpp"

namespace kvstore::node {
namespace {

Status check_command(Bytes encoded, Proposal* proposal) {
  Result<kv::DecodedCommand> command = kv::decode_command(encoded);
  if (!command) return command.status();
  proposal->classify(command->command);
  const auto* txn = std::get_if<kv::Txn>(&command->command);
  return txn != nullptr ? kv::validate_txn(*txn) : Status();
}

// Returns the substitute for a response that is too large for a message.
template <typename Response>
std::string too_large(uint64_t request, uint64_t bytes) {
  Response response;
  response.request = request;
  response.code = Code::kIndeterminate;
  response.message = fmt::format(
      "the request was executed, but its response of {} bytes cannot be forwarded: "
      "connect to the leader directly",
      bytes);
  return wire::encode(response);
}

void reject_unknown(ControlPtr control) {
  control->finish(Code::kUnsupported, "unknown verb '" + control->verb + "'");
}

}  // namespace

Router::Router(Context& ctx, const LevelCheck& level, Proposer& proposer, Reads& reads,
               Forwarder& forwarder, LeaderCheck& leader)
    : ctx_(ctx),
      level_(level),
      proposer_(proposer),
      reads_(reads),
      forwarder_(forwarder),
      leader_(leader) {}

// Returns why this node currently rejects requests, or OK if it accepts them.
Status Router::check_serving() const {
  if (ctx_.failed()) return {Code::kClosed, "this node stopped: " + ctx_.failure().message()};
  if (ctx_.removed()) return {Code::kClosed, kRemovedMessage};
  if (Status s = ctx_.supervisor().check_serving(); !s.ok()) return s;
  if (ctx_.draining()) return {Code::kClosed, "the node is shutting down"};
  return Status();
}

void Router::submit(std::vector<ProposalPtr> proposals) {
  ctx_.counters().proposals += proposals.size();
  if (Status status = check_serving(); !status.ok()) {
    for (ProposalPtr& p : proposals) p->fail(status.code(), status.message(), Committed::kNo);
    return;
  }
  if (ctx_.leads()) {
    proposer_.propose(std::move(proposals));
    return;
  }
  level_.refuse_unsupported(&proposals);
  for (ProposalPtr& p : proposals) forwarder_.forward(std::move(p));
}

void Router::read(std::vector<ReadPtr> reads) {
  ctx_.counters().reads += reads.size();
  if (Status status = check_serving(); !status.ok()) {
    for (ReadPtr& r : reads) {
      if (r->is_for_rules && ctx_.is_host_only()) {
        r->done({});
      } else {
        r->fail(status.code(), status.message());
      }
    }
    return;
  }
  // The read index of a new cluster may precede its first command.
  const bool is_new = ctx_.applied().revision == 0 && ctx_.applied().feature_level < kv::kEtcdLevel;
  for (ReadPtr& r : reads) {
    if (is_new && r->consistency != Consistency::kStale && r->min_revision == 0)
      r->min_revision = 1;
    reads_.add(std::move(r));
  }
}

void Router::control(ControlPtr control) {
  const Route* verb = find_route(control->verb);
  if (verb != nullptr && verb->scope == Verb::Scope::kAlways)
    return verb->handler(std::move(control));
  const Status status = check_serving();
  if (ctx_.failed()) return control->finish(status.code(), status.message());
  if (verb == nullptr || verb->scope == Verb::Scope::kPeer)
    return reject_unknown(std::move(control));
  if (verb->scope == Verb::Scope::kLeader) {
    if (!status.ok()) return control->finish(status.code(), status.message());
    if (!ctx_.leads()) return forwarder_.forward(std::move(control));
    return execute_as_leader(std::move(control));
  }
  verb->handler(std::move(control));
}

const Router::Route* Router::find_route(Bytes name) const {
  const auto found = routes_.find(name);
  return found != routes_.end() ? &found->second : nullptr;
}

void Router::execute_as_leader(ControlPtr control) {
  const Route* verb = find_route(control->verb);
  if (verb == nullptr || verb->scope != Verb::Scope::kLeader)
    return reject_unknown(std::move(control));
  leader_.admit(std::move(control), verb->handler);
}

void Router::resubmit_waiting() {
  std::vector<ProposalPtr> proposals;
  for (ForwardTable::Request& request : forwarder_.take_retries()) {
    if (!ctx_.leads()) {
      forwarder_.forward(std::move(request));
    } else if (auto* proposal = std::get_if<ProposalPtr>(&request)) {
      proposals.push_back(std::move(*proposal));
    } else {
      execute_as_leader(std::move(std::get<ControlPtr>(request)));
    }
  }
  if (!proposals.empty()) proposer_.propose(std::move(proposals));
}

void Router::on_forward_request(raft::NodeId from, const SharedBytes& payload) {
  Result<wire::ForwardRequest> request = wire::decode_forward_request(payload);
  if (!request) {
    ++ctx_.counters().messages_dropped;
    return;
  }
  const uint64_t bytes = request->command.size();
  auto proposal = std::make_unique<Proposal>();
  Status status = check_serving();
  if (status.ok() && !ctx_.leads()) status = {Code::kNotLeader, "this node is not the leader"};
  if (status.ok()) status = check_capacity(bytes);
  // A malformed command must not reach the log, where it would stop every node.
  if (status.ok()) status = check_command(request->command.view(), proposal.get());
  if (!status.ok()) {
    wire::ForwardResponse response;
    response.request = request->request;
    // A leader that rejects all requests is transferring leadership. Its successor serves this one.
    const bool handing_over = status.code() == Code::kClosed || status.code() == Code::kUnreachable;
    response.code = handing_over ? Code::kNotLeader : status.code();
    response.message = status.message();
    respond(from, wire::encode(response));
    return;
  }
  ++forwarded_requests_;
  forwarded_bytes_ += bytes;
  proposal->command = request->command.view();
  proposal->deadline_ms = ctx_.now_ms() + request->timeout_ms;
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
        post_response(from, answer, 1, bytes);
      });
  proposer_.propose(std::move(proposal));
}

void Router::on_control_request(raft::NodeId from, const SharedBytes& payload) {
  Result<wire::ControlRequest> request = wire::decode_control_request(payload);
  if (!request) {
    ++ctx_.counters().messages_dropped;
    return;
  }
  auto control = std::make_unique<Control>();
  control->verb = std::move(request->verb);
  control->json = std::move(request->json);
  control->deadline_ms = ctx_.now_ms() + request->timeout_ms;
  control->may_forward = false;
  control->caller = request->caller;
  control->from_node = request->from_node;
  const bool has_reserve = verb_named(control->verb).is_urgent() &&
                           forwarded_requests_ < 2 * ctx_.options().forwarded_requests_max;
  const Status capacity = has_reserve ? Status() : check_capacity(0);
  const uint64_t reserved = capacity.ok() ? 1 : 0;
  forwarded_requests_ += reserved;
  control->done = Completion<ControlOutcome>(
      [this, from, reserved, number = request->request](ControlOutcome&& outcome) {
        wire::ControlResponse answer{number, outcome.code, std::move(outcome.message),
                                     std::move(outcome.json)};
        post_response(from, answer, reserved, 0);
      });
  const Route* verb = find_route(control->verb);
  if (!capacity.ok()) {
    control->finish(capacity.code(), capacity.message());
  } else if (verb != nullptr && verb->scope == Verb::Scope::kPeer) {
    verb->handler(std::move(control));
  } else if (!ctx_.leads() || !check_serving().ok()) {  // the next leader serves it
    control->finish(Code::kNotLeader, "this node is not the leader, or is stepping down");
  } else {
    execute_as_leader(std::move(control));
  }
}

// Returns BUSY if another forwarded request of this size would exceed the limits.
Status Router::check_capacity(uint64_t bytes) const {
  const Options& options = ctx_.options();
  if (forwarded_requests_ >= options.forwarded_requests_max ||
      (forwarded_requests_ > 0 && forwarded_bytes_ + bytes > options.forwarded_bytes_max)) {
    return {Code::kBusy, "the leader has too many forwarded requests"};
  }
  return {};
}

// Releases the capacity that a request used and sends its response, both on the executor.
// [any-thread]
template <typename Response>
void Router::post_response(raft::NodeId to, const Response& response, uint64_t requests,
                           uint64_t bytes) {
  const uint64_t number = response.request;
  ctx_.ports().executor->post([=, this, frame = wire::encode(response)]() mutable {
    forwarded_requests_ -= requests;
    forwarded_bytes_ -= bytes;
    if (frame.size() > ctx_.options().payload_bytes_max())
      frame = too_large<Response>(number, frame.size());
    respond(to, std::move(frame));
  });
}

void Router::respond(raft::NodeId to, std::string frame) {
  // If the response is lost, the request times out on the other node.
  Status sent = ctx_.send_frame(to, std::move(frame));
  if (!sent.ok())
    KVS_LOG(kDebug, "node", "cannot send a response to {:016x}: {}", to.value, sent.to_string());
}

}  // namespace kvstore::node
