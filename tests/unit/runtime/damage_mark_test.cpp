// Goal: a directory marked as damaged reports the cause and the remedy.
// Method: a temporary directory, with and without the mark.
#include "data_dir/damage_mark.hpp"

#include <doctest/doctest.h>

#include "data_dir/durable_file.hpp"
#include "server_fixture.hpp"

namespace kvstore::node::runtime::damage_mark_test {

TEST_CASE("a marked directory is not trusted") {
  test::TempDir dir;
  CHECK(check_not_damaged(dir.path()).ok());
  REQUIRE(mark_damaged(dir.path(), "log.read: entry 7: wrong checksum", /*may_repair=*/false).ok());
  Status refused = check_not_damaged(dir.path());
  CHECK(refused.code() == Code::kCorrupt);
  CHECK(refused.message().find("entry 7: wrong checksum") != std::string::npos);
  CHECK(refused.message().find("set-aside " + dir.path()) != std::string::npos);
}

TEST_CASE("a request for a repair keeps its id, and does not prevent a start") {
  test::TempDir dir;
  REQUIRE(request_repair(dir.path(), "two\nlines").ok());
  const DamageMark first = read_damage_mark(dir.path()).value();
  CHECK(first.successor);
  CHECK(first.cause == "two lines");
  CHECK(check_not_damaged(dir.path()).ok());
  REQUIRE(mark_damaged(dir.path(), "final", /*may_repair=*/true).ok());
  CHECK(read_damage_mark(dir.path()).value().successor == first.successor);
  CHECK_FALSE(check_not_damaged(dir.path()).ok());
}

TEST_CASE("a mark of version 0.3 concerns only the keyspace that it names") {
  test::TempDir dir;
  const std::string folder = dir.path() + "/replica";
  REQUIRE(write_durable_file(dir.path(), "DAMAGED", "keyspace 'ab': checksum\n").ok());
  REQUIRE(mark_salvaged(dir.path()).ok());
  CHECK(final_damage_of(dir.path(), "default", dir.path()).value().empty());
  CHECK(final_damage_of(dir.path(), "a", folder).value().empty());
  CHECK(final_damage_of(dir.path(), "ab", folder).value() == "checksum");
}

TEST_CASE("marking a missing disk fails") {
  CHECK_FALSE(mark_damaged("/nowhere/at/all", "x", /*may_repair=*/false).ok());
  CHECK(check_not_damaged("/nowhere/at/all").ok());
}

}  // namespace kvstore::node::runtime::damage_mark_test
