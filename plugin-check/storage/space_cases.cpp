// Cases about disk space and the amount of data read.
// Method: write and delete a lot of data. The directory must then shrink without further writes.
// Reads are counted in bytes.
#include <algorithm>
#include <chrono>
#include <filesystem>
#include <string>
#include <thread>

#include "disk_usage.hpp"
#include "interpose.hpp"
#include "log_driver.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

constexpr uint64_t kPairs = 8000;
constexpr size_t kValueBytes = 8u << 10;
constexpr size_t kLargeBytes = 1u << 20;
constexpr uint64_t kLeftBytesMax = kPairs * kValueBytes / 2;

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
  expect_shrinks(state.dir(), kLeftBytesMax);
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
    figure(name, static_cast<double>(bytes), "bytes read");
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
  expect_shrinks(log.driver.dir(), kLeftBytesMax);
}

}  // namespace

void add_space_cases(Suite& suite) {
  suite.add({
      {"state-space-comes-back", "The space of deleted pairs returns to the file system.", kMust,
       kState | kOnDisk, state_space},
      {"state-small-beside-large",
       "Operations on small pairs do not read the large values of another table.", kMust,
       kState | kOnDisk, small_beside_large},
      {"log-space-comes-back", "The space of compacted entries returns to the file system.", kMust,
       kLog | kOnDisk, log_space},
  });
}

}  // namespace kvstore::check
