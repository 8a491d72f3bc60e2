// Goal: storage-sqlite frees the space of a large value when it is overwritten or deleted.
// Method: a case in the form of kvstore-plugin-check, which watches the size of the directory.
#include "runner/runner.hpp"
#include "storage/disk_usage.hpp"
#include "storage/state_driver.hpp"

namespace kvstore::check {
namespace {

constexpr size_t kLargeBytes = 1u << 20;
constexpr uint64_t kLeftBytesMax = 31u << 20;

std::string key_of(uint64_t i) {
  return "key" + std::to_string(i);
}

// Removes large values in every way.  A leak in any one of them exceeds kLeftBytesMax.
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
  expect_shrinks(state.driver.dir(), kLeftBytesMax);
  state.check();
}

}  // namespace
}  // namespace kvstore::check

int main(int argc, char** argv) {
  using namespace kvstore::check;
  Suite suite;
  suite.add({{"state-large-values-leave-nothing",
              "Overwrites and deletes free the space of large values.", kMust, kState | kOnDisk,
              large_values_leave_nothing}});
  return run(argc, argv, suite);
}
