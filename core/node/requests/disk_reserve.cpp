#include "node/requests/disk_reserve.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/mirror/steps.hpp"
#include "wire/feed_space.hpp"

namespace kvstore::node {
namespace {

// A store releases the space of deleted keys when it rewrites its files, some seconds later.
constexpr uint64_t kReleaseMsMax = 5'000;
// A delete or an expiry that had to wait is tried again within this time, unless it has ended.
constexpr uint64_t kRetryMsMax = 500;
constexpr uint64_t kHistoryPartsMax = kv::kTxnHistoryBytesMax / kv::kPartBytes;
// A put that keeps its value writes it twice: to the new version and to the history.
constexpr uint64_t kUnappliedCopiesMax = kHistoryPartsMax / 2;
// The backlog is never limited to less than this. Smaller commands do not wait for it.
constexpr uint64_t kBacklogBytesMin = 4 << 20;
constexpr uint64_t kSmallCommandBytes = 4 << 10;
// An engine needs more space than the pairs that it stores.
constexpr uint64_t kBaseSpaceFactor = 2;
// With a smaller share, deletes would take too long.
constexpr uint64_t kShareBytesMin = 4 * kBacklogBytesMin;

// Upper bound on what a command writes: almost nothing, history only, or more than it removes.
struct Effect {
  bool grows = false;
  uint64_t history_bytes = 0;
  bool divisible = false;  // a range delete that the client can split
  bool expires = false;    // the leader ends leases
};

void add_effect(const std::vector<kv::Op>& ops, Effect* effect) {
  for (const kv::Op& op : ops) {
    if (kv::traits_of(op.kind).stores_value) effect->grows = true;
    for (const kv::Txn& nested : op.nested) {
      add_effect(nested.then_ops, effect);
      add_effect(nested.else_ops, effect);
    }
    if (op.kind != kv::Op::Kind::kDelete) continue;
    const uint64_t limit = op.range.kind == kv::Range::Kind::kKey ? 1 : op.limit;
    const uint64_t keys = limit == 0 ? kHistoryPartsMax : std::min(limit, kHistoryPartsMax);
    effect->history_bytes += keys * kv::kPartBytes;
    effect->divisible |= keys > 1;
  }
}

// A mirror sends a step without records to ask whether puts would be accepted.
void add_effect(const kv::ApplyStep& step, Effect* effect) {
  const auto records = kv::decode_feed(step.records);
  effect->grows = step.upload_id != 0 || !records || records->empty() ||
                  std::ranges::any_of(*records, wire::needs_space);
  if (effect->grows) return;
  const auto is_change = [](const kv::FeedRecord& record) {
    return std::holds_alternative<kv::KeyChange>(record);
  };
  const auto keys = static_cast<uint64_t>(std::ranges::count_if(*records, is_change));
  effect->history_bytes = std::min(keys, kHistoryPartsMax) * kv::kPartBytes;
}

// A command that does not decode is refused elsewhere.
Effect effect_of(Bytes encoded) {
  Effect effect;
  Result<kv::DecodedCommand> command = kv::decode_command(encoded);
  if (!command) return effect;
  if (const auto* txn = std::get_if<kv::Txn>(&command->command)) {
    add_effect(txn->then_ops, &effect);
    add_effect(txn->else_ops, &effect);
  } else if (const auto* end = std::get_if<kv::LeaseEnd>(&command->command)) {
    effect.expires = end->is_expiry();
    effect.history_bytes = kv::kTxnHistoryBytesMax;
  } else if (const auto* mirror = std::get_if<kv::MirrorCommand>(&command->command)) {
    const Result<kv::MirrorStep> step = kv::decode_mirror_step(mirror->step);
    if (!step) return effect;
    effect.grows = std::holds_alternative<kv::InstallStep>(*step);
    if (const auto* apply = std::get_if<kv::ApplyStep>(&*step)) add_effect(*apply, &effect);
  } else {
    effect.grows = std::holds_alternative<kv::UploadPart>(command->command) ||
                   std::holds_alternative<kv::LeaseGrant>(command->command);
  }
  return effect;
}

}  // namespace

bool DiskReserve::on_disk_space(uint64_t free_bytes, uint64_t needed_bytes) {
  free_bytes_ = free_bytes;
  needed_bytes_ = needed_bytes;
  return update();
}

bool DiskReserve::on_unapplied_bytes(uint64_t bytes) {
  unapplied_bytes_ = bytes;
  return update();
}

// An unapplied put may not be in the log's files yet. It will also write its value to the state,
// and move the previous one to the history. The base of a standby is installed beside the old
// state.
uint64_t DiskReserve::available() const {
  return available_bytes(
      free_bytes_,
      needed_bytes_ + 3 * unapplied_bytes_ + kBaseSpaceFactor * ctx_.applied().base_bytes,
      ctx_.options().disk_reserve_bytes);
}

uint64_t DiskReserve::share() const {
  const uint64_t reserve = ctx_.options().disk_reserve_bytes;
  return std::min(reserve, std::max(kShareBytesMin, reserve / replicas_));
}

std::string DiskReserve::shortage() const {
  const uint64_t excess_mib = (free_bytes_ - available()) >> 20;
  return fmt::format(
      "{} MiB are free, less than limits.disk_reserve_bytes ({} MiB){}", free_bytes_ >> 20,
      ctx_.options().disk_reserve_bytes >> 20,
      excess_mib == 0 ? ""
                      : fmt::format(" plus {} MiB for pending writes and compactions", excess_mib));
}

bool DiskReserve::update() {
  const uint64_t reserve = ctx_.options().disk_reserve_bytes;
  const bool low = available() < (space_.low ? sufficient_bytes(reserve) : reserve);
  const bool is_bystander = low && is_bystander_;
  const raft::DiskSpace before = std::exchange(space_, {low, is_bystander});
  if (low != before.low || is_bystander != before.is_bystander) ctx_.step(raft::DiskSpace(space_));
  if (low == before.low) return false;
  if (low) {
    KVS_LOG(kError, "node", "low disk space: {}", shortage());
  } else {
    KVS_LOG(kInfo, "node", "disk space recovered: {} MiB free", free_bytes_ >> 20);
  }
  return low;
}

// Returns true if a member is short of space, and this group is not a bystander there.
bool DiskReserve::is_blamed() const {
  return (space_.low && !space_.is_bystander) ||
         std::ranges::any_of(ctx_.raft().peers(), [](const raft::PeerStatus& peer) {
           return peer.space_low && peer.recently_active && !peer.is_bystander;
         });
}

// A bystander's deletes may not grow its history much, so that they still free space.
uint64_t DiskReserve::spared_history_bytes() const {
  if (ctx_.now_ms() < blamed_until_ms_ || is_blamed()) return 0;
  return history_before_deletes_.value_or(ctx_.applied().history_bytes);
}

uint64_t DiskReserve::history_bytes_max() const {
  const uint64_t usually = ctx_.options().history.bytes_max;
  const bool is_short = ctx_.raft().any_space_low() || ctx_.now_ms() < delete_waits_until_ms_;
  return is_short ? std::min(usually, spared_history_bytes() + share() / 16) : usually;
}

uint64_t DiskReserve::backlog_bytes_max() const {
  return std::max(kBacklogBytesMin, share() / 4);
}

// Returns the names of the active members whose disk is nearly full, or "" if there are none.
std::string DiskReserve::members_low_on_space() const {
  std::string names = space_.low ? ctx_.identity().name : "";
  for (const raft::PeerStatus& peer : ctx_.raft().peers()) {
    if (!peer.space_low || !peer.recently_active) continue;
    const MemberInfo* member = ctx_.membership().find(peer.id);
    if (member != nullptr) names += (names.empty() ? "" : ", ") + member->name;
  }
  return names;
}

void DiskReserve::note_shortages() {
  if (!ctx_.leads() || !ctx_.raft().any_space_low()) return history_before_deletes_.reset();
  const uint64_t until_ms = ctx_.now_ms() + kReleaseMsMax;
  if (is_blamed()) blamed_until_ms_ = until_ms + kRetryMsMax;
  if (space_.low) paces_until_ms_ = until_ms;
  for (const raft::PeerStatus& peer : ctx_.raft().peers()) {
    if (peer.space_low && peer.recently_active)
      paces_until_ms_ = paces_followers_until_ms_ = until_ms;
  }
}

// A follower gets kReleaseMsMax for each quarter of the share that moves to the history.
void DiskReserve::on_applied() {
  if (!ctx_.leads()) history_before_deletes_.reset();
  const uint64_t before = std::exchange(history_bytes_, ctx_.applied().history_bytes);
  const uint64_t room = share() / 4;
  if (room == 0 || history_bytes_ <= before || ctx_.now_ms() >= paces_followers_until_ms_) return;
  const uint64_t now_ms = ctx_.now_ms();
  const uint64_t release_ms = kReleaseMsMax * std::min(history_bytes_ - before, room) / room;
  followers_released_ms_ =
      std::min(std::max(followers_released_ms_, now_ms) + release_ms, now_ms + kReleaseMsMax);
}

bool DiskReserve::enforce(std::vector<ProposalPtr>* proposals, std::vector<ProposalPtr>* deferred) {
  note_shortages();
  if (!ctx_.leads() || ctx_.now_ms() >= paces_until_ms_) return false;
  const std::string low = members_low_on_space();
  const raft::Index last_deletion = std::min(last_deletion_, ctx_.raft().log().last().index);
  const uint64_t reserve = ctx_.options().disk_reserve_bytes;
  const uint64_t room = share() / 4;
  const bool waited = ctx_.now_ms() >= last_deletion_ms_ + kReleaseMsMax;
  if (available() >= reserve - reserve / 4 || waited) free_before_deletions_ = free_bytes_;
  const bool released = free_bytes_ + reserve / 32 >= free_before_deletions_ &&
                        ctx_.now_ms() + kReleaseMsMax / 8 >= followers_released_ms_;
  const bool settled = released && ctx_.raft().applied_index() >= last_deletion &&
                       ctx_.applied().history_bytes <= spared_history_bytes() + share() / 8;
  uint64_t taken = 0;
  bool any = false;
  std::erase_if(*proposals, [&](ProposalPtr& proposal) {
    const Effect effect = effect_of(proposal->command);
    if (effect.grows && !low.empty()) {
      proposal->fail(Code::kNoSpace,
                     fmt::format("the disk of {} is nearly full (limits.disk_reserve_bytes): only "
                                 "deletes and reads are served",
                                 low),
                     Committed::kNo);
      return true;
    }
    if (effect.history_bytes == 0) return false;
    // Its history might not fit on the disk, and then the state store would block forever.
    if (effect.divisible && effect.history_bytes > room && !low.empty()) {
      proposal->fail(Code::kInvalid,
                     fmt::format("the disk of {} is nearly full: delete the range in batches of at "
                                 "most {} keys (limit)",
                                 low, std::max<uint64_t>(1, room / kv::kPartBytes)),
                     Committed::kNo);
      return true;
    }
    // The first delete is allowed regardless of its size.
    const bool yields = !effect.expires && ctx_.now_ms() < expiry_waits_until_ms_;
    const bool goes = settled && !yields && (taken == 0 || taken + effect.history_bytes <= room);
    if (!yields) taken += effect.history_bytes;
    any |= goes;
    if (goes && effect.expires) expiry_waits_until_ms_ = 0;
    if (goes) return false;
    delete_waits_until_ms_ = ctx_.now_ms() + kRetryMsMax;
    // An expiry must not wait: after a re-election, its leases could be renewed in the meantime.
    // The leader decides again on the next tick.
    if (effect.expires) {
      expiry_waits_until_ms_ = ctx_.now_ms() + kRetryMsMax;
      proposal->fail(Code::kBusy, "earlier deletes are still being applied", Committed::kNo);
    } else {
      deferred->push_back(std::move(proposal));
    }
    return true;
  });
  return any;
}

void DiskReserve::throttle_backlog(std::vector<ProposalPtr>* proposals,
                                   std::vector<ProposalPtr>* deferred) const {
  if (ctx_.options().disk_reserve_bytes == 0 || !ctx_.leads()) return;
  const auto is_large = [](const ProposalPtr& p) { return p->command.size() > kSmallCommandBytes; };
  if (std::ranges::none_of(*proposals, is_large)) return;
  // The count lacks the entries since the last flush, such as a burst of forwarded writes.
  uint64_t backlog = unapplied_bytes_;
  for (const raft::LogWrite& write : ctx_.output().log_writes) {
    for (const raft::Entry& entry : write.entries) backlog += entry_bytes(entry);
  }
  std::erase_if(*proposals, [&](ProposalPtr& proposal) {
    const uint64_t bytes = proposal->command.size();
    const bool waits = is_large(proposal) && backlog >= backlog_bytes_max();
    if (waits) {
      deferred->push_back(std::move(proposal));
    } else {
      backlog += bytes;
    }
    return waits;
  });
}

void DiskReserve::throttle_copies(std::vector<ProposalPtr>* proposals,
                                  std::vector<ProposalPtr>* deferred) {
  raft::Index index = ctx_.raft().log().last().index;
  last_copy_ = std::min(last_copy_, index);  // it may have been rejected or truncated
  if (ctx_.raft().applied_index() >= last_copy_) copies_ = 0;
  std::erase_if(*proposals, [&](ProposalPtr& proposal) {
    if (proposal->copies != 0 && copies_ >= kUnappliedCopiesMax) {
      deferred->push_back(std::move(proposal));
      return true;
    }
    ++index.value;
    copies_ += proposal->copies;
    if (proposal->copies != 0) last_copy_ = index;
    return false;
  });
}

void DiskReserve::on_deletes_appended() {
  last_deletion_ = ctx_.raft().log().last().index;
  last_deletion_ms_ = ctx_.now_ms();
  if (!history_before_deletes_) history_before_deletes_ = ctx_.applied().history_bytes;
}

}  // namespace kvstore::node
