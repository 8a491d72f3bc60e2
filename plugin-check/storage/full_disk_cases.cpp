// Cases about a full disk.  Method: writes fail with ENOSPC, once or for longer (interpose.hpp).
#include <filesystem>

#include <kvstore/sdk/slice.hpp>

#include "log_driver.hpp"
#include "state_driver.hpp"
#include "timed_fault.hpp"

namespace kvstore::check {
namespace {

namespace fs = std::filesystem;
using interpose::Kind;

void log_full_for_a_moment(Context& c) {
  MirroredLog log(c);
  TimedFault fault(log.driver.dir(), Kind::kWrite, 1, ENOSPC, false);
  const Step step("when one system call fails with ENOSPC, and the disk then has space");
  log.append(1, 1, 200);
  log.check();
  if (fault.hits() == 0) skip(kNoFaultHit);
}

// Makes each file in turn temporarily unable to grow.  Together, the batches grow all files.
void state_waits_for_space(Context& c) {
  std::vector<std::string> files;
  {
    const StateDriver state(c);
    for (const auto& e : fs::recursive_directory_iterator(state.dir())) {
      if (e.is_regular_file() && e.path().filename() != KVS_STORAGE_MARKER)
        files.push_back(e.path());
    }
  }
  const std::string value(7u << 20, 'v');
  const Batch small{{put("a", "v")}, {1, 1}, "", true};
  const Batch large{{put("a", value), put("b", value), put("c", value)}, {1, 2}, "", true};
  uint64_t hits = 0;
  for (const std::string& file : files) {
    const Step step("when one write to " + fs::relative(file, c.sub("state")).string() +
                    " fails with ENOSPC");
    fs::remove_all(c.sub("state"));
    StateDriver state(c);
    const interpose::FullDisk full;
    TimedFault fault(file, Kind::kWrite, 1, ENOSPC, false);
    state.apply(small);
    state.apply(large);
    hits += fault.hits();
  }
  if (hits == 0) skip(kNoFaultHit);
}

// Stages `count` pairs, one in each call.  Returns null if the disk was full.
kvs_restore* stage(StateDriver& state, int count) {
  kvs_restore* restore = nullptr;
  kvs_status status = state.api().restore_begin(state.handle(), &restore, nullptr);
  const std::string value(40'000, 'v');
  for (int i = 0; i < count && status == KVS_OK; ++i) {
    const std::string key = std::to_string(i);
    const kvs_pair pair{sdk::slice(key), sdk::slice(value)};
    status = state.api().restore_put(restore, 0, &pair, 1, nullptr);
    if (status != KVS_OK) state.api().restore_abort(restore);
  }
  if (status == KVS_OK) return restore;
  expect_status("restore_begin or restore_put on a full disk", status, KVS_E_NO_SPACE);
  return nullptr;
}

// A host can abandon a restore whose put fails, but must stop if the commit fails.
void put_meets_full_disk(Context& c) {
  MirroredState state(c);
  state.write({put("old", "value")}, true);
  const kvs_state_api& api = state.driver.api();
  kvs_restore* restore = nullptr;
  expect_call("restore_begin", KVS_OK, api.restore_begin, state.driver.handle(), &restore);
  const std::string value(1000, 'v');
  const kvs_pair pair{sdk::slice("key"), sdk::slice(value)};
  {
    TimedFault full(state.driver.dir(), Kind::kWrite, 1, ENOSPC, true);
    const kvs_status status = api.restore_put(restore, 0, &pair, 1, nullptr);
    const uint64_t hits = full.hits();
    api.restore_abort(restore);
    if (hits == 0) skip(kNoFaultHit);
    expect_status("restore_put on a full disk", status, KVS_E_NO_SPACE);
  }
  const Step step("after restore_put returned NO_SPACE, and restore_abort");
  state.write({put("new", "value")}, true);
  state.check();
}

// Staging must not wait for space, because it holds the space that it would wait for.
void staging_never_waits(Context& c) {
  StateDriver state(c);
  const interpose::FullDisk full;
  for (uint64_t n = 1, hits = 1; hits > 0; ++n) {
    const Step step("when the disk is full from system call number " + show(n));
    TimedFault fault(state.dir(), Kind::kWrite, n, ENOSPC, true);
    kvs_restore* restore = stage(state, 3);
    if (restore != nullptr) state.api().restore_abort(restore);
    hits = fault.hits();
    KIT_REQUIRE(restore == nullptr || !fault.expired(),
                "the restore waited for space, expected NO_SPACE");
  }
}

void background_meets_full_disk(Context& c) {
  for (int count = 1; count <= 4; ++count) {
    StateDriver state(c, "state" + std::to_string(count));
    const interpose::FullDisk full;
    TimedFault fault(state.dir(), Kind::kBackgroundWrite, 1, ENOSPC, false);
    kvs_restore* restore = stage(state, count);
    if (restore == nullptr) continue;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    const Step step("when one write by a thread of the plugin fails with ENOSPC");
    const kvs_applied applied{sizeof applied, 0, {2, 50}, {}};
    expect_call("restore_commit", KVS_OK, state.api().restore_commit, restore, &applied);
    state.apply({{put("a", "1")}, {2, 51}, "", true});
  }
}

}  // namespace

void add_full_disk_cases(Suite& suite) {
  suite.add({
      {"log-survives-a-briefly-full-disk", "A write is repeated when the disk has space again.",
       kShould, kLog | kOnDisk, log_full_for_a_moment},
      {"state-waits-for-space", "A write waits while the disk is full, whichever file has to grow.",
       kShould, kState | kOnDisk, state_waits_for_space},
      {"restore-put-meets-a-full-disk",
       "restore_put reports a full disk as NO_SPACE, which does not poison the state.", kShould,
       kState | kOnDisk, put_meets_full_disk},
      {"restore-never-waits-for-space",
       "Staging does not wait for space, whichever write finds the disk full.", kShould,
       kState | kOnDisk, staging_never_waits},
      {"restore-background-meets-a-full-disk",
       "A background write that briefly finds the disk full does not fail the commit.", kShould,
       kState | kOnDisk, background_meets_full_disk},
  });
}

}  // namespace kvstore::check
