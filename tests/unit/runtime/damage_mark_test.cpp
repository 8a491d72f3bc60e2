// Goal: a directory marked as damaged reports the cause and the remedy.
// Method: a temporary directory, with and without the mark.
#include "data_dir/damage_mark.hpp"

#include <doctest/doctest.h>

#include "controller/keyspaces/catalog.hpp"
#include "server_fixture.hpp"

namespace kvstore::node::runtime::damage_mark_test {

TEST_CASE("a marked directory is not trusted") {
  test::TempDir dir;
  CHECK(check_not_damaged(dir.path()).ok());
  mark_damaged(dir.path(), Status(Code::kCorrupt, "log.read: entry 7: wrong checksum"));
  Status refused = check_not_damaged(dir.path());
  CHECK(refused.code() == Code::kCorrupt);
  CHECK(refused.message().find("entry 7: wrong checksum") != std::string::npos);
  CHECK(refused.message().find("set-aside " + dir.path()) != std::string::npos);
}

TEST_CASE("a salvage tolerates a mark only while all damage is in keyspaces") {
  test::TempDir dir;
  mark_damaged(dir.path(), in_keyspace("ab", corrupt("two\nlines")));
  mark_damaged(dir.path(), in_keyspace("ab", corrupt("a consequence")));
  CHECK_FALSE(check_not_damaged(dir.path()).ok());
  REQUIRE(mark_salvaged(dir.path()).ok());
  CHECK(check_not_damaged(dir.path(), /*salvages=*/true).ok());
  CHECK(check_keyspace_not_damaged(dir.path(), "a").ok());
  CHECK(check_keyspace_not_damaged(dir.path(), "ab").message().ends_with("two lines"));
  mark_damaged(dir.path(), corrupt("the journal"));
  CHECK_FALSE(check_not_damaged(dir.path(), /*salvages=*/true).ok());
}

TEST_CASE("marking a missing disk fails harmlessly") {
  mark_damaged("/nowhere/at/all", Status(Code::kCorrupt, "x"));
  CHECK(check_not_damaged("/nowhere/at/all").ok());
}

}  // namespace kvstore::node::runtime::damage_mark_test
