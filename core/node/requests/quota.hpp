// The quota of Options::quota_bytes.
//
// The leader puts the alarm NOSPACE into the log, ahead of the first command that would exceed the
// quota. The state machine then refuses that command and later ones. A client that got the error
// therefore also sees the alarm, and members with different quotas still agree on each result.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "node/context.hpp"

namespace kvstore::node {

struct QuotaUsage {
  uint64_t bytes = 0;
  uint64_t bytes_max = 0;  // 0: unknown
};
// Without a quota, returns the size of the state's files and the size at which the disk is nearly
// full. `free_bytes` is UINT64_MAX if it is unknown.
QuotaUsage quota_usage(const Options& options, const kv::Progress& state, uint64_t file_bytes,
                       uint64_t free_bytes);

// Returns the position of the first proposal that would exceed the quota.
std::optional<size_t> first_over_quota(const Context& ctx, const std::vector<ProposalPtr>& batch);
kv::AlarmChange quota_alarm(const Context& ctx);

// A client's compaction keeps the changes of its own revision for watches. If that revision deleted
// keys to make room, their values still count. Near the quota, returns the command that drops them.
std::optional<kv::Compact> compaction_for_quota(const Context& ctx);

}  // namespace kvstore::node
