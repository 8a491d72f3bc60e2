// Goal: damage to acknowledged.json neither accuses a healthy member nor stops the node.
// Method: flip every bit of the file in turn, and make reads fail.
#include "runtime/disk/holdings_file.hpp"

#include <filesystem>
#include <fstream>

#include <doctest/doctest.h>
#include <fmt/format.h>

#include "base/crc32c.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::node::runtime::holdings_file_test {
namespace {

TEST_CASE("a damaged acknowledged.json is ignored") {
  const test::TempDir dir;
  const std::string path = dir.path() + "/acknowledged.json";
  const std::vector<raft::Holding> holdings{{{0xa1}, {123}}, {{0xb2}, {45}}};
  REQUIRE(write_holdings(dir.path(), holdings).ok());
  CHECK(*read_holdings(dir.path()) == holdings);
  std::string text;
  std::getline(std::ifstream(path), text);
  for (size_t bit = 0; bit < 8 * text.size(); ++bit) {
    std::string damaged = text;
    damaged[bit / 8] ^= static_cast<char>(1 << bit % 8);
    std::ofstream(path) << damaged;
    REQUIRE_MESSAGE(read_holdings(dir.path())->empty(), damaged);
  }
}

TEST_CASE("acknowledged.json is read without a format, and refused with a newer one") {
  const test::TempDir dir;
  const auto read = [&](const std::string& members) {
    std::ofstream(dir.path() + "/acknowledged.json")
        << fmt::format(R"({{{},"crc32c":"{:08x}"}})", members, crc32c(0, "{" + members + "}"));
    return read_holdings(dir.path());
  };
  CHECK(*read(R"("00000000000000a1":123)") == std::vector<raft::Holding>{{{0xa1}, {123}}});
  CHECK(read(R"("format":2)").status().code() == Code::kIncompatible);
}

TEST_CASE("an unreadable acknowledged.json is ignored") {
  const test::TempDir dir;
  // A directory can be opened, but each read fails.
  std::filesystem::create_directory(dir.path() + "/acknowledged.json");
  CHECK(read_holdings(dir.path())->empty());
}

}  // namespace
}  // namespace kvstore::node::runtime::holdings_file_test
