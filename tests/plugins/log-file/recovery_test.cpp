// Goal: after a crash, an interrupted write is discarded, and damage is never mistaken for one.
// Method: copy the directory of an open log to simulate a kill, then damage the copy and open it.
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <string>
#include <thread>

#include <doctest/doctest.h>

#include "log.hpp"
#include "support/quiet_host.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::log_file::recovery_test {
namespace {

namespace fs = std::filesystem;

constexpr size_t kEntryBytes = 3000;

struct Fixture {
  const test::TempDir temp{"log-file"};
  const std::string dir = temp.path() + "/log";
  std::unique_ptr<Log> log = open(dir, KVS_STORAGE_CREATE);

  static std::unique_ptr<Log> open(const std::string& path, uint32_t flags = 0) {
    static sdk::FailureLatch latch;
    return std::make_unique<Log>(sdk::StorageOptions{
        test::quiet_host(), path, flags != 0, sdk::slice(R"({"segment_bytes": 65536})"), latch});
  }

  static void append(Log& to, size_t bytes = kEntryBytes) {
    const std::string data(bytes, 'x');
    const kvs_entry entry{{1, to.state().last.index + 1}, 0, 0, sdk::slice(data)};
    kvs_log_write w{};
    w.struct_size = sizeof w;
    w.flags = KVS_LOG_SYNC;
    w.entries = &entry;
    w.entry_count = 1;
    to.write(w);
  }

  // The host does this soon after entries were committed.
  static void write_commit(Log& to) {
    kvs_log_write w{};
    w.struct_size = sizeof w;
    w.flags = KVS_LOG_SET_HARD_STATE;
    w.hard = {1, 1, to.state().last.index};
    to.write(w);
  }

  static std::string segment(const std::string& path, uint32_t number) {
    return path + "/file-log/" + Segment::name(number);
  }

  // A copy of the log as kill -9 would leave it now, with bytes of segment 1 changed.
  std::string killed(uint64_t at, const std::string& bytes) const {
    const std::string copy = temp.path() + "/killed";
    fs::remove_all(copy);
    fs::copy(dir, copy, fs::copy_options::recursive);
    std::fstream file(segment(copy, 1), std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(at));
    file.write(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    return copy;
  }
};

// Each entry has its own frame.
constexpr uint64_t begin_of_frame(uint64_t index) {
  constexpr uint64_t kBytes = sizeof(FrameHeader) + sizeof(RecordHeader) + kEntryBytes;
  return kBlockBytes + (index - 1) * round_up(kBytes, kFrameUnit);
}

kvs_status status_of_open(const std::string& path) {
  return sdk::guard(nullptr, [&] { Fixture::open(path); });
}

}  // namespace

TEST_CASE("an interrupted write is discarded, and writing continues in its place") {
  Fixture f;
  for (int i = 0; i < 5; ++i) Fixture::append(*f.log);
  const uint64_t begin = begin_of_frame(5);
  const uint64_t sector = round_up(begin + 1, 512);
  // Zero the frame's first sector, a middle one and the last one in turn.
  const std::string zeros(512, '\0');
  const uint64_t end = begin_of_frame(6);
  for (const auto& [at, bytes] : {std::pair{begin, sector - begin},
                                  {sector + 512, uint64_t{512}},
                                  {round_down(end - 64, 512), end - round_down(end - 64, 512)}}) {
    CAPTURE(at);
    const std::string path = f.killed(at, zeros.substr(0, bytes));
    {
      const auto log = Fixture::open(path);
      CHECK(log->state().last.index == 4);
      Fixture::append(*log, 10);
      Fixture::append(*log, 10);
    }
    CHECK(Fixture::open(path)->state().last.index == 6);
  }
}

TEST_CASE("damage after a crash is not mistaken for an interrupted write") {
  Fixture f;
  for (int i = 0; i < 5; ++i) Fixture::append(*f.log);
  CHECK(status_of_open(f.killed(begin_of_frame(5) + 1000, "damage")) == KVS_E_CORRUPT);
  CHECK(status_of_open(f.killed(begin_of_frame(5) + 4, "damage")) == KVS_E_CORRUPT);
  CHECK(status_of_open(f.killed(begin_of_frame(3) + 1000, "damage")) == KVS_E_CORRUPT);
  // Zeros in the middle: a valid frame follows them.
  const std::string zeros(begin_of_frame(2) - begin_of_frame(1), '\0');
  CHECK(status_of_open(f.killed(begin_of_frame(3), zeros)) == KVS_E_CORRUPT);
  CHECK(status_of_open(f.killed(8, "damage")) == KVS_E_CORRUPT);
  CHECK(status_of_open(f.killed(0, "")) == KVS_OK);
}

TEST_CASE("a record of another group is refused, not read as part of this log") {
  Fixture f;
  for (int i = 0; i < 5; ++i) Fixture::append(*f.log);
  // Rewrites a frame with valid checksums.
  const auto status_with_group = [&](uint64_t index, uint8_t group) {
    FrameHeader frame{};
    std::string records(sizeof(RecordHeader) + kEntryBytes, '\0');
    std::ifstream file(Fixture::segment(f.dir, 1), std::ios::binary);
    file.seekg(static_cast<std::streamoff>(begin_of_frame(index)));
    file.read(reinterpret_cast<char*>(&frame), sizeof frame);
    file.read(records.data(), static_cast<std::streamsize>(records.size()));
    records[offsetof(RecordHeader, group)] = static_cast<char>(group);
    frame.records_crc32c = crc32c(records.data(), records.size());
    frame.crc32c = crc32c(&frame, offsetof(FrameHeader, crc32c));
    const std::string head(reinterpret_cast<const char*>(&frame), sizeof frame);
    return status_of_open(f.killed(begin_of_frame(index), head + records));
  };
  for (const uint64_t index : {1u, 5u}) {
    CHECK(status_with_group(index, 0) == KVS_OK);
    CHECK(status_with_group(index, 1) == KVS_E_INCOMPATIBLE);
  }
}

TEST_CASE("zeros in place of acknowledged writes are damage") {
  Fixture f;
  for (int i = 0; i < 100; ++i) Fixture::append(*f.log, 10);
  Fixture::write_commit(*f.log);
  // Several writes share the last sector.
  constexpr uint64_t kFrameBytes = round_up(sizeof(FrameHeader) + sizeof(RecordHeader) + 10, 32);
  constexpr uint64_t kEnd = kBlockBytes + 100 * kFrameBytes;
  constexpr uint64_t kSector = round_down(kEnd - 1, 512);
  const std::string zeros(512, '\0');
  CHECK(status_of_open(f.killed(kSector, zeros)) == KVS_E_CORRUPT);
  const std::string cut = f.killed(0, "");
  fs::resize_file(Fixture::segment(cut, 1), round_down(kSector, kBlockBytes));
  CHECK(status_of_open(cut) == KVS_E_CORRUPT);
  // The log opens if the file with the synced position is empty or damaged.
  for (const char* text : {"", "damage"}) {
    const std::string copy = f.killed(0, "");
    std::ofstream(copy + "/file-log/" + SyncedMark::kName) << text;
    CHECK(Fixture::open(copy)->state().last.index == 100);
  }
  // The write after the synced position may be interrupted.
  Fixture::append(*f.log);
  CHECK(Fixture::open(f.killed(round_up(kEnd + 1, 512), zeros))->state().last.index == 100);
}

TEST_CASE("a lost end is damage also when every write is synced, as under load") {
  Fixture f;
  for (int i = 0; i < 5; ++i) Fixture::append(*f.log);
  const std::string zeros(begin_of_frame(6) - begin_of_frame(4), '\0');
  CHECK(status_of_open(f.killed(begin_of_frame(4), zeros)) == KVS_E_CORRUPT);
}

TEST_CASE("segments roll over and are deleted when their entries are compacted") {
  Fixture f;
  for (int i = 0; i < 100; ++i) Fixture::append(*f.log);
  REQUIRE(fs::exists(Fixture::segment(f.dir, 4)));
  for (uint32_t lost : {1u, 3u}) {
    const std::string path = f.killed(0, "");
    fs::remove(Fixture::segment(path, lost));
    // The host drops the unreadable entries if it has applied them.
    const auto damaged = Fixture::open(path);
    uint64_t term = 0;
    CHECK(damaged->state().last.index == 100);
    CHECK_THROWS_WITH(damaged->term(1, &term), doctest::Contains("missing or damaged"));
  }
  f.log->compact({1, 50});
  CHECK_FALSE(fs::exists(Fixture::segment(f.dir, 1)));
  f.log = nullptr;
  f.log = Fixture::open(f.dir);
  CHECK(f.log->state().base.index == 50);
  CHECK(f.log->state().last.index == 100);
  uint64_t term = 0;
  CHECK(f.log->term(51, &term) == KVS_OK);
  CHECK(term == 1);
}

TEST_CASE("a small write preallocates little") {
  Fixture f;
  Fixture::append(*f.log);
  const uint64_t size = fs::file_size(Fixture::segment(f.dir, 1));
  CHECK(size < (64 << 10));
  for (int i = 0; i < 8; ++i) Fixture::append(*f.log);
  CHECK(fs::file_size(Fixture::segment(f.dir, 1)) == size);
  for (int i = 0; i < 20; ++i) Fixture::append(*f.log);
  CHECK(fs::file_size(Fixture::segment(f.dir, 1)) == 65536);
}

TEST_CASE("a removed segment is freed in steps, unless it has another name") {
  const test::TempDir temp("log-file");
  sdk::FailureLatch latch;
  Log log({test::quiet_host(), temp.path(), true, sdk::slice("{}"), latch});
  for (int i = 0; i < 130; ++i) Fixture::append(log, 1 << 20);
  const sdk::Fd first = sdk::Fd::open(Fixture::segment(temp.path(), 1), O_RDONLY);
  const std::string copy = temp.path() + "/copy";
  fs::create_hard_link(Fixture::segment(temp.path(), 2), copy);
  const uint64_t size = fs::file_size(copy);
  REQUIRE_MESSAGE(sdk::free_bytes(temp.path()) >= (1 << 30), "this test needs 1 GiB of free space");
  log.compact(log.state().last);
  const auto is_freed = [&] { return ::lseek(first.get(), 0, SEEK_END) <= (4 << 20); };
  for (int i = 0; i < 6000 && !is_freed(); ++i)
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  CHECK(is_freed());
  CHECK(fs::file_size(copy) == size);  // the newer segment had its turn first
}

TEST_CASE("repeated starts use no additional space") {
  Fixture f;
  for (int i = 0; i < 30; ++i) {
    Fixture::append(*f.log, 10);
    f.log = nullptr;
    f.log = Fixture::open(f.dir);
  }
  CHECK(f.log->state().last.index == 30);
  CHECK_FALSE(fs::exists(Fixture::segment(f.dir, 2)));
}

}  // namespace kvstore::log_file::recovery_test
