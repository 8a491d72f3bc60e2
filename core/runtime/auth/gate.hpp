// Authenticates and authorizes every engine call.  README.md describes the steps.
//
// Lifecycle: stop() after the front ends and the login thread have stopped.
// Concurrency: [any-thread].  Only await() and stop() block.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "kv/apply/state_machine.hpp"
#include "node/ports.hpp"
#include "runtime/audit/record.hpp"
#include "runtime/auth/auth_metrics.hpp"
#include "runtime/auth/authenticator.hpp"
#include "runtime/auth/first_catch_up.hpp"
#include "runtime/auth/gate_resources.hpp"
#include "runtime/auth/verdict.hpp"
#include "runtime/load/request_meter.hpp"
#include "runtime/options.hpp"
#include "runtime/raft_thread.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

// Adds a final verdict to the request's record.  Returns the verdict's status, or BUSY if the audit
// log refuses the request.
Status audit_verdict(const AuditRecord& audit, const Verdict& verdict);

class Gate {
 public:
  struct Parts {
    RaftThread* raft_thread = nullptr;
    kv::StateMachine* machine = nullptr;
    Clock* clock = nullptr;
    GateResources* shared = nullptr;
    const kvs_metrics* metrics = nullptr;     // may be null
    std::function<std::string()> cluster_id;  // empty until the node has joined a cluster
    uint64_t request_timeout_ms = 0;
    bool catching_up = false;  // the node started empty, and has never been up to date
    uint64_t group = 0;
    std::weak_ptr<void> owner = {};  // see Engine::Parts
    ThreadPool* pool = nullptr;
  };

  Gate(Parts parts, AuthOptions options);
  ~Gate() { stop(); }
  void stop() { worker_.stop(); }

  // ---- Admission.  Every engine function that takes a call uses one of these.

  // Checks a request that has a completion, and starts it now or later.  `Request` has:
  //   AuditRecord audit;                  its completion finishes it, except after fail()
  //   MeterPtr meter;                     likewise
  //   uint64_t deadline_ms;
  //   Access access() const;
  //   uint64_t bytes() const;             the memory that it holds while it waits
  //   Status start(const Verdict&);       after an error, it must not complete
  //   void fail(const Verdict&);          completes it with the verdict's status
  // The request never completes if this function returns an error.
  template <typename Request>
  Status admit(const kvs_call& call, Request request) {
    Verdict verdict = judge(call, request.access());
    check_rate(*request.meter, &verdict);
    if (verdict.status.ok() && !verdict.pending) {
      count(verdict);
      return start(&request, verdict);
    }
    const auto kept = std::make_shared<Request>(std::move(request));
    const auto resume = [this, kept](Verdict last) {
      check_rate(*kept->meter, &last);
      kept->deadline_ms += last.extra_ms;
      last.status = start(kept.get(), last);
      if (!last.status.ok()) kept->fail(last);
    };
    if (defer(call, kept->access(), kept->bytes(), &verdict, resume)) return Status();
    check_rate(*kept->meter, &verdict);
    return start(kept.get(), verdict);
  }

  // Checks a request without a completion.  Blocks while the verdict is pending.
  Verdict await(const kvs_call& call, const Access& access);

  // Checks a request against this node's rules.  Follow it with count() or defer().
  Verdict judge(const kvs_call& call, const Access& access, bool after_barrier = false);
  // Starts the meter if the verdict is final and OK.  That may change it to a refusal.
  void check_rate(RequestMeter& meter, Verdict* verdict) const;
  // Adds a final verdict to the metrics.
  void count(const Verdict& verdict) const;
  // Calls `done` with the final verdict, on another thread.  `access` must be valid until then.
  // If too many requests wait, makes *verdict final instead and returns false.
  bool defer(const kvs_call& call, const Access& access, uint64_t bytes, Verdict* verdict,
             std::function<void(Verdict)> done);

  // ---- Checks of requests that were admitted.  Only an outside token expires here.

  Status recheck(const kv::auth::Rules& rules, Verdict* verdict, const Access& access) const;
  Status recheck(Verdict* verdict, const Access& access) const {
    return recheck(*thread_rules(), verdict, access);
  }
  // Uses rules that are at least as new as `view`.
  Status recheck(kv::View* view, Verdict* verdict, const Access& access) const;
  // Returns UNREACHABLE if the rules may be too old for an open read.  See auth.stale_ms_max.
  Status recheck_age(const Verdict& verdict) const {
    return check_open_read(*thread_rules(), verdict, {.local_state = true});
  }

  // ---- State of the node

  // Returns true if requests without a user are refused.
  bool enforces() const { return enforces(*thread_rules()); }
  // Returns true if auth.required is set and the rules are not on yet, or if the keyspace does not
  // have its first rules or its directory yet.
  bool awaits_administrator() const { return awaits_administrator(*thread_rules()); }
  bool awaits_administrator(const kv::auth::Rules& rules) const;
  // Returns this thread's reference to the newest copy of `default`, or null in `default`.  The
  // next call may replace it.
  const Home* home() const;
  FirstCatchUp& first_catch_up() { return first_catch_up_; }
  bool catching_up() const { return first_catch_up_.is_pending(); }
  // The log has a change of the rules at this index.  Call it before the first request.
  void expect_rules_change(uint64_t index) { rules_change_index_ = index; }
  // See LocalReads::fresh_ms.
  void set_fresh_ms(uint64_t fresh_ms);
  // Returns true if the state has all writes that are older than this.
  bool is_fresh(uint64_t age_ms_max) const;

  // ---- Services for the auth verbs

  // Runs `work` in the auth queue, a TaskQueue.  After stop(), runs it on the calling thread.
  void post(const std::function<void()>& work);
  // Calls `done` in the auth queue when this node has applied every acknowledged change.
  void barrier(uint64_t deadline_ms, std::function<void(Status)> done);
  // Calls `done` in the auth queue with the hash of a new password.
  void hash(const kv::auth::Caller& caller, std::string password, uint64_t deadline_ms,
            std::function<void(Result<std::string>)> done);

  SessionTable* sessions() { return authenticator_.sessions(); }
  const Parts& parts() const { return parts_; }
  const AuthOptions& options() const { return options_; }
  const AuthMetrics& metrics() const { return metrics_; }
  // Returns the absolute deadline of a call on the node's clock.
  uint64_t deadline_ms(const kvs_call& call) const;

 private:
  enum Queue : uint8_t {
    kAnonymous,
    kPasswords,
    kCredentials,
    kCatchUp
  };  // indexes of GateResources::Budgets
  struct Waiting;
  using WaitingPtr = std::shared_ptr<Waiting>;

  // Starts the request if the verdict allows it.  Returns an error, and records it, otherwise.
  template <typename Request>
  static Status start(Request* request, const Verdict& verdict) {
    Status status = audit_verdict(request->audit, verdict);
    if (status.ok()) status = request->start(verdict);
    if (status.ok()) return status;
    request->meter->finish(&RequestCost::queue_ns);
    return request->audit.conclude(std::move(status));
  }

  // Returns this thread's reference to the newest rules.  The next call may replace them.
  kv::auth::RulesPtr& thread_rules() const;
  bool enforces(const kv::auth::Rules& rules) const {
    return rules.mode() == kv::auth::Mode::kOn || awaits_administrator(rules);
  }
  // Returns the number under which the user shares the limits of the process.
  uint64_t share_of(uint64_t user) const { return user + parts_.group * 0x9E37'79B9'7F4A'7C15; }
  std::string waiting_source(const kvs_call& call, const Verdict& verdict) const;
  void judge_user(const kv::auth::Rules& rules, const kvs_call& call, const Access& access,
                  Verdict* verdict);
  static bool needs_catch_up(const kv::auth::Rules& rules, const Access& access);
  void caught_up(uint64_t fresh_ms);
  Status check_age(const kv::auth::Rules& rules, const Verdict& verdict,
                   const Access& access) const;
  Status check_open_read(const kv::auth::Rules& rules, const Verdict& verdict,
                         const Access& access) const;
  bool may_miss_changes(const kv::auth::Rules& rules, const Verdict& verdict) const;
  static Queue queue_of(const kvs_call& call, const Verdict& verdict);
  void overflow(Queue queue, Verdict* verdict) const;
  void wait(const WaitingPtr& waiting);
  void await_catch_up(const WaitingPtr& waiting);
  void after_barrier(const WaitingPtr& waiting);
  void verify_password(const WaitingPtr& waiting);
  void finish(const WaitingPtr& waiting);

  const Parts parts_;
  const AuthOptions options_;
  const uint64_t serial_;  // distinguishes the thread-local rules of several nodes in one process
  const AuthMetrics metrics_;
  Authenticator authenticator_;
  FirstCatchUp first_catch_up_;
  uint64_t rules_change_index_ = 0;
  alignas(64) std::atomic<uint64_t> fresh_ms_{0};  // changes often, unlike the members above
  TaskQueue worker_{parts_.pool};
};

}  // namespace kvstore::node::runtime
