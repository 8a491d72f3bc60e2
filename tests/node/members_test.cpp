// Goal: a node joins one cluster, dials the right addresses and changes members safely.
// Method: the parts run on a PartFixture, without a Node.
#include "controller/members/auto_membership.hpp"
#include "controller/members/foreign_claim.hpp"
#include "controller/members/formation.hpp"
#include "controller/members/member_changes.hpp"
#include "node/members/leadership_transfer.hpp"
#include "node/members/level_raiser.hpp"
#include "node/members/voter_check.hpp"
#include "part_testing.hpp"

namespace kvstore::node::members_test {
namespace {

struct MemberFixture : PartFixture {
  Status fatal;
  ClusterOptions options;
  AppliedCatalog catalog{ctx};
  ViewPublisher view{ctx, peers};
  Dialer dialer{ctx, peers};
  Formation formation{
      ctx, options, peers, dialer, view, {}, [this](const Status& why) { fatal = why; }};
  MemberSearch search{ctx, options, peers, dialer};
  MembershipManager manager;
  MemberChanges changes{ctx, catalog, peers, dialer, search, manager, forwarder};

  MemberFixture() {
    struct Searching : Supervisor {
      explicit Searching(const MemberSearch* used) : search(used) {}
      void add_addresses(std::map<raft::NodeId, std::string>* wanted) const override {
        search->add_addresses(wanted);
      }
      const MemberSearch* search;
    };
    ctx.set_supervisor(std::make_unique<Searching>(&search));
  }
  // As ~Node() does.
  ~MemberFixture() { changes.fail_all(Code::kCancelled, "the node is stopping"); }

  void pump() {
    manager.pump(ctx.raft(), ctx.membership(), ports.time_ms,
                 [this](raft::Event event) { ctx.step(std::move(event)); });
    for (const auto& result : std::exchange(ctx.output().proposals, {}))
      manager.on_proposed(result);
  }
  void commit_change() {
    pump();
    commit();
    pump();
  }
};

TEST_CASE_FIXTURE(MemberFixture, "Formation: an empty node keeps its first cluster for a while") {
  CHECK_FALSE(formation.join({}));
  CHECK(formation.join({1}));
  CHECK(ports.view.cluster == wire::ClusterId{1});
  formation.tick(advance(4'999));
  CHECK_FALSE(formation.join({2}));
  formation.tick(advance(1));
  CHECK(formation.join({2}));
}

TEST_CASE_FIXTURE(MemberFixture, "Formation: failing to save the cluster id is fatal") {
  ports.save_status = {Code::kIo, "disk"};
  CHECK_FALSE(formation.join({1}));
  CHECK(fatal.code() == Code::kIo);
  CHECK_FALSE(ctx.identity().joined());
}

TEST_CASE_FIXTURE(MemberFixture,
                  "ViewPublisher and Dialer: a removal counts once it is committed") {
  lead();
  changes.remove(call(R"({"node_id":"n2"})"));
  pump();
  ctx.set_membership(Membership::decode(ctx.raft().configuration()).value());
  view.publish();
  dialer.refresh();
  CHECK(ports.view.membership.members().size() == 2);
  CHECK(ports.dialed.contains(kN2));

  commit_change();
  view.publish_if_settled();
  dialer.tick();
  CHECK(ports.view.membership.members().size() == 1);
  CHECK(ports.dialed.empty());
}

TEST_CASE_FIXTURE(MemberFixture, "MemberChanges: a new address is probed until the deadline") {
  lead();
  changes.add(call(R"({"node_id":"n2","address":"new:1"})"));
  dialer.tick();
  CHECK(ports.dialed.contains(provisional_id("new:1")));
  changes.tick(advance(kTimeoutMs));
  dialer.tick();
  CHECK(response()["code"] == "no_contact");
  CHECK_FALSE(ports.dialed.contains(provisional_id("new:1")));
}

TEST_CASE_FIXTURE(MemberFixture,
                  "AutoMembership: binds only admitted nodes that support the level") {
  lead();
  AutoMembership automatic(ctx, options.membership, catalog, manager);
  const auto binds = [&](const wire::Handshake& handshake) {
    automatic.bind_joining_node(handshake, wire::kVersionMax);
    commit_change();
    return ctx.membership().find({handshake.node}) != nullptr;
  };
  CHECK_FALSE(binds(handshake_of(3)));
  changes.add(call(R"({"node_id":"n3","address":"h3:1"})"));
  commit_change();
  CHECK_FALSE(binds(handshake_of(3, wire::kVersionMin)));
  CHECK(binds(handshake_of(3)));
}

TEST_CASE_FIXTURE(PartFixture, "VoterCheck: waits for silent voters and then rejects the change") {
  lead();
  VoterCheck voters(ctx);
  CHECK(voters.check(two_voters()).code() == Code::kBusy);
  advance(kTimeoutMs);
  CHECK(voters.check(two_voters()).code() == Code::kConflict);
  CHECK(VoterCheck(ctx, Force::kYes).check(two_voters()).ok());
  CHECK(VoterCheck(ctx, Force::kYes).check({}).code() == Code::kConflict);
}

TEST_CASE_FIXTURE(PartFixture, "LeadershipTransfer: only a voter can be the target") {
  lead();
  LeadershipTransfer leadership(ctx);
  leadership.transfer(call(R"({"node_id":"n2"})"));
  CHECK(outcome().code == Code::kNotFound);
  leadership.transfer(call(R"({"node_id":"n1"})"));
  CHECK(outcome().code == Code::kOk);
  leadership.step_down();
  CHECK_FALSE(ctx.raft().transferring());
}

TEST_CASE_FIXTURE(PartFixture, "ForeignClaim: needs a cluster that can still serve and expires") {
  lead();
  ForeignClaim claim(ctx);
  wire::Handshake handshake = handshake_of(9);
  handshake.members = {{8, "n8", "h1:1"}};
  claim.on_handshake(handshake);
  CHECK_FALSE(claim.active());
  handshake.members.push_back({9, "n9", "h9:1"});
  claim.on_handshake(handshake);
  claim.expire(advance(ForeignClaim::kDurationMs - 1));
  CHECK(claim.active());
  claim.expire(advance(1));
  CHECK_FALSE(claim.active());
}

TEST_CASE_FIXTURE(MemberFixture, "LevelRaiser: proposes once when every member is upgraded") {
  lead();
  LevelRaiser raiser(ctx, level, proposer, view);
  peers.set_connected(kN2, true);
  peers.on_handshake(handshake_of(2, wire::kVersionMin), kN2, ports.time_ms);
  raiser.maybe_raise();
  CHECK(uncommitted() == 0);
  peers.on_handshake(handshake_of(2), kN2, ports.time_ms);
  raiser.maybe_raise();
  raiser.maybe_raise();
  CHECK(uncommitted() == 1);
  CHECK(raiser.required() == wire::kVersionMax);
}

TEST_CASE_FIXTURE(MemberFixture,
                  "an old state is raised once before other commands, without asking") {
  lead();
  report([](AppliedReport& applied) {
    applied.feature_level = kv::kFeatureLevelMin;
    applied.newest_time_ms = 1;  // the cluster is not new
  });
  SUBCASE("by the raiser") {
    LevelRaiser(ctx, level, proposer, view).maybe_raise();
    CHECK(uncommitted() == 1);
  }
  SUBCASE("by the proposer") {}
  for (int i = 0; i < 2; ++i) proposer.propose(proposal(kv::Checkpoint{}));
  REQUIRE(uncommitted() == 3);
  CHECK(kv::raised_level(ctx.output().log_writes.front().entries.front().data.view()) ==
        kv::kFeatureLevelFloor);
}

}  // namespace
}  // namespace kvstore::node::members_test
