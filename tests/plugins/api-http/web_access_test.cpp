// Goal: a web page uses the API only if its origin is allowed, and headers that describe the body
// are never ignored.
// Method: requests as browsers, load balancers and proxies send them; the engine must not see those
// that are refused.
#include <nlohmann/json.hpp>

#include "fixture.hpp"

namespace kvstore::api_http_test::web_access_test {
using nlohmann::json;

namespace {

constexpr const char* kTxn = R"({"then": [{"op": "put", "key": "k", "text": "evil"}]})";
constexpr const char* kAllowed =
    R"({"allowed_origins": ["https://console.example:8443"], "allowed_hosts": ["kv.example"]})";
const std::string kConsole = "Origin: https://console.example:8443\r\n";

std::string code_of(const Answer& answer) {
  const json document = json::parse(answer.body, nullptr, false);
  return document.is_object() ? document["error"]["code"].get<std::string>() : "no document";
}

Answer ask_host(const ApiFixture& f, const std::string& host, const std::string& fields = "") {
  HttpClient client(f.port);
  return client.exchange("GET /livez HTTP/1.1\r\nHost: " + host + "\r\n" + fields + "\r\n");
}

}  // namespace

TEST_CASE("a page of another site neither writes nor reads") {
  ApiFixture f;
  for (const char* origin : {"http://evil.example", "https://localhost:1", "null", "http://",
                             "ftp://localhost", "localhost", ""}) {
    CAPTURE(origin);
    const std::string field = std::string("Origin: ") + origin + "\r\n";
    const std::string with_json = field + "Content-Type: application/json\r\n";
    for (const Answer& answer :
         {f.fetch("POST", "/api/v1/txn", kTxn, with_json),
          f.fetch("PUT", "/api/v1/kv/k", "v", field),
          f.fetch("POST", "/api/v1/admin/snapshot", "", field), f.fetch("GET", "/livez", "", field),
          f.fetch("GET", "/api/v1/kv/k", "", field),
          f.fetch("OPTIONS", "/api/v1/kv/k", "", field)}) {
      CHECK(answer.status == 403);
      CHECK(code_of(answer) == "cross_origin");
      CHECK(answer.headers.count("access-control-allow-origin") == 0);
    }
  }
  // Requests without an Origin: a body without a type, and a URL embedded in a page.
  CHECK(f.fetch("POST", "/api/v1/txn", kTxn).status == 415);
  const std::string embedded = "Sec-Fetch-Mode: no-cors\r\nSec-Fetch-Site: ";
  CHECK(f.fetch("GET", "/api/v1/admin/hash", "", embedded + "cross-site\r\n").status == 403);
  CHECK(f.fetch("GET", "/livez", "", embedded + "same-origin\r\n").status == 200);
  CHECK(f.engine.data_calls() == 0);
  for (const auto& call : f.engine.control_calls()) CHECK(call.verb == "cluster.status");
}

TEST_CASE("a page of this server uses it") {
  ApiFixture f;
  CHECK(f.fetch("PUT", "/api/v1/kv/k", "v", "Origin: http://localhost\r\n").status == 200);
  CHECK(f.fetch("PUT", "/api/v1/kv/k", "v", "Origin: https://LOCALHOST\r\n").status == 200);
  const std::string host = "127.0.0.1:" + std::to_string(f.port);
  CHECK(ask_host(f, host, "Origin: http://" + host + "\r\n").status == 200);
}

TEST_CASE("on loopback only names of this machine are served") {
  ApiFixture f;
  for (const char* host : {"localhost", "LocalHost:8081", "127.0.0.1", "127.0.0.1:1", "[::1]:8081",
                           "[::1]", "10.1.2.3"}) {
    CAPTURE(host);
    CHECK(ask_host(f, host).status == 200);
  }
  for (const char* host : {"evil.example", "evil.example:8081", "127.0.0.1.evil.example",
                           "localhost.evil.example", "kv.example"}) {
    CAPTURE(host);
    const Answer answer = ask_host(f, host);
    CHECK(answer.status == 421);
    CHECK(code_of(answer) == "unknown_host");
  }
  CHECK(ask_host(ApiFixture(kAllowed), "KV.example:80").status == 200);
}

TEST_CASE("a page of an allowed origin reads responses, errors and streams") {
  ApiFixture f(kAllowed);
  f.engine.put("k", "v");
  const std::string preflight = kConsole +
                                "Access-Control-Request-Method: PUT\r\n"
                                "Access-Control-Request-Headers: content-type,if-match\r\n";
  const Answer asked = f.fetch("OPTIONS", "/api/v1/kv/k", "", preflight);
  CHECK(asked.status == 204);
  CHECK(asked.header("access-control-allow-methods") == "PUT, DELETE, GET, HEAD");
  CHECK(asked.header("access-control-allow-headers") == "content-type,if-match");
  CHECK(asked.headers.count("access-control-max-age") == 1);
  HttpClient stream(f.port);
  stream.send("GET /api/v1/watch HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n" +
              kConsole + "\r\n");
  for (const Answer& answer :
       {asked, stream.receive_head(), f.fetch("PUT", "/api/v1/kv/k", "v", kConsole),
        f.fetch("GET", "/api/v1/watch?key=k&from_revision=1&wait=10ms", "", kConsole),
        f.fetch("GET", "/api/v1/kv/none", "", kConsole), f.fetch("GET", "/none", "", kConsole)}) {
    CAPTURE(answer.status);
    CHECK(answer.header("access-control-allow-origin") == "https://console.example:8443");
    CHECK(answer.header("vary") == "Origin");
  }
  CHECK(f.fetch("PUT", "/api/v1/kv/k", "v", "Origin: https://console.example\r\n").status == 403);
  const Answer other = f.fetch("GET", "/livez");
  CHECK(other.header("vary") == "Origin");
  CHECK(other.headers.count("access-control-allow-origin") == 0);
}

TEST_CASE("a load balancer asks with OPTIONS") {
  ApiFixture f;
  HttpClient haproxy(f.port);
  haproxy.send("OPTIONS / HTTP/1.0\r\n\r\n");
  const Answer answer = haproxy.receive();
  CHECK(answer.status == 204);
  CHECK(answer.headers.count("content-length") == 0);
  CHECK(f.fetch("OPTIONS", "*").header("allow") == "GET, HEAD, PUT, POST, DELETE");
  CHECK(f.fetch("OPTIONS", "/api/v1/txn").header("allow") == "POST");
  CHECK(f.fetch("OPTIONS", "/none").status == 404);
}

TEST_CASE("responses carry keep-alive and buffering hints for proxies") {
  ApiFixture f(R"({"keep_alive_timeout_ms": 90500})");
  CHECK(f.fetch("GET", "/livez").header("keep-alive") == "timeout=90");
  CHECK(f.fetch("GET", "/livez", "", "Connection: close\r\n").headers.count("keep-alive") == 0);
  CHECK(ApiFixture().fetch("GET", "/livez").header("keep-alive") == "timeout=75");
  f.engine.put("k", "v");
  CHECK(f.fetch("GET", "/api/v1/kv").headers.count("x-accel-buffering") == 0);
  for (const char* path : {"/api/v1/watch", "/api/v1/kv"}) {
    HttpClient stream(f.port);
    stream.send(std::string("GET ") + path + " HTTP/1.0\r\nAccept: application/x-ndjson\r\n\r\n");
    CHECK(stream.receive_head().header("x-accel-buffering") == "no");
  }
}

TEST_CASE("an encoded body is refused, not stored") {
  ApiFixture f;
  for (const char* encoding : {"gzip", "br", "identity, gzip"}) {
    const std::string field = std::string("Content-Encoding: ") + encoding + "\r\n";
    const Answer answer = f.fetch("PUT", "/api/v1/kv/k", "\x1f\x8b", field);
    CHECK(answer.status == 415);
    CHECK(code_of(answer) == "unsupported_encoding");
    CHECK(answer.header("accept-encoding") == "identity");
  }
  CHECK(f.engine.data_calls() == 0);
  CHECK(f.fetch("PUT", "/api/v1/kv/k", "v", "Content-Encoding: Identity\r\n").status == 200);
}

TEST_CASE("responses forbid content type sniffing") {
  ApiFixture f;
  f.engine.put("k", "<script>");
  HttpClient malformed(f.port);
  malformed.send("nonsense\r\n\r\n");
  for (const Answer& answer : {f.fetch("GET", "/api/v1/kv/k?raw=1"), f.fetch("GET", "/none"),
                               f.fetch("GET", "/metrics"), malformed.receive()}) {
    CHECK(answer.header("x-content-type-options") == "nosniff");
  }
}

}  // namespace kvstore::api_http_test::web_access_test
