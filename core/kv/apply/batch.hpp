// The state of one apply() call: the user keys it touches, its pending writes and its progress.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "kv/apply/activity.hpp"
#include "kv/apply/empty_ranges.hpp"
#include "kv/apply/key_observer.hpp"
#include "kv/limits.hpp"
#include "kv/records/record.hpp"
#include "kv/records/system_records.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// The current state of a key that the batch reads or changes.  Its address is stable until the next
// begin(), because `record` points into `stored`.
struct Slot {
  Bytes key;  // borrowed from the batch's commands
  bool present = false;
  bool want_value = false;  // some operation needs the stored bytes, not only the revisions
  bool pristine = true;     // the record is unchanged since it was read
  bool deferred = false;    // pristine, and the stored bytes were not kept: load() first
  bool has_head = false;    // deferred, but `stored` and `record` lack only the value
  uint64_t changed_by = 0;  // serial number of the last transaction that changed it
  uint32_t change = 0;      // that transaction's ChangePosition::number for this key
  Record record;            // borrows from `stored`, or from a command and keep()
  std::string stored;       // the encoded record, while pristine
};

// Call order: begin(), add_key() for every single key, fetch(), then the operations, which change
// slots and append to ops(); complete() after each entry; finish() at the end.
//
// Changes live in the slots and in ops() until they are written, so a scan of the store would miss
// them: flush() writes what completed entries changed, then view() shows it.
class Batch {
 public:
  Batch(Store* store, const BatchLimits& limits) : store_(store), limits_(limits) {}

  // Initialises the batch from the stored state, after open or reload.
  void load(const AppliedMark& applied, const MachineRecord& machine, uint32_t feature_level);

  // Clears the slots and view.  Call before and after each batch, since slots borrow from commands.
  void begin();
  // Returns the number of the key's slot, adding one if necessary.
  uint32_t add_key(Bytes key, bool want_value);
  static constexpr uint32_t kNoSlot = UINT32_MAX;
  // Returns kNoSlot if the key has no slot.
  uint32_t find_key(Bytes key) const;
  // Reads all slots from the store, in one call.  Large values may stay deferred.
  Status fetch();

  // Returns a slot for a key that may not appear in any command, or NOT_FOUND.  Adds the size of
  // its record to *stored_bytes.  Call it after a flush.  The key must outlive the slots.
  Result<uint32_t> adopt(Bytes key, uint64_t* stored_bytes);

  // Stores `text` and returns a view that is valid until the next begin().
  Bytes keep(std::string text) {
    return text.empty() ? Bytes() : Bytes(arena_.emplace_back(std::move(text)));
  }

  // Gives a changed slot its own copy of its value.  The next write frees the copy and makes the
  // slot deferred, so the copies are no larger than the pending changes.
  void copy_value(uint32_t number);

  Slot& slot(uint32_t number) { return slots_[number]; }
  size_t slot_count() const { return slots_.size(); }
  // Reads a deferred slot's bytes.  drop_loaded() releases them at the end of each transaction.
  Status load(uint32_t number);
  void drop_loaded();
  // Changes not written yet, in the order in which they take effect.
  std::vector<WriteOp>& ops() { return ops_; }
  // The index in ops() of the first change of the current entry.
  size_t entry_begin() const { return counted_ops_; }
  MachineRecord& machine() { return machine_; }

  // The feature level of the cluster at the current entry.  A command's effect may depend on it.
  // An earlier entry of the same batch can raise it, so it has no meaning before the operations.
  uint32_t feature_level() const { return feature_level_; }
  void raise_feature_level(uint32_t level);

  Store& store() { return *store_; }
  // Null if there is none.
  KeyObserver*& key_observer() { return key_observer_; }

  // Records that all changes up to this entry are in ops() or written.
  void complete(uint64_t term, uint64_t index);
  // Sets the configuration carried by the next entry to be completed.
  void set_configuration(Bytes encoded) { done_.meta = encoded; }
  uint64_t completed_index() const { return done_.index; }

  // Counts a value that ops() only names.  The store may still have to copy it.
  void add_pending(uint64_t bytes) { pending_bytes_ += bytes; }
  // True if enough changes are pending that a flush() is due.
  bool is_full() const { return pending_bytes_ >= limits_.pending_bytes_max; }

  // Writes ops() with the mark of the last completed entry, if there are any.  Call it only between
  // entries, or in one that has changed nothing yet.
  Status flush();
  // The state after the last flush.  Valid until the next write.
  Result<View*> view();
  // Known ranges without user keys in that state.
  EmptyRanges& empty_ranges() { return empty_ranges_; }
  Activity& activity() { return activity_; }
  // Writes the remaining changes with the mark of the last completed entry.
  Status finish() { return write(); }

 private:
  Status write();
  void drop_copies();
  Status take_stored(Slot* slot, Bytes bytes);
  bool take_head(Slot* slot, const Head& head);

  Store* store_;
  const BatchLimits limits_;
  std::deque<Slot> slots_;
  std::deque<std::string> arena_;
  std::deque<std::pair<uint32_t, std::string>> copies_;  // slot and value
  std::vector<Bytes> keys_;
  std::unordered_map<Bytes, uint32_t> slot_of_;
  std::vector<uint32_t> loaded_;
  uint64_t kept_bytes_ = 0;
  std::vector<WriteOp> ops_;
  size_t counted_ops_ = 0;
  uint64_t pending_bytes_ = 0;
  MachineRecord machine_;
  MachineRecord written_machine_;
  uint32_t feature_level_ = kFeatureLevelMin;
  AppliedMark done_;
  std::unique_ptr<View> view_;
  EmptyRanges empty_ranges_;
  Activity activity_;
  KeyObserver* key_observer_ = nullptr;
};

}  // namespace kvstore::kv
