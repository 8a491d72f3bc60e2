// Goal: the budget is the lowest limit above the process, in both versions of cgroups.
// Method: a folder stands in for /proc and /sys.
#include "host/memory_budget.hpp"

#include <filesystem>
#include <fstream>

#include <doctest/doctest.h>

#include "support/temp_dir.hpp"

namespace kvstore::host::memory_budget_test {
namespace {

uint64_t limit_with(std::initializer_list<std::pair<const char*, const char*>> files) {
  const test::TempDir root;
  for (const auto& [name, content] : files) {
    const std::filesystem::path path = root.path() + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << content << '\n';
  }
  return memory_limit_bytes(root.path());
}

}  // namespace

TEST_CASE("memory-budget-from-cgroups") {
  const uint64_t machine = limit_with({});
  CHECK(machine > 64 << 20);
  CHECK(limit_with({{"/proc/self/cgroup", "0::/"}, {"/sys/fs/cgroup/memory.max", "max"}}) ==
        machine);
  CHECK(limit_with({{"/proc/self/cgroup", "0::/pod/container"},
                    {"/sys/fs/cgroup/pod/container/memory.max", "3000"},
                    {"/sys/fs/cgroup/pod/memory.high", "2000"}}) == 2000);
  // A container without a cgroup namespace sees only its own folder, at the top.
  CHECK(limit_with({{"/proc/self/cgroup", "5:cpu:/other\n4:memory:/docker/1"},
                    {"/sys/fs/cgroup/memory/memory.limit_in_bytes", "1000"}}) == 1000);
}

TEST_CASE("memory-budget-only-lowers-defaults") {
  const Json setting = {{"x-memory-divisor", 4U}, {"minimum", 10U}};
  CHECK(lowered_default(setting, 100U, 200) == 50);
  CHECK(lowered_default(setting, 100U, 4) == 10);
  CHECK(!lowered_default(setting, 100U, 4000));
  CHECK(!lowered_default(Json::object(), 100U, 4));
}

}  // namespace kvstore::host::memory_budget_test
