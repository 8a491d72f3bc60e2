// Goal: whole servers create, isolate, move and delete keyspaces, and keep them across restarts.
// Method: several servers in this process, called through the engine's table.
#include <atomic>
#include <fstream>
#include <mutex>
#include <sstream>

#include "base/log.hpp"
#include "data_dir/layout.hpp"
#include "keyspace_fixture.hpp"
#include "plugin/slice.hpp"
#include "runtime/audit/log.hpp"
#include "runtime/auth/authenticator.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::test::keyspaces_test {
namespace {

namespace fs = std::filesystem;
using nlohmann::json;
using node::runtime::basic_credential;

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

std::map<fs::path, std::string> files_below(const std::string& dir) {
  std::map<fs::path, std::string> files;
  for (const auto& entry : fs::recursive_directory_iterator(dir)) {
    std::ostringstream content;
    if (entry.is_regular_file()) content << std::ifstream(entry.path()).rdbuf();
    files[entry.path()] = content.str();
  }
  return files;
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a cluster without keyspaces has no files for them") {
  grow_to(1);
  CHECK(verb("keyspace.list")["keyspaces"].size() == 1);  // `default`
  CHECK(verb("keyspace.rebalance")["moves"].empty());
  CHECK_FALSE(fs::exists(replicas_of(0)));
  CHECK_FALSE(fs::exists(at(0).options.replica.data_dir + "/keyspaces"));
}

TEST_CASE_FIXTURE(KeyspaceCluster, "each keyspace has its own keys, revisions and cluster id") {
  grow_to(3);
  const json created = verb("keyspace.create", {{"name", "events"}});
  CHECK(created["status"] == "ok");
  verb("keyspace.create", {{"name", "locks"}});
  for (size_t i = 0; i < 3; ++i) put("events", i, "k", "event " + std::to_string(i));
  CHECK(in("locks", 1).put("k", "lock", kPatientMs).wait().revision == 2);
  for (size_t i = 0; i < 3; ++i) {
    CHECK(in("events", i).get("k") == "event 2");
    CHECK(in("locks", i).get("k") == "lock");
    CHECK(in("default", i).get("first") == "1");
    CHECK(in("", i).get("k") == in("events", i).get("first"));  // both are absent
  }
  const json status = verb("cluster.status", json::object(), "events");
  CHECK(status["cluster_id"] == created["cluster_id"]);
  CHECK(status["cluster_id"] != verb("cluster.status")["cluster_id"]);
  CHECK(status["members"][1]["address"] == at(1).server().raft_address());
  CHECK(verb("admin.hash", json::object(), "events")["agree"] == true);
  CHECK(attempt("cluster.remove", {{"node_id", "b"}}, "events").status == KVS_E_INVALID);
  CHECK(attempt("keyspace.delete", {{"name", "locks"}}, "events").status == KVS_E_INVALID);
}

// Starts a new cluster from a snapshot of the keyspace.
void restore(KeyspaceCluster* from, const std::string& keyspace, KeyspaceCluster* to) {
  const TestServer::Blob blob = from->in(keyspace).snapshot();
  REQUIRE_MESSAGE(blob.status == KVS_E_END, blob.message);
  TestServer& node = to->add_stopped();
  fs::create_directories(node.options.replica.data_dir);
  std::ofstream(fs::path(node.options.replica.data_dir) / layout::kRestoreSnapshot,
                std::ios::binary)
      << blob.bytes;
  const Status started = node.start();
  REQUIRE_MESSAGE(started.ok(), started.message());
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a restore of default has no keyspaces or host-only nodes") {
  grow_to(1);
  start(add_stopped(), {{"host_only", true}});
  const json old = verb("keyspace.create", {{"name", "events"}, {"replicas", 2}});
  put("events", 0, "k", "event");
  KeyspaceCluster restored;
  restore(this, "default", &restored);
  CHECK(restored.in("").get("first") == "1");
  CHECK(restored.verb("cluster.status")["members"].size() == 1);
  REQUIRE(restored.verb("keyspace.list")["keyspaces"].size() == 1);
  CHECK(restored.verb("keyspace.create", {{"name", "events"}})["cluster_id"] != old["cluster_id"]);
  CHECK(restored.in("events").put("k", "new", kPatientMs).wait().revision == 2);
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a keyspace becomes the default of a new cluster, unlimited") {
  grow_to(1);
  verb("keyspace.create", {{"name", "small"}, {"keys_max", 1}});
  put("small", 0, "a", "kept");
  REQUIRE(in("small").put("b", "2", kPatientMs).wait().status != KVS_OK);
  KeyspaceCluster restored;
  restore(this, "small", &restored);
  CHECK(restored.in("").get("a") == "kept");
  restored.put("", 0, "b", "2");
}

TEST_CASE("the log lines of a replica name its keyspace, and those of default do not") {
  struct Lines final : LogSink {
    Lines() { set_log_sink(this); }
    ~Lines() override { set_log_sink(nullptr); }
    bool enabled(LogLevel level, const char*) override { return level >= LogLevel::kInfo; }
    void write(LogLevel, const char*, const std::string& line) override {
      const std::lock_guard lock(mutex);
      if (has(line, "role=leader")) prefixes.insert(line.substr(0, line.find("role=leader")));
    }
    std::mutex mutex;
    std::set<std::string> prefixes;
  } lines;
  {
    KeyspaceCluster cluster;
    cluster.grow_to(1);
    cluster.verb("keyspace.create", {{"name", "events"}});
    cluster.verb("keyspace.create", {{"name", "locks"}});
  }
  CHECK(lines.prefixes == std::set<std::string>{"", "keyspace=events ", "keyspace=locks "});
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a quota limits the whole keyspace, also after a restart") {
  grow_to(1);
  CHECK(verb("keyspace.create", {{"name", "small"}, {"keys_max", 2}})["keys_max"] == 2);
  put("small", 0, "a", "1");
  verb("namespace.put", {{"prefix", "n/"}, {"keys_max", 5}}, "small");
  put("small", 0, "n/b", "22");
  at(0).stop();
  REQUIRE(at(0).start().ok());
  const Answer refused = in("small").put("n/c", "3", kPatientMs).wait();
  CHECK(refused.status == KVS_E_NO_SPACE);
  CHECK(refused.message.starts_with("the keyspace would have too many keys (its quota is 2)"));
  CHECK(verb("namespace.get", {{"prefix", "n/"}}, "small")["keys"] == 1);
  CHECK(verb("cluster.status", json::object(), "small")["bytes"] == 7);
  put("default", 0, "n/c", "3");
  verb("keyspace.update", {{"name", "small"}, {"keys_max", 0}});
  CHECK(eventually([&] { return in("small").put("n/c", "3").wait().status == KVS_OK; }));
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a keyspace keeps its history by its own limits") {
  grow_to(1);
  CHECK(attempt("keyspace.create", {{"name", "x"}, {"history_bytes_max", 1}}).message ==
        "'history_bytes_max' must be in 1048576..17592186044416");
  verb("keyspace.create", {{"name", "long"}});
  verb("keyspace.create",
       {{"name", "short"}, {"history_keep_revisions", 1}, {"history_keep_ms", 0}});
  at(0).server().set_policies({}, {});  // a reload of the configuration does not replace them
  CHECK(eventually([&] {
    put("long", 0, "k", "v");
    put("short", 0, "k", "v");
    return verb("cluster.status", json::object(), "short")["compacted_revision"] > 1;
  }));
  CHECK(verb("cluster.status", json::object(), "long")["compacted_revision"] == 0);
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a front end serves its own keyspace once that exists") {
  add_stopped().options.apis[0].keyspace = "events";
  at(0).keyspace = "default";
  start(at(0));
  CHECK(in("").put("k", "v").wait().status == KVS_E_NOT_FOUND);
  verb("keyspace.create", {{"name", "events"}}, "default");
  put("", 0, "k", "v");
  CHECK(in("events").get("k") == "v");
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a node that does not host a keyspace names those that do") {
  grow_to(2);
  verb("keyspace.create", {{"name", "events"}, {"nodes", {"b"}}});
  const Answer refused = in("events").put("k", "v").wait();
  CHECK(refused.status == KVS_E_UNREACHABLE);
  CHECK(refused.message == "this node does not host the keyspace 'events': use b");
  put("events", 1, "k", "v");
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a deleted keyspace ends its calls and leaves no file") {
  grow_to(1);
  const json first = verb("keyspace.create", {{"name", "events"}});
  put("events", 0, "k", "old");
  TestServer& node = at(0);
  const kvs_engine* engine = node.engine();
  Pending read = node.open(linearizable(), kPatientMs);
  REQUIRE(read.wait().status == KVS_OK);
  kvs_upload* upload = nullptr;
  REQUIRE(node.open_upload(3, &upload) == KVS_OK);
  kvs_blob* blob = nullptr;
  REQUIRE(node.open_blob(&blob) == KVS_OK);
  std::atomic<kvs_status> ended{KVS_OK};
  const kvs_call call = node.call_for(0);
  kvs_watch_options options{};
  options.struct_size = sizeof options;
  options.range.kind = KVS_RANGE_ALL;
  options.credit = 1;
  kvs_watch* watch = nullptr;
  kvs_error err{};
  err.struct_size = sizeof err;
  const auto on_end = [](void* user, kvs_status status, auto...) noexcept {
    *static_cast<std::atomic<kvs_status>*>(user) = status;
  };
  REQUIRE(engine->watch_open(engine->ctx, &call, &options, on_end, &ended, &watch, &err) == KVS_OK);

  verb("keyspace.delete", {{"name", "events"}});
  CHECK(in("events").put("k", "v").wait().status == KVS_E_NOT_FOUND);
  CHECK(eventually([&] { return ended == KVS_E_CANCELLED; }));
  // The handles of the old keyspace do not reach a new one of the same name.
  CHECK(verb("keyspace.create", {{"name", "events"}})["cluster_id"] != first["cluster_id"]);
  CHECK(in("events").get("k") != "old");
  CHECK(node.write_chunk(upload, "abc").wait().status != KVS_OK);
  CHECK(node.put_upload("k", upload).wait().message == "the upload belongs to another keyspace");
  CHECK(node.read_blob(blob, 100).status == KVS_E_CANCELLED);
  uint64_t revision = 0;
  CHECK(engine->read_revision(read.reader, &revision, &err) == KVS_E_CANCELLED);
  engine->read_close(read.reader);
  engine->upload_close(upload);
  engine->blob_close(blob);
  engine->watch_close(watch);
  CHECK(eventually([&] { return folders_of(0) == std::set<std::string>{"events.2"}; }));
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a keyspace starts and serves while default has no quorum") {
  grow_to(3);
  verb("keyspace.create", {{"name", "events"}, {"nodes", {"a"}}});
  put("events", 0, "k", "v");
  for (size_t i = 0; i < 3; ++i) at(i).stop();
  REQUIRE(at(0).start().ok());
  CHECK(in("events").get("k") == "v");
  put("events", 0, "k", "w");
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a drained node hands its replicas over and can be removed") {
  for (size_t i = 0; i < 4; ++i) {
    add_stopped().options.replica.node.trailing_entries =
        0;  // so that the new replica needs a snapshot
    start(at(i));
  }
  verb("keyspace.create", {{"name", "events"}, {"nodes", {"b", "a", "c"}}});
  put("events", 1, "k", "v");
  for (size_t i = 0; i < 3; ++i)
    REQUIRE(in("events", i).control("admin.snapshot", "{}", kPatientMs).wait().status == KVS_OK);
  CHECK(has(attempt("cluster.remove", {{"node_id", "b"}}).json, "hosts_keyspaces"));

  CHECK(verb("cluster.drain", {{"node_id", "b"}})["moves"] ==
        json::parse(R"([{"keyspace":"events","from":"b","to":"d"}])"));
  REQUIRE(reaches("events", "ok"));
  CHECK(in("events", 3).get("k") == "v");
  const Answer status = in("events", 3).control("cluster.status", "{}", kPatientMs).wait();
  CHECK(json::parse(status.json)["first_index"] > 1);
  CHECK(eventually([&] { return folders_of(1).empty(); }));
  CHECK(in("events", 1).put("k", "w").wait().status == KVS_E_UNREACHABLE);
  verb("cluster.remove", {{"node_id", "b"}});
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a host-only node serves its keyspaces, but never default") {
  grow_to(1);
  start(add_stopped(), {{"host_only", true}});
  CHECK(verb("cluster.status")["members"][1]["role"] == "host");
  CHECK(verb("admin.hash")["members"].size() == 1);
  CHECK(attempt("cluster.add", {{"node_id", "b"}, {"address", at(1).options.bind_address}})
            .message.starts_with("'b' is a host-only node"));
  verb("keyspace.create", {{"name", "events"}, {"nodes", {"a"}}});
  put("events", 0, "k", "v");
  verb("keyspace.move", {{"name", "events"}, {"from", "a"}});
  REQUIRE(reaches("events", "ok"));
  // It needs no member to start.
  for (size_t i = 0; i < 2; ++i) at(i).stop();
  REQUIRE(at(1).start().ok());
  CHECK(in("events", 1).get("k") == "v");
  CHECK(in("", 1).control("health", "{}").wait().status == KVS_OK);
  kvs_read_options stale = linearizable();
  stale.consistency = KVS_READ_STALE;
  for (const Answer& refused : {at(1).open(stale).wait(), at(1).put("k", "v").wait(),
                                at(1).control("auth.user.list", "{}").wait()})
    CHECK(refused.message == "this node does not host the keyspace 'default': use a");
  CHECK(at(1).snapshot().status == KVS_E_UNREACHABLE);

  // The rules of default protect its status.
  REQUIRE(at(0).start().ok());
  REQUIRE(eventually([&] { return verb("cluster.status")["members"][1]["healthy"] == true; }));
  verb("auth.role.put", {{"name", "root"}});
  at(0).credential = "Bearer none";  // for KVS_CALL_SECURE
  verb("auth.user.put", {{"name", "root"}, {"password", "secret"}, {"roles", {"root"}}});
  at(0).credential = basic_credential("root", "secret");
  verb("auth.set", {{"state", "on"}, {"force", true}});
  const auto status = [&] {
    return at(1).control("cluster.status", "{}", kPatientMs).wait().status;
  };
  CHECK(eventually([&] { return status() == KVS_E_UNAUTHENTICATED; }));
  at(1).credential = at(0).credential;
  CHECK(status() == KVS_OK);

  verb("cluster.drain", {{"node_id", "b"}});
  REQUIRE(reaches("events", "ok"));
  CHECK(eventually([&] { return folders_of(1).empty(); }));
  verb("cluster.remove", {{"node_id", "b"}});
  CHECK(eventually([&] { return in("events", 1).put("k", "w").wait().status == KVS_E_CLOSED; }));
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a lost replica returns only under a new id") {
  grow_to(3);
  verb("keyspace.create", {{"name", "events"}, {"nodes", {"a", "b", "c"}}});
  put("events", 0, "k", "v");
  at(2).stop();
  fs::remove_all(replicas_of(2));
  REQUIRE(at(2).start().ok());
  CHECK(eventually([&] {
    return verb("keyspace.get", {{"name", "events"}})["replicas"][2]["state"] == "lost";
  }));
  CHECK(folders_of(2).empty());
  verb("keyspace.move", {{"name", "events"}, {"from", "c"}, {"to", "c"}});
  REQUIRE(reaches("events", "ok"));
  CHECK(folders_of(2) == std::set<std::string>{"events.4"});
  CHECK(in("events", 2).get("k") == "v");
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a start that a keyspace refuses changes no file") {
  grow_to(1);
  verb("keyspace.create", {{"name", "events"}});
  at(0).stop();
  const std::string dir = at(0).options.replica.data_dir;
  std::string problem;
  fs::remove(dir + "/keyspaces.spare");
  SUBCASE("without the record") {
    fs::remove(dir + "/keyspaces");
    problem = "keyspaces is missing";
  }
  SUBCASE("with a damaged record") {
    fs::resize_file(dir + "/keyspaces", 20);
    problem = "keyspaces: wrong checksum";
  }
  SUBCASE("in an older version") {
    at(0).options.replica.node.feature_level_max = kv::kKeyspacesLevel - 1;
    problem = "newer version";
  }
  const auto before = files_below(dir);
  const Status refused = at(0).start();
  at(0).stop();
  CHECK_MESSAGE(has(refused.message(), problem), refused.message());
  CHECK(files_below(dir) == before);
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a keyspace of a secured cluster is never open") {
  grow_to(3);
  verb("auth.role.put", {{"name", "root"}});
  at(0).credential = "Bearer none";  // for KVS_CALL_SECURE
  verb("auth.user.put", {{"name", "root"}, {"password", "secret"}, {"roles", {"root"}}});
  at(0).credential = basic_credential("root", "secret");
  verb("auth.user.put", {{"name", "ann"}, {"password", "hers"}, {"roles", {"root"}}});
  verb("auth.set", {{"state", "on"}, {"force", true}});
  CHECK(in("", 1).control("keyspace.create", R"({"name":"x"})").wait().status ==
        KVS_E_UNAUTHENTICATED);

  Pending created = in("").control("keyspace.create", R"({"name":"events"})", kPatientMs);
  kvs_read_options stale = linearizable();
  stale.consistency = KVS_READ_STALE;
  do {
    REQUIRE(in("events", 1).put("k", "v", 100).wait().status != KVS_OK);
    REQUIRE(in("events", 2).open(stale, 100).wait().status != KVS_OK);
  } while (!created.has_ended());
  REQUIRE(created.wait().status == KVS_OK);
  CHECK(in("events", 1).put("k", "v", kPatientMs).wait().status == KVS_E_UNAUTHENTICATED);
  put("events", 0, "k", "v");

  // The users of `default` with the role root are root here too, and no password was copied.
  const std::string token = verb("auth.login", {{"user", "root"}, {"password", "secret"}})["token"];
  for (const std::string& credential : {"Bearer " + token, basic_credential("ann", "hers")}) {
    at(1).credential = credential;
    put("events", 1, "k", "v");
  }
  CHECK(verb("auth.user.get", {{"name", "root"}}, "events")["has_password"] == false);
}

TEST_CASE_FIXTURE(KeyspaceCluster, "an upgrade changes no access until the keyspaces are unified") {
  add_stopped().options.replica.node.feature_level_max = kv::kIdentityLevel - 1;
  start(at(0));
  verb("keyspace.create", {{"name", "open"}});
  verb("auth.role.put", {{"name", "root"}});
  at(0).credential = basic_credential("root", "secret");
  for (const char* name : {"root", "ann"})
    verb("auth.user.put", {{"name", name}, {"password", "secret"}, {"roles", {"root"}}});
  const Answer turned_on = attempt("auth.set", {{"state", "on"}, {"force", true}});
  CHECK_MESSAGE(has(turned_on.message, "'open': still open"), turned_on.message);
  verb("keyspace.create", {{"name", "heir"}});
  CHECK(attempt("auth.unify", nlohmann::json::object(), "heir").status == KVS_E_UNSUPPORTED);
  verb("auth.user.put", {{"name", "ann"}, {"password", "local"}, {"roles", {"root"}}}, "heir");
  // For each keyspace: anonymous, root, the cluster's ann, and the local ann.
  const auto verdicts = [this] {
    std::string out;
    const std::string own = at(0).credential;
    for (const char* name : {"open", "heir"}) {
      for (const std::string& credential :
           {std::string(), basic_credential("root", "secret"), basic_credential("ann", "secret"),
            basic_credential("ann", "local")}) {
        at(0).credential = credential;
        out += in(name).put("k", "v", kPatientMs).wait().status == KVS_OK ? 'y' : '-';
      }
    }
    at(0).credential = own;
    return out;
  };
  CHECK(verdicts() == "yyyy-y-y");

  at(0).stop();
  at(0).options.replica.node.feature_level_max = kv::kIdentityLevel;
  REQUIRE(at(0).start().ok());
  CHECK(
      eventually([this] { return has(verb("keyspace.list").dump(), "'open' is open to anyone"); }));
  CHECK(eventually([this] {
    return verb("keyspace.get", {{"name", "heir"}}).contains("unified");
  }));
  CHECK(verdicts() == "yyyy-y-y");
  const Answer set = attempt("auth.user.put", {{"name", "root"}, {"password", "secret"}});
  CHECK_MESSAGE(has(set.message, "'heir': its own root"), set.message);

  CHECK(verb("auth.unify", nlohmann::json::object(), "heir")["root_password"] == "inherited");
  verb("auth.set", {{"state", "on"}});
  CHECK(verdicts() == "-yy--yyy");
  verb("auth.user.put", {{"name", "root"}, {"password", "new"}});
  CHECK(verdicts() == "--y---yy");
}

TEST_CASE_FIXTURE(KeyspaceCluster, "encrypted data cannot be moved to another keyspace") {
  add_stopped().options.master_keys.key = seal::Key::random();
  start(at(0));
  for (const char* name : {"one", "two"}) {
    verb("keyspace.create", {{"name", name}});
    put(name, 0, "k", name);
  }
  at(0).stop();
  REQUIRE(at(0).start().ok());
  CHECK(in("two").get("k") == "two");
  at(0).stop();
  std::string store;
  SUBCASE("log") {
    store = "log";
  }
  SUBCASE("state") {
    store = "state";
  }
  fs::remove_all(replicas_of(0) / "two.2" / store);
  fs::rename(replicas_of(0) / "one.1" / store, replicas_of(0) / "two.2" / store);
  fs::remove_all(replicas_of(0) / "one.1");
  REQUIRE(at(0).start().ok());
  // The foreign entries count as damaged, and are dropped because the state has its own.
  if (store == "log") CHECK(in("two").get("k") == "two");
  // The replica finds the damage on its own thread, and reports it to `default`.
  std::string listed;
  const auto is_reported = [&] {
    return has(listed = verb("keyspace.list").dump(), "fails authentication");
  };
  if (store == "state") CHECK_MESSAGE(eventually(is_reported), listed);
}

TEST_CASE("the audit log names every keyspace except default") {
  const TempDir dir("audit");
  node::runtime::AuditOptions options;
  options.file = dir.path() + "/audit.log";
  options.events |= node::runtime::kAuditWrite;
  node::runtime::AuditLog log(options, nullptr);
  REQUIRE(log.start().ok());
  {
    KeyspaceCluster cluster;
    cluster.add_stopped().options.replica.audit = &log;
    cluster.start(cluster.in("default"));
    cluster.verb("keyspace.create", {{"name", "events"}});
    cluster.put("events", 0, "k", "v");
  }
  log.stop();
  std::vector<std::string> seen;
  std::ifstream file(options.file);
  for (std::string line; std::getline(file, line);) {
    const json fields = json::parse(line);
    if (fields.contains("api"))
      seen.push_back(fields.value("do", "") + " " + fields.value("keyspace", "-"));
  }
  CHECK(seen == std::vector<std::string>{"txn -", "keyspace.create -", "txn events"});
}

}  // namespace
}  // namespace kvstore::test::keyspaces_test
