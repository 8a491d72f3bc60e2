// Goal: a standby has the access rules of its source, but its operator is never locked out.
// Method: the source changes its rules, which reach the standby through the feed or in a base.
#include "kv/watch/history_reader.hpp"
#include "unit/mirror/site.hpp"

namespace kvstore::kv::test {
namespace {

using auth::Mode;

// `b` has auth on, with its own password for root.
struct Guarded {
  Guarded() {
    b.must(rules_change(0, Mode::kOn, auth::Role{"root", 3, 0, {}},
                        auth::User{"root", 2, 9, "own hash", {3}}));
  }
  const auth::Rules& rules() const { return *b.machine->rules(); }
  void check_root() {
    b.reopen();
    REQUIRE(rules().mode() == Mode::kOn);
    CHECK(rules().user("root")->password_hash == "own hash");
    CHECK(rules().is_root(*rules().user("root")));
  }
  Site a, b;
};

TEST_CASE_FIXTURE(Guarded, "a standby keeps auth on, its root and its session secret") {
  a.must(sample_rules(Mode::kOn));
  b.follow(a);
  check_root();
  CHECK(rules().service_key(kAliceKey) != nullptr);
  const std::string secret = rules().settings().session_secret;
  CHECK(secret != a.machine->rules()->settings().session_secret);

  a.must(rules_change(1, Mode::kOff, auth::User{"root", kRootUser, 2, "other hash", {}}));
  auth::Change removal = rules_change(2, Mode::kOff);
  removal.deletes = {"auth/user/root", "auth/role/root", "auth/user/bob"};
  a.must(removal);
  b.catch_up(a);
  check_root();
  CHECK(rules().user("bob") == nullptr);
  CHECK(rules().settings().session_secret == secret);
  const FeedPosition oldest{1, read_mirror_status(*b.view(), 0)->oldest_event};
  CHECK(b.feed({.from = oldest, .only_rules = true}).value().records.find(secret) ==
        std::string::npos);
}

TEST_CASE_FIXTURE(Guarded, "only root runs steps, and it can change only its own user") {
  a.must(sample_rules(Mode::kOn));
  b.follow(a);
  const Command promote = command_of(PromoteStep{b.version(), Promotion::kDetach});
  CHECK(b.run_encoded(encode_command(promote)).code == Code::kUnauthenticated);
  CHECK(b.run_encoded(encode_command(promote, {kOlga, 1})).code == Code::kDenied);
  CHECK(b.refusal(rules_change(2, Mode::kOn, app_role(auth::kRead))).reason == Reason::kStandby);
  b.must(rules_change(2, Mode::kOn, auth::User{"root", kRootUser, 10, "new", {kRootRole}}));
}

TEST_CASE_FIXTURE(Guarded, "a standby with its own rules copies nothing about users") {
  a.must(sample_rules(Mode::kOn));
  const auto write = [this](uint64_t n) {
    a.must(LeaseGrant{n, 1'000});
    a.must(put_once(fmt::format("k{}", n), 0));
    a.must(NamespaceChange{fmt::format("n{}", n)});
    a.must(rules_change(n, Mode::kOn, app_role(auth::kRead)));
  };
  write(1);
  b.must(NamespaceChange{"k", false, 1});
  b.follow(a, false, {"peer", "peer.example", {}, {}, /*own_rules=*/true});
  write(2);
  b.catch_up(a);
  CHECK(rules().revision() == 1);
  CHECK(b.head().requests == 0);
  CHECK(read_namespaces(*b.view()).value() == std::vector<Namespace>{{"k", 1, 0, 2, 6}});
  for (const LeaseChange& lease : b.machine->take_lease_changes().changes) CHECK(lease.owner == 0);
  b.must(rules_change(1, Mode::kOn, app_role(auth::kRead)));
}

TEST_CASE_FIXTURE(Guarded, "versions in a standby with its own rules name no user of the source") {
  a.must(sample_rules(Mode::kOn));
  a.must(put_once("k", 0));
  a.must(Compact{a.machine->revision(), kCompactChangesMax});
  b.follow(a, false, {"peer", "peer.example", {}, {}, /*own_rules=*/true});
  const auto origin_in = [](auto& site) {
    Origin origin;
    const auto take = [&](const ChangeView& change) { return origin = change.origin, true; };
    REQUIRE(read_history(*site.view(), {{Range::Kind::kKey, "k", {}}}, take));
    return origin;
  };
  REQUIRE(origin_in(a).user != 0);
  CHECK((origin_in(b) == Origin{origin_in(a).time_ms}));
}

TEST_CASE_FIXTURE(Guarded, "a source without root may use the numbers of the standby's root") {
  b.follow(a);
  // Role 3 was deleted.
  a.must(rules_change(0, Mode::kOff, auth::User{"alice", 1, 1, "", {3}}));
  b.catch_up(a);
  CHECK_FALSE(rules().is_root(*rules().user("alice")));
  a.must(rules_change(1, Mode::kOff, auth::User{"bob", 2, 1, "", {}}));
  b.catch_up(a);
  b.install(a);
  check_root();
  a.must(rules_change(2, Mode::kOff, auth::User{"root", 4, 1, "", {}}));
  b.catch_up(a);
  check_root();
  CHECK(rules().user("root")->number == 4);
}

TEST_CASE_FIXTURE(Pair, "sessions end when the source of the source is replaced") {
  a.must(sample_rules(Mode::kOff));
  b.catch_up(a);
  Site c, other;
  c.follow(b);
  const std::string secret = c.machine->rules()->settings().session_secret;
  other.must(BumpRevision{9});
  other.must(rules_change(0, Mode::kOff, auth::User{"root", kAlice, 1, "", {}}));
  b.follow(other, /*force=*/true);
  c.install(b);
  CHECK(c.machine->rules()->settings().session_secret != secret);
}

}  // namespace
}  // namespace kvstore::kv::test
