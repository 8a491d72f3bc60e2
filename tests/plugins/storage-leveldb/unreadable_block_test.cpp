// Goal: a block that cannot be read never uncovers the older versions of its pairs.  LevelDB's
// iterators skip such a block and stay valid.
// Method: write everything twice, into two tables, and damage the middle of the newer one.
#include <filesystem>
#include <fstream>
#include <set>
#include <string>

#include <doctest/doctest.h>

#include "layers.hpp"
#include "log.hpp"
#include "support/quiet_host.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::storage_leveldb::unreadable_block_test {
namespace {

constexpr uint64_t kCount = 200;

std::string value_of(uint64_t version) {
  std::string value(1000, static_cast<char>('0' + version));
  return value;
}

void damage_newer_table(const std::string& dir) {
  std::set<std::filesystem::path> tables;
  for (const auto& file : std::filesystem::recursive_directory_iterator(dir)) {
    if (file.path().extension() == ".ldb") tables.insert(file.path());
  }
  REQUIRE(tables.size() >= 2);
  std::fstream table(*tables.rbegin(), std::ios::in | std::ios::out | std::ios::binary);
  table.seekp(static_cast<std::streamoff>(std::filesystem::file_size(*tables.rbegin()) / 2));
  table << "damage";
}

}  // namespace

TEST_CASE("an unreadable block does not uncover the log entries that it replaced") {
  const test::TempDir dir("leveldb");
  sdk::FailureLatch latch;
  const auto options = [&](bool create) {
    return sdk::StorageOptions{test::quiet_host(), dir.path(), create, {}, latch};
  };
  for (const uint64_t term : {1U, 2U}) {
    const std::string data = value_of(term);
    std::vector<kvs_entry> entries;
    for (uint64_t index = 1; index <= kCount; ++index) {
      entries.push_back({{term, index}, 0, 0, sdk::slice(data)});
    }
    Log(options(term == 1))
        .write({sizeof(kvs_log_write), KVS_LOG_TRUNCATE, {}, 1, entries.data(), entries.size()});
  }
  { const Log writes_the_table(options(false)); }
  damage_newer_table(dir.path());

  Log log(options(false));
  uint64_t errors = 0;
  for (uint64_t index = 1; index <= kCount; ++index) {
    const auto check_term = [](void*, const kvs_entry* entry) noexcept -> kvs_status {
      CHECK(entry->id.term == 2);
      return KVS_OK;
    };
    sdk::EntrySink one(1, UINT64_MAX, check_term, nullptr);
    try {
      CHECK(log.read(index, one) == KVS_OK);
    } catch (const sdk::Error&) {
      ++errors;
    }
  }
  CHECK(errors > 0);
}

TEST_CASE("an unreadable block fails a scan of the state before it shows an older pair") {
  const test::TempDir dir("leveldb");
  const auto open = [&](bool create) {
    return std::make_shared<Database>(test::quiet_host(), dir.path() + "/db",
                                      parse_options({}, Role::kState), create);
  };
  for (const uint64_t version : {1U, 2U}) {
    WriteBatch batch;
    for (uint64_t i = 0; i < kCount; ++i) batch.put("\1" + std::to_string(i), value_of(version));
    open(version == 1)->write(&batch, true);
  }
  open(false);  // writes the table
  damage_newer_table(dir.path());

  Layers layers;
  layers.active = std::make_shared<ChangeBuffer>();
  layers.previous = std::make_shared<ChangeBuffer>();
  layers.db = open(false);
  layers.snapshot = std::make_shared<Snapshot>(layers.db->raw());
  MergingIterator it(layers, {.table = 1, .lower = "", .upper = std::nullopt});
  for (; it.valid(); it.next()) {
    if (it.value().front() != '2') CHECK_THROWS_AS(it.check_status(), sdk::Error);
  }
  CHECK_THROWS_AS(it.check_status(), sdk::Error);
}

}  // namespace kvstore::storage_leveldb::unreadable_block_test
