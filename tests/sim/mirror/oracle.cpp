#include "sim/mirror/oracle.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/commands/command_codec.hpp"
#include "support/mirroring.hpp"

namespace kvstore::sim::mirror {
namespace {

std::array<uint64_t, 3> numbers_of(const kv::FeedPosition& position) {
  return {position.revision, position.events, position.requests};
}

}  // namespace

void Oracle::on_applied(Checker& checker, SimNode&, const raft::Entry& entry,
                        const kv::CommandResult& result) {
  if (entry.id.index.value <= own_.applied) return;
  own_.applied = entry.id.index.value;
  if (entry.kind != raft::EntryKind::kCommand || result.code != Code::kOk) return;
  const kv::Command command = kv::decode_command(entry.data.view()).value().command;
  if (const auto* step = std::get_if<kv::MirrorCommand>(&command)) return note_step(checker, *step);
  const auto* end = std::get_if<kv::LeaseEnd>(&command);
  if (!own_.is_primary && (end != nullptr || std::holds_alternative<kv::Txn>(command) ||
                           std::holds_alternative<kv::LeaseGrant>(command)))
    checker.violated("only a primary writes", fmt::format("entry {}", own_.applied));
  if (end != nullptr) check_expiry(checker, *end);
}

void Oracle::note_step(Checker& checker, const kv::MirrorCommand& command) {
  const kv::MirrorStep step = kv::decode_mirror_step(command.step).value();
  if (std::holds_alternative<kv::InstallStep>(step))
    checker.coverage().count(Fault::kBaseInstalled);
  if (std::holds_alternative<kv::ApplyStep>(step)) checker.coverage().count(Fault::kFeedApplied);
  const auto* promote = std::get_if<kv::PromoteStep>(&step);
  own_.is_primary = promote != nullptr;
  if (promote == nullptr) return;
  own_.promoted_us = own_.promotions_us.at(promote->version);
  checker.coverage().count(promote->promotion == kv::Promotion::kSwitch ? Fault::kSwitch
                                                                        : Fault::kFailover);
}

void Oracle::check_expiry(Checker& checker, const kv::LeaseEnd& end) {
  for (const kv::LeaseRef& lease : end.leases) {
    checker.coverage().count(Fault::kLeaseEnded);
    const uint64_t age_us =
        checker.cluster().world.now_us() - std::max(own_.promoted_us, own_.renewals_us[lease.id]);
    if (age_us >= kTtlMs * kMs) continue;
    checker.violated("no lease ends early", fmt::format("lease {} after {} us", lease.id, age_us));
  }
}

void Oracle::on_state(Checker& checker, SimNode& node) {
  const std::unique_ptr<kv::View> view = node.store().open_view().value();
  const kv::MirrorStatus status = kv::read_mirror_status(*view, 0).value();
  const uint64_t revision = status.head.revision;
  const size_t keys = std::hash<std::string>()(test::describe_keys(*view));
  const size_t records = std::hash<std::string>()(test::describe_records(*view));
  const auto fail = [&](const char* invariant) {
    checker.violated(invariant, fmt::format("{} at revision {}", node.name(), revision));
  };
  own_.records.emplace(numbers_of(status.head), records);
  if (own_.keys.emplace(revision, keys).first->second != keys ||
      (peer_.keys.contains(revision) && peer_.keys.at(revision) != keys))
    return fail("a revision names one state");
  if (status.role != kv::MirrorRole::kStandby) return;
  const auto source = peer_.records.find(numbers_of(status.position));
  // A handover can lie inside a batch.  Any other position was read from a state.
  const bool is_equal = source != peer_.records.end() ? source->second == records
                                                      : revision == status.handover.revision;
  if (!is_equal || revision != status.position.revision) fail(name());
}

}  // namespace kvstore::sim::mirror
