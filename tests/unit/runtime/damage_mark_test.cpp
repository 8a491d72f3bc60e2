// Goal: a directory marked as damaged reports the cause and the remedy.
// Method: a temporary directory, with and without the mark.
#include "runtime/data_dir/damage_mark.hpp"

#include <doctest/doctest.h>

#include "server_fixture.hpp"

namespace kvstore::node::runtime::damage_mark_test {

TEST_CASE("a marked directory is not trusted") {
  test::TempDir dir;
  CHECK(check_not_damaged(dir.path()).ok());
  mark_damaged(dir.path(), Status(Code::kCorrupt, "log.read: entry 7: wrong checksum"));
  Status refused = check_not_damaged(dir.path());
  CHECK(refused.code() == Code::kCorrupt);
  CHECK(refused.message().find("entry 7: wrong checksum") != std::string::npos);
  CHECK(refused.message().find("empty " + dir.path()) != std::string::npos);
}

TEST_CASE("marking a missing disk fails harmlessly") {
  mark_damaged("/nowhere/at/all", Status(Code::kCorrupt, "x"));
  CHECK(check_not_damaged("/nowhere/at/all").ok());
}

}  // namespace kvstore::node::runtime::damage_mark_test
