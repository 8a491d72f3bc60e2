// Goal: storage-leveldb writes a large value once, returns its space, and detects its damage.
// Method: cases in the form of kvstore-plugin-check, with the default options.  They count bytes.
#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <future>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include <fcntl.h>
#include <unistd.h>

#include "runner/runner.hpp"
#include "storage/disk_usage.hpp"
#include "storage/interpose.hpp"
#include "storage/state_driver.hpp"

namespace kvstore::check {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

constexpr size_t kLargeBytes = 4096;
constexpr uint64_t kMiB = 1 << 20;

std::string large(uint64_t number) {
  return make_entry(1, number, kLargeBytes).data;
}

std::vector<fs::path> value_files(const std::string& dir) {
  std::vector<fs::path> files;
  for (const auto& entry : fs::recursive_directory_iterator(dir)) {
    if (entry.path().extension() == ".val") files.push_back(entry.path());
  }
  return files;
}

uint64_t value_file_bytes(const std::string& dir) {
  uint64_t bytes = 0;
  for (const fs::path& file : value_files(dir)) bytes += fs::file_size(file);
  return bytes;
}

void put_many(MirroredState& state, uint64_t count) {
  for (uint64_t i = 0; i < count; ++i) state.write({put(show(i), large(i))});
}

void expect_corrupt(const std::function<void()>& action, const std::string& cause) {
  std::string failure = "no error";
  try {
    action();
  } catch (const Failure& e) {
    failure = e.what();
  }
  KIT_REQUIRE(failure.find("CORRUPT") != failure.npos && failure.find(cause) != failure.npos,
              "expected CORRUPT and '" + cause + "', got: " + failure);
}

void files_wait_for_the_upgrade(Context& c) {
  c.plugin.upgrades = false;
  MirroredState state(c);
  put_many(state, 100);
  state.check_after_reopen();
  KIT_REQUIRE(value_files(state.driver.dir()).empty(), "format 1 has a value file");
  state.driver.api().upgrade(state.driver.handle());
  Op moved = put("old", "was " + large(1), 1);
  moved.suffix = {0, "1", kLargeBytes};
  state.write({moved, put("1", large(1000))});
  KIT_REQUIRE(value_files(state.driver.dir()).size() == 1, "format 2 has no value file");
  state.check_after_reopen();
}

void values_are_written_once(Context& c) {
  constexpr uint64_t kKeys = 1000;
  MirroredState state(c);
  put_many(state, kKeys);
  state.driver.reopen();
  const uint64_t read_before = interpose::bytes_read();
  for (uint64_t i = 0; i < kKeys; ++i) {
    Op moved = put(show(i), "was " + large(i), 1);
    moved.suffix = {0, show(i), kLargeBytes};
    state.write({moved, put(show(i), large(kKeys + i))});
  }
  ViewDriver(state.driver).expect_scan(state.model, {.keys_only = true});
  const uint64_t read = interpose::bytes_read() - read_before;
  KIT_REQUIRE(read < kKeys * 400, "overwrites and a count read " + show(read) + " bytes");
  state.check_after_reopen();
  const uint64_t stored = bytes_below(state.driver.dir());
  KIT_REQUIRE(stored < 2 * kKeys * kLargeBytes * 11 / 10, "the files have " + show(stored));
  KIT_REQUIRE(value_files(state.driver.dir()).size() == 1, "a restart began a new value file");
}

void scattered_garbage_is_reclaimed(Context& c) {
  constexpr uint64_t kKeys = 16'000;
  MirroredState state(c);
  put_many(state, kKeys);
  for (uint64_t i = 0; i < kKeys; i += 3) state.write({del(show(i))});
  state.driver.reopen();  // no count of the garbage survives this
  expect_shrinks(state.driver.dir(), kKeys * kLargeBytes * 2 / 3 + 10 * kMiB);
  state.check_after_reopen();
}

void old_inline_values_are_reclaimed(Context& c) {
  constexpr uint64_t kKeys = 600;
  constexpr size_t kBytes = 100'000;
  c.plugin.upgrades = false;
  MirroredState state(c);
  for (uint64_t i = 0; i < kKeys; ++i) state.write({put(show(i), make_entry(1, i, kBytes).data)});
  c.plugin.upgrades = true;
  state.driver.reopen();
  for (uint64_t i = 0; i < kKeys; ++i) {
    state.driver.get_many({show(i)});
    state.write({i % 2 == 0 ? del(show(i)) : put(show(i), "small")});
  }
  state.driver.sync();
  expect_shrinks(state.driver.dir(), kKeys * kBytes / 4);
  state.check();
}

void values_are_compressed(Context& c) {
  constexpr uint64_t kKeys = 4000;
  const auto text = [](uint64_t i) { return large(i) + std::string(4 * kLargeBytes, ' '); };
  MirroredState state(c);
  put_many(state, 200);  // these do not compress
  for (uint64_t i = 0; i < kKeys; ++i) state.write({put(show(i), text(i))});
  const uint64_t bytes = value_file_bytes(state.driver.dir());
  KIT_REQUIRE(bytes < kKeys * kLargeBytes * 3 / 2, "the value files have " + show(bytes));
  for (uint64_t i = 0; i < kKeys; ++i) {
    if (i % 10 != 0) state.write({del(show(i))});
  }
  expect_shrinks(state.driver.dir(), 11 * kMiB);
  state.check_after_reopen();
}

void a_value_may_look_like_a_reference(Context& c) {
  c.config = R"({"compression": "none"})";
  MirroredState state(c);
  state.write({put("k", large(1))}, true);
  // The write-ahead file has the list of value files, which begins with the marker.
  std::string marker;
  for (const auto& entry : fs::recursive_directory_iterator(state.driver.dir())) {
    if (entry.path().extension() != ".log") continue;
    std::ifstream in(entry.path());
    const std::string log(std::istreambuf_iterator<char>(in), {});
    if (const size_t key = log.find("\x02\x10V\x18"); key != log.npos)
      marker = log.substr(key + 4, 8);
  }
  KIT_REQUIRE(marker.size() == 8, "the marker was not found");
  state.write({del("k"), put("a", marker), put("b", marker + std::string(24, '\1')),
               put("c", marker + std::string(100, 'x'))});
  state.check_after_reopen();
}

void damage_is_detected(Context& c) {
  MirroredState state(c);
  put_many(state, 3);
  state.driver.close();
  const fs::path file = value_files(state.driver.dir()).at(0);
  std::fstream(file, std::ios::in | std::ios::out).seekp(kLargeBytes + 100).write("damage", 6);
  expect_corrupt([&] { StateDriver(c).get_many({"1"}); }, "checksum");
  expect_corrupt([&] { StateDriver(c).contents(); }, "checksum");
  fs::resize_file(file, kLargeBytes);
  expect_corrupt([&] { StateDriver{c}; }, "bytes instead of");
  fs::remove(file);
  expect_corrupt([&] { StateDriver{c}; }, "is missing");
}

// Otherwise the replay of the log would need the same space again.
void open_frees_what_a_crash_left(Context& c) {
  MirroredState state(c);
  put_many(state, 10);
  state.driver.sync();
  const StateModel synced = state.model;
  const uint64_t synced_bytes = value_file_bytes(state.driver.dir());
  put_many(state, 3000);
  {
    const interpose::Exclusive no_other_writes;
    fs::copy(c.sub("state"), c.sub("killed"), fs::copy_options::recursive);
  }
  KIT_REQUIRE(value_files(c.sub("killed")).size() == 2, "the writes did not reach a second file");
  StateDriver killed(c, "killed", 0);
  ViewDriver(killed).expect_contents(synced);
  expect_equal("the size of the value files", value_file_bytes(killed.dir()), synced_bytes);
}

// A sync lets the host compact its log, and the collector needs one to remove a file.
void waiting_write_allows_sync(Context& c) {
  MirroredState state(c);
  put_many(state, 10);
  std::future<void> write, sync;
  const interpose::FullDisk full;
  state.driver.reopen();
  state.write({put("small", "1")});
  const interpose::Fault fault(value_files(state.driver.dir()).at(0), interpose::Kind::kWrite, 1,
                               ENOSPC, true);
  write = std::async(std::launch::async, [&] { state.write({put("large", large(0))}); });
  KIT_REQUIRE(write.wait_for(200ms) == std::future_status::timeout, "the write did not wait");
  sync = std::async(std::launch::async, [&] { state.driver.sync(); });
  KIT_REQUIRE(sync.wait_for(20s) == std::future_status::ready, "the sync waits for the write");
}

void last_bytes_can_be_used(Context& c) {
  std::optional<interpose::FullDisk> nearly_full(kMiB);
  MirroredState state(c);
  std::future<void> write = std::async(std::launch::async, [&] { put_many(state, 2); });
  const bool is_written = write.wait_for(20s) == std::future_status::ready;
  nearly_full.reset();
  write.get();
  KIT_REQUIRE(is_written, "a write waits for more space than it needs");
}

void garbage_does_not_outrun_the_collector(Context& c) {
  const interpose::FullDisk nearly_full(32 * kMiB);
  const interpose::FastSyncs fast;
  StateDriver state(c);
  const std::string value = make_entry(1, 1, 500'000).data;
  for (uint64_t i = 1; i <= 400; ++i) {
    state.apply({{put("k", value)}, {1, i}, "", false});
    const uint64_t stored = bytes_below(state.dir());
    KIT_REQUIRE(stored < 32 * kMiB, "one value takes " + show(stored) + " bytes");
  }
}

void pinned_files_are_not_rewritten(Context& c) {
  constexpr uint64_t kKeys = 16'000;
  const interpose::FullDisk nearly_full(64 * kMiB);
  MirroredState state(c);
  put_many(state, kKeys);
  const std::vector<fs::path> files = value_files(state.driver.dir());
  {
    const ViewDriver view(state.driver);
    for (uint64_t i = 0; i < kKeys; i += 2) state.write({del(show(i))});
    const auto rewritten = [&] {
      return std::ranges::count_if(files, [](const fs::path& file) { return !fs::exists(file); });
    };
    for (int i = 0; i < 600 && rewritten() == 0; ++i) std::this_thread::sleep_for(50ms);
    std::this_thread::sleep_for(4s);
    KIT_REQUIRE(rewritten() <= 2, std::to_string(rewritten()) + " files were rewritten in vain");

    // The view has none of the later files.
    const uint64_t before = bytes_below(state.driver.dir());
    for (uint64_t i = 0; i < kKeys; ++i)
      state.write({put(i % 16 == 0 ? "kept" + show(i) : "replaced", large(i))});
    expect_shrinks(state.driver.dir(), before + 32 * kMiB);
  }
  expect_shrinks(state.driver.dir(), kKeys * kLargeBytes / 2 + 16 * kMiB);
}

void put_300_mib(MirroredState& state) {
  for (uint64_t i = 0; i < 1200; ++i) state.write({put(show(i), make_entry(1, i, kMiB / 4).data)});
}

void few_descriptors_mean_few_files(Context& c) {
  c.config = R"({"open_files_max": 32})";
  MirroredState state(c);
  put_300_mib(state);
  const size_t files = value_files(state.driver.dir()).size();
  KIT_REQUIRE(files <= 16, "300 MiB took " + std::to_string(files) + " files");
}

// The kit's host writes its log to stderr.
std::string log_of_reopen(Context& c, MirroredState& state) {
  const std::string path = c.sub("log");
  const int original = ::dup(STDERR_FILENO), file = ::creat(path.c_str(), 0600);
  if (original < 0 || file < 0) throw Failure("cannot redirect stderr to " + path);
  ::dup2(file, STDERR_FILENO);
  state.driver.reopen();
  ::dup2(original, STDERR_FILENO);
  ::close(original);
  ::close(file);
  std::string log;
  std::getline(std::ifstream(path), log, '\0');
  return log;
}

void too_many_files_are_reported(Context& c) {
  MirroredState state(c);
  put_300_mib(state);
  KIT_REQUIRE(log_of_reopen(c, state).empty(), "a warning at the default options");
  c.config = R"({"open_files_max": 32})";
  const std::string log = log_of_reopen(c, state);
  const std::string files = std::to_string(value_files(state.driver.dir()).size());
  KIT_REQUIRE(log.find(files + " value files, but open_files_max is 32") != log.npos,
              "the log has: " + log);
}

template <void (*kCase)(Context&)>
void with_defaults(Context& c) {
  c.config = "{}";
  c.plugin.upgrades = true;
  kCase(c);
}

}  // namespace

void add_value_file_cases(Suite& suite) {
  constexpr uint32_t kStates = kState | kOnDisk;
  suite.add({
      {"state-value-files-wait-for-the-upgrade", "Format 1 has no value files, and stays readable.",
       kMust, kStates, with_defaults<files_wait_for_the_upgrade>},
      {"state-values-are-written-once", "An overwrite neither reads nor copies the old value.",
       kMust, kStates, with_defaults<values_are_written_once>},
      {"state-scattered-garbage-is-reclaimed", "Files with live values are rewritten.", kMust,
       kStates, with_defaults<scattered_garbage_is_reclaimed>},
      {"state-old-inline-values-are-reclaimed", "The space of replaced values of format 1 returns.",
       kMust, kStates, with_defaults<old_inline_values_are_reclaimed>},
      {"state-values-are-compressed", "Values stay compressed, also when they are moved.", kMust,
       kStates, with_defaults<values_are_compressed>},
      {"state-value-looks-like-a-reference", "A value may begin with the marker.", kMust, kStates,
       with_defaults<a_value_may_look_like_a_reference>},
      {"state-value-damage-is-detected", "A changed, cut or missing value file is CORRUPT.", kMust,
       kStates, with_defaults<damage_is_detected>},
      {"state-open-frees-what-a-crash-left", "Open removes values that no flush refers to.", kMust,
       kStates, with_defaults<open_frees_what_a_crash_left>},
      {"state-waiting-write-allows-sync", "A write that waits for space blocks no sync.", kMust,
       kStates, with_defaults<waiting_write_allows_sync>},
      {"state-last-bytes-can-be-used", "A write that fits does not wait for space.", kMust, kStates,
       with_defaults<last_bytes_can_be_used>},
      {"state-garbage-does-not-outrun-the-collector", "A nearly full disk paces the writer.", kMust,
       kStates, with_defaults<garbage_does_not_outrun_the_collector>},
      {"state-pinned-files-are-not-rewritten",
       "Reclaiming under an old view does not fill the disk.", kMust, kStates,
       with_defaults<pinned_files_are_not_rewritten>},
      {"state-few-descriptors-mean-few-files", "Value files grow to fit open_files_max.", kMust,
       kStates, with_defaults<few_descriptors_mean_few_files>},
      {"state-too-many-files-are-reported", "Open warns of more files than open_files_max.", kMust,
       kStates, with_defaults<too_many_files_are_reported>},
  });
}

}  // namespace kvstore::check
