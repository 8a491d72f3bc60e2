// Goal: every engine function applies the rules of "Calls" in VERBS.md, also to the shorter structs
// of an older plugin. The largest keys and values stay within the limits of the storage interfaces.
// Method: a single server, with and without the checking proxies. Short structs are followed by an
// inaccessible page. The proxies abort if the host exceeds a limit.
#include <filesystem>

#include <doctest/doctest.h>

#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "plugin_set.hpp"
#include "runtime/stores/restore_pairs.hpp"
#include "server_fixture.hpp"
#include "support/guarded_struct.hpp"

namespace kvstore::test::engine_call_test {
namespace {

constexpr uint64_t kTimeoutMs = 60'000;
constexpr Bytes kFunctions[] = {"txn",        "read_open",      "upload_open",
                                "watch_open", "lease.list",     "blob_open",
                                "metrics",    "cluster.status", "health"};

template <typename T>
T sized() {
  T s{};
  s.struct_size = sizeof s;
  return s;
}

kvs_op op_of(uint32_t kind, Bytes key) {
  kvs_op op{};
  op.kind = kind;
  op.range.key = plugin::to_slice(key);
  return op;
}

kvs_txn txn_of(const kvs_op* op) {
  auto txn = sized<kvs_txn>();
  txn.then_ops = op;
  txn.then_count = 1;
  return txn;
}

struct Fixture {
  TestServer node{"solo"};
  std::string message;  // of the last immediate failure

  // The arguments of run().
  kvs_op put = op_of(KVS_OP_PUT, "k");
  kvs_txn whole_txn = txn_of(&put);
  kvs_read_options whole_read = linearizable();
  kvs_watch_options whole_watch{sizeof(kvs_watch_options), 0, put.range, 0, 1, 0};
  const kvs_txn* txn = &whole_txn;
  const kvs_read_options* read = &whole_read;
  const kvs_watch_options* watch = &whole_watch;
  kvs_call plain = sized<kvs_call>();

  // Runs the test case once with the proxies and once without.
  void start() {
    SUBCASE("checked") {
      start(true);
    }
    SUBCASE("direct") {
      start(false);
    }
  }
  void start(bool checked) {
    node.options.replica.checked = checked;
    node.options.cluster.bootstrap = true;
    node.options.replica.limits.request_timeout_ms = kTimeoutMs;
    REQUIRE(node.start().ok());
    // Nesting needs the newest feature level.
    const auto empty = sized<kvs_txn>();
    kvs_op nested = op_of(KVS_OP_TXN, "");
    nested.txn = &empty;
    REQUIRE(eventually([&] { return node.txn(txn_of(&nested)).wait().status == KVS_OK; }));
  }

  // Calls a function or a verb, and closes what it opens. Returns the immediate status.
  kvs_status run(Bytes function, const kvs_call* call) {
    auto err = sized<kvs_error>();
    const kvs_status status = function == "txn" || function == "read_open" ||
                                      function == "health" || function.find('.') != Bytes::npos
                                  ? run_and_wait(function, call, &err)
                                  : run_now(function, call, &err);
    message = err.message;
    return status;
  }
  bool refuses(Bytes function, const kvs_call* call, kvs_status status, Bytes text) {
    const kvs_status actual = run(function, call);
    return actual == status && message.find(text) != Bytes::npos;
  }
  bool is_unsupported(Bytes function, Bytes field) {
    return refuses(function, &plain, KVS_E_UNSUPPORTED, field);
  }
  bool has_written() { return node.get("k").empty(); }

 private:
  kvs_status run_and_wait(Bytes function, const kvs_call* call, kvs_error* err) {
    const kvs_engine& e = *node.engine();
    const kvs_slice json = plugin::to_slice("{}");
    Pending pending;
    void* user = pending.user();
    kvs_reader* now = nullptr;
    const kvs_status status =
        function == "txn" ? e.txn(e.ctx, call, txn, Pending::done, user, err)
        : function == "read_open"
            ? e.read_open(e.ctx, call, read, Pending::read_done, user, &now, err)
            : e.control(e.ctx, call, function.data(), &json, Pending::done, user, err);
    if (status != KVS_OK || now != nullptr) Pending::refuse(user, status, "");
    CHECK(pending.wait().status == status);
    if (now != nullptr || pending.reader != nullptr) e.read_close(now ? now : pending.reader);
    return status;
  }

  kvs_status run_now(Bytes function, const kvs_call* call, kvs_error* err) {
    const kvs_engine& e = *node.engine();
    const auto ignore = [](void*, kvs_status, const kvs_event*, uint32_t, uint64_t) noexcept {};
    kvs_upload* upload = nullptr;
    kvs_watch* opened = nullptr;
    kvs_blob* blob = nullptr;
    std::string text;
    const kvs_status status =
        function == "upload_open"  ? e.upload_open(e.ctx, call, 1, &upload, err)
        : function == "watch_open" ? e.watch_open(e.ctx, call, watch, ignore, nullptr, &opened, err)
        : function == "blob_open"  ? e.blob_open(e.ctx, call, "snapshot", &blob, err)
                                   : e.metrics(e.ctx, call, plugin::append_sink, &text, err);
    CHECK((upload || opened || blob || !text.empty()) == (status == KVS_OK));
    if (upload != nullptr) e.upload_close(upload);
    if (opened != nullptr) e.watch_close(opened);
    if (blob != nullptr) e.blob_close(blob);
    return status;
  }
};

TEST_CASE_FIXTURE(Fixture, "every function refuses each unknown flag of a call") {
  start();
  for (const Bytes function : kFunctions) {
    CAPTURE(function);
    for (plain.flags = 8; plain.flags != 0; plain.flags <<= 1)
      CHECK(is_unsupported(function, "kvs_call.flags"));
  }
  CHECK(!has_written());
  plain.flags = KVS_CALL_NO_FORWARD | KVS_CALL_SECURE;
  for (const Bytes function : kFunctions) CHECK(run(function, &plain) == KVS_OK);
  CHECK(has_written());
}

TEST_CASE_FIXTURE(Fixture, "every function refuses a missing keyspace") {
  start();
  for (const char* name : {"other", "Default", "default2"}) {
    plain.keyspace = plugin::to_slice(name);
    for (const Bytes function : kFunctions) CHECK(refuses(function, &plain, KVS_E_NOT_FOUND, name));
  }
  CHECK(!has_written());
  plain.keyspace = plugin::to_slice(KVS_KEYSPACE_DEFAULT);
  for (const Bytes function : kFunctions) CHECK(run(function, &plain) == KVS_OK);
}

TEST_CASE_FIXTURE(Fixture, "a plugin may ask only for metrics and status without a call") {
  start();
  for (const Bytes function : kFunctions) {
    CAPTURE(function);
    if (function == "metrics" || function == "cluster.status" || function == "health") {
      CHECK(run(function, nullptr) == KVS_OK);
    } else {
      CHECK(refuses(function, nullptr, KVS_E_INVALID, "kvs_call is NULL"));
    }
  }
  CHECK(!has_written());
}

TEST_CASE_FIXTURE(Fixture, "a struct without its size is refused") {
  start(/*checked=*/false);  // the proxy reports it as a bug of the plugin
  const kvs_call unset{};
  for (const Bytes function : kFunctions)
    CHECK(refuses(function, &unset, KVS_E_INVALID, "struct_size"));
  whole_txn.struct_size = whole_read.struct_size = whole_watch.struct_size = 0;
  for (const char* function : {"txn", "read_open", "watch_open"})
    CHECK(run(function, &plain) == KVS_E_INVALID);
  CHECK(!has_written());
}

TEST_CASE_FIXTURE(Fixture, "the shorter structs of an older plugin are not read past their end") {
  start();
  for (size_t bytes = 8; bytes <= sizeof(kvs_call); bytes += 8) {
    const GuardedStruct call(plain, bytes);
    for (const Bytes function : kFunctions) CHECK(run(function, call.get()) == KVS_OK);
  }
  kvs_op nested = op_of(KVS_OP_TXN, "");
  const kvs_txn outer = txn_of(&nested);
  for (size_t bytes = 8; bytes <= sizeof(kvs_txn); bytes += 8) {
    const GuardedStruct shorter(whole_txn, bytes);
    nested.txn = shorter.get();
    for (const kvs_txn* level : {nested.txn, &outer}) {
      txn = level;
      CHECK(run("txn", &plain) == KVS_OK);
    }
  }
  for (size_t bytes = 8; bytes <= sizeof(kvs_read_options); bytes += 8) {
    const GuardedStruct shorter(whole_read, bytes);
    read = shorter.get();
    CHECK(run("read_open", &plain) == KVS_OK);
  }
  for (size_t bytes = 8; bytes <= sizeof(kvs_watch_options); bytes += 8) {
    const GuardedStruct shorter(whole_watch, bytes);
    watch = shorter.get();
    const bool has_key = bytes >= offsetof(kvs_watch_options, range) + sizeof(kvs_slice);
    CHECK(run("watch_open", &plain) == (has_key ? KVS_OK : KVS_E_INVALID));
  }
}

TEST_CASE_FIXTURE(Fixture, "the unknown members of a newer plugin's structs are ignored") {
  start();
  constexpr size_t kBytes = 512;
  const GuardedStruct call(plain, kBytes);
  const GuardedStruct longer_txn(whole_txn, kBytes);
  const GuardedStruct longer_read(whole_read, kBytes);
  const GuardedStruct longer_watch(whole_watch, kBytes);
  txn = longer_txn.get();
  read = longer_read.get();
  watch = longer_watch.get();
  for (const Bytes function : kFunctions) CHECK(run(function, call.get()) == KVS_OK);
  CHECK(has_written());
}

TEST_CASE_FIXTURE(Fixture, "each unknown flag of a transaction is refused at every level") {
  start();
  constexpr uint32_t kOpFlags = KVS_OP_PREV | KVS_OP_KEYS_ONLY | KVS_OP_COUNT_ONLY |
                                KVS_OP_REVERSE | KVS_OP_TOTAL | KVS_OP_KEEP_VALUE |
                                KVS_OP_KEEP_LEASE;
  kvs_compare compare{KVS_CMP_VERSION, KVS_CMP_EQ, put.range, {}, 0, 0, {}};
  whole_txn.compares = &compare;
  whole_txn.compare_count = 1;
  kvs_op nested = op_of(KVS_OP_TXN, "");
  nested.txn = &whole_txn;
  kvs_txn outer = txn_of(&nested);
  const auto refuses_value = [&](uint32_t* member, uint32_t value, Bytes field) {
    const uint32_t before = std::exchange(*member, value);
    const bool refused = is_unsupported("txn", field);
    *member = before;
    return refused;
  };
  for (const kvs_txn* level : {&whole_txn, &outer}) {
    txn = level;
    for (uint32_t bit = 1; bit != 0; bit <<= 1) {
      CAPTURE(bit);
      CHECK(refuses_value(&whole_txn.flags, bit, "kvs_txn.flags"));
      if (bit != KVS_CMP_ABSENT_AS_ZERO)
        CHECK(refuses_value(&compare.flags, bit, "kvs_compare.flags"));
      if ((bit & kOpFlags) != 0) continue;
      CHECK(refuses_value(&put.flags, bit, "kvs_op.flags"));
      if (level == &outer) CHECK(refuses_value(&nested.flags, bit, "kvs_op.flags"));
    }
    CHECK(refuses_value(&put.kind, 257, "kvs_op.kind"));
    CHECK(refuses_value(&put.range.kind, 5, "kvs_range.kind"));
    CHECK(refuses_value(&compare.target, 6, "kvs_compare.target"));
    CHECK(refuses_value(&compare.op, 0, "kvs_compare.op"));
  }
  put.flags = KVS_OP_REVERSE;
  CHECK(run("txn", &plain) == KVS_E_INVALID);
  CHECK(!has_written());
}

TEST_CASE_FIXTURE(Fixture, "each unknown flag of a watch or a scan is refused") {
  start();
  for (whole_watch.flags = KVS_WATCH_ORIGIN << 1; whole_watch.flags != 0; whole_watch.flags <<= 1)
    CHECK(is_unsupported("watch_open", "kvs_watch_options.flags"));
  whole_read.consistency = 3;
  CHECK(is_unsupported("read_open", "kvs_read_options.consistency"));
  Pending opened = node.open(linearizable());
  REQUIRE(opened.wait().status == KVS_OK);
  const auto ignore = [](void*, const kvs_item*) noexcept -> kvs_status { return KVS_OK; };
  for (uint32_t bit = 1; bit != 0; bit <<= 1) {
    const bool known = bit == KVS_OP_KEYS_ONLY || bit == KVS_OP_REVERSE;
    CHECK(node.engine()->scan(opened.reader, &put.range, bit, 0, 1, ignore, nullptr, nullptr,
                              nullptr) == (known ? KVS_OK : KVS_E_UNSUPPORTED));
  }
  node.engine()->read_close(opened.reader);
}

TEST_CASE_FIXTURE(Fixture, "the longest keys and bounds fit the state interface") {
  node.options.replica.limits.key_bytes_max = kv::kKeyBytesMax;
  node.options.replica.limits.txn_bytes_max = 16 << 20;
  start();
  const std::string key(kv::kKeyBytesMax, '\0'), value(kv::kPartBytes, 'v');
  const std::string bound = key + '\0', too_long(KVS_STATE_KEY_BYTES_MAX + 1, '\0');
  put = op_of(KVS_OP_PUT, key);
  put.value = plugin::to_slice(value);
  put.ttl_ms = 3'600'000;
  const uint64_t revision = node.txn(whole_txn).wait().revision;
  CHECK(node.get(key) == value);
  put = op_of(KVS_OP_DELETE, key);
  CHECK(node.txn(whole_txn).wait().revision == revision + 1);

  const auto count = [](void* n, const kvs_item*) noexcept -> kvs_status {
    ++*static_cast<int*>(n);
    return KVS_OK;
  };
  const kvs_engine& e = *node.engine();
  for (whole_read.revision = revision; whole_read.revision <= revision + 1; ++whole_read.revision) {
    Pending opened = node.open(whole_read);
    REQUIRE(opened.wait().status == KVS_OK);
    int items = 0;
    for (const Bytes name : {Bytes(key), Bytes(bound), Bytes(too_long)}) {
      const kvs_range range{plugin::to_slice(name), {}, KVS_RANGE_KEY, 0};
      e.get(opened.reader, &range.key, count, &items, nullptr);
      CHECK(e.scan(opened.reader, &range, 0, 0, 1, count, &items, nullptr, nullptr) ==
            (name == too_long ? KVS_E_INVALID : KVS_OK));
    }
    CHECK(items == (whole_read.revision == revision ? 2 : 0));
    e.read_close(opened.reader);
  }
  CHECK(node.get(too_long) == "(" + std::to_string(KVS_E_NOT_FOUND) + ")");
}

TEST_CASE("urgent verbs have a reserve while waiting reads fill the queue") {
  TestServer node{"solo"};
  node.options.cluster.bootstrap = true;
  node.options.replica.limits.reads_max = 1;
  REQUIRE(node.start().ok());
  const Answer put = node.put("k", "v", kTimeoutMs).wait();
  REQUIRE(put.status == KVS_OK);
  auto later = sized<kvs_read_options>();
  later.consistency = KVS_READ_STALE;
  later.min_revision = put.revision + 1;
  Pending waiting = node.open(later, kTimeoutMs);
  CHECK(node.control("lease.list", "{}").wait().status == KVS_E_BUSY);
  CHECK(node.control("health", "{}", kTimeoutMs).wait().status == KVS_OK);
  CHECK(node.control("load.top", "{}", kTimeoutMs).wait().status == KVS_OK);
  CHECK(node.control("lease.keepalive", R"({"id":1})", kTimeoutMs).wait().status ==
        KVS_E_NOT_FOUND);
  REQUIRE(node.put("k", "w", kTimeoutMs).wait().status == KVS_OK);
  REQUIRE(waiting.wait().status == KVS_OK);
  node.engine()->read_close(waiting.reader);
}

TEST_CASE("a snapshot with a key above the limit of the state interface is refused") {
  const TempDir dir;
  Result<plugin::StateStore> state = plugin::StateStore::open(
      plugins().state, runtime_host(), {dir.path(), "{}", true}, {true, "memory"});
  REQUIRE(state.ok());
  Result<plugin::Restore> restore = state->restore();
  REQUIRE(restore.ok());
  const std::string key(KVS_STATE_KEY_BYTES_MAX + 1, 'k');
  const wire::SnapshotPair longest{0, Bytes(key).substr(1), ""}, too_long{0, key, ""};
  CHECK(node::runtime::put_pairs(&*restore, {&longest, 1}).ok());
  CHECK(node::runtime::put_pairs(&*restore, {&too_long, 1}).code() == Code::kCorrupt);
}

}  // namespace
}  // namespace kvstore::test::engine_call_test
