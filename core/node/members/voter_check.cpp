#include "node/members/voter_check.hpp"

#include <fmt/format.h>

namespace kvstore::node {

Status VoterCheck::check(const raft::Configuration& wanted) {
  if (wanted.voter_count() == ctx_.raft().configuration().voter_count()) return Status();
  if (wanted.voter_count() == 0)
    return {Code::kConflict, "cannot remove or demote the last voter", Reason::kQuorumLoss};
  const uint64_t now_ms = ctx_.now_ms();
  if (round_ == 0) {
    round_ = ctx_.raft().read_round() + 1;
    held_ = ctx_.raft().commit_index();
    deadline_ms_ = now_ms + 2 * ctx_.options().read_retry_ms;
  }
  const size_t ready = ctx_.raft().ready_voters(wanted, round_, held_);
  if (force_ == Force::kYes || ready >= wanted.quorum()) return Status();
  if (now_ms < deadline_ms_) return {Code::kBusy, "waiting for the remaining voters to respond"};
  return {Code::kConflict,
          fmt::format("only {} of the {} remaining voters are reachable and up to date, fewer than "
                      "their quorum of {}: start the others first{}",
                      ready, wanted.voter_count(), wanted.quorum(),
                      force_ == Force::kNo ? ", or remove it with force=true" : ""),
          Reason::kQuorumLoss};
}

}  // namespace kvstore::node
