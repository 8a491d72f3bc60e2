#include "node/requests/quota.hpp"

#include "kv/commands/command_codec.hpp"
#include "kv/mirror/state.hpp"

namespace kvstore::node {
namespace {

uint64_t data_bytes(const kv::Progress& state) {
  return state.stored_bytes + state.history_bytes;
}

bool adds_data(Bytes encoded) {
  const Result<kv::DecodedCommand> decoded = kv::decode_command(encoded);
  if (!decoded) return false;
  const auto* txn = std::get_if<kv::Txn>(&decoded->command);
  return txn != nullptr ? kv::may_grow(*txn)
                        : std::holds_alternative<kv::LeaseGrant>(decoded->command);
}

// A standby must take all that its source has.
bool is_enforced(const Context& ctx) {
  const AppliedReport& state = ctx.applied();
  return ctx.options().quota_bytes != 0 && (!state.mirror || state.mirror->is_primary());
}

}  // namespace

QuotaUsage quota_usage(const Options& options, const kv::Progress& state, uint64_t file_bytes,
                       uint64_t free_bytes) {
  if (options.quota_bytes != 0) return {data_bytes(state), options.quota_bytes};
  if (free_bytes == UINT64_MAX) return {file_bytes, 0};
  return {file_bytes, file_bytes + free_bytes - std::min(free_bytes, options.disk_reserve_bytes)};
}

std::optional<size_t> first_over_quota(const Context& ctx, const std::vector<ProposalPtr>& batch) {
  const AppliedReport& state = ctx.applied();
  if (!is_enforced(ctx)) return std::nullopt;
  // The history does not count while it has compacted changes, which are about to be removed.
  const bool will_shrink = state.removal_pending() || state.compacted_watchable;
  uint64_t bytes = will_shrink ? state.stored_bytes : data_bytes(state);
  for (size_t i = 0; i < batch.size(); ++i) {
    bytes += batch[i]->command.size();
    if (bytes > ctx.options().quota_bytes && adds_data(batch[i]->command)) return i;
  }
  return std::nullopt;
}

std::optional<kv::Compact> compaction_for_quota(const Context& ctx) {
  const AppliedReport& state = ctx.applied();
  if (!is_enforced(ctx) || !state.compacted_watchable ||
      data_bytes(state) < ctx.options().quota_bytes / 10 * 9)
    return std::nullopt;
  return kv::Compact{state.compacted_revision, kv::kCompactChangesMax, /*watchable=*/false};
}

kv::AlarmChange quota_alarm(const Context& ctx) {
  // Clients know a member that was added by its address under the id of that admission.
  const MemberInfo* self = ctx.membership().find(ctx.identity().id);
  const bool was_admitted = self != nullptr && self->admission_id;
  const raft::NodeId id = was_admitted ? self->admission_id : ctx.identity().id;
  return {{kv::Alarm::Kind::kNoSpace, id.value}, /*is_active=*/true};
}

}  // namespace kvstore::node
