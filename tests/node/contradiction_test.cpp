// Goal: a node that its cluster contradicts stops and reports damaged data. A merely malformed
// message has no effect.
// Method: whole nodes on the simulated ports; forged messages use the leader's identity.
#include <optional>
#include <vector>

#include "sim_testing.hpp"
#include "wire/raft_codec.hpp"

namespace kvstore::sim::contradiction_test {
namespace {

struct Ends : Probe {
  std::vector<Status> reasons;
  void on_fatal(SimNode&, const Status& why) override { reasons.push_back(why); }
};

// Sends the follower an append from the leader, with one entry after `previous`.
void send_append(SimCluster& cluster, size_t leader, size_t follower, raft::LogId previous,
                 raft::EntryKind kind, const std::string& data) {
  raft::Message append;
  append.type = raft::MessageType::kAppend;
  append.from = cluster[leader].id();
  append.to = cluster[follower].id();
  append.term = cluster[leader].raft().term();
  append.log = previous;
  raft::Entry entry;
  entry.id = {append.term, previous.index + 1};
  entry.kind = kind;
  entry.data = SharedBytes::copy_of(data);
  entry.crc = raft::entry_crc(entry.id, kind, entry.data.view());
  append.entries.push_back(std::move(entry));
  std::vector<wire::EncodedMessage> one;
  one.push_back(wire::encode_message(append));
  REQUIRE(cluster.network
              .send(&cluster[leader], cluster[follower].id(), node::Lane::kLog, std::move(one))
              .ok());
}

void crash_all(SimCluster& cluster) {
  for (size_t i = 0; i < cluster.size(); ++i)
    if (cluster[i].running()) cluster.crash(i, SimNode::Crash::kPower);
}

// Reverts the followers' disks to before the election, so that they elect another leader in the
// same term. Returns the first leader, which is stopped, or nullopt if the terms differ.
std::optional<size_t> lead_one_term_twice(SimCluster& cluster) {
  REQUIRE(cluster.form(3));
  REQUIRE(cluster.run_until([&] { return cluster.converged(); }));
  crash_all(cluster);
  std::vector<SimNode::DiskImage> images;
  for (size_t i = 0; i < cluster.size(); ++i) images.push_back(cluster[i].disk_image());
  for (size_t i = 0; i < cluster.size(); ++i) cluster[i].start();
  REQUIRE(cluster.wait_for_leader());
  const size_t first = *cluster.leader();
  const raft::Term term = cluster[first].raft().term();
  REQUIRE(cluster.wait(cluster.put(first, "k", "first")) == Code::kOk);
  crash_all(cluster);
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (i == first) continue;
    cluster[i].put_back(images[i]);
    cluster[i].start();
  }
  REQUIRE(cluster.wait_for_leader());
  const size_t second = *cluster.leader();
  if (cluster[second].raft().term() != term) return std::nullopt;
  REQUIRE(cluster.wait(cluster.put(second, "k", "second")) == Code::kOk);
  return first;
}

}  // namespace

TEST_CASE("a node with conflicting entries of the leader's term stops and reports damage") {
  // The conflict appears either in the entries of an append or only in its previous entry.
  for (const bool later_leader : {false, true}) {
    int shown = 0;
    for (uint64_t seed = 1; seed <= 10; ++seed) {
      SimCluster cluster(seed);
      const std::optional<size_t> first = lead_one_term_twice(cluster);
      if (!first) continue;
      if (later_leader) {
        const size_t second = *cluster.leader();
        cluster.crash(second);
        cluster[second].start();
        REQUIRE(cluster.wait_for_leader());
      }
      ++shown;
      Ends ends;
      cluster[*first].probe = &ends;
      cluster[*first].start();
      CHECK(cluster.run_until([&] { return !ends.reasons.empty(); }));
      if (!ends.reasons.empty()) CHECK(ends.reasons[0].code() == Code::kCorrupt);
      REQUIRE(cluster.wait_for_leader());
      CHECK(cluster.wait(cluster.put(*cluster.leader(), "k", "third")) == Code::kOk);
      cluster[*first].probe = nullptr;
    }
    CHECK(shown > 0);
  }
}

TEST_CASE("a node whose committed entry the leader replaces stops and reports damage") {
  SimCluster cluster(41);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader(), follower = *cluster.some_follower();
  Ends ends;
  cluster[follower].probe = &ends;
  // Entry 1 has term 1, and the leader has a later term.
  REQUIRE(cluster[leader].raft().term() > raft::Term{1});
  send_append(cluster, leader, follower, {}, raft::EntryKind::kNoop, "");
  REQUIRE(cluster.run_until([&] { return !ends.reasons.empty(); }));
  CHECK(ends.reasons[0].code() == Code::kCorrupt);
  CHECK(cluster[follower].node().failed());
  CHECK(cluster.wait(cluster.put(leader, "k", "v")) == Code::kOk);
  CHECK(ends.reasons.size() == 1);
  cluster[follower].probe = nullptr;
}

TEST_CASE("a malformed membership from a peer does not reach the log") {
  SimCluster cluster(42);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader(), follower = *cluster.some_follower();
  REQUIRE(cluster.run_until([&] { return cluster.converged(); }));
  raft::Configuration configuration = cluster[leader].raft().configuration();
  configuration.context = "junk";
  const raft::LogId last = cluster[follower].raft().log().last();
  const uint64_t dropped = cluster[follower].node().counters().messages_dropped;
  send_append(cluster, leader, follower, last, raft::EntryKind::kConfiguration,
              configuration.encode());
  REQUIRE(cluster.run_until(
      [&] { return cluster[follower].node().counters().messages_dropped > dropped; }));
  CHECK_FALSE(cluster[follower].node().failed());
  CHECK(cluster.wait(cluster.put(follower, "k", "v")) == Code::kOk);
}

}  // namespace kvstore::sim::contradiction_test
