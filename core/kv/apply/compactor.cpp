#include "kv/apply/compactor.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/records/history.hpp"

namespace kvstore::kv {
namespace {

// Byte limit for one Compact, including previous versions.  Some stores read a change to
// remove it.
constexpr uint64_t kRemovedBytesMax = 16 << 20;

}  // namespace

Status Compactor::run(const Compact& compact, CommandResult* result) {
  const uint64_t current = batch_.machine().revision;
  if (compact.revision > current) {
    result->set_status(
        {Code::kInvalid,
         fmt::format("revision {} is in the future: the newest is {}", compact.revision, current),
         Reason::kFutureRevision});
    return Status();
  }
  if (compact.changes_max == 0 || compact.changes_max > kCompactChangesMax) {
    result->set_status(invalid(fmt::format("changes_max is {}, but must be in 1..{}",
                                           compact.changes_max, kCompactChangesMax)));
    return Status();
  }
  // Write the changes of earlier entries with their own mark, so that the view includes them.
  if (Status s = batch_.flush(); !s.ok()) return s;
  MachineRecord& machine = batch_.machine();
  result->succeeded = true;
  result->ops.resize(2);
  result->ops[0].kind = Op::Kind::kDelete;
  result->ops[1].kind = Op::Kind::kGet;
  result->ops[1].count = machine.compacted_revision;
  machine.compact(compact.revision, compact.watchable);
  if (machine.oldest_change == machine.oldest_watchable()) return Status();
  return remove(compact.changes_max, &result->ops[0]);
}

Status Compactor::remove(uint64_t changes_max, OpResult* out) {
  auto view = batch_.view();
  if (!view) return view.status();
  MachineRecord& machine = batch_.machine();
  std::vector<WriteOp>& ops = batch_.ops();
  ScanOptions options;
  options.table = kTableChanges;
  options.lower = change_key({machine.oldest_change, 0});
  options.upper = change_key({machine.oldest_watchable(), 0});
  std::string end = options.upper;
  uint64_t next_oldest = machine.oldest_watchable();
  uint64_t bytes = 0;
  Status record_status;
  Status scanned = (*view)->scan_heads(options, [&](Bytes key, const Head& head) {
    auto position = parse_change_key(key);
    if (!position) {
      record_status = position.status();
      return false;
    }
    if (out->count == changes_max || bytes >= kRemovedBytesMax) {
      out->more = true;
      end.assign(key);
      next_oldest = position->revision;
      return false;
    }
    out->count++;
    bytes += head.bytes.size() + head.missing;
    record_status = forget(*position, head);
    if (!record_status.ok() && head.missing != 0) {
      const Status read = (*view)->get(
          kTableChanges, key, [&](Bytes whole) { record_status = forget(*position, {whole}); });
      if (!read.ok()) record_status = read;
    }
    return record_status.ok();
  });
  if (!scanned.ok()) return scanned;
  if (!record_status.ok()) return record_status;
  if (out->count != 0)
    ops.push_back({WriteOp::Kind::kDeleteRange, kTableChanges, options.lower, std::move(end)});
  machine.oldest_change = next_oldest;
  return Status();
}

// Removes the parts and the deletion record that belong to this change.  Has no effect if it fails,
// which it also does if the head is too short.
Status Compactor::forget(ChangePosition position, const Head& stored) {
  const Result<Change> decoded = decode_change(stored.bytes);
  if (!decoded) return decoded.status();
  const Change& change = *decoded;
  std::vector<WriteOp>& ops = batch_.ops();
  uint64_t value_bytes = 0;
  if (!change.before.empty() || stored.missing != 0) {
    const std::optional<Record> before = decode_record_head({change.before, stored.missing});
    if (!before) {
      const Status why = decode_record_of(change.key, change.before).status();
      return why.ok() ? corrupt("change: wrong size") : why;
    }
    value_bytes = before->value_bytes;
    if (before->in_parts() && !change.parts_kept) {
      remove_parts(before->upload_id, &ops);
      uploads_.set_in_use(before->upload_id, false);
    }
  }
  if (change.deleted)
    ops.push_back(
        {WriteOp::Kind::kDelete, kTableDeletions, deletion_key(change.key, position.revision), {}});
  uint64_t& history_bytes = batch_.machine().history_bytes;
  history_bytes -= std::min(history_bytes, change_cost(change.key, value_bytes));
  return Status();
}

}  // namespace kvstore::kv
