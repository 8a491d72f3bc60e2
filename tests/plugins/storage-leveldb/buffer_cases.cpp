// Goal: the state of storage-leveldb limits the writes that it collects in memory, and loses none.
// Method: cases in the form of kvstore-plugin-check, with workloads that cross the buffers' limits.
#include <algorithm>
#include <cerrno>
#include <chrono>
#include <deque>
#include <filesystem>
#include <future>
#include <memory>
#include <thread>

#include "runner/runner.hpp"
#include "storage/interpose.hpp"
#include "storage/state_driver.hpp"

namespace kvstore::check {
namespace {

void many_ranges_are_flushed(Context& c) {
  c.config = "{}";  // buffers that this case cannot fill
  MirroredState state(c);
  const auto write = [&](int begin, int end) {
    for (int i = begin; i < end; ++i) {
      const std::string key = std::to_string(i);
      state.write({put(key, "stays"), put(std::to_string(i + 100) + "a", "goes"),
                   del_range(key + "a", key + "b")});
    }
    state.check();
  };
  const auto count_flushed = [&] {
    std::filesystem::remove_all(c.sub("killed"));
    {
      const interpose::Exclusive no_other_writes;
      std::filesystem::copy(c.sub("state"), c.sub("killed"),
                            std::filesystem::copy_options::recursive);
    }
    return StateDriver(c, "killed", 0).contents().applied.index;
  };
  write(1000, 1128);
  for (int i = 0; i < 300 && count_flushed() == 0; ++i)
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  KIT_REQUIRE(count_flushed() == 128, "the first 128 range deletions were not flushed");
  // After twice the most that a buffer takes, the third flush has started.
  write(1128, 1128 + 2 * 2048);
  KIT_REQUIRE(count_flushed() >= 256, "the second flush is missing");
  state.check_after_reopen();
}

// Ranges that touch or overlap are merged, also in views that lack the later ones.
void merged_ranges_keep_their_keys(Context& c) {
  c.config = "{}";
  MirroredState state(c);
  for (char key = 'a'; key <= 'z'; ++key) state.write({put({key}, "stored")});
  state.driver.reopen();
  state.write({del_range("c", "e")});
  auto early = std::make_unique<ViewDriver>(state.driver.api(), state.driver.handle());
  for (const auto& [begin, end] : {std::pair{"e", "g"},
                                   {"f", "i"},
                                   {"h", "b"},
                                   {"j", "l"},
                                   {"p", "n"},
                                   {"n", "o"},
                                   {"w", ""},
                                   {"x", "y"}}) {
    state.write({del_range(begin, end), put("d", begin)});
    state.check();
  }
  KIT_REQUIRE(early->scan({}).size() == 24 && early->get("f") == "stored", "the view has changed");
  early.reset();
  state.check_after_reopen();
}

// As in a compaction of the history.
void ranges_do_not_wait_for_a_flush(Context& c) {
  c.config = "{}";
  MirroredState state(c);
  const interpose::Fault never(state.driver.dir(), interpose::Kind::kWrite, UINT64_MAX, EIO, false);
  std::promise<void> stalled, written;
  auto disk = std::async(std::launch::async, [&] {
    const interpose::Exclusive no_other_writes;
    stalled.set_value();
    return written.get_future().wait_for(std::chrono::seconds(30));
  });
  stalled.get_future().wait();
  for (int i = 1000; i < 2000; ++i) {
    const std::string key = std::to_string(i);
    state.write({put(key, "stays"), put(key + "a", "goes"), del_range(key + "a", key + "b")});
  }
  written.set_value();
  KIT_REQUIRE(disk.get() == std::future_status::ready, "the writer waited for the disk");
  state.check();
  state.check_after_reopen();
}

// As the watches do after each write.
void scans_of_new_keys_read_no_file(Context& c) {
  c.config = "{}";
  MirroredState state(c);
  const auto scan_from = [&](const std::string& key, bool reverse = false) {
    ViewDriver view(state.driver.api(), state.driver.handle());
    return view.scan({.lower = key, .reverse = reverse}).size();
  };
  state.write({put("a", "old"), put("c", "old")});
  state.driver.reopen();
  KIT_REQUIRE(scan_from("d") == 0, "the table does not end");
  state.write({put("e", "new")});
  const uint64_t before = interpose::bytes_read();
  KIT_REQUIRE(scan_from("d") == 1 && scan_from("e", true) == 1, "the new key is missing");
  KIT_REQUIRE(interpose::bytes_read() == before, "the scans read a file");
  KIT_REQUIRE(scan_from("c") == 2, "the last old key is missing");
  for (const char* key : {"f", "g", "h"}) state.write({put(key, "flushed")}, true);
  KIT_REQUIRE(scan_from("d") == 4, "a flushed key is missing");
  state.check();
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
    KIT_REQUIRE(views.size() < 6, "views keep more than 48 MiB");
    state.write({put("k", large), put("k", std::to_string(views.size()))}, true);
    views.emplace_back(api, state.driver.handle());  // the writer has no limit
  }
  expect_status("view_open", std::async(std::launch::async, open_view).get(), KVS_E_BUSY);
  KIT_REQUIRE(views.size() > 3, "BUSY with only " + show(views.size()) + " views");
  KIT_REQUIRE(views.front().get("k") == "0", "the oldest view has changed");
  views.pop_front();
  expect_ok("view_open after a view was closed", std::async(std::launch::async, open_view).get());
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
  restore.finish({1, 10}, "");
  state.model.apply({{del("old"), put("new", "2")}, {1, 10}, "", false});
  expect_equal("the durable mark", state.driver.sync(), {1, 10});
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
  KIT_REQUIRE(view.scan({.table = 1, .lower = "", .upper = ""}).empty(), "table 1 is not empty");
  const uint64_t bytes = interpose::bytes_read() - before;
  KIT_REQUIRE(bytes < 100'000, "an empty scan read " + std::to_string(bytes) + " bytes");
}

void add_buffer_cases(Suite& suite) {
  suite.add({
      {"state-many-ranges-are-flushed", "Range deletions do not accumulate in memory.", kMust,
       kState | kOnDisk, many_ranges_are_flushed},
      {"state-ranges-are-merged", "Merged range deletions remove only their keys.", kMust,
       kState | kOnDisk, merged_ranges_keep_their_keys},
      {"state-ranges-do-not-wait", "A series of range deletions does not wait for its flush.",
       kMust, kState | kOnDisk, ranges_do_not_wait_for_a_flush},
      {"state-new-keys-need-no-file", "Repeated scans after the last stored key read no file.",
       kMust, kState | kOnDisk, scans_of_new_keys_read_no_file},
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

void add_value_file_cases(Suite& suite);

}  // namespace kvstore::check

int main(int argc, char** argv) {
  kvstore::check::Suite suite;
  kvstore::check::add_buffer_cases(suite);
  kvstore::check::add_value_file_cases(suite);
  return kvstore::check::run(argc, argv, suite);
}
