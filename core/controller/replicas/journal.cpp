#include "controller/replicas/journal.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "base/assert.hpp"
#include "base/codec.hpp"

namespace kvstore::node {
namespace {

constexpr raft::Term kRecordTerm{1};
enum RecordFlags : uint8_t { kIsWrite = 1, kHasHardState = 2, kTruncates = 4, kAllFlags = 7 };
constexpr size_t kEncodedEntryBytesMin = 8;

void encode_write(const raft::LogWrite& write, Encoder* e) {
  e->u8(static_cast<uint8_t>(kIsWrite | (write.hard_state ? kHasHardState : 0) |
                             (write.truncate_from ? kTruncates : 0)));
  if (write.hard_state) {
    e->varint(write.hard_state->term.value);
    e->varint(write.hard_state->voted_for.value);
    e->varint(write.hard_state->commit.value);
  }
  if (write.truncate_from) e->varint(write.truncate_from->value);
  e->varint(write.entries.size());
  for (const raft::Entry& entry : write.entries) {
    e->varint(entry.id.term.value);
    e->varint(entry.id.index.value);
    e->u8(static_cast<uint8_t>(entry.kind));
    e->u32(entry.crc);
    e->bytes(entry.data.view());
  }
}

// Returns nothing for a record that voids the earlier ones.
std::optional<raft::LogWrite> decode_write(Decoder* d) {
  const uint8_t flags = d->u8();
  if (flags == 0) return std::nullopt;
  if (flags > kAllFlags || (flags & kIsWrite) == 0) d->fail();
  raft::LogWrite write;
  if ((flags & kHasHardState) != 0)
    write.hard_state = raft::HardState{{d->varint()}, {d->varint()}, {d->varint()}};
  if ((flags & kTruncates) != 0) write.truncate_from = raft::Index{d->varint()};
  write.entries.resize(d->count(kEncodedEntryBytesMin));
  for (raft::Entry& entry : write.entries) {
    entry.id = {{d->varint()}, {d->varint()}};
    entry.kind = static_cast<raft::EntryKind>(d->u8());
    entry.crc = d->u32();
    entry.data = SharedBytes::copy_of(d->bytes());
  }
  return write;
}

// Makes `sum` have the effect of itself and then `next`.  Its truncation says where its entries
// begin.  Returns false if there is a gap.
bool add_write(raft::LogWrite* sum, raft::LogWrite next) {
  if (next.hard_state) sum->hard_state = next.hard_state;
  if (!next.truncate_from && next.entries.empty()) return true;
  const raft::Index from = next.truncate_from ? *next.truncate_from : next.entries[0].id.index;
  sum->truncate_from = std::min(from, sum->truncate_from.value_or(from));
  const uint64_t kept = from - *sum->truncate_from;
  if (kept > sum->entries.size()) return false;
  sum->entries.resize(kept);
  std::ranges::move(next.entries, std::back_inserter(sum->entries));
  return true;
}

// Returns true if the write would take back a term, a vote, or entries that must stay.
bool undoes_promise(const raft::LogWrite& write, const WritableLog::Extent& log) {
  const raft::HardState& has = log.hard_state;
  const raft::HardState gets = write.hard_state.value_or(has);
  if (gets.term < has.term) return true;
  if (gets.term == has.term && has.voted_for && gets.voted_for != has.voted_for) return true;
  // A leader never replaces its own entries.
  const raft::Index kept =
      log.last.term == gets.term ? log.last.index : std::min(has.commit, log.last.index);
  return write.truncate_from && *write.truncate_from + write.entries.size() <= kept;
}

Status repeat(raft::LogWrite missed, WritableLog* log) {
  const Result<WritableLog::Extent> extent = log->extent();
  if (!extent) return extent.status();
  if (missed.truncate_from) {
    const raft::Index first = extent->base.index + 1;
    std::erase_if(missed.entries, [first](const raft::Entry& e) { return e.id.index < first; });
    missed.truncate_from = std::max(*missed.truncate_from, first);
  }
  return log->write(missed, /*syncs=*/true);
}

}  // namespace

// ---- Starting

Status Journal::restore(const raft::Entry& record) {
  Decoder d(record.data.view());
  const raft::NodeId replica{d.varint()};
  std::optional<raft::LogWrite> write = decode_write(&d);
  if (!d.done() || (write && !add_write(&members_[replica].missed, std::move(*write))))
    return corrupt(fmt::format("record {} of the journal is damaged", record.id.index.value));
  if (!write) {
    members_.erase(replica);
  } else if (Member& member = members_[replica]; !member.oldest) {
    member.oldest = Position{record.id.index, end_.bytes};
  }
  end_.bytes += raft::entry_bytes(record);
  return Status();
}

Status Journal::start() {
  const Result<WritableLog::Extent> extent = file_->extent();
  if (!extent) return extent.status();
  end_.index = extent->last.index + 1;
  // A killed process may have left the last records only in the page cache.
  return file_->write({}, /*syncs=*/true);
}

Status Journal::start_again() {
  end_ = {{1}, 0};
  compacted_bytes_ = 0;
  for (auto& [replica, member] : members_) {
    if (Status s = sync_member(replica, &member); !s.ok()) return s;
  }
  return flush();
}

// ---- Members

Status Journal::check(raft::NodeId replica, const WritableLog& log) const {
  if (!has_records(replica)) return Status();
  const raft::LogWrite& missed = members_.at(replica).missed;
  const Result<WritableLog::Extent> extent = log.extent();
  if (!extent) return extent.status();
  if (missed.truncate_from > extent->last.index + 1) {
    return corrupt(
        fmt::format("its log is an old copy: it ends at index {}, but the journal continues at {}",
                    extent->last.index.value, missed.truncate_from->value));
  }
  if (!undoes_promise(missed, *extent)) return Status();
  return corrupt("the folder journal is an old copy: this replica's log is ahead of it");
}

std::optional<raft::LogId> Journal::last_restored(raft::NodeId replica) const {
  if (!has_records(replica)) return std::nullopt;
  const auto& entries = members_.at(replica).missed.entries;
  return entries.empty() ? std::nullopt : std::optional(entries.back().id);
}

Status Journal::attach(raft::NodeId replica, WritableLog* log) {
  Member& member = members_[replica];
  if (Status s = repeat(std::exchange(member.missed, {}), log); !s.ok()) return s;
  member.log = log;
  return settle(replica);
}

Status Journal::settle(raft::NodeId replica) {
  if (Status s = sync_member(replica, &members_.at(replica)); !s.ok()) return s;
  return flush();
}

Status Journal::detach(raft::NodeId replica) {
  Status settled = settle(replica);
  members_.erase(replica);
  return settled;
}

void Journal::drop_absent(FunctionRef<bool(raft::NodeId)> is_deleted) {
  std::erase_if(members_, [&](const auto& member) {
    return member.second.log == nullptr && is_deleted(member.first);
  });
}

// After the next flush(), the member no longer needs its present records.
Status Journal::sync_member(raft::NodeId replica, Member* member) {
  if (!member->oldest) return Status();
  if (member->log == nullptr) {
    // Its folder may come back, and would lack acknowledged writes.  So they move to the end.
    member->oldest->index = end_.index;
    add_record(replica, &member->missed);
    member->oldest->bytes = end_.bytes;
    return Status();
  }
  if (Status s = member->log->write({}, /*syncs=*/true); !s.ok()) return s;
  member->oldest.reset();
  add_record(replica, nullptr);
  return Status();
}

// ---- Writing

Status Journal::write(std::span<const Write> writes, FunctionRef<void(const Write&)> on_durable) {
  if (Status s = limit_lag(); !s.ok()) return s;
  for (const Write& one : writes) {
    Member& member = members_.at(one.replica);
    KVS_ASSERT(member.log != nullptr);
    const bool is_alone = writes.size() == 1 && !member.oldest;
    if (is_alone || raft::data_bytes(one.write) > limits_.write_bytes_max) {
      if (Status s = sync_member(one.replica, &member); !s.ok()) return s;
    } else {
      if (!member.oldest) member.oldest = end_;
      add_record(one.replica, &one.write);
    }
  }
  // First, because a log that has records must never be ahead of them.
  if (Status s = flush(); !s.ok()) return s;
  for (const bool is_recorded : {true, false}) {
    for (const Write& one : writes) {
      const Member& member = members_.at(one.replica);
      if (member.oldest.has_value() != is_recorded) continue;
      KVS_ASSERT(added_.entries.empty());  // its record, or the one that settles it, is durable
      if (Status s = member.log->write(one.write, /*syncs=*/!is_recorded); !s.ok()) return s;
      on_durable(one);
    }
  }
  return Status();
}

// Syncs one log at a time, so that no write waits for all of them, unless that is too slow.
Status Journal::limit_lag() {
  const uint64_t end = end_.bytes;
  uint64_t lag_max = limits_.lag_bytes;
  for (auto& [replica, member] : members_) {
    if (!member.oldest || end - member.oldest->bytes <= lag_max) continue;
    if (Status s = sync_member(replica, &member); !s.ok()) return s;
    lag_max = 2 * limits_.lag_bytes;
  }
  return Status();
}

// A record without a write voids the earlier ones of its replica.
void Journal::add_record(raft::NodeId replica, const raft::LogWrite* write) {
  std::string data;
  if (write != nullptr) data.reserve(raft::data_bytes(*write) + 32 * (write->entries.size() + 1));
  Encoder e(&data);
  e.varint(replica.value);
  write != nullptr ? encode_write(*write, &e) : e.u8(0);
  raft::Entry& record = added_.entries.emplace_back();
  record.id = {kRecordTerm, end_.index};
  record.kind = raft::EntryKind::kCommand;
  record.crc = raft::entry_crc(record.id, record.kind, data);
  record.data = SharedBytes(std::move(data));
  end_ = {end_.index + 1, end_.bytes + raft::entry_bytes(record)};
}

Status Journal::flush() {
  if (added_.entries.empty()) return Status();
  KVS_ASSERT(added_.entries.back().id.index + 1 == end_.index);
  if (Status s = file_->write(added_, /*syncs=*/true); !s.ok()) return s;
  added_.entries.clear();
  Position needed = end_;
  for (const auto& [replica, member] : members_) {
    if (member.oldest && member.oldest->index < needed.index) needed = *member.oldest;
  }
  // A compaction costs a sync.
  if (needed.bytes <= compacted_bytes_ + limits_.lag_bytes / 4) return Status();
  compacted_bytes_ = needed.bytes;
  return file_->compact({kRecordTerm, {needed.index.value - 1}});
}

}  // namespace kvstore::node
