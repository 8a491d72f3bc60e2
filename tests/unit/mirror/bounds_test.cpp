// Goal: the feed and the steps work up to each of their limits, and fail clearly beyond it.
// Method: data that reaches the real limits.
#include "kv/mirror/event_log.hpp"
#include "unit/mirror/site.hpp"

namespace kvstore::kv::test {
namespace {

// Puts `count` values of kPartBytes.
Txn put_mebibytes(const char* prefix, uint64_t count) {
  Txn all;
  for (uint64_t i = 0; i < count; i++)
    all.then_ops.push_back(put(fmt::format("{}{}", prefix, i), part_bytes(i, 0, kPartBytes)));
  return all;
}

// Returns a step with one revision, which changes the keys "n0", "n1"... like `change`.
ApplyStep change_many(Site& standby, uint64_t count, KeyChange change) {
  ApplyStep step = standby.apply_step({});
  change.revision = change.create_revision = standby.revision() + 1;
  for (uint64_t i = 0; i < count; i++) {
    const std::string key = fmt::format("n{}", i);
    change.key = key;
    append_feed_record(change, &step.records);
  }
  return step;
}

TEST_CASE_FIXTURE(Pair, "a page ends between revisions, or inside a large one") {
  Site partial;
  partial.follow(a, false, {"peer", "peer.example", {}, {"x"}, true});
  for (int i = 0; i < 5; i++) a.must(put_mebibytes("y", 1));
  CHECK(b.catch_up(a) == 2);
  Txn large = put_mebibytes("x", 16);
  large.then_ops.push_back(put("z", "v"));
  large.request = put_once("id", 0).request;
  a.must(large);
  CHECK(a.feed({b.state().position})->next_change == 8);
  CHECK(b.catch_up(a) == 3);
  CHECK(b.equals(a));
  CHECK(partial.catch_up(a) == 3);  // the values of other keys are not read
  CHECK((describe_keys(*partial.view(), "x") == describe_keys(*a.view(), "x")));
  CHECK_FALSE(partial.has("z"));
}

TEST_CASE_FIXTURE(Pair, "a value of several pages is copied after it was replaced") {
  std::string value;
  for (uint32_t part = 0; part < 9; part++) value += part_bytes(1, part, kPartBytes - 1);
  a.must(txn({put_upload("k", a.upload(value), value.size())}));
  a.must(txn({del("k")}));
  b.catch_up(a);
  CHECK(describe_keys(*b.view(), "k", 3).find(digest_of_value(value)) != std::string::npos);
}

TEST_CASE_FIXTURE(Pair, "the event log keeps its limit, and a reader behind it needs a base") {
  auth::Role role = app_role(auth::kRead);
  role.permissions.assign(4, {auth::kRead, prefix(std::string(60'000, 'p'))});
  const auto change = [&](const auto&... roles) {
    a.must(rules_change(a.machine->rules_stamp(), auth::Mode::kOff, roles...));
  };
  const FeedPosition start = a.head();
  while (a.head().events + auth::kRecordBytesMax < kEventLogBytesMax) change(role);
  CHECK(b.catch_up(a) == 4);
  for (int i = 0; i < 10; i++) change(role);
  CHECK(a.feed({start}).status().code() == Code::kCompacted);
  CHECK(base_of(a.store.data()).size() < kEventLogBytesMax + auth::kRecordBytesMax);
  b.catch_up(a);
  CHECK(b.equals(a));

  change(role, role, role, role, role);  // too large for one event
  CHECK(a.feed({b.state().position}).status().code() == Code::kCompacted);
}

TEST_CASE_FIXTURE(Pair, "a compaction keeps exactly the events that a reader can still use") {
  a.must(LeaseGrant{8, 1'000});
  a.must(Compact{2, 10});
  CHECK(read_event_bounds(*a.view())->begin == b.state().position.events);
  b.catch_up(a);
  CHECK(b.equals(a));
}

TEST_CASE_FIXTURE(Pair, "a revision has a limit on its changes and on its TTLs") {
  for (const auto& [most, ttl_ms] : {std::pair(kTxnChangesMax, 500u), {kApplyChangesMax, 0u}}) {
    const KeyChange change{.version = 1, .ttl_ms = ttl_ms};
    CHECK(b.refusal(change_many(b, most + 1, change)).reason == Reason::kTxnTooLarge);
    CHECK(b.run(change_many(b, most, change)).succeeded);
  }
}

TEST_CASE_FIXTURE(Pair, "a step has a limit on the bytes that it replaces") {
  constexpr uint64_t kCount = kApplyBytesMax / kPartBytes + 1;
  const std::string value(kPartBytes, 'v');
  for (uint64_t i = 0; i < kCount; i++)
    b.must(b.apply_step({KeyChange{i + 3, {}, fmt::format("n{}", i), 1, i + 3, 0, 0, value}}));
  CHECK(b.run(change_many(b, kCount, {})).reason == Reason::kTxnTooLarge);

  ApplyStep two = change_many(b, kTxnHistoryBytesMax / kPartBytes, {});
  append_feed_record(KeyChange{b.revision() + 2, {}, "k"}, &two.records);
  CHECK_FALSE(b.run(two).succeeded);
  CHECK_FALSE(b.has("n0"));
  CHECK(b.has("k"));
}

TEST_CASE_FIXTURE(Pair, "a step has a limit on its size") {
  for (uint32_t part = 0; part <= kApplyBytesMax / kPartBytes; part++)
    b.must(upload_part(1, part, kPartBytes));
  const ApplyStep step{b.version(), b.state().position, {}, 1, kApplyBytesMax + kPartBytes};
  CHECK(b.run(step).reason == Reason::kTxnTooLarge);
  CHECK(b.machine->progress().open_uploads == 0);
}

TEST_CASE_FIXTURE(Pair, "a step has a limit on its records") {
  ApplyStep step = b.apply_step({});
  for (uint64_t i = 0; i < 1'000'000; i++) append_feed_record(FeedPosition(), &step.records);
  b.must(step);
  append_feed_record(FeedPosition(), &step.records);
  CHECK(b.refusal(step).reason == Reason::kTxnTooLarge);
}

TEST_CASE_FIXTURE(Pair, "a peer has limits on its texts and lists") {
  const MirrorPeer largest{std::string(kMirrorTextBytesMax, 'i'), "address",
                           Strings(kMirrorChainMax, "u"), Strings(kMirrorPrefixesMax, "p"), true};
  std::vector<MirrorPeer> wrong(5, largest);
  wrong[0].id += 'i';
  wrong[1].address.clear();
  wrong[2].upstream.emplace_back("u");
  wrong[3].prefixes.emplace_back("p");
  wrong[4].own_rules = false;
  for (const MirrorPeer& peer : wrong) {
    CHECK(a.refusal(DemoteStep{0, peer}).code == Code::kInvalid);
    CHECK(a.refusal(FollowStep{0, peer, 0, {9}, true}).code == Code::kInvalid);
  }
  CHECK(a.feed({.prefixes = wrong[3].prefixes}).status().code() == Code::kInvalid);
  a.must(FollowStep{0, largest, 0, {9}, true});
}

}  // namespace
}  // namespace kvstore::kv::test
