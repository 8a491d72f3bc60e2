// Goal: lost files, and requests that overlap a deletion or a removal, do not harm a keyspace.
// Method: as in keyspaces_test.cpp.  A completion that blocks stands for a thread that is not
// scheduled for a while.
#include <atomic>
#include <chrono>
#include <thread>

#include <kvstore/abi/log.h>

#include "keyspace_fixture.hpp"
#include "plugin/slice.hpp"

namespace kvstore::test::keyspace_faults_test {
namespace {

namespace fs = std::filesystem;
using nlohmann::json;
using namespace std::chrono_literals;
using std::this_thread::sleep_for;

struct Stall {
  void block() {
    has_begun = true;
    may_end.wait(false);
  }
  void end() {
    may_end = true;
    may_end.notify_all();
  }

  const kvs_engine* engine = nullptr;
  std::atomic<bool> has_begun{false};
  std::atomic<bool> may_end{false};
};

TEST_CASE_FIXTURE(KeyspaceCluster, "a node that has lost all traces of its replicas is refused") {
  grow_to(1);
  verb("keyspace.create", {{"name", "events"}});
  at(0).stop();
  fs::remove_all(replicas_of(0));
  for (const char* name : {"/keyspaces", "/keyspaces.spare"})
    fs::remove(at(0).options.replica.data_dir + name);
  const Status started = at(0).start();
  CHECK(started.code() == Code::kCorrupt);
  CHECK(started.message().find("keyspaces is missing") != std::string::npos);
  CHECK(folders_of(0).empty());
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a replica without its log stops no other, and can be moved") {
  grow_to(3);
  verb("keyspace.create", {{"name", "events"}, {"nodes", {"a", "b", "c"}}});
  put("events", 0, "k", "v");
  at(2).stop();
  const fs::path folder = replicas_of(2) / "events.3";
  fs::remove_all(folder / "log");
  REQUIRE(at(2).start().ok());
  verb("keyspace.move", {{"name", "events"}, {"from", "c"}, {"to", "c"}});
  REQUIRE(reaches("events", "ok"));
  CHECK(in("events", 2).get("k") == "v");
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a keyspace that shrinks drops its lost replica") {
  grow_to(3);
  verb("keyspace.create", {{"name", "events"}, {"nodes", {"a", "b", "c"}}});
  at(2).stop();
  fs::remove_all(replicas_of(2));
  REQUIRE(at(2).start().ok());
  REQUIRE(eventually([&] {
    return verb("keyspace.get", {{"name", "events"}})["replicas"][2]["state"] == "lost";
  }));
  REQUIRE(verb("keyspace.update", {{"name", "events"}, {"replicas", 2}})["moves"][0]["from"] ==
          "c");
  CHECK(reaches("events", "ok"));
}

TEST_CASE_FIXTURE(KeyspaceCluster, "no keyspace is created to which root could not log in") {
  uint32_t level = kv::kIdentityLevel;
  SUBCASE("with cluster users") {}
  SUBCASE("without them") {
    level--;
  }
  add_stopped().options.replica.node.feature_level_max = level;
  start(at(0));
  verb("auth.role.put", {{"name", "root"}});
  verb("auth.user.put", {{"name", "root"}, {"roles", {"root"}}});
  at(0).credential = "Bearer none";
  const std::string key = verb("auth.key.create", {{"user", "root"}})["key"];
  at(0).credential = "Bearer " + key;
  verb("auth.set", {{"state", "on"}, {"force", true}});
  const Answer creation = attempt("keyspace.create", {{"name", "events"}});
  if (level == kv::kIdentityLevel) {
    CHECK(verb("auth.status", json::object(), "events")["user"] == "root");
  } else {
    CHECK(creation.status == KVS_E_CONFLICT);
    CHECK(creation.message.find("give root a password") != std::string::npos);
  }
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a node is not removed while it is given a replica") {
  grow_to(1);
  for (size_t i = 1; i <= 5; ++i) {
    start(add_stopped(), {{"host_only", true}});
    const std::string node = at(i).name();
    const json arguments{{"name", "on-" + node}, {"nodes", {node}}};
    Pending creation = in("").control("keyspace.create", arguments.dump(), 3'000);
    sleep_for(40us * i);
    const bool is_removed = attempt("cluster.remove", {{"node_id", node}}).status == KVS_OK;
    REQUIRE(is_removed != (creation.wait().status == KVS_OK));
  }
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a password is hashed while its keyspace is deleted") {
  add_stopped().options.replica.auth.hash_cost = 8;
  start(at(0));
  verb("keyspace.create", {{"name", "events"}});
  const kvs_engine* engine = at(0).engine();
  const kvs_call call = in("events").call_for(kPatientMs, KVS_CALL_SECURE);
  Stall stall;
  const auto block = [](void* s, const kvs_result*) noexcept { static_cast<Stall*>(s)->block(); };
  const kvs_slice none = plugin::to_slice("{}");
  REQUIRE(engine->control(engine->ctx, &call, "auth.user.list", &none, block, &stall, nullptr) ==
          KVS_OK);
  REQUIRE(eventually([&] { return stall.has_begun.load(); }));
  Pending change;
  const kvs_slice user = plugin::to_slice(R"({"name":"ann","password":"hers"})");
  CHECK(engine->control(engine->ctx, &call, "auth.user.put", &user, Pending::done, change.user(),
                        nullptr) == KVS_OK);
  sleep_for(200ms);
  verb("keyspace.delete", {{"name", "events"}});
  sleep_for(100ms);
  stall.end();
  CHECK(change.wait().status != KVS_OK);
  CHECK(eventually([&] { return folders_of(0).empty(); }));
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a read completes while its keyspace is deleted") {
  grow_to(1);
  verb("keyspace.create", {{"name", "events"}});
  put("events", 0, "k", "v");
  const kvs_engine* engine = at(0).engine();
  const kvs_call call = at(0).call_for(kPatientMs, KVS_CALL_MORE);
  const kvs_read_options options = linearizable();
  Stall stall{engine};
  const auto block = [](void* user, const kvs_result*, kvs_reader* reader) noexcept {
    static_cast<Stall*>(user)->engine->read_close(reader);
    static_cast<Stall*>(user)->block();
  };
  kvs_reader* now = nullptr;
  Pending second;
  REQUIRE(engine->read_open(engine->ctx, &call, &options, block, &stall, &now, nullptr) == KVS_OK);
  CHECK(engine->read_open(engine->ctx, &call, &options, Pending::read_done, second.user(), &now,
                          nullptr) == KVS_OK);
  engine->calls_end(engine->ctx);
  REQUIRE(eventually([&] { return stall.has_begun.load(); }));
  verb("keyspace.delete", {{"name", "events"}});
  sleep_for(1500ms);  // longer than a replica that retires waits for its round
  stall.end();
  if (second.wait().status == KVS_OK) {
    sleep_for(500ms);
    REQUIRE_FALSE(folders_of(0).empty());
    engine->read_close(second.reader);
  }
  CHECK(eventually([&] { return folders_of(0).empty(); }));
}

TEST_CASE_FIXTURE(KeyspaceCluster, "a deleted replica that is in use counts as an instance") {
  static const kvs_log_api* plain;
  static std::atomic<unsigned> open_logs;
  plain = static_cast<const kvs_log_api*>(add_stopped().options.replica.log.table);
  static kvs_log_api counting = *plain;
  counting.open = [](const kvs_host* host, const kvs_storage_options* options, kvs_log** out,
                     kvs_error* err) noexcept {
    CHECK(++open_logs <= KVS_STORAGE_INSTANCES_MAX);
    return plain->open(host, options, out, err);
  };
  counting.close = [](kvs_log* log) noexcept {
    plain->close(log);
    --open_logs;
  };
  at(0).options.replica.log.table = &counting;
  start(at(0));
  for (unsigned i = 1; i < KVS_STORAGE_INSTANCES_MAX; ++i)
    verb("keyspace.create", {{"name", "k" + std::to_string(i)}});
  kvs_upload* upload = nullptr;
  REQUIRE(in("k1").open_upload(3, &upload) == KVS_OK);
  verb("keyspace.delete", {{"name", "k1"}});
  CHECK(in("").control("keyspace.create", R"({"name":"new"})", 4'000).wait().status == KVS_OK);
  at(0).engine()->upload_close(upload);
  CHECK(reaches("new", "ok"));
}

}  // namespace
}  // namespace kvstore::test::keyspace_faults_test
