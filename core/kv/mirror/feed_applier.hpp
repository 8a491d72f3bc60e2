// Applies the feed of a source to a standby.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <string>

#include "kv/apply/requests.hpp"
#include "kv/apply/txn_executor.hpp"
#include "kv/auth/rules.hpp"
#include "kv/mirror/event_log.hpp"
#include "kv/mirror/steps.hpp"
#include "kv/records/catalog_record.hpp"

namespace kvstore::kv {

// The parts of the state machine that a mirror changes.
struct MachineParts {
  Batch& batch;
  Uploads& uploads;
  Leases& leases;
  Namespaces& namespaces;
  Requests& requests;
  EventLog& events;
  const auth::RulesPtr& rules;
  const CatalogRecordPtr& catalog;
  std::function<Status(const auth::Change&)> change_rules;  // returns the outcome
};

// The log entry of a MirrorCommand.
struct MirrorEntry {
  uint64_t term = 0;
  uint64_t index = 0;
  uint64_t log_time_ms = 0;
  uint64_t unix_time_ms = 0;
  Bytes new_session_secret;
  StepInputs inputs = {};

  // Returns the secret of `rules`, if they have one.
  Bytes session_secret(const auth::Rules& rules) const {
    return rules.settings().session_secret.empty() ? new_session_secret
                                                   : rules.settings().session_secret;
  }
};

// Runs each revision as one transaction, at the source's revision.  The source has accepted these
// writes, so no quota or share applies.
//
// Lifecycle: one for each ApplyStep, which must be alone in its batch.  The batch's slots borrow
// from it, and must not be used afterwards.
class FeedApplier {
 public:
  FeedApplier(const MachineParts& parts, const MirrorEntry& entry, MirrorState* state);

  // Applies records until one does not fit, or until they have replaced kTxnHistoryBytesMax.  Moves
  // the position of the state.  Returns an error only if the store failed.
  Status run(std::span<const FeedRecord> records, CommandResult* result);

 private:
  // These return what is wrong with their records, which then have no effect.
  Status apply_revision(std::span<const FeedRecord> changes);
  Status add_change(const KeyChange& change, Txn* txn);
  Status apply_event(const SystemEvent& event);
  Status apply_leases(const SystemEvent& event);
  Status apply_rules(const SystemEvent& event);
  Status apply_request(const StoredRequest& request);

  const MachineParts& parts_;
  const MirrorEntry& entry_;
  MirrorState& state_;
  TxnExecutor executor_;
  std::deque<Txn> txns_;
  std::vector<uint32_t> slots_;
  uint64_t replaced_bytes_ = 0;
  Status store_status_;
};

}  // namespace kvstore::kv
