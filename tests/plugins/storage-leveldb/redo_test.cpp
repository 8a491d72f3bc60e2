// Goal: an upgrade completes a large write that a crash of the earlier version interrupted.
// Method: a database with a handmade redo record.
#include <string>

#include <doctest/doctest.h>

#include "state_batch.hpp"
#include "state_format.hpp"
#include "support/quiet_host.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::storage_leveldb::redo_test {

TEST_CASE("a redo record is applied in order") {
  const auto field = [](const std::string& text) {
    return std::string(7, '\0') + static_cast<char>(text.size()) + text;
  };
  const auto op = [&](char kind, const std::string& key, const std::string& value) {
    return std::string{kind, '\1'} + field(key) + field(value);
  };
  const test::TempDir dir("leveldb");
  Database db(test::quiet_host(), dir.path() + "/db", parse_options({}, Role::kState), true);
  const std::string record = encode_applied({1, 2}) + field("") + op(KVS_KV_PUT, "k", "goes") +
                             op(KVS_KV_DELETE_RANGE, "a", "z") + op(KVS_KV_PUT, "m", "stays");
  WriteBatch batch;
  batch.put(to_leveldb(kRedoKey), record);
  db.write(&batch, false);
  finish_interrupted_write(db);
  std::string value;
  CHECK_FALSE(db.get("\1k", nullptr, &value));
  CHECK(db.get("\1m", nullptr, &value));
  CHECK_FALSE(db.get(kRedoKey, nullptr, &value));
}

}  // namespace kvstore::storage_leveldb::redo_test
