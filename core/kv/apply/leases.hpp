// The active leases, and the commands and operations that change them.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "kv/records/lease_records.hpp"
#include "kv/records/record.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// The lease changes since the last take_changes(), in order.
struct LeaseChanges {
  bool reset = false;  // `changes` lists all leases and replaces earlier information
  std::vector<LeaseChange> changes;
  uint64_t time_ms = 0;  // the lease time; see LeaseCheckpoint
};

// Mirrors the "lease/" records of the store.  Every function that changes leases appends its store
// writes to `ops`.  Memory: about 72 bytes for each of at most `leases_max` leases, and as much
// again for unconsumed changes.
class Leases {
 public:
  // The user whose share limits new leases and TTLs.
  struct Holder {
    uint64_t user = 0;  // 0: only `leases_max` applies
    bool is_writer = false;
    bool is_unlimited = false;  // not even `leases_max` applies
  };

  explicit Leases(uint64_t leases_max = kLeasesMax) : leases_max_(leases_max) {}

  // Reloads the table from the view.
  Status load(View& view);

  const LeaseRecord* find(uint64_t id) const;
  size_t count() const { return leases_.size(); }

  // Applies to the following commands.  A new TTL belongs to this user.
  void set_holder(const Holder& holder) { holder_ = holder; }

  // Creates a lease.  Fails without effect with INVALID, CONFLICT or BUSY.
  Status grant(const LeaseGrant& grant, uint64_t generation, uint64_t owner,
               std::vector<WriteOp>* ops);
  // Creates a lease whose id is free, without any check.
  void add(uint64_t id, const LeaseRecord& lease, std::vector<WriteOp>* ops);
  // Removes a lease that has no keys left.
  void remove(uint64_t id, std::vector<WriteOp>* ops);
  // Marks a lease that still has keys as ending, so that it accepts no new ones.
  void mark_ending(uint64_t id, std::vector<WriteOp>* ops);
  // Applies a checkpoint from an entry of `term`.
  Status record(const LeaseCheckpoint& checkpoint, uint64_t term, std::vector<WriteOp>* ops);
  // Discards all checkpoints, so that every lease has its full TTL again.
  void drop_checkpoints(std::vector<WriteOp>* ops);

  // ---- transactional changes: applied by commit(), discarded by roll_back() Attaches the key to
  // the lease or TTL given in `op`, and sets both fields in *record.  Returns NOT_FOUND if the
  // lease is missing or ending, and BUSY at `leases_max` or the holder's share.
  Status attach(const Op& op, uint64_t revision, Record* record, std::vector<WriteOp>* ops);
  // Detaches a key that is being overwritten or deleted.  `record` is its old version.
  void detach(Bytes key, const Record& record, std::vector<WriteOp>* ops);
  void commit();
  void roll_back();

  LeaseChanges take_changes();

 private:
  Status check_room() const;
  void insert(uint64_t id, const LeaseRecord& lease);
  void forget(uint64_t id);
  void erase_records(uint64_t id, std::vector<WriteOp>* ops) const;
  LeaseChange to_change(uint64_t id, const LeaseRecord& lease) const;
  void note(const LeaseChange& change);
  void note_all();

  const uint64_t leases_max_;
  std::unordered_map<uint64_t, LeaseRecord> leases_;
  std::unordered_map<uint64_t, uint64_t> counts_;  // of leases_, by owner
  std::unordered_map<uint64_t, uint64_t> starts_;  // LeaseChange::start_ms, by id
  uint64_t time_ms_ = 0;
  Holder holder_;
  LeaseChanges changes_;
  // Private leases created and removed by the current transaction.
  std::vector<LeaseChange> pending_;
  uint64_t created_ = 0;
  uint64_t removed_ = 0;
};

// Returns the error for a lease that does not exist.
Status lease_not_found(uint64_t id);

// The keys of a lease, in order.
struct LeaseKeys {
  std::vector<std::string> keys;
  bool more = false;  // truncated at `limit` keys or 1 MiB
};
// Reads the keys above `after`, which is empty for the first page.
Result<LeaseKeys> read_lease_keys(View& view, uint64_t id, Bytes after, uint64_t limit);

struct KeyTtl {
  uint64_t mod_revision = 0;  // 0: the key does not exist
  uint64_t ttl_ms = 0;        // 0: it has no TTL
  uint64_t lease = 0;         // with a TTL, its private lease
};
Result<KeyTtl> read_key_ttl(View& view, Bytes key);

}  // namespace kvstore::kv
