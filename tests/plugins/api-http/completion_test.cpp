// Goal: every outcome of the engine becomes exactly one response with the right status and shape.
// Method: the scripted engine gives each status, at once and by completion, to writes and reads.
#include <nlohmann/json.hpp>

#include "fixture.hpp"

namespace kvstore::api_http_test::completion_test {
using nlohmann::json;

namespace {

struct Row {
  kvs_status status;
  int http;
  const char* code;
  bool retryable;
};
constexpr Row kRows[] = {
    {KVS_E_INVALID, 400, "invalid", false},
    {KVS_E_UNSUPPORTED, 501, "unsupported", false},
    {KVS_E_INCOMPATIBLE, 500, "incompatible", false},
    {KVS_E_UNAUTHENTICATED, 401, "unauthenticated", false},
    {KVS_E_DENIED, 403, "permission_denied", false},
    {-99, 500, "internal", false},  // from a newer host
    {KVS_E_NOT_FOUND, 404, "not_found", false},
    {KVS_E_COMPACTED, 410, "compacted", false},
    {KVS_E_CONFLICT, 409, "conflict", false},
    {KVS_E_NOT_LEADER, 421, "not_leader", true},
    {KVS_E_BUSY, 429, "busy", true},
    {KVS_E_TIMEOUT, 503, "timeout", true},
    {KVS_E_UNREACHABLE, 503, "unreachable", true},
    {KVS_E_INDETERMINATE, 504, "indeterminate", false},
    {KVS_E_CANCELLED, 503, "cancelled", true},
    {KVS_E_CLOSED, 503, "closed", true},
    {KVS_E_NO_MEMORY, 500, "no_memory", false},
    {KVS_E_NO_SPACE, 507, "no_space", false},
    {KVS_E_IO, 500, "io", false},
    {KVS_E_CORRUPT, 500, "corrupt", false},
    {KVS_E_INTERNAL, 500, "internal", false},
};

void check_error(const Answer& answer, const Row& row) {
  CAPTURE(row.code);
  CHECK(answer.status == row.http);
  CHECK(answer.header("content-type") == "application/json");
  const json document = json::parse(answer.body, nullptr, false);
  REQUIRE(document.is_object());
  CHECK(document.size() == 1);
  const json& error = document["error"];
  CHECK(error["code"] == row.code);
  CHECK(error["message"] == "what happened");
  CHECK(error["retryable"] == row.retryable);
  CHECK(error["committed"] == (row.status == KVS_E_INDETERMINATE ? "unknown" : "no"));
  const bool wait = row.http == 429 || row.http == 503;
  CHECK(answer.headers.count("retry-after") == (wait ? 1 : 0));
  CHECK(answer.headers.count("www-authenticate") == (row.http == 401 ? 1 : 0));
}

}  // namespace

TEST_CASE("every status, refused at once") {
  ApiFixture f;
  HttpClient client(f.port);
  for (Row row : kRows) {
    // Nothing else can be missing before the call has begun.
    if (row.status == KVS_E_NOT_FOUND) row.code = "keyspace_not_found";
    Scripted refused;
    refused.at_once = row.status;
    refused.message = "what happened";
    f.engine.script(refused);
    check_error(client.request("PUT", "/api/v1/kv/k", "v"), row);
    f.engine.script(refused);
    check_error(client.request("GET", "/api/v1/kv/k"), row);
  }
  // No call was accepted, so only the plugin's own request can be pending.
  ApiFixture::eventually([&] { return f.engine.held() == 0; });
}

TEST_CASE("one completion each: every status as a result") {
  ApiFixture f;
  HttpClient client(f.port);
  for (const Row& row : kRows) {
    Scripted failed;
    failed.status = row.status;
    failed.message = "what happened";
    f.engine.script(failed);
    check_error(client.request("PUT", "/api/v1/kv/k", "v"), row);
    f.engine.script(failed);
    check_error(client.request("GET", "/api/v1/kv/k"), row);
    f.engine.script(failed);
    check_error(client.request("DELETE", "/api/v1/kv/k"), row);
  }
  CHECK(client.request("PUT", "/api/v1/kv/k", "v").status == 200);
}

TEST_CASE("a timeout after the write was proposed is unknown, whatever its status says") {
  ApiFixture f;
  Scripted failed;
  failed.status = KVS_E_TIMEOUT;
  failed.committed = KVS_COMMITTED_UNKNOWN;
  f.engine.script(failed);
  const Answer answer = f.fetch("PUT", "/api/v1/kv/k", "v");
  CHECK(answer.status == 504);
  const json error = json::parse(answer.body)["error"];
  CHECK(error["code"] == "timeout");
  CHECK(error["committed"] == "unknown");
  CHECK(error["retryable"] == false);
}

TEST_CASE("a write is not reported as unapplied when building its response fails") {
  ApiFixture f;
  Scripted done;  // lacks the expected results
  done.committed = KVS_COMMITTED_YES;
  f.engine.script(done);
  const Answer answer = f.fetch(
      "POST", "/api/v1/txn",
      R"({"then": [{"op": "put", "key": "k", "text": "v"}], "else": [{"op": "get", "key": "k"}]})",
      "Content-Type: application/json\r\n");
  CHECK(answer.status == 504);
  const json error = json::parse(answer.body)["error"];
  CHECK(error["code"] == "indeterminate");
  CHECK(error["committed"] == "unknown");
  CHECK(error["retryable"] == false);
}

TEST_CASE("a control call is not reported as unapplied when building its response fails") {
  ApiFixture f;
  Scripted done;
  done.json = R"({"state": 5})";  // should be a string
  const auto add = [&] {
    f.engine.set_control("cluster.add", done);
    const Answer answer =
        f.fetch("POST", "/api/v1/cluster/nodes", R"({"node_id": "n", "address": "h:1"})",
                "Content-Type: application/json\r\n");
    return json::parse(answer.body)["error"]["committed"].get<std::string>();
  };
  CHECK(add() == "no");
  done.committed = KVS_COMMITTED_YES;
  CHECK(add() == "unknown");
}

TEST_CASE("forward=false reaches the engine as a flag, and 421 names the leader") {
  ApiFixture f;
  Scripted elsewhere;
  elsewhere.status = KVS_E_NOT_LEADER;
  elsewhere.leader_name = "node2";
  elsewhere.leader_api_address = "10.0.0.2:8081";
  f.engine.script(elsewhere);
  const Answer answer = f.fetch("PUT", "/api/v1/kv/k?forward=false", "v");
  CHECK(answer.status == 421);
  const json error = json::parse(answer.body)["error"];
  CHECK(error["leader"]["node_id"] == "node2");
  CHECK(error["leader"]["api_address"] == "10.0.0.2:8081");
  CHECK(f.engine.last_call().flags == (KVS_CALL_NO_FORWARD | KVS_CALL_SECURE));
  f.fetch("PUT", "/api/v1/kv/k", "v");
  CHECK(f.engine.last_call().flags == KVS_CALL_SECURE);
}

TEST_CASE("timeout= sets the deadline, otherwise the engine's default applies") {
  ApiFixture f;
  f.fetch("PUT", "/api/v1/kv/k", "v");
  CHECK(f.engine.last_call().deadline_ns == 0);
  const uint64_t before = f.host.raw()->now_ns(f.host.raw());
  f.fetch("PUT", "/api/v1/kv/k?timeout=20m", "v");
  const uint64_t deadline = f.engine.last_call().deadline_ns;
  CHECK(deadline >= before + 1200ull * 1'000'000'000);
  CHECK(f.fetch("PUT", "/api/v1/kv/k?timeout=0", "v").status == 400);
  CHECK(f.fetch("PUT", "/api/v1/kv/k?timeout=soon", "v").status == 400);
}

TEST_CASE("timeout= overrides the default of a route") {
  ApiFixture f;
  Scripted behind;
  behind.status = KVS_E_TIMEOUT;
  using Route = std::pair<const char*, const char*>;
  for (const auto& [method, path] :
       {Route{"GET", "/readyz?sync"}, Route{"GET", "/api/v1/admin/hash?"},
        Route{"POST", "/api/v1/admin/snapshot?"}}) {
    CAPTURE(path);
    f.engine.script(behind);
    f.fetch(method, path + std::string("&timeout=50ms"));
    const uint64_t asked = f.engine.last_call().deadline_ns;
    CHECK(asked <= f.host.raw()->now_ns(f.host.raw()) + 50'000'000);
    f.engine.script(behind);
    f.fetch(method, path);
    CHECK(f.engine.last_call().deadline_ns > asked + 1'000'000'000);
  }
}

TEST_CASE("a count has a deadline even when the request names none") {
  ApiFixture f;
  f.fetch("GET", "/api/v1/kv?count_only=true");
  const uint64_t deadline = f.engine.last_call().deadline_ns;
  CHECK(deadline > 0);
  CHECK(deadline <= f.host.raw()->now_ns(f.host.raw()) + 30'000'000'000);
}

TEST_CASE("json.code of a result is the error's code") {
  ApiFixture f;
  Scripted refused;
  refused.status = KVS_E_CONFLICT;
  refused.message = "the name belongs to another node";
  refused.json = R"({"code":"name_taken","holder":"x"})";
  f.engine.set_control("cluster.remove", refused);
  const Answer answer = f.fetch("DELETE", "/api/v1/cluster/nodes/n");
  CHECK(answer.status == 409);
  CHECK(json::parse(answer.body)["error"]["code"] == "name_taken");
}

TEST_CASE("a request for another cluster is not carried out") {
  ApiFixture f;
  const std::string right = "X-Kvstore-Cluster: cluster-x\r\n";
  const std::string wrong = "X-Kvstore-Cluster: cluster-y\r\n";
  const std::pair<const char*, const char*> requests[] = {{"PUT", "/api/v1/kv/k"},
                                                          {"GET", "/api/v1/kv/k"},
                                                          {"GET", "/api/v1/watch"},
                                                          {"DELETE", "/api/v1/kv/k"},
                                                          {"DELETE", "/api/v1/cluster/nodes/n"},
                                                          {"GET", "/livez"}};
  for (const auto& [method, path] : requests) {
    CAPTURE(path);
    const Answer refused = f.fetch(method, path, "", wrong);
    CHECK(refused.status == 421);
    CHECK(refused.header("x-kvstore-cluster") == "cluster-x");
    const std::string message = json::parse(refused.body)["error"]["message"];
    CHECK(message == "this node belongs to cluster cluster-x, not to cluster cluster-y");
  }
  CHECK(f.engine.data_calls() == 0);
  for (const auto& call : f.engine.control_calls()) CHECK(call.verb == "cluster.status");
  CHECK(f.fetch("PUT", "/api/v1/kv/k", "v", right).status == 200);
}

TEST_CASE("a node without a cluster rejects requests that name one") {
  ApiFixture f("{}", false);
  Scripted status;
  status.json = R"({"cluster_id":"","node":{"node_id":"node-x"},"term":0})";
  f.engine.set_control("cluster.status", status);
  f.start();
  const std::string wanted = "X-Kvstore-Cluster: cluster-x\r\n";
  const Answer refused = f.fetch("PUT", "/api/v1/kv/k", "v", wanted);
  CHECK(refused.status == 503);
  CHECK(refused.headers.count("x-kvstore-cluster") == 0);
  CHECK(json::parse(refused.body)["error"]["retryable"] == true);
  CHECK(f.engine.data_calls() == 0);
  // It still reports its health.
  CHECK(f.fetch("GET", "/livez", "", wanted).status == 200);
  CHECK(f.fetch("GET", "/api/v1/cluster/status", "", wanted).status == 200);
  // The node serves requests soon after it joins.
  status.json = R"({"cluster_id":"cluster-x","node":{"node_id":"node-x"},"term":1})";
  f.engine.set_control("cluster.status", status);
  ApiFixture::eventually([&] { return f.fetch("PUT", "/api/v1/kv/k", "v", wanted).status == 200; });
}

TEST_CASE("an empty node that joins another cluster serves only that one") {
  ApiFixture f("{}", false);
  Scripted status;
  status.json = R"({"cluster_id":"old","node":{"node_id":"node-x"},"term":1,"last_index":0})";
  f.engine.set_control("cluster.status", status);
  f.start();
  const auto put = [&](const std::string& cluster) {
    return f.fetch("PUT", "/api/v1/kv/k", "v", "X-Kvstore-Cluster: " + cluster + "\r\n").status;
  };
  CHECK(put("new") == 421);
  status.json = R"({"cluster_id":"new","node":{"node_id":"node-x"},"term":1,"last_index":3})";
  f.engine.set_control("cluster.status", status);
  ApiFixture::eventually([&] { return put("new") == 200; });
  CHECK(put("old") == 421);
}

TEST_CASE("responses carry revision, term and node, and are counted") {
  ApiFixture f;
  f.fetch("PUT", "/api/v1/kv/k", "v");
  const Answer answer = f.fetch("GET", "/api/v1/kv/k");
  CHECK(answer.header("x-kvstore-revision") == "2");
  CHECK(answer.header("x-kvstore-term") == "7");
  CHECK(answer.header("x-kvstore-node") == "node-x");
  CHECK(!answer.header("date").empty());
  // The headers are also set if the engine was not called or did not supply the values.
  for (const char* path : {"/api/v1/kv/k?colour=red", "/nothing", "/api/v1/kv/none", "/livez"}) {
    const Answer other = f.fetch("GET", path);
    CAPTURE(path);
    CHECK(other.header("x-kvstore-revision") == "2");
    CHECK(other.header("x-kvstore-term") == "7");
    CHECK(other.header("x-kvstore-node") == "node-x");
    CHECK(other.header("x-kvstore-cluster") == "cluster-x");
  }
  HttpClient client(f.port);
  const Answer unchanged = client.request("HEAD", "/api/v1/kv/k", "", "If-None-Match: \"2\"\r\n");
  CHECK(unchanged.status == 304);
  CHECK(unchanged.header("etag") == "\"2\"");
  CHECK(unchanged.header("x-kvstore-revision") == "2");
  ApiFixture::eventually([&] {
    return f.host.metric(
               "kvstore_http_requests_total{api=\"http-test\",route=\"kv_put\","
               "code=\"200\"}") == 1;
  });
  CHECK(f.host.metric(
            "kvstore_http_request_seconds{api=\"http-test\",route=\"kv_put\",kind=\"write\"}") ==
        1);
}

}  // namespace kvstore::api_http_test::completion_test
