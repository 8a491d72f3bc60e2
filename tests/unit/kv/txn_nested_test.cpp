// Goal: nested transactions select their branches first, report flat results, and are bounded.
// Method: named cases on a memory store; model_test.cpp covers random trees.
#include "kv/commands/fingerprint.hpp"
#include "kv/commands/validate.hpp"
#include "kv_testing.hpp"

namespace kvstore::kv::test::txn_nested_test {
namespace {

Op if_exists(std::string key, std::vector<Op> then_ops, std::vector<Op> else_ops) {
  const Compare c =
      compare(Compare::Target::kVersion, Compare::Op::kGt, key_range(std::move(key)), 0);
  return nest(txn({c}, std::move(then_ops), std::move(else_ops)));
}

}  // namespace

TEST_CASE("nested compares see the old state, and results are replayed in pre-order") {
  Machine m;
  m.apply({put("old", "1")});
  const Op inner = if_exists("old", {get("new")}, {});
  Txn t = txn({put("new", "2"), del("old"),
               if_exists("new", {put("k", "then")}, {inner, put("k", "else")}), get("k")});
  t.request = RequestId{"", "id", {1, 2}};
  CommandResult r = m.apply(t);
  REQUIRE(r.ops.size() == 7);
  CHECK(r.ops[2] == OpResult{Op::Kind::kTxn, 0, {}, 0});
  CHECK(r.ops[3] == OpResult{Op::Kind::kTxn, 0, {}, 1});
  CHECK(r.ops[4].items.at(0).value == "2");
  CHECK(r.ops[6].items.at(0).value == "else");
  m.reopen();
  r.replayed = true;
  CHECK(m.apply(t) == r);
}

TEST_CASE("a key may be put twice only in branches that exclude each other") {
  const Op k = put("k", "");
  CHECK(validate_txn(txn({if_exists("a", {k}, {if_exists("b", {k}, {k})})})).ok());
  CHECK(validate_txn(txn({del(all()), if_exists("a", {del("k"), del(all())}, {})})).ok());
  CHECK(validate_txn(txn({if_exists("a", {}, {k, k})})).message() ==
        "then[0]: else: a key is put twice");
  CHECK_FALSE(validate_txn(txn({k, if_exists("a", {}, {k})})).ok());
  CHECK_FALSE(validate_txn(txn({if_exists("a", {k}, {}), if_exists("b", {}, {k})})).ok());
}

TEST_CASE("uploads in nested transactions are used, dropped and fingerprinted") {
  const auto with_ids = [](uint64_t a, uint64_t b) {
    return txn({if_exists("k", {put_upload("k", a, 3)}, {put_upload("k", b, 3)})});
  };
  Machine m;
  m.apply(upload_part(1, 0, 3));
  m.apply(upload_part(2, 0, 3));
  CHECK(m.apply(with_ids(1, 2)).code == Code::kOk);
  CHECK(m.stored_parts(1) == 0);
  CHECK(m.stored_parts(2) == 1);
  CHECK_FALSE(validate_txn(with_ids(1, 1)).ok());
  const Fingerprint contents[2] = {};
  CHECK(fingerprint_of(with_ids(1, 2), contents) == fingerprint_of(with_ids(8, 9), contents));
}

TEST_CASE("the depth, the entries and the stored values of nested transactions are limited") {
  Limits limits;
  limits.txn_history_bytes_max = 10;
  Machine m(limits);
  Txn deep = txn({put("k", "12345")});
  for (uint32_t i = 0; i < kTxnDepthMax; i++) deep = txn({nest(deep)});
  CHECK(m.apply(deep).ops.size() == kTxnDepthMax + 1);
  deep = txn({nest(deep)});
  CHECK(validate_txn(deep).code() == Code::kInvalid);
  CHECK(decode_command(encode_command(deep)).status().code() == Code::kCorrupt);

  const auto read = [&m](size_t times, const char* key) {
    return m.apply({nest(txn(std::vector<Op>(times, get(key))))});
  };
  CHECK(read(kTxnNestedEntriesMax, "absent").code == Code::kOk);
  CHECK(read(kTxnNestedEntriesMax + 1, "absent").code == Code::kInvalid);
  CHECK(read(2, "k").code == Code::kOk);
  CHECK(read(3, "k").reason == Reason::kTxnTooLarge);
}

}  // namespace kvstore::kv::test::txn_nested_test
