// Goal: a restore creates a cluster with all data of the file, despite crashes. An invalid restore
// changes nothing.
// Method: real servers for complete restores. For crashes, prepare the stores as each durable step
// leaves them and start from there.
#include <filesystem>
#include <fstream>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "data_dir/layout.hpp"
#include "kv/read/reader.hpp"
#include "node/membership.hpp"
#include "plugin/slice.hpp"
#include "plugin_set.hpp"
#include "runtime/stores/recovery.hpp"
#include "runtime/stores/restore_file.hpp"
#include "server_fixture.hpp"
#include "support/memory_store.hpp"

namespace kvstore::node::runtime::restore_test {
namespace {

namespace fs = std::filesystem;
using test::Answer;
using test::TempDir;
using test::TestServer;

void place(const std::string& data_dir, const std::string& bytes) {
  fs::create_directories(data_dir);
  std::ofstream(data_dir + "/" + layout::kRestoreSnapshot, std::ios::binary) << bytes;
}

// As --revision-gap and --keep-revisions do.
void plan_revision(const std::string& data_dir, const std::string& bytes, uint64_t revision) {
  wire::SnapshotFileReader reader;
  REQUIRE(reader.feed(bytes).ok());
  std::ofstream(data_dir + "/" + layout::kRestorePlan)
      << nlohmann::json{{"file", reader.fingerprint()}, {"revision", revision}};
}

bool is_placed(const std::string& data_dir) {
  return fs::exists(data_dir + "/" + layout::kRestoreSnapshot);
}

// A snapshot of a one-node cluster with history: k was 1 and 2, and is 3.
std::string saved_state() {
  TestServer old("old");
  old.options.cluster.bootstrap = true;
  REQUIRE(old.start().ok());
  for (const char* value : {"1", "2", "3"}) {
    REQUIRE(old.put("k", value, 20'000).wait().status == KVS_OK);
  }
  old.request_id = "id-1";
  REQUIRE(old.put("once", "x", 20'000).wait().status == KVS_OK);
  TestServer::Blob blob = old.snapshot();
  REQUIRE(blob.status == KVS_E_END);
  return blob.bytes;
}

nlohmann::json status_of(TestServer& node) {
  return nlohmann::json::parse(node.control("cluster.status", "{}", 20'000).wait().json);
}

// In-memory stores that stand in for a data directory throughout the test.
struct Stores {
  plugin::LogStore log =
      plugin::LogStore::open(test::plugins().log, test::runtime_host(), options(), {true, "memory"})
          .value();
  plugin::StateStore state = plugin::StateStore::open(test::plugins().state, test::runtime_host(),
                                                      options(), {true, "memory"})
                                 .value();

  static plugin::StorageOptions options() {
    plugin::StorageOptions o;
    o.data_dir = "unused";
    o.create = true;
    return o;
  }
  uint64_t revision() {
    auto view = state.open_view();
    return *kv::read_revision(**view);
  }
};

}  // namespace

TEST_CASE("a new cluster continues where the file ends, and others join it") {
  const std::string file = saved_state();
  TestServer a("a");
  a.options.cluster.bootstrap = true;
  place(a.options.replica.data_dir, file);
  plan_revision(a.options.replica.data_dir, file, 5);
  Status started = a.start();
  REQUIRE_MESSAGE(started.ok(), started.to_string());
  CHECK_FALSE(is_placed(a.options.replica.data_dir));
  CHECK(a.get("k") == "3");
  const nlohmann::json status = status_of(a);
  CHECK(status["revision"] == 5);
  CHECK(status["members"].size() == 1);
  CHECK(status["members"][0]["node_id"] == "a");
  wire::SnapshotFileReader reader;
  REQUIRE(reader.feed(file).ok());
  CHECK(status["cluster_id"] != cluster_id_text(reader.header()->cluster));
  // History, versions and remembered ids were restored.
  kvs_read_options past = test::linearizable();
  past.revision = 3;
  test::Pending old = a.open(past, 10'000);
  REQUIRE(old.wait().status == KVS_OK);
  a.engine()->read_close(old.reader);
  a.request_id = "id-1";
  const Answer replay = a.put("once", "x", 20'000).wait();
  CHECK(replay.replayed != 0);
  CHECK(replay.revision == 5);
  a.request_id.clear();
  CHECK(a.put("k", "4", 20'000).wait().revision == 6);

  TestServer b("b");
  REQUIRE(b.start().ok());
  const nlohmann::json arguments{
      {"node_id", "b"}, {"address", b.server().raft_address()}, {"timeout_ms", 40'000}};
  REQUIRE(a.control("cluster.add", arguments.dump(), 60'000).wait().status == KVS_OK);
  CHECK(b.get("k") == "4");
  CHECK(b.get("once") == "x");
}

TEST_CASE("the snapshot of a store that was never written is restored with the gap") {
  wire::SnapshotFileHeader header;
  header.cluster.fill(1);
  header.node = 1;
  header.last = {{1}, {2}};
  header.members = {{1, "old", "old:1", true}};
  std::string file = wire::encode_snapshot_file_header(header);
  test::MemoryView empty(std::make_shared<const test::MemoryData>());
  wire::SnapshotFrames frames(&empty, wire::snapshot_file_chain(file));
  while (*frames.next(&file)) {
  }
  TestServer a("a");
  a.options.cluster.bootstrap = true;
  place(a.options.replica.data_dir, file);
  REQUIRE(a.start().ok());
  CHECK(a.put("k", "1", 20'000).wait().revision == wire::kRevisionGap + 1);
}

TEST_CASE("a new cluster begins above every revision that the old one may have used") {
  const std::string file = saved_state();
  TestServer a("a");
  a.options.cluster.bootstrap = true;
  const std::string& dir = a.options.replica.data_dir;
  place(dir, file);
  plan_revision(dir, saved_state(), 100);  // a plan for a different file
  CHECK(a.start().message().find("does not belong to") != std::string::npos);
  a.stop();
  fs::remove(dir + "/" + layout::kRestorePlan);
  const Status started = a.start();
  REQUIRE_MESSAGE(started.ok(), started.to_string());
  CHECK(a.get("k") == "3");
  const uint64_t revision = 5 + wire::kRevisionGap;
  CHECK(status_of(a)["revision"] == revision);
  kvs_read_options past = test::linearizable();
  past.revision = 5;
  CHECK(a.open(past, 10'000).wait().status == KVS_E_COMPACTED);
  // A retry is still recognised.
  a.request_id = "id-1";
  CHECK(a.put("once", "x", 20'000).wait().replayed != 0);
  a.request_id.clear();
  CHECK(a.put("k", "4", 20'000).wait().revision == revision + 1);
}

TEST_CASE("an invalid restore is rejected and changes nothing") {
  const std::string file = saved_state();
  TestServer node("n");
  const std::string& dir = node.options.replica.data_dir;
  const auto refused = [&](const std::string& part) {
    const Status s = node.start();
    node.stop();
    CHECK(s.code() == Code::kInvalid);
    CHECK_MESSAGE(s.message().find(part) != std::string::npos, s.message());
    CHECK(is_placed(dir));
    CHECK_FALSE(fs::exists(dir + "/node.json"));
    CHECK_FALSE(fs::exists(dir + "/state"));
    CHECK_FALSE(fs::exists(dir + "/log"));
  };
  place(dir, file);
  refused("--bootstrap");  // it would join a cluster, and lose the file's state
  node.options.cluster.bootstrap = true;
  place(dir, file.substr(0, file.size() - 1));
  refused("without a trailer");
  std::string bad = file;
  bad[bad.size() / 2] ^= 1;
  place(dir, bad);
  refused("wrong checksum");
  std::string newer = file;
  newer[8] = 9;
  place(dir, newer);
  refused("format 9");
  place(dir, "");
  refused("cannot be restored");
}

TEST_CASE("a directory that belongs to a cluster cannot be restored into") {
  const std::string file = saved_state();
  TestServer node("n");
  node.options.cluster.bootstrap = true;
  REQUIRE(node.start().ok());
  node.stop();
  place(node.options.replica.data_dir, file);
  Status s = node.start();
  CHECK(s.code() == Code::kInvalid);
  CHECK(s.message().find("already belongs to a cluster") != std::string::npos);
  CHECK(is_placed(node.options.replica.data_dir));
}

// Runs each prefix of the steps in restore_file.hpp, then a full start with a different id.
TEST_CASE("the next start recovers from a crash between any two steps") {
  TempDir dir;
  place(dir.path(), saved_state());
  const raft::Configuration first = Membership::bootstrap({{7}, "n", "h:1"});
  const raft::Configuration second = Membership::bootstrap({{8}, "n", "h:1"});
  for (int steps = 0; steps <= 3; ++steps) {
    CAPTURE(steps);
    Stores stores;
    auto found = find_restore_file(dir.path(), nullptr, true);
    REQUIRE(found.ok());
    const RestoreFile& file = **found;
    const kvs_log_id base{file.header.last.term.value, file.header.last.index.value};
    if (steps >= 1) REQUIRE(restore_state(file, &stores.state, first).ok());
    if (steps >= 2) REQUIRE(stores.log.reset(base).ok());
    if (steps >= 3) REQUIRE(restore_log(&stores.state, &stores.log).ok());

    REQUIRE(check_restorable(file, stores.log, &stores.state).ok());
    REQUIRE(restore_state(file, &stores.state, second).ok());
    REQUIRE(restore_log(&stores.state, &stores.log).ok());
    auto restored = recover(&stores.log, &stores.state, 1 << 20);
    REQUIRE(restored.ok());
    CHECK((restored->applied == file.header.last));
    CHECK((restored->log.base() == file.header.last));
    CHECK((restored->log.last() == file.header.last));
    CHECK(restored->hard_state.term == file.header.last.term);
    CHECK(restored->hard_state.voted_for == raft::NodeId{});
    REQUIRE(restored->configuration.members.size() == 1);
    CHECK(restored->configuration.is_voter({8}));
    CHECK(stores.revision() == 5 + wire::kRevisionGap);
    raft::Options options;
    options.id = {8};
    CHECK(raft::check_restored(options, *restored).ok());
  }
}

TEST_CASE("an already restored file is recognised and removed") {
  TempDir dir;
  place(dir.path(), saved_state());
  auto found = find_restore_file(dir.path(), nullptr, true);
  REQUIRE(found.ok());
  IdentityFile identity;
  identity.id = {7};
  identity.name = "n";
  identity.restored_file = (*found)->fingerprint;
  REQUIRE(write_identity(dir.path(), identity).ok());
  auto known = read_identity(dir.path());
  REQUIRE(known.ok());
  CHECK((*known)->restored_file == (*found)->fingerprint);
  found = find_restore_file(dir.path(), &**known, true);
  REQUIRE(found.ok());
  CHECK_FALSE(found->has_value());
  CHECK_FALSE(is_placed(dir.path()));
}

TEST_CASE("stores with other data are not overwritten") {
  TempDir dir;
  place(dir.path(), saved_state());
  auto found = find_restore_file(dir.path(), nullptr, true);
  REQUIRE(found.ok());
  const raft::Configuration configuration = Membership::bootstrap({{7}, "n", "h:1"});
  {
    Stores stores;
    REQUIRE(stores.state.write({}, {1, 2, configuration.encode()}).ok());
    Status s = check_restorable(**found, stores.log, &stores.state);
    CHECK(s.code() == Code::kInvalid);
    CHECK(s.message().find("the state already contains data") != std::string::npos);
  }
  Stores stores;
  const kvs_entry entry{{1, 1}, 0, 0, {}};
  REQUIRE(stores.log.write(KVS_LOG_SYNC, {}, 0, {&entry, 1}).ok());
  Status s = check_restorable(**found, stores.log, &stores.state);
  CHECK(s.message().find("the log already contains data") != std::string::npos);
}

}  // namespace kvstore::node::runtime::restore_test
