// Checks a command against the access rules at its position in the log.
#pragma once

#include <set>

#include "kv/apply/batch.hpp"
#include "kv/apply/leases.hpp"
#include "kv/apply/uploads.hpp"
#include "kv/auth/rules.hpp"
#include "kv/commands/command_codec.hpp"

namespace kvstore::kv {

// Lifecycle: one per state machine.  While auth is on, call run() before each command.
class AccessCheck {
 public:
  AccessCheck(Batch* batch, const Uploads* uploads, const Leases* leases, const Limits& limits)
      : batch_(*batch), uploads_(*uploads), leases_(*leases), visits_max_(limits.txn_visits_max) {}

  // Returns an error only if the store failed.  Sets *refusal if the command must not run.
  Status run(const auth::Rules& rules, const DecodedCommand& decoded, Status* refusal);

 private:
  Status check_command(const auth::Rules& rules, const auth::User& user,
                       const DecodedCommand& decoded) const;
  Status check_references(const auth::Rules& rules, const auth::User& user, const Txn& txn) const;
  Status check_lease(const auth::Rules& rules, const auth::User& user, uint64_t id) const;
  Status check_upload(const auth::User& user, uint64_t id) const;
  std::set<uint64_t> leases_to_scan(const auth::User& user, const Command& command) const;
  Status check_lease_keys(const auth::Rules& rules, const auth::User& user, uint64_t id,
                          uint64_t* visits, Status* refusal);

  Batch& batch_;
  const Uploads& uploads_;
  const Leases& leases_;
  const uint64_t visits_max_;
};

}  // namespace kvstore::kv
