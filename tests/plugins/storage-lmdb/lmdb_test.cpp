// Goal: the parts of examples/storage-lmdb that kvstore-plugin-check cannot see are correct: the
// trie at its chunk boundaries, the records that deletes leave, a full map, truncated files.
// Method: random changes are compared with a std::map; files are damaged while they are closed.
#include <filesystem>
#include <map>
#include <random>

#include <doctest/doctest.h>

#include "support/temp_dir.hpp"
#include "trie.hpp"

namespace lmdb {
namespace {

namespace fs = std::filesystem;
using Model = std::map<std::string, std::string>;
using Pairs = std::vector<Model::value_type>;

constexpr uint64_t kMapBytes = 64u << 20;
constexpr uint32_t kTables[] = {0, 1, KVS_STATE_TABLES - 1};

// Keys share whole chunks, and end at or near a chunk boundary.
std::string random_key(std::mt19937& random) {
  const auto byte = [&] { return "\0+\xFF"[random() % 3]; };
  std::string key;
  for (auto chunks = random() % 4; chunks > 0; --chunks) key.append(trie::kChunkBytes, byte());
  if (!key.empty() && random() % 3 == 0) key.pop_back();
  for (auto bytes = random() % 3; bytes > 0; --bytes) key += byte();
  return key;
}

Pairs scan(const Transaction& txn, uint32_t table, std::optional<std::string_view> bound,
           bool reverse) {
  Pairs pairs;
  for (trie::Iterator it(txn, table, bound, reverse); it.valid(); it.advance()) {
    pairs.emplace_back(it.key(), it.value());
  }
  return pairs;
}

void change_randomly(Transaction& txn, uint32_t table, Model& model, std::mt19937& random) {
  const std::string key = random_key(random);
  const auto choice = random() % 20;
  if (choice < 13) {
    trie::put(txn, table, key, model[key] = std::to_string(random()));
  } else if (choice < 19) {
    trie::erase(txn, table, key);
    model.erase(key);
  } else {
    const std::string end = random_key(random);
    trie::erase_range(txn, table, key, end);
    std::erase_if(model,
                  [&](const auto& p) { return p.first >= key && (end.empty() || p.first < end); });
  }
}

void compare(const Transaction& txn, uint32_t table, const Model& model, const std::string& key) {
  const auto at = model.lower_bound(key);
  REQUIRE((scan(txn, table, key, false) == Pairs(at, model.end())));
  REQUIRE((scan(txn, table, key, true) == Pairs(std::reverse_iterator(at), model.rend())));
  REQUIRE((scan(txn, table, std::nullopt, true) == Pairs(model.rbegin(), model.rend())));
  const auto found = trie::find(txn, table, key);
  REQUIRE((model.contains(key) ? found == at->second : !found));
}

kvs_status open_status(const std::string& dir) {
  return sdk::guard(nullptr, [&] { Database(dir, false, kMapBytes); });
}

TEST_CASE("the trie matches a map, and deletes leave no records") {
  const kvstore::test::TempDir dir;
  Database db(dir.path(), true, kMapBytes);
  std::mt19937 random(1);
  std::map<uint32_t, Model> models;
  for (int round = 0; round < 10; ++round) {
    db.try_write([&](Transaction& txn) {
      for (int i = 0; i < 300; ++i) {
        const uint32_t table = kTables[random() % std::size(kTables)];
        change_randomly(txn, table, models[table], random);
        compare(txn, table, models[table], random_key(random));
      }
    });
    for (const auto& [table, model] : models) compare(db.read(), table, model, random_key(random));
  }
  db.write([&](Transaction& txn) {
    trie::put(txn, 0, std::string(KVS_STATE_KEY_BYTES_MAX, 'k'), "longest");
    for (const uint32_t table : kTables) trie::erase_range(txn, table, "", "");
  });
  const Transaction txn = db.read();
  CHECK_FALSE(Cursor(txn).last());
}

TEST_CASE("a full map is NO_SPACE, and a larger one continues") {
  const kvstore::test::TempDir dir;
  const auto put = [](Transaction& txn) { txn.put("key", std::string(2u << 20, 'v')); };
  kvs_error error = sdk::make_error();
  CHECK(sdk::guard(&error, [&] { Database(dir.path(), true, 1u << 20).write(put); }) ==
        KVS_E_NO_SPACE);
  CHECK(std::string_view(error.message).ends_with("increase map_bytes"));
  CHECK_NOTHROW(Database(dir.path(), false, kMapBytes).write(put));
}

TEST_CASE("a file that lacks only free pages at its end is valid") {
  const kvstore::test::TempDir dir;
  // LMDB counts the pages of the large value, but does not write them.
  for (size_t bytes = 100'000; bytes < 4'000'000; bytes *= 2) {
    Database(dir.path(), bytes == 100'000, kMapBytes).write([&](Transaction& txn) {
      txn.put("small", "v");
      txn.put("large", std::string(bytes, 'v'));
      txn.erase("large");
    });
  }
  REQUIRE(fs::file_size(dir.path() + "/data.mdb") < 1'000'000);
  CHECK(open_status(dir.path()) == KVS_OK);
}

TEST_CASE("truncated and missing files are refused and not created again") {
  const kvstore::test::TempDir dir;
  const fs::path data = fs::path(dir.path()) / "data.mdb";
  Database(dir.path(), true, kMapBytes).write([](Transaction& txn) {
    txn.put("key", std::string(100'000, 'v'));
  });
  REQUIRE(open_status(dir.path()) == KVS_OK);
  for (const uintmax_t bytes : {fs::file_size(data) - 1, uintmax_t{8192}, uintmax_t{0}}) {
    fs::resize_file(data, bytes);
    CHECK(open_status(dir.path()) == KVS_E_CORRUPT);
    CHECK(fs::file_size(data) == bytes);
  }
  fs::remove(data);
  CHECK(open_status(dir.path()) == KVS_E_NOT_FOUND);
  CHECK_FALSE(fs::exists(data));
}

}  // namespace
}  // namespace lmdb
