// Goal: nested transactions, unusual ranges and count() work through the engine's C interface.
// Method: a single server over in-memory plugins.
#include <span>

#include <doctest/doctest.h>

#include "kv/read/reader.hpp"
#include "plugin/slice.hpp"
#include "server_fixture.hpp"

namespace kvstore::test::engine_txn_test {
namespace {

constexpr uint64_t kTimeoutMs = 60'000;

kvs_range range_of(uint32_t kind, Bytes key, Bytes end = {}) {
  return {plugin::to_slice(key), plugin::to_slice(end), kind, 0};
}

kvs_op op_of(uint32_t kind, Bytes key, const kvs_txn* nested = nullptr) {
  kvs_op op{};
  op.kind = kind;
  op.range = range_of(KVS_RANGE_KEY, key);
  op.txn = nested;
  return op;
}

kvs_txn txn_of(std::span<const kvs_op> ops) {
  kvs_txn txn{};
  txn.struct_size = sizeof txn;
  txn.then_ops = ops.data();
  txn.then_count = static_cast<uint32_t>(ops.size());
  return txn;
}

struct Fixture {
  TestServer node{"solo"};

  // Starts the node and waits for the feature level that allows nesting.
  void start(uint64_t txn_ops_max) {
    node.options.cluster.bootstrap = true;
    node.options.replica.limits.txn_ops_max = txn_ops_max;
    REQUIRE(node.start().ok());
    REQUIRE(eventually([this] { return run_nested(txn_of({})).status == KVS_OK; }));
  }
  Answer run(const kvs_op& op) { return node.txn(txn_of({&op, 1}), kTimeoutMs).wait(); }
  Answer run_nested(const kvs_txn& txn) { return run(op_of(KVS_OP_TXN, "", &txn)); }

  uint64_t count(const kvs_range& range, uint64_t revision = 0) {
    kvs_read_options options = linearizable();
    options.revision = revision;
    Pending read = node.open(options, kTimeoutMs);
    REQUIRE(read.wait().status == KVS_OK);
    uint64_t keys = UINT64_MAX;
    CHECK(node.engine()->count(read.reader, &range, &keys, nullptr) == KVS_OK);
    node.engine()->read_close(read.reader);
    return keys;
  }
};

TEST_CASE_FIXTURE(Fixture, "a nested transaction gets what is left of the limit on operations") {
  start(200);
  const std::vector<kvs_op> gets(200, op_of(KVS_OP_GET, "k"));
  CHECK(run_nested(txn_of(gets)).status == KVS_E_INVALID);
  CHECK(run_nested(txn_of(std::span(gets).first(199))).status == KVS_OK);
  CHECK(node.txn(txn_of({}), kTimeoutMs).wait().succeeded == 1);

  std::vector<kvs_txn> levels(kv::kTxnDepthMax + 1, txn_of({}));
  std::vector<kvs_op> links(levels.size());
  for (size_t i = 0; i + 1 < levels.size(); ++i) {
    links[i] = op_of(KVS_OP_TXN, "", &levels[i + 1]);
    levels[i] = txn_of({&links[i], 1});
  }
  CHECK(run_nested(levels[1]).status == KVS_OK);
  CHECK(run_nested(levels[0]).status == KVS_E_INVALID);
}

TEST_CASE_FIXTURE(Fixture, "a nested put takes an upload, and a later put keeps it") {
  start(128);
  kvs_op keep = op_of(KVS_OP_PUT, "k");
  keep.flags = KVS_OP_KEEP_VALUE;
  CHECK(run(keep).json == R"({"code":"key_not_found"})");
  kvs_op put = op_of(KVS_OP_PUT, "k");
  REQUIRE(node.open_upload(5, &put.upload) == KVS_OK);
  CHECK(node.write_chunk(put.upload, "value").wait().status == KVS_OK);
  CHECK(run_nested(txn_of({&put, 1})).status == KVS_OK);
  node.engine()->upload_close(put.upload);
  CHECK(run(keep).status == KVS_OK);
  CHECK(node.get("k") == "value");
}

TEST_CASE_FIXTURE(Fixture, "reversed ranges and those after the longest key select nothing") {
  start(128);
  const std::string longest(node.options.replica.limits.key_bytes_max, 'k');
  const std::string after = longest + '\0';
  CHECK(run(op_of(KVS_OP_PUT, longest)).status == KVS_OK);
  CHECK(run(op_of(KVS_OP_PUT, after)).status == KVS_E_INVALID);
  for (const kvs_range& range : {range_of(KVS_RANGE_UNTIL, "z", "a"),
                                 range_of(KVS_RANGE_KEY, after), range_of(KVS_RANGE_FROM, after)}) {
    CHECK(count(range) == 0);
    kvs_op erase = op_of(KVS_OP_DELETE, "");
    erase.range = range;
    CHECK(run(erase).status == KVS_OK);
    kvs_compare exists{KVS_CMP_VERSION, KVS_CMP_GT, range, {}, 0, KVS_CMP_ABSENT_AS_ZERO, {}};
    kvs_txn txn = txn_of({});
    txn.compares = &exists;
    txn.compare_count = 1;
    const Answer answer = node.txn(txn, kTimeoutMs).wait();
    CHECK(answer.status == KVS_OK);
    CHECK(answer.succeeded == 0);
    exists.flags <<= 1;
    CHECK(node.txn(txn).wait().status == KVS_E_UNSUPPORTED);
  }
  CHECK(count(range_of(KVS_RANGE_UNTIL, longest, after)) == 1);
}

TEST_CASE_FIXTURE(Fixture, "count() continues over several pages, now and at an old revision") {
  start(kv::kPastKeysMax);
  std::vector<std::string> keys;
  std::vector<kvs_op> puts;
  for (uint64_t i = 0; i < kv::kPastKeysMax; ++i) keys.push_back("k" + std::to_string(i));
  for (const std::string& key : keys) puts.push_back(op_of(KVS_OP_PUT, key));
  REQUIRE(node.txn(txn_of(puts), kTimeoutMs).wait().status == KVS_OK);
  run(op_of(KVS_OP_PUT, "l"));
  const uint64_t revision = run(op_of(KVS_OP_PUT, "kx")).revision;
  run(op_of(KVS_OP_DELETE, "k0"));
  CHECK(count(range_of(KVS_RANGE_PREFIX, "k")) == keys.size());
  CHECK(count(range_of(KVS_RANGE_PREFIX, "k"), revision) == keys.size() + 1);
  CHECK(count(range_of(KVS_RANGE_ALL, "")) == keys.size() + 1);

  kvs_op erase = op_of(KVS_OP_DELETE, "");
  erase.range.kind = KVS_RANGE_ALL;
  CHECK(run(erase).json == R"({"code":"txn_too_large"})");
}

}  // namespace
}  // namespace kvstore::test::engine_txn_test
