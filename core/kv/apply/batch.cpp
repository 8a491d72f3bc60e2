#include "kv/apply/batch.hpp"

namespace kvstore::kv {

void Batch::load(const AppliedMark& applied, const MachineRecord& machine, uint32_t feature_level) {
  begin();
  ops_.clear();
  counted_ops_ = pending_bytes_ = 0;
  done_ = {applied.term, applied.index, {}};
  machine_ = written_machine_ = machine;
  feature_level_ = feature_level;
  empty_ranges_.clear();
  if (key_observer_ != nullptr) key_observer_->reset(machine.revision);
}

void Batch::raise_feature_level(uint32_t level) {
  KVS_ASSERT(level > feature_level_);
  feature_level_ = level;
  ops_.push_back(
      {WriteOp::Kind::kPut, kTableSystem, std::string(kFeatureKey), encode_feature(level)});
}

void Batch::begin() {
  view_.reset();
  slots_.clear();
  arena_.clear();
  copies_.clear();
  slot_of_.clear();
  loaded_.clear();
  kept_bytes_ = 0;
}

uint32_t Batch::add_key(Bytes key, bool want_value) {
  auto [it, added] = slot_of_.try_emplace(key, static_cast<uint32_t>(slots_.size()));
  if (added) slots_.emplace_back().key = key;
  Slot& slot = slots_[it->second];
  slot.want_value = slot.want_value || want_value;
  return it->second;
}

Status Batch::fetch() {
  if (slots_.empty()) return Status();
  keys_.clear();
  for (const Slot& slot : slots_) keys_.push_back(slot.key);
  Status record_status;
  std::vector<uint32_t> too_short;
  Status read = store_->get_heads(kTableUser, keys_, [&](size_t i, bool found, const Head& head) {
    if (!found || !record_status.ok()) return;
    KVS_ASSERT(i < slots_.size());
    slots_[i].present = true;
    if (head.missing == 0) {
      record_status = take_stored(&slots_[i], head.bytes);
    } else if (!take_head(&slots_[i], head)) {
      too_short.push_back(static_cast<uint32_t>(i));
    }
  });
  if (!read.ok() || !record_status.ok()) return read.ok() ? record_status : read;
  for (const uint32_t number : too_short) {
    if (Status s = load(number); !s.ok()) return s;
    drop_loaded();
  }
  return Status();
}

// Returns false if the head does not contain all but the value.
bool Batch::take_head(Slot* slot, const Head& head) {
  slot->deferred = true;
  if (head.bytes.size() > limits_.kept_bytes_max - kept_bytes_) return false;
  kept_bytes_ += head.bytes.size();
  slot->stored.assign(head.bytes);
  const std::optional<Record> record = decode_record_head({slot->stored, head.missing});
  if (record) slot->record = *record;
  return slot->has_head = record.has_value();
}

Status Batch::take_stored(Slot* slot, Bytes bytes) {
  slot->deferred = slot->want_value && bytes.size() > limits_.kept_bytes_max - kept_bytes_;
  const bool keep = slot->want_value && !slot->deferred;
  if (keep) {
    slot->stored.assign(bytes);
    kept_bytes_ += bytes.size();
  }
  auto record = decode_record_of(slot->key, keep ? Bytes(slot->stored) : bytes);
  if (!record) return record.status();
  slot->record = *record;
  if (!keep) slot->record.value = slot->record.links = Bytes();
  return Status();
}

Result<uint32_t> Batch::adopt(Bytes key, uint64_t* stored_bytes) {
  const uint32_t number = add_key(key, true);
  Slot& slot = slots_[number];
  Status status(Code::kNotFound);
  const auto take = [&](size_t, bool found, const Head& head) {
    if (!found) return;
    status = Status();
    *stored_bytes += head.bytes.size() + head.missing;
    if (slot.present && !slot.pristine) return;  // already has the written record
    slot.present = slot.pristine = true;
    slot.deferred = slot.has_head = false;
    if (head.missing != 0) return void(take_head(&slot, head));
    slot.stored.assign(head.bytes);
    const Result<Record> record = decode_record_of(slot.key, slot.stored);
    status = record.status();
    if (record) slot.record = *record;
  };
  if (Status s = store_->get_heads(kTableUser, std::span(&key, 1), take); !s.ok()) return s;
  if (status.ok() && !slot.has_head) status = load(number);
  if (!status.ok()) return status;
  return number;
}

uint32_t Batch::find_key(Bytes key) const {
  auto it = slot_of_.find(key);
  return it == slot_of_.end() ? kNoSlot : it->second;
}

Status Batch::load(uint32_t number) {
  Slot& slot = slots_[number];
  if (!slot.deferred) return Status();
  KVS_ASSERT(slot.pristine);
  bool found = false;
  Status read =
      store_->get_many(kTableUser, std::span(&slot.key, 1), [&](size_t, bool present, Bytes bytes) {
        found = present;
        slot.stored.assign(bytes);
      });
  if (!read.ok()) return read;
  auto record = decode_record_of(slot.key, slot.stored);
  if (!found || !record) return Status(Code::kCorrupt, "a record changed while it was in use");
  slot.record = *record;
  slot.deferred = slot.has_head = false;
  loaded_.push_back(number);
  return Status();
}

void Batch::drop_loaded() {
  for (uint32_t number : loaded_) {
    Slot& slot = slots_[number];
    std::string().swap(slot.stored);  // an assignment would keep the memory
    if (!slot.pristine) continue;     // its bytes went into the history
    slot.record.value = slot.record.links = Bytes();
    slot.deferred = true;
  }
  loaded_.clear();
}

void Batch::copy_value(uint32_t number) {
  Bytes& value = slots_[number].record.value;
  value = copies_.emplace_back(number, std::string(value)).second;
}

// Call when the store has the current record of every slot.
void Batch::drop_copies() {
  for (const auto& copy : copies_) {
    Slot& slot = slots_[copy.first];
    slot.record.value = slot.record.links = Bytes();
    if (slot.present) slot.pristine = slot.deferred = true;
  }
  copies_.clear();
}

void Batch::complete(uint64_t term, uint64_t index) {
  done_.term = term;
  done_.index = index;
  for (; counted_ops_ < ops_.size(); counted_ops_++)
    pending_bytes_ += ops_[counted_ops_].key.size() + ops_[counted_ops_].value.size();
}

Status Batch::flush() {
  return ops_.empty() ? Status() : write();
}

Status Batch::write() {
  if (machine_ != written_machine_)
    ops_.push_back(
        {WriteOp::Kind::kPut, kTableSystem, std::string(kMachineKey), encode_machine(machine_)});
  // The write makes the view out of date, and an open view can keep an engine from reusing space.
  view_.reset();
  if (Status s = store_->write(ops_, done_); !s.ok()) return s;
  for (const WriteOp& op : ops_) {
    if (op.kind == WriteOp::Kind::kPut && op.table == kTableUser) empty_ranges_.on_put(op.key);
  }
  ops_.clear();
  counted_ops_ = pending_bytes_ = 0;
  drop_copies();
  done_.meta.clear();
  written_machine_ = machine_;
  return Status();
}

Result<View*> Batch::view() {
  if (view_ == nullptr) {
    auto opened = store_->open_view();
    if (!opened) return opened.status();
    view_ = std::move(opened).value();
  }
  return view_.get();
}

}  // namespace kvstore::kv
