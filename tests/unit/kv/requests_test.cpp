// Goal: a request with an id takes effect once, retries get the first response, a different request
// with that id is rejected, and stored results stay within their limits.
// Method: one case per rule; machines are opened again and their stores replaced between a request
// and its retry; limits are small except where the real ones are reached.
#include "kv/apply/requests.hpp"

#include <algorithm>

#include "kv/commands/fingerprint.hpp"
#include "kv_testing.hpp"

namespace kvstore::kv::test::requests_test {
namespace {

// Adds a request id as the engine does. `contents` has one element per upload.
Txn under_id(const std::string& id, Txn txn, const std::vector<Fingerprint>& contents = {},
             const std::string& principal = "") {
  const Fingerprint fingerprint = fingerprint_of(txn, contents);
  txn.request = RequestId{principal, id, fingerprint};
  return txn;
}

Txn put_once(const std::string& id, const std::string& key, const std::string& value) {
  return under_id(id, txn({put(key, value, kOpPrev), get(key)}));
}

CommandResult replay_of(CommandResult first) {
  first.replayed = true;
  return first;
}

size_t count_prefix(Machine& m, Bytes prefix) {
  MemoryData data = m.store.data();
  return static_cast<size_t>(
      std::count_if(data.tables[kTableSystem].begin(), data.tables[kTableSystem].end(),
                    [&](const auto& pair) { return pair.first.starts_with(prefix); }));
}

Fingerprint hash_of(const std::string& bytes) {
  ContentHash hash;
  hash.add(bytes);
  return hash.sum();
}

}  // namespace

TEST_CASE("a retry replays the first response in the same batch, later and after a restart") {
  Machine m;
  m.apply({put("k", "before")});
  const Txn once = put_once("id", "k", "v");
  auto together = m.apply(std::vector<Command>{once, once, txn({put("other", "x")}), once});
  REQUIRE(together[0].code == Code::kOk);
  CHECK(together[0].revision == 2);
  CHECK_FALSE(together[0].replayed);
  CHECK(together[1] == replay_of(together[0]));
  CHECK(together[3] == replay_of(together[0]));
  CHECK(together[3].ops[0].items[0].value == "before");
  CHECK(together[3].ops[1].items[0].key == "k");
  CHECK(m.apply(once) == replay_of(together[0]));
  m.reopen();
  CHECK(m.apply(once) == replay_of(together[0]));
  CHECK(m.machine->revision() == 3);
  CHECK(m.item("k").version == 2);
  CHECK(m.machine->progress().request_records == 1);
}

TEST_CASE("a snapshot includes the stored responses") {
  Machine m, other;
  const Txn once = put_once("id", "k", "v");
  const CommandResult first = m.apply(once);
  other.apply({put("other", "x")});
  other.store.replace(m.store.data());
  REQUIRE(other.machine->reload().ok());
  CHECK(other.machine->progress().request_records == 1);
  other.index = 1;
  CHECK(other.apply(once) == replay_of(first));
}

TEST_CASE("another request under the id is refused, and has no effect") {
  Machine m;
  const CommandResult first = m.apply(put_once("id", "k", "v"));
  for (const Txn& other :
       {put_once("id", "k", "w"), put_once("id", "l", "v"),
        under_id("id", txn({put("k", "v"), get("k")})), under_id("id", txn({del("k")}))}) {
    const CommandResult r = m.apply(other);
    CHECK(r.code == Code::kConflict);
    CHECK(r.message == "the request id was used for another request");
    CHECK(r.revision == 1);
    CHECK_FALSE(r.replayed);
    CHECK(r.ops.empty());
  }
  CHECK(m.machine->revision() == 1);
  CHECK(m.apply(put_once("id", "k", "v")) == replay_of(first));
}

TEST_CASE("request ids of different principals do not collide") {
  Machine m;
  const Txn write = txn({put("k", "v")});
  auto run = [&](const std::string& principal, const std::string& id) {
    return m.apply(under_id(id, write, {}, principal)).replayed;
  };
  CHECK_FALSE(run("", "ab"));
  CHECK_FALSE(run("a", "b"));
  CHECK_FALSE(run("ab", "ab"));
  CHECK(run("a", "b"));
  CHECK(m.machine->revision() == 3);
}

TEST_CASE("a failed condition is replayed even if the condition now holds") {
  Machine m;
  const Txn create =
      under_id("id", txn({compare(Compare::Target::kVersion, Compare::Op::kEq, key_range("k"), 0)},
                         {put("k", "mine")}, {get("k")}));
  m.apply({put("k", "theirs")});
  const CommandResult refused = m.apply(create);
  CHECK_FALSE(refused.succeeded);
  m.apply({del("k")});
  CHECK(m.apply(create) == replay_of(refused));
  CHECK_FALSE(m.has("k"));
}

TEST_CASE("a rejected request is not stored, so its id can be reused") {
  Machine m;
  const Fingerprint content = hash_of("data");
  const Txn first = under_id("id", txn({put_upload("k", 5, 4)}), {content});
  CHECK(m.apply(first).code == Code::kCancelled);  // its upload was swept
  m.apply(UploadPart{6, 0, "data"});
  const Txn second = under_id("id", txn({put_upload("k", 6, 4)}), {content});
  CHECK(m.apply(second).code == Code::kOk);
  CHECK(m.apply(first).replayed);
  CHECK(m.item("k").version == 1);
  Txn no_id = txn({put("k", "v")});
  no_id.request = RequestId();
  CHECK(m.apply(no_id).code == Code::kInvalid);
  no_id.request->id = std::string(kRequestIdBytesMax + 1, 'x');
  CHECK(m.apply(no_id).code == Code::kInvalid);
  no_id.request->id = "x";
  no_id.request->principal = std::string(kPrincipalBytesMax + 1, 'x');
  CHECK(m.apply(no_id).code == Code::kInvalid);
  CHECK(m.machine->progress().request_records == 1);
}

TEST_CASE("the parts of a retried or rejected upload are removed") {
  Machine m;
  const Fingerprint content = hash_of("data"), other = hash_of("atad");
  m.apply(UploadPart{5, 0, "data"});
  const Txn once = under_id("id", txn({put_upload("k", 5, 4)}), {content});
  REQUIRE(m.apply(once).code == Code::kOk);
  // Each attempt uploads again, under an upload id of its own.
  m.apply(UploadPart{6, 0, "data"});
  CHECK(m.apply(under_id("id", txn({put_upload("k", 6, 4)}), {content})).replayed);
  m.apply(UploadPart{7, 0, "atad"});
  CHECK(m.apply(under_id("id", txn({put_upload("k", 7, 4)}), {other})).code == Code::kConflict);
  CHECK(m.machine->progress().open_uploads == 0);
  CHECK(m.stored_parts(5) == 1);
  CHECK(m.stored_parts(6) == 0);
  CHECK(m.stored_parts(7) == 0);
}

TEST_CASE("large results are kept without values, or without items, and say so") {
  Machine m;
  const std::string value(kRequestResultBytesMax, 'v');
  m.apply({put("k", value)});
  const Txn replace = put_once("replace", "k", "small");
  CHECK(m.apply(replace).ops[0].items[0].value == value);
  CommandResult again = m.apply(replace);
  CHECK(again.replayed);
  CHECK(again.shortened);
  CHECK(again.ops[0].items[0].key == "k");
  CHECK(again.ops[0].items[0].value.empty());
  CHECK(again.ops[0].items[0].value_bytes == value.size());
  CHECK(again.ops[1].items[0].mod_revision == 2);
  // Even the longest key does not cause the result of a single operation to be shortened.
  const std::string key(kKeyBytesMax, 'y');
  const Txn long_key = put_once("long", key, "small");
  m.apply(long_key);
  again = m.apply(long_key);
  CHECK_FALSE(again.shortened);
  CHECK((again.ops[1].items[0].key == key));

  const Txn list = under_id("list", txn({get(all(), kOpKeysOnly), del("absent")}));
  CHECK(m.apply(list).ops[0].items.size() == 2);
  again = m.apply(list);
  CHECK(again.shortened);
  CHECK(again.ops[0].items.empty());
  CHECK(again.ops[0].count == 2);
  CHECK(again.ops.size() == 2);
  const MemoryData data = m.store.data();
  for (const auto& [stored_key, record] : data.tables.at(kTableSystem)) {
    if (stored_key.starts_with(kRequestPrefix)) CHECK(record.size() < kRequestResultBytesMax + 64);
  }
}

TEST_CASE("responses expire by log time, a few per command, except the newest") {
  Machine m({.records_max = 1000, .keep_ms = 100});
  for (int i = 0; i < 10; i++) {
    m.time_ms = 1000 + static_cast<uint64_t>(i);
    m.apply(put_once("id" + std::to_string(i), "k", "v"));
  }
  m.time_ms = 1099;
  m.apply({put("k", "x")});
  CHECK(m.machine->progress().request_records == 10);
  m.time_ms = 1100;  // the first record expires; any transaction removes it
  m.apply({put("k", "x")});
  CHECK(m.machine->progress().request_records == 9);
  CHECK_FALSE(m.apply(put_once("id0", "k", "v")).replayed);
  CHECK(m.apply(put_once("id1", "k", "v")).replayed);
  m.time_ms = 5000;
  m.apply(Checkpoint{});
  CHECK(m.machine->progress().request_records == 10 - kRequestsRemovedMax);
  m.reopen();
  for (int i = 0; i < 10; i++) m.apply(Checkpoint{});
  CHECK(m.machine->progress().request_records == 1);
  CHECK(m.apply(put_once("id0", "k", "v")).replayed);
  m.time_ms = 100;  // time never goes back
  m.apply(put_once("new", "k", "v"));
  CHECK(m.machine->progress().request_records == 2);
  m.apply(Checkpoint{});
  CHECK(count_prefix(m, kRequestPrefix) == 1);
}

TEST_CASE("a retry that comes after its response was dropped is refused, never executed") {
  Machine m({.records_max = 2, .keep_ms = 1000});
  auto since = [](uint64_t revision, Txn txn) {
    txn.request->revision = revision;
    return txn;
  };
  const Txn mine = since(1, put_once("mine", "k", "mine"));
  m.apply(RaiseLevel{kRequestRevisionLevel});
  REQUIRE(m.apply(mine).code == Code::kOk);
  m.apply({put("k", "theirs")});
  CHECK(m.apply(mine).replayed);
  for (const char* id : {"a", "b"}) m.apply(since(2, put_once(id, "other", "v")));
  for (int restart = 0; restart < 2; restart++, m.reopen()) {
    const CommandResult late = m.apply(mine);
    CHECK(late.code == Code::kCompacted);
    CHECK(late.message.find("knew only revision 1") != std::string::npos);
  }
  CHECK(m.item("k").value == "theirs");
  // Without a revision, a retry is indistinguishable from a new request.
  CHECK(m.apply(since(0, mine)).code == Code::kOk);
}

TEST_CASE("a late retry is refused in an empty store, too") {
  Machine m({.records_max = 2, .keep_ms = 1000});
  m.apply(RaiseLevel{kRequestRevisionLevel});
  Txn mine = under_id("mine", txn({get("k")}));
  mine.request->revision = 1;
  REQUIRE(m.apply(mine).revision == 0);
  for (const char* id : {"a", "b", "c"}) m.apply(under_id(id, txn({get("k")})));
  const CommandResult late = m.apply(mine);
  CHECK(late.code == Code::kCompacted);
  mine.request = under_id("another", {}).request;
  mine.request->revision = late.revision;
  CHECK(m.apply(mine).code == Code::kOk);
}

TEST_CASE("a new request can always prove that it is new") {
  Machine m({.records_max = 2, .keep_ms = 1000});
  m.apply(RaiseLevel{kRequestRevisionLevel});
  // Nothing is written, so every response has the newest revision.
  for (const char* id : {"a", "b", "c"}) m.apply(under_id(id, txn({get("k")})));
  m.apply({put("k", "v")});
  for (const char* id : {"d", "e", "f"}) m.apply(under_id(id, txn({get("k")})));
  Txn fresh = put_once("new", "k", "w");
  fresh.request->revision = m.machine->revision();
  const CommandResult refused = m.apply(fresh);
  REQUIRE(refused.code == Code::kCompacted);
  fresh.request->revision = refused.revision;
  CHECK(m.apply(fresh).code == Code::kOk);
  CHECK(m.item("k").value == "w");
}

TEST_CASE("from feature level 4, every node records dropped responses identically") {
  Machine m({.records_max = 2, .keep_ms = 1000});
  for (const char* id : {"a", "b", "c"}) m.apply(put_once(id, "k", "v"));
  CHECK(count_prefix(m, kDroppedRequestsKey) == 0);
  m.apply(RaiseLevel{kRequestRevisionLevel});
  m.apply(put_once("d", "k", "v"));
  CHECK(count_prefix(m, kDroppedRequestsKey) == 1);
}

TEST_CASE("responses are stored and dropped in a batch as they are one by one") {
  Machine together({.records_max = 3, .keep_ms = 50}), single({.records_max = 3, .keep_ms = 50});
  std::vector<std::string> encoded;
  std::vector<LogEntry> entries;
  for (uint64_t i = 0; i < 300; i++) {
    encoded.push_back(encode_command(put_once("id" + std::to_string(i % 7), "k", "v")));
    stamp_time(&encoded.back(), 1000 + i * (i % 50 == 49 ? 10 : 5));
  }
  for (const std::string& bytes : encoded)
    entries.push_back({1, entries.size() + 1, LogEntry::Kind::kCommand, bytes});
  std::vector<CommandResult> results, one;
  REQUIRE(together.machine->apply(entries, &results).ok());
  for (size_t i = 0; i < entries.size(); i++) {
    REQUIRE(single.machine->apply({&entries[i], 1}, &one).ok());
    CHECK(one[0] == results[i]);
  }
  CHECK((together.store.data().contents() == single.store.data().contents()));
  CHECK(together.machine->progress().request_records <= 3);
}

TEST_CASE("at most 100,000 responses are kept") {
  constexpr uint64_t kMax = 100'000, kBatch = 1000;
  Machine m;
  auto id = [](uint64_t n) { return "id" + std::to_string(n); };
  for (uint64_t n = 0; n < kMax + kBatch; n += kBatch) {
    std::vector<Command> commands;
    for (uint64_t i = 0; i < kBatch; i++) commands.push_back(put_once(id(n + i), "k", "v"));
    m.apply(commands);
    if (n == kMax - kBatch) CHECK(m.apply(put_once(id(0), "k", "v")).replayed);
  }
  CHECK(m.machine->progress().request_records == kMax);
  CHECK(count_prefix(m, kRequestPrefix) == kMax);
  CHECK(m.apply(put_once(id(kBatch), "k", "v")).replayed);
  CHECK_FALSE(m.apply(put_once(id(kBatch - 1), "k", "v")).replayed);
}

TEST_CASE("damaged records of requests stop the machine") {
  const Txn once = put_once("id", "k", "v");
  // With one of the three records replaced, or removed.
  auto stopped = [&](uint64_t number, const std::string& value) {
    Machine m({.records_max = 3, .keep_ms = 1000});
    for (const char* id : {"id", "id2", "id3"}) m.apply(put_once(id, "k", "v"));
    MemoryData data = m.store.data();
    data.tables[kTableSystem].erase(request_key(number));
    if (!value.empty()) data.tables[kTableSystem][request_key(number)] = value;
    m.store.replace(data);
    if (Status s = m.machine->reload(); !s.ok()) return s.code();
    std::vector<CommandResult> results;
    return m.try_apply({once, put_once("id4", "k", "v")}, &results).code();
  };
  auto record = [&](const Fingerprint& fingerprint, Bytes id, Bytes result) {
    return encode_request({1000, fingerprint, "", id, result});
  };
  const Fingerprint same = once.request->fingerprint;
  const std::string result = encode_result({});
  CHECK(stopped(1, record({}, "id", result)) == Code::kOk);  // a mismatch
  CHECK(stopped(1, record(same, "id", "x")) == Code::kCorrupt);
  CHECK(stopped(1, "x") == Code::kCorrupt);
  CHECK(stopped(2, "") == Code::kCorrupt);  // a gap
  CHECK(stopped(3, "") == Code::kOk);       // then there are only two
  CHECK(stopped(UINT64_MAX, "x") == Code::kCorrupt);
}

TEST_CASE("a fingerprint covers the whole request and nothing specific to the attempt") {
  const std::vector<Fingerprint> none, one = {hash_of("data")}, other = {hash_of("datb")};
  const Txn base = txn({put("k", "v")});
  CHECK(fingerprint_of(base, none) == fingerprint_of(under_id("id", base), none));
  CHECK(fingerprint_of(base, none) == fingerprint_of(txn({put("k", "v")}), none));
  for (const Txn& different :
       {txn({put("k", "w")}), txn({put("l", "v")}), txn({put("k", "v", kOpPrev)}),
        txn({put("k", "v"), get("k")}), txn({}, {}, {put("k", "v")}),
        txn({compare(Compare::Target::kVersion, Compare::Op::kGt, key_range("k"), 0)},
            {put("k", "v")})})
    CHECK(fingerprint_of(base, none) != fingerprint_of(different, none));
  CHECK(fingerprint_of(txn({put_upload("k", 5, 4)}), one) ==
        fingerprint_of(txn({put_upload("k", 6, 4)}), one));
  CHECK(fingerprint_of(txn({put_upload("k", 5, 4)}), one) !=
        fingerprint_of(txn({put_upload("k", 5, 4)}), other));
  const std::vector<Fingerprint> both = {one[0], other[0]}, swapped = {other[0], one[0]};
  const Txn two = txn({put_upload("a", 5, 4), put_upload("b", 6, 4)});
  CHECK(fingerprint_of(two, both) != fingerprint_of(two, swapped));

  ContentHash pieces;
  const std::string bytes(3'000'000, 'x');
  for (size_t at = 0; at < bytes.size(); at += 700'001)
    pieces.add(Bytes(bytes).substr(at, 700'001));
  CHECK(pieces.sum() == hash_of(bytes));
}

}  // namespace kvstore::kv::test::requests_test
