#include "controller/keyspaces/directory_keeper.hpp"

#include "kv/auth/directory.hpp"
#include "kv/mirror/state.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kDirectoryChangeTimeoutMs = 10'000;
constexpr uint64_t kDirectoryRetryMs = 50;

}  // namespace

void DirectoryKeeper::follow(const Keyspace& keyspace) {
  const AppliedReport& applied = ctx_.applied();
  if (!ctx_.leads() || ctx_.now_ms() < next_attempt_ms_ || home_ == nullptr ||
      applied.rules == nullptr || applied.feature_level < kv::kIdentityLevel)
    return;
  // A new group has no directory that would stop a copy from before an acknowledged revocation.
  if (home_->revision() < keyspace.rules_revision) return;
  const kv::auth::Rules& own = *applied.rules;
  const bool is_primary = !applied.mirror || applied.mirror->is_primary();
  const std::tuple current{home_->revision(), own.stamp(), is_primary};
  if (current == settled_) return;
  const kv::auth::Standing standing{is_primary, keyspace.is_born_unified() && own.revision() == 0,
                                    keyspace.root_password_hash};
  const auto change = kv::auth::next_directory_change(own, *home_, standing);
  if (!change) {
    settled_ = current;
    return;
  }
  next_attempt_ms_ = UINT64_MAX;
  proposer_.propose(
      *change, ctx_.now_ms() + kDirectoryChangeTimeoutMs, [this](ProposalOutcome&& outcome) {
        next_attempt_ms_ = outcome.code == Code::kOk ? 0 : ctx_.now_ms() + kDirectoryRetryMs;
      });
}

}  // namespace kvstore::node
