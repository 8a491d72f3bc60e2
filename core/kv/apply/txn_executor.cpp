#include "kv/apply/txn_executor.hpp"

#include <algorithm>
#include <iterator>

#include <fmt/format.h>

#include "kv/commands/txn_tree.hpp"
#include "kv/commands/validate.hpp"
#include "kv/records/history.hpp"
#include "kv/records/version_hints.hpp"
#include "kv/records/version_links.hpp"

namespace kvstore::kv {
namespace {

// Overhead per item, in addition to its key and value.
constexpr uint64_t kItemBytes = 64;
// A smaller value that is in memory is copied into the history, which is cheaper than a lookup.
constexpr uint64_t kSharedBytesMin = 1024;

bool is_single(const Range& range) {
  return range.kind == Range::Kind::kKey;
}

// These return the number of slots that plan() appends.
size_t planned_slots(const Txn& txn);

size_t planned_slots(const std::vector<Op>& ops) {
  size_t slots = 0;
  for (const Op& op : ops) slots += op.nested.empty() ? 1 : planned_slots(op.nested.front());
  return slots;
}

size_t planned_slots(const Txn& txn) {
  return txn.compares.size() + planned_slots(txn.then_ops) + planned_slots(txn.else_ops);
}

// Puts and deletes move the stored version into the history.
bool wants_value(const Op& op) {
  return op.kind != Op::Kind::kGet || (op.flags & (kOpKeysOnly | kOpCountOnly)) == 0;
}

// Adds an interval to a list of sorted, disjoint ones.
void merge_interval(KeyInterval added, std::vector<KeyInterval>* list) {
  const auto precedes = [](const KeyInterval& a, const KeyInterval& b) {
    return !a.upper.empty() && a.upper < b.lower;
  };
  const auto [first, last] = std::equal_range(list->begin(), list->end(), added, precedes);
  if (first != last) {
    added.lower = std::min(added.lower, first->lower);
    const std::string& upper = std::prev(last)->upper;
    if (upper.empty() || !added.contains(upper)) added.upper = upper;
  }
  list->insert(list->erase(first, last), std::move(added));
}

}  // namespace

void TxnExecutor::plan(const Txn& txn, Batch* batch, std::vector<uint32_t>* slots) {
  for (const Compare& c : txn.compares) {
    bool value = c.target == Compare::Target::kValue;
    slots->push_back(is_single(c.range) ? batch->add_key(c.range.key, value) : kNoSlot);
  }
  for (const std::vector<Op>* ops : {&txn.then_ops, &txn.else_ops}) {
    for (const Op& op : *ops) {
      if (op.kind == Op::Kind::kTxn) {
        plan(op.nested.front(), batch, slots);
      } else {
        slots->push_back(is_single(op.range) ? batch->add_key(op.range.key, wants_value(op))
                                             : kNoSlot);
      }
    }
  }
}

Status TxnExecutor::run(const Txn& txn, const uint32_t* slots, CommandResult* result) {
  begin(txn);
  bool done = txn_status_.ok() && execute(txn, slots, result);
  if (!store_status_.ok()) return store_status_;
  if (done) {
    commit();
    count_steps();
  } else {
    roll_back();
    result->set_status(txn_status_);
    result->succeeded = false;
    result->ops.clear();
  }
  batch_.drop_loaded();
  // Uploads that the transaction referred to but did not use are no longer needed.
  drop_uploads(txn);
  result->revision = batch_.machine().revision;
  return Status();
}

void TxnExecutor::count_steps() {
  Activity& activity = batch_.activity();
  if (steps_.size() > 1) ++activity.txns;
  for (const Step& step : steps_) {
    if (step.op->kind == Op::Kind::kDelete) ++activity.deletes;
    if (step.op->kind != Op::Kind::kPut) continue;
    ++activity.puts;
    activity.put_bytes += step.op->range.key.size() + step.op->value.size() + step.op->upload_bytes;
  }
}

void TxnExecutor::drop_uploads(const Txn& txn) {
  for_each_op(txn, [this](const Op& op) {
    if (op.upload_id != 0) uploads_.remove(op.upload_id, &batch_.ops());
  });
}

void TxnExecutor::begin(const Txn& txn) {
  revision_ = batch_.machine().revision + 1;
  changed_ = false;
  result_bytes_ = 0;
  scanned_ = {};
  wide_scanned_ = {.factor = kWideCompareFactor};
  history_bytes_ = 0;
  serial_++;
  steps_.clear();
  undo_.clear();
  superseded_.clear();
  deleted_.clear();
  consumed_.clear();
  released_.clear();
  store_status_ = Status();
  txn_status_ = validate_txn(txn);
  ops_begin_ = batch_.ops().size();
}

bool TxnExecutor::execute(const Txn& txn, const uint32_t* slots, CommandResult* result) {
  if (!count_nested(txn, slots) || !select(txn, slots, &result->succeeded)) return false;
  if (!check_uploads()) return false;
  const auto is_range = [](const Step& step) { return !is_single(step.op->range); };
  if (std::any_of(steps_.begin(), steps_.end(), is_range)) {
    if (Status s = batch_.flush(); !s.ok()) return fail(s);
  }
  ops_begin_ = batch_.ops().size();
  result->ops.resize(steps_.size());
  for (size_t i = 0; i < steps_.size(); i++) {
    if (!run_op(steps_[i], &result->ops[i])) return false;
  }
  return namespaces_.empty() || charge_quotas();
}

// This must be the last step that can fail, because roll_back() does not restore the usage.
bool TxnExecutor::charge_quotas() {
  for (const Superseded& s : superseded_) {
    const Slot* slot = s.slot != kNoSlot ? &batch_.slot(s.slot) : nullptr;
    std::optional<uint64_t> before, after;
    if (s.present) before = s.value_bytes;
    if (slot != nullptr && slot->present) after = slot->record.value_bytes;
    namespaces_.count(slot != nullptr ? slot->key : Bytes(s.key), before, after);
  }
  Status status = namespaces_.settle(limits_.enforces_policies);
  return status.ok() || reject(std::move(status));
}

// Evaluates the comparisons of all levels, and appends the operations that will run to steps_.
bool TxnExecutor::select(const Txn& txn, const uint32_t* slots, bool* holds) {
  if (!compare_all(txn.compares, slots, holds)) return false;
  slots += txn.compares.size() + (*holds ? 0 : planned_slots(txn.then_ops));
  for (const Op& op : *holds ? txn.then_ops : txn.else_ops) {
    if (op.kind != Op::Kind::kTxn) {
      steps_.push_back({&op, *slots++, false});
      continue;
    }
    const size_t step = steps_.size();
    steps_.push_back({&op, kNoSlot, false});
    bool nested_holds = false;
    if (!select(op.nested.front(), slots, &nested_holds)) return false;
    steps_[step].holds = nested_holds;
    slots += planned_slots(op.nested.front());
  }
  return true;
}

// Nesting multiplies the number of single keys, whose values may all be in memory at once.
bool TxnExecutor::count_nested(const Txn& txn, const uint32_t* slots) {
  const auto is_txn = [](const Op& op) { return op.kind == Op::Kind::kTxn; };
  if (std::ranges::none_of(txn.then_ops, is_txn) && std::ranges::none_of(txn.else_ops, is_txn))
    return true;
  uint64_t bytes = 0;
  for (const uint32_t number : std::span(slots, planned_slots(txn))) {
    if (number == kNoSlot) continue;
    const Slot& slot = batch_.slot(number);
    if (slot.present && !slot.record.in_parts()) bytes += slot.record.value_bytes;
  }
  return bytes <= limits_.txn_history_bytes_max ||
         reject_size(
             fmt::format("the values of the keys in a nested transaction exceed {} bytes: split it",
                         limits_.txn_history_bytes_max));
}

bool TxnExecutor::fail(Status status) {
  store_status_ = std::move(status);
  return false;
}

bool TxnExecutor::reject(Status status) {
  txn_status_ = std::move(status);
  return false;
}

bool TxnExecutor::reject_size(std::string message) {
  return reject({Code::kInvalid, std::move(message), Reason::kTxnTooLarge});
}

bool TxnExecutor::check_uploads() {
  for (const Step& step : steps_) {
    const Op& op = *step.op;
    if (op.upload_id == 0) continue;
    if (Status s = uploads_.check_complete(op.upload_id, op.upload_bytes); !s.ok())
      return reject(s);
  }
  return true;
}

template <>
bool TxnExecutor::apply<Op::Kind::kPut>(const Op& op, uint32_t slot, OpResult* out) {
  return put(op, op.value, slot, out);
}

template <>
bool TxnExecutor::apply<Op::Kind::kDelete>(const Op& op, uint32_t slot, OpResult* out) {
  return slot == kNoSlot ? delete_range(op, out) : delete_key(op, slot, out);
}

template <>
bool TxnExecutor::apply<Op::Kind::kGet>(const Op& op, uint32_t number, OpResult* out) {
  bool count_only = (op.flags & kOpCountOnly) != 0;
  if (number != kNoSlot) {
    const Slot& slot = batch_.slot(number);
    if (!slot.present) return true;
    out->count = 1;
    if (count_only) return true;
    if ((op.flags & kOpKeysOnly) == 0) {
      if (Status s = batch_.load(number); !s.ok()) return fail(s);
    }
    return add_item(slot.key, slot.record, op.flags, out);
  }
  bool reverse = (op.flags & kOpReverse) != 0;
  return walk(KeyInterval(op.range), reverse, count_only, [&](Bytes key, const Record& record) {
    out->more = !count_only && op.limit != 0 && out->count >= op.limit;
    if (out->more && (op.flags & kOpTotal) == 0) return false;
    out->count++;
    return count_only || out->more || add_item(key, record, op.flags, out);
  });
}

bool TxnExecutor::run_op(const Step& step, OpResult* out) {
  const Op& op = *step.op;
  const uint32_t slot = step.slot;
  out->kind = op.kind;
  out->flags = op.flags;
  switch (op.kind) {
    case Op::Kind::kPut:
      return apply<Op::Kind::kPut>(op, slot, out);
    case Op::Kind::kDelete:
      return apply<Op::Kind::kDelete>(op, slot, out);
    case Op::Kind::kGet:
      return apply<Op::Kind::kGet>(op, slot, out);
    case Op::Kind::kTxn:
      out->count = step.holds ? 1 : 0;
      return true;
  }
  return false;
}

// `value` must stay valid until the batch ends; see Batch::keep().
bool TxnExecutor::put(const Op& op, Bytes value, uint32_t number, OpResult* out) {
  if (value.size() > kPartBytes)
    return reject(invalid(fmt::format("the value would exceed {} bytes", kPartBytes)));
  Slot& slot = batch_.slot(number);
  if (!change(number, op.flags)) return false;
  if (slot.present && (op.flags & kOpPrev) != 0 && !add_item(slot.key, slot.record, op.flags, out))
    return false;
  Record record;
  record.create_revision = slot.present ? slot.record.create_revision : revision_;
  record.mod_revision = revision_;
  record.version = slot.present ? slot.record.version + 1 : 1;
  record.upload_id = op.upload_id;
  record.value = value;
  record.value_bytes = op.upload_id != 0 ? op.upload_bytes : value.size();
  record.change = slot.change;
  if (batch_.feature_level() >= kVersionOriginLevel) record.origin = origin_;
  if (slot.present) record.links = batch_.keep(links_after(slot.record));
  if ((op.flags & kOpKeepLease) != 0) {
    record.lease = slot.record.lease;
    record.ttl_ms = slot.record.ttl_ms;
  } else {
    if (slot.present) leases_.detach(slot.key, slot.record, &batch_.ops());
    if (Status s = leases_.attach(op, revision_, &record, &batch_.ops()); !s.ok()) return reject(s);
  }
  // As in etcd, a missing lease is reported before a missing key.
  if (!slot.present && (op.flags & (kOpKeepValue | kOpKeepLease)) != 0) {
    return reject({Code::kNotFound, "cannot keep the value or lease of a key that does not exist",
                   Reason::kKeyNotFound});
  }
  if ((op.flags & kOpKeepValue) != 0) {
    record.upload_id = slot.record.upload_id;
    record.value = slot.record.value;
    record.value_bytes = slot.record.value_bytes;
    superseded_[slot.change].value_kept = true;
  }
  if (op.upload_id != 0) consumed_.push_back(op.upload_id);
  if (VersionHints* hints = batch_.store().hints(); hints != nullptr && slot.present)
    hints->add(slot.key, record);
  slot.present = true;
  slot.record = record;
  batch_.ops().push_back(
      {WriteOp::Kind::kPut, kTableUser, std::string(slot.key), encode_record(record)});
  out->count = 1;
  changed_ = true;
  return true;
}

bool TxnExecutor::delete_key(const Op& op, uint32_t number, OpResult* out) {
  Slot& slot = batch_.slot(number);
  if (!slot.present) return true;
  if (!change(number, op.flags)) return false;
  if ((op.flags & kOpPrev) != 0 && !add_item(slot.key, slot.record, op.flags, out)) return false;
  release(slot.record);
  leases_.detach(slot.key, slot.record, &batch_.ops());
  slot.present = false;
  batch_.ops().push_back({WriteOp::Kind::kDelete, kTableUser, std::string(slot.key), {}});
  out->count = 1;
  changed_ = true;
  return true;
}

bool TxnExecutor::delete_range(const Op& op, OpResult* out) {
  KeyInterval interval(op.range);
  std::string first;
  std::string rest;  // the first key beyond the limit
  bool done = walk(interval, false, false, [&](Bytes key, const Record& record) {
    if (out->count == 0) first.assign(key);
    if (op.limit != 0 && out->count == op.limit) {
      out->more = true;
      rest.assign(key);
      return false;
    }
    out->count++;
    return supersede_deleted(key, record) &&
           ((op.flags & kOpPrev) == 0 || add_item(key, record, op.flags, out));
  });
  if (!done) return false;
  if (out->count == 0) return true;
  if (out->more) interval.upper = std::move(rest);
  for (uint32_t i = 0; i < batch_.slot_count(); i++) {
    Slot& slot = batch_.slot(i);
    if (!slot.present || !interval.contains(slot.key)) continue;
    if (!change(i, 0)) return false;
    slot.present = false;
  }
  // Start at the first existing key, so that the engine need not skip earlier tombstones.
  batch_.ops().push_back(
      {WriteOp::Kind::kDeleteRange, kTableUser, std::move(first), interval.upper});
  merge_interval(std::move(interval), &deleted_);
  changed_ = true;
  return true;
}

bool TxnExecutor::add_item(Bytes key, const Record& record, uint32_t flags, OpResult* out) {
  Bytes value = (flags & kOpKeysOnly) != 0 ? Bytes() : record.value;
  result_bytes_ += key.size() + value.size() + kItemBytes;
  if (result_bytes_ > limits_.result_bytes_max)
    return reject_size(fmt::format("the results would exceed {} bytes", limits_.result_bytes_max));
  out->items.push_back({std::string(key), std::string(value), record.create_revision,
                        record.mod_revision, record.version, record.granted_lease(),
                        record.value_bytes, record.ttl_ms});
  return true;
}

// Call before modifying a slot.  Saves undo information and, on the transaction's first change to
// the slot, records the superseded version.  Loads the old value if the `flags` of the operation
// need it.
bool TxnExecutor::change(uint32_t number, uint32_t flags) {
  Slot& slot = batch_.slot(number);
  const bool first = slot.changed_by != serial_;
  const bool needs_value =
      (flags & kOpKeepValue) != 0 || (flags & (kOpPrev | kOpKeysOnly)) == kOpPrev;
  if (first && (needs_value || !slot.has_head)) {
    if (Status s = batch_.load(number); !s.ok()) return fail(s);
  }
  undo_.push_back({number, slot.present, slot.pristine, slot.deferred, slot.has_head, slot.record});
  if (first) {
    if (superseded_.size() == limits_.txn_changes_max) return reject_changes();
    slot.change = static_cast<uint32_t>(superseded_.size());
    Superseded& s = superseded_.emplace_back();
    s.slot = number;
    s.present = slot.present;
    s.from_slot = slot.present && slot.pristine;
    s.shared = slot.present && (slot.has_head || is_worth_sharing(slot.record));
    if (s.present && !s.from_slot && !s.shared) s.record = encode_record(slot.record);
    s.value_bytes = slot.present ? slot.record.value_bytes : 0;
  }
  slot.changed_by = serial_;
  slot.pristine = slot.deferred = slot.has_head = false;
  return true;
}

bool TxnExecutor::is_worth_sharing(const Record& record) {
  return record.value.size() >= kSharedBytesMin && batch_.store().shares_values();
}

// Records the deletion of a key by a range delete.
bool TxnExecutor::supersede_deleted(Bytes key, const Record& record) {
  release(record);
  leases_.detach(key, record, &batch_.ops());
  if (record.mod_revision == revision_) return true;  // change() recorded the old version
  if (superseded_.size() == limits_.txn_changes_max) return reject_changes();
  const auto number = static_cast<uint32_t>(superseded_.size());
  Superseded& s = superseded_.emplace_back();
  s.slot = batch_.find_key(key);
  if (s.slot == kNoSlot) {
    s.key.assign(key);
  } else {
    batch_.slot(s.slot).changed_by = serial_;
    batch_.slot(s.slot).change = number;
  }
  s.present = true;
  s.record = encode_record(record);
  s.value_bytes = record.value_bytes;
  history_bytes_ += key.size() + s.record.size();
  s.shared = is_worth_sharing(record);
  if (s.shared) std::string().swap(s.record);
  if (history_bytes_ <= limits_.txn_history_bytes_max) return true;
  return reject_size(
      fmt::format("the keys and values of the deleted range exceed {} bytes: "
                  "use a limit to delete it in steps",
                  limits_.txn_history_bytes_max));
}

bool TxnExecutor::reject_changes() {
  return reject_size(
      fmt::format("the transaction would change more than {} keys: use a limit to "
                  "delete a range in steps",
                  limits_.txn_changes_max));
}

// Removes the parts of a value that this transaction both put and deleted.  No version needs them.
void TxnExecutor::release(const Record& record) {
  if (!record.in_parts() || record.mod_revision != revision_) return;
  if (superseded_[record.change].value_kept) return;  // the previous version owns them
  remove_parts(record.upload_id, &batch_.ops());
  released_.push_back(record.upload_id);
}

void TxnExecutor::commit() {
  if (changed_) batch_.machine().revision = revision_;
  for (uint32_t number = 0; number < superseded_.size(); number++)
    write_change(number, &superseded_[number]);
  std::vector<WriteOp>& ops = batch_.ops();
  ops.insert(ops.begin() + static_cast<ptrdiff_t>(ops_begin_),
             std::make_move_iterator(sharing_ops_.begin()),
             std::make_move_iterator(sharing_ops_.end()));
  sharing_ops_.clear();
  for (uint64_t id : consumed_) uploads_.consume(id, &batch_.ops());
  leases_.commit();
  for (uint64_t id : released_) uploads_.set_in_use(id, false);
}

void TxnExecutor::write_change(uint32_t number, Superseded* s) {
  Slot* const slot = s->slot != kNoSlot ? &batch_.slot(s->slot) : nullptr;
  Change change;
  change.key = slot != nullptr ? slot->key : Bytes(s->key);
  std::string& before = s->from_slot ? slot->stored : s->record;
  if (!s->shared) change.before = before;
  change.origin = origin_;
  change.has_after = slot != nullptr && slot->present;
  if (!s->present && !change.has_after) return;  // created and deleted in this transaction
  if (s->present != change.has_after && batch_.key_observer() != nullptr)
    batch_.key_observer()->on_change(revision_, change.key, change.has_after);
  change.deleted = s->present && !(change.has_after && slot->record.create_revision < revision_);
  if (s->value_kept && change.has_after) {
    change.parts_kept = slot->record.in_parts();
    if (s->from_slot && !change.parts_kept) batch_.copy_value(s->slot);  // `before` is freed below
  }
  std::vector<WriteOp>& ops = batch_.ops();
  (s->shared ? sharing_ops_ : ops)
      .push_back({WriteOp::Kind::kPut, kTableChanges, change_key({revision_, number}),
                  encode_change(change)});
  // The previous version is the last field of a change.
  if (s->shared) {
    sharing_ops_.push_back({WriteOp::Kind::kAppendStored, kTableUser, std::string(change.key), {}});
    batch_.add_pending(s->value_bytes);
  }
  // A batch may replace many large values.  An assignment would keep the memory.
  std::string().swap(before);
  batch_.machine().history_bytes += change_cost(change.key, s->value_bytes);
  if (change.deleted)
    ops.push_back({WriteOp::Kind::kPut, kTableDeletions, deletion_key(change.key, revision_),
                   encode_deletion(number)});
}

void TxnExecutor::roll_back() {
  leases_.roll_back();
  for (size_t i = undo_.size(); i-- > 0;) {
    Slot& slot = batch_.slot(undo_[i].slot);
    slot.present = undo_[i].present;
    slot.pristine = undo_[i].pristine;
    slot.deferred = undo_[i].deferred;
    slot.has_head = undo_[i].has_head;
    slot.record = undo_[i].record;
  }
  std::vector<WriteOp>& ops = batch_.ops();
  if (ops.size() > ops_begin_)
    ops.erase(ops.begin() + static_cast<ptrdiff_t>(ops_begin_), ops.end());
}

}  // namespace kvstore::kv
