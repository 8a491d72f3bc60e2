// Goal: keys are deleted with their leases, within a second of expiry and never early, through
// elections, restarts and snapshots, and the lease verbs report this on any node.
// Method: simulated clusters in virtual time; moments at which keys vanish are compared with the
// moments at which requests were sent.
#include <algorithm>

#include "sim_testing.hpp"
#include "support/mirroring.hpp"

namespace kvstore::sim::lease_cluster_test {
namespace {

constexpr uint64_t kTtlMs = 2'000;
constexpr uint64_t kChunkKeys = 1'000;

// A running cluster with a leader.
struct Leases {
  SimCluster cluster;

  explicit Leases(uint64_t seed, uint64_t trailing_entries = 10, uint64_t checkpoint_ms = 0)
      : cluster(seed) {
    constexpr size_t kNodes = 3;
    cluster.limits.lease_end_keys_max = kChunkKeys;
    for (size_t i = 0; i < kNodes; ++i) {
      cluster.add_node();
      cluster[i].config.options.trailing_entries = trailing_entries;
      cluster[i].config.options.sync_interval_ms = 200;
      cluster[i].config.options.lease_checkpoint_ms = checkpoint_ms;
    }
    REQUIRE(cluster.form(kNodes));
    REQUIRE(cluster.run_until([&] { return cluster.converged(); }));
  }

  nlohmann::json call(size_t node, const std::string& verb, const nlohmann::json& document) {
    ControlCallPtr call = cluster.control(node, verb, document.dump());
    REQUIRE_MESSAGE(cluster.wait(call) == Code::kOk, call->outcome->message);
    return json_of(call);
  }
  Code code_of(size_t node, const std::string& verb, const nlohmann::json& document) {
    return cluster.wait(cluster.control(node, verb, document.dump()));
  }
  uint64_t grant(size_t node, uint64_t ttl_ms = kTtlMs) {
    return call(node, "lease.grant", {{"ttl_ms", ttl_ms}})["id"];
  }
  void put(size_t node, const std::string& key, uint64_t lease, uint64_t ttl_ms = 0) {
    kv::Txn txn;
    kv::Op& op = txn.then_ops.emplace_back();
    op.range.key = key;
    op.value = "v";
    op.lease = lease;
    op.ttl_ms = ttl_ms;
    WritePtr write = cluster.propose(node, txn);
    REQUIRE(cluster.wait(write) == Code::kOk);
    // Wait until every node has the key, so that a later absence means expiry.
    REQUIRE(cluster.run_until([&] { return everywhere(key); }));
  }
  bool everywhere(const std::string& key) {
    for (size_t i = 0; i < cluster.size(); ++i)
      if (cluster[i].running() && !cluster[i].local_value(key)) return false;
    return true;
  }
  bool anywhere_gone(const std::string& key) {
    for (size_t i = 0; i < cluster.size(); ++i)
      if (cluster[i].running() && !cluster[i].local_value(key)) return true;
    return false;
  }
  // Returns when the key first disappears.
  uint64_t gone_us(const std::string& key, uint64_t limit_us = 60 * kSecond) {
    REQUIRE(cluster.run_until([&] { return anywhere_gone(key); }, limit_us));
    return cluster.world.now_us();
  }
  void transfer(size_t to) { call(to, "cluster.transfer", {{"node_id", cluster[to].name()}}); }
  void stall_state(size_t node, uint64_t duration_us) {
    cluster[node].disk_faults.state_stalled_until_us = cluster.world.now_us() + duration_us;
  }
  size_t lead() { return *cluster.leader(); }
  size_t follower() { return *cluster.some_follower(); }
};

// `since_us` is when the grant or renewal was sent.
void check_time(uint64_t since_us, uint64_t gone_us, uint64_t ttl_ms) {
  CHECK(gone_us >= since_us + ttl_ms * kMs);
  CHECK(gone_us <= since_us + (ttl_ms + 1'000) * kMs);
}

TEST_CASE("a rejected write has its reason on the leader and on a follower") {
  Leases leases(1);
  kv::Txn txn;
  kv::Op& op = txn.then_ops.emplace_back();
  op.range.key = "k";
  op.lease = 7;
  for (const size_t node : {leases.lead(), leases.follower()}) {
    WritePtr write = leases.cluster.propose(node, txn);
    REQUIRE(leases.cluster.wait(write) == Code::kNotFound);
    CHECK(write->outcome->status().reason() == Reason::kLeaseNotFound);
  }
}

TEST_CASE("leased keys and TTL keys expire on time on every node") {
  Leases f(71);
  const uint64_t sent_us = f.cluster.world.now_us();
  const uint64_t id = f.grant(f.follower());
  f.put(f.follower(), "a", id);
  f.put(f.lead(), "b", id);
  const uint64_t ttl_us = f.cluster.world.now_us();
  f.put(f.follower(), "own", 0, 3 * kTtlMs);
  check_time(sent_us, f.gone_us("a"), kTtlMs);
  CHECK(f.anywhere_gone("b"));
  check_time(ttl_us, f.gone_us("own"), 3 * kTtlMs);
  REQUIRE(f.cluster.run_until([&] { return f.cluster.converged(); }));
  CHECK(f.cluster.states_agree());
  for (size_t i = 0; i < 3; ++i) CHECK_FALSE(f.cluster[i].local_value("a").has_value());
  CHECK(f.code_of(0, "lease.get", {{"id", id}}) == Code::kNotFound);
}

TEST_CASE("a lease lives as long as it is kept alive, through any node") {
  Leases f(72);
  const uint64_t id = f.grant(0);
  f.put(0, "a", id);
  uint64_t sent_us = 0;
  for (size_t i = 0; i < 10; ++i) {
    f.cluster.run_for((kTtlMs - 300) * kMs);
    sent_us = f.cluster.world.now_us();
    CHECK(f.call(i % 3, "lease.keepalive", {{"id", id}})["ttl_ms"] == kTtlMs);
    REQUIRE(f.everywhere("a"));
  }
  check_time(sent_us, f.gone_us("a"), kTtlMs);
  CHECK(f.code_of(1, "lease.keepalive", {{"id", id}}) == Code::kNotFound);
}

TEST_CASE("a new leader resets the TTL of every lease") {
  Leases f(73);
  const uint64_t id = f.grant(0);
  f.put(0, "a", id);
  f.put(0, "own", 0, kTtlMs);
  f.cluster.run_for((kTtlMs - 500) * kMs);
  f.cluster.crash(f.lead());
  REQUIRE(f.cluster.wait_for_leader());
  const uint64_t elected_us = f.cluster.world.now_us();
  const uint64_t gone_us = f.gone_us("a");
  // `elected_us` is measured at the first commit, slightly after the election.
  CHECK(gone_us + 300 * kMs >= elected_us + kTtlMs * kMs);
  CHECK(gone_us <= elected_us + (kTtlMs + 1'000) * kMs);
  CHECK(f.gone_us("own") <= elected_us + (kTtlMs + 1'000) * kMs);
}

TEST_CASE("with checkpoints, a TTL of ten minutes ends within twelve despite elections") {
  constexpr uint64_t kMinute = 60 * kSecond;
  Leases f(90, 10, /*checkpoint_ms=*/5'000);
  const uint64_t sent_us = f.cluster.world.now_us();
  const uint64_t kept = f.grant(0, 600'000);
  f.put(0, "kept", kept);
  f.put(0, "leased", f.grant(0, 600'000));
  f.put(0, "own", 0, 600'000);
  for (uint64_t minute = 1; minute <= 17; ++minute) {
    CAPTURE(minute);
    f.cluster.run_for(sent_us + minute * kMinute - f.cluster.world.now_us());
    for (const auto& [key, end] : {std::pair{"leased", 10U}, {"own", 10U}, {"kept", 15U}}) {
      if (minute <= end) CHECK(f.everywhere(key));
      if (minute >= end + 2) CHECK(f.anywhere_gone(key));
    }
    if (minute == 5) f.call(f.follower(), "lease.keepalive", {{"id", kept}});
    const size_t leader = f.lead();
    for (size_t i = 0; i < 3; ++i) {
      if (i != leader && minute % 3 != 0) continue;
      f.cluster.crash(i, SimNode::Crash::kPower);
      f.cluster[i].start();
    }
  }
  REQUIRE(f.cluster.run_until([&] { return f.cluster.converged(); }));
  CHECK(f.cluster.states_agree());
  const raft::Index idle_at = f.cluster[f.lead()].node().applied().index;
  f.cluster.run_for(20 * kSecond);
  CHECK(f.cluster[f.lead()].node().applied().index == idle_at);
}

TEST_CASE("a leader uses checkpoints only after it has applied the earlier keep-alives") {
  Leases f(91, 10, /*checkpoint_ms=*/5'000);
  const uint64_t id = f.grant(0, 100'000);
  f.put(0, "a", id);
  f.cluster.run_for(80 * kSecond);
  const size_t next = f.follower();
  f.stall_state(next, kSecond);
  const uint64_t sent_us = f.cluster.world.now_us();
  f.call(f.lead(), "lease.keepalive", {{"id", id}});
  f.transfer(next);
  CHECK(f.gone_us("a", 110 * kSecond) >= sent_us + 100 * kSecond);
}

TEST_CASE("leases survive snapshots and a restart of all nodes") {
  Leases f(74);
  const uint64_t id = f.grant(0, 5'000);
  f.put(0, "a", id);
  f.put(0, "own", 0, 5'000);
  const size_t behind = f.follower();
  f.cluster.crash(behind);
  for (int i = 0; i < 100; ++i)
    REQUIRE(f.cluster.wait(f.cluster.put(f.lead(), "k", std::to_string(i))) == Code::kOk);
  REQUIRE(f.cluster.run_until(
      [&] { return f.cluster[f.lead()].raft().log().base().index > raft::Index{60}; }));
  f.cluster[behind].start();
  REQUIRE(f.cluster.run_until([&] { return f.cluster.converged(); }));
  REQUIRE(f.cluster[behind].snapshots_received() >= 1);
  for (size_t i = 0; i < 3; ++i) f.cluster.crash(i, SimNode::Crash::kPower);
  f.cluster.run_for(10 * kSecond);
  for (size_t i = 0; i < 3; ++i) f.cluster[i].start();
  // Make the node that received the snapshot the leader. It must know the leases from it.
  REQUIRE(f.cluster.wait_for_leader());
  if (f.lead() != behind) {
    ControlCallPtr call = f.cluster.control(0, "cluster.transfer",
                                            R"({"node_id":")" + f.cluster[behind].name() + R"("})");
    REQUIRE(f.cluster.wait(call) == Code::kOk);
  }
  const uint64_t led_us = f.cluster.world.now_us();
  REQUIRE(f.cluster.run_until([&] { return f.everywhere("a"); }));
  CHECK(f.call(behind, "lease.get", {{"id", id}})["keys"][0]["key"] == "a");
  const uint64_t gone_us = f.gone_us("a");
  CHECK(gone_us + 300 * kMs >= led_us + 5'000 * kMs);
  CHECK(gone_us <= led_us + 6'000 * kMs);
  CHECK(f.gone_us("own") <= led_us + 6'000 * kMs);
}

TEST_CASE("an isolated leader neither expires nor renews leases") {
  Leases f(75);
  const uint64_t id = f.grant(0, 4'000);
  f.put(0, "a", id);
  const size_t old = f.lead();
  f.cluster.isolate(old);
  ControlCallPtr call =
      f.cluster.control(old, "lease.keepalive", nlohmann::json{{"id", id}}.dump(), 3'000);
  REQUIRE(f.cluster.run_until([&] { return f.cluster.leader() && f.lead() != old; }));
  const uint64_t elected_us = f.cluster.world.now_us();
  f.cluster.run_for(3'500 * kMs);
  REQUIRE(call->outcome.has_value());
  CHECK(call->outcome->code != Code::kOk);
  CHECK(f.everywhere("a"));  // even on the old leader, whose clock kept running
  const size_t leads = f.lead();
  REQUIRE(f.cluster.run_until([&] { return !f.cluster[leads].local_value("a"); }));
  CHECK(f.cluster.world.now_us() <= elected_us + 5'000 * kMs);
  CHECK(f.cluster[old].local_value("a").has_value());
  f.cluster.network.heal();
  REQUIRE(f.cluster.run_until([&] { return f.cluster.converged(); }));
  CHECK_FALSE(f.cluster[old].local_value("a").has_value());
}

TEST_CASE("a keep-alive is not answered once the revocation is in flight") {
  Leases f(76, 10'000);  // a compaction of the log would end a stall
  const uint64_t id = f.grant(0);
  f.put(0, "a", id);
  const size_t leads = f.lead();
  // Stall commits, so that the revocation stays in flight. Reads continue.
  for (size_t i = 0; i < 3; ++i) {
    if (i != leads)
      f.cluster[i].disk_faults.stalled_until_us = f.cluster.world.now_us() + 4 * kSecond;
  }
  f.cluster.run_for((kTtlMs + 500) * kMs);
  REQUIRE(f.cluster[leads].raft().role() == raft::Role::kLeader);
  REQUIRE(f.everywhere("a"));
  CHECK(f.code_of(leads, "lease.keepalive", {{"id", id}}) == Code::kNotFound);
  CHECK(f.everywhere("a"));
  REQUIRE(f.cluster.run_until([&] { return !f.cluster[leads].local_value("a"); }));
}

TEST_CASE("a lease with many keys is revoked in chunks until all are deleted") {
  Leases f(77);
  const uint64_t id = f.grant(0, 60'000);
  constexpr size_t kKeys = 3 * kChunkKeys + 500;
  for (size_t first = 0; first < kKeys; first += 100) {
    kv::Txn txn;
    for (size_t i = first; i < first + 100; ++i) {
      kv::Op& op = txn.then_ops.emplace_back();
      op.range.key = "k" + std::to_string(10'000 + i);
      op.lease = id;
    }
    REQUIRE(f.cluster.wait(f.cluster.propose(0, txn)) == Code::kOk);
  }
  const nlohmann::json seen = f.call(1, "lease.get", {{"id", id}});
  CHECK(seen["keys"].size() == 1'000);
  CHECK(seen["keys"][0]["key"] == "k10000");
  CHECK(seen["more_keys"] == true);
  CHECK(seen["ttl_ms"] == 60'000);
  CHECK(seen["remaining_ms"] <= 60'000);
  CHECK(seen["remaining_ms"] > 50'000);
  const nlohmann::json rest = f.call(1, "lease.get", {{"id", id}, {"after", "k12499"}});
  CHECK(rest["keys"][0]["key"] == "k12500");
  CHECK(rest["more_keys"] == false);
  CHECK(f.call(1, "lease.get", {{"id", id}, {"after_base64", "/w=="}})["keys"].empty());
  CHECK(f.code_of(1, "lease.get", {{"id", id}, {"after_base64", "?"}}) == Code::kInvalid);
  const nlohmann::json revoked = f.call(2, "lease.revoke", {{"id", id}});
  CHECK(revoked["revoked"] == true);
  CHECK(revoked["deleted"] == kKeys);
  REQUIRE(f.cluster.run_until([&] { return f.cluster.converged(); }));
  for (size_t i = 0; i < 3; ++i) CHECK(f.cluster[i].list("k").empty());
  CHECK(f.cluster.states_agree());
}

// Some keys are already deleted, so "not leader" and "not found" would both be wrong.
TEST_CASE("a revocation that a change of leader interrupts has an unknown outcome") {
  uint64_t interrupted = 0;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    Leases f(seed);
    const uint64_t id = f.grant(0, 60'000);
    constexpr size_t kKeys = 5 * kChunkKeys;
    for (size_t first = 0; first < kKeys; first += 500) {
      kv::Txn txn;
      for (size_t i = first; i < first + 500; ++i) {
        kv::Op& op = txn.then_ops.emplace_back();
        op.range.key = "k" + std::to_string(10'000 + i);
        op.lease = id;
      }
      REQUIRE(f.cluster.wait(f.cluster.propose(0, txn)) == Code::kOk);
    }
    const size_t leads = f.lead();
    const size_t next = (leads + 1) % 3;
    ControlCallPtr revoked = f.cluster.control(seed % 2 == 0 ? next : leads, "lease.revoke",
                                               nlohmann::json{{"id", id}}.dump());
    REQUIRE(f.cluster.run_until([&] { return !f.cluster[leads].local_value("k10000"); }));
    f.cluster.control(leads, "cluster.transfer",
                      R"({"node_id":")" + f.cluster[next].name() + R"("})");
    const Code code = f.cluster.wait(revoked);
    CHECK((code == Code::kOk || code == Code::kIndeterminate));
    interrupted += code == Code::kIndeterminate ? 1 : 0;
    // The next leader deletes the rest.
    CHECK(f.cluster.run_until([&] { return f.cluster[next].list("k").empty(); }));
  }
  CHECK(interrupted > 0);
}

TEST_CASE("a large lease ends in back-to-back chunks without blocking writes") {
  Leases f(80);
  const uint64_t id = f.grant(0, 10'000);
  const uint64_t sent_us = f.cluster.world.now_us();
  constexpr size_t kPieces = 12;
  constexpr size_t kKeys = (kPieces - 1) * kChunkKeys + 500;
  for (size_t first = 0; first < kKeys; first += 500) {
    kv::Txn txn;
    for (size_t i = first; i < first + 500; ++i) {
      kv::Op& op = txn.then_ops.emplace_back();
      op.range.key = "k" + std::to_string(10'000 + i);
      op.lease = id;
    }
    REQUIRE(f.cluster.wait(f.cluster.propose(f.lead(), txn)) == Code::kOk);
  }
  REQUIRE(f.cluster.world.now_us() < sent_us + 9'000 * kMs);
  const size_t leads = f.lead();
  const auto gone = [&](size_t i) {
    return !f.cluster[leads].local_value("k" + std::to_string(10'000 + i));
  };
  REQUIRE(f.cluster.run_until([&] { return gone(0); }));
  const uint64_t begun_us = f.cluster.world.now_us();
  WritePtr write = f.cluster.put(leads, "other", "v");
  REQUIRE(f.cluster.wait(write) == Code::kOk);
  CHECK_FALSE(gone(kKeys - 1));
  REQUIRE(f.cluster.run_until([&] { return gone(kKeys - 1); }));
  // One chunk per tick would take longer.
  const uint64_t tick_us = f.cluster[leads].config.tick_us;
  CHECK(f.cluster.world.now_us() - begun_us < kPieces * tick_us / 2);
  CHECK(f.code_of(0, "lease.get", {{"id", id}}) == Code::kNotFound);
  REQUIRE(f.cluster.run_until([&] { return f.cluster.converged(); }));
  CHECK(f.cluster.states_agree());
  CHECK(f.cluster[leads].node().lease_clock().ended() == 1);
}

TEST_CASE("a keep-alive that waits through a re-election does not renew an expired lease") {
  Leases f(82);
  const size_t leader = f.lead();
  const uint64_t id = f.grant(leader);
  f.put(leader, "lock", id);
  f.stall_state(leader, 2 * kTtlMs * kMs);
  // The keep-alive waits for this write, which is applied before the expiry.
  f.cluster.put(leader, "earlier", "v");
  f.cluster.run_for(100 * kMs);
  const ControlCallPtr renewal =
      f.cluster.control(leader, "lease.keepalive", nlohmann::json{{"id", id}}.dump());
  f.gone_us("lock");
  f.transfer(f.follower());
  f.transfer(leader);
  REQUIRE_FALSE(renewal->outcome.has_value());
  CHECK(toString(f.cluster.wait(renewal)) == toString(Code::kNotFound));
}

TEST_CASE("a revocation that waits through a re-election spares a new lease of the same id") {
  Leases f(83);
  const size_t leader = f.lead(), other = f.follower();
  const nlohmann::json lease{{"id", 7}, {"ttl_ms", 600'000}};
  f.call(leader, "lease.grant", lease);
  for (uint64_t i = 0; i <= kChunkKeys; ++i) f.put(leader, "k" + std::to_string(i), 7);
  f.stall_state(leader, 3 * kSecond);
  const ControlCallPtr revocation = f.cluster.control(leader, "lease.revoke", R"({"id":7})");
  f.gone_us("k0");
  f.transfer(other);
  REQUIRE(f.cluster.run_until([&] { return f.cluster[other].list("k").empty(); }));
  f.call(other, "lease.grant", lease);
  f.transfer(leader);
  REQUIRE_FALSE(revocation->outcome.has_value());
  f.cluster.wait(revocation);
  CHECK(toString(f.code_of(leader, "lease.keepalive", {{"id", 7}})) == toString(Code::kOk));
}

TEST_CASE("the leader counts lease events") {
  Leases f(81);
  const uint64_t id = f.grant(f.follower(), 60'000);
  CHECK(f.code_of(0, "lease.grant", {{"id", id}, {"ttl_ms", 60'000}}) == Code::kConflict);
  CHECK(f.code_of(0, "lease.grant", {{"ttl_ms", 1}}) == Code::kInvalid);
  CHECK(f.code_of(1, "lease.keepalive", {{"id", id}}) == Code::kOk);
  CHECK(f.code_of(2, "lease.keepalive", {{"id", id + 1}}) == Code::kNotFound);
  CHECK(f.code_of(2, "lease.get", {{"id", id + 1}}) == Code::kNotFound);
  CHECK(f.code_of(2, "lease.revoke", {{"id", id}}) == Code::kOk);
  const node::Counters& counters = f.cluster[f.lead()].node().counters();
  CHECK(counters.leases_granted == 1);
  CHECK(counters.leases_revoked == 1);
  CHECK(counters.lease_keepalives == 1);
  CHECK(counters.lease_refusals.exists == 1);
  CHECK(counters.lease_refusals.invalid == 1);
  CHECK(counters.lease_refusals.not_found == 2);
  CHECK(counters.lease_refusals.too_many == 0);
}

TEST_CASE("a lease has its full TTL after a promotion, even if the leader applies it late") {
  for (const uint64_t stall_ms : {uint64_t{0}, kTtlMs * 5 / 4}) {
    CAPTURE(stall_ms);
    Leases t(71);
    t.put(t.lead(), "k", t.grant(t.lead()));
    t.stall_state(t.lead(), stall_ms * kMs);
    t.cluster.propose(t.lead(), test::command_of(kv::DemoteStep{0, {"peer", "peer.example"}}));
    t.cluster.run_for((stall_ms == 0 ? 3 * kTtlMs : kTtlMs / 2) * kMs);
    const uint64_t promoted_us = t.cluster.world.now_us();
    t.cluster.propose(t.lead(), test::command_of(kv::PromoteStep{1, kv::Promotion::kDetach}));
    CHECK(t.gone_us("k") >= promoted_us + kTtlMs * kMs);
  }
}

TEST_CASE("lists of leases, chosen ids, and what is refused") {
  Leases f(78);
  CHECK(f.call(1, "lease.grant", {{"id", 7}, {"ttl_ms", 60'000}})["id"] == 7);
  CHECK(f.code_of(0, "lease.grant", {{"id", 7}, {"ttl_ms", 60'000}}) == Code::kConflict);
  CHECK(f.code_of(0, "lease.grant", {{"ttl_ms", kv::kTtlMsMin - 1}}) == Code::kInvalid);
  CHECK(f.code_of(0, "lease.grant", {{"ttl_ms", kv::kLeaseTtlMsMax + 1}}) == Code::kInvalid);
  CHECK(f.code_of(0, "lease.grant", {{"ttl_ms", "10s"}}) == Code::kInvalid);
  CHECK(f.code_of(0, "lease.grant", {{"id", kv::kLeaseIdMax + 1}, {"ttl_ms", 60'000}}) ==
        Code::kInvalid);
  CHECK(f.code_of(0, "lease.revoke", {{"id", 8}}) == Code::kNotFound);
  CHECK(f.code_of(0, "lease.keepalive", {{"id", 0}}) == Code::kInvalid);
  CHECK(f.code_of(0, "lease.get", nlohmann::json::object()) == Code::kInvalid);
  CHECK(f.code_of(0, "lease.list", {{"limit", 1'001}}) == Code::kInvalid);
  CHECK(f.code_of(0, "lease.renew", {{"id", 7}}) == Code::kUnsupported);
  const uint64_t chosen = f.grant(2, 60'000);
  CHECK(chosen != 7);
  f.put(0, "own", 0, 60'000);
  const nlohmann::json list = f.call(2, "lease.list", nlohmann::json::object());
  CHECK(list["leases"].size() == 2);
  CHECK(list["leases"][0]["id"] == std::min<uint64_t>(7, chosen));
  CHECK(list["more"] == false);
  const nlohmann::json page = f.call(2, "lease.list", {{"limit", 1}});
  CHECK(page["leases"].size() == 1);
  CHECK(page["more"] == true);
  CHECK(f.call(2, "lease.list", {{"after", std::max<uint64_t>(7, chosen)}})["leases"].empty());
  ControlCallPtr missing = f.cluster.control(1, "lease.keepalive", R"({"id":9})");
  CHECK(f.cluster.wait(missing) == Code::kNotFound);
  CHECK(json_of(missing)["code"] == "lease_not_found");
}

TEST_CASE("thousands of leases with the same expiry end on time") {
  Leases f(79);
  const uint64_t sent_us = f.cluster.world.now_us();
  std::vector<WritePtr> writes;
  for (uint64_t i = 0; i < 3'000; ++i) {
    kv::Txn txn;
    kv::Op& op = txn.then_ops.emplace_back();
    op.range.key = "t" + std::to_string(i);
    op.ttl_ms = 3'000;
    writes.push_back(f.cluster.propose(f.lead(), txn));
  }
  for (const WritePtr& write : writes) REQUIRE(f.cluster.wait(write) == Code::kOk);
  const uint64_t written_us = f.cluster.world.now_us();
  REQUIRE(f.cluster.run_until([&] { return f.cluster[0].list("t").size() < 3'000; }));
  CHECK(f.cluster.world.now_us() >= sent_us + 3'000 * kMs);
  REQUIRE(f.cluster.run_until([&] { return f.cluster[0].list("t").empty(); }));
  CHECK(f.cluster.world.now_us() <= written_us + 4'000 * kMs);
}

}  // namespace
}  // namespace kvstore::sim::lease_cluster_test
