// Cases about system calls that fail.
// Method: calls fail on schedule (interpose.hpp).  The case then checks the statuses, that the
// instance is poisoned, and what a reopen finds.
#include <filesystem>

#include <kvstore/sdk/slice.hpp>

#include "history.hpp"
#include "scripts.hpp"
#include "timed_fault.hpp"

namespace kvstore::check {
namespace {

namespace fs = std::filesystem;
using interpose::Kind;

struct Plan {
  const char* text;
  Kind kind;
  int sys_errno;
  kvs_status status;  // the recommended one

  // A plugin may repeat a write that found the disk full, so one such failure need not show.
  bool may_repeat() const { return sys_errno == ENOSPC; }
};
const Plan kPlans[] = {{"a sync fails with EIO", Kind::kSync, EIO, KVS_E_IO},
                       {"a write fails with EIO", Kind::kWrite, EIO, KVS_E_IO},
                       {"a write fails with ENOSPC", Kind::kWrite, ENOSPC, KVS_E_NO_SPACE}};

// ---- poisoning

// Runs a synced write or a sync under a fault.  Returns true if it failed, as the fault intends.
//
// The contract only says what follows a failure, so the fault lasts for the whole call.  With
// `exact`, only one system call fails, and the plugin should report it with the matching status.
bool fails_under(const Plan& plan, bool exact, const std::string& dir, const char* call,
                 const std::function<kvs_status()>& run) {
  allow_host_bug();  // the case goes on to use a poisoned instance
  TimedFault fault(dir, plan.kind, 1, plan.sys_errno, !exact || plan.may_repeat());
  const kvs_status status = run();
  if (status == KVS_OK && (fault.hits() == 0 || fault.expired())) return false;
  if (exact) expect_status(call, status, plan.status);
  if (status == KVS_OK && plan.kind == Kind::kWrite) return false;  // it was not an essential write
  KIT_REQUIRE(is_environment_error(status), std::string(call) + " returned " + status_name(status) +
                                                ", expected an environment error such as IO");
  return true;
}

void expect_poisoned(const Plan& plan, bool exact, const std::string& call, kvs_status status) {
  const Step step("the plugin has reported the failure, and the disk works again");
  if (exact) expect_status(call, status, plan.status);
  KIT_REQUIRE(status != KVS_OK,
              call + " returned OK, expected a failure: the instance is poisoned");
}

LogStep one_entry(uint64_t index) {
  return {.sync = true, .entries = {make_entry(1, index, 200)}};
}

template <bool kExact>
void log_failure_latches(Context& c) {
  int failures = 0;
  for (const Plan& plan : kPlans) {
    const Step step(std::string("when ") + plan.text);
    MirroredLog log(c, "log" + show(&plan - kPlans));
    log.append(10, 1);
    const auto write = [&] { return log.driver.step(one_entry(11)); };
    if (!fails_under(plan, kExact, log.driver.dir(), "a write with SYNC", write)) continue;
    ++failures;
    const LogStep later[] = {one_entry(11),
                             one_entry(12),
                             one_entry(11),
                             {.sync = true},
                             {.hard = kvs_hard_state{2, 1, 0}},
                             {.kind = LogStep::kReset, .id = {5, 100}}};
    for (const LogStep& s : later) expect_poisoned(plan, kExact, describe(s), log.driver.step(s));
    std::vector<Entry> got;
    log.driver.read(10, 1, kUnlimited, &got);
    KIT_REQUIRE(got.empty() || got[0] == log.model.entries.back(),
                difference(log.model.entries.back(), got[0]));
    log.driver.reopen();
    if (log.driver.state().last.index == 11) log.model.apply(one_entry(11));
    expect_no_difference(difference(log.model, log.driver.contents(), 0), "after close and open: ");
  }
  if (failures == 0) skip(kNoFaultHit);
}

kvs_status try_sync(StateDriver& state) {
  kvs_log_id durable{};
  return state.api().sync(state.handle(), &durable, nullptr);
}

template <bool kExact>
void state_failure_latches(Context& c) {
  int failures = 0;
  for (const Plan& plan : kPlans) {
    const Step step(std::string("when ") + plan.text);
    MirroredState state(c, "state" + show(&plan - kPlans));
    state.write({put("a", "1")}, true);
    const Batch next{{put("b", "2")}, {1, 2}, "", true};
    const auto write = [&] { return state.driver.write(next); };
    if (!fails_under(plan, kExact, state.driver.dir(), "a write with SYNC", write)) continue;
    ++failures;
    expect_poisoned(plan, kExact, "the same write", write());
    expect_poisoned(plan, kExact, "a write without SYNC",
                    state.driver.write({{}, {1, 3}, "", false}));
    expect_poisoned(plan, kExact, "sync", try_sync(state.driver));
    state.driver.reopen();
    const Step reopened("after close and open");
    if (ViewDriver(state.driver).applied() == next.at) state.model.apply(next);
    state.check();
  }
  if (failures == 0) skip(kNoFaultHit);
}

template <bool kExact>
void state_sync_failure(Context& c) {
  const Plan& plan = kPlans[0];
  const Step step(std::string("when ") + plan.text);
  MirroredState state(c);
  state.write({put("a", "1")});
  const auto sync = [&] { return try_sync(state.driver); };
  if (!fails_under(plan, kExact, state.driver.dir(), "sync", sync)) skip(kNoFaultHit);
  expect_poisoned(plan, kExact, "a second sync", sync());
  expect_poisoned(plan, kExact, "a write",
                  state.driver.write({{put("b", "2")}, {1, 2}, "", false}));
}

// ---- failing the n-th call

// Calls round(plan, n) for every plan, and for each n until it returns false.
void each_fault(const std::vector<Plan>& plans, uint64_t n_max, bool every_n,
                const std::function<bool(const Plan&, uint64_t n)>& round) {
  for (const Plan& plan : plans) {
    for (uint64_t n = 1; n <= n_max; n += every_n ? 1 : 1 + n / 6) {
      const Step step(std::string("after ") + plan.text + ", at number " + show(n) +
                      " of these system calls");
      if (!round(plan, n)) break;
    }
  }
}

const std::vector<Plan> kWritePlans(std::begin(kPlans), std::end(kPlans));

// The open under the fault may fail.  The next one finds everything.
template <bool kKilled>
void open_fault_loop(Context& c) {
  MirroredLog log(c);
  log.append(20, 1);
  log.check_after_reopen();
  if (kKilled) fs::copy(c.sub("log"), c.sub("killed"), fs::copy_options::recursive);
  log.driver.close();
  std::vector<Plan> plans = kWritePlans;
  plans.push_back({"a read fails with EIO", Kind::kRead, EIO, KVS_E_IO});
  each_fault(plans, 500, true, [&](const Plan& plan, uint64_t n) {
    if (kKilled) {
      fs::remove_all(c.sub("log"));
      fs::copy(c.sub("killed"), c.sub("log"), fs::copy_options::recursive);
    }
    bool more = false;
    {
      TimedFault fault(c.sub("log"), plan.kind, n, plan.sys_errno, plan.may_repeat());
      try_open(c, c.sub("log"), 0);
      more = fault.hits() > 0 && !fault.expired();
    }
    expect_no_difference(difference(log.model, LogDriver(c, "log", 0).contents(), 0),
                         "in the next open: ");
    return more;
  });
}

LogStep scripted_call(LogScript& script) {
  return script.next();
}

StateCall scripted_call(StateScript& script) {
  return {StateCall::kWrite, script.next()};
}

kvs_status try_call(LogDriver& log, const LogStep& call) {
  return log.step(call);
}

kvs_status try_call(StateDriver& state, const StateCall& call) {
  return state.write(call.batch);
}

template <typename History, typename Script>
void write_fault_loop(Context& c) {
  constexpr size_t kCalls = 80;
  const std::string dir = c.sub(c.kind == kLog ? "log" : "state");
  each_fault(kWritePlans, 60, false, [&](const Plan& plan, uint64_t n) {
    fs::remove_all(dir);
    History history;
    for (Script script(c.seed + n); history.calls.size() <= kCalls;) {
      history.calls.push_back(scripted_call(script));
    }
    size_t done = 0;
    size_t synced = 0;
    bool waited = false;
    {
      typename History::Driver driver(c, dir);
      TimedFault fault(dir, plan.kind, n, plan.sys_errno, true);
      for (; done < kCalls && try_call(driver, history.calls[done]) == KVS_OK; ++done) {
        if (history.calls[done].durable_on_return()) synced = done + 1;
      }
      driver.close();
      waited = fault.expired();
    }
    const typename History::Model found = typename History::Driver(c, dir, 0).contents();
    // The call that failed may have taken effect too.
    expect_no_difference(history.mismatch({synced, done + 1}, found));
    return !waited;
  });
}

// Restores the pair k = v, and returns the first failure.
kvs_status try_restore(StateDriver& state, const kvs_log_id& at) {
  kvs_restore* restore = nullptr;
  kvs_status status = state.api().restore_begin(state.handle(), &restore, nullptr);
  if (status != KVS_OK) return status;
  const kvs_pair pair{sdk::slice("k"), sdk::slice("v")};
  status = state.api().restore_put(restore, 0, &pair, 1, nullptr);
  const kvs_applied applied{sizeof applied, 0, at, {}};
  if (status == KVS_OK) return state.api().restore_commit(restore, &applied, nullptr);
  state.api().restore_abort(restore);
  return status;
}

void restore_fault_loop(Context& c) {
  StateModel restored;
  restored.apply({{put("k", "v")}, {2, 50}, "", false});
  each_fault(kWritePlans, 24, true, [&](const Plan& plan, uint64_t n) {
    fs::remove_all(c.sub("state"));
    MirroredState state(c);
    state.write({put("old", "1")}, true, "m");
    kvs_status status = KVS_OK;
    bool more = false;
    {
      TimedFault fault(state.driver.dir(), plan.kind, n, plan.sys_errno, plan.may_repeat());
      status = try_restore(state.driver, restored.applied);
      more = fault.hits() > 0 && !fault.expired();
    }
    state.driver.reopen();
    const Step step("after the restore ended with " + status_name(status) + ", and a reopen");
    const bool is_new = status == KVS_OK || ViewDriver(state.driver).applied() == restored.applied;
    if (is_new) state.model = restored;
    state.check();
    return more;
  });
}

}  // namespace

void add_fault_cases(Suite& suite) {
  suite.add({
      {"log-failure-latches",
       "After a write has failed, all later ones fail, and a reopen finds what was synced.", kMust,
       kLog | kOnDisk, log_failure_latches<false>},
      {"state-failure-latches",
       "After a write has failed, all later writes and syncs fail, and a reopen finds what was "
       "synced.",
       kMust, kState | kOnDisk, state_failure_latches<false>},
      {"state-sync-failure-latches",
       "sync fails if the disk's sync does, and all later writes and syncs fail too.", kMust,
       kState | kOnDisk, state_sync_failure<false>},
      {"log-failure-statuses",
       "A single EIO is reported as IO and a full disk as NO_SPACE, also by later calls.", kShould,
       kLog | kOnDisk, log_failure_latches<true>},
      {"state-failure-statuses",
       "A single EIO is reported as IO and a full disk as NO_SPACE, also by later calls.", kShould,
       kState | kOnDisk, state_failure_latches<true>},
      {"state-sync-failure-status", "sync reports a single EIO as IO, and so do later calls.",
       kShould, kState | kOnDisk, state_sync_failure<true>},
      {"open-fault-loop", "Whichever system call of open fails, the next open finds all entries.",
       kMust, kLog | kOnDisk, open_fault_loop<false>},
      {"open-fault-loop-after-a-kill",
       "Whichever system call of a recovery fails, the next open finds all entries.", kMust,
       kLog | kOnDisk, open_fault_loop<true>},
      {"log-fault-loop", "Whenever the disk begins to fail, a reopen finds every synced write.",
       kMust, kLog | kOnDisk, write_fault_loop<LogHistory, LogScript>},
      {"state-fault-loop",
       "Whenever the disk begins to fail, a reopen finds a prefix of the writes, with every synced "
       "one.",
       kMust, kState | kOnDisk, write_fault_loop<StateHistory, StateScript>},
      {"restore-fault-loop",
       "Whichever system call of a restore fails, a reopen finds the old or the new state.", kMust,
       kState | kOnDisk, restore_fault_loop},
  });
}

}  // namespace kvstore::check
