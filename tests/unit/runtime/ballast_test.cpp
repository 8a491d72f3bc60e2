// Goal: space is reserved while there is plenty, and returned when the disk is full or the node
// starts.
// Method: a small ballast in the temporary directory; the test supplies the free space.
#include "runtime/disk/ballast.hpp"

#include <filesystem>

#include <doctest/doctest.h>
#include <sys/stat.h>

#include "support/temp_dir.hpp"

namespace kvstore::node::runtime::ballast_test {
namespace {

constexpr uint64_t kReserve = 2 << 20;

uint64_t taken_by(const std::string& path) {
  struct stat info {};
  return ::stat(path.c_str(), &info) == 0 ? static_cast<uint64_t>(info.st_blocks) * 512 : 0;
}

}  // namespace

TEST_CASE("the ballast takes half of the reserve while that leaves the reserve free") {
  test::TempDir dir;
  const std::string file = dir.path() + "/ballast";
  Ballast ballast(dir.path(), kReserve);
  ballast.on_free_space(kReserve + kReserve / 2);
  CHECK(taken_by(file) == 0);
  ballast.on_free_space(2 * kReserve);
  CHECK(taken_by(file) >= kReserve / 2);
  ballast.on_free_space(kReserve / 2);  // low, but not full
  CHECK(taken_by(file) >= kReserve / 2);
  ballast.on_free_space(kReserve / 2 - 1);
  CHECK(taken_by(file) == 0);
  ballast.on_free_space(2 * kReserve);
  CHECK(taken_by(file) >= kReserve / 2);
  // Ballast left by an earlier process is released too.
  Ballast next(dir.path(), kReserve);
  next.release();
  CHECK(taken_by(file) == 0);
}

TEST_CASE("there is no ballast without a reserve") {
  test::TempDir dir;
  Ballast ballast(dir.path(), 0);
  ballast.on_free_space(UINT64_MAX);
  CHECK(std::filesystem::is_empty(dir.path()));
}

}  // namespace kvstore::node::runtime::ballast_test
