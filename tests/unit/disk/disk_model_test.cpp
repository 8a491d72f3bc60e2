// Goal: the disk model of kvstore-plugin-check counts each form of system call as what it is.
// Method: makes the calls in a recorded directory, and compares the images of chosen outcomes.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <optional>
#include <set>
#include <sstream>

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "storage/disk/recorder.hpp"
#include "storage/disk/replay.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::check::disk {
namespace {

namespace fs = std::filesystem;
using Files = std::map<std::string, std::string>;

const std::string kOld(3 * kPageBytes, 'o');

// kOld with `text` at the offset.
std::string patched(size_t at, const std::string& text) {
  return std::string(kOld).replace(at, text.size(), text);
}

// A recorded directory in which the file "f" is durable and contains kOld.
struct Disk {
  Disk() {
    fs::create_directory(dir);
    std::ofstream(path("f")) << kOld;
    recorder.emplace(dir);
    fd = open("f", 0);
    dir_fd = fds.emplace_back(::open(dir.c_str(), O_RDONLY | O_DIRECTORY));
  }
  ~Disk() {
    for (const int each : fds) ::close(each);
  }

  std::string path(const std::string& name) const { return dir + "/" + name; }
  int open(const std::string& name, int flags) {
    return fds.emplace_back(::open(path(name).c_str(), O_RDWR | flags, 0644));
  }
  static void put(int to, off_t at, const std::string& text) {
    REQUIRE(::pwrite(to, text.data(), text.size(), at) == static_cast<ssize_t>(text.size()));
  }

  // The files after a power cut now.  `fate` gets the position among the pending events.
  Files after(const std::function<Fate(size_t)>& fate, Rules rules = Rules::kLinux,
              uint64_t seed = 0) {
    const Trace trace = recorder->trace();
    const Replay replay(trace, rules);
    Outcome outcome{trace.events.size(), {}, seed};
    size_t position = 0;
    for (const size_t event : replay.pending(outcome.cut)) outcome.lost[event] = fate(position++);
    replay.image(outcome).write(top + "/image");
    Files files;
    for (const auto& entry : fs::recursive_directory_iterator(top + "/image")) {
      std::ostringstream content;
      if (entry.is_regular_file()) content << std::ifstream(entry.path()).rdbuf();
      files[fs::relative(entry.path(), top + "/image")] = content.str();
    }
    return files;
  }
  Files all(Fate fate, Rules rules = Rules::kLinux) {
    return after([fate](size_t) { return fate; }, rules);
  }
  Files durable(Rules rules = Rules::kLinux) { return all(Fate::kDropped, rules); }
  Files without(size_t lost, Rules rules = Rules::kLinux) {
    return after([lost](size_t n) { return n == lost ? Fate::kDropped : Fate::kKept; }, rules);
  }

  const test::TempDir temporary{"disk"};
  const std::string top = temporary.path();
  std::string dir = top + "/recorded";
  std::optional<Recorder> recorder;
  std::vector<int> fds;
  int fd = -1;
  int dir_fd = -1;
};

char new_text[] = "new";
const iovec kParts[] = {{new_text, 1}, {new_text + 1, 2}};

// Each writes "new" at offset 5 of a descriptor whose position is 5.
const std::map<std::string, std::function<ssize_t(int)>> kWrites = {
    {"write", [](int fd) { return ::write(fd, "new", 3); }},
    {"pwrite", [](int fd) { return ::pwrite(fd, "new", 3, 5); }},
    {"pwrite64", [](int fd) { return ::pwrite64(fd, "new", 3, 5); }},
    {"writev", [](int fd) { return ::writev(fd, kParts, 2); }},
    {"pwritev", [](int fd) { return ::pwritev(fd, kParts, 2, 5); }},
    {"pwritev64", [](int fd) { return ::pwritev64(fd, kParts, 2, 5); }},
    {"pwritev2", [](int fd) { return ::pwritev2(fd, kParts, 2, -1, 0); }},
    {"pwritev64v2", [](int fd) { return ::pwritev64v2(fd, kParts, 2, 5, 0); }}};

int at_5(int fd) {
  REQUIRE(::lseek(fd, 5, SEEK_SET) == 5);
  return fd;
}

TEST_CASE("each-form-of-write-is-pending-until-a-sync") {
  for (const auto& form : kWrites) {
    CAPTURE(form.first);
    Disk d;
    const uint64_t syncs = interpose::sync_count();
    REQUIRE(form.second(at_5(d.fd)) == 3);
    CHECK(interpose::sync_count() == syncs);
    CHECK(d.recorder->trace().events.back().text == form.first + " f, bytes 5..8");
    CHECK(d.durable()["f"] == kOld);
    CHECK(d.all(Fate::kKept)["f"] == patched(5, "new"));
    REQUIRE(::fdatasync(d.fd) == 0);
    CHECK(d.durable()["f"] == patched(5, "new"));
  }
}

TEST_CASE("a-synchronous-write-covers-only-its-own-pages") {
  for (const auto& form : kWrites) {
    for (const int flag : {O_DSYNC, O_SYNC}) {
      CAPTURE(form.first);
      Disk d;
      d.put(d.fd, 2 * kPageBytes, "elsewhere");
      const int copy = d.fds.emplace_back(::dup(d.open("f", flag)));
      const uint64_t syncs = interpose::sync_count();
      REQUIRE(form.second(at_5(copy)) == 3);
      CHECK(interpose::sync_count() == syncs + 1);
      CHECK(d.durable()["f"] == patched(5, "new"));
    }
  }
}

TEST_CASE_FIXTURE(Disk, "rwf-dsync-makes-one-write-durable") {
  REQUIRE(::pwritev2(fd, kParts, 2, 5, RWF_DSYNC) == 3);
  REQUIRE(::pwritev2(fd, kParts, 2, 9, 0) == 3);
  CHECK(durable()["f"] == patched(5, "new"));
}

TEST_CASE_FIXTURE(Disk, "a-synchronous-append-makes-the-size-durable") {
  put(open("f", O_APPEND | O_DSYNC), 0, "new");
  CHECK(durable()["f"] == kOld + "new");
}

TEST_CASE_FIXTURE(Disk, "o-direct-is-not-a-sync") {
  const int direct = open("f", O_DIRECT);
  alignas(kPageBytes) static const char kZeros[kPageBytes] = {};
  // tmpfs may refuse the flag.
  REQUIRE(::pwrite(direct >= 0 ? direct : fd, kZeros, kPageBytes, 0) == kPageBytes);
  CHECK(durable()["f"] == kOld);
  CHECK(all(Fate::kKept)["f"] == patched(0, std::string(kPageBytes, '\0')));
}

TEST_CASE("each-form-of-sync-is-counted-and-covers-the-file") {
  const std::function<int(int)> syncs[] = {::fsync, ::fdatasync, ::syncfs,
                                           [](int) { return ::sync(), 0; }};
  for (const auto& sync : syncs) {
    Disk d;
    d.put(d.fd, 5, "new");
    const uint64_t before = interpose::sync_count();
    REQUIRE(sync(d.open("f", 0)) == 0);
    CHECK(interpose::sync_count() == before + 1);
    CHECK(d.durable()["f"] == patched(5, "new"));
  }
}

TEST_CASE_FIXTURE(Disk, "other-calls-do-not-make-a-write-durable") {
  put(fd, 5, "new");
  REQUIRE(::sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) == 0);
  REQUIRE(::fsync(open("other", O_CREAT)) == 0);
  REQUIRE(::fsync(dir_fd) == 0);
  REQUIRE(::syscall(SYS_fsync, fd) == 0);  // cannot be seen
  CHECK(durable()["f"] == kOld);
}

TEST_CASE_FIXTURE(Disk, "msync-covers-its-range-and-only-with-ms-sync") {
  void* map = ::mmap(nullptr, 2 * kPageBytes, PROT_WRITE, MAP_SHARED, fd, kPageBytes);
  REQUIRE(map != MAP_FAILED);
  char* bytes = static_cast<char*>(map);
  bytes[0] = 'a';
  bytes[kPageBytes] = 'b';
  const uint64_t syncs = interpose::sync_count();
  REQUIRE(::msync(map, 2 * kPageBytes, MS_ASYNC) == 0);
  CHECK(durable()["f"] == kOld);
  REQUIRE(::msync(map, kPageBytes, MS_SYNC) == 0);
  CHECK(interpose::sync_count() == syncs + 1);
  CHECK(durable()["f"] == patched(kPageBytes, "a"));
  {
    const interpose::Fault fault(dir, interpose::Kind::kSync, 1, EIO, false);
    CHECK((::msync(map, 2 * kPageBytes, MS_SYNC) == -1 && errno == EIO));
  }
  ::munmap(map, 2 * kPageBytes);
  REQUIRE(::fsync(fd) == 0);
  CHECK(durable()["f"][2 * kPageBytes] == 'b');
}

TEST_CASE_FIXTURE(Disk, "a-sync-covers-only-what-stdio-has-flushed") {
  FILE* stream = std::fopen(path("f").c_str(), "a");
  std::fputs("flushed", stream);
  std::fflush(stream);
  std::fputs("buffered", stream);
  REQUIRE(::fsync(::fileno(stream)) == 0);
  std::fclose(stream);
  CHECK(durable()["f"] == kOld + "flushed");
  CHECK(all(Fate::kKept)["f"] == kOld + "flushedbuffered");
}

TEST_CASE_FIXTURE(Disk, "a-stream-truncates-before-it-writes") {
  std::ofstream(path("f")) << "new";
  CHECK(durable()["f"] == kOld);
  CHECK(without(0)["f"] == kOld);
  CHECK(without(1)["f"] == "");
  CHECK(all(Fate::kKept)["f"] == "new");
}

TEST_CASE("each-change-of-size-is-pending-until-a-sync") {
  const std::pair<size_t, std::function<int(Disk&)>> forms[] = {
      {10, [](Disk& d) { return ::ftruncate(d.fd, 10); }},
      {20000, [](Disk& d) { return ::ftruncate64(d.fd, 20000); }},
      {10, [](Disk& d) { return ::truncate(d.path("f").c_str(), 10); }},
      {20000, [](Disk& d) { return ::fallocate(d.fd, 0, 0, 20000); }},
      {20000, [](Disk& d) { return ::posix_fallocate(d.fd, 0, 20000); }}};
  for (const auto& [size, change] : forms) {
    Disk d;
    {
      const interpose::Fault fault(d.dir, interpose::Kind::kWrite, 1, ENOSPC, false);
      CHECK(change(d) != 0);
    }
    REQUIRE(change(d) == 0);
    CHECK(d.durable()["f"] == kOld);
    REQUIRE(::fdatasync(d.fd) == 0);
    std::string expected = kOld;
    expected.resize(size);
    CHECK(d.durable()["f"] == expected);
  }
}

TEST_CASE_FIXTURE(Disk, "a-punched-hole-and-a-huge-sparse-file-are-recorded") {
  REQUIRE(::fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, kPageBytes) == 0);
  CHECK(all(Fate::kKept)["f"] == patched(0, std::string(kPageBytes, '\0')));
  REQUIRE(::ftruncate(fd, off_t{1} << 38) == 0);
  put(fd, off_t{1} << 37, "new");
  const Trace trace = recorder->trace();
  const Image image = Replay(trace, Rules::kLinux).image({trace.events.size()});
  CHECK(image.entries.at(0).content.pages.size() == 4);
}

TEST_CASE_FIXTURE(Disk, "unsynced-writes-survive-in-any-combination") {
  put(fd, 0, "1");
  put(fd, kPageBytes, "2");
  put(fd, 0, "3");
  put(fd, 3 * kPageBytes, "end");
  CHECK(without(1)["f"] == patched(0, "3") + "end");
  CHECK(without(2)["f"] == patched(0, "1").replace(kPageBytes, 1, "2") + "end");
  CHECK(all(Fate::kZeroed)["f"] == kOld + std::string(3, '\0'));
}

TEST_CASE_FIXTURE(Disk, "a-write-tears-between-pages-or-sectors") {
  put(fd, 0, std::string(kOld.size(), 'n'));
  for (const auto& [fate, unit] :
       {std::pair{Fate::kTornPages, kPageBytes}, {Fate::kTornSectors, kSectorBytes}}) {
    std::set<uint64_t> tears;
    for (uint64_t seed = 0; seed < 20; ++seed) {
      const std::string f = after([lost = fate](size_t) { return lost; }, Rules::kLinux, seed)["f"];
      for (size_t at = 1; at < f.size(); ++at) {
        if (f[at] != f[at - 1]) tears.insert(at);
      }
    }
    CHECK(tears.size() == kOld.size() / unit - 1);
    CHECK(*tears.begin() == unit);
  }
}

TEST_CASE("each-change-of-names-is-pending-until-the-directory-is-synced") {
  const Files moved{{"g", kOld}}, linked{{"f", kOld}, {"g", kOld}}, added{{"f", kOld}, {"g", ""}};
  const std::pair<Files, std::function<int(int, const char*, const char*)>> forms[] = {
      {moved, [](int, auto f, auto g) { return ::rename(f, g); }},
      {moved, [](int dir, auto, auto) { return ::renameat(dir, "f", dir, "g"); }},
      {moved, [](int dir, auto, auto) { return ::renameat2(dir, "f", dir, "g", 0); }},
      {linked, [](int, auto f, auto g) { return ::link(f, g); }},
      {linked, [](int dir, auto, auto) { return ::linkat(dir, "f", dir, "g", 0); }},
      {{}, [](int, auto f, auto) { return ::unlink(f); }},
      {{}, [](int dir, auto, auto) { return ::unlinkat(dir, "f", 0); }},
      {{}, [](int, auto f, auto) { return std::remove(f); }},
      {added, [](int, auto, auto g) { return ::mkdir(g, 0755); }},
      {added, [](int dir, auto, auto) { return ::mkdirat(dir, "g", 0755); }},
      {added, [](int, auto, auto g) { return ::close(::creat(g, 0644)); }}};
  for (const auto& form : forms) {
    Disk d;
    REQUIRE(form.second(d.dir_fd, d.path("f").c_str(), d.path("g").c_str()) == 0);
    for (const Rules rules : {Rules::kLinux, Rules::kPosix})
      CHECK(d.durable(rules) == Files{{"f", kOld}});
    REQUIRE(::fsync(d.dir_fd) == 0);
    for (const Rules rules : {Rules::kLinux, Rules::kPosix}) CHECK(d.durable(rules) == form.first);
  }
}

TEST_CASE_FIXTURE(Disk, "a-rename-can-be-durable-without-the-data") {
  put(open("new", O_CREAT), 0, "new");
  REQUIRE(::rename(path("new").c_str(), path("f").c_str()) == 0);
  REQUIRE(::fsync(dir_fd) == 0);
  CHECK(durable() == Files{{"f", ""}});
}

TEST_CASE_FIXTURE(Disk, "writes-to-a-durably-removed-file-are-not-pending") {
  put(fd, 0, "new");
  REQUIRE(::unlink(path("f").c_str()) == 0);
  CHECK(durable() == Files{{"f", kOld}});
  REQUIRE(::fsync(dir_fd) == 0);
  const Trace trace = recorder->trace();
  CHECK(Replay(trace, Rules::kLinux).pending(trace.events.size()).empty());
}

TEST_CASE_FIXTURE(Disk, "only-linux-keeps-names-in-order") {
  REQUIRE(::mkdir(path("d").c_str(), 0755) == 0);
  REQUIRE(::unlink(path("f").c_str()) == 0);
  CHECK(without(0) == Files{{"f", kOld}});
  CHECK(without(0, Rules::kPosix) == Files{});
}

TEST_CASE_FIXTURE(Disk, "only-linux-syncs-the-name-with-a-new-file") {
  REQUIRE(::mkdir(path("d").c_str(), 0755) == 0);
  const int file = open("d/g", O_CREAT);
  put(file, 0, "new");
  REQUIRE(::fdatasync(file) == 0);
  CHECK(durable() == Files{{"d", ""}, {"d/g", "new"}, {"f", kOld}});
  CHECK(durable(Rules::kPosix) == Files{{"f", kOld}});
}

TEST_CASE_FIXTURE(Disk, "fsync-covers-a-rename-but-fdatasync-does-not") {
  REQUIRE(::rename(path("f").c_str(), path("g").c_str()) == 0);
  REQUIRE(::fdatasync(fd) == 0);
  CHECK(durable().contains("f"));
  REQUIRE(::fsync(fd) == 0);
  CHECK(durable().contains("g"));
}

TEST_CASE_FIXTURE(Disk, "a-temporary-file-keeps-its-syncs-when-it-gets-a-name") {
  const int file = open(".", O_TMPFILE);
  put(file, 0, "new");
  REQUIRE(::fsync(file) == 0);
  const std::string link = "/proc/self/fd/" + std::to_string(file);
  REQUIRE(::linkat(AT_FDCWD, link.c_str(), dir_fd, "g", AT_SYMLINK_FOLLOW) == 0);
  REQUIRE(::fsync(dir_fd) == 0);
  CHECK(durable()["g"] == "new");
}

TEST_CASE("the-next-process-must-sync-what-a-kill-left-and-rewrite-what-a-failed-sync-left") {
  for (const bool sync_failed : {false, true}) {
    Disk d;
    d.put(d.fd, 5, "new");
    REQUIRE(::fsync(d.fd) == 0);
    Trace trace = d.recorder->trace();
    trace.events.back().kind = sync_failed ? Event::kFailedSync : Event::kMark;
    d.recorder.emplace(d.dir = d.top + "/next", trace);
    CHECK(d.all(Fate::kKept)["f"] == patched(5, "new"));
    CHECK(d.durable()["f"] == kOld);
    REQUIRE(::fsync(d.open("f", 0)) == 0);
    CHECK(d.durable()["f"] == (sync_failed ? kOld : patched(5, "new")));
    d.put(d.open("f", O_DSYNC), 5, "new");
    CHECK(d.durable()["f"] == patched(5, "new"));
  }
}

TEST_CASE("faults-hit-each-form-of-write") {
  for (const auto& form : kWrites) {
    CAPTURE(form.first);
    Disk d;
    {
      const interpose::Fault fault(d.dir, interpose::Kind::kWrite, 1, ENOSPC, false);
      CHECK((form.second(at_5(d.fd)) == -1 && errno == ENOSPC));
    }
    CHECK(d.all(Fate::kKept)["f"] == kOld);
    const interpose::Fault fault(d.dir, interpose::Kind::kSync, 1, EIO, false);
    CHECK(form.second(at_5(d.fd)) == 3);
    CHECK((form.second(at_5(d.open("f", O_DSYNC))) == -1 && errno == EIO));
    CHECK(d.durable()["f"] == kOld);
  }
}

TEST_CASE_FIXTURE(Disk, "a-symbolic-link-is-reported-as-unsupported") {
  REQUIRE(::symlink("f", path("g").c_str()) == 0);
  CHECK_THROWS_WITH(recorder->trace(), doctest::Contains("symbolic link"));
}

}  // namespace
}  // namespace kvstore::check::disk
