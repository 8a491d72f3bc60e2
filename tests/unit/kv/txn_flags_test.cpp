// Goal: kOpTotal, kOpKeepValue, kOpKeepLease and absent_as_zero do what types.hpp says.
// Method: named cases on a memory store; model_test.cpp covers their combinations.
#include "kv/commands/validate.hpp"
#include "kv_testing.hpp"

namespace kvstore::kv::test::txn_flags_test {
namespace {

Op keep_value(std::string key, uint64_t lease = 0) {
  Op op = put(std::move(key), "", kOpKeepValue);
  op.lease = lease;
  return op;
}

// Removes every change so far.
void compact_history(Machine& m) {
  const uint64_t revision = m.apply({put("other", "")}).revision;
  REQUIRE(m.apply(Compact{revision, kCompactChangesMax}).code == Code::kOk);
}

}  // namespace

TEST_CASE("a total counts the keys beyond the limit, up to the limit on visits") {
  Limits limits;
  limits.txn_visits_max = 3;
  Machine m(limits);
  const CommandResult r =
      m.apply({put("a", ""), put("b", ""), put("c", ""), get(all(), kOpTotal, 1)});
  CHECK(r.ops[3].count == 3);
  CHECK(r.ops[3].items.size() == 1);
  CHECK(r.ops[3].more);
  CHECK(m.apply({put("d", ""), get(all(), kOpTotal, 1)}).reason == Reason::kTxnTooLarge);
  CHECK_FALSE(m.has("d"));
}

TEST_CASE("a kept value survives flushes and roll-backs within its batch") {
  const std::string value(1000, 'v');
  for (const uint64_t bytes_max : {1u, 1u << 20}) {
    Limits limits;
    limits.batch = {bytes_max, bytes_max};
    Machine m(limits);
    m.apply({put("k", value)});
    const Txn keep = txn({keep_value("k"), get("k")});
    const Txn refused = txn({keep_value("k"), keep_value("absent")});
    const auto results =
        m.apply(std::vector<Command>{keep, keep, txn({get(all())}), refused, keep, refused, keep});
    for (const CommandResult& r : results) {
      if (r.code == Code::kOk) CHECK(r.ops.back().items.at(0).value == value);
    }
    CHECK(m.item("k").value == value);
    CHECK(m.item("k").version == 5);
  }
}

TEST_CASE("kept parts remain until the last version that has them is compacted") {
  Machine m;
  m.apply(upload_part(7, 0, kPartBytes));
  m.apply(upload_part(7, 1, 5));
  m.apply({put_upload("k", 7, kPartBytes + 5)});
  m.apply({keep_value("k")});
  m.apply({keep_value("k")});
  compact_history(m);
  CHECK(m.item("k").value_bytes == kPartBytes + 5);
  CHECK(m.apply(upload_part(7, 0, 1)).code == Code::kConflict);
  SUBCASE("replaced") {
    m.apply({put("k", "small")});
  }
  SUBCASE("kept and deleted at once") {
    m.apply({keep_value("k"), del("k")});
  }
  SUBCASE("kept and deleted with a range") {
    m.apply({keep_value("k"), del(all())});
  }
  CHECK(m.stored_parts(7) == 2);
  compact_history(m);
  CHECK(m.stored_parts(7) == 0);
}

TEST_CASE("a kept lease still deletes the key, and a kept TTL is not restarted") {
  Machine m;
  m.apply(LeaseGrant{7, 5000});
  m.apply({put_leased("l", "1", 7), put_ttl("t", "1", 500)});
  m.machine->take_lease_changes();
  m.apply({put("l", "2", kOpKeepLease), put("t", "2", kOpKeepLease)});
  CHECK(m.machine->take_lease_changes().changes.empty());
  CHECK(m.item("t").ttl_ms == 500);
  CHECK(m.item("l").value == "2");
  m.apply(LeaseEnd{{{7, 0}}});
  CHECK_FALSE(m.has("l"));
}

TEST_CASE("the first failing put of the branch that runs determines the error") {
  Machine m;
  const Op no_lease = put_leased("b", "", 9);
  CHECK(m.apply({put("x", ""), keep_value("a"), no_lease}).reason == Reason::kKeyNotFound);
  CHECK(m.apply({put("x", ""), no_lease, keep_value("a")}).reason == Reason::kLeaseNotFound);
  CHECK(m.apply({keep_value("a", 9)}).reason == Reason::kLeaseNotFound);
  CHECK(m.apply({put("a", "", kOpKeepLease)}).reason == Reason::kKeyNotFound);
  CHECK(m.table_size(kTableUser) == 0);
  CHECK(m.apply(txn({}, {}, {keep_value("a"), no_lease})).code == Code::kOk);
}

TEST_CASE("a put cannot set what it keeps") {
  Op leased = put_leased("k", "", 1);
  leased.flags = kOpKeepLease;
  for (const Op& op : {put("k", "v", kOpKeepValue), put_upload("k", 1, 1, kOpKeepValue), leased})
    CHECK(validate_txn(txn({op})).code() == Code::kInvalid);
}

TEST_CASE("with absent_as_zero, an empty range compares like one key with zeros and no value") {
  Machine m;
  m.apply({put("k", "v")});
  const auto holds = [&m](const Compare& c) {
    return m.apply(txn({absent_as_zero(c)}, {})).succeeded;
  };
  for (const Range& empty : {key_range("a"), prefix("a"), until("z", "a")}) {
    CHECK(holds(compare(Compare::Target::kVersion, Compare::Op::kEq, empty, 0)));
    CHECK_FALSE(holds(compare(Compare::Target::kVersion, Compare::Op::kGt, empty, 0)));
    CHECK_FALSE(holds(compare_value(Compare::Op::kNe, empty, "v")));
    CHECK_FALSE(holds(compare_value(Compare::Op::kEq, empty, "")));
  }
  CHECK(holds(compare_value(Compare::Op::kEq, all(), "v")));
}

TEST_CASE("etcd's operations are valid, and those that keep a value are counted") {
  const Range after_longest = from(std::string(kKeyBytesMax + 1, 'k'));
  const Txn all_kinds = txn(
      {}, {keep_value("k"), put("l", "", kOpKeepLease), get(all(), kOpTotal), get(after_longest)},
      {nest(txn({keep_value("k")}))});
  CHECK(validate_txn(all_kinds).ok());
  CHECK(count_copies(all_kinds) == 2);
}

}  // namespace kvstore::kv::test::txn_flags_test
