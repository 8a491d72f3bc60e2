// Goal: many deletions of small pairs do not slow down reads, although their bytes alone would not
// be worth a compaction.
// Method: a database of the plugin, filled, emptied and left alone.
#include <chrono>
#include <cstdint>
#include <string>
#include <thread>

#include <doctest/doctest.h>

#include "database.hpp"
#include "support/quiet_host.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::storage_leveldb::reclaimer_test {
namespace {

constexpr uint64_t kPairs = Reclaimer::kDeletionsMax + 1000;
constexpr uint64_t kPairsPerBatch = 1000;

std::string key_of(uint64_t i) {
  return "\1queue/" + std::to_string(1'000'000 + i);
}

template <typename Add>
void write_all(Database& db, const Add& add) {
  for (uint64_t i = 0; i < kPairs; i += kPairsPerBatch) {
    WriteBatch batch;
    for (uint64_t k = i; k < i + kPairsPerBatch; ++k) add(&batch, key_of(k));
    db.write(&batch, false);
  }
}

// Bytes in tables and in memory.
uint64_t held_bytes(Database& db) {
  const leveldb::Range all("", "\xff");
  uint64_t tables = 0;
  db.raw().GetApproximateSizes(&all, 1, &tables);
  return tables + db.property("leveldb.approximate-memory-usage");
}

}  // namespace

TEST_CASE("many small deletions are dropped") {
  // With a small buffer, pairs and deletions end up in separate tables. With a large one they share
  // a table.
  for (const uint64_t buffer : {256u << 10, 32u << 20}) {
    CAPTURE(buffer);
    const test::TempDir dir("leveldb");
    Options options = parse_options(kvs_slice{}, Role::kState);
    options.write_buffer_bytes = buffer;
    Database db(test::quiet_host(), dir.path() + "/db", options, true);
    WriteBatch others;  // pairs that stay, on both sides and inside
    for (const std::string& key : {std::string("\1a"), key_of(kPairs / 2) + "x", std::string("\2")})
      others.put(key, "stays");
    db.write(&others, false);
    write_all(db, [](WriteBatch* batch, const std::string& key) { batch->put(key, "job"); });
    write_all(db, [](WriteBatch* batch, const std::string& key) { batch->remove(key); });
    REQUIRE(held_bytes(db) > kPairs * 10);
    for (int i = 0; i < 600 && held_bytes(db) > kPairs; ++i)
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    CHECK(held_bytes(db) <= kPairs);
    uint64_t left = 0;
    auto it = db.iterate(nullptr);
    for (it->SeekToFirst(); it->Valid(); it->Next(), ++left) CHECK(it->value() == "stays");
    CHECK(left == 3);
  }
}

}  // namespace kvstore::storage_leveldb::reclaimer_test
