// Request deduplication: stores results by request id, so that a retry is not executed again.
#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "kv/records/system_records.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Maximum number of results that one command removes.  A command adds at most one, so a backlog of
// expired results shrinks.
inline constexpr uint64_t kRequestsRemovedMax = 4;

// The feature level from which the highest revision of any dropped result is recorded.
inline constexpr uint32_t kRequestRevisionLevel = kFeatureLevelMin + 1;

// Like decode_request(), for a record from another cluster.  Also checks its size and its result.
Result<RequestRecord> decode_copied_request(Bytes bytes);
// Returns true if the result is stored under a user.
bool is_request_of_user(const RequestRecord& record);

// Lifecycle: one per state machine.  For each batch, call begin_batch(), name() for every id, and
// fetch().  For each command, call deduplicate(), or execute it and call remove_old() and keep().
//
// After a result is dropped, only RequestId::revision distinguishes a retry from a new request: a
// retry's revision is not above that of its result.  The highest revision of any dropped result is
// therefore recorded, and requests at or below it are rejected.
//
// While auth is on, results are stored under the user.  Otherwise they are stored under the
// request's principal, for any sender, because a retry may then lose or gain its user.  A user's
// request is looked up in both places, so that a retry is recognised after the mode has changed.
//
// From kSharesLevel, the user with the most results makes room for a new one.  The revision that
// this drops is recorded for that user alone, so other users are not affected.
//
// Results are numbered in arrival order.  The newest is always kept, so the store determines the
// next number.  Memory holds each result's number, id hash, time and revision (approximately 80
// bytes), plus the results that the current batch refers to.
class Requests {
 public:
  struct Sender {
    uint64_t user = 0;     // 0: anonymous
    bool auth_on = false;  // requires a user
  };

  Requests(Store* store, const RequestLimits& limits);

  // Reloads the index from the view.
  Status load(View& view);

  void begin_batch();
  void name(const RequestId& request, uint64_t user);
  // Reads the stored results for the named ids, in at most one store call.
  Status fetch();

  // Returns true and sets *result if the transaction must not be executed.  The result is the
  // stored one, CONFLICT if the id was used for a different request, or COMPACTED if the record may
  // have been dropped.  Requires an earlier name() for the id.
  Result<bool> deduplicate(const Txn& txn, const Sender& sender, CommandResult* result) const;

  // Removes up to kRequestsRemovedMax results that have expired or must make way for `room` new
  // ones.
  void remove_old(uint64_t now_ms, uint64_t room, uint32_t feature_level,
                  std::vector<WriteOp>* ops);

  // Stores the result of an executed transaction.  If it exceeds kRequestResultBytesMax, values and
  // then items are omitted, and replays are marked as shortened.
  void keep(const Txn& txn, const Sender& sender, const CommandResult& result, uint64_t now_ms,
            std::vector<WriteOp>* ops);

  // Stores a result of a standby's source, from decode_copied_request().
  void adopt(const RequestRecord& record, std::vector<WriteOp>* ops);
  // Records that results up to this revision may be missing.
  void drop_up_to(uint64_t revision, std::vector<WriteOp>* ops);

  uint64_t last_number() const { return next_number_ - 1; }
  uint64_t count() const { return numbers_.size(); }
  // The highest revision among the dropped results that may have been this user's.
  uint64_t dropped_revision(uint64_t user) const;

 private:
  struct Kept {
    uint64_t number;
    uint64_t hash;
    uint64_t time_ms;
    uint64_t revision;
  };
  struct Named {
    uint64_t number = 0;  // 0: no stored result
    std::string stored;
  };

  Status load_dropped(View& view);
  const Named& named(Bytes principal, Bytes id) const;
  Status add(uint64_t number, const RequestRecord& record);
  // Removes the user's oldest result, and returns the revision to record as dropped.
  uint64_t remove_oldest(uint64_t user, std::vector<WriteOp>* ops);
  void take(uint64_t number, Bytes stored, Status* failed);

  Store& store_;
  const RequestLimits limits_;
  uint64_t dropped_revision_ = 0;
  // Only for users who have results.  Without an entry, the numbers have no gaps.
  std::unordered_map<uint64_t, uint64_t> user_dropped_;
  uint64_t next_number_ = 1;
  std::unordered_map<uint64_t, std::deque<Kept>> kept_;  // by user or 0, the oldest first
  // The users of kept_, after the number of their oldest result and after their count of results.
  std::set<std::pair<uint64_t, uint64_t>> by_age_, by_count_;
  // Numbers by the hash of the id.  Different ids may share one.
  std::unordered_multimap<uint64_t, uint64_t> numbers_;
  std::unordered_map<std::string, Named> named_;  // by name_of() principal and id
  std::unordered_map<uint64_t, Named*> found_;    // entries of named_ with a result, by number
};

}  // namespace kvstore::kv
