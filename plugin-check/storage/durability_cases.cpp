// Cases about what must reach the disk.
// Method: count the syncs; record a random workload, and open the images that power cuts could
// leave of it (README.md).
#include <algorithm>
#include <atomic>
#include <filesystem>
#include <future>
#include <map>
#include <set>
#include <thread>

#include "interpose.hpp"
#include "recorded_run.hpp"
#include "scripts.hpp"

namespace kvstore::check {
namespace {

// ---- counted syncs

// `work` includes the write that it makes durable, because a plugin may sync before it is asked to.
void expect_sync(const std::string& what, const std::function<void()>& work) {
  const uint64_t before = interpose::sync_count();
  work();
  KIT_REQUIRE(
      interpose::sync_count() > before,
      "no sync was seen during " + what +
          ": expected fsync, fdatasync, syncfs, msync with MS_SYNC or a write with O_DSYNC. "
          "Syncs by raw system calls or io_uring cannot be checked");
}

void log_sync_flag(Context& c) {
  MirroredLog log(c);
  for (int i = 0; i < 20; ++i) {
    expect_sync("write(entries, KVS_LOG_SYNC)", [&] { log.append(1, 1, 300, true); });
  }
  expect_sync("write(hard state, KVS_LOG_SYNC)", [&] { log.vote(2, 1); });
  expect_sync("write(entries) and write(KVS_LOG_SYNC)", [&] {
    log.append(1, 2, 300, false);
    log.apply(LogHistory::sync_call());
  });
  expect_sync("reset()", [&] { log.reset(3, 50); });
}

void state_sync_flag(Context& c) {
  MirroredState state(c);
  for (int i = 0; i < 5; ++i) {
    expect_sync("write(KVS_KV_SYNC)", [&] { state.write({put("a", show(i))}, true); });
    expect_sync("write() and sync()", [&] {
      state.write({put("b", show(i))});
      state.driver.sync();
    });
  }
  expect_sync("a restore", [&] {
    StateHistory::run(state.driver, {StateCall::kRestore, {}, StateScript(c.seed).next_restore()});
  });
}

template <typename History>
void report_syncs(Context& c) {
  constexpr int kWrites = 100;
  typename History::Driver driver(c);
  typename History::Model model;
  for (const bool sync : {true, false}) {
    const uint64_t before = interpose::sync_count();
    for (int i = 0; i < kWrites; ++i) History::run(driver, History::next_write(&model, sync));
    figure(sync ? "writes with SYNC" : "writes without SYNC",
           static_cast<double>(interpose::sync_count() - before) / kWrites, "syncs each");
  }
}

// ---- workloads

// Bursts of unsynced writes alternate with the script's own mixture.
void run_workload(RecordedLog& log, uint64_t seed, int calls) {
  LogScript script(seed);
  for (int i = 0; i < calls; ++i) {
    LogStep step = script.next();
    if (i % 30 >= 20) step.sync = false;
    log.call(std::move(step));
  }
}

// Long bursts of unsynced writes fill a plugin's buffers, and short ones do not.
void run_workload(RecordedState& state, uint64_t seed, int calls) {
  StateScript script(seed);
  Random random(seed + 1);
  for (int done = 0; done < calls;) {
    const uint64_t burst = 1 + (random.chance(30) ? random.below(50) : random.below(4));
    const bool ends_with_flag = random.chance(40);
    for (uint64_t i = 1; i <= burst && done < calls; ++i, ++done) {
      Batch batch = script.next();
      batch.sync = ends_with_flag && i == burst;
      state.call({StateCall::kWrite, std::move(batch)});
    }
    if (!ends_with_flag && done < calls) state.call(StateHistory::sync_call());
  }
}

// Calls that typically create, rename and remove files.
void replace_files(RecordedLog& log, uint64_t /*seed*/) {
  for (uint64_t term = 1; term <= 3; ++term) {
    const uint64_t base = (term - 1) * 100;
    for (uint64_t index = base + 1; index <= base + 8; ++index) {
      LogStep write = LogHistory::sync_call();
      write.hard = kvs_hard_state{term, 1, base};
      write.entries = {make_entry(term, index, 25000)};
      log.call(std::move(write));
    }
    log.call({.kind = LogStep::kCompact, .id = {term, base + 7}});
    log.call({.kind = LogStep::kReset, .id = {term, base + 100}});
  }
}

void replace_files(RecordedState& state, uint64_t seed) {
  StateScript script(seed);
  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < 25; ++i) state.call({StateCall::kWrite, script.next()});
    state.call({StateCall::kRestore, {}, script.next_restore()});
  }
}

// ---- one power cut

template <typename History>
void cut_after_create(Context& c) {
  RecordedRun<History>(c).test({kImages / 4});
}

template <typename History>
void cut_keeps_synced(Context& c) {
  RecordedRun<History> run(c);
  run_workload(run, c.seed, 150);
  run.test({kImages / 2, false});
}

template <typename History>
void cut_tears_writes(Context& c) {
  RecordedRun<History> run(c);
  run_workload(run, c.seed + 1, 120);
  run.test({kImages});
}

template <typename History, disk::Rules kRules>
void cut_while_files_change(Context& c) {
  RecordedRun<History> run(c);
  replace_files(run, c.seed);
  run.test({kImages, true, kRules});
}

// No sync is requested.  Whatever the backend persists on its own must have no gaps.
void state_cut_without_sync(Context& c) {
  RecordedState state(c);
  StateScript script(c.seed);
  for (int i = 0; i < 200; ++i) {
    Batch batch = script.next();
    batch.sync = false;
    state.call({StateCall::kWrite, std::move(batch)});
  }
  state.test({kImages / 2});
}

// The outcome in which the file with the most unsynced data loses all of it, and nothing else is
// lost.
disk::Outcome lose_largest_file(const disk::Trace& trace, const disk::Replay& replay, size_t cut) {
  std::map<disk::NodeId, size_t> pages;
  const std::vector<size_t> pending = replay.pending(cut);
  for (const size_t i : pending) pages[trace.events[i].node] += trace.events[i].pages.size();
  const auto largest = std::max_element(
      pages.begin(), pages.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  disk::Outcome outcome{cut};
  for (const size_t i : pending) {
    const disk::Event& event = trace.events[i];
    if (event.kind == disk::Event::kWrite && event.node == largest->first)
      outcome.lost[i] = disk::Fate::kDropped;
  }
  return outcome;
}

std::set<std::string> file_names(const std::string& dir) {
  std::set<std::string> names;
  std::error_code error;  // the plugin's threads may remove files meanwhile
  for (std::filesystem::recursive_directory_iterator it(dir, error), end; !error && it != end;
       it.increment(error)) {
    names.insert(it->path());
  }
  return names;
}

// An engine that begins a new write-ahead file must sync the previous one first.  With default
// options, this happens only after tens of megabytes, which the other workloads do not reach.
void state_cut_after_long_burst(Context& c) {
  constexpr uint64_t kBurstBytesMax = 88 << 20;
  constexpr size_t kCutsMax = 4;
  RecordedState state(c);
  const std::set<std::string> first_files = file_names(state.driver().dir());
  uint64_t index = 0;
  const auto write = [&](uint64_t bytes) {
    ++index;
    state.call({StateCall::kWrite,
                {{put("key " + show(index), "v"), put("large", make_entry(1, index, bytes).data)},
                 {1, index},
                 "",
                 false}});
  };
  for (uint64_t total = 0;
       total < kBurstBytesMax && file_names(state.driver().dir()) == first_files;) {
    const uint64_t bytes = std::clamp<uint64_t>(total / 2, 16 << 10, KVS_STATE_VALUE_BYTES_MAX);
    state.test_from_here();
    write(bytes);
    write(1);  // reaches the new file before a background flush makes the old one obsolete
    total += bytes;
  }
  const size_t last_cut = state.recording().milestones.back().cut;
  state.close();

  const Recording& recording = state.recording();
  std::vector<size_t> cuts = {last_cut};
  for (size_t cut = recording.first_cut; cut < last_cut && cuts.size() < kCutsMax; ++cut) {
    if (recording.trace.events[cut].kind == disk::Event::kSync) cuts.push_back(cut);
  }
  const interpose::FastSyncs fast;
  const disk::Replay replay(recording.trace, disk::Rules::kLinux);
  for (const size_t cut : cuts) {
    after_crash(c, recording, replay, lose_largest_file(recording.trace, replay, cut),
                [&](const disk::Image& image) {
                  image.write(c.sub("recovered"));
                  expect_recovery(c, c.sub("recovered"), state.history(),
                                  recording.at(cut).progress);
                });
  }
}

// The mark that sync() reports must not include a write that overtook it.
void state_cut_in_concurrent_sync(Context& c) {
  RecordedState state(c);
  std::atomic<int> syncs = 0;
  std::atomic<bool> stop = false;
  std::future<void> syncer = std::async(std::launch::async, [&] {
    for (uint64_t last = 0; !stop; std::this_thread::sleep_for(std::chrono::microseconds(200))) {
      const kvs_log_id durable = state.driver().sync();
      if (std::exchange(last, durable.index) == durable.index) continue;
      state.promise("sync() on another thread, with mark " + show(durable), durable.index);
      ++syncs;
    }
  });
  try {
    StateModel model;  // call n has the mark n
    for (int i = 0; i < 600 && syncs < 40; ++i) state.call(StateHistory::next_write(&model, false));
  } catch (...) {
    stop = true;
    throw;
  }
  stop = true;
  syncer.get();
  state.test({kImages / 2, false});
}

// ---- two crashes

enum class FirstCrash { kKill, kFailedSync, kPowerCut };

// Returns the first crashes to test.  A kill leaves most unsynced data just before a sync.
std::vector<disk::Outcome> first_crashes(const Recording& recording, FirstCrash kind,
                                         uint64_t seed) {
  constexpr size_t kCount = std::max<size_t>(kImages / 12, 5);
  if (kind == FirstCrash::kPowerCut) return choose_outcomes(recording, {kCount}, seed);
  const std::vector<disk::Event>& events = recording.trace.events;
  std::vector<size_t> cuts;
  for (size_t cut = recording.first_cut; cut < events.size(); ++cut) {
    if (events[cut].kind != disk::Event::kSync) continue;
    // The kernel completes a write with O_DSYNC, even if the process is killed.
    if (kind == FirstCrash::kKill && events[cut].scope == interpose::SyncScope::kOwnWrite) {
      cuts.push_back(cut + 1);
    } else {
      cuts.push_back(cut);
    }
  }
  std::vector<disk::Outcome> outcomes;
  if (kind == FirstCrash::kKill) outcomes.push_back({events.size()});  // like a clean close
  Random random(seed);
  // Take consecutive pairs, because a commit often has two syncs.
  for (size_t at = 0, n = 0; outcomes.size() < kCount && !cuts.empty(); ++n) {
    at = n % 2 == 0 ? random.below(cuts.size()) : at % cuts.size();
    outcomes.push_back({cuts[at]});
    cuts.erase(cuts.begin() + static_cast<long>(at));
  }
  return outcomes;
}

// Returns the trace that the next process continues, or nullopt after a power cut.
std::optional<disk::Trace> trace_until(const disk::Trace& trace, size_t cut, FirstCrash kind) {
  if (kind == FirstCrash::kPowerCut) return std::nullopt;
  disk::Trace until = trace;
  until.events.resize(kind == FirstCrash::kFailedSync ? cut + 1 : cut);
  if (kind == FirstCrash::kFailedSync) {
    until.events[cut].kind = disk::Event::kFailedSync;
    until.events[cut].text += " fails, and the kernel marks the pages clean";
  }
  return until;
}

// After the first crash the instance is opened, synced and written to.  The power fails meanwhile.
template <typename History, FirstCrash kKind>
void cut_after_crash(Context& c) {
  RecordedRun<History> first(c, "first");
  run_workload(first, c.seed + 2, 60);
  first.close();
  const Recording& recording = first.recording();
  const disk::Replay replay(recording.trace, disk::Rules::kLinux);
  for (const disk::Outcome& crash : first_crashes(recording, kKind, c.seed)) {
    const Progress before = recording.at(crash.cut).progress;
    std::optional<Step> step;
    if (kKind == FirstCrash::kFailedSync)
      step.emplace("after the sync #" + show(crash.cut) + " failed");
    after_crash(c, recording, replay, crash, [&](const disk::Image& image) {
      if (kKind == FirstCrash::kPowerCut) image.write(c.sub("second"));
      RecordedRun<History> second(c, "second", trace_until(recording.trace, crash.cut, kKind));
      typename History::Model model = second.history().initial;
      expect_no_difference(first.history().mismatch(before, model), "open() found wrong content: ");
      second.call(History::sync_call());
      for (const bool sync : {false, true}) second.call(History::next_write(&model, sync));
      second.close();
      Context varied = c;
      varied.seed += crash.cut;
      test_power_cuts(varied, second.recording(), {9}, [&](const std::string& dir, Progress now) {
        // Until the sync has returned, only the promises of the first process hold.
        expect_recovery(c, dir, now.synced == 0 ? first.history() : second.history(),
                        now.synced == 0 ? before : now);
      });
    });
  }
}

}  // namespace

void add_durability_cases(Suite& s) {
  using disk::Rules;
  constexpr uint32_t kLogs = kLog | kOnDisk;
  constexpr uint32_t kStates = kState | kOnDisk;
  s.add({
      {"log-sync-flag-calls-fsync", "Writes with KVS_LOG_SYNC and reset() sync a file.", kMust,
       kLogs, log_sync_flag},
      {"state-sync-calls-fsync", "KVS_KV_SYNC, sync() and a restore sync a file.", kMust, kStates,
       state_sync_flag},
      {"log-syncs-per-write", "Counts the syncs of writes with and without KVS_LOG_SYNC.", kPerf,
       kLogs, report_syncs<LogHistory>},
      {"state-syncs-per-write", "Counts the syncs of writes with and without KVS_KV_SYNC.", kPerf,
       kStates, report_syncs<StateHistory>},
      {"log-power-cut-after-create",
       "A new log survives a power cut as soon as open() has returned.", kMust, kLogs,
       cut_after_create<LogHistory>},
      {"state-power-cut-after-create",
       "A new state survives a power cut as soon as open() has returned.", kMust, kStates,
       cut_after_create<StateHistory>},
      {"log-power-cut-keeps-synced",
       "A power cut that loses all unsynced data keeps every synced write.", kMust, kLogs,
       cut_keeps_synced<LogHistory>},
      {"state-power-cut-keeps-synced",
       "A power cut that loses all unsynced data keeps every synced write.", kMust, kStates,
       cut_keeps_synced<StateHistory>},
      {"log-power-cut-tears-writes",
       "A power cut that keeps any of the unsynced sectors leaves a prefix of the writes.", kMust,
       kLogs, cut_tears_writes<LogHistory>},
      {"state-power-cut-tears-writes",
       "A power cut that keeps any of the unsynced sectors leaves a prefix of the writes.", kMust,
       kStates, cut_tears_writes<StateHistory>},
      {"state-power-cut-leaves-no-gap",
       "Without any sync, a power cut still leaves a prefix of the writes.", kMust, kStates,
       state_cut_without_sync},
      {"state-power-cut-after-long-burst",
       "When up to 88 MiB of unsynced writes begin a new file, a power cut leaves no gap.", kMust,
       kStates, state_cut_after_long_burst},
      {"state-power-cut-in-concurrent-sync",
       "The mark that sync() reports is durable, also while write() runs.", kMust, kStates,
       state_cut_in_concurrent_sync},
      {"log-power-cut-while-files-change",
       "Large writes, compactions and resets in turn survive power cuts.", kMust, kLogs,
       cut_while_files_change<LogHistory, Rules::kLinux>},
      {"state-power-cut-while-files-change", "Writes and restores in turn survive power cuts.",
       kMust, kStates, cut_while_files_change<StateHistory, Rules::kLinux>},
      {"log-syncs-directories",
       "The log is safe where only a sync of its directory makes a name durable.", kShould, kLogs,
       cut_while_files_change<LogHistory, Rules::kPosix>},
      {"state-syncs-directories",
       "The state is safe where only a sync of its directory makes a name durable.", kShould,
       kStates, cut_while_files_change<StateHistory, Rules::kPosix>},
      {"log-sync-covers-what-open-found",
       "After kill -9 and open(), KVS_LOG_SYNC covers what the killed process wrote.", kMust, kLogs,
       cut_after_crash<LogHistory, FirstCrash::kKill>},
      {"state-sync-covers-what-open-found",
       "After kill -9 and open(), sync() covers what the killed process wrote.", kMust, kStates,
       cut_after_crash<StateHistory, FirstCrash::kKill>},
      {"log-open-rewrites-what-a-failed-sync-left",
       "After a failed sync and open(), KVS_LOG_SYNC covers pages that the kernel marked clean.",
       kShould, kLogs, cut_after_crash<LogHistory, FirstCrash::kFailedSync>},
      {"state-open-rewrites-what-a-failed-sync-left",
       "After a failed sync and open(), sync() covers pages that the kernel marked clean.", kShould,
       kStates, cut_after_crash<StateHistory, FirstCrash::kFailedSync>},
      {"log-power-cut-in-recovery",
       "A second power cut during or after the recovery loses nothing that was synced.", kMust,
       kLogs, cut_after_crash<LogHistory, FirstCrash::kPowerCut>},
      {"state-power-cut-in-recovery",
       "A second power cut during or after the recovery loses nothing that was synced.", kMust,
       kStates, cut_after_crash<StateHistory, FirstCrash::kPowerCut>},
  });
}

}  // namespace kvstore::check
