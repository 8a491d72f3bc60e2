// Goal: the state of storage-leveldb limits the writes that it collects in memory, and loses none.
// Method: cases in the form of kvstore-plugin-check, with workloads that cross the buffers' limits.
#include <algorithm>
#include <atomic>
#include <cerrno>
#include <deque>
#include <future>
#include <memory>

#include "runner/runner.hpp"
#include "storage/interpose.hpp"
#include "storage/scripts.hpp"
#include "storage/state_driver.hpp"

namespace kvstore::check {
namespace {

// Each burst of writes ends with a sync.  Long bursts fill the buffers, and short ones do not.
void crash_in_bursts(Context& c) {
  struct Image {
    std::string dir;
    uint64_t synced;
  };
  std::vector<Image> images;
  StateScript script(c.seed);
  {
    std::atomic<uint64_t> synced = 0;
    Random random(c.seed + 1);
    const auto add = [&] {
      images.push_back({c.sub("image" + std::to_string(images.size())), synced});
      return images.back().dir;
    };
    interpose::Recorder recorder(c.sub("state"));
    StateDriver state(c);
    for (const int writes : {2, 30, 1, 2, 60, 15, 1, 30, 2, 15, 15, 1}) {
      recorder.set_hook([&] {
        if (random.chance(3)) recorder.kill_image(add());
        if (random.chance(3)) recorder.torn_image(add(), random.below(1000));
      });
      for (int i = 0; i < writes; ++i) {
        Batch batch = script.next();
        batch.sync = false;
        KIT_STATUS(KVS_OK, state.write(batch));
      }
      synced = state.sync().index;
      recorder.set_hook(nullptr);
      recorder.power_image(add());
    }
  }
  for (const auto& [dir, synced] : images) {
    const std::string wrong = verify_recovered_state(c.seed, script.model().applied.index, synced,
                                                     StateDriver(c, dir, 0).contents());
    KIT_REQUIRE(wrong.empty(), dir + ": " + wrong);
  }
}

void many_ranges_are_flushed(Context& c) {
  c.config = "{}";  // buffers that this case cannot fill
  const interpose::Recorder recorder(c.sub("state"));
  MirroredState state(c);
  for (int i = 1000; i < 1300; ++i) {
    const std::string key = std::to_string(i);
    state.write({put(key, "stays"), put(std::to_string(i + 100) + "a", "goes"),
                 del_range(key + "a", key + "b")});
  }
  state.check();
  // The second flush has started, so the first one is complete.
  recorder.kill_image(c.sub("killed"));
  KIT_CHECK(StateDriver(c, "killed", 0).contents().applied.index >= 128);
  state.check_after_reopen();
}

void pinned_memory_is_limited(Context& c) {
  MirroredState state(c);
  const kvs_state_api& api = state.driver.api();
  const auto open_view = [&] {
    kvs_view* view = nullptr;
    const kvs_status status = api.view_open(state.driver.handle(), &view, nullptr);
    if (status == KVS_OK) api.view_close(view);
    return status;
  };
  const std::string large(8u << 20, 'v');
  std::deque<ViewDriver> views;
  while (std::async(std::launch::async, open_view).get() == KVS_OK) {
    KIT_REQUIRE(views.size() < 40, "views keep more than 320 MiB");
    state.write({put("k", large), put("k", std::to_string(views.size()))}, true);
    views.emplace_back(api, state.driver.handle());  // the writer has no limit
  }
  KIT_STATUS(KVS_E_BUSY, std::async(std::launch::async, open_view).get());
  KIT_CHECK(views.size() > 30 && views.front().get("k") == "0");
  views.pop_front();
  KIT_STATUS(KVS_OK, std::async(std::launch::async, open_view).get());
}

void read_error_in_deleted_range(Context& c) {
  MirroredState state(c);
  state.write({put("a", std::string(10000, 'v')), put("b", "in a cached block"), put("c", "")});
  state.driver.reopen();
  state.write({put("m", "in the memtable")}, true);
  state.write({del_range("a", "z")});
  ViewDriver view(state.driver.api(), state.driver.handle());
  const interpose::Fault fault(state.driver.dir(), interpose::Kind::kRead, 1, EIO, true);
  std::string failure;
  try {
    view.scan({.lower = "", .upper = "", .reverse = true});
  } catch (const Failure& e) {
    failure = e.what();
  }
  KIT_REQUIRE(failure.find("CORRUPT") != std::string::npos, "not CORRUPT: " + failure);
}

void restore_drops_buffered_writes(Context& c) {
  MirroredState state(c);
  state.write({put("old", "1")});
  RestoreDriver restore(state.driver);
  restore.put(0, {{"new", "2"}});
  const interpose::Fault fault(state.driver.dir() + "/leveldb-000001", interpose::Kind::kWrite, 1,
                               ENOSPC, true);
  KIT_STATUS(KVS_OK, restore.commit({1, 10}, ""));
  state.model.apply({{del("old"), put("new", "2")}, {1, 10}, "", false});
  KIT_CHECK(state.driver.sync().index == 10);
  state.check_after_reopen();
}

// A large range deletion needs a redo record, which shares a block with the last pairs.
void redo_record_is_small(Context& c) {
  c.config = R"({"compression": "none", "block_cache_bytes": 65536})";
  MirroredState state(c);
  for (int i = 0; i < 3000; ++i) state.write({put(std::string(1000, 'k') + std::to_string(i), "")});
  state.driver.sync();
  for (int i = 0; i < 3000; ++i) state.write({put(std::to_string(i), std::string(1000, 'v'))});
  state.write({del_range("k", "l"), put("k", "stays")});
  state.check_after_reopen();
  ViewDriver view(state.driver.api(), state.driver.handle());
  for (int i = 0; i < 3000; ++i) view.get(std::to_string(i));  // evicts what the open has read
  const uint64_t before = interpose::bytes_read();
  KIT_CHECK(view.scan({.table = 1, .lower = "", .upper = ""}).empty());
  const uint64_t bytes = interpose::bytes_read() - before;
  KIT_REQUIRE(bytes < 100'000, "an empty scan read " + std::to_string(bytes) + " bytes");
}

void add_buffer_cases(Suite& suite) {
  suite.add({
      {"state-crash-in-bursts", "Crashes in long and short bursts of writes keep what was synced.",
       kMust, kState | kOnDisk, crash_in_bursts},
      {"state-many-ranges-are-flushed", "Range deletions do not accumulate in memory.", kMust,
       kState | kOnDisk, many_ranges_are_flushed},
      {"state-pinned-memory-is-limited", "Readers get BUSY while views keep too many buffers.",
       kMust, kState | kOnDisk, pinned_memory_is_limited},
      {"state-read-error-in-deleted-range", "A reverse scan that cannot skip a range is CORRUPT.",
       kMust, kState | kOnDisk, read_error_in_deleted_range},
      {"restore-drops-buffered-writes", "A restore needs no space for the writes that it replaces.",
       kMust, kState | kOnDisk, restore_drops_buffered_writes},
      {"state-redo-record-is-small", "A large range deletion does not slow down other scans.",
       kMust, kState | kOnDisk, redo_record_is_small},
  });
}

}  // namespace
}  // namespace kvstore::check

int main(int argc, char** argv) {
  kvstore::check::Suite suite;
  kvstore::check::add_buffer_cases(suite);
  return kvstore::check::run(argc, argv, suite);
}
