// Cases about disk space and the amount of data read.
// Method: write and delete a lot of data. The directory must then shrink without further writes.
// Reads are counted in bytes.
#include <algorithm>
#include <chrono>
#include <filesystem>
#include <iostream>
#include <string>
#include <thread>

#include "interpose.hpp"
#include "log_driver.hpp"
#include "state_driver.hpp"
#include "support/sanitizer.hpp"

namespace kvstore::conformance {
namespace {

constexpr uint64_t kPairs = 8000;
constexpr size_t kValueBytes = 8u << 10;
constexpr size_t kLargeBytes = 1u << 20;
constexpr uint64_t kLeftBytesMax = kPairs * kValueBytes / 2;

uint64_t bytes_below(const std::string& dir) {
  namespace fs = std::filesystem;
  uint64_t bytes = 0;
  for (const auto& entry : fs::recursive_directory_iterator(dir)) {
    std::error_code gone;
    const uint64_t size = fs::file_size(entry.path(), gone);
    if (!gone) bytes += size;
  }
  return bytes;
}

void wait_until_small(const std::string& dir) {
  uint64_t left = 0;
  for (int i = 0; i < 600 * kvstore::test::kSanitizerOverhead; ++i) {
    left = bytes_below(dir);
    if (left <= kLeftBytesMax) return;
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  KIT_CHECK_MSG(false, std::to_string(left) + " bytes stay on the disk");
}

std::string key_of(uint64_t i) {
  return "key" + std::to_string(i);
}

void state_space(Context& c) {
  StateDriver state(c);
  uint64_t index = 0;
  const auto write = [&](const Op& op) {
    KIT_STATUS(KVS_OK, state.write({{op}, {1, ++index}, "", false}));
  };
  for (uint64_t i = 0; i < kPairs; ++i) write(put(key_of(i), make_entry(1, i, kValueBytes).data));
  KIT_CHECK(bytes_below(state.dir()) > kLeftBytesMax);
  for (uint64_t i = 0; i < kPairs; ++i) write(del(key_of(i)));
  state.sync();
  wait_until_small(state.dir());
}

// Removes large values in every way.  A leak in any one of them exceeds kLeftBytesMax.
// Not for LevelDB, which may keep overwritten values until a later compaction.
void large_values_leave_nothing(Context& c) {
  constexpr uint64_t kValues = 40;
  const std::string large = make_entry(1, 1, kLargeBytes).data;
  static_assert(kValues * kLargeBytes > kLeftBytesMax);
  const auto put_all = [](const std::string& value) {
    std::vector<Op> ops;
    for (uint64_t i = 0; i < kValues; ++i) ops.push_back(put(key_of(i), value));
    return ops;
  };
  MirroredState state(c);
  state.write({put(key_of(0), large, 1), put("before", large)});  // these must stay
  state.write(put_all(large));
  const std::vector<Op> removals[] = {
      {del_range("k", "l")}, {del_range("k", "")}, put_all("small")};
  for (const std::vector<Op>& removal : removals) {
    state.write(put_all(large));
    state.write(removal);
  }
  state.write(put_all(large));
  for (uint64_t i = 0; i < kValues; ++i) state.write({del(key_of(i))});
  state.driver.sync();
  wait_until_small(state.driver.dir());
  state.check();
}

void small_beside_large(Context& c) {
  StateModel content;
  for (uint64_t i = 0; i < 16; ++i)
    content.tables[0][key_of(i)] = make_entry(1, i, kLargeBytes).data;
  content.tables[1]["small"] = "value";
  StateDriver state(c);
  RestoreDriver restore(state);
  restore.put(content);
  KIT_STATUS(KVS_OK, restore.commit({1, 1}, "meta"));
  uint64_t index = 1;
  const auto write = [&](const Op& op) {
    KIT_STATUS(KVS_OK, state.write({{op}, {1, ++index}, "", false}));
  };
  uint64_t most = 0;
  const auto measure = [&](const std::string& name, const std::function<void()>& operation) {
    state.reopen();  // empties the plugin's caches
    const uint64_t before = interpose::bytes_read();
    operation();
    const uint64_t bytes = interpose::bytes_read() - before;
    std::cout << "  " << name << " read " << bytes << " bytes" << std::endl;
    most = std::max(most, bytes);
  };
  Scan keys;
  keys.table = 1;
  keys.keys_only = true;
  const auto view = [&] { return ViewDriver(state.api(), state.handle()); };
  measure("get", [&] { KIT_CHECK(view().get("small", 1) == "value"); });
  measure("get_many", [&] { KIT_CHECK(state.get_many({"small"}, 1)[0] == "value"); });
  measure("scan", [&] { KIT_CHECK(view().scan(keys).size() == 1); });
  measure("put", [&] { write(put("other", "value", 1)); });
  measure("delete", [&] { write(del("other", 1)); });
  measure("range delete", [&] { write(del_range("a", "z", 1)); });
  KIT_CHECK(most < kLargeBytes / 4);
}

void log_space(Context& c) {
  MirroredLog log(c);
  for (uint64_t i = 0; i < kPairs; ++i) log.append(1, 1, kValueBytes, false);
  KIT_CHECK(bytes_below(log.driver.dir()) > kLeftBytesMax);
  // Compact in several steps, as a running host does.
  for (uint64_t upto = kPairs / 2; upto < kPairs; upto += kPairs / 20) log.compact(upto);
  log.compact(kPairs);
  wait_until_small(log.driver.dir());
}

}  // namespace

std::vector<Case> space_cases() {
  return {
      {"state-space-comes-back", "The space of deleted pairs returns to the file system.",
       Needs::kState, true, state_space},
      {"state-large-values-leave-nothing", "Overwrites and deletes free the space of large values.",
       Needs::kState, true, large_values_leave_nothing, "kvstore.storage-sqlite"},
      {"state-small-beside-large",
       "Operations on small pairs do not read the large values of another table.", Needs::kState,
       true, small_beside_large},
      {"log-space-comes-back", "The space of compacted entries returns to the file system.",
       Needs::kLog, true, log_space},
  };
}

}  // namespace kvstore::conformance
