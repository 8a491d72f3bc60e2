// Goal: a node with damaged, outdated or missing files never serves wrong data, never acts as if it
// still had the lost data, and never harms its peers. It can be rebuilt from them.
// Method: stop one of three nodes, damage a file and restart it. It must either fail with a reason
// or run with all data. The other two nodes keep writing.
#include "faults/damage.hpp"

#include <cstdlib>
#include <fstream>
#include <iostream>

#include <doctest/doctest.h>
#include <signal.h>

#include "support/cluster.hpp"

namespace kvstore::test::damage_test {
namespace {

namespace fs = std::filesystem;
using std::chrono::milliseconds;
using std::chrono::seconds;

using Data = std::map<std::string, std::string>;

// A three-node cluster with some data. The last node will be damaged.
struct DamageFixture {
  Cluster cluster;
  Data data;
  int rounds = 0;

  DamageFixture(const std::string& name, const std::string& engine) : cluster(name) {
    for (int i = 0; i < 3; ++i) {
      Node& node = cluster.make_node(engine);
      node.set("state_sync.interval_ms=200");
      node.set("raft.trailing_entries=50");
      node.set("integrity.mode=off");                 // tests/recovery covers the repairs
      node.set("limits.disk_reserve_bytes=2097152");  // the ballast file is copied and damaged too
      // Small enough for LevelDB to have table files, too.
      if (engine == "default") node.set("state.options.write_buffer_bytes=65536");
    }
    cluster.boot();
    for (int i = 0; i < 150; ++i) put("k/" + std::to_string(i), pattern(1500, 7));
    // This value is stored in parts and omitted from lists.
    cluster.put("large", pattern(1'200'000, 5));
  }

  Node& node() { return cluster[2]; }
  fs::path aside() { return cluster.dir() / "aside"; }

  void put(const std::string& key, const std::string& value) {
    cluster.put(key, value);
    data[key] = value;
  }

  // Checks the data on all nodes.
  void check_all() { check_first(3); }
  // Damage must not spread.
  void check_others() { check_first(2); }

  void check_first(size_t count) {
    for (size_t i = 0; i < count; ++i) {
      if (!cluster[i].is_running()) continue;
      CAPTURE(cluster[i].name());
      CHECK((cluster.read_all(cluster[i], "k/") == data));
      CHECK((cluster[i].read_raw("large") == pattern(1'200'000, 5)));
    }
  }
};

enum class End { kRefused, kWorks, kLimbo };

// Waits until the node exits or rejoins. kLimbo: it runs but reports that it is not participating.
End outcome_of(Node& node) {
  End end = End::kLimbo;
  poll_until(seconds(15), [&] {
    if (!node.is_running()) {
      end = End::kRefused;
      return true;
    }
    const auto health = node.client(milliseconds(500)).health();
    if (health && health->ok) end = End::kWorks;
    return health && health->ok;
  });
  return end;
}

// Rebuilds the node as an operator would: remove it, empty its directory, add it again.
void rebuild(DamageFixture& fixture) {
  Node& node = fixture.node();
  const auto removed = fixture.cluster.client().remove_member(node.name(), false);
  REQUIRE_MESSAGE(removed, removed.error().message);
  node.kill();
  node.wipe();
  node.set_flags({"--peers", fixture.cluster[0].raft_address()});
  node.start();
  fixture.cluster.admit(node);
  fixture.cluster.wait_caught_up({&node});
}

// Copies the data directory after SIGKILL, so that both stores have write-ahead files.
void keep_copy(DamageFixture& fixture) {
  fixture.node().kill();
  copy_tree(fixture.node().data_dir(), fixture.aside());
}

// Returns the path with numbers masked: "state/leveldb-#/#.ldb".
std::string kind_of(const fs::path& file) {
  std::string out;
  for (const char c : file.string()) {
    if (std::isdigit(static_cast<unsigned char>(c)) == 0) {
      out += c;
    } else if (out.empty() || out.back() != '#') {
      out += '#';
    }
  }
  return out;
}

// The files of the copy, one of each kind.
std::map<std::string, fs::path> victims(DamageFixture& fixture) {
  std::map<std::string, fs::path> out;
  for (const fs::path& file : files_below(fixture.aside())) {
    const std::string kind = kind_of(file);
    if (!kind.ends_with("LOCK") && !kind.ends_with("-shm")) out[kind] = file;
  }
  return out;
}

// Damage may be detected only on a read, and the node then says so. It never returns wrong data.
void read_everything(DamageFixture& fixture) {
  Node& node = fixture.node();
  auto client = node.client(seconds(20));
  Data found;
  client::ListOptions options;
  options.prefix = "k/";
  options.limit = 0;
  const auto listed = client.list(options, [&](const client::Item& item) {
    found[item.key] = item.value;
    return true;
  });
  const auto large = client.get("large");
  if (listed) CHECK((found == fixture.data));
  if (large) CHECK((large->item.value == pattern(1'200'000, 5)));
  if (!large) CHECK(large.error().kind != client::ErrorKind::kNotFound);
  if (!listed || !large)
    CHECK(poll_until(seconds(15), [&] { return contains(node.log(), "is damaged"); }));
}

End damage_one(DamageFixture& fixture, Damage damage, const fs::path& file) {
  Node& node = fixture.node();
  const std::string what = name_of(damage) + " " + file.string();
  CAPTURE(what);
  copy_tree(fixture.aside(), node.data_dir());
  inflict(damage, node.data_dir() / file);
  fixture.put("k/round", std::to_string(fixture.rounds++));
  const size_t said_before = node.log().size();
  node.start();
  const End end = outcome_of(node);
  fixture.put("k/after", std::to_string(fixture.rounds));
  if (end == End::kLimbo) {
    // The node must not serve data that it cannot trust.
    CHECK_FALSE(node.client(seconds(1)).get("k/1"));
    node.kill();
  }
  if (end == End::kWorks) read_everything(fixture);
  const std::string said = node.log().substr(said_before);
  CAPTURE(said);
  if (!node.is_running() && end != End::kLimbo) {
    // It exits in an orderly way and reports where the damage is.
    CHECK(node.last_exit() > 0);
    CHECK(contains(said, node.data_dir().string()));
  }
  fixture.check_others();
  // A node that rejoined may have acknowledged entries that the copy lacks.
  if (contains(said, "ready api=")) {
    rebuild(fixture);
    keep_copy(fixture);
  }
  return end;
}

void damage_every_kind(const std::string& engine) {
  DamageFixture fixture("damage-" + engine, engine);
  fixture.cluster.wait_caught_up({&fixture.node()});
  keep_copy(fixture);
  // The short run damages each kind of file in two ways and uses every way at least once.
  const bool all = std::getenv("KVS_DAMAGE_ALL") != nullptr;
  const size_t ways = std::size(kAllDamage), turns = all ? ways : 2;
  std::map<End, int> outcomes;
  size_t way = 0, done = 0;
  for (const auto& [kind, first] : victims(fixture)) {
    for (size_t n = 0; n < turns; ++n, ++way) {
      const auto now = victims(fixture);
      const auto file = now.find(kind);
      if (file == now.end()) continue;  // a rebuilt node may lack this kind
      // LevelDB itself does not detect a truncated MANIFEST.
      const bool cut_list = n == 0 && contains(kind, "MANIFEST");
      const Damage damage = cut_list ? Damage::kTruncate : kAllDamage[way % ways];
      ++outcomes[damage_one(fixture, damage, file->second)];
      ++done;
    }
    if (!all) ++way;
  }
  std::cout << done << " damages: " << outcomes[End::kRefused] << " ended the node, "
            << outcomes[End::kWorks] << " did not matter at once, " << outcomes[End::kLimbo]
            << " left it running without taking part" << std::endl;
  CHECK(outcomes[End::kRefused] > 0);
}

TEST_CASE("damaged-files-leveldb") {
  damage_every_kind("default");
}
TEST_CASE("damaged-files-sqlite") {
  damage_every_kind("sqlite");
}

void rebuild_under_load(const std::string& engine) {
  DamageFixture fixture("rebuild-" + engine, engine);
  Node& node = fixture.node();
  Load load(fixture.cluster, "load/", 2);
  fixture.cluster.wait_until("writes", [&] { return load.acknowledged_count() > 100; });
  node.kill();
  for (const fs::path& file : files_below(node.data_dir())) {
    inflict(Damage::kGarbage, node.data_dir() / file);
  }
  node.start();
  CHECK(node.wait_exit() > 0);
  rebuild(fixture);
  load.stop();
  fixture.check_all();
  for (size_t i = 0; i < 3; ++i) {
    load.verify(fixture.cluster.read_all(fixture.cluster[i], "load/"));
  }
  // The rebuilt node can form a quorum with one peer without losing data.
  fixture.cluster[0].kill();
  fixture.put("k/without-the-first", "v");
  fixture.check_all();
}

TEST_CASE("rebuild-a-damaged-node-leveldb") {
  rebuild_under_load("default");
}
TEST_CASE("rebuild-a-damaged-node-sqlite") {
  rebuild_under_load("sqlite");
}

// Files left by an interrupted snapshot install are never used as the state.
void leftovers(const std::string& engine) {
  DamageFixture fixture("leftovers-" + engine, engine);
  Node& node = fixture.node();
  fixture.cluster.wait_caught_up({&node});
  node.kill();
  const fs::path state = node.data_dir() / "state";
  fs::path current;
  for (const auto& entry : fs::directory_iterator(state)) {
    if (entry.is_directory()) current = entry.path();
  }
  REQUIRE_FALSE(current.empty());
  std::string next = current.string();
  next.back() = '9';
  copy_tree(current, next);
  for (const fs::path& file : files_below(next)) inflict(Damage::kGarbage, next / file);
  node.start();
  fixture.cluster.wait_caught_up({&node});
  fixture.check_all();
  CHECK_FALSE(fs::exists(next));
}

TEST_CASE("leftovers-of-a-snapshot-leveldb") {
  leftovers("default");
}
TEST_CASE("leftovers-of-a-snapshot-sqlite") {
  leftovers("sqlite");
}

// An old disk image is restored, so the node lacks entries that it acknowledged. It must not count
// towards commits or elections as if it had them.
TEST_CASE("an-old-copy-of-a-data-directory") {
  DamageFixture fixture("old-copy", "default");
  Node& node = fixture.node();
  fixture.cluster.wait_caught_up({&node});
  node.stop();
  copy_tree(node.data_dir(), fixture.aside());
  node.start();
  fixture.cluster.wait_caught_up({&node});
  // Acknowledged by this node and one other only.
  Node& leader = fixture.cluster.leader();
  if (&leader == &node) {
    const auto moved = fixture.cluster.client().transfer_leader("node1");
    REQUIRE_MESSAGE(moved, moved.error().message);
  }
  for (int i = 0; i < 40; ++i) fixture.put("k/later/" + std::to_string(i), "v");
  fixture.cluster.wait_caught_up({&node});
  node.kill();
  copy_tree(fixture.aside(), node.data_dir());
  node.start();
  fixture.cluster.wait_until("the report", [&] {
    const auto status = fixture.cluster.leader().client(seconds(1)).status();
    if (!status) return false;
    for (const auto& member : status->members) {
      if (member.node_id == node.name() && member.state == "reverted") return true;
    }
    return false;
  });
  fixture.put("k/goes-on", "v");
  CHECK((fixture.cluster.read_all(fixture.cluster[0], "k/") == fixture.data));
  CHECK((fixture.cluster.read_all(fixture.cluster[1], "k/") == fixture.data));
  // After a rebuild the node counts towards quorums again.
  rebuild(fixture);
  fixture.check_all();
}

// The leader that knew what the node had acknowledged is down when the old copy starts.  The third
// member has persisted that knowledge and does not count the node in elections.
TEST_CASE("an-old-copy-starts-while-the-leader-is-down") {
  DamageFixture fixture("old-copy-alone", "default");
  Cluster& cluster = fixture.cluster;
  Node& node = fixture.node();
  Node& third = cluster[1];
  cluster.wait_caught_up({&node});
  node.stop();
  copy_tree(node.data_dir(), fixture.aside());
  node.start();
  cluster.wait_caught_up({&node});
  const auto moved = cluster.client().transfer_leader("node1");
  REQUIRE_MESSAGE(moved, moved.error().message);
  for (int i = 0; i < 40; ++i) fixture.put("k/later/" + std::to_string(i), "v");
  cluster.wait_caught_up({&node, &third});
  const auto status = cluster[0].client().status();
  REQUIRE(status);
  cluster.wait_until("the record of what the others acknowledged", [&] {
    std::ifstream in(third.data_dir() / "acknowledged.json");
    const std::string text{std::istreambuf_iterator<char>(in), {}};
    const std::string index = ":" + std::to_string(status->commit_index);
    const size_t first = text.find(index);
    return first != std::string::npos && text.find(index, first + 1) != std::string::npos;
  });
  for (Node* each : {&cluster[0], &third, &node}) each->kill();
  copy_tree(fixture.aside(), node.data_dir());
  third.start();
  node.start();
  cluster.wait_until("the third member notices", [&] {
    return contains(third.http("GET", "/metrics").body, "kvstore_cluster_reverted_members 1");
  });
  CHECK(third.http("GET", "/readyz").status == 503);
  cluster[0].start();
  cluster.wait_healthy(cluster[0]);  // it votes before its API listens
  fixture.put("k/goes-on", "v");
  fixture.check_others();
  const auto members = cluster.leader().client().status();
  REQUIRE(members);
  CHECK(members->members[2].state == "reverted");
  CHECK(contains(members->members[2].problem, "old copy"));
  const auto added = cluster.leader().client().add_member(node.name(), node.raft_address(), false);
  REQUIRE(!added);
  CHECK(added.error().code == "no_contact");
  rebuild(fixture);
  fixture.check_all();
}

// A majority restarts from old disks. The third node has committed entries that the others lack, so
// it must stop serving.
void contradicted(const std::string& engine) {
  DamageFixture fixture("contradicted-" + engine, engine);
  Cluster& cluster = fixture.cluster;
  const auto copy_of = [&](size_t i) { return cluster.dir() / ("aside" + std::to_string(i)); };
  cluster.wait_caught_up({&cluster[0], &cluster[1], &cluster[2]});
  for (size_t i = 0; i < 3; ++i) cluster[i].kill();
  for (size_t i = 0; i < 2; ++i) copy_tree(cluster[i].data_dir(), copy_of(i));
  for (size_t i = 0; i < 3; ++i) cluster[i].start();
  for (size_t i = 0; i < 3; ++i) cluster.wait_healthy(cluster[i]);
  for (int i = 0; i < 20; ++i) cluster.put("lost/" + std::to_string(i), "v");
  cluster.wait_caught_up({&cluster[0], &cluster[1], &cluster[2]});
  for (size_t i = 0; i < 2; ++i) cluster[i].kill();
  // After a crash, the node might not know that its newest entries were committed.
  REQUIRE(cluster[2].stop() == 0);
  for (size_t i = 0; i < 2; ++i) copy_tree(copy_of(i), cluster[i].data_dir());
  // The second start leads to a term in which the third node has no entries.
  for (int life = 0; life < 2; ++life) {
    for (size_t i = 0; i < 2; ++i) cluster[i].kill();
    for (size_t i = 0; i < 2; ++i) cluster[i].start();
    for (size_t i = 0; i < 2; ++i) cluster.wait_healthy(cluster[i]);
  }
  for (int i = 0; i < 20; ++i) fixture.put("k/" + std::to_string(i), "new");
  Node& node = fixture.node();
  for (const char* words : {"is committed here, but the leader", "was found damaged"}) {
    const size_t said_before = node.log().size();
    node.start();
    CHECK(node.wait_exit() > 0);
    const std::string said = node.log().substr(said_before);
    CHECK(contains(said, words));
    CHECK(contains(said, "kvstore-client member rebuild"));
  }
  fixture.check_others();
  rebuild(fixture);
  fixture.check_all();
}

TEST_CASE("a-contradicted-node-exits-leveldb") {
  contradicted("default");
}
TEST_CASE("a-contradicted-node-exits-sqlite") {
  contradicted("sqlite");
}

// Connection attempts by former members change neither the term nor the leader.
TEST_CASE("removed-and-wiped-nodes-cause-no-election") {
  Cluster cluster("disturb");
  cluster.boot(5);
  cluster.put("k", "v");
  auto client = cluster[0].client(seconds(15));
  Node& removed = cluster[3];
  Node& wiped = cluster[4];
  const auto done = client.remove_member(removed.name(), false);
  REQUIRE_MESSAGE(done, done.error().message);
  wiped.kill();
  wiped.wipe();
  const auto before = cluster.leader().client().status();
  REQUIRE(before);
  for (int round = 0; round < 3; ++round) {
    if (removed.is_running()) removed.kill();
    if (wiped.is_running()) wiped.kill();
    removed.start();
    wiped.start();
    for (int i = 0; i < 20; ++i) {
      const auto written = client.put("k", std::to_string(i));
      CHECK_MESSAGE(written, written.error().message);
      std::this_thread::sleep_for(milliseconds(50));
    }
  }
  const auto after = cluster.leader().client().status();
  REQUIRE(after);
  CHECK(after->term == before->term);
  CHECK(after->leader == before->leader);
  CHECK_FALSE(removed.client(seconds(1)).get("k"));
  CHECK_FALSE(wiped.client(seconds(1)).get("k"));
}

}  // namespace
}  // namespace kvstore::test::damage_test
