// Goal: the wrapper of the engine delivers each outcome once, and closes every handle.
// Method: calls to the fake engine of kvstore-plugin-check, with scripted failures.
#include <future>
#include <string>
#include <vector>

#include <kvstore/sdk/engine.hpp>

#include <doctest/doctest.h>

#include "api/engine/fake_engine.hpp"

namespace kvstore::sdk::engine_test {
namespace {

struct Fixture {
  Fixture() {
    call.struct_size = sizeof call;
    fake.set_readers_ready(true);
    for (const char* key : {"a", "b", "c", "d"}) fake.put(key, "value");
  }
  ~Fixture() {
    CHECK(fake.open_readers() == 0);
    CHECK(fake.violations().empty());
  }

  Reader open() const {
    return engine.read(call, read_options(KVS_READ_STALE), [](const kvs_result&, Reader) {});
  }

  check::FakeEngine fake;
  const Engine engine{fake.table()};
  kvs_call call{};
};

}  // namespace

TEST_CASE_FIXTURE(Fixture, "a refused call throws, and frees its callback without running it") {
  check::Scripted refusal;
  refusal.at_once = KVS_E_BUSY;
  refusal.message = "too many";
  fake.script(refusal);
  const auto calls = std::make_shared<int>(0);
  const kvs_op put = key_op(KVS_OP_PUT, "k");
  CHECK_THROWS_WITH_AS(
      engine.txn(call, make_txn({}, {&put, 1}), [calls](const kvs_result&) { ++*calls; }),
      "too many", EngineError);
  CHECK(*calls == 0);
  CHECK(calls.use_count() == 1);
}

TEST_CASE_FIXTURE(Fixture, "a failed result has its code, and says if it may have committed") {
  check::Scripted failure;
  failure.status = KVS_E_TIMEOUT;
  failure.committed = KVS_COMMITTED_UNKNOWN;
  failure.json = R"({"code":"slow","retry_after_ms":1500})";
  fake.script(failure);
  const auto outcome = std::make_shared<std::promise<EngineError>>();
  const kvs_op put = key_op(KVS_OP_PUT, "k");
  engine.txn(call, make_txn({}, {&put, 1}),
             [outcome](const kvs_result& result) { outcome->set_value(EngineError(result)); });
  const EngineError error = outcome->get_future().get();
  CHECK(error.status == KVS_E_TIMEOUT);
  CHECK(error.code == "slow");
  CHECK(error.retry_after_ms == 1500);
  CHECK(error.may_have_committed);
}

TEST_CASE_FIXTURE(Fixture,
                  "a scan visits each key once, whether its limit or its sink ends a step") {
  const Reader reader = open();
  for (const bool reverse : {false, true}) {
    for (const bool continues : {false, true}) {
      KeyRange rest{"", std::nullopt, reverse};
      std::string keys;
      const auto take = [&](const kvs_item& item) { return keys += view(item.key), continues; };
      while (reader.scan(&rest, /*keys_only=*/true, /*limit=*/3, 1 << 20, take)) continue;
      CHECK(keys == (reverse ? "dcba" : "abcd"));
    }
  }
}

TEST_CASE_FIXTURE(Fixture, "a reader throws the exception of its sink, and the engine's errors") {
  const Reader reader = open();
  const auto fail = [](const kvs_item&) -> bool { throw std::logic_error("from the sink"); };
  CHECK_THROWS_AS(reader.get("a", fail), std::logic_error);
  CHECK_THROWS_AS(reader.scan(KeyRange().to_abi(), 0, 0, 1 << 20, fail), std::logic_error);
  CHECK_FALSE(reader.get("missing", fail));
  fake.refuse_read(KVS_E_CANCELLED);
  CHECK_THROWS_AS(reader.get("a", fail), EngineError);
  CHECK(reader.value("a") == "value");
}

TEST_CASE("the end of a prefix") {
  CHECK(end_of_prefix("ab") == "ac");
  CHECK(end_of_prefix("a\x7f") == "a\x80");
  CHECK(end_of_prefix("a\xff\xff") == "b");
  CHECK(end_of_prefix("\xff").empty());
  CHECK(end_of_prefix("").empty());
}

}  // namespace kvstore::sdk::engine_test
