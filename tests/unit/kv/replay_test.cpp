// Goal: replaying the changes of a state machine on its earlier state gives the same keys, with
// bounded history and leases.  Changes that do not continue the state are refused.
// Method: random and fixed commands on a memory store.  The changes pass through the replay file.
#include "kv/apply/replayer.hpp"
#include "kv/mirror/queries.hpp"
#include "kv/records/namespace_records.hpp"
#include "kv/watch/change_reader.hpp"
#include "support/sample_rules.hpp"
#include "unit/kv/command_generator.hpp"
#include "wire/replay_file.hpp"

namespace kvstore::kv::test::replay_test {
namespace {

constexpr uint64_t kNewRevision = 1'000'000;

std::string whole_value(View& view, Bytes key, uint64_t bytes) {
  std::string value;
  REQUIRE(read_value(view, 0, key, 0, bytes, [&](Bytes piece) { value.append(piece); }).ok());
  return value;
}

std::vector<Item> items_of(Machine& m) {
  auto view = m.store.open_view();
  std::vector<Item> items;
  const auto take = [&](const ItemView& item) {
    items.push_back(m.item(std::string(item.key)));
    return true;
  };
  REQUIRE(scan_items(**view, 0, all(), 0, 0, UINT64_MAX, take).ok());
  for (Item& item : items) item.value = whole_value(**view, item.key, item.value_bytes);
  return items;
}

// Appends the changes of the newest revision to a replay file.
void record_revision(Machine& m, std::string* file) {
  auto view = m.store.open_view();
  const auto take = [&](const ChangeView& change) {
    const ItemView& now = change.now;
    const std::string value =
        now.in_parts ? whole_value(**m.store.open_view(), now.key, now.value_bytes) : "";
    for (size_t at = 0; at < value.size(); at += kPartBytes)
      wire::append_replay_part(file, Bytes(value).substr(at, kPartBytes));
    wire::append_replay_change(file, {change.revision,
                                      {},
                                      now.key,
                                      now.version,
                                      now.create_revision,
                                      now.lease,
                                      now.ttl_ms,
                                      now.value});
    return true;
  };
  REQUIRE(read_changes(**view, {m.machine->revision(), 0}, {.range = all()}, take).ok());
}

Status replay(Machine* m, const std::vector<KeyChange>& changes, const ReplayLimits& limits = {}) {
  Result<Replayer> replayer = Replayer::open(&m->store, limits);
  REQUIRE(replayer.ok());
  for (const KeyChange& change : changes) {
    if (Status s = replayer->add(change); !s.ok()) return s;
  }
  Status finished = replayer->finish(kNewRevision);
  m->reopen();
  m->index = m->machine->applied_index();
  return finished;
}

using Ttls = std::map<uint64_t, uint64_t>;

Ttls leases_of(Machine& m) {
  m.reopen();
  Ttls ttls;
  const LeaseChanges all = m.machine->take_lease_changes();
  for (const LeaseChange& lease : all.changes) ttls[lease.id] = lease.ttl_ms;
  return ttls;
}

TEST_CASE("replay: random commands give the same keys") {
  for (uint64_t seed = 1; seed <= 12; seed++) {
    CAPTURE(seed);
    Generator generator(seed, {.more_keys = 20});
    Machine original, copy;
    original.apply(RaiseLevel{kFeatureLevelFloor});
    for (int i = 0; i < 100; i++) original.apply(generator.next().command);
    copy.store.replace(original.store.data());
    std::string file;
    for (int i = 0; i < 300; i++) {
      const uint64_t before = original.machine->revision();
      original.apply(generator.next().command);
      const uint64_t after = original.machine->revision();
      if (after != before && after >= original.machine->oldest_watchable())
        record_revision(original, &file);
    }

    const ReplayLimits limits = seed % 2 == 0 ? ReplayLimits{5'000, 1'000, 2} : ReplayLimits{};
    Result<Replayer> replayer = Replayer::open(&copy.store, limits);
    REQUIRE(replayer.ok());
    wire::ReplayFileReader reader(&*replayer);
    for (size_t at = 0, piece = 1; at < file.size(); at += piece, piece += piece / 4 + 1)
      REQUIRE(reader.feed(Bytes(file).substr(at, piece)).to_string() == Status().to_string());
    REQUIRE(replayer->finish(kNewRevision).to_string() == Status().to_string());
    copy.reopen();
    CHECK((items_of(copy) == items_of(original)));
    CHECK(copy.machine->revision() == kNewRevision);
    CHECK(copy.machine->compacted_revision() == kNewRevision);
  }
}

TEST_CASE("replay: access rules and quotas reject nothing, and apply again afterwards") {
  Machine m;
  m.apply({RaiseLevel{kFeatureLevelFloor}, NamespaceChange{"n/", false, 1, 0}});
  REQUIRE(m.apply(kvstore::test::sample_rules(auth::Mode::kOn)).code == Code::kOk);
  REQUIRE(replay(&m, {{2, {}, "n/a", 1, 2, 0, 0, "1"}, {3, {}, "n/b", 1, 3, 0, 0, "22"}}).ok());
  CHECK((*read_namespaces(**m.store.open_view()) == std::vector{Namespace{"n/", 1, 0, 2, 9}}));
  CHECK(m.apply({put("a", "1")}).code == Code::kUnauthenticated);
}

TEST_CASE("replay: events change the access rules and namespaces, and none may be missing") {
  using kvstore::test::rules_change;
  Machine source, copy;
  for (Machine* m : {&source, &copy}) m->apply(RaiseLevel{kMirrorLevel});
  auth::Change revocation = rules_change(1, auth::Mode::kOff);
  revocation.deletes = {std::string(auth::kUserPrefix) + "bob"};
  for (const Command& command :
       std::vector<Command>{kvstore::test::sample_rules(auth::Mode::kOff), revocation,
                            rules_change(2, auth::Mode::kOn)}) {
    source.apply(
        {NamespaceChange{"n/", false, 7, 0}, NamespaceChange{"x/"}, NamespaceChange{"x/", true}});
    REQUIRE(source.apply(command).code == Code::kOk);
  }
  const FeedPage page = *serve_query(**source.store.open_view(), FeedQuery{.only_rules = true});
  std::vector<FeedRecord> records = *decode_feed(page.records);
  Code expected = Code::kOk;
  SUBCASE("all") {}
  SUBCASE("without the revocation") {
    records.erase(records.begin() + 7);
    expected = Code::kCorrupt;
  }
  std::string file;
  wire::append_replay_change(&file, {2, {}, "n/a", 1, 2, 0, 0, "1"});
  for (const FeedRecord& record : records) {
    if (const auto* event = std::get_if<SystemEvent>(&record))
      wire::append_replay_event(&file, *event);
  }
  const std::string secret(auth::kSecretBytes, 'n');
  Result<Replayer> replayer = Replayer::open(&copy.store, {}, secret);
  REQUIRE(wire::ReplayFileReader(&*replayer).feed(file).ok());
  REQUIRE(replayer->finish(kNewRevision).code() == expected);
  if (expected != Code::kOk) return;
  copy.reopen();
  const auth::RulesPtr rules = copy.machine->rules();
  CHECK((rules->mode() == auth::Mode::kOn && rules->user("alice") && !rules->user("bob")));
  CHECK(rules->settings().session_secret == secret);
  CHECK((*read_namespaces(**copy.store.open_view()) == std::vector{Namespace{"n/", 7, 0, 1, 4}}));
}

TEST_CASE("replay: leases get the TTL that the backup knows, and those without keys end") {
  Machine m;
  m.apply({LeaseGrant{1, 1'000}, LeaseGrant{2, 2'000}, LeaseGrant{3, 3'000}});
  m.apply({put_leased("a", "", 1), put_leased("b", "", 2)});
  REQUIRE(replay(&m, {{2, {}, "a", 0, 0, 0, 0, ""},
                      {3, {}, "a", 1, 3, 1, 7'000, ""},  // the id was granted again
                      {3, {}, "c", 1, 3, 2, 0, ""},
                      {4, {}, "d", 1, 4, 4, 0, ""},
                      {5, {}, "e", 1, 5, 5, 5'000, ""},
                      {6, {}, "e", 0, 0, 0, 0, ""}})
              .ok());
  CHECK((leases_of(m) == Ttls{{1, 7'000}, {2, 2'000}, {4, kUnknownLeaseTtlMs}}));
}

TEST_CASE("replay: a lease id that is granted again gets its TTL, although it was seen too early") {
  Machine m;
  m.apply(LeaseGrant{1, 1'000});
  m.apply(txn({put_leased("a", "", 1)}));
  REQUIRE(
      replay(&m, {{2, {}, "a", 2, 1, 1, 7'000, ""},  // a late agent gets the TTL of the next grant
                  {3, {}, "a", 0, 0, 0, 0, ""},
                  {4, {}, "a", 1, 4, 1, 7'000, ""}})
          .ok());
  CHECK((leases_of(m) == Ttls{{1, 7'000}}));
}

TEST_CASE("replay: a put keeps a lease that was ending in the base") {
  Limits limits;
  limits.lease_end_keys_max = 1;
  Machine m(limits);
  m.apply(LeaseGrant{1, 1'000});
  m.apply({put_leased("a", "", 1), put_leased("b", "", 1)});
  m.apply(LeaseEnd{{{1, 0}}});
  REQUIRE(replay(&m, {{3, {}, "b", 2, 1, 1, 0, "kept"}}).ok());
  CHECK(m.item("b").value == "kept");
  CHECK(m.item("b").lease == 1);
}

TEST_CASE("replay: history and leases do not grow with the number of changes") {
  Machine m;
  Result<Replayer> replayer = Replayer::open(&m.store, {10'000, 2'000, 10});
  for (uint64_t i = 1; i <= 500; i++)
    REQUIRE(replayer->add({i, {}, "k", i, 1, i, 1'000, "v"}).ok());
  CHECK(m.item("k").version > 480);
  CHECK(m.table_size(kTableChanges) < 50);
  CHECK(leases_of(m).size() < 25);
}

TEST_CASE("replay: changes that do not continue the state are refused") {
  std::vector<KeyChange> too_many(2 * kTxnChangesMax + 2, {2, {}, "a", 0, 0, 0, 0, ""});
  const std::pair<std::vector<KeyChange>, const char*> cases[] = {
      {{{2, {}, "a", 3, 1, 0, 0, ""}}, "revision 2 do not fit"},  // a version is missing
      {{{2, {}, "a", 2, 7, 0, 0, ""}}, "revision 2 do not fit"},  // another key of this name
      {{{2, {}, "b", 0, 0, 0, 0, ""}}, "revision 2 do not fit"},  // it does not exist
      {{{1, {}, "a", 2, 1, 0, 0, ""}}, "revision 1 follows revision 1"},
      {{{2, {}, "a", 2, 1, 0, 5, ""}}, "invalid ttl"},
      {too_many, "too many changes"}};
  for (const auto& [changes, message] : cases) {
    Machine m;
    m.apply({put("a", "1")});
    const Status status = replay(&m, changes);
    CHECK(status.code() == Code::kCorrupt);
    CHECK_MESSAGE(status.message().find(message) != std::string::npos, status.message());
  }
}

TEST_CASE("replay: malformed records are refused") {
  using namespace std::string_view_literals;
  for (const Bytes file : {"\xff\xff\xff\x7f"sv, "\1\0\0\0\2"sv, "\7\0\0\0\3\1\0\0\0\0\0"sv,
                           "\7\0\0\0\4\1\0\0\0\0\0"sv}) {
    Machine m;
    Result<Replayer> replayer = Replayer::open(&m.store);
    CHECK(wire::ReplayFileReader(&*replayer).feed(file).code() == Code::kCorrupt);
  }
}

}  // namespace
}  // namespace kvstore::kv::test::replay_test
