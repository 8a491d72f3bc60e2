// Goal: a client stays with one cluster.  Method: scripted servers that say which cluster they
// belong to and refuse requests for another one, as real servers do.
#include <kvstore/client/async.hpp>
#include <kvstore/client/client.hpp>

#include <doctest/doctest.h>

#include "scripted_server.hpp"

namespace kvstore::client::cluster_test {
namespace {

using test::dead_url;
using test::error_reply;
using test::json_reply;
using test::Reply;
using test::ScriptedServer;
using test::SeenRequest;

const std::string kOurs = "11111111-1111-4111-8111-111111111111";
const std::string kOther = "22222222-2222-4222-8222-222222222222";

// `executed` counts the requests that were executed.
ScriptedServer::Handler member_of(const std::string& cluster, int* executed,
                                  const bool* is_down = nullptr) {
  return [=](const SeenRequest& request) {
    if (is_down != nullptr && *is_down) return Reply{200, "", {}, Reply::Action::kDrop};
    const auto wanted = request.headers.find("x-kvstore-cluster");
    const bool refused = wanted != request.headers.end() && wanted->second != cluster;
    if (!refused) ++*executed;
    Reply reply = refused ? error_reply(421, "wrong_cluster", false, "no")
                          : json_reply(200, R"({"key":"k","value":"dg=="})");
    reply.headers["X-Kvstore-Cluster"] = cluster;
    return reply;
  };
}

ClientOptions options_of(std::vector<std::string> servers, const std::string& cluster = "") {
  ClientOptions options;
  options.servers = std::move(servers);
  options.cluster = cluster;
  options.timeout = std::chrono::milliseconds(2000);
  return options;
}

Client connect(const ClientOptions& options) {
  auto client = Client::create(options);
  REQUIRE(client);
  return std::move(*client);
}

TEST_CASE("the first cluster that answers is the only one") {
  int ours = 0, other = 0;
  bool is_down = false;
  ScriptedServer a(member_of(kOurs, &ours, &is_down)), b(member_of(kOther, &other));
  Client client = connect(options_of({a.url(), b.url()}));
  const auto first = client.get("k");
  REQUIRE(first);
  CHECK(first->info.cluster == kOurs);
  is_down = true;
  for (int i = 0; i < 2; ++i) {
    CHECK_FALSE(client.put("k", "v"));
    CHECK_FALSE(client.get("k"));
  }
  CHECK(other == 0);
  is_down = false;
  CHECK(client.put("k", "v"));
  CHECK(ours == 2);
}

TEST_CASE("a server that cannot serve does not decide the cluster") {
  int ours = 0;
  ScriptedServer a([](const SeenRequest&) {
    Reply reply = error_reply(503, "unreachable", true, "foreign_cluster");
    reply.headers["X-Kvstore-Cluster"] = kOther;
    return reply;
  });
  ScriptedServer b(member_of(kOurs, &ours));
  Client client = connect(options_of({a.url(), b.url()}));
  CHECK(client.put("k", "v"));
  CHECK(client.get("k"));
  CHECK(ours == 2);
}

TEST_CASE("a cluster mismatch error names both clusters") {
  int other = 0;
  ScriptedServer b(member_of(kOther, &other));
  const std::string dead = dead_url();
  ClientOptions options = options_of({dead, b.url()}, kOurs);
  options.request_ids = false;  // so that the put is the first request
  Client client = connect(options);
  const auto result = client.put("k", "v");
  REQUIRE_FALSE(result);
  CHECK(result.error().kind == ErrorKind::kUnreachable);
  CHECK(result.error().code == "wrong_cluster");
  CHECK(result.error().message == "no server of cluster " + kOurs + " reachable: " + dead +
                                      ": connection refused; " + b.url() + ": belongs to cluster " +
                                      kOther + ", not to " + kOurs);
  CHECK(other == 0);
}

TEST_CASE("servers of the right cluster are used when others are listed too") {
  int ours = 0, other = 0;
  ScriptedServer a(member_of(kOther, &other)), b(member_of(kOurs, &ours));
  Client client = connect(options_of({a.url(), b.url()}, kOurs));
  CHECK(client.put("k", "v"));
  CHECK(client.get("k"));
  CHECK(ours == 2);
  CHECK(other == 0);
  CHECK(a.requests().size() == 1);
}

TEST_CASE("a watch uses the same cluster as the other calls") {
  int other = 0;
  ScriptedServer b(member_of(kOther, &other));
  Client client = connect(options_of({b.url()}, kOurs));
  WatchOptions watch;
  watch.reconnect_timeout = std::chrono::milliseconds(100);
  const auto end = client.watch(watch, [](const Change&) { return true; });
  REQUIRE_FALSE(end);
  CHECK(end.error().message.find("belongs to cluster " + kOther) != std::string::npos);
  CHECK(other == 0);
}

TEST_CASE("the clients of a pool share their cluster") {
  int ours = 0, other = 0;
  bool is_down = false;
  ScriptedServer a(member_of(kOurs, &ours, &is_down)), b(member_of(kOther, &other));
  AsyncOptions pool;
  pool.client = options_of({a.url(), b.url()});
  pool.threads = 4;
  auto client = AsyncClient::create(pool);
  REQUIRE(client);
  REQUIRE(client->put("k", "v").get());
  is_down = true;
  std::vector<std::future<Result<GetResult>>> calls;
  for (int i = 0; i < 8; ++i) calls.push_back(client->get("k"));
  for (auto& call : calls) CHECK_FALSE(call.get());
  CHECK(other == 0);
}

TEST_CASE("the format of a cluster id is validated") {
  for (const std::string& wrong : {std::string("kvstore"), kOurs + "1", kOurs.substr(1)}) {
    const auto client = Client::create(options_of({"127.0.0.1:1"}, wrong));
    REQUIRE_FALSE(client);
    CHECK(client.error().message.find("'" + wrong + "'") == 0);
  }
}

}  // namespace
}  // namespace kvstore::client::cluster_test
