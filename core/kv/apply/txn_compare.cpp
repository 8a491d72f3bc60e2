// Transaction comparisons, and range iteration that includes the transaction's own changes.
#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "kv/apply/txn_executor.hpp"

namespace kvstore::kv {
namespace {

// The feature level from which the bytes that a transaction reads are limited.
constexpr uint32_t kReadLimitLevel = kFeatureLevelMin + 1;

bool holds_for(Compare::Op op, int order) {
  switch (op) {
    case Compare::Op::kEq:
      return order == 0;
    case Compare::Op::kNe:
      return order != 0;
    case Compare::Op::kLt:
      return order < 0;
    case Compare::Op::kGt:
      return order > 0;
  }
  return false;
}

int order_of(uint64_t a, uint64_t b) {
  return a < b ? -1 : a > b ? 1 : 0;
}

bool holds_if_absent(const Compare& compare) {
  if (compare.target == Compare::Target::kValue)
    return compare.op == Compare::Op::kNe && !compare.absent_as_zero;
  return holds_for(compare.op, order_of(0, compare.number));
}

uint64_t number_of(Compare::Target target, const Record& record) {
  switch (target) {
    case Compare::Target::kModRevision:
      return record.mod_revision;
    case Compare::Target::kCreateRevision:
      return record.create_revision;
    case Compare::Target::kVersion:
      return record.version;
    case Compare::Target::kLease:
      return record.granted_lease();
    case Compare::Target::kValue:
      break;
  }
  return 0;
}

}  // namespace

bool TxnExecutor::compare_all(const std::vector<Compare>& compares, const uint32_t* slots,
                              bool* holds) {
  *holds = true;
  for (size_t i = 0; i < compares.size() && *holds; i++) {
    const bool is_wide = compares[i].absent_as_zero && batch_.feature_level() >= kWideComparesLevel;
    if (is_wide) std::swap(scanned_, wide_scanned_);
    if (!compare_one(compares[i], slots[i], holds)) return false;
    if (is_wide) std::swap(scanned_, wide_scanned_);
  }
  return true;
}

bool TxnExecutor::compare_one(const Compare& compare, uint32_t number, bool* holds) {
  if (number != kNoSlot) {
    const Slot& slot = batch_.slot(number);
    if (slot.present && compare.target == Compare::Target::kValue) {
      if (Status s = batch_.load(number); !s.ok()) return fail(s);
    }
    if (slot.present) return compare_present(compare, slot.record, holds);
    *holds = holds_if_absent(compare);
    return true;
  }
  if (Status s = batch_.flush(); !s.ok()) return fail(s);
  *holds = !compare.absent_as_zero || holds_if_absent(compare);  // if the range has no keys
  return walk(KeyInterval(compare.range), false, false, [&](Bytes, const Record& record) {
    return compare_present(compare, record, holds) && *holds;
  });
}

bool TxnExecutor::compare_present(const Compare& compare, const Record& record, bool* holds) {
  int order = 0;
  if (compare.target != Compare::Target::kValue) {
    order = order_of(number_of(compare.target, record), compare.number);
  } else if (!record.in_parts()) {
    order = record.value.compare(compare.value);
  } else if (!compare_parts(compare.value, record, &order)) {
    return false;
  }
  *holds = holds_for(compare.op, order);
  return true;
}

// Compares the stored parts, one at a time, until the order is known.
bool TxnExecutor::compare_parts(Bytes value, const Record& record, int* order) {
  if (Status s = batch_.flush(); !s.ok()) return fail(s);
  uint64_t parts = part_count(record.value_bytes);
  *order = 0;
  for (uint64_t part = 0; part < parts && *order == 0; part++) {
    const uint64_t bytes = part_size(record.value_bytes, part);
    if (batch_.feature_level() >= kReadLimitLevel && !count_read(bytes)) return false;
    std::string key = part_key(record.upload_id, static_cast<uint32_t>(part));
    Bytes keys[] = {key};
    bool intact = false;
    Status s = batch_.store().get_many(kTableParts, keys, [&](size_t, bool found, Bytes stored) {
      intact = found && stored.size() == bytes;
      Bytes piece = value.substr(0, stored.size());
      *order = stored.compare(piece);
      value.remove_prefix(piece.size());
    });
    if (!s.ok()) return fail(s);
    if (!intact)
      return fail(
          Status(Code::kCorrupt, fmt::format("part {} of upload {:016x} is missing or truncated",
                                             part, record.upload_id)));
  }
  if (*order == 0 && !value.empty()) *order = -1;
  return true;
}

std::vector<const Slot*> TxnExecutor::changed_slots(const KeyInterval& interval,
                                                    bool reverse) const {
  std::vector<const Slot*> slots;
  for (const Undo& undo : undo_) {
    const Slot& slot = batch_.slot(undo.slot);
    if (interval.contains(slot.key)) slots.push_back(&slot);
  }
  std::sort(slots.begin(), slots.end(), [reverse](const Slot* a, const Slot* b) {
    return reverse ? a->key > b->key : a->key < b->key;
  });
  slots.erase(std::unique(slots.begin(), slots.end()), slots.end());
  return slots;
}

bool TxnExecutor::is_deleted(Bytes key) const {
  // Nested transactions may delete thousands of ranges, which are kept sorted and disjoint.
  const auto after = std::ranges::partition_point(
      deleted_, [key](const KeyInterval& interval) { return interval.lower <= key; });
  return after != deleted_.begin() && std::prev(after)->contains(key);
}

// Counts each key that the store has in the range, deleted by the transaction or not, and each one
// that the transaction created.  Which keys have slots must not matter: that differs between nodes.
bool TxnExecutor::count_visit(uint64_t bytes) {
  const uint64_t visits_max = limits_.txn_visits_max * scanned_.factor;
  if (++scanned_.visits <= visits_max) return count_read(bytes);
  return reject_size(
      fmt::format("a transaction may visit at most {} keys in its ranges: narrow them, or "
                  "read or count them outside the transaction",
                  visits_max));
}

bool TxnExecutor::count_read(uint64_t bytes) {
  const uint64_t bytes_max = limits_.txn_read_bytes_max * scanned_.factor;
  scanned_.bytes += bytes;
  if (scanned_.bytes <= bytes_max + history_bytes_) return true;
  return reject_size(
      fmt::format("a transaction may read at most {} bytes of keys and values in its "
                  "ranges: narrow them, or read or count them outside the transaction",
                  bytes_max));
}

// From feature level 4, the key that ends the iteration is not counted, because a key beyond the
// limit is not returned.
bool TxnExecutor::take(Bytes key, const Record& record, uint64_t bytes, Visit visit) {
  if (batch_.feature_level() < kReadLimitLevel) return count_visit(0) && visit(key, record);
  return visit(key, record) && count_visit(bytes);
}

bool TxnExecutor::walk(const KeyInterval& interval, bool reverse, bool keys_only, Visit visit) {
  if (interval.empty()) return true;
  std::vector<const Slot*> changed = changed_slots(interval, reverse);
  auto next = changed.begin();
  bool wanted = true;
  auto take_changed = [&](uint64_t bytes) {
    const Slot& slot = **next++;
    wanted = !slot.present || take(slot.key, slot.record, bytes, visit);
  };
  // From kReadLimitLevel, bytes are counted, which requires reading the values.
  const bool counts_bytes = batch_.feature_level() >= kReadLimitLevel;
  const bool scanned =
      scan(interval, reverse, keys_only && !counts_bytes, [&](Bytes key, Bytes value) {
        auto comes_first = [&] { return reverse ? (*next)->key > key : (*next)->key < key; };
        while (wanted && next != changed.end() && comes_first()) take_changed(0);
        if (!wanted) return false;
        const uint64_t bytes = counts_bytes ? key.size() + value.size() : 0;
        const bool is_changed = next != changed.end() && (*next)->key == key;
        if (is_changed ? !(*next)->present : is_deleted(key)) {
          if (is_changed) ++next;
          return wanted = count_visit(bytes);
        }
        if (is_changed) {
          take_changed(bytes);
          return wanted;
        }
        if (keys_only) return wanted = take(key, Record(), bytes, visit);
        auto record = decode_record_of(key, value);
        if (!record) return fail(record.status());
        return wanted = take(key, *record, bytes, visit);
      });
  if (!scanned) return false;
  while (can_continue() && wanted && next != changed.end()) take_changed(0);
  return can_continue();
}

// Scans the state after the last flush, skipping an initial range that is known to be empty.
bool TxnExecutor::scan(KeyInterval interval, bool reverse, bool keys_only, const ScanSink& sink) {
  EmptyRanges& known = batch_.empty_ranges();
  if (!known.skip(&interval, reverse)) return true;
  auto view = batch_.view();
  if (!view) return fail(view.status());
  KeyInterval empty = interval;
  bool found = false;
  const ScanOptions options{kTableUser, interval.lower, interval.upper, reverse, keys_only};
  const Status scanned = (*view)->scan(options, [&](Bytes key, Bytes value) {
    if (!std::exchange(found, true)) {
      (reverse ? empty.lower : empty.upper) = key;
      if (reverse) empty.lower.push_back('\0');
    }
    return sink(key, value);
  });
  if (!store_status_.ok()) return false;
  if (!scanned.ok()) return fail(scanned);
  if (!empty.empty()) known.add(empty);
  return true;
}

}  // namespace kvstore::kv
