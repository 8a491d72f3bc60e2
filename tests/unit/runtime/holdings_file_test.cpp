// Goal: damage to acknowledged.json neither accuses a healthy member nor stops the node.
// Method: flip every bit of the file in turn, and make reads fail.
#include "runtime/holdings_file.hpp"

#include <filesystem>
#include <fstream>

#include <doctest/doctest.h>

#include "support/temp_dir.hpp"

namespace kvstore::node::runtime::holdings_file_test {
namespace {

TEST_CASE("a damaged acknowledged.json is ignored") {
  const test::TempDir dir;
  const std::string path = dir.path() + "/acknowledged.json";
  const std::vector<raft::Holding> holdings{{{0xa1}, {123}}, {{0xb2}, {45}}};
  REQUIRE(write_holdings(dir.path(), holdings).ok());
  CHECK(read_holdings(dir.path()) == holdings);
  std::string text;
  std::getline(std::ifstream(path), text);
  for (size_t bit = 0; bit < 8 * text.size(); ++bit) {
    std::string damaged = text;
    damaged[bit / 8] ^= static_cast<char>(1 << bit % 8);
    std::ofstream(path) << damaged;
    REQUIRE_MESSAGE(read_holdings(dir.path()).empty(), damaged);
  }
}

TEST_CASE("an unreadable acknowledged.json is ignored") {
  const test::TempDir dir;
  // A directory can be opened, but each read fails.
  std::filesystem::create_directory(dir.path() + "/acknowledged.json");
  CHECK(read_holdings(dir.path()).empty());
}

}  // namespace
}  // namespace kvstore::node::runtime::holdings_file_test
