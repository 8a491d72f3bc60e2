// Goal: a plugin sees only its own directory, in a format that it knows, and is asked to create an
// instance only in an empty one.  Method: claims of a temporary directory in each of its states.
#include "runtime/disk/storage_directory.hpp"

#include <filesystem>
#include <fstream>

#include <kvstore/abi/log.h>
#include <kvstore/abi/state.h>

#include <doctest/doctest.h>

#include "support/temp_dir.hpp"

namespace kvstore::node::runtime::storage_directory_test {
namespace {

namespace fs = std::filesystem;

const StorageOwner kOurs{"example.ours", KVS_LOG_ID, {2, 1}};

struct Fixture {
  const kvstore::test::TempDir temp{"storage-directory"};
  const std::string dir = temp.path() + "/a/log";

  // Claims the directory and completes a creation.
  Status open(const StorageOwner& owner, bool may_create = false) const {
    Result<StorageDirectory> claimed = StorageDirectory::claim(dir, owner, may_create);
    return claimed ? claimed->finish_open() : claimed.status();
  }
  void write(const std::string& name, const std::string& text) const {
    fs::create_directories(fs::path(dir + "/" + name).parent_path());
    std::ofstream(dir + "/" + name) << text;
  }
};

bool says(const Status& status, Code code, std::string_view words) {
  return status.code() == code && status.message().find(words) != std::string::npos;
}

TEST_CASE_FIXTURE(Fixture, "the marker rises to the next format only on request") {
  StorageOwner newer = kOurs;
  newer.next_format = 3;
  REQUIRE(open(newer, true).ok());
  CHECK(open(kOurs).ok());
  {
    StorageDirectory claimed = StorageDirectory::claim(dir, newer, false).value();
    CHECK_FALSE(claimed.has_next_format());
    CHECK(claimed.allow_next_format().ok());
  }
  CHECK(open(newer).ok());
  CHECK(StorageDirectory::claim(dir, newer, false)->has_next_format());
  CHECK(says(open(kOurs), Code::kIncompatible, "has format 3"));
}

TEST_CASE_FIXTURE(Fixture, "a missing storage directory is created only if that is allowed") {
  CHECK(open(kOurs).code() == Code::kNotFound);
  CHECK_FALSE(fs::exists(dir));
  fs::create_directories(dir);
  CHECK(open(kOurs).code() == Code::kNotFound);
  CHECK(fs::is_empty(dir));
  CHECK(open(kOurs, true).ok());
  write("data", "kept");
  const Result<StorageDirectory> again = StorageDirectory::claim(dir, kOurs, true);
  REQUIRE(again.ok());
  CHECK_FALSE(again->is_new());
  CHECK(fs::exists(dir + "/data"));
}

TEST_CASE_FIXTURE(Fixture, "a plugin gets the absolute path of its storage directory") {
  const Result<StorageDirectory> claimed = StorageDirectory::claim(fs::relative(dir), kOurs, true);
  REQUIRE(claimed.ok());
  CHECK(claimed->path().starts_with('/'));
  CHECK(fs::equivalent(claimed->path(), dir));
}

// "current/.." is the parent of the link's target. Code that shortens the text finds another one.
TEST_CASE_FIXTURE(Fixture, "a plugin gets a path without symbolic links or dots") {
  const fs::path root = fs::canonical(temp.path());
  fs::create_directories(root / "releases/5");
  fs::create_directory_symlink("releases/5", root / "current");
  const Result<StorageDirectory> claimed =
      StorageDirectory::claim(root / "current/../data/log", kOurs, true);
  REQUIRE(claimed.ok());
  CHECK(claimed->path() == (root / "releases/data/log").string());
  CHECK_FALSE(fs::exists(root / "data"));
}

TEST_CASE_FIXTURE(Fixture, "a storage directory is refused to another plugin or interface") {
  REQUIRE(open(kOurs, true).ok());
  const Status other = open({"example.theirs", KVS_LOG_ID, {2, 1}}, true);
  CHECK(says(other, Code::kIncompatible, "example.ours"));
  CHECK(says(other, Code::kIncompatible, "example.theirs"));
  CHECK(says(open({"example.ours", KVS_STATE_ID, {2, 1}}), Code::kIncompatible, KVS_LOG_ID));
  CHECK(open(kOurs).ok());
}

TEST_CASE_FIXTURE(Fixture, "a storage directory records the newest format that has opened it") {
  REQUIRE(open(kOurs, true).ok());
  CHECK(says(open({"example.ours", KVS_LOG_ID, {1, 1}}), Code::kIncompatible, "upgrade"));
  CHECK(says(open({"example.ours", KVS_LOG_ID, {3, 3}}), Code::kIncompatible, "at least 3"));
  // A plugin whose open() fails leaves the directory to its predecessor.
  CHECK(StorageDirectory::claim(dir, {"example.ours", KVS_LOG_ID, {3, 2}}, false).ok());
  CHECK(open(kOurs).ok());
  CHECK(open({"example.ours", KVS_LOG_ID, {3, 2}}).ok());
  CHECK(says(open(kOurs), Code::kIncompatible, "has format 3"));
}

TEST_CASE_FIXTURE(Fixture, "a storage directory that a plugin marked before ABI 0.3 opens") {
  for (const auto& [engine, id] : {std::pair{"leveldb", "kvstore.storage-leveldb"},
                                   {"sqlite", "kvstore.storage-sqlite"},
                                   {"file", "kvstore.log-file"}}) {
    write("ENGINE", std::string("kvstore-storage 1\nengine ") + engine +
                        "\ninterface kvstore.log/1\nformat 1\n");
    CHECK(open({id, KVS_LOG_ID, {1, 1}}).ok());
    CHECK(open(kOurs).code() == Code::kIncompatible);
  }
}

TEST_CASE_FIXTURE(Fixture, "the remains of an interrupted creation are removed") {
  REQUIRE(StorageDirectory::claim(dir, kOurs, true).ok());
  write("db/half", "written");
  CHECK(open(kOurs).code() == Code::kNotFound);
  CHECK(fs::exists(dir + "/db/half"));
  const Result<StorageDirectory> again = StorageDirectory::claim(dir, kOurs, true);
  REQUIRE(again.ok());
  CHECK(again->is_new());
  CHECK(std::distance(fs::directory_iterator(dir), {}) == 1);
}

TEST_CASE_FIXTURE(Fixture, "files without a valid marker are neither adopted nor removed") {
  write("precious", "data");
  CHECK(says(open(kOurs, true), Code::kIncompatible, "precious"));
  const std::string valid =
      "kvstore-storage 1\nengine example.ours\ninterface kvstore.log/1\nformat 2\n";
  for (const std::string& text : {std::string(), std::string("rubbish"), valid.substr(0, 40),
                                  "kvstore-storage 0" + valid.substr(17), valid + "rubbish\n"}) {
    write("ENGINE", text);
    CHECK(says(open(kOurs), Code::kCorrupt, "ENGINE"));
    CHECK(says(open(kOurs, true), Code::kCorrupt, "ENGINE"));
  }
  write("ENGINE", "kvstore-storage 9" + valid.substr(17));
  CHECK(says(open(kOurs, true), Code::kIncompatible, "install a newer version"));
  write("ENGINE", valid);
  CHECK(open(kOurs).ok());
  CHECK(fs::exists(dir + "/precious"));
}

TEST_CASE_FIXTURE(Fixture, "a storage directory is exclusive while it is claimed") {
  {
    const Result<StorageDirectory> first = StorageDirectory::claim(dir, kOurs, true);
    write("db", "being created");
    CHECK(says(open(kOurs, true), Code::kBusy, dir));
    CHECK(fs::exists(dir + "/db"));
  }
  CHECK(open(kOurs, true).ok());
}

}  // namespace
}  // namespace kvstore::node::runtime::storage_directory_test
