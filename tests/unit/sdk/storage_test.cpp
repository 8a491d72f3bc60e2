// Goal: the SDK's helpers for storage plugins keep their promises in the cases that plugins rarely
// reach. Method: each helper alone, on a temporary directory where it needs one.
#include <cstdarg>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>

#include <kvstore/sdk/failure_latch.hpp>
#include <kvstore/sdk/generations.hpp>
#include <kvstore/sdk/slice.hpp>
#include <kvstore/sdk/state_table.hpp>

#include <doctest/doctest.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "support/temp_dir.hpp"

namespace kvstore::sdk::storage_test {
namespace fs = std::filesystem;

namespace {

std::set<std::string> g_synced;
uint64_t g_free_bytes = 0;
int g_full_opens = 0;

struct TempDir : kvstore::test::TempDir {
  std::string sub(const std::string& name) const { return path() + "/" + name; }
};

}  // namespace

// Overrides the C library function to record what is synced.
extern "C" int fsync(int fd) {
  g_synced.insert(fs::read_symlink("/proc/self/fd/" + std::to_string(fd)).string());
  return static_cast<int>(::syscall(SYS_fsync, fd));
}

// Overrides the C library function to fail a set number of file creations as on a full disk.
extern "C" int open(const char* path, int flags, ...) {
  mode_t mode = 0;
  if ((flags & O_CREAT) != 0) {
    va_list rest;
    va_start(rest, flags);
    mode = va_arg(rest, mode_t);
    va_end(rest);
    if (g_full_opens > 0) {
      --g_full_opens;
      errno = ENOSPC;
      return -1;
    }
  }
  return static_cast<int>(::syscall(SYS_openat, AT_FDCWD, path, flags, mode));
}

// Overrides the C library function to report the free space that the test sets.
extern "C" int statvfs(const char*, struct statvfs* out) {
  *out = {};
  out->f_frsize = 1;
  out->f_bavail = g_free_bytes;
  return 0;
}

TEST_CASE("a write waits for a full disk, and not for a quota") {
  constexpr uint64_t kMiB = 1u << 20;
  const std::string path = "any";
  SpaceWait space(path);
  g_free_bytes = 100 * kMiB;
  for (int i = 0; i < SpaceWait::kRetriesWithSpace; ++i) CHECK(space.again());
  CHECK_FALSE(space.again());
  // A direct write that does not fit writes nothing.
  g_free_bytes = 3 * kMiB;
  CHECK_FALSE(space.again(1000));
  CHECK(space.again(4 * kMiB));
  // Space was freed between the last attempt and the free space check.
  g_free_bytes = 100 * kMiB;
  for (int i = 0; i < SpaceWait::kRetriesWithSpace; ++i) CHECK(space.again(4 * kMiB));
  CHECK_FALSE(space.again(4 * kMiB));
}

TEST_CASE("creating a file waits while the disk is full") {
  TempDir tmp;
  g_free_bytes = 0;
  g_full_opens = 2;
  write_file_durably(tmp.path(), "file", "content");
  CHECK(g_full_opens == 0);
  CHECK(read_file(tmp.sub("file")) == "content");
  g_free_bytes = 100u << 20;
  g_full_opens = 1 + SpaceWait::kRetriesWithSpace;
  CHECK_THROWS_AS(write_file_durably(tmp.path(), "file", "more"), Error);
  CHECK(read_file(tmp.sub("file")) == "content");
}

TEST_CASE("directories that an interrupted start left behind become durable") {
  TempDir tmp;
  fs::create_directories(tmp.sub("a/b"));
  g_synced.clear();
  create_dirs(tmp.sub("a/b/c"));
  for (const char* parent : {"", "/a", "/a/b"}) CHECK(g_synced.count(tmp.path() + parent) == 1);
}

TEST_CASE("the commit of a staged generation has space of its own") {
  TempDir tmp;
  Generations generations(tmp.path(), "ours");
  const GenerationDir dir = generations.create();
  const auto held_bytes = [&] {
    uint64_t bytes = 0;
    for (const auto& file : fs::directory_iterator(dir.path())) bytes += fs::file_size(file);
    return bytes;
  };
  CommitSpace space(dir);
  CHECK(held_bytes() == 1u << 20);
  space.release();
  CHECK(held_bytes() == 0);
  g_full_opens = 1 + SpaceWait::kRetriesWithSpace;
  CHECK_THROWS_AS(CommitSpace{dir}, Error);
}

TEST_CASE("generations: the pointer decides, the rest is garbage") {
  TempDir tmp;
  const std::string dir = tmp.sub("d");
  create_dirs(dir);
  {
    Generations generations(dir, "ours");
    CHECK(generations.current() == 0);
    GenerationDir first = generations.create();
    std::ofstream(first.path() + "/data") << "1";
    first.keep();
    generations.set_current(first.number());
    const std::string discarded = [&] {
      GenerationDir second = generations.create();
      std::ofstream(second.path() + "/data") << "2";
      return second.path();
    }();
    CHECK_FALSE(fs::exists(discarded));
    generations.create().keep();  // as a crash would leave it
  }
  Generations generations(dir, "ours");
  CHECK(generations.current() == 1);
  generations.remove_others(1);
  CHECK(fs::exists(generations.open(1).path() + "/data"));
  CHECK(generations.create().number() > 3);
  std::ofstream(dir + "/CURRENT") << "ours-000077\n";
  CHECK_THROWS_AS(generations.current(), Error);
  std::ofstream(dir + "/CURRENT") << "../elsewhere\n";
  CHECK_THROWS_AS(generations.current(), Error);
}

TEST_CASE("a latch repeats the first environment failure and nothing else") {
  FailureLatch latch;
  kvs_error err = make_error();
  CHECK(latch.write(&err, [] { throw Error(KVS_E_INVALID, "a mistake"); }) == KVS_E_INVALID);
  CHECK(latch.write(&err, [] { return kvs_status{KVS_E_IO}; }) == KVS_E_IO);  // a sink's status
  CHECK_FALSE(latch.is_set());
  CHECK(latch.write(&err, [] { throw Error(KVS_E_NO_SPACE, "disk full"); }) == KVS_E_NO_SPACE);
  bool ran = false;
  CHECK(latch.write(&err, [&] { ran = true; }) == KVS_E_NO_SPACE);
  CHECK_FALSE(ran);
  CHECK(std::string(err.message) == "stopped after an earlier failure: disk full");
  CHECK(latch.read(&err, [&] { ran = true; }) == KVS_E_NO_SPACE);
  CHECK_FALSE(ran);
  CHECK(latch.write(nullptr, [] { throw Error(KVS_E_IO, "another"); }) == KVS_E_NO_SPACE);

  FailureLatch broken;
  CHECK(broken.write(nullptr, [] { throw Error(KVS_E_CORRUPT, "bad page"); }) == KVS_E_CORRUPT);
  CHECK(broken.read(nullptr, [] {}) == KVS_E_CORRUPT);
}

TEST_CASE("a failed read does not stop the instance") {
  for (const kvs_status scarce : {KVS_E_NO_MEMORY, KVS_E_NO_SPACE, KVS_E_IO, KVS_E_CORRUPT}) {
    FailureLatch latch;
    CHECK(latch.read(nullptr, [&] { throw Error(scarce, "too many open files"); }) == scarce);
    CHECK(latch.write(nullptr, [] {}) == KVS_OK);
    CHECK(latch.write(nullptr, [&] { throw Error(scarce, "out of memory"); }) == scarce);
    CHECK(latch.write(nullptr, [] {}) == scarce);
  }
  FailureLatch latch;
  CHECK(latch.read(nullptr, [] { throw Error(KVS_E_INTERNAL, "a bug"); }) == KVS_E_INTERNAL);
  CHECK(latch.write(nullptr, [] {}) == KVS_E_INTERNAL);
}

TEST_CASE("a pair sink always takes the first pair and keeps to its limits after") {
  PairSink sink;
  sink.reset(1, 0, false);
  CHECK(sink.add("key", std::string(1000, 'v')));
  CHECK_FALSE(sink.add("", ""));
  sink.reset(2, 100, true);
  CHECK(sink.add("key", std::string(1000, 'v')));
  CHECK_FALSE(sink.add(std::string(98, 'k'), ""));
  CHECK(sink.add(std::string(97, 'k'), "dropped"));
  sink.reset(2, 100, false);
  CHECK(sink.add("key", std::string("\0v", 2)));
  CHECK(sink.add("", ""));
  CHECK_FALSE(sink.add("", ""));
  kvs_pair pairs[2];
  CHECK(sink.export_to(pairs) == 2);
  CHECK(view(pairs[0].key) == "key");
  CHECK(view(pairs[0].value) == std::string_view("\0v", 2));
  CHECK(pairs[1].key.len + pairs[1].value.len == 0);
}

TEST_CASE("an applied mark follows in index and never goes back in term") {
  auto status = [](kvs_log_id stored, kvs_log_id at) {
    return guard(nullptr, [&] { detail::check_mark(at, stored); });
  };
  CHECK(status({0, 0}, {0, 0}) == KVS_OK);
  CHECK(status({0, 0}, {1, 1}) == KVS_OK);
  CHECK(status({2, 5}, {2, 5}) == KVS_OK);
  CHECK(status({2, 5}, {3, 9}) == KVS_OK);
  CHECK(status({2, 5}, {3, 5}) == KVS_E_INVALID);
  CHECK(status({2, 5}, {1, 6}) == KVS_E_INVALID);
  CHECK(status({2, 5}, {2, 4}) == KVS_E_INVALID);
}

}  // namespace kvstore::sdk::storage_test
