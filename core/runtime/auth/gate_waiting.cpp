// Requests that wait for a read barrier or a hash.
#include <chrono>
#include <future>

#include "plugin/slice.hpp"
#include "runtime/auth/gate.hpp"
#include "runtime/auth/passwords.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kLoginRetryMs = 1'000;
// How long a call without a deadline waits for its hash.
constexpr uint64_t kHashWaitMs = 60'000;
constexpr uint64_t kCatchUpCheckMs = 100;

std::string user_source(uint64_t share) {
  return 'u' + std::to_string(share);
}

Status logins_waiting() {
  return {Code::kBusy, "too many passwords are waiting to be checked: try again",
          Reason::kTooManyLogins};
}

}  // namespace

struct Gate::Waiting {
  std::shared_ptr<void> owner;  // the login thread may have it after the gate has stopped
  CallCopy call;
  Access access;
  uint64_t arrival_ms, deadline_ms;
  Queue queue;
  std::string source;
  uint64_t units;
  Verdict verdict;
  std::function<void(Verdict)> done;
  Code barrier = Code::kOk;
  bool has_default_deadline = false;
};

std::string Gate::waiting_source(const kvs_call& call, const Verdict& verdict) const {
  return verdict.caller.user != 0 ? user_source(share_of(verdict.caller.user))
                                  : client_network(plugin::to_bytes(call.remote_address));
}

Gate::Queue Gate::queue_of(const kvs_call& call, const Verdict& verdict) {
  if (verdict.awaits_catch_up) return kCatchUp;
  if (verdict.unverified) return kPasswords;
  const bool has_credential = call.credential.len != 0 || call.principal.len != 0;
  return verdict.pending && has_credential ? kCredentials : kAnonymous;
}

// A request without a usable credential gets the verdict of this node's rules.
void Gate::overflow(Queue queue, Verdict* verdict) const {
  if (!verdict->status.ok() && queue == kPasswords) {
    verdict->status = logins_waiting();
    verdict->retry_after_ms = kLoginRetryMs;
  } else if (!verdict->status.ok() && queue == kCredentials) {
    verdict->status = {Code::kBusy, "too many requests are waiting for an access check: try again"};
  }
  verdict->pending = false;
  count(*verdict);
}

bool Gate::defer(const kvs_call& call, const Access& access, uint64_t bytes, Verdict* verdict,
                 std::function<void(Verdict)> done) {
  const Queue queue = queue_of(call, *verdict);
  std::string source = waiting_source(call, *verdict);
  const uint64_t units = 1 + (bytes + call.credential.len) / GateResources::kUnitBytes;
  if (!parts_.shared->waiting[queue].try_acquire(source, units)) {
    overflow(queue, verdict);
    return false;
  }
  const auto waiting = std::make_shared<Waiting>(
      Waiting{parts_.owner.lock(), CallCopy(call), access, parts_.clock->now_ms(),
              deadline_ms(call), queue, std::move(source), units, *verdict, std::move(done)});
  waiting->has_default_deadline = call.deadline_ns == 0;
  wait(waiting);
  return true;
}

void Gate::wait(const WaitingPtr& w) {
  if (!w->verdict.pending) return post([this, w] { finish(w); });
  if (w->verdict.awaits_catch_up) return await_catch_up(w);
  // Half of the time remains for the request, which may succeed without a quorum.
  const uint64_t now_ms = parts_.clock->now_ms();
  uint64_t end_ms = (now_ms + w->deadline_ms) / 2;
  // A login may have a long deadline for the sake of its hash.
  if (w->access.login) end_ms = std::min(end_ms, now_ms + parts_.request_timeout_ms);
  barrier(end_ms, [this, w](Status status) {
    w->barrier = status.code();
    after_barrier(w);
  });
}

// Waits in short steps, because the node may learn at any time that waiting is useless.
void Gate::await_catch_up(const WaitingPtr& w) {
  // Another node may serve a stale read in the other half of the time, even without a quorum.
  const uint64_t end_ms =
      w->access.local_state ? (w->arrival_ms + w->deadline_ms) / 2 : w->deadline_ms;
  const uint64_t step_end_ms = std::min(end_ms, parts_.clock->now_ms() + kCatchUpCheckMs);
  barrier(step_end_ms, [=, this](const Status& status) {
    const uint64_t now_ms = parts_.clock->now_ms();
    Verdict& verdict = w->verdict = judge(w->call.get(), w->access, status.ok());
    if (!verdict.awaits_catch_up) return wait(w);
    if (now_ms < step_end_ms) {  // the node refuses all reads, for example because it is stopping
      verdict.status = {status.code(), enforces() ? verdict.status.message() : status.message()};
      return finish(w);
    }
    now_ms < end_ms ? wait(w) : finish(w);
  });
}

void Gate::after_barrier(const WaitingPtr& w) {
  w->verdict = judge(w->call.get(), w->access, w->barrier == Code::kOk);
  // A cluster without users ignores passwords.
  const bool ignored = w->verdict.status.ok() && thread_rules()->users().empty() &&
                       thread_rules()->directory().users.empty();
  if (!w->verdict.unverified || ignored) return finish(w);
  const uint64_t begin_ms = parts_.clock->now_ms();
  const uint64_t end_ms =
      std::max(w->deadline_ms, w->has_default_deadline ? begin_ms + kHashWaitMs : 0);
  parts_.shared->login.push(w->source, end_ms, [this, w, begin_ms](bool in_time) {
    if (in_time) {
      verify_password(w);
    } else if (!w->verdict.status.ok()) {
      w->verdict.status = logins_waiting();
      w->verdict.retry_after_ms = kLoginRetryMs;
    }
    if (w->has_default_deadline) w->verdict.extra_ms = parts_.clock->now_ms() - begin_ms;
    finish(w);
  });
}

// [login-thread]
void Gate::verify_password(const WaitingPtr& w) {
  // An earlier job may have verified the same password, or started a delay.
  w->verdict = judge(w->call.get(), w->access, w->barrier == Code::kOk);
  // In a keyspace, a local user and a cluster user may have the same name.
  for (int users = parts_.group == 0 ? 1 : 2; users != 0 && w->verdict.unverified; --users) {
    metrics_.hashed();
    const bool is_correct = authenticator_.verify(*w->verdict.unverified);
    Verdict next = judge(w->call.get(), w->access, w->barrier == Code::kOk);
    // The failure that starts a delay is still reported as a wrong password.
    if (!is_correct && next.status.reason() == Reason::kTooManyLogins) return;
    w->verdict = std::move(next);
  }
}

void Gate::finish(const WaitingPtr& w) {
  Verdict& verdict = w->verdict;
  const Code code = verdict.status.code();
  const bool is_refusal = code == Code::kUnauthenticated || code == Code::kDenied;
  // The barrier's own message is not shown, because it names other nodes.
  if (code != Code::kOk && w->barrier == Code::kClosed) {
    verdict.status = {Code::kClosed, "the node is shutting down"};
  } else if (is_refusal && verdict.pending && w->barrier != Code::kOk) {
    verdict.would_refuse = verdict.status;
    verdict.status = {Code::kUnreachable,
                      "this node cannot confirm that its access rules are current; by them, " +
                          verdict.status.message()};
  }
  verdict.pending = false;
  verdict.deferred = true;
  verdict.unverified.reset();
  count(verdict);
  parts_.shared->waiting[w->queue].release(w->source, w->units);
  w->done(std::move(verdict));
}

Verdict Gate::await(const kvs_call& call, const Access& access) {
  Verdict verdict = judge(call, access);
  if (!verdict.pending) {
    count(verdict);
    return verdict;
  }
  const Queue queue = queue_of(call, verdict);
  const std::string source = waiting_source(call, verdict);
  if (!parts_.shared->blocked[queue].try_acquire(source, 1)) {
    overflow(queue, &verdict);
    return verdict;
  }
  const auto promise = std::make_shared<std::promise<Verdict>>();
  std::future<Verdict> last = promise->get_future();
  if (defer(call, access, 0, &verdict,
            [promise](Verdict v) { promise->set_value(std::move(v)); })) {
    // The barrier never completes while the raft thread is stalled.
    const uint64_t now_ms = parts_.clock->now_ms();
    const std::chrono::milliseconds limit(
        std::min(std::max(deadline_ms(call), now_ms) - now_ms, parts_.request_timeout_ms));
    if (last.wait_for(limit) == std::future_status::ready)
      verdict = last.get();
    else if (!verdict.status.ok())
      verdict.status = {Code::kTimeout, "the access check did not finish in time"};
  }
  parts_.shared->blocked[queue].release(source, 1);
  return verdict;
}

void Gate::post(const std::function<void()>& work) {
  if (!worker_.push(work)) work();
}

void Gate::barrier(uint64_t deadline_ms, std::function<void(Status)> done) {
  auto read = std::make_unique<Read>();
  read->deadline_ms = deadline_ms;
  read->is_for_rules = true;
  read->done = Completion<ReadOutcome>(
      [this, begin_ms = parts_.clock->now_ms(), done = std::move(done)](ReadOutcome&& outcome) {
        if (outcome.code == Code::kOk) caught_up(begin_ms);
        post([done, status = Status(outcome.code, std::move(outcome.message))] { done(status); });
      });
  parts_.raft_thread->read(std::move(read));
}

void Gate::hash(const kv::auth::Caller& caller, std::string password, uint64_t deadline_ms,
                std::function<void(Result<std::string>)> done) {
  parts_.shared->login.push(user_source(share_of(caller.user)), deadline_ms,
                            [this, owner = parts_.owner.lock(), password = std::move(password),
                             done = std::move(done)](bool in_time) {
                              if (in_time) metrics_.hashed();
                              const Result<std::string> hashed =
                                  in_time ? hash_password(password, options_.hash_cost,
                                                          options_.etcd_passwords)
                                          : logins_waiting();
                              post([done, hashed] { done(hashed); });
                            });
}

}  // namespace kvstore::node::runtime
