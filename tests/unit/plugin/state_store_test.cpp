// Goal: the C++ wrapper of a state passes everything through both ways, and its proxy catches each
// contract violation by a plugin and each misuse by the host.
// Method: a state in memory that meets the contract, broken in one way per case; host bugs run in a
// child process that must abort.
#include "plugin/state_store.hpp"

#include <vector>

#include <doctest/doctest.h>

#include "plugin/slice.hpp"
#include "unit/plugin/aborts.hpp"
#include "unit/plugin/fake_host.hpp"
#include "unit/plugin/fake_state.hpp"

namespace kvstore::state_store_test {
using plugin::InstanceOptions;
using plugin::Restore;
using plugin::StateStore;
using test::aborts;
using test::FakeHost;
using test::FakeState;

namespace {

kv::WriteOp put(const std::string& key, const std::string& value, uint32_t table = 0) {
  return {kv::WriteOp::Kind::kPut, table, key, value};
}

Result<std::string> get(kv::View& view, uint32_t table, Bytes key) {
  std::string value;
  Status status = view.get(table, key, [&](Bytes bytes) { value = bytes; });
  if (!status.ok()) return status;
  return value;
}

struct Fixture {
  Fixture() { test::g_fake_state = &state; }
  ~Fixture() { test::g_fake_state = nullptr; }

  Result<StateStore> open(bool checked = true) {
    return StateStore::open(&table, host.raw(), {"/nowhere", "", true},
                            InstanceOptions{checked, "fake"});
  }
  bool caught(const Status& status, const char* what) {
    std::string bugs = host.take_bugs();
    INFO(status.to_string() << " / " << bugs);
    return status.code() == Code::kInternal && bugs.find(what) != std::string::npos;
  }

  kvs_state_api table = test::fake_state_table();
  FakeState state;
  FakeHost host;
};

// Three pairs at index 3.
void fill(StateStore& store) {
  static const std::string a = "a", b = "b", c = "c", one = "1", two = "22", three = "333";
  std::vector<kv::WriteOp> ops{put(a, one), put(b, two), put(c, three), put(a, three, 1)};
  REQUIRE(store.write(ops, {1, 3, "meta"}).ok());
}

std::string walk(kv::Cursor& cursor) {
  std::string all;
  while (cursor.next().value()) {
    all += std::string(cursor.key()) + '=' + std::string(cursor.value()) + ' ';
  }
  return all;
}

}  // namespace

TEST_CASE_FIXTURE(Fixture, "a scan reads only the pairs that it expects, and more on demand") {
  StateStore store = open().value();
  fill(store);
  std::vector<size_t> batches;
  state.on_next = [&](std::vector<kvs_pair>* pairs) { batches.push_back(pairs->size()); };
  std::string keys;
  const auto take = [&](Bytes key, Bytes) { return keys.append(key) != "abc"; };
  CHECK(
      store.open_view().value()->scan({.lower = "", .upper = "", .expected_pairs = 1}, take).ok());
  CHECK(keys == "abc");
  CHECK(batches == std::vector<size_t>{1, 2});
}

TEST_CASE_FIXTURE(Fixture, "state calls pass through, with and without the proxy") {
  for (bool checked : {false, true}) {
    CAPTURE(checked);
    state = FakeState();
    StateStore store = open(checked).value();
    fill(store);
    CHECK(store.sync().value().index == 3);
    {
      auto view = store.open_view().value();
      CHECK(store.write({}, {2, 4, ""}).ok());
      kv::AppliedMark mark = view->applied().value();
      CHECK(mark.index == 3);
      CHECK(mark.meta == "meta");
      CHECK(get(*view, 0, "b").value() == "22");
      CHECK(get(*view, 1, "b").status().code() == Code::kNotFound);

      auto it = view->cursor({.lower = "a", .upper = "c"}).value();
      CHECK(walk(*it) == "a=1 b=22 ");
      CHECK(it->seek("b").ok());
      CHECK(walk(*it) == "b=22 ");
      auto back =
          view->cursor({.lower = "", .upper = "", .reverse = true, .keys_only = true}).value();
      CHECK(walk(*back) == "c= b= a= ");
    }
    std::vector<Bytes> keys{"c", "x"};
    std::string found;
    CHECK(store
              .get_many(0, keys,
                        [&](size_t i, bool hit, Bytes value) {
                          found += std::to_string(i) + (hit ? "+" : "-") + std::string(value) + ' ';
                        })
              .ok());
    CHECK(found == "0+333 1- ");
    CHECK(state.live == 0);
    CHECK(store.stats().value() == "{}");
    store.close();
    CHECK(!state.open);
  }
  CHECK(host.take_bugs() == "");
}

TEST_CASE_FIXTURE(Fixture, "a restore is committed or, when dropped, aborted") {
  for (bool checked : {false, true}) {
    StateStore store = open(checked).value();
    std::vector<kvs_pair> pairs{{plugin::to_slice("k"), plugin::to_slice("v")}};
    {
      Restore dropped = store.restore().value();
      CHECK(dropped.put(0, pairs).ok());
    }
    CHECK(state.live == 0);
    Restore restore = store.restore().value();
    CHECK(restore.put(0, pairs).ok());
    CHECK(restore.commit({4, 44, "m"}).ok());
    restore.abort();
    CHECK(state.live == 0);
    auto view = store.open_view().value();
    CHECK(view->applied().value().index == 44);
    CHECK(get(*view, 0, "k").value() == "v");
  }
}

TEST_CASE_FIXTURE(Fixture, "a scan ends when its sink returns false") {
  for (bool checked : {false, true}) {
    StateStore store = open(checked).value();
    fill(store);
    std::string keys;
    CHECK(store.open_view()
              .value()
              ->scan({},
                     [&](Bytes key, Bytes) {
                       keys += key;
                       return key != "b";
                     })
              .ok());
    CHECK(keys == "ab");
    CHECK(state.live == 0);
  }
}

TEST_CASE_FIXTURE(Fixture, "handles are checked even without the proxy") {
  StateStore store = open(/*checked=*/false).value();
  CHECK(aborts([&] {
    auto view = store.open_view().value();
    auto cursor = view->cursor({}).value();
    view.reset();
  }));
  state.null_handles = true;
  CHECK(caught(store.open_view().status(), "without a handle"));
}

TEST_CASE_FIXTURE(Fixture, "contract violations by the store become kInternal and are reported") {
  StateStore store = open().value();
  fill(store);

  SUBCASE("sync") {
    state.sync_offset = -1;
    CHECK(caught(store.sync().status(), "left (1, 3) unsynced"));
    state.sync_offset = 1;
    CHECK(caught(store.sync().status(), "newest is (1, 3)"));
  }
  SUBCASE("writes") {
    state.write_status = KVS_E_INVALID;
    CHECK(caught(store.write({}, {1, 4, ""}), "refused a valid request"));
    state.write_status = KVS_E_IO;
    CHECK(store.write({}, {1, 4, ""}).code() == Code::kIo);
    state.write_status = KVS_OK;
    CHECK(caught(store.write({}, {1, 4, ""}), "must latch"));
  }
  SUBCASE("views") {
    state.view_offset = -1;
    CHECK(caught(store.open_view().status(), "shows (1, 2)"));
    state.view_offset = 1;
    CHECK(caught(store.open_view().status(), "shows (1, 4)"));
    CHECK(state.live == 0);
    state.view_offset = 0;
    state.view_drift = 1;
    auto view = store.open_view().value();
    CHECK(caught(view->applied().status(), "mark of an open view changed"));
    state.value_calls = 0;
    CHECK(caught(get(*view, 0, "a").status(), "status does not match"));
    state.value_calls = 2;
    CHECK(caught(get(*view, 0, "a").status(), "more than one piece"));
    state.null_handles = true;
    CHECK(caught(store.open_view().status(), "without a handle"));
  }
  SUBCASE("get_many") {
    std::vector<Bytes> keys{"a", "b"};
    auto sink = [](size_t, bool, Bytes) {};
    state.skip_found = 0;
    CHECK(caught(store.get_many(0, keys, sink), "answered key 1 where 0 was expected"));
    state.skip_found = 1;
    CHECK(caught(store.get_many(0, keys, sink), "answered 1 of 2"));
  }
}

TEST_CASE_FIXTURE(Fixture, "contract violations by an iterator become kInternal and are reported") {
  StateStore store = open().value();
  fill(store);
  auto view = store.open_view().value();
  auto next = [](auto& cursor) { return cursor->next().status(); };

  auto it = view->cursor({.lower = "a", .upper = "c"}).value();
  SUBCASE("order") {
    state.on_next = [](auto* p) { std::swap((*p)[0], (*p)[1]); };
    CHECK(caught(next(it), "out of order"));
  }
  SUBCASE("the same key again in the next call") {
    REQUIRE(next(it).ok());
    REQUIRE(next(it).ok());
    state.on_next = [](auto* p) { p->assign(1, kvs_pair{plugin::to_slice("b"), {}}); };
    CHECK(caught(next(it), "out of order"));
  }
  SUBCASE("bounds") {
    state.on_next = [](auto* p) { (*p)[1].key = plugin::to_slice("c"); };
    CHECK(caught(next(it), "outside the bounds"));
  }
  SUBCASE("seek") {
    REQUIRE(it->seek("b").ok());
    state.on_next = [](auto* p) { (*p)[0].key = plugin::to_slice("a"); };
    CHECK(caught(next(it), "before the seek target"));
  }
  SUBCASE("keys only") {
    auto keys = view->cursor({.lower = "", .upper = "", .keys_only = true}).value();
    state.on_next = [](auto* p) { (*p)[0].value = plugin::to_slice("v"); };
    CHECK(caught(next(keys), "only keys"));
  }
  SUBCASE("bytes") {
    const std::string large(1 << 20, 'v');
    state.on_next = [&](auto* p) { (*p)[1].value = plugin::to_slice(large); };
    CHECK(caught(next(it), "more than bytes_max"));
  }
  SUBCASE("pairs after the end") {
    state.endless = true;
    REQUIRE(walk(*it) == "a=1 b=22 ");
    CHECK(caught(next(it), "after the end"));
  }
}

TEST_CASE_FIXTURE(Fixture, "misuse of a state by the host aborts") {
  StateStore store = open().value();
  fill(store);
  std::vector<kv::WriteOp> bad_table{put("k", "v", 16)};
  std::vector<kv::WriteOp> bad_kind{{kv::WriteOp::Kind{9}, 0, {}, {}}};
  CHECK(aborts([&] { (void)store.write({}, {1, 2, ""}); }));
  CHECK(aborts([&] { (void)store.write({}, {0, 4, ""}); }));
  CHECK(aborts([&] { (void)store.write(bad_table, {1, 4, ""}); }));
  CHECK(aborts([&] { (void)store.write(bad_kind, {1, 4, ""}); }));
  CHECK(aborts([&] {
    auto view = store.open_view().value();
    store.close();
  }));
  CHECK(!aborts([&] { (void)store.write({}, {1, 3, ""}); }));
}

TEST_CASE_FIXTURE(Fixture, "the host may pass keys, values and blobs up to their limits only") {
  StateStore store = open().value();
  const auto write = [&](const kv::WriteOp& op) { (void)store.write({&op, 1}, {1, 1, ""}); };
  for (const size_t excess : {0u, 1u}) {
    const std::string key(KVS_STATE_KEY_BYTES_MAX + excess, 'k');
    const std::string value(KVS_STATE_VALUE_BYTES_MAX + excess, 'v');
    const std::string meta((1 << 20) + excess, 'm');
    const kvs_pair long_key{plugin::to_slice(key), {}}, long_value{{}, plugin::to_slice(value)};
    const std::function<void()> uses[] = {
        [&] { write(put(key, "")); },
        [&] { write(put("k", value)); },
        [&] {
          write({kv::WriteOp::Kind::kDeleteRange, 0, "a", key});
        },
        [&] {
          (void)store.write({}, {1, 1, meta});
        },
        [&] { (void)get(*store.open_view().value(), 0, key); },
        [&] {
          (void)store.open_view().value()->cursor({0, key, ""});
        },
        [&] {
          (void)store.open_view().value()->cursor({0, "", key});
        },
        [&] { (void)store.open_view().value()->cursor({}).value()->seek(key); },
        [&] {
          (void)store.restore().value().put(0, {&long_key, 1});
        },
        [&] {
          (void)store.restore().value().put(0, {&long_value, 1});
        },
        [&] {
          (void)store.restore().value().commit({1, 1, meta});
        }};
    for (const auto& use : uses) CHECK_MESSAGE(aborts(use) == (excess != 0), (&use - uses));
  }
}

TEST_CASE_FIXTURE(Fixture, "calls are measured when the host has metrics") {
  host.with_metrics = true;
  host.step_ns(500);
  StateStore store = open(/*checked=*/false).value();
  fill(store);
  auto view = store.open_view().value();
  CHECK(get(*view, 0, "a"));
  CHECK(host.observed(
                R"(kvstore_plugin_call_seconds{interface="state",plugin="fake",call="view_get"})")
            .size() == 1);
}

}  // namespace kvstore::state_store_test
