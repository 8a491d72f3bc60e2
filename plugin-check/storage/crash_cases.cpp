// Cases about crashes during one call, and about killed processes.
// Method: open the images that a kill or a power cut could leave at each file operation of the
// call (README.md); kill a child that reports its progress.
#include <chrono>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <thread>

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/spawn.hpp"
#include "recorded_run.hpp"
#include "scripts.hpp"

namespace kvstore::check {
namespace {

// ---- kill -9

// The calls of a child: the same in the child and in its parent.
LogStep next_call(LogScript& script, size_t /*done*/) {
  return script.next();
}

StateCall next_call(StateScript& script, size_t done) {
  return done % 40 == 39 ? StateHistory::sync_call() : StateCall{StateCall::kWrite, script.next()};
}

template <typename History, typename Script>
void write_until_killed(Context& c) {
  typename History::Driver driver(c, "instance");
  Script script(c.seed);
  for (size_t done = 0, synced = 0;;) {
    const typename History::Call call = next_call(script, done++);
    History::run(driver, call);
    if (call.durable_on_return()) synced = done;
    const std::string line = show(synced) + " " + show(done) + "\n";
    KIT_REQUIRE(::write(STDOUT_FILENO, line.data(), line.size()) > 0, "the parent is gone");
  }
}

// Runs a child, and kills it `after_ms` after its first call has returned.
Progress run_and_kill(const std::vector<std::string>& command, uint64_t after_ms) {
  int pipe_fds[2];
  KIT_REQUIRE(::pipe2(pipe_fds, O_CLOEXEC) == 0, "cannot create a pipe");
  // The runner kills the whole group of a case that hangs.
  const pid_t pid = Spawn{.words = command,
                          .descriptors = {Spawn::kNull, pipe_fds[1], Spawn::kInherited},
                          .has_own_group = false}
                        .start();
  ::close(pipe_fds[1]);
  KIT_REQUIRE(pid > 0, "cannot start " + command[0]);
  FILE* in = ::fdopen(pipe_fds[0], "r");
  std::thread killer;
  Progress progress;
  for (char line[128]; std::fgets(line, sizeof line, in) != nullptr;) {
    size_t synced = 0;
    size_t done = 0;
    if (std::sscanf(line, "%zu %zu", &synced, &done) != 2) continue;
    progress = {synced, done + 1};
    if (killer.joinable()) continue;
    killer = std::thread([pid, after_ms] {
      std::this_thread::sleep_for(std::chrono::milliseconds(after_ms));
      ::kill(pid, SIGKILL);
    });
  }
  std::fclose(in);
  if (killer.joinable()) killer.join();
  int status = 0;
  KIT_REQUIRE(
      ::waitpid(pid, &status, 0) == pid && WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL,
      "the writing process ended before it was killed");
  return progress;
}

template <typename History, typename Script>
void kill_9(Context& c) {
  Random random(c.seed);
  for (uint64_t round = 0; round < 6; ++round) {
    const uint64_t seed = c.seed + round;
    const std::string dir = c.sub("round" + show(round));
    std::filesystem::create_directory(dir);
    const Progress progress = run_and_kill(
        c.child_command(c.kind == kLog ? "log" : "state", dir, seed), 1 + random.below(120));
    History history;
    for (Script script(seed); history.calls.size() < progress.started;) {
      history.calls.push_back(next_call(script, history.calls.size()));
    }
    const Step step("after kill -9 in call " + show(progress.started));
    expect_recovery(c, dir + "/instance", history, progress);
  }
}

// ---- a crash during one call

constexpr Search kOneCall{kImages / 2};

// Entries 1..80 in four terms.  The last ones are not synced.
void crash_in_log_call(Context& c, const LogStep& call) {
  RecordedLog log(c);
  for (uint64_t term = 1; term <= 4; ++term) {
    LogStep write;
    write.sync = term < 4;
    write.hard = kvs_hard_state{term, 2, 0};
    for (uint64_t i = 1; i <= 20; ++i)
      write.entries.push_back(make_entry(term, (term - 1) * 20 + i, 200));
    log.call(std::move(write));
  }
  log.test_from_here();
  log.call(call);
  log.test(kOneCall);
}

void crash_in_log_write(Context& c) {
  LogStep call = LogHistory::sync_call();
  call.hard = kvs_hard_state{6, 3, 50};
  call.truncate_from = 51;
  for (uint64_t i = 51; i < 65; ++i) call.entries.push_back(make_entry(6, i, 3000, 1));
  crash_in_log_call(c, call);
}

void crash_in_log_compact(Context& c) {
  crash_in_log_call(c, {.kind = LogStep::kCompact, .id = {3, 55}});
}

void crash_in_log_reset(Context& c) {
  crash_in_log_call(c, {.kind = LogStep::kReset, .id = {9, 200}});
}

void write_synced(RecordedState& state, std::vector<Op> ops, const std::string& meta = {}) {
  const kvs_log_id at{1, state.history().calls.size() + 1};
  state.call({StateCall::kWrite, {std::move(ops), at, meta, true}});
}

void fill_before_crash(RecordedState& state) {
  for (int i = 0; i < 30; ++i) {
    write_synced(state, {put("key" + show(i), std::string(200, 'v')), put("same", show(i))},
                 "old meta");
  }
  state.test_from_here();
}

void crash_in_state_write(Context& c) {
  RecordedState state(c);
  fill_before_crash(state);
  write_synced(state,
               {del_range("key1", "key2"), put("key15", "again"),
                put("big", std::string(40000, 'b')), del("key3")},
               "new meta");
  state.test(kOneCall);
}

void crash_in_large_delete(Context& c) {
  RecordedState state(c);
  // Use long keys, so that a plugin that splits large deletes has to split this one.
  const std::string prefix(400, 'p');
  for (int first = 0; first < 7500; first += 2500) {
    std::vector<Op> ops;
    for (int k = first; k < first + 2500; ++k) ops.push_back(put(prefix + show(100000 + k), ""));
    write_synced(state, std::move(ops));
  }
  write_synced(state, {put("other", "kept")});
  state.test_from_here();
  write_synced(state, {put(prefix + "z", "goes"), del_range("p", "q"), put(prefix + "a", "stays"),
                       put("other", "changed")});
  state.test({kImages / 6});
}

void crash_in_restore(Context& c) {
  RecordedState state(c);
  fill_before_crash(state);
  StateCall restore{StateCall::kRestore};
  restore.restored.applied = {9, 900};
  restore.restored.meta = "restored";
  for (uint64_t i = 0; i < 100; ++i)
    restore.restored.tables[i % 3]["r" + show(i)] = make_entry(1, i, 300).data;
  state.call(restore);
  state.close();
  test_power_cuts(c, state.recording(), kOneCall, [&](const std::string& dir, Progress progress) {
    expect_recovery(c, dir, state.history(), progress);
    const Step step("in the next restore");
    StateDriver recovered(c, dir, 0);
    StateHistory::run(recovered, restore);
    expect_no_difference(difference(restore.restored, recovered.contents()));
  });
}

}  // namespace

void add_crash_cases(Suite& s) {
  s.children.push_back({"log", write_until_killed<LogHistory, LogScript>});
  s.children.push_back({"state", write_until_killed<StateHistory, StateScript>});
  s.add({
      {"log-kill-9-keeps-acked",
       "A killed process leaves a prefix of its writes, with all that were synced.", kMust,
       kLog | kOnDisk, kill_9<LogHistory, LogScript>},
      {"state-kill-9-keeps-acked",
       "A killed process leaves a prefix of its writes, with all that were synced.", kMust,
       kState | kOnDisk, kill_9<StateHistory, StateScript>},
      {"log-crash-in-write",
       "A crash during a write keeps its hard state, truncation and entries in order.", kMust,
       kLog | kOnDisk, crash_in_log_write},
      {"log-crash-in-compact", "A crash during a compaction loses no entry after the base.", kMust,
       kLog | kOnDisk, crash_in_log_compact},
      {"log-crash-in-reset", "A reset is atomic, and durable on return.", kMust, kLog | kOnDisk,
       crash_in_log_reset},
      {"state-crash-in-write",
       "A crash during a write leaves the old or the new pairs, mark and blob.", kMust,
       kState | kOnDisk, crash_in_state_write},
      {"state-crash-in-large-delete",
       "A crash during a large range delete leaves the old or the new state.", kMust,
       kState | kOnDisk, crash_in_large_delete},
      {"restore-crash-at-each-step",
       "A restore is atomic, and durable when restore_commit() returns.", kMust, kState | kOnDisk,
       crash_in_restore},
  });
}

}  // namespace kvstore::check
