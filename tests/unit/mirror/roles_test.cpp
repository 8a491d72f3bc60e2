// Goal: a store changes its role only as core/kv/mirror/README.md says, and no change of the
// primary reuses a revision or repeats a request.
// Method: steps on two or three state machines.
#include <optional>

#include "unit/mirror/site.hpp"

namespace kvstore::kv::test {
namespace {

using enum MirrorRole;

// Gives the pair's standby a role, at epoch 1 and revision 2.
void give_role(Pair& pair, MirrorRole role) {
  Site& site = pair.b;
  if (role == kCopying || role == kStandby) {
    site.must(FollowStep{site.version(), some_peer(), 1, {9}, role == kCopying});
  } else {
    site.switch_from(pair.a);
    if (role != kPrimary)
      site.must(DemoteStep{site.version(), some_peer(), role == kFenced ? 2u : 1u});
  }
  site.reopen();
  REQUIRE(site.state().role == role);
}

TEST_CASE("each step leads from each role to the documented one, or is refused") {
  constexpr std::nullopt_t kNo = std::nullopt;
  const MirrorPeer peer = some_peer(), other{"other", "other.example"};
  struct Row {
    MirrorStep step;
    // From primary, copying, standby, demoted and fenced.
    std::array<std::optional<MirrorRole>, 5> to;
  };
  std::vector<Row> rows = {
      {FollowStep{0, peer, 2, {2}}, {kNo, kCopying, kStandby, kStandby, kNo}},
      {FollowStep{0, peer, 1, {2}}, {kNo, kCopying, kStandby, kNo, kNo}},
      {FollowStep{0, peer, 2, {3}}, {kNo, kCopying, kStandby, kNo, kNo}},
      {FollowStep{0, other, 2, {3}}, {}},
      {FollowStep{0, other, 2, {3}, true}, {kCopying, kCopying, kCopying, kCopying, kCopying}},
      {FollowStep{0, other, 2, {2}, true}, {}},
      {InstallStep{}, {kNo, kStandby, kStandby, kNo, kNo}},
      {ApplyStep{}, {kNo, kNo, kStandby, kNo, kNo}},
      {ReportStep{0, {"mirror"}}, {kNo, kCopying, kStandby, kDemoted, kFenced}},
      {DemoteStep{0, peer, 0}, {}},
      {DemoteStep{0, peer, 1}, {kDemoted, kNo, kNo, kNo, kNo}},
      {DemoteStep{0, peer, 2}, {kFenced, kNo, kNo, kNo, kNo}},
      {PromoteStep{0, Promotion::kNone}, {}},
      {PromoteStep{0, Promotion::kSwitch, {2}}, {kNo, kNo, kPrimary, kNo, kNo}},
      {PromoteStep{0, Promotion::kSwitch, {3}}, {}},
      {PromoteStep{0, Promotion::kSwitch, {2, 1'000}}, {}},
      {PromoteStep{0, Promotion::kSwitch, {2, 0, 1}}, {}},
      {PromoteStep{0, Promotion::kFailover}, {kNo, kNo, kPrimary, kPrimary, kPrimary}},
      {PromoteStep{0, Promotion::kDetach}, {kNo, kPrimary, kPrimary, kPrimary, kPrimary}}};
  Pair ahead;
  ahead.a.must(txn({put("k", "w")}));
  for (Row& row : rows) {
    for (size_t role = 0; role < row.to.size(); role++) {
      INFO("row " << &row - rows.data() << ", role " << role);
      Pair pair;
      Site& site = pair.b;
      give_role(pair, static_cast<MirrorRole>(role));
      if (auto* apply = std::get_if<ApplyStep>(&row.step)) *apply = site.apply_step({});
      if (auto* install = std::get_if<InstallStep>(&row.step))
        *install = site.install_step(base_of(ahead.a.store.data()));
      std::visit([&](auto& step) { step.version = site.version() - 1; }, row.step);
      CHECK(site.refusal(row.step).reason == Reason::kMirrorChanged);
      std::visit([](auto& step) { step.version++; }, row.step);
      if (row.to[role]) {
        site.must(row.step);
        CHECK(site.state().role == *row.to[role]);
      } else {
        site.refusal(row.step);
      }
    }
  }
}

TEST_CASE("only a primary accepts writes") {
  for (const MirrorRole role : {kCopying, kStandby, kDemoted, kFenced}) {
    Pair pair;
    give_role(pair, role);
    for (const Command& write :
         std::vector<Command>{put_once("id", 2), txn({}, {}, {nest(txn({del("k")}))}),
                              LeaseGrant{8, 1'000}, LeaseEnd{{{7, 0}}}, BumpRevision{9},
                              NamespaceChange{"n"}, sample_rules(auth::Mode::kOff)}) {
      const CommandResult result = pair.b.refusal(write);
      CHECK(result.reason == Reason::kStandby);
      CHECK(result.message.ends_with(some_peer().address));
    }
    Txn read = put_once("id", 2);
    read.then_ops = {get("k")};
    if (role == kFenced)
      CHECK(pair.b.refusal(read).reason == Reason::kStandby);
    else
      CHECK(pair.b.run(read).ops.at(0).count == 1);
    CHECK(pair.b.head().requests == 0);
  }
}

TEST_CASE_FIXTURE(Pair, "a store with data follows only by force, and keeps its quota") {
  a.must(txn({put("l", "v")}));
  for (const Command& use :
       std::vector<Command>{txn({put("x", "v")}), LeaseGrant{8, 1'000}, NamespaceChange{"n"},
                            sample_rules(auth::Mode::kOff)}) {
    Site used;
    used.must(use);
    used.must(StoreQuota{1, 1});
    used.must(CatalogChange{0, used.machine->rules_stamp(), "catalog"});
    CHECK(used.refusal(FollowStep{0, some_peer(), 0, a.head()}).reason == Reason::kMirrorDiverged);
    used.follow(a, /*force=*/true);
    CHECK(used.equals(a));
    CHECK(used.machine->progress().stored_keys == 2);
    CHECK(used.machine->catalog()->content == "catalog");
  }
}

TEST_CASE_FIXTURE(Pair, "an unfinished copy discards its own rules only by force") {
  MirrorPeer with_own_rules = some_peer();
  with_own_rules.own_rules = true;
  Site target;
  target.must(FollowStep{0, with_own_rules, 0, a.head()});
  const FollowStep replaces_rules{target.version(), some_peer(), 0, a.head()};
  target.must(sample_rules(auth::Mode::kOff));  // after the mirror has made its step
  CHECK(target.refusal(replaces_rules).reason == Reason::kMirrorDiverged);

  Site unused;
  unused.must(FollowStep{0, with_own_rules, 0, a.head()});
  unused.must(replaces_rules);
}

TEST_CASE_FIXTURE(Pair, "the fields of a whole cluster are stored, and need their level") {
  FollowStep whole{b.version(), some_peer(), 0, a.head()};
  whole.is_whole = true;
  CHECK(level_of_mirror_step(encode_mirror_step(whole)) == kWholeStandbyLevel);
  b.must(whole);
  b.must(ReportStep{b.version(), {.mirror = "m", .cluster_lag_ms = 7, .missing = "a,b"}});
  b.must(FollowStep{b.version(), some_peer(), 0, a.head()});
  b.reopen();
  CHECK(b.state().is_whole);
  CHECK(b.state().report.cluster_lag_ms == 7);
  CHECK(b.state().report.missing == "a,b");
  CHECK(b.state().check_catalog_writable().reason() == Reason::kStandby);
}

TEST_CASE_FIXTURE(Pair, "a switch and its reverse keep revisions, leases and stored results") {
  a.must(put_once("first", 2));
  b.switch_from(a);
  CHECK(b.run(put_once("first", 2)).replayed);
  CHECK(b.run(put_once("second", 2)).revision == 4);
  a.switch_from(b);
  CHECK(a.equals(b));
  CHECK(a.state().epoch == 2);
  CHECK(a.machine->compacted_revision() == 0);
  CHECK(a.run(put_once("second", 2)).replayed);
  CHECK(a.run(LeaseEnd{{{7, 0}}}).revision == 5);
}

TEST_CASE_FIXTURE(Pair, "a lease checkpoint counts only in its term, and until a switch") {
  const auto stored_lease = [](Site& site) {
    site.reopen();
    return site.machine->take_lease_changes().changes.at(0);
  };
  const LeaseRef lease{7, stored_lease(a).generation};
  CHECK(a.run(LeaseCheckpoint{2, 900, {lease}}).code == Code::kConflict);
  a.must(LeaseCheckpoint{1, 500, {{7, lease.generation + 1}}});
  CHECK(stored_lease(a).start_ms == 0);
  a.must(LeaseCheckpoint{1, 400, {lease}});
  CHECK(stored_lease(a).start_ms == 500);
  b.switch_from(a);
  CHECK(a.run(LeaseCheckpoint{1, 600, {lease}}).reason == Reason::kStandby);
  CHECK(stored_lease(a).start_ms == 0);
  CHECK(stored_lease(b).start_ms == 0);
}

TEST_CASE_FIXTURE(Pair, "a failover reuses no revision and executes no old request") {
  a.must(put_once("copied", 2));
  b.catch_up(a);
  a.must(put_once("lost", 3));
  b.must(ReportStep{b.version(), {"mirror", 50}});
  b.must(PromoteStep{b.version(), Promotion::kFailover});
  b.reopen();
  CHECK(b.revision() == 50 + kRevisionGap);
  CHECK(b.machine->oldest_watchable() == b.revision() + 1);
  CHECK(b.run(put_once("copied", 2)).replayed);
  CHECK(b.refusal(put_once("lost", 3)).code == Code::kCompacted);
  b.must(put_once("new", b.revision()));

  a.must(DemoteStep{a.version(), some_peer(), b.state().epoch});
  a.follow(b, /*force=*/true);
  a.switch_from(b);
  CHECK(a.equals(b));
  CHECK(a.refusal(put_once("lost", 3)).code == Code::kCompacted);
}

TEST_CASE("a standby passes on that it has missed stored results") {
  Site a(with({.records_max = 2})), b, c;
  b.follow(a);
  c.follow(b);
  for (const char* id : {"missed", "second", "third"}) a.must(put_once(id, a.revision()));
  b.switch_from(a);
  c.must(FollowStep{c.version(), some_peer(), b.state().epoch});
  c.switch_from(b);
  CHECK(c.refusal(put_once("missed", 1)).code == Code::kCompacted);
}

TEST_CASE_FIXTURE(Pair, "no base brings back the revisions that named another state") {
  Site other;
  for (const char* value : {"2", "3", "4"}) other.must(txn({put("k", value)}));
  b.follow(other, /*force=*/true);
  CHECK(b.machine->compacted_revision() == 3);
  b.install(other);
  CHECK(b.machine->compacted_revision() == 3);
}

TEST_CASE_FIXTURE(Pair, "a late base does not undo what the feed has brought") {
  for (const Command& write : std::vector<Command>{txn({put("k", "w")}), LeaseGrant{8, 1'000}}) {
    const InstallStep late = b.install_step(base_of(a.store.data()));
    a.must(write);
    b.catch_up(a);
    CHECK(b.refusal(late).reason == Reason::kMirrorChanged);
  }
}

TEST_CASE_FIXTURE(Pair, "a source that was started from an old disk is noticed") {
  Pair old;
  a.must(txn({put("k", "lost")}));
  b.catch_up(a);
  CHECK(old.a.feed({b.state().position}).status().reason() == Reason::kMirrorDiverged);
  old.a.time_ms++;
  old.a.must(txn({put("k", "other")}));
  CHECK(old.a.feed({b.state().position}).status().reason() == Reason::kMirrorDiverged);
}

TEST_CASE_FIXTURE(Pair, "a second mirror waits until the first is silent or stops") {
  b.must(ReportStep{b.version(), {"first"}});
  b.time_ms += kMirrorSilenceMs - 1;
  CHECK(b.run(ReportStep{b.version(), {"second"}}).reason == Reason::kMirrorRunning);
  b.time_ms++;
  b.must(ReportStep{b.version(), {"second"}, /*stops=*/true});
  b.must(ReportStep{b.version(), {"first"}});
}

TEST_CASE("a store below the mirror's level has no events and no feed") {
  Machine old;
  old.apply(std::vector<Command>{RaiseLevel{kMirrorLevel - 1}, LeaseGrant{7, 1'000},
                                 LeaseEnd{{{7, 0}}}, Compact{1, 1}});
  CHECK(old.table_size(kTableSystem) == 2);  // the machine record and the level
  CHECK(serve_query(**old.store.open_view(), FeedQuery()).status().code() == Code::kUnsupported);
}

}  // namespace
}  // namespace kvstore::kv::test
