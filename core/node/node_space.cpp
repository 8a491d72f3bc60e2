// The disk reserve. While any member's disk is nearly full:
// * Commands that grow the state are rejected before they reach the log.
// * Old history and the log tail are compacted early.
// * Deletes are throttled, because deleted data is first written to the history. The next batch
//   waits until that history is compacted and the store has released the space.
// * A range delete whose history might not fit is rejected, so that the client splits it.
#include <algorithm>

#include <fmt/format.h>

#include "base/log.hpp"
#include "kv/commands/command_codec.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

// A store releases the space of deleted keys when it rewrites its files, some seconds later.
constexpr uint64_t kReleaseMsMax = 5'000;
constexpr uint64_t kHistoryPartsMax = kv::kTxnHistoryBytesMax / kv::kPartBytes;

// Upper bound on what a command writes: almost nothing, history only, or more than it removes.
struct Effect {
  bool grows = false;
  uint64_t history_bytes = 0;
  bool divisible = false;  // a range delete that the client can split
};

void add_effect(const std::vector<kv::Op>& ops, Effect* effect) {
  for (const kv::Op& op : ops) {
    if (kv::traits_of(op.kind).stores_value) effect->grows = true;
    if (op.kind != kv::Op::Kind::kDelete) continue;
    const uint64_t limit = op.range.kind == kv::Range::Kind::kKey ? 1 : op.limit;
    const uint64_t keys = limit == 0 ? kHistoryPartsMax : std::min(limit, kHistoryPartsMax);
    effect->history_bytes += keys * kv::kPartBytes;
    effect->divisible |= keys > 1;
  }
}

// A command that does not decode is refused elsewhere.
Effect effect_of(Bytes encoded) {
  Effect effect;
  Result<kv::DecodedCommand> command = kv::decode_command(encoded);
  if (!command) return effect;
  if (const auto* txn = std::get_if<kv::Txn>(&command->command)) {
    add_effect(txn->then_ops, &effect);
    add_effect(txn->else_ops, &effect);
  } else if (std::holds_alternative<kv::LeaseEnd>(command->command)) {
    effect.history_bytes = kv::kTxnHistoryBytesMax;
  } else {
    effect.grows = std::holds_alternative<kv::UploadPart>(command->command) ||
                   std::holds_alternative<kv::LeaseGrant>(command->command);
  }
  return effect;
}

}  // namespace

void Node::on_disk_space(uint64_t free_bytes) {
  if (failed()) return;
  free_bytes_ = free_bytes;
  const uint64_t reserve = options_.disk_reserve_bytes;
  // Hysteresis: recover only somewhat above the reserve, to avoid flapping.
  const bool low = free_bytes < (space_low_ ? reserve + reserve / 8 : reserve);
  if (low == space_low_) return;
  space_low_ = low;
  if (low) {
    KVS_LOG(kError, "node", "low disk space: {} MiB free, less than disk_reserve_bytes ({} MiB)",
            free_bytes >> 20, reserve >> 20);
  } else {
    KVS_LOG(kInfo, "node", "disk space recovered: {} MiB free", free_bytes >> 20);
  }
  step(raft::DiskSpace{low});
  if (low) sync_state(ports_.clock->now_ms());  // a sync allows log compaction
}

uint64_t Node::history_bytes_max() const {
  const uint64_t usually = options_.history.bytes_max;
  return raft_->any_space_low() ? std::min(usually, options_.disk_reserve_bytes / 16) : usually;
}

// Returns the names of the active members whose disk is nearly full, or "" if there are none.
std::string Node::members_low_on_space() const {
  std::string names = space_low_ ? identity_.name : "";
  for (const raft::PeerStatus& peer : raft_->peers()) {
    if (!peer.space_low || !peer.recently_active) continue;
    const MemberInfo* member = membership_.find(peer.id);
    if (member != nullptr) names += (names.empty() ? "" : ", ") + member->name;
  }
  return names;
}

// Removes the proposals that must wait or are rejected. Returns true if any deletes remain.
bool Node::enforce_disk_reserve(std::vector<ProposalPtr>* proposals) {
  if (!leads() || !raft_->any_space_low()) return false;
  const std::string low = members_low_on_space();
  if (low.empty()) return false;
  const raft::Index last_deletion = std::min(last_deletion_, raft_->log().last().index);
  const uint64_t reserve = options_.disk_reserve_bytes;
  const uint64_t room = reserve / 4;
  const bool waited = ports_.clock->now_ms() >= last_deletion_ms_ + kReleaseMsMax;
  if (free_bytes_ >= reserve - room || waited) free_before_deletions_ = free_bytes_;
  const bool released = free_bytes_ + reserve / 32 >= free_before_deletions_;
  const bool settled =
      released && raft_->applied_index() >= last_deletion && applied_.history_bytes <= reserve / 8;
  uint64_t taken = 0;
  bool any = false;
  std::erase_if(*proposals, [&](ProposalPtr& proposal) {
    const Effect effect = effect_of(proposal->command);
    if (effect.grows) {
      proposal->fail(Code::kNoSpace,
                     fmt::format("the disk of {} is nearly full (limits.disk_reserve_bytes): only "
                                 "deletes and reads are served",
                                 low),
                     Committed::kNo);
      return true;
    }
    if (effect.history_bytes == 0) return false;
    // Its history might not fit on the disk, and then the state store would block forever.
    if (effect.divisible && effect.history_bytes > room) {
      proposal->fail(Code::kInvalid,
                     fmt::format("the disk of {} is nearly full: delete the range in batches of at "
                                 "most {} keys (limit)",
                                 low, std::max<uint64_t>(1, room / kv::kPartBytes)),
                     Committed::kNo);
      return true;
    }
    // The first delete is allowed regardless of its size.
    const bool goes = settled && (taken == 0 || taken + effect.history_bytes <= room);
    taken += effect.history_bytes;
    any |= goes;
    if (!goes) forwards_.wait_for_leader(std::move(proposal));
    return !goes;
  });
  return any;
}

}  // namespace kvstore::node
