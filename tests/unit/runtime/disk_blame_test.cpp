// Goal: a shortage is blamed on the replicas whose growth explains it.
// Method: the test supplies the time and the sizes.
#include "runtime/keyspaces/disk_blame.hpp"

#include <doctest/doctest.h>

#include "support/temp_dir.hpp"

namespace kvstore::node::runtime::disk_blame_test {

struct Disk {
  Disk() { restart(); }
  void restart() { (blame = {}).open(dir.path(), 256 << 20); }
  // Returns the replicas that are blamed afterwards.
  std::string run(uint64_t seconds, uint64_t missing_mib) {
    DiskBlame::Replicas names;
    for (const auto& replica : mib) names[replica.first] = replica.first != joining;
    for (; seconds != 0; --seconds) {
      blame.update(now_ms += 1'000, names, missing_mib << 20,
                   [this](const std::string& name) { return mib.at(name) << 20; });
    }
    std::string blamed;
    for (const auto& [name, size] : mib) blamed += blame.is_bystander(name) ? "" : name;
    return blamed;
  }

  std::map<std::string, uint64_t> mib{{"a", 10'000}, {"b", 10}, {"c", 10}};
  std::string joining;
  uint64_t now_ms = 0;
  kvstore::test::TempDir dir;
  DiskBlame blame;
};

TEST_CASE_FIXTURE(Disk, "DiskBlame: growth counts, not size") {
  CHECK(run(100, 0) == "");
  mib["b"] += 500;
  mib["c"] += 100;
  CHECK(run(1, 50) == "");
  CHECK(run(1, 50) == "b");
  CHECK(run(1'000, 50) == "b");
  CHECK(run(9, 550) == "b");
  CHECK(run(1, 550) == "bc");
  CHECK(run(10, 700) == "abc");
  CHECK(run(1, 0) == "");
}

TEST_CASE_FIXTURE(Disk, "DiskBlame: growth is forgotten with time, not at a restart") {
  run(1, 0);
  mib["b"] += 500;
  run(3 * 24 * 3'600, 0);
  mib["c"] += 100;
  CHECK(run(20, 50) == "c");
  restart();
  CHECK(run(20, 50) == "c");
  mib["d"] = 200;  // a restore has stayed out of the reserve
  run(100, 0);
  CHECK(run(20, 50) == "c");
}

TEST_CASE_FIXTURE(Disk, "DiskBlame: the copy of a move is not growth") {
  mib[joining = "d"] = 0;
  run(100, 0);
  mib["d"] = 1'000;
  mib["c"] += 100;
  CHECK(run(20, 50) == "c");
  joining = "";
  run(100, 0);
  CHECK(run(20, 50) == "c");
  mib["d"] += 200;
  joining = "d";  // as it seems after a restart
  restart();
  CHECK(run(20, 50) == "d");
}

TEST_CASE_FIXTURE(Disk, "DiskBlame: if the past is unknown, size counts") {
  CHECK(run(20, 50) == "a");
  mib = {{"c", 10}};
  CHECK(run(1, 0) == "c");  // a single replica need not wait for a measurement
}

}  // namespace kvstore::node::runtime::disk_blame_test
