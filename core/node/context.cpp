#include "node/context.hpp"

#include <algorithm>

#include "kv/apply/state_machine.hpp"

namespace kvstore::node {

AppliedReport AppliedReport::of(kv::StateMachine* machine) {
  return {machine->progress(),
          {machine->applied_index()},
          0,
          machine->take_lease_changes(),
          machine->rules(),
          machine->catalog(),
          machine->mirror(),
          machine->base_bytes()};
}

Context::Context(Options options, Identity identity, raft::Restored restored,
                 const AppliedReport& applied, const Ports& ports)
    : options_(std::move(options)),
      ports_(ports),
      identity_(std::move(identity)),
      raft_(options_.raft, std::move(restored)) {
  KVS_ASSERT(identity_.id && identity_.id == options_.raft.id);
  identity_.version_max = options_.feature_level_max;
  identity_.holds_level = options_.hold_feature_level;
  identity_.keeps_history = options_.history == kKeepUntilCompacted;
  identity_.zone = options_.zone;
  identity_.version_min = applied.feature_level;
  set_applied(applied);
  earlier_compaction_ = applied.compacted_revision;
}

bool Context::is_empty() const {
  return applied_.index.value == 0 && raft_.log().last().index.value == 0 && !installing_;
}

void Context::step(raft::Event event) {
  if (!failed()) raft_.step(std::move(event), &output_);
}

Status Context::send(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages) const {
  Status sent = ports_.transport->send(to, lane, std::move(messages));
  KVS_ASSERT(sent.code() != Code::kInvalid);
  return sent;
}

Status Context::send_frame(raft::NodeId to, std::string frame) const {
  std::vector<wire::EncodedMessage> one(1);
  one[0].bytes = frame.size();
  one[0].parts.push_back(SharedBytes(std::move(frame)));
  return send(to, Lane::kClient, std::move(one));
}

void Context::set_applied(const AppliedReport& report) {
  if (report.compacted_revision != applied_.compacted_revision)
    earlier_compaction_ = applied_.compacted_revision;
  applied_ = report;
  applied_.leases = {};
}

uint64_t first_number(uint64_t seed, Clock* clock) {
  return (seed ^ clock->wall_ms() * 0x9e3779b97f4a7c15u) >> 2;
}

}  // namespace kvstore::node
