// Cases about disk space and the amount of data read.
// Method: write and delete a lot of data. The directory must then shrink without further writes.
// Reads are counted in bytes.
#include <filesystem>
#include <string>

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
constexpr const char* kStillInMemory = "less than half of 64 MB of writes has reached the files";

std::string key_of(uint64_t i) {
  return "key" + std::to_string(i);
}

void state_space(Context& c) {
  StateDriver state(c);
  uint64_t index = 0;
  const auto write = [&](const Op& op) { state.apply({{op}, {1, ++index}, "", false}); };
  for (uint64_t i = 0; i < kPairs; ++i) write(put(key_of(i), make_entry(1, i, kValueBytes).data));
  if (bytes_below(state.dir()) <= kLeftBytesMax) skip(kStillInMemory);
  const Step step("after 64 MB of pairs were written and deleted");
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
  restore.finish({1, 1}, "meta");
  uint64_t index = 1;
  const auto write = [&](const Op& op) { state.apply({{op}, {1, ++index}, "", false}); };
  const auto measure = [&](const std::string& name, const std::function<void()>& operation) {
    state.reopen();  // empties the plugin's caches
    const uint64_t before = interpose::bytes_read();
    operation();
    const uint64_t bytes = interpose::bytes_read() - before;
    KIT_REQUIRE(bytes < kLargeBytes / 4,
                "a " + name + " in a table with one small pair read " + show(bytes) +
                    " bytes from files; another table has values of 1 MiB");
  };
  const Scan keys{.table = 1, .keys_only = true};
  const auto view = [&] { return ViewDriver(state.api(), state.handle()); };
  measure("get", [&] { view().expect_get("small", "value", 1); });
  measure("get_many", [&] { state.get_many({"small"}, 1); });
  measure("scan", [&] { view().expect_scan(content, keys); });
  measure("put", [&] { write(put("other", "value", 1)); });
  measure("delete", [&] { write(del("other", 1)); });
  measure("range delete", [&] { write(del_range("a", "z", 1)); });
}

void log_space(Context& c) {
  MirroredLog log(c);
  for (uint64_t i = 0; i < kPairs; ++i) log.append(1, 1, kValueBytes, false);
  if (bytes_below(log.driver.dir()) <= kLeftBytesMax) skip(kStillInMemory);
  const Step step("after 64 MB of entries were written and compacted");
  // Compact in several steps, as a running host does.
  for (uint64_t upto = kPairs / 2; upto < kPairs; upto += kPairs / 20) log.compact(upto);
  log.compact(kPairs);
  expect_shrinks(log.driver.dir(), kLeftBytesMax);
}

size_t directories_below(const std::string& dir) {
  size_t count = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(dir)) {
    count += entry.is_directory() ? 1 : 0;
  }
  return count;
}

// Stages the same 2 MB many times.
template <bool kCommit>
void restores_free_their_space(Context& c) {
  constexpr uint64_t kRestores = 12;
  StateModel content;
  for (uint64_t i = 0; i < 256; ++i)
    content.tables[0][key_of(i)] = make_entry(1, i, kValueBytes).data;
  StateDriver state(c);
  uint64_t bytes = 0;
  size_t directories = 0;
  for (uint64_t i = 1; i <= kRestores; ++i) {
    RestoreDriver restore(state);
    restore.put(content);
    kCommit ? restore.finish({1, i}, "") : restore.abort();
    if (i > 1) continue;
    bytes = bytes_below(state.dir());
    directories = directories_below(state.dir());
  }
  const Step step("after " + show(kRestores) + " restores of 2 MB were " +
                  (kCommit ? "committed" : "aborted"));
  expect_shrinks(state.dir(), bytes + (8u << 20));
  const size_t now = directories_below(state.dir());
  KIT_REQUIRE(now <= directories + 1, "there are " + show(now) + " subdirectories, but " +
                                          show(directories) + " after the first");
}

}  // namespace

void add_space_cases(Suite& suite) {
  suite.add({
      {"log-space-comes-back", "The space of compacted entries returns to the file system.",
       kShould, kLog | kOnDisk, log_space},
      {"state-space-comes-back", "The space of deleted pairs returns to the file system.", kShould,
       kState | kOnDisk, state_space},
      {"restore-removes-old-files",
       "The states that restores have replaced do not accumulate on disk.", kShould,
       kState | kOnDisk, restores_free_their_space<true>},
      {"restore-abort-removes-its-files", "Aborted restores do not accumulate on disk.", kShould,
       kState | kOnDisk, restores_free_their_space<false>},
      {"state-small-beside-large",
       "Operations on small pairs do not read the large values of another table.", kShould,
       kState | kOnDisk, small_beside_large},
  });
}

}  // namespace kvstore::check
