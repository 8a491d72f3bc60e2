// Cases about what must reach the disk.
// Method: count the syncs, and open crash images of the directory as a power cut at random moments
// would leave it (interpose.hpp).
#include <cerrno>

#include "interpose.hpp"
#include "log_driver.hpp"
#include "scripts.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

using Found = interpose::Recorder::Found;

constexpr uint64_t kTornImages = 40;

void log_sync_flag(Context& c) {
  MirroredLog log(c);
  for (int i = 0; i < 20; ++i) {
    const uint64_t before = interpose::sync_count();
    log.append(1, 1, 300, true);
    KIT_REQUIRE(interpose::sync_count() > before, "a synced write did not sync");
  }
  uint64_t before = interpose::sync_count();
  log.vote(2, 1);
  KIT_REQUIRE(interpose::sync_count() > before, "a synced vote did not sync");
  log.append(1, 2, 300, false);
  before = interpose::sync_count();
  LogStep only_sync;
  only_sync.sync = true;
  log.apply(only_sync);
  KIT_REQUIRE(interpose::sync_count() > before, "SYNC alone did not sync what came before");
  before = interpose::sync_count();
  log.reset(3, 50);
  KIT_REQUIRE(interpose::sync_count() > before, "reset did not sync");
  before = interpose::sync_count();
  for (int i = 0; i < 200; ++i) log.append(1, 3, 100, false);
  KIT_REQUIRE(interpose::sync_count() - before < 100, "writes without the flag sync one by one");
}

void state_sync_flag(Context& c) {
  MirroredState state(c);
  uint64_t before = interpose::sync_count();
  state.write({put("a", "1")}, true);
  KIT_REQUIRE(interpose::sync_count() > before, "a synced write did not sync");
  state.write({put("a", "2")});
  before = interpose::sync_count();
  (void)state.driver.sync();
  KIT_REQUIRE(interpose::sync_count() > before, "sync() did not sync");
  before = interpose::sync_count();
  for (int i = 0; i < 200; ++i) state.write({put("k" + std::to_string(i), std::string(100, 'v'))});
  KIT_REQUIRE(interpose::sync_count() - before < 100, "writes without the flag sync one by one");
  before = interpose::sync_count();
  RestoreDriver restore(state.driver);
  restore.put(0, {{"x", "y"}});
  KIT_STATUS(KVS_OK, restore.commit({1, 1000}, "m"));
  KIT_REQUIRE(interpose::sync_count() > before, "restore_commit did not sync");
}

void log_power_cut(Context& c) {
  constexpr int kImages = 12;
  const interpose::Recorder recorder(c.sub("log"));
  LogDriver log(c);
  LogScript script(c.seed, true);
  uint64_t done = 0;
  uint64_t synced = 0;
  Random random(c.seed + 1);
  for (int image = 0; image < kImages; ++image) {
    for (uint64_t steps = 20 + random.below(60); steps > 0; --steps) {
      const LogStep step = script.next();
      KIT_STATUS(KVS_OK, log.step(step));
      ++done;
      if (step.durable_on_return()) synced = done;
    }
    const std::string dir = c.sub("image" + std::to_string(image));
    recorder.power_image(dir);
    LogDriver found(c, dir, 0);
    const std::string wrong = verify_recovered_log(c.seed, true, done, synced, found.contents());
    KIT_REQUIRE(wrong.empty(), wrong);
  }
}

void state_power_cut(Context& c) {
  constexpr int kImages = 12;
  const interpose::Recorder recorder(c.sub("state"));
  StateDriver state(c);
  StateScript script(c.seed);
  uint64_t done = 0;
  uint64_t synced = 0;
  Random random(c.seed + 1);
  for (int image = 0; image < kImages; ++image) {
    for (uint64_t steps = 30 + random.below(100); steps > 0; --steps) {
      const Batch batch = script.next();
      KIT_STATUS(KVS_OK, state.write(batch));
      done = batch.at.index;
      if (batch.sync) synced = done;
      if (random.chance(3)) synced = state.sync().index;
    }
    const std::string dir = c.sub("image" + std::to_string(image));
    recorder.power_image(dir);
    StateDriver found(c, dir, 0);
    const std::string wrong = verify_recovered_state(c.seed, done, synced, found.contents());
    KIT_REQUIRE(wrong.empty(), wrong);
  }
}

// No sync is requested. Whatever the backend persists on its own must have no gaps.
void state_power_cut_unsynced(Context& c) {
  const interpose::Recorder recorder(c.sub("state"));
  MirroredState state(c);
  StateScript script(c.seed);
  for (int image = 0; image < 10; ++image) {
    for (int i = 0; i < 80; ++i) {
      Batch batch = script.next();
      batch.sync = false;
      state.apply(batch);
    }
    const std::string dir = c.sub("image" + std::to_string(image));
    recorder.power_image(dir);
    StateDriver found(c, dir, 0);
    const std::string wrong =
        verify_recovered_state(c.seed, state.model.applied.index, 0, found.contents());
    KIT_REQUIRE(wrong.empty(), wrong);
  }
}

// Opens crash images of power cuts during kernel writeback.
void log_torn_pages(Context& c) {
  const interpose::Recorder recorder(c.sub("log"));
  LogDriver log(c);
  LogScript script(c.seed, true);
  uint64_t done = 0;
  uint64_t synced = 0;
  for (uint64_t image = 0; image < kTornImages; ++image) {
    for (int i = 0; i < 10; ++i) {
      const LogStep step = script.next();
      KIT_STATUS(KVS_OK, log.step(step));
      ++done;
      if (step.durable_on_return()) synced = done;
    }
    const std::string dir = c.sub("image" + std::to_string(image));
    recorder.torn_image(dir, c.seed + image);
    LogDriver found(c, dir, 0);
    const std::string wrong = verify_recovered_log(c.seed, true, done, synced, found.contents());
    KIT_REQUIRE(wrong.empty(), dir + ": " + wrong);
  }
}

void state_torn_pages(Context& c) {
  const interpose::Recorder recorder(c.sub("state"));
  StateDriver state(c);
  StateScript script(c.seed);
  uint64_t done = 0;
  uint64_t synced = 0;
  for (uint64_t image = 0; image < kTornImages; ++image) {
    for (int i = 0; i < 30; ++i) {
      Batch batch = script.next();
      batch.sync = false;
      KIT_STATUS(KVS_OK, state.write(batch));
      done = batch.at.index;
    }
    if (image % 4 == 3) synced = state.sync().index;
    const std::string dir = c.sub("image" + std::to_string(image));
    recorder.torn_image(dir, c.seed + image);
    StateDriver found(c, dir, 0);
    const std::string wrong = verify_recovered_state(c.seed, done, synced, found.contents());
    KIT_REQUIRE(wrong.empty(), dir + ": " + wrong);
  }
}

// A process must be able to sync the unsynced writes of its killed predecessor.
void log_found_is_synced(Context& c, Found how) {
  const std::string killed = c.sub("killed");
  const std::string on_disk = c.sub("on-disk");
  constexpr uint64_t kSteps = 50;
  {
    const interpose::Recorder recorder(c.sub("log"));
    LogDriver log(c);
    LogScript script(c.seed, true);
    for (uint64_t i = 0; i < kSteps; ++i) KIT_STATUS(KVS_OK, log.step(script.next()));
    recorder.kill_image(killed);
    recorder.power_image(on_disk);
  }
  const interpose::Recorder recorder(killed, on_disk, how);
  LogDriver found(c, killed, 0);
  const LogModel before = found.contents();
  LogStep only_sync;
  only_sync.sync = true;
  KIT_STATUS(KVS_OK, found.step(only_sync));
  recorder.power_image(c.sub("after"));
  LogDriver after(c, c.sub("after"), 0);
  const std::string wrong = difference(before, after.contents(), before.base.index);
  KIT_REQUIRE(wrong.empty(), wrong);
}

void state_killed_before_sync(Context& c, Found how) {
  const std::string killed = c.sub("killed");
  const std::string on_disk = c.sub("on-disk");
  uint64_t done = 0;
  {
    const interpose::Recorder recorder(c.sub("state"));
    StateDriver state(c);
    StateScript script(c.seed);
    for (int i = 0; i < 50; ++i) {
      Batch batch = script.next();
      batch.sync = false;
      KIT_STATUS(KVS_OK, state.write(batch));
      done = batch.at.index;
    }
    recorder.kill_image(killed);
    recorder.power_image(on_disk);
  }
  const interpose::Recorder recorder(killed, on_disk, how);
  StateDriver found(c, killed, 0);
  // The kill may have lost unsynced writes.  Those that it left must become durable.
  const uint64_t kept = found.sync().index;
  KIT_CHECK(kept <= done);
  KIT_CHECK(verify_recovered_state(c.seed, kept, kept, found.contents()).empty());
  recorder.power_image(c.sub("after"));
  StateDriver after(c, c.sub("after"), 0);
  const std::string wrong = verify_recovered_state(c.seed, kept, kept, after.contents());
  KIT_REQUIRE(wrong.empty(), wrong);
}

// A state that buffers its writes may have unsynced data in its files only during a sync.
void state_killed_in_sync(Context& c, Found how) {
  const std::string killed = c.sub("killed-in-sync");
  const std::string on_disk = c.sub("on-disk-in-sync");
  StateModel written;
  {
    const interpose::Recorder recorder(c.sub("syncing"));
    MirroredState state(c, "syncing");
    state.write({put("a", "synced")}, true);
    state.write({put("b", std::string(10000, 'v'))});
    written = state.model;
    const interpose::Fault fault(state.driver.dir(), interpose::Kind::kSync, 1, EIO, true);
    kvs_log_id durable{};
    KIT_STATUS(KVS_E_IO, state.driver.api().sync(state.driver.handle(), &durable, nullptr));
    recorder.kill_image(killed);
    recorder.power_image(on_disk);
  }
  const interpose::Recorder recorder(killed, on_disk, how);
  StateDriver found(c, killed, 0);
  KIT_REQUIRE(found.sync().index > StateDriver(c, on_disk, 0).contents().applied.index,
              "the kill left no unsynced write, so this case tests nothing");
  recorder.power_image(c.sub("after-sync"));
  const std::string wrong = difference(written, StateDriver(c, "after-sync", 0).contents());
  KIT_REQUIRE(wrong.empty(), wrong);
}

void state_found_is_synced(Context& c, Found how) {
  state_killed_before_sync(c, how);
  state_killed_in_sync(c, how);
}

}  // namespace

void add_durability_cases(Suite& suite) {
  suite.add({
      {"log-sync-flag-calls-fsync",
       "SYNC writes and reset call fsync; other writes do not sync every time.", kMust,
       kLog | kOnDisk, log_sync_flag},
      {"state-sync-calls-fsync",
       "SYNC, sync() and restore_commit sync; other writes do not sync every time.", kMust,
       kState | kOnDisk, state_sync_flag},
      {"log-power-cut-keeps-synced",
       "A power cut at any moment leaves a prefix of the steps with everything synced.", kMust,
       kLog | kOnDisk, log_power_cut},
      {"state-power-cut-keeps-synced",
       "A power cut leaves the state of some write, not before the last durable mark.", kMust,
       kState | kOnDisk, state_power_cut},
      {"log-power-cut-tears-writes",
       "Synced log writes survive a power cut that keeps arbitrary unsynced pages.", kMust,
       kLog | kOnDisk, log_torn_pages},
      {"state-power-cut-tears-writes",
       "Synced state survives a power cut that keeps arbitrary unsynced pages.", kMust,
       kState | kOnDisk, state_torn_pages},
      {"log-sync-covers-what-open-found",
       "After kill -9 and open, SYNC makes durable what the earlier process did not sync.", kMust,
       kLog | kOnDisk, [](Context& c) { log_found_is_synced(c, Found::kUnsynced); }},
      {"log-open-rewrites-what-a-failed-sync-left",
       "After a failed sync and reopen, SYNC also covers pages that the kernel marked clean.",
       kMust, kLog | kOnDisk, [](Context& c) { log_found_is_synced(c, Found::kSyncFailed); }},
      {"state-sync-covers-what-open-found",
       "After kill -9 and open, sync() makes durable what the earlier process did not sync.", kMust,
       kState | kOnDisk, [](Context& c) { state_found_is_synced(c, Found::kUnsynced); }},
      {"state-open-rewrites-what-a-failed-sync-left",
       "After a failed sync and reopen, sync() also covers pages that the kernel marked clean.",
       kMust, kState | kOnDisk, [](Context& c) { state_found_is_synced(c, Found::kSyncFailed); }},
      {"state-power-cut-leaves-no-gap",
       "Without any sync a power cut still leaves exactly the state of some write.", kMust,
       kState | kOnDisk, state_power_cut_unsynced},
  });
}

}  // namespace kvstore::check
