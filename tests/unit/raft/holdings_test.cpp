// Goal: a member that lost acknowledged entries is detected, even after a change of leader.
// Method: feed messages directly to single nodes.
#include <doctest/doctest.h>

#include "node_fixture.hpp"

namespace kvstore::raft::testing::holdings_test {

using Type = MessageType;

TEST_CASE("a peer that lost what it acknowledged is no longer counted") {
  NodeFixture node(voters({1, 2, 3}));
  node.lead();
  node.acknowledge(2, 1);
  node.tick(4);  // heartbeats: the read round grows
  node.step(PeerConnected{{2}});
  node.step(PeerConnected{{2}});
  const Message* probe = node.sent(Type::kAppend, 2);
  REQUIRE(probe != nullptr);
  const uint64_t probe_round = probe->read_round;
  Message rejection = NodeFixture::message(Type::kAppendReply, 2, node.node().term().value);
  rejection.reject = true;
  rejection.rejected = {1};
  // A rejection sent before the acknowledgement is merely late.
  rejection.read_round = 0;
  node.receive(rejection);
  CHECK_FALSE(node.node().peers()[0].reverted);
  rejection.read_round = probe_round;
  node.receive(rejection);
  REQUIRE(node.node().peers()[0].reverted);
  node.tick(2);
  REQUIRE(node.sent(Type::kHeartbeat, 2) != nullptr);
  CHECK(node.sent(Type::kHeartbeat, 2)->reverted);
  CHECK_FALSE(node.sent(Type::kHeartbeat, 3)->reverted);
  // Only the other peer's acknowledgements count towards a commit.
  const ProposeResult proposed = node.propose();
  CHECK(node.sent(Type::kAppend, 2) == nullptr);
  node.acknowledge(2, proposed.id.index.value, 1'000);
  node.step(ReadIndexRequest{7});
  CHECK(node.out.reads.empty());
  CHECK(node.node().commit_index() < proposed.id.index);
  node.persist();
  CHECK(node.node().commit_index() < proposed.id.index);
  node.acknowledge(3, proposed.id.index.value, 1'000);
  CHECK(node.node().commit_index() == proposed.id.index);
  // Nor does it count towards check-quorum.
  for (int i = 0; i < 20; ++i) {
    node.tick();
    node.receive(NodeFixture::message(Type::kHeartbeatReply, 2, node.node().term().value));
  }
  CHECK(node.node().role() == Role::kFollower);
}

TEST_CASE("a re-elected leader knows what a peer acknowledged in an earlier term") {
  NodeFixture node(voters({1, 2, 3}));
  node.lead();
  const Index committed = node.propose().id.index;
  node.persist();
  node.acknowledge(2, committed.value);
  REQUIRE(node.node().commit_index() == committed);
  node.receive(NodeFixture::message(Type::kHeartbeat, 3, node.node().term().value + 1));
  node.tick(20);
  node.elect();
  REQUIRE(node.node().role() == Role::kLeader);
  Message rejection = NodeFixture::message(Type::kAppendReply, 2, node.node().term().value);
  rejection.reject = true;
  rejection.rejected = committed;
  rejection.hint = {{1}, committed - 1};
  rejection.from = {3};  // this one never had it
  node.receive(rejection);
  CHECK_FALSE(node.node().peers()[1].reverted);
  // A node in the current term rejects an append from the earlier term.
  Message late = NodeFixture::message(Type::kAppendReply, 2, node.node().term().value);
  late.reject = true;
  node.receive(late);
  CHECK_FALSE(node.node().peers()[0].reverted);
  rejection.from = {2};
  node.receive(rejection);
  CHECK(node.node().peers()[0].reverted);
  // From then on its vote does not count either.
  node.receive(NodeFixture::message(Type::kHeartbeat, 3, node.node().term().value + 1));
  node.tick(30);
  REQUIRE(node.node().role() == Role::kPreCandidate);
  const uint64_t term = node.node().term().value + 1;
  node.receive(NodeFixture::message(Type::kPreVoteReply, 2, term));
  CHECK(node.node().role() == Role::kPreCandidate);
  node.receive(NodeFixture::message(Type::kPreVoteReply, 3, term));
  CHECK(node.node().role() == Role::kCandidate);
}

TEST_CASE("a member knows from its leader what the others acknowledged") {
  NodeFixture node(voters({1, 2, 3}), {}, entries_of({1, 1}));
  Message heartbeat = NodeFixture::message(Type::kHeartbeat, 2, 1);
  heartbeat.read_round = 1;
  heartbeat.holding = {{3}, {5}};
  node.receive(heartbeat);
  heartbeat.holding = {{9}, {5}};  // not a member
  node.receive(heartbeat);
  heartbeat.holding = {{1}, {5}};
  node.receive(heartbeat);
  REQUIRE(node.node().holdings() == std::vector<Holding>{{{3}, {5}}});
  node.tick(30);
  // A request of the leader's term may be older than the acknowledgement.
  Message candidate = NodeFixture::message(Type::kVote, 3, 1);
  candidate.log = {{1}, {4}};
  node.receive(candidate);
  CHECK(node.node().reverted_members().empty());
  // An old copy of the disk of member 3: it gets no vote, although its log is longer than this one.
  candidate.term = {2};
  node.receive(candidate);
  node.persist();
  REQUIRE(node.sent(Type::kVoteReply, 3) != nullptr);
  CHECK(node.sent(Type::kVoteReply, 3)->reject);
  CHECK(node.node().reverted_members() == std::vector<NodeId>{{3}});
  // Nor does its own vote count.
  node.tick(30);
  REQUIRE(node.node().role() == Role::kPreCandidate);
  node.receive(NodeFixture::message(Type::kPreVoteReply, 3, 3));
  CHECK(node.node().role() == Role::kPreCandidate);
}

TEST_CASE("an old copy of a leader's disk does not win the leader's term once more") {
  NodeFixture node(voters({1, 2, 3}), {{2}, {3}, {}}, entries_of({1}));
  Message heartbeat = NodeFixture::message(Type::kHeartbeat, 3, 2);
  heartbeat.read_round = 1;
  heartbeat.holding = {{3}, {5}};
  node.receive(heartbeat);
  for (const uint64_t last : {4, 5}) {
    node.receive(NodeFixture::vote_request(3, 2, {{1}, {last}}));
    node.persist();
    REQUIRE(node.sent(Type::kVoteReply, 3) != nullptr);
    CHECK(node.sent(Type::kVoteReply, 3)->reject == (last == 4));
  }
}

TEST_CASE("the acknowledgements of other members survive a restart") {
  Restored restored;
  restored.configuration = voters({1, 2, 3});
  restored.holdings = {{{3}, {5}}};
  RaftNode node(test_options(), std::move(restored));
  CHECK(node.holdings() == std::vector<Holding>{{{3}, {5}}});
  Output out;
  for (int i = 0; i < 30; ++i) node.step(Tick{}, &out);
  Message vote = NodeFixture::message(Type::kPreVoteReply, 3, 1);
  vote.to = {1};
  node.step(MessageReceived{vote}, &out);
  REQUIRE(node.role() == Role::kCandidate);
  node.step(LogPersisted{out.log_writes.back().sequence}, &out);
  vote.type = Type::kVoteReply;
  vote.token = 1;  // its log is empty
  node.step(MessageReceived{vote}, &out);
  CHECK(node.role() == Role::kCandidate);
  CHECK(node.reverted_members() == std::vector<NodeId>{{3}});
  vote.from = {2};
  node.step(MessageReceived{vote}, &out);
  CHECK(node.role() == Role::kLeader);
}

TEST_CASE("a leader tells each member what another one holds") {
  NodeFixture node(voters({1, 2, 3}));
  node.lead();
  const Index committed = node.node().commit_index();
  std::vector<Holding> told;
  for (int i = 0; i < 20; ++i) {
    node.tick();
    if (const Message* heartbeat = node.sent(Type::kHeartbeat, 2))
      told.push_back(heartbeat->holding);
  }
  for (const uint64_t id : {1, 3})
    CHECK(std::count(told.begin(), told.end(), Holding{{id}, committed}) > 0);
  CHECK(std::count_if(told.begin(), told.end(),
                      [](const Holding& h) { return h.id == NodeId{2}; }) == 0);
}

TEST_CASE("a node knows for the leader's term that it is not counted") {
  NodeFixture node(voters({1, 2, 3}));
  Message heartbeat = NodeFixture::message(Type::kHeartbeat, 2, 1);
  heartbeat.read_round = 1;
  heartbeat.reverted = true;
  node.receive(heartbeat);
  CHECK(node.node().reverted());
  node.receive(NodeFixture::message(Type::kHeartbeat, 2, 1));  // a notice of the commit index
  CHECK(node.node().reverted());
  node.receive(NodeFixture::message(Type::kHeartbeat, 3, 2));
  CHECK_FALSE(node.node().reverted());
}

}  // namespace kvstore::raft::testing::holdings_test
