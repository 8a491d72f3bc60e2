// Executes one transaction against a batch.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "base/function_ref.hpp"
#include "kv/apply/batch.hpp"
#include "kv/apply/leases.hpp"
#include "kv/apply/namespaces.hpp"
#include "kv/apply/uploads.hpp"
#include "kv/limits.hpp"
#include "kv/range.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Lifecycle: one per state machine; call run() once for each transaction in log order.
//
// A transaction either takes effect as a whole or is rolled back, which restores the slots and
// drops its writes; store failures are returned and leave the batch unusable.
class TxnExecutor {
 public:
  TxnExecutor(Batch* batch, Uploads* uploads, Leases* leases, Namespaces* namespaces,
              const Limits& limits)
      : batch_(*batch),
        uploads_(*uploads),
        leases_(*leases),
        namespaces_(*namespaces),
        limits_(limits) {}

  // Adds the keys that `txn` names to the batch and appends their slots' numbers to `slots`, in the
  // order of compares, then_ops, else_ops; kNoSlot for ranges.  A nested transaction contributes
  // its own slots in place of one for its operation.
  static void plan(const Txn& txn, Batch* batch, std::vector<uint32_t>* slots);

  // Sets the origin that the following changes record.
  void set_origin(const Origin& origin) { origin_ = origin; }
  // `slots` is the output of plan() for this transaction.  Returns an error only if the store
  // failed.  Other outcomes are in *result.
  Status run(const Txn& txn, const uint32_t* slots, CommandResult* result);
  // Removes the transaction's uploads.  Call it instead of run() if the transaction is skipped.
  void drop_uploads(const Txn& txn);

 private:
  static constexpr uint32_t kNoSlot = Batch::kNoSlot;
  struct Undo {
    uint32_t slot;
    bool present;
    bool pristine;
    bool deferred;
    bool has_head;
    Record record;
  };
  // A key that the transaction changed, with the version from before the transaction.  Its position
  // in the list is the number of the change.
  struct Superseded {
    uint32_t slot = kNoSlot;   // kNoSlot: touched only by a range delete
    bool present = false;      // there was a version
    bool from_slot = false;    // its bytes are the slot's `stored`
    bool shared = false;       // the store has its bytes, and moves them into the history
    uint64_t value_bytes = 0;  // of that version, with its parts
    bool value_kept = false;   // the new version has its value
    std::string key;           // set only if there is no slot
    std::string record;        // encoded, unless from_slot or shared
  };
  // An operation that the comparisons selected.
  struct Step {
    const Op* op;
    uint32_t slot;
    bool holds;  // kTxn: the outcome of its comparisons
  };
  struct Scanned {
    uint64_t factor = 1;  // of the limits
    uint64_t visits = 0;
    uint64_t bytes = 0;
  };
  using Visit = FunctionRef<bool(Bytes key, const Record& record)>;

  void begin(const Txn& txn);
  bool execute(const Txn& txn, const uint32_t* slots, CommandResult* result);
  // These return false after fail() or reject().
  bool fail(Status status);
  bool reject(Status status);
  bool reject_size(std::string message);
  bool reject_changes();
  bool can_continue() const { return store_status_.ok() && txn_status_.ok(); }

  bool select(const Txn& txn, const uint32_t* slots, bool* holds);
  bool count_nested(const Txn& txn, const uint32_t* slots);
  bool compare_all(const std::vector<Compare>& compares, const uint32_t* slots, bool* holds);
  bool compare_one(const Compare& compare, uint32_t slot, bool* holds);
  bool compare_present(const Compare& compare, const Record& record, bool* holds);
  bool compare_parts(Bytes value, const Record& record, int* order);
  bool check_uploads();
  bool charge_quotas();

  bool run_op(const Step& step, OpResult* out);
  // Specialised for each kind of operation.  `slot` is kNoSlot for a range.
  template <Op::Kind>
  bool apply(const Op& op, uint32_t slot, OpResult* out);
  bool put(const Op& op, Bytes value, uint32_t slot, OpResult* out);
  bool delete_key(const Op& op, uint32_t slot, OpResult* out);
  bool delete_range(const Op& op, OpResult* out);

  // Visits every pair in the interval, including this transaction's changes.
  bool walk(const KeyInterval& interval, bool reverse, bool keys_only, Visit visit);
  bool scan(KeyInterval interval, bool reverse, bool keys_only, const ScanSink& sink);
  bool count_visit(uint64_t bytes);
  bool count_read(uint64_t bytes);
  bool take(Bytes key, const Record& record, uint64_t bytes, Visit visit);
  std::vector<const Slot*> changed_slots(const KeyInterval& interval, bool reverse) const;
  bool is_deleted(Bytes key) const;
  bool add_item(Bytes key, const Record& record, uint32_t flags, OpResult* out);
  bool change(uint32_t slot, uint32_t flags);
  bool is_worth_sharing(const Record& record);
  bool supersede_deleted(Bytes key, const Record& record);
  void release(const Record& record);

  void commit();
  void count_steps();
  void write_change(uint32_t number, Superseded* superseded);
  void roll_back();

  Batch& batch_;
  Uploads& uploads_;
  Leases& leases_;
  Namespaces& namespaces_;
  const Limits limits_;
  uint64_t revision_ = 0;  // of the changes
  Origin origin_;
  bool changed_ = false;
  uint64_t result_bytes_ = 0;
  Scanned scanned_;
  Scanned wide_scanned_;  // takes the place of scanned_ during a wide comparison
  size_t ops_begin_ = 0;
  uint64_t serial_ = 0;  // of the transaction
  uint64_t history_bytes_ = 0;
  std::vector<Step> steps_;
  std::vector<Undo> undo_;
  std::vector<Superseded> superseded_;
  std::vector<WriteOp> sharing_ops_;  // they must precede the transaction's other writes
  std::vector<KeyInterval> deleted_;
  std::vector<uint64_t> consumed_;  // uploads that became values
  std::vector<uint64_t> released_;  // consumed, and deleted again
  Status store_status_;
  Status txn_status_;
};

}  // namespace kvstore::kv
