// Goal: a malformed step or base is refused, changes nothing, and never stops the node.
// Method: each case damages one part of a valid input.
#include "kv/records/history.hpp"
#include "unit/mirror/site.hpp"

namespace kvstore::kv::test {
namespace {

TEST_CASE_FIXTURE(Pair, "a truncated step or record is refused") {
  const ApplyStep step = b.apply_step({KeyChange{3, {}, "k"}});
  for (MirrorCommand cut = command_of(step); !cut.step.empty();) {
    cut.step.pop_back();
    CHECK(b.refusal(cut).code == Code::kInvalid);
  }
  for (ApplyStep cut = step; cut.records.size() > 1;) {
    cut.records.pop_back();
    CHECK(b.refusal(cut).code == Code::kInvalid);
  }
  b.must(step);
}

TEST_CASE_FIXTURE(Pair, "a record that does not fit is refused with its whole revision") {
  const std::string large(kPartBytes + 1, 'x'), lease = encode_lease({1'000, 1});
  const KeyChange good{3, {}, "good", 1, 3, 0, 500};
  const auto event = [](const Strings& keys, const Strings& values) {
    return SystemEvent{2, 1'000, 0, keys, values};
  };
  const std::vector<std::vector<FeedRecord>> feeds = {
      {KeyChange{2, {}, "new", 1, 2}},
      {good, KeyChange{3, {}, "", 1, 3}},
      {good, KeyChange{3, {}, large, 1, 3}},
      {good, KeyChange{3, {}, "absent"}},
      {good, KeyChange{3, {}, "k", 3, 2}},
      {good, KeyChange{3, {}, "k", 2, 1}},
      {good, KeyChange{3, {}, "k", 2, 2, /*lease=*/8}},
      {good, KeyChange{3, {}, "k", 2, 2, 0, /*ttl_ms=*/1}},
      {good, KeyChange{3, {}, "k", 2, 2, 0, 0, large}},
      {good, KeyChange{3, {}, "k", 2, 2, 0, 0, {}, 9, /*upload_id=*/0}},
      {good, KeyChange{3, {}, "k", 2, 2, 0, 0, {}, 9, /*upload_id=*/1}},
      {good, good},
      {event({}, {})},
      {event({lease_key(8)}, {})},
      {event({"machine"}, {"x"})},
      {event({lease_key(8), lease_key(9)}, {lease, "x"})},
      {event({lease_key(private_lease_id(2, 0))}, {lease})},
      {event({"auth/state"}, {"x"})},
      {event({"auth/user/x"}, {"x"})},
      {event({"ns/"}, {encode_namespace({})})},
      {event({"ns/absent"}, {""})},
      {StoredRequest{1, "x"}},
      {FeedPosition{kRevisionMax + 1}}};
  for (const auto& records : feeds) {
    INFO("feed " << &records - feeds.data());
    b.refusal(b.apply_step(records));
  }
  CHECK_FALSE(b.run(b.apply_step({good, KeyChange{9, {}, "absent"}})).succeeded);
  CHECK(b.revision() == 3);
  CHECK(b.state().position.revision == 3);
}

// The source has records of all kinds.
struct FullSource : Pair {
  FullSource() {
    a.must(sample_rules(auth::Mode::kOff));
    a.must(NamespaceChange{"n"});
    a.must(put_once("id", 0));
    for (const uint64_t id : {1u, 2u, 3u}) a.must(upload_part(id, 0, 5));
    a.must(txn({put_upload("large", 1, 5), del("id")}));
    a.must(txn({put_upload("large", 2, 5)}));
  }
  void check_refused(Bytes base) { CHECK(b.refusal(b.install_step(base)).code == Code::kInvalid); }
  // Replaces a pair of the base, or removes it.
  void check_refused(uint32_t table, const std::string& key, std::optional<Bytes> value) {
    INFO("table " << table << ", key " << sdk::base64_encode(key));
    MemoryData data = a.store.data();
    data.tables[table].erase(key);
    if (value) data.tables[table][key] = *value;
    check_refused(base_of(data));
  }
};

TEST_CASE_FIXTURE(FullSource, "a base with a malformed pair is refused") {
  const MemoryData data = a.store.data();
  for (const uint32_t table : {kTableUser, kTableSystem, kTableDeletions, kTableChanges}) {
    for (const auto& [key, value] : data.tables.at(table)) {
      if (!value.empty() && !key.starts_with("event/")) check_refused(table, key, "\xff");
    }
  }
  check_refused(kTableCount, "k", "v");
  check_refused(kTableUser, "", data.tables.at(kTableUser).at("k"));
  check_refused(kTableSystem, "machine", std::nullopt);
  check_refused(kTableSystem, "machine", encode_machine({kRevisionMax + 1}));
  check_refused(kTableSystem, "feature", encode_feature(kFeatureLevelMax + 1));
  const std::string base = base_of(data);
  check_refused(base + base);
  check_refused(base.substr(0, base.size() - 1));
  b.install(a);
  CHECK(b.equals(a));
}

TEST_CASE_FIXTURE(FullSource, "a base whose pairs contradict each other is refused") {
  check_refused(kTableUser, "k", std::nullopt);
  check_refused(kTableSystem, lease_index_key(7, "k"), std::nullopt);
  check_refused(kTableSystem, lease_index_key(7, "large"), "");
  for (const uint64_t id : {1u, 2u, 3u}) {
    check_refused(kTableParts, part_key(id, 0), std::nullopt);
    check_refused(kTableParts, part_key(id, 0), "too long");
  }
  check_refused(kTableParts, "short", "v");
  check_refused(kTableUser, "future", encode_record({9, 9, 1, 0, 0, 0, {}}));
  check_refused(kTableChanges, change_key({9, 0}), encode_change({"k", {}, true}));
  check_refused(kTableDeletions, deletion_key("k", 9), encode_deletion(0));
  check_refused(kTableSystem, "requests", encode_dropped_requests(UINT64_MAX));
}

}  // namespace
}  // namespace kvstore::kv::test
