// Goal: old versions and changes can be read until they are compacted, in bounded time and memory.
// Method: one case per rule, looking at the bytes in the store, at reads of old revisions and at
// the changes; the random logs of model_test.cpp compare all of it with a model.
#include "kv/records/history.hpp"

#include <algorithm>
#include <random>

#include "kv/apply/batch.hpp"
#include "kv/apply/txn_executor.hpp"
#include "kv/read/reader.hpp"
#include "kv/read/versions.hpp"
#include "kv/watch/change_reader.hpp"
#include "kv_testing.hpp"
#include "support/paging.hpp"
#include "value_at.hpp"

namespace kvstore::kv::test::history_test {
namespace {

// "+key=value(before)" and "-key(before)" with the revision, one after another.
std::string changes(Machine& m, uint64_t from, const Range& range = all()) {
  auto view = m.store.open_view();
  ChangeOptions options;
  options.range = range;
  options.with_prev = true;
  std::string out;
  auto result = read_changes(**view, {from, 0}, options, [&](const ChangeView& c) {
    out += std::to_string(c.revision) + (c.kind == ChangeView::Kind::kPut ? "+" : "-") +
           std::string(c.now.key);
    if (c.kind == ChangeView::Kind::kPut) out += "=" + std::string(c.now.value);
    if (c.prev != nullptr) out += "(" + std::string(c.prev->value) + ")";
    out += c.more_of_revision ? "," : " ";
    return true;
  });
  if (!result) return result.status().message();
  return out;
}

std::vector<std::string> awkward_keys() {
  std::vector<std::string> keys;
  for (const std::string& a : {std::string(), std::string("\0", 1), std::string("\1"),
                               std::string("a"), std::string("\xfe"), std::string("\xff")}) {
    for (const std::string& b :
         {std::string("\0", 1), std::string("\1"), std::string("b"), std::string("\0\0", 2),
          std::string("\0\xff", 2), std::string("\xff\xff")})
      keys.push_back(a + b);
  }
  return keys;
}

}  // namespace

TEST_CASE("values that the store moves into the history count as pending") {
  Machine m;
  m.store.head_bytes = 64;
  std::vector<Command> deletes;
  for (int i = 0; i < 40; i++) {
    m.apply({put(std::to_string(i), std::string(1'000'000, 'v'))});
    deletes.push_back(txn({del(std::to_string(i))}));
  }
  m.store.write_marks.clear();
  m.apply(deletes);
  CHECK(m.store.write_marks.size() == 3);
}

TEST_CASE("keys of old versions sort by key and revision, and decode again") {
  std::vector<std::pair<std::string, uint64_t>> versions;
  for (const std::string& key : awkward_keys()) {
    for (uint64_t s : {uint64_t{1}, uint64_t{255}, uint64_t{256}, UINT64_MAX})
      versions.emplace_back(key, s);
  }
  std::sort(versions.begin(), versions.end());
  versions.erase(std::unique(versions.begin(), versions.end()), versions.end());
  std::string last;
  for (const auto& [key, s] : versions) {
    const std::string encoded = deletion_key(key, s);
    CHECK(last < encoded);
    CHECK(deletions_begin(key) < encoded);
    CHECK(encoded < deletions_end(key));
    CHECK(deletion_prefix(encoded) == deletions_begin(key));
    auto parsed = parse_deletion_key(encoded);
    REQUIRE(parsed);
    CHECK(parsed->key == key);
    CHECK(parsed->revision == s);
    last = encoded;
  }
}

TEST_CASE("bounds of keys are bounds of their old versions") {
  const std::vector<std::string> keys = awkward_keys();
  for (const std::string& bound : keys) {
    for (const std::string& key : keys)
      CHECK((key < bound) == (deletion_key(key, UINT64_MAX) < deletions_begin(bound)));
  }
}

TEST_CASE("damaged keys and changes of the history are refused") {
  const std::string good = deletion_key(std::string("a\0b", 3), 7);
  for (size_t size = 0; size < good.size(); size++)
    CHECK(parse_deletion_key(Bytes(good).substr(0, size)).status().code() == Code::kCorrupt);
  CHECK_FALSE(parse_deletion_key(good + "x"));
  CHECK_FALSE(parse_deletion_key(deletion_key("", 7)));
  CHECK_FALSE(parse_deletion_key(deletion_key("a", 0)));
  CHECK_FALSE(parse_deletion_key(std::string("a\0\1", 3) + std::string(8, 'x')));
  CHECK_FALSE(parse_change_key(change_key({0, 1})));
  CHECK_FALSE(parse_change_key(change_key({1, 1}) + "x"));
  CHECK(*parse_change_key(change_key({9, 8})) == ChangePosition{9, 8});

  Change change;
  change.key = "k";
  change.before = "the version before";
  change.deleted = true;
  const std::string bytes = encode_change(change);
  auto back = decode_change(bytes);
  REQUIRE(back);
  CHECK(encode_change(*back) == bytes);
  CHECK(back->before == change.before);
  CHECK_FALSE(back->has_after);
  for (size_t size = 0; size <= bytes.size() - change.before.size(); size++)
    CHECK_FALSE(decode_change(Bytes(bytes).substr(0, size)));
  CHECK(decode_change(std::string("\2\1\1k", 4)));
  // Invalid: an unknown format, no key, an unknown flag, no version at all, and a delete of an
  // absent key.
  for (const std::string& bad :
       {std::string("\1\1\1k", 4), std::string("\2\1\0", 3), std::string("\2\5\1k", 4),
        std::string("\2\0\1k", 4), std::string("\2\2\1k", 4), std::string("\2\0\1kv", 5)})
    CHECK(decode_change(bad).status().code() == Code::kCorrupt);
  CHECK(*decode_deletion(encode_deletion(9999)) == 9999);
  CHECK_FALSE(decode_deletion(""));
  CHECK_FALSE(decode_deletion(encode_deletion(1) + "x"));
}

TEST_CASE("every change is stored, and a deletion of a key also under the key") {
  Machine m;
  m.apply({put("a", "1")});
  m.apply({put("a", "2")});
  CHECK(m.table_size(kTableChanges) == 2);
  CHECK(m.table_size(kTableDeletions) == 0);
  m.apply({del("a")});
  CHECK(m.table_size(kTableDeletions) == 1);
  CHECK(m.table_size(kTableUser) == 0);
  m.apply({put("a", "4")});
  CHECK(m.table_size(kTableChanges) == 4);
  CHECK(m.table_size(kTableDeletions) == 1);
  CHECK(value_at(m, "a", 1) == "1");
  CHECK(value_at(m, "a", 2) == "2");
  CHECK(value_at(m, "a", 3) == "not_found");
  CHECK(value_at(m, "a", 4) == "4");
  CHECK(value_at(m, "a", 0) == "4");
  CHECK(value_at(m, "a", 5) == "invalid");
  CHECK(changes(m, 1) == "1+a=1 2+a=2(1) 3-a(2) 4+a=4 ");
  CHECK(changes(m, 5).empty());
  CHECK(changes(m, 99).empty());
}

TEST_CASE("a key changed several times in a transaction changed once") {
  Machine m;
  m.apply({put("a", "1"), put("b", "1")});
  m.apply({put("a", "2"), del("a"), put("c", "new"), del(prefix("b")), del("b")});
  m.apply({del("a"), del(all()), put("c", "3"), put("b", "3")});
  CHECK(changes(m, 1) == "1+a=1,1+b=1 2-a(1),2+c=new,2-b(1) 3+c=3(new),3+b=3 ");
  CHECK(value_at(m, "b", 1) == "1");
  CHECK(value_at(m, "b", 2) == "not_found");
}

TEST_CASE("a key that is created and deleted within a transaction leaves nothing") {
  Machine m;
  CommandResult r = m.apply({put("a", "1"), del("a")});
  CHECK(r.revision == 1);
  CHECK(m.table_size(kTableChanges) == 0);
  CHECK(m.table_size(kTableDeletions) == 0);
  CHECK(m.machine->progress().history_bytes == 0);
}

TEST_CASE("a refused transaction leaves no history") {
  Machine m;
  std::string big(kPartBytes, 'x');
  m.apply({put("v1", big), put("v2", big), put("v3", big), put("v4", big)});
  MemoryData before = m.store.data();
  CHECK(m.apply({put("v1", "1"), del(prefix("v2")), put("v2", "2"), get(all()), get("v3"),
                 get("v4"), get("v3"), get("v4")})
            .code == Code::kInvalid);
  CHECK((m.store.data().contents() == before.contents()));
  auto r = m.apply(std::vector<Command>{
      txn({put("v1", "1"), get("v2"), get("v2"), get("v3"), get("v4"), get("v4")}),
      txn({put("v1", "2", kOpPrev)})});
  CHECK(r[0].code == Code::kInvalid);
  CHECK((r[1].ops[0].items[0].value == big));
  CHECK((value_at(m, "v1", 1) == big));
}

TEST_CASE("ranges of old revisions merge current and old versions") {
  Machine m;
  m.apply({put("a", "1"), put("c", "1"), put("e", "1")});  // 1
  m.apply({put("b", "2"), del("c")});                      // 2
  m.apply({put("e", "3"), put("a", "3")});                 // 3
  m.apply({del(all())});                                   // 4
  m.apply({put("d", "5")});                                // 5
  auto read = [&](uint64_t at, const Range& range, uint32_t flags) {
    auto view = m.store.open_view();
    std::string out;
    auto result = scan_items(**view, at, range, flags, 0, UINT64_MAX, [&](const ItemView& item) {
      out += std::string(item.key) + std::string(item.value);
      return true;
    });
    REQUIRE(result);
    return out + std::to_string(result->count);
  };
  CHECK(read(1, all(), 0) == "a1c1e13");
  CHECK(read(1, all(), kOpReverse) == "e1c1a13");
  CHECK(read(2, all(), 0) == "a1b2e13");
  CHECK(read(3, all(), 0) == "a3b2e33");
  CHECK(read(3, until("a", "e"), kOpReverse) == "b2a32");
  CHECK(read(3, from("b"), kOpCountOnly) == "2");
  CHECK(read(4, all(), 0) == "0");
  CHECK(read(0, all(), 0) == "d51");
  CHECK(changes(m, 2, from("c")) == "2-c(1) 3+e=3(1) 4-e(3) 5+d=5 ");
}

TEST_CASE("a key with many versions is stepped over in both directions") {
  Machine m;
  m.apply({put("a", "1"), put("m", "0"), put("z", "1")});
  for (int i = 1; i <= 50; i++) m.apply({put("m", std::to_string(i))});
  m.apply({del("z")});
  auto view = m.store.open_view();
  for (uint32_t flags : {0u, kOpReverse}) {
    std::string out;
    auto result = scan_items(**view, 30, all(), flags, 0, UINT64_MAX, [&](const ItemView& item) {
      out += std::string(item.key) + std::string(item.value) + " ";
      return true;
    });
    REQUIRE(result);
    CHECK(out == (flags == 0 ? "a1 m29 z1 " : "z1 m29 a1 "));
  }
}

TEST_CASE("a scan at an old revision ends after a number of keys, and continues from there") {
  Machine m;
  m.apply({put("a", "1"), put("z", "1")});
  constexpr uint64_t kKeysAtATime = 1000;
  for (uint64_t n = 0; n < 2 * kPastKeysMax; n += kKeysAtATime) {
    std::vector<Op> ops;
    for (uint64_t i = n; i < n + kKeysAtATime; i++) ops.push_back(put("k" + std::to_string(i), ""));
    m.apply(ops);
  }
  auto view = m.store.open_view();
  for (uint32_t flags : {0u, kOpReverse}) {
    std::string keys;
    std::vector<uint64_t> counts;
    Range rest = all();
    for (bool more = true; more;) {
      auto page = scan_items(**view, 1, rest, flags, 0, UINT64_MAX, [&](const ItemView& item) {
        keys += item.key;
        return true;
      });
      REQUIRE(page);
      counts.push_back(page->count);
      more = page->more;
      if (more) rest = continue_range(rest, page->cursor, flags != 0);
    }
    CHECK(keys == (flags == 0 ? "az" : "za"));
    CHECK(counts == std::vector<uint64_t>{1, 0, 1});
  }
}

TEST_CASE("a scan at an old revision reads a bounded number of bytes") {
  Machine m;
  m.apply({put("a", "1")});
  const std::string large(kPartBytes, 'v');
  const uint64_t keys = 2 * kPastBytesMax / kPartBytes;
  for (uint64_t i = 0; i < keys; i++) m.apply({put("k" + std::to_string(i), large)});
  auto view = m.store.open_view();
  auto page =
      scan_items(**view, 1, from("b"), 0, 0, UINT64_MAX, [](const ItemView&) { return true; });
  REQUIRE(page);
  CHECK(page->count == 0);
  CHECK(page->more);
}

TEST_CASE("a delete of a range stops at its limit") {
  Machine m;
  m.apply({put("a", "1"), put("b", "1"), put("c", "1"), put("d", "1")});
  Op limited = del(from("b"));
  limited.limit = 2;
  CommandResult r = m.apply({limited, get("d")});
  CHECK(r.ops[0].count == 2);
  CHECK(r.ops[0].more);
  CHECK(r.ops[1].count == 1);
  r = m.apply({limited});
  CHECK(r.ops[0].count == 1);
  CHECK_FALSE(r.ops[0].more);
  CHECK(changes(m, 2) == "2-b(1),2-c(1) 3-d(1) ");
}

TEST_CASE("a transaction above the bound of changed keys is refused entirely") {
  Machine m;
  std::vector<Command> fill;
  for (uint64_t i = 0; i <= kTxnChangesMax; i++) fill.push_back(txn({put(std::to_string(i), "")}));
  m.apply(fill);
  CommandResult r = m.apply({put("new", ""), del(all())});
  CHECK(r.code == Code::kInvalid);
  CHECK(
      r.message ==
      "the transaction would change more than 10000 keys: use a limit to delete a range in steps");
  CHECK(m.table_size(kTableUser) == kTxnChangesMax + 1);
  Op limited = del(all());
  limited.limit = kTxnChangesMax;
  r = m.apply({limited});
  CHECK(r.code == Code::kOk);
  CHECK(r.ops[0].count == kTxnChangesMax);
  CHECK(m.table_size(kTableUser) == 1);
}

TEST_CASE("a deleted range with too many bytes is refused entirely") {
  Machine m;
  const uint64_t keys = kTxnHistoryBytesMax / kPartBytes;
  for (uint64_t i = 0; i < keys; i++)
    m.apply({put("k" + std::to_string(i), std::string(kPartBytes, 'v'))});
  CommandResult r = m.apply({del(all())});
  CHECK(r.code == Code::kInvalid);
  CHECK(r.message.find("67108864 bytes") != std::string::npos);
  CHECK(m.table_size(kTableUser) == keys);
  m.apply({del("k0")});
  CHECK(m.apply({del(all())}).code == Code::kOk);
}

TEST_CASE("large old values are read again when a batch is full of them") {
  constexpr uint64_t kKeys = 2 * BatchLimits().kept_bytes_max / kPartBytes;
  Machine m;
  std::vector<Command> overwrite;
  m.apply({put("big", std::string(kPartBytes, 'x'))});
  for (uint64_t i = 0; i < kKeys; i++) {
    m.apply(
        {put("k" + std::to_string(i), std::string(kPartBytes, static_cast<char>('a' + i % 26)))});
    std::string key = "k" + std::to_string(i);
    // This is rejected for its result size after it has already replaced the value.
    overwrite.push_back(
        txn({put(key, "2"), get("big"), get("big"), get("big"), get("big"), get("big")}));
    overwrite.push_back(txn({compare_value(Compare::Op::kGt, key_range(key), "")},
                            {get(key), put(key, "1", kOpPrev)}));
  }
  m.store.write_marks.clear();
  auto results = m.apply(overwrite);
  CHECK(m.store.write_marks.size() > 1);
  for (uint64_t i = 0; i < kKeys; i++) {
    const std::string old(kPartBytes, static_cast<char>('a' + i % 26));
    CHECK(results[2 * i].code == Code::kInvalid);
    const CommandResult& done = results[2 * i + 1];
    REQUIRE(done.code == Code::kOk);
    CHECK(done.succeeded);
    CHECK((done.ops[0].items[0].value == old));
    CHECK((done.ops[1].items[0].value == old));
    CHECK((value_at(m, "k" + std::to_string(i), kKeys + 1) == old));
  }
}

TEST_CASE("a batch does not keep old values that it moved into the history") {
  Machine m;
  const std::string old(1000, 'v');
  m.apply({put("a", old), put("b", old), put("c", old)});
  for (const uint64_t kept_bytes_max : {uint64_t{0}, BatchLimits().kept_bytes_max}) {
    Batch batch(&m.store, {.kept_bytes_max = kept_bytes_max});
    Uploads uploads(kOpenUploadsMax);
    Leases leases(kLeasesMax);
    Namespaces namespaces(&batch, Limits());
    TxnExecutor executor(&batch, &uploads, &leases, &namespaces, Limits());
    batch.load({1, m.index, {}}, {.revision = 1}, wire::kVersionMax);
    const Txn change = txn({put("a", "2"), del("b"), get("c")});
    std::vector<uint32_t> slots;
    TxnExecutor::plan(change, &batch, &slots);
    REQUIRE(batch.fetch().ok());
    CommandResult result;
    REQUIRE(executor.run(change, slots.data(), &result).ok());
    CHECK(result.code == Code::kOk);
    CHECK(batch.slot(slots[0]).stored.capacity() < old.size());
    CHECK(batch.slot(slots[1]).stored.capacity() < old.size());
    if (kept_bytes_max == 0) CHECK(batch.slot(slots[2]).stored.capacity() < old.size());
  }
}

TEST_CASE("a compaction removes what was superseded up to its revision") {
  Machine m;
  m.apply({put("a", "1"), put("b", "1")});
  m.apply({put("a", "2")});
  m.apply({del("b")});
  m.apply({put("a", "4")});
  CommandResult r = m.apply(Compact{3, 100});
  CHECK(r.code == Code::kOk);
  CHECK(r.ops[0].count == 4);
  CHECK_FALSE(r.ops[0].more);
  CHECK(r.revision == 4);
  CHECK(m.machine->compacted_revision() == 3);
  CHECK(m.machine->progress().oldest_change == 4);
  CHECK(value_at(m, "a", 2) == "compacted");
  CHECK(value_at(m, "a", 3) == "2");
  CHECK(value_at(m, "b", 3) == "not_found");
  CHECK(value_at(m, "a", 4) == "4");
  CHECK(changes(m, 4) == "4+a=4(2) ");
  CHECK(changes(m, 3) ==
        "the changes of revision 3 are compacted: the oldest available is revision 4");
  auto view = m.store.open_view();
  CHECK(resolve_revision(*read_revisions(**view), 2).status().message() ==
        "revision 2 is compacted: the oldest is 3");
  m.apply(Compact{4, 100});
  CHECK(m.table_size(kTableDeletions) == 0);
  CHECK(m.table_size(kTableChanges) == 0);
  CHECK(m.machine->progress().history_bytes == 0);
  CHECK(value_at(m, "a", 4) == "4");
  m.reopen();
  CHECK(m.machine->compacted_revision() == 4);
  CHECK(m.machine->progress().oldest_change == 5);
}

TEST_CASE("a compaction removes a bounded number of changes at a time") {
  Machine m;
  for (int i = 0; i < 5; i++) m.apply({put("a", "v"), put("b", "v")});
  CommandResult r = m.apply(Compact{4, 3});
  CHECK(r.ops[0].count == 3);
  CHECK(r.ops[0].more);
  CHECK(m.machine->compacted_revision() == 4);
  CHECK(m.machine->progress().oldest_change == 2);
  CHECK(m.table_size(kTableChanges) == 7);
  CHECK(value_at(m, "a", 3) == "compacted");
  r = m.apply(Compact{1, 100});  // an older revision resumes the pending removal
  CHECK(r.ops[0].count == 5);
  CHECK_FALSE(r.ops[0].more);
  CHECK(m.machine->compacted_revision() == 4);
  CHECK(m.table_size(kTableChanges) == 2);
  r = m.apply(Compact{4, 100});
  CHECK(r.ops[0].count == 0);
}

TEST_CASE("a compaction of large changes removes fewer") {
  Machine m;
  for (int i = 0; i < 300; i++) m.apply({put(std::string(kKeyBytesMax, 'k'), "v")});
  CommandResult r = m.apply(Compact{300, 1000});
  CHECK(r.ops[0].count == 256);
  CHECK(r.ops[0].more);
}

TEST_CASE("a compaction outside its bounds changes nothing") {
  Machine m;
  m.apply({put("a", "1")});
  CommandResult r = m.apply(Compact{2, 1});
  CHECK(r.code == Code::kInvalid);
  CHECK(r.message == "revision 2 is in the future: the newest is 1");
  CHECK(m.apply(Compact{1, 0}).code == Code::kInvalid);
  CHECK(m.apply(Compact{1, kCompactChangesMax + 1}).code == Code::kInvalid);
  CHECK(m.machine->compacted_revision() == 0);
  CHECK(m.table_size(kTableChanges) == 1);
}

TEST_CASE("a compaction in a batch sees the entries before it") {
  Machine m;
  auto r = m.apply(std::vector<Command>{txn({put("a", "1")}), txn({put("a", "2")}), Compact{2, 10},
                                        txn({put("a", "3")})});
  CHECK(r[2].ops[0].count == 2);
  CHECK(changes(m, 3) == "3+a=3(2) ");
  CHECK(value_at(m, "a", 2) == "2");
}

TEST_CASE("a revision bump discards all earlier history") {
  Machine m;
  m.apply({put("a", "1")});
  m.apply({put("a", "2")});
  const CommandResult bumped = m.apply(BumpRevision{1000});
  CHECK(bumped.code == Code::kOk);
  CHECK(bumped.revision == 1000);
  CHECK(value_at(m, "a", 2) == "compacted");
  CHECK(value_at(m, "a", 999) == "compacted");
  CHECK(value_at(m, "a", 1000) == "2");
  CHECK(changes(m, 3) ==
        "the changes of revision 3 are compacted: the oldest available is revision 1001");
  CHECK(m.apply({put("a", "3")}).revision == 1001);
  CHECK(changes(m, 1001) == "1001+a=3(2) ");
  CHECK(m.apply(BumpRevision{1000}).code == Code::kInvalid);
  CHECK(m.apply(BumpRevision{kBumpRevisionMax + 1}).code == Code::kInvalid);
  CHECK(m.machine->revision() == 1001);
  m.apply(Compact{1001, 100});  // removes all earlier changes
  CHECK(m.table_size(kTableDeletions) == 0);
  CHECK(m.table_size(kTableChanges) == 0);
  CHECK(m.apply(BumpRevision{1001}).code == Code::kOk);  // repeated
  CHECK(m.apply(BumpRevision{kBumpRevisionMax}).code == Code::kOk);
  Op timed = put("a", "4");
  timed.ttl_ms = kTtlMsMin;
  CHECK(m.apply({timed}).revision == kBumpRevisionMax + 1);
  m.reopen();
  CHECK(m.machine->revision() == kBumpRevisionMax + 1);
}

}  // namespace kvstore::kv::test::history_test
