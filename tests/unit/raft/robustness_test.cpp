// Goal: local bugs abort but bad input does not, limits are enforced, and stale completions are
// ignored.
// Method: feed messages directly to single nodes; aborts are observed in a forked child.
#include <csignal>
#include <cstdio>
#include <deque>
#include <functional>
#include <numeric>
#include <utility>

#include <doctest/doctest.h>
#include <sys/wait.h>
#include <unistd.h>

#include "node_fixture.hpp"
#include "raft/detail/progress.hpp"
#include "raft/detail/random.hpp"
#include "raft/detail/write_tracker.hpp"

namespace kvstore::raft::testing::robustness_test {

using Type = MessageType;

namespace {

// Whether `action` ends the process with SIGABRT.
bool aborts(const std::function<void()>& action) {
  std::fflush(nullptr);
  const pid_t child = fork();
  if (child == 0) {
    std::signal(SIGABRT, SIG_DFL);
    std::fclose(stderr);
    action();
    _exit(0);
  }
  int status = 0;
  waitpid(child, &status, 0);
  return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT;
}

// A link between a leader and a follower that carries appends serially, at a fixed time per entry.
// Other messages arrive immediately.
struct SlowLink {
  static constexpr size_t kTicksPerEntry = 20;  // longer than any retransmission interval

  NodeFixture& leader;
  NodeFixture& follower;
  std::deque<Message> appends = {};
  size_t ticks_busy = 0;

  void take_from_leader() {
    for (Message& message : std::exchange(leader.out.messages, {})) {
      if (message.type == MessageType::kAppend)
        appends.push_back(std::move(message));
      else
        deliver(std::move(message));
    }
  }
  void deliver(Message message) {
    follower.receive(std::move(message));
    std::vector<Message> replies = std::exchange(follower.out.messages, {});
    follower.persist();
    for (Message& reply : follower.out.messages) replies.push_back(std::move(reply));
    for (Message& reply : replies) {
      leader.receive(std::move(reply));
      take_from_leader();
    }
  }
  void tick() {
    leader.tick();
    take_from_leader();
    leader.persist();
    take_from_leader();
    if (appends.empty() || ++ticks_busy < appends.front().entries.size() * kTicksPerEntry) return;
    ticks_busy = 0;
    Message next = std::move(appends.front());
    appends.pop_front();
    deliver(std::move(next));
  }
};

}  // namespace

TEST_CASE("two leaders in one term: the node stops") {
  CHECK(aborts([] {
    NodeFixture node(voters({1, 2, 3}));
    node.receive(NodeFixture::message(Type::kHeartbeat, 2, 1));
    node.receive(NodeFixture::message(Type::kHeartbeat, 3, 1));
  }));
  CHECK(aborts([] {
    NodeFixture node(voters({1, 2, 3}));
    node.lead();
    node.receive(NodeFixture::append(3, 1, {}, {}));
  }));
}

TEST_CASE("an empty node follows the leader of another cluster in the same term") {
  NodeFixture node{Configuration()};
  node.receive(NodeFixture::message(Type::kHeartbeat, 2, 2));
  node.receive(NodeFixture::message(Type::kHeartbeat, 3, 2));
  CHECK(node.node().leader() == NodeId{3});
}

TEST_CASE("the node stops if a leader lacks a committed entry, unless it is an unknown peer") {
  using Claim = std::function<Event(uint64_t leader)>;
  const auto received = [](Message message) {
    message.to = {1};
    return MessageReceived{std::move(message)};
  };
  const Claim claims[] = {
      [&](uint64_t leader) {
        return received(NodeFixture::append(leader, 4, {{1}, {1}}, {make_entry(4, 2)}));
      },
      [&](uint64_t leader) {
        return received(NodeFixture::append(leader, 4, {{3}, {2}}, {make_entry(4, 3)}));
      },
      [](uint64_t leader) {
        return SnapshotStaged{{leader}, {4}, {{{3}, {2}}, voters({1, 2, 3})}};
      }};
  for (const Claim& claim : claims) {
    for (const uint64_t leader : {3, 9}) {
      NodeFixture node(voters({1, 2, 3}), {{1}, {}, {}}, entries_of({1, 1}));
      node.receive(NodeFixture::append(2, 1, {{1}, {2}}, {}, 2));
      REQUIRE(node.node().commit_index() == Index{2});
      node.step(claim(leader));
      CHECK(node.out.damage.has_value() == (leader == 3));
      CHECK(node.log_terms() == std::vector<uint64_t>{1, 1});
      node.persist();
      CHECK(node.sent(Type::kAppendReply) == nullptr);
    }
  }
}

TEST_CASE("an unknown peer does not count as a second leader") {
  NodeFixture node(voters({1, 2, 3}));
  node.receive(NodeFixture::message(Type::kHeartbeat, 2, 1));
  node.receive(NodeFixture::message(Type::kHeartbeat, 9, 1));
  node.receive(NodeFixture::append(9, 1, {}, entries_of({1})));
  CHECK(node.node().leader() == NodeId{2});
  CHECK(node.log_terms().empty());
}

TEST_CASE("the node stops if its log lost committed entries") {
  Options options = test_options();
  options.entry_cache_bytes = 0;
  for (const Code code : {Code::kEnd, Code::kCompacted, Code::kOk, Code::kBusy}) {
    NodeFixture node(voters({1, 2, 3}), {{1}, {}, {2}}, entries_of({1, 1}), options);
    EntriesLoaded loaded{kNoNode, {1}, code, {}};
    if (code == Code::kOk) loaded.entries = {make_entry(2, 1)};
    node.step(loaded);
    CHECK(node.out.damage.has_value() == (code != Code::kBusy));
  }
}

TEST_CASE("caller preconditions are asserted") {
  CHECK(aborts([] { NodeFixture(voters({1})).step(LogPersisted{5}); }));
  CHECK(aborts([] { NodeFixture(voters({1})).step(Applied{{1}}); }));
  CHECK(aborts([] { NodeFixture(voters({1})).step(LogCompacted{{1}}); }));
  CHECK(aborts([] {
    NodeFixture(voters({1})).step(SnapshotInstalled{{{{1}, {1}}, voters({1})}});
  }));
}

TEST_CASE("every acknowledgement tells whether the disk is nearly full") {
  NodeFixture follower(voters({1, 2, 3}));
  follower.step(DiskSpace{true});
  follower.receive(NodeFixture::append(2, 1, {}, entries_of({1})));
  follower.persist();
  REQUIRE(follower.sent(Type::kAppendReply) != nullptr);
  CHECK(follower.sent(Type::kAppendReply)->space_low);
  Message heartbeat = NodeFixture::message(Type::kHeartbeat, 2, 1);
  heartbeat.read_round = 3;
  follower.receive(heartbeat);
  REQUIRE(follower.sent(Type::kHeartbeatReply) != nullptr);
  CHECK(follower.sent(Type::kHeartbeatReply)->space_low);
  follower.step(DiskSpace{false});
  heartbeat.read_round = 4;
  follower.receive(heartbeat);
  CHECK_FALSE(follower.sent(Type::kHeartbeatReply)->space_low);

  NodeFixture leader(voters({1, 2, 3}));
  leader.lead();
  Message reply = NodeFixture::message(Type::kHeartbeatReply, 2, leader.node().term().value);
  reply.space_low = true;
  leader.receive(reply);
  CHECK(leader.node().peers()[0].space_low);
  CHECK_FALSE(leader.node().peers()[1].space_low);
  reply.space_low = false;
  leader.receive(reply);
  CHECK_FALSE(leader.node().peers()[0].space_low);
}

TEST_CASE("check_restored reports inconsistencies") {
  auto restored = [](LogId applied) {
    Restored r{{}, RaftLog({{1}, {3}}, 100), voters({1}), applied};
    r.log.restore(make_entry(2, 4));
    return r;
  };
  CHECK(check_restored(test_options(), restored({{2}, {4}})).ok());
  CHECK(check_restored(test_options(), restored({{1}, {3}})).ok());
  CHECK(check_restored(test_options(), restored({{1}, {4}})).code() == Code::kCorrupt);
  CHECK(check_restored(test_options(), restored({{2}, {5}})).code() == Code::kCorrupt);
  CHECK(check_restored(test_options(), restored({{1}, {2}})).code() == Code::kCorrupt);
  CHECK(check_restored(test_options(0), restored({{1}, {3}})).code() == Code::kInvalid);
  Restored bad = restored({{1}, {3}});
  bad.log.restore(make_entry(2, 5, "not a configuration", EntryKind::kConfiguration));
  CHECK(check_restored(test_options(), bad).code() == Code::kCorrupt);
}

TEST_CASE("a log that is ahead of the stored term raises it") {
  NodeFixture node(voters({1, 2, 3}), {{1}, {2}, {}}, entries_of({1, 4}));
  CHECK(node.node().term() == Term{4});
  node.tick();
  node.persist();
  CHECK(node.disk().durable().hard_state.term == Term{4});
  CHECK(node.disk().durable().hard_state.voted_for == kNoNode);
}

TEST_CASE("a commit hint beyond the log is clamped") {
  NodeFixture node(voters({1, 2, 3}), {{1}, {}, {9}}, entries_of({1, 1}));
  CHECK(node.node().commit_index() == Index{2});
}

TEST_CASE("an append with a malformed configuration is ignored entirely") {
  NodeFixture node(voters({1, 2, 3}), {{1}, {}, {}}, entries_of({1}));
  node.receive(NodeFixture::append(
      2, 2, {}, {make_entry(2, 1), make_entry(2, 2, "junk", EntryKind::kConfiguration)}));
  CHECK(node.log_terms() == std::vector<uint64_t>{1});
  CHECK(node.node().configuration() == voters({1, 2, 3}));
}

TEST_CASE("random messages neither crash a follower nor undo what is committed") {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    Random random(seed);
    NodeFixture node(voters({1, 2, 3}), {{3}, {}, {}}, entries_of({1, 1, 2, 3}));
    node.receive(NodeFixture::append(2, 3, {{3}, {4}}, {make_entry(3, 5)}, 4));
    node.persist();
    Term led;
    for (int i = 0; i < 100; ++i) {
      Message message =
          NodeFixture::message(static_cast<Type>(random.below(13)), 2, 2 + random.below(3));
      message.reject = random.below(2) == 0;
      message.forced = random.below(2) == 0;
      message.log = {{random.below(4)}, {random.below(8)}};
      message.commit = {random.below(9)};
      message.match = {random.below(9)};
      message.hint = {{random.below(4)}, {random.below(9)}};
      message.rejected = {random.below(9)};
      message.read_round = random.below(4);
      for (uint32_t n = random.below(3); n > 0; --n)
        message.entries.push_back(
            make_entry(1 + random.below(4), message.log.index.value + 1 + message.entries.size()));
      // Avoid a second leader in the node's own term, which would stop the node.
      const bool leads = message.type == Type::kAppend || message.type == Type::kHeartbeat;
      if (node.node().role() == Role::kLeader) led = node.node().term();
      if (leads && message.term == led) continue;
      node.receive(message);
      if (random.below(2) == 0) node.persist();
      if (random.below(5) == 0) node.tick();
      REQUIRE(node.node().commit_index() >= Index{4});
      REQUIRE(node.node().log().contains({{3}, {4}}));
    }
  }
}

TEST_CASE("uncommitted proposals are bounded, one alone always fits") {
  Options options = test_options();
  options.uncommitted_bytes_max = 200;
  NodeFixture node(voters({1, 2, 3}), {}, {}, options);
  node.lead();
  CHECK(node.propose(std::string(500, 'x')).code == Code::kOk);
  CHECK(node.propose("y").code == Code::kBusy);
  node.persist();
  node.acknowledge(2, 2);
  CHECK(node.propose("y").code == Code::kOk);
}

TEST_CASE("proposals that are committed and not applied count against the bound") {
  Options options = test_options();
  options.uncommitted_bytes_max = 200;
  NodeFixture node(voters({1, 2, 3}), {}, {}, options);
  node.lead();
  node.stop_applying();
  REQUIRE(node.propose(std::string(500, 'x')).code == Code::kOk);
  node.persist();
  node.acknowledge(2, 2);
  REQUIRE(node.node().commit_index() == Index{2});
  CHECK(node.propose("y").code == Code::kBusy);
  node.step(Applied{{2}});
  CHECK(node.propose("y").code == Code::kOk);
}

TEST_CASE("waiting reads are bounded") {
  NodeFixture node(voters({1, 2, 3}));
  node.lead();
  Code last = Code::kOk;
  uint64_t asked = 0;
  for (; asked < (1 << 16) + 10 && last == Code::kOk; ++asked) {
    node.step(ReadIndexRequest{asked});
    if (!node.out.reads.empty()) last = node.out.reads[0].code;
  }
  CHECK(last == Code::kBusy);
  CHECK(asked == (1 << 16) + 1);
}

TEST_CASE("entries dispatched and not applied are bounded in bytes") {
  Options options = test_options();
  options.apply_bytes_max = 3 * entry_bytes(make_entry(1, 1));
  NodeFixture node(voters({1, 2, 3}), {}, {}, options);
  node.stop_applying();
  node.receive(NodeFixture::append(2, 1, {}, entries_of({1, 1, 1, 1, 1, 1}), 6));
  CHECK(node.out.committed.size() == 3);
  node.step(Applied{{2}});
  CHECK(node.out.committed.empty());  // the whole batch counts until it is done
  node.step(Applied{{3}});
  REQUIRE(node.out.committed.size() == 3);
  CHECK(node.out.committed[0].id.index == Index{4});
}

TEST_CASE("a candidate's own vote counts when it is durable, not when an earlier write is") {
  NodeFixture node(voters({1}));
  node.receive(NodeFixture::append(2, 1, {}, entries_of({1})));  // write 1
  node.step(Campaign{});                                         // write 2: term 2 and the vote
  REQUIRE(node.node().role() == Role::kCandidate);
  node.step(LogPersisted{node.disk().persist(1)});
  CHECK(node.node().role() == Role::kCandidate);
  node.persist();
  CHECK(node.node().role() == Role::kLeader);
}

TEST_CASE("entries loaded for the state machine before a snapshot was installed are dropped") {
  Options options = test_options();
  options.entry_cache_bytes = 0;
  NodeFixture node(voters({1, 2, 3}), {{1}, {}, {2}}, entries_of({1, 1}), options);
  node.step(EntriesLoaded{kNoNode, {1}, Code::kBusy, {}});  // requested at startup
  node.tick();
  REQUIRE(node.out.loads.size() == 1);
  const EntriesLoaded late = node.disk().load(node.out.loads[0]);
  const SnapshotMeta meta{{{1}, {9}}, voters({1, 2, 3})};
  node.step(SnapshotStaged{{2}, {1}, meta});
  REQUIRE(node.out.snapshot_decision == SnapshotDecision::kInstall);
  node.disk().reset(meta.last);
  node.step(SnapshotInstalled{meta});
  node.step(late);
  CHECK(node.out.committed.empty());
  CHECK(node.out.loads.empty());
  CHECK(node.node().applied_index() == Index{9});
}

// Otherwise the memory of a node grows with the distance between its log and its state.
TEST_CASE("committed entries that wait to be applied are read from the log again, not kept") {
  Options options = test_options();
  options.entry_cache_bytes = 2 * entry_bytes(make_entry(1, 1));
  options.apply_bytes_max = 1;  // one entry at a time
  NodeFixture node(voters({1, 2, 3}), {}, {}, options);
  node.stop_applying();
  std::vector<uint64_t> given_out;
  auto take = [&] {
    for (const Entry& entry : node.out.committed) given_out.push_back(entry.id.index.value);
  };
  for (uint64_t i = 1; i <= 20; ++i) {
    const LogId previous = i == 1 ? LogId{} : LogId{{1}, {i - 1}};
    node.receive(NodeFixture::append(2, 1, previous, {make_entry(1, i)}, i));
    take();
    node.persist();
    CHECK(node.node().log().cached_bytes() <= options.entry_cache_bytes);
  }
  CHECK(given_out == std::vector<uint64_t>{1});
  for (int round = 1; round < 20; ++round) {
    node.step(Applied{{given_out.back()}});
    take();
    if (node.out.loads.empty()) continue;
    node.step(node.disk().load(node.out.loads.at(0)));
    take();
  }
  std::vector<uint64_t> all(20);
  std::iota(all.begin(), all.end(), 1);
  CHECK(given_out == all);
}

TEST_CASE("a response to an older load for a peer leaves the newer one outstanding") {
  Options options = test_options();
  options.entry_cache_bytes = 0;
  NodeFixture node(voters({1, 2, 3}), {{1}, {}, {}}, entries_of({1, 1, 1, 1, 1, 1}), options);
  node.elect();
  node.persist();
  node.acknowledge(2, 7);
  Message reply = NodeFixture::message(Type::kAppendReply, 3, node.node().term().value);
  reply.reject = true;
  reply.rejected = {6};
  reply.hint = {{1}, {1}};
  node.receive(reply);
  REQUIRE(node.out.loads.size() == 1);
  CHECK(node.out.loads[0].first == Index{2});
  const EntriesLoaded first = node.disk().load(node.out.loads[0]);
  node.acknowledge(3, 4);  // the peer is already past these entries
  REQUIRE(node.out.loads.size() == 1);
  CHECK(node.out.loads[0].first == Index{5});
  node.step(first);
  CHECK(node.out.messages.empty());
  CHECK(node.out.loads.empty());
}

TEST_CASE("entries that were compacted while they were loaded for a peer are not sent") {
  Options options = test_options();
  options.entry_cache_bytes = 0;
  NodeFixture node(voters({1, 2, 3}), {{1}, {}, {}}, entries_of({1, 1, 1, 1, 1, 1}), options);
  node.elect();
  node.persist();
  node.acknowledge(2, 7);
  const std::vector<LoadRequest> to_apply = std::move(node.out.loads);
  for (const LoadRequest& load : to_apply) node.step(node.disk().load(load));
  REQUIRE(node.node().applied_index() == Index{7});
  Message reply = NodeFixture::message(Type::kAppendReply, 3, node.node().term().value);
  reply.reject = true;
  reply.rejected = {6};
  reply.hint = {{1}, {1}};
  node.receive(reply);
  REQUIRE(node.out.loads.size() == 1);
  const EntriesLoaded loaded = node.disk().load(node.out.loads[0]);
  REQUIRE(loaded.first == Index{2});
  node.step(LogCompacted{{2}});  // compacts the preceding entry
  node.step(loaded);
  CHECK(node.sent(Type::kAppend, 3) == nullptr);
  CHECK(node.out.send_snapshots == std::vector<NodeId>{{3}});
}

// Retransmitting in-flight entries would starve new ones forever.
TEST_CASE("a slow link is not filled with copies of what is in flight") {
  constexpr size_t kEntries = 40;
  Options options = test_options();
  options.append_bytes_max = 1;  // one entry in each append
  NodeFixture leader(voters({1, 2}), {}, {}, options);
  NodeFixture follower(voters({1, 2}), {}, {}, test_options(2));
  SlowLink link{leader, follower};
  leader.elect();
  link.take_from_leader();
  for (size_t i = 0; i < kEntries; ++i) {
    REQUIRE(leader.propose().code == Code::kOk);
    link.take_from_leader();
  }
  leader.persist();
  link.take_from_leader();
  // Allow three times the time needed without retransmissions.
  for (size_t i = 0; i < 3 * kEntries * SlowLink::kTicksPerEntry; ++i) link.tick();
  CHECK(follower.node().log().last() == leader.node().log().last());
  CHECK(leader.node().commit_index() == leader.node().log().last().index);
  CHECK(link.appends.size() <= 1);
}

TEST_CASE("a follower catches up at once after a long loss of only the appends") {
  NodeFixture leader(voters({1, 2}));
  NodeFixture follower(voters({1, 2}), {}, {}, test_options(2));
  SlowLink link{leader, follower};
  leader.elect();
  link.take_from_leader();
  const auto tick_for_one_entry = [&] {
    for (size_t i = 0; i < 2 * SlowLink::kTicksPerEntry; ++i) link.tick();
  };
  SUBCASE("while probing") {}
  SUBCASE("while replicating") {
    tick_for_one_entry();
    REQUIRE(leader.propose().code == Code::kOk);
    link.take_from_leader();
  }
  for (size_t i = 0; i < 1'100; ++i) {
    link.appends.clear();
    link.ticks_busy = 0;
    link.tick();
  }
  REQUIRE(follower.node().log().last() != leader.node().log().last());
  tick_for_one_entry();
  CHECK(follower.node().log().last() == leader.node().log().last());
}

TEST_CASE("write tracker: completions count only for entries still in the log") {
  WriteTracker tracker({5});
  tracker.add(Index{8}, 1);   // 6..8
  tracker.add(Index{10}, 2);  // 9..10
  tracker.truncate_from({8});
  tracker.add(Index{9}, 3);  // another 8..9
  CHECK(tracker.oldest_age(4) == 3);
  tracker.persisted(1, 4);
  CHECK(tracker.durable() == Index{7});
  tracker.persisted(2, 4);
  CHECK(tracker.durable() == Index{7});
  tracker.persisted(2, 4);  // again
  tracker.persisted(3, 4);
  CHECK(tracker.durable() == Index{9});
  CHECK(tracker.idle());
}

TEST_CASE("write tracker: a disk that completes one write after the other is not stalled") {
  WriteTracker tracker(Index{0});
  for (uint64_t i = 1; i <= 3; ++i) tracker.add({i}, 1);
  CHECK(tracker.oldest_age(90) == 89);
  tracker.persisted(1, 90);
  CHECK(tracker.oldest_age(100) == 10);
  tracker.persisted(3, 170);
  CHECK(tracker.oldest_age(200) == 0);
}

TEST_CASE("write tracker: truncation discards some durable entries and reset discards all") {
  WriteTracker tracker({5});
  tracker.truncate_from({3});
  CHECK(tracker.durable() == Index{2});
  tracker.add(Index{30}, 1);  // a log longer than the snapshot that replaces it
  tracker.add(Index{30}, 1);
  tracker.reset({20});
  CHECK(tracker.durable() == Index{20});
  tracker.persisted(2, 4);
  CHECK(tracker.durable() == Index{20});
  tracker.add(Index{21}, 2);
  tracker.persisted(3, 4);
  CHECK(tracker.durable() == Index{21});
}

TEST_CASE("inflight: counts, bytes and cumulative release") {
  Inflight inflight;
  inflight.add({5}, 100);
  inflight.add({9}, 50);
  CHECK(inflight.count() == 2);
  CHECK(inflight.bytes() == 150);
  CHECK_FALSE(inflight.free_to({4}));
  CHECK(inflight.free_to({7}));
  CHECK(inflight.bytes() == 50);
  CHECK(inflight.free_to({9}));
  CHECK(inflight.empty());
  CHECK(inflight.bytes() == 0);
}

}  // namespace kvstore::raft::testing::robustness_test
