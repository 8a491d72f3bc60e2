// Goal: a plugin behind the encrypting proxies sees no plaintext, and a change of its data is
// CORRUPT on every read path.  tests/conformance/sealed checks the rest of the contract.
// Method: fake plugins whose stored data the test changes.
#include <doctest/doctest.h>

#include "plugin/log_store.hpp"
#include "plugin/sealed.hpp"
#include "plugin/slice.hpp"
#include "plugin/state_store.hpp"
#include "support/quiet_host.hpp"
#include "unit/plugin/fake_log.hpp"
#include "unit/plugin/fake_state.hpp"

namespace kvstore::proxy_test {
namespace {

struct Stores {
  Stores() {
    test::g_fake_log = &fake_log;
    test::g_fake_state = &fake_state;
    keyring.add(seal::Key::random());
    const plugin::StorageOptions options{"/nowhere", "", true, &keyring};
    log = plugin::LogStore::open(&log_table, test::quiet_host(), options, {true, "fake"}).value();
    state =
        plugin::StateStore::open(&state_table, test::quiet_host(), options, {true, "fake"}).value();
  }

  Status put(uint32_t table, Bytes key, Bytes value) {
    const kv::WriteOp op{kv::WriteOp::Kind::kPut, table, std::string(key), std::string(value)};
    return state.write({&op, 1}, {1, 1, ""});
  }
  Status append(uint64_t index, Bytes data) {
    const kvs_entry entry{{1, index}, 7, 0xC4C, plugin::to_slice(data)};
    return log.write(0, {}, 0, {&entry, 1});
  }
  Code read_log() {
    return log.read(1, 9, 999, [](const kvs_entry&) { return Status(); }).code();
  }
  Code scan(bool keys_only) {
    kv::ScanOptions options;
    options.keys_only = keys_only;
    return state.open_view().value()->scan(options, [](Bytes, Bytes) { return true; }).code();
  }

  seal::Keyring keyring;
  test::FakeLog fake_log;
  test::FakeState fake_state;
  const kvs_log_api log_table = test::fake_log_table();
  const kvs_state_api state_table = test::fake_state_table();
  plugin::LogStore log;
  plugin::StateStore state;
};

}  // namespace

TEST_CASE_FIXTURE(Stores, "a changed or moved value is corrupt for every kind of read") {
  REQUIRE(put(0, "a", "plaintext").ok());
  REQUIRE(put(0, "b", "plaintext").ok());
  REQUIRE(put(1, "a", "plaintext").ok());
  std::string& value = fake_state.now.pairs[{0, "a"}];
  CHECK(value.find("plaintext") == value.npos);
  Code expected = Code::kCorrupt;
  SUBCASE("unchanged") {
    expected = Code::kOk;
  }
  SUBCASE("flipped") {
    value[20] ^= 1;
  }
  SUBCASE("of another key") {
    value = fake_state.now.pairs[{0, "b"}];
  }
  SUBCASE("of another table") {
    value = fake_state.now.pairs[{1, "a"}];
  }
  SUBCASE("not encrypted") {
    value = "plaintext";
  }
  SUBCASE("empty") {
    value.clear();
  }
  const auto check = [&](Bytes got) { CHECK((expected == Code::kOk && got == "plaintext")); };
  const Bytes key = "a";
  CHECK(state.get_many(0, {&key, 1}, [&](size_t, bool, Bytes got) { check(got); }).code() ==
        expected);
  CHECK(state.open_view().value()->get(0, key, check).code() == expected);
  CHECK(scan(/*keys_only=*/false) == expected);
  CHECK(scan(/*keys_only=*/true) == Code::kOk);
}

TEST_CASE_FIXTURE(Stores, "an iterator does not continue after a damaged value") {
  for (const char* key : {"a", "b", "c", "d"}) REQUIRE(put(0, key, "v").ok());
  fake_state.now.pairs[{0, "a"}].back() ^= 1;
  const auto view = state.open_view().value();
  const auto cursor = view->cursor({}).value();
  CHECK(cursor->next().status().code() == Code::kCorrupt);
  CHECK(cursor->next().status().code() == Code::kCorrupt);
}

TEST_CASE_FIXTURE(Stores, "a log entry is bound to its term, index and kind") {
  REQUIRE(append(1, "plaintext").ok());
  REQUIRE(append(2, "plaintext").ok());
  auto& first = fake_log.entries[0];
  auto& second = fake_log.entries[1];
  CHECK(first.data.find("plaintext") == first.data.npos);
  CHECK(first.entry.crc32c == 0);
  CHECK(read_log() == Code::kOk);
  SUBCASE("index") {
    std::swap(first.data, second.data);
  }
  SUBCASE("term") {
    ++second.entry.id.term;
  }
  SUBCASE("kind") {
    ++first.entry.kind;
  }
  SUBCASE("empty") {
    first.data.clear();
  }
  CHECK(read_log() == Code::kCorrupt);
}

TEST_CASE_FIXTURE(Stores, "no plugin gets more than the largest value or entry") {
  const plugin::StorageOptions options{"/nowhere", "", true, &keyring};
  state.close();
  log.close();
  state = plugin::StateStore::open(&state_table, test::quiet_host(), options, {}).value();
  log = plugin::LogStore::open(&log_table, test::quiet_host(), options, {}).value();
  const std::string text(KVS_LOG_ENTRY_BYTES_MAX - plugin::kSealedEntryOverheadBytes + 1, 'x');
  CHECK(append(1, text).code() == Code::kInvalid);
  const size_t largest = KVS_STATE_VALUE_BYTES_MAX - seal::kValueOverheadBytes;
  CHECK(put(0, "a", Bytes(text).substr(0, largest + 1)).code() == Code::kInvalid);
  CHECK(put(0, "a", Bytes(text).substr(0, largest)).ok());
  CHECK(fake_state.now.pairs[{0, "a"}].size() == KVS_STATE_VALUE_BYTES_MAX);
}

}  // namespace kvstore::proxy_test
