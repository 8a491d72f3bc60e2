// Runs the verbs `auth.*` on the node that received them.
//
// A verb waits for a read barrier, runs against the rules, and proposes its change.  It starts
// again if the rules have changed in between.  In `default`, it then waits for the other keyspaces.
// Concurrency: [any-thread].  The steps run in
// the auth queue, see Gate::post().
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "node/auth/verbs.hpp"
#include "runtime/auth/gate.hpp"

namespace kvstore::node::runtime {

// Returns the Basic credential in the arguments of auth.login, or INVALID.
Result<std::string> login_credential(const std::string& json);

// Returns the time, the secrets and the kind of store for a change of these rules.
auth::VerbInputs verb_inputs(const Gate& gate, const kv::auth::Rules& rules);

// Proposes a change of the rules.  `done` runs in the auth queue.
void propose_change(Gate* gate, kv::auth::Change change, const kv::auth::Caller& caller,
                    uint64_t deadline_ms, bool may_forward, std::function<void(Status)> done);

class AuthVerbs {
 public:
  static constexpr uint64_t kRunningMax = 1'024;
  static constexpr uint64_t kUserRunningMax = 256;
  // The changes of a user other than root: a burst, and then one per interval.  Each change makes
  // all concurrent ones start again, so a user could otherwise prevent its own revocation.
  static constexpr uint64_t kUserChangesBurst = 32;
  static constexpr uint64_t kUserChangeIntervalMs = 500;

  AuthVerbs(Gate* gate, bool peers_tls_required)
      : gate_(gate), peers_tls_required_(peers_tls_required) {}

  // These complete the control later.  The gate has admitted it with `verdict`.
  void login(ControlPtr control, const Verdict& verdict);
  // `secure` is true if the call has KVS_CALL_SECURE.
  void run(ControlPtr control, const Verdict& verdict, bool secure);

 private:
  struct Job;
  using JobPtr = std::shared_ptr<Job>;

  void begin(const JobPtr& job);
  void step(const JobPtr& job);
  void check_members(const JobPtr& job);
  void execute(const JobPtr& job, const kv::auth::Rules& rules, bool turns_on, bool force);
  // Finishes with `outcome` once the keyspaces have followed this revision of the rules.
  void cover(const JobPtr& job, const auth::Coverage& coverage, uint64_t revision,
             const Status& outcome, std::string json = {});
  Status count_change(const kv::auth::User& user);
  Status check_turning_on(const kv::auth::Rules& rules, bool force) const;
  void finish(const JobPtr& job, const Status& status, std::string json = {});

  Gate* const gate_;
  const bool peers_tls_required_;
  SharedBudget running_{kRunningMax, kUserRunningMax};
  std::mutex mutex_;
  // By user: when the whole burst is available again.  Guarded by the mutex.
  std::map<uint64_t, uint64_t> refilled_ms_;
};

}  // namespace kvstore::node::runtime
