#include "kv/apply/leases.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "kv/commands/validate.hpp"
#include "kv/range.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

// When unconsumed changes outnumber the leases by this much, a full list replaces them.
constexpr size_t kChangesSlack = 4096;
constexpr uint64_t kKeysReadBytesMax = 1 << 20;
// Shares apply when only this fraction of the limit is free.
constexpr uint64_t kSharedFraction = 8;
// A user who cannot write has no use for many leases, and gets this fraction of the free ones.
constexpr uint64_t kNonWriterFraction = 256;

Status too_many(uint64_t leases_max) {
  return Status(
      Code::kBusy,
      fmt::format("too many leases: the limit is {} leases and keys with a TTL", leases_max),
      Reason::kTooManyLeases);
}

WriteOp put(std::string key, std::string value) {
  return {WriteOp::Kind::kPut, kTableSystem, std::move(key), std::move(value)};
}

WriteOp erase(std::string key) {
  return {WriteOp::Kind::kDelete, kTableSystem, std::move(key), {}};
}

}  // namespace

Status Leases::load(View& view) {
  leases_.clear();
  counts_.clear();
  starts_.clear();
  time_ms_ = 0;
  roll_back();
  const Status scanned = scan_system(view, kLeasePrefix, [this](Bytes key, Bytes value) {
    const auto id = parse_lease_key(key);
    const auto record = decode_lease(value);
    if (id && record) insert(*id, *record);
    return record ? id.status() : record.status();
  });
  const Status times = scan_system(view, kLeaseTimePrefix, [this](Bytes key, Bytes value) {
    const Result<LeaseTime> time = decode_lease_time(key, value);
    if (time) (time->id == 0 ? time_ms_ : starts_[time->id]) = time->time_ms;
    return time.status();
  });
  note_all();
  return scanned.ok() ? times : scanned;
}

const LeaseRecord* Leases::find(uint64_t id) const {
  auto it = leases_.find(id);
  return it == leases_.end() ? nullptr : &it->second;
}

// Returns BUSY unless one more lease or TTL may be created.
Status Leases::check_room() const {
  if (holder_.is_unlimited) return Status();
  const uint64_t used = leases_.size() + created_ - removed_;
  if (used >= leases_max_) return too_many(leases_max_);
  // A TTL may always replace another, or a user at the limit could not keep keys alive.
  if (holder_.user == 0 || created_ < removed_) return Status();
  const auto counted = counts_.find(holder_.user);
  const uint64_t held = (counted != counts_.end() ? counted->second : 0) + created_ - removed_;
  const uint64_t free = leases_max_ - used;
  if (holder_.is_writer ? free > leases_max_ / kSharedFraction || held < free
                        : held * kNonWriterFraction < free)
    return Status();
  return {
      Code::kBusy,
      fmt::format("too many leases: this user{} has {} leases and keys with a TTL, and the rest "
                  "of the limit of {} is reserved for other users",
                  holder_.is_writer ? "" : ", who has no write permission,", held, leases_max_),
      Reason::kTooManyLeases};
}

void Leases::insert(uint64_t id, const LeaseRecord& lease) {
  leases_[id] = lease;
  counts_[lease.owner]++;
}

void Leases::forget(uint64_t id) {
  const auto lease = leases_.extract(id);
  if (lease && --counts_[lease.mapped().owner] == 0) counts_.erase(lease.mapped().owner);
  starts_.erase(id);
}

void Leases::erase_records(uint64_t id, std::vector<WriteOp>* ops) const {
  ops->push_back(erase(lease_key(id)));
  if (starts_.contains(id)) ops->push_back(erase(lease_time_key(id)));
}

Status Leases::grant(const LeaseGrant& grant, uint64_t generation, uint64_t owner,
                     std::vector<WriteOp>* ops) {
  if (grant.id == 0 || grant.id > kLeaseIdMax)
    return Status(Code::kInvalid,
                  fmt::format("lease id {} is not in 1..{}", grant.id, kLeaseIdMax));
  if (Status s = validate_ttl(grant.ttl_ms, kLeaseTtlMsMax); !s.ok()) return s;
  if (find(grant.id) != nullptr)
    return Status(Code::kConflict, fmt::format("lease {} already exists", grant.id),
                  Reason::kLeaseExists);
  if (Status s = check_room(); !s.ok()) return s;
  add(grant.id, {grant.ttl_ms, generation, false, owner, grant.shared}, ops);
  return Status();
}

void Leases::add(uint64_t id, const LeaseRecord& lease, std::vector<WriteOp>* ops) {
  insert(id, lease);
  ops->push_back(put(lease_key(id), encode_lease(lease)));
  note(to_change(id, lease));
}

void Leases::remove(uint64_t id, std::vector<WriteOp>* ops) {
  if (find(id) == nullptr) return;
  erase_records(id, ops);
  forget(id);
  note({id, 0, 0, false});
}

void Leases::mark_ending(uint64_t id, std::vector<WriteOp>* ops) {
  auto it = leases_.find(id);
  if (it == leases_.end()) return;
  if (!it->second.ending) {
    it->second.ending = true;
    ops->push_back(put(lease_key(id), encode_lease(it->second)));
  }
  // Report it every time, because the command must be repeated.
  note(to_change(id, it->second));
}

Status Leases::record(const LeaseCheckpoint& checkpoint, uint64_t term, std::vector<WriteOp>* ops) {
  // A leader in between may have counted less time, or acknowledged keep-alives without a record.
  if (checkpoint.term != term) return {Code::kConflict, "the checkpoint is from an earlier term"};
  time_ms_ = std::max(time_ms_, checkpoint.time_ms);
  const std::string now = encode_lease_time(time_ms_);
  ops->push_back(put(lease_time_key(0), now));
  for (const LeaseRef& ref : checkpoint.leases) {
    const LeaseRecord* lease = find(ref.id);
    if (lease == nullptr || lease->generation != ref.generation || lease->ending) continue;
    starts_[ref.id] = time_ms_;
    ops->push_back(put(lease_time_key(ref.id), now));
    note(to_change(ref.id, *lease));
  }
  return Status();
}

void Leases::drop_checkpoints(std::vector<WriteOp>* ops) {
  if (starts_.empty()) return;
  starts_.clear();
  ops->push_back({WriteOp::Kind::kDeleteRange, kTableSystem, lease_time_key(1),
                  sdk::end_of_prefix(kLeaseTimePrefix)});
  note_all();
}

Status Leases::attach(const Op& op, uint64_t revision, Record* record, std::vector<WriteOp>* ops) {
  if (op.ttl_ms != 0) {
    if (Status s = check_room(); !s.ok()) return s;
    record->lease = private_lease_id(revision, created_++);
    record->ttl_ms = op.ttl_ms;
    const LeaseRecord lease{op.ttl_ms, revision, false, holder_.user};
    ops->push_back(put(lease_key(record->lease), encode_lease(lease)));
    pending_.push_back(to_change(record->lease, lease));
  } else if (op.lease != 0) {
    const LeaseRecord* lease = find(op.lease);
    if (lease == nullptr || lease->ending) return lease_not_found(op.lease);
    record->lease = op.lease;
  } else {
    return Status();
  }
  ops->push_back(put(lease_index_key(record->lease, op.range.key), {}));
  return Status();
}

void Leases::detach(Bytes key, const Record& record, std::vector<WriteOp>* ops) {
  if (record.lease == 0) return;
  ops->push_back(erase(lease_index_key(record.lease, key)));
  if (!is_private_lease(record.lease)) return;
  erase_records(record.lease, ops);
  pending_.push_back({record.lease, 0, 0, false});
  removed_++;
}

void Leases::commit() {
  for (const LeaseChange& change : pending_) {
    if (change.ttl_ms == 0)
      forget(change.id);
    else
      insert(change.id, {change.ttl_ms, change.generation, change.ending, change.owner});
    note(change);
  }
  roll_back();
}

void Leases::roll_back() {
  pending_.clear();
  created_ = removed_ = 0;
}

LeaseChanges Leases::take_changes() {
  changes_.time_ms = time_ms_;
  return std::exchange(changes_, {});
}

Status lease_not_found(uint64_t id) {
  return Status(Code::kNotFound, fmt::format("there is no lease {}", id), Reason::kLeaseNotFound);
}

Result<KeyTtl> read_key_ttl(View& view, Bytes key) {
  Result<Record> record = Record();
  const Status status =
      view.get(kTableUser, key, [&](Bytes bytes) { record = decode_record_of(key, bytes); });
  if (!status.ok() && status.code() != Code::kNotFound) return status;
  if (!record) return record.status();
  return KeyTtl{record->mod_revision, record->ttl_ms, record->lease};
}

Result<LeaseKeys> read_lease_keys(View& view, uint64_t id, Bytes after, uint64_t limit) {
  ScanOptions options;
  options.table = kTableSystem;
  options.lower = lease_index_key(id, after) + '\0';
  options.upper = lease_keys_end(id);
  options.keys_only = true;
  LeaseKeys out;
  uint64_t bytes = 0;
  Status scanned = view.scan(options, [&](Bytes index_key, Bytes) {
    const Bytes key = key_of_lease_index(index_key);
    bytes += key.size();
    out.more = out.keys.size() == limit || bytes > kKeysReadBytesMax;
    if (!out.more) out.keys.emplace_back(key);
    return !out.more;
  });
  if (!scanned.ok()) return scanned;
  return out;
}

LeaseChange Leases::to_change(uint64_t id, const LeaseRecord& lease) const {
  LeaseChange change{id, lease.generation, lease.ttl_ms, lease.ending, lease.owner, lease.shared};
  if (const auto start = starts_.find(id); start != starts_.end()) change.start_ms = start->second;
  return change;
}

void Leases::note(const LeaseChange& change) {
  if (changes_.changes.size() >= leases_.size() + kChangesSlack) return note_all();
  changes_.changes.push_back(change);
}

void Leases::note_all() {
  changes_ = {true, {}};
  for (const auto& [id, lease] : leases_) changes_.changes.push_back(to_change(id, lease));
}

}  // namespace kvstore::kv
