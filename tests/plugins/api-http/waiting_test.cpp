// Goal: requests that wait for the engine hold no thread, and do not delay those that can be
// answered at once.
// Method: many more waiting requests than threads behind an engine that holds its responses back,
// in every state that a request can wait in; clients that leave, stops, and the limits.
#include <algorithm>
#include <fstream>
#include <future>

#include <nlohmann/json.hpp>
#include <sys/resource.h>
#include <unistd.h>

#include "fixture.hpp"

namespace kvstore::api_http_test::waiting_test {
using nlohmann::json;

namespace {

using Clients = std::vector<std::unique_ptr<HttpClient>>;

constexpr const char* kFewThreads = R"({"event_loops": 1, "work_threads": 1})";
const std::string kPut =
    "PUT /api/v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv";
const std::string kGet = "GET /api/v1/kv/k?raw=1 HTTP/1.1\r\nHost: localhost\r\n\r\n";

// Counts the requests in progress, over all classes.
size_t under_way(const ApiFixture& f) {
  double sum = 0;
  for (const char* name : {"data", "administration", "watch"}) {
    sum += f.host.metric("kvstore_http_requests_open{api=\"http-test\",class=\"" +
                         std::string(name) + "\"}");
  }
  return static_cast<size_t>(sum);
}
double answered(const ApiFixture& f, const std::string& route, int code) {
  return f.host.metric("kvstore_http_requests_total{api=\"http-test\",route=\"" + route +
                       "\",code=\"" + std::to_string(code) + "\"}");
}

// Stale reads and health are answered at once, everything else when the test releases it.
void hold_all_but_stale(ApiFixture& f) {
  Scripted healthy;
  healthy.json = R"({"status":"ok"})";
  healthy.at_any_time = true;
  f.engine.set_control("health", healthy);
  f.engine.set_stale_readers_ready(true);
  f.engine.hold();
}

void check_others_are_served(const ApiFixture& f) {
  CHECK(f.fetch("GET", "/livez").status == 200);
  CHECK(f.fetch("GET", "/health").status == 200);
  CHECK(f.fetch("GET", "/metrics").status == 200);
  CHECK(f.fetch("GET", "/api/v1/kv/there?consistency=stale&raw=1").body == "value");
  CHECK(f.fetch("GET", "/api/v1/kv?consistency=stale").status == 200);
}

void ask(const ApiFixture& f, size_t n, const std::string& bytes, Clients* clients) {
  const size_t before = under_way(f);
  for (size_t i = 0; i < n; ++i) {
    clients->push_back(std::make_unique<HttpClient>(f.port));
    clients->back()->send(bytes);
  }
  ApiFixture::eventually([&] { return under_way(f) == before + n; });
}

std::string error_of(const Answer& answer) {
  return json::parse(answer.body)["error"]["message"];
}

size_t resident_bytes() {
  std::ifstream statm("/proc/self/statm");
  size_t total = 0, resident = 0;
  statm >> total >> resident;
  return resident * static_cast<size_t>(::sysconf(_SC_PAGESIZE));
}

size_t affordable(size_t wanted) {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
  return std::min<size_t>((limit.rlim_cur - 256) / 2, wanted);
}

}  // namespace

TEST_CASE("other clients are served while more requests wait than there are threads") {
  ApiFixture f(kFewThreads);
  f.engine.put("there", "value");
  hold_all_but_stale(f);
  Clients writers, readers;
  ask(f, 30, kPut, &writers);
  ask(f, 30, kGet, &readers);
  for (int i = 0; i < 10; ++i) check_others_are_served(f);
  CHECK(under_way(f) == 60);
  f.engine.release();
  for (auto& client : writers) {
    const Answer answer = client->receive();
    CHECK(answer.status == 200);
    CHECK(json::parse(answer.body)["key"] == "k");
    CHECK(!answer.header("x-kvstore-revision").empty());
    CHECK(answer.header("x-kvstore-node") == "node-x");
  }
  for (auto& client : readers) CHECK(client->receive().body == "v");
  ApiFixture::eventually([&] { return under_way(f) == 0 && f.engine.open_readers() == 0; });
  ApiFixture::eventually(
      [&] { return answered(f, "kv_put", 200) == 30 && answered(f, "kv_get", 200) == 40; });
  // The connections remain usable.
  for (auto& client : writers) CHECK(client->exchange(kGet).body == "v");
  for (auto& client : readers) CHECK(client->exchange(kPut).status == 200);
}

TEST_CASE("however many wait, connections are left for others") {
  ApiFixture f(R"({"max_connections": 64})");
  f.engine.put("there", "value");
  hold_all_but_stale(f);
  Clients writers;
  ask(f, 56, kPut, &writers);
  Clients more;
  for (int i = 0; i < 20; ++i) {
    more.push_back(std::make_unique<HttpClient>(f.port));
    CHECK(more.back()->exchange(kPut).status == 429);
    check_others_are_served(f);
  }
  f.engine.release();
  for (auto& client : writers) CHECK(client->receive().status == 200);

  ApiFixture few(R"({"max_connections_per_address": 3})");
  few.engine.hold();
  Clients three;
  ask(few, 3, kPut, &three);
  HttpClient fourth(few.port);
  CHECK(fourth.receive().status == 503);
  few.engine.release();
  for (auto& client : three) CHECK(client->receive().status == 200);
}

TEST_CASE(
    "a client that resets its connection is noticed, and one that only ends sending is answered") {
  ApiFixture f(kFewThreads);
  f.engine.hold();
  Clients gone, half;
  ask(f, 5, kPut, &gone);
  ask(f, 5, kGet, &gone);
  ask(f, 5, kPut, &half);
  ask(f, 5, kGet, &half);
  for (auto& client : gone) client->reset();
  for (auto& client : half) client->shut_sending();
  ApiFixture::eventually([&] { return under_way(f) == 10; });
  CHECK(answered(f, "kv_put", 400) == 5);
  CHECK(answered(f, "kv_get", 400) == 5);
  f.engine.release();
  for (auto& client : half) {
    CHECK(client->receive().status == 200);
    CHECK(client->closed());
  }
  ApiFixture::eventually([&] { return under_way(f) == 0 && f.engine.open_readers() == 0; });
  CHECK(f.fetch("GET", "/api/v1/kv/k?raw=1").body == "v");
}

TEST_CASE("clients that leave while they wait leave nothing behind") {
  ApiFixture f(kFewThreads);
  for (int round = 0; round < 20; ++round) {
    f.engine.hold();
    {
      Clients leaving;
      for (int i = 0; i < 6; ++i) {
        leaving.push_back(std::make_unique<HttpClient>(f.port));
        leaving.back()->send(i % 2 == 0 ? kPut : kGet);
      }
      std::this_thread::sleep_for(std::chrono::milliseconds(20 + round));
      for (size_t i = 0; i < 3; ++i) leaving[i]->reset();
    }
    f.engine.release();
    ApiFixture::eventually([&] { return f.fetch("PUT", "/api/v1/kv/k", "v").status == 200; });
  }
  ApiFixture::eventually([&] { return under_way(f) == 0 && f.engine.open_readers() == 0; });
}

TEST_CASE("stop while requests wait, drained or not") {
  for (const bool drained : {true, false}) {
    CAPTURE(drained);
    ApiFixture f(kFewThreads);
    f.engine.hold();
    Clients clients;
    for (int i = 0; i < 20; ++i) ask(f, 1, i % 2 == 0 ? kPut : kGet, &clients);
    const auto check_answers = [&] {
      for (size_t i = 0; i < clients.size(); ++i) {
        const Answer answer = clients[i]->receive();
        CHECK(answer.status == (i % 2 == 0 ? 504 : 503));
        CHECK(answer.complete);
        CHECK(clients[i]->closed());
      }
    };
    if (drained) {
      f.stop();
      check_answers();
    } else {
      // The completions are still pending; they come after the responses.
      std::thread late([&] {
        check_answers();
        f.engine.release();
      });
      f.stop_undrained();
      late.join();
    }
    CHECK(under_way(f) == 0);
  }
}

TEST_CASE("stop while responses are arriving") {
  for (int round = 0; round < 20; ++round) {
    ApiFixture f(kFewThreads);
    f.engine.put("k", "v");
    f.engine.hold();
    Clients clients;
    ask(f, 6, kGet, &clients);
    f.engine.release();
    if (round % 2 == 0) std::this_thread::sleep_for(std::chrono::microseconds(round * 50));
    f.stop();
    for (auto& client : clients) {
      const int status = client->receive().status;
      CHECK((status == 200 || status == 503));
    }
  }
}

TEST_CASE("above max_data_requests only requests that may wait get 429") {
  ApiFixture f(R"({"max_data_requests": 5})");
  f.engine.put("there", "value");
  hold_all_but_stale(f);
  Clients writers;
  ask(f, 5, kPut, &writers);
  const uint64_t calls = writers.size();
  ApiFixture::eventually([&] { return f.engine.data_calls() == calls; });
  for (const auto& [method, path] : {std::pair{"PUT", "/api/v1/kv/k"},
                                     {"GET", "/api/v1/kv/k"},
                                     {"GET", "/api/v1/kv"},
                                     {"GET", "/api/v1/kv/k?consistency=lease"},
                                     {"DELETE", "/api/v1/kv/k"},
                                     {"GET", "/api/v1/kv/k?consistency=stale&min_revision=9"},
                                     {"GET", "/api/v1/leases/7"}}) {
    CAPTURE(path);
    const Answer refused = f.fetch(method, path, std::string_view(method) == "PUT" ? "v" : "");
    CHECK(refused.status == 429);
    CHECK(refused.header("retry-after") == "1");
    CHECK(error_of(refused).find("max_data_requests") != std::string::npos);
  }
  CHECK(f.engine.data_calls() == calls);
  check_others_are_served(f);
  f.engine.release();
  for (auto& client : writers) CHECK(client->receive().status == 200);
  ApiFixture::eventually([&] { return f.fetch("PUT", "/api/v1/kv/k", "v").status == 200; });
}

TEST_CASE("beyond max_body_bytes a large body is 429, a small one is accepted") {
  ApiFixture f(R"({"max_body_bytes": 16777216})");
  f.engine.hold();
  const std::string large(1 << 20, 'x');
  Clients writers;
  ask(f, 16, request_text("PUT", "/api/v1/kv/k", large, ""), &writers);
  const Answer refused = f.fetch("PUT", "/api/v1/kv/k", large);
  CHECK(refused.status == 429);
  CHECK(error_of(refused).find("max_body_bytes") != std::string::npos);
  ask(f, 1, kPut, &writers);
  f.engine.release();
  for (auto& client : writers) CHECK(client->receive().status == 200);
  CHECK(f.fetch("PUT", "/api/v1/kv/k", large).status == 200);
}

TEST_CASE("above max_body_bytes a large value gets 429 until other clients read theirs") {
  ApiFixture f(R"({"max_body_bytes": 16777216})");
  f.engine.put("large", std::string(32 << 20, 'l'));
  f.engine.put("small", "s");
  const std::string get = "GET /api/v1/kv/large?raw=1 HTTP/1.1\r\nHost: localhost\r\n\r\n";
  Clients readers;
  ask(f, 8, get, &readers);
  for (auto& client : readers) REQUIRE(client->wait_for_response());
  const Answer refused = f.fetch("GET", "/api/v1/kv/large?raw=1");
  REQUIRE(refused.status == 429);
  CHECK(error_of(refused).find("max_body_bytes") != std::string::npos);
  CHECK(f.fetch("GET", "/api/v1/kv/small?raw=1").body == "s");
  // They read at once, because one that waits for a second while memory is short is disconnected.
  std::vector<std::future<size_t>> sizes;
  for (auto& client : readers)
    sizes.push_back(
        std::async(std::launch::async, [&client] { return client->receive().body.size(); }));
  for (auto& size : sizes) CHECK(size.get() == 32u << 20);
  CHECK(f.fetch("GET", "/api/v1/kv/large?raw=1").status == 200);
}

TEST_CASE("waiting administrative requests hold only their own slots") {
  ApiFixture f(R"({"max_waiting_requests": 2})");
  hold_all_but_stale(f);
  Clients clients;
  ask(f, 2, "GET /api/v1/admin/hash HTTP/1.1\r\nHost: localhost\r\n\r\n", &clients);
  CHECK(f.fetch("GET", "/api/v1/admin/hash").status == 429);
  CHECK(f.fetch("GET", "/api/v1/kv/k?consistency=stale").status == 404);
  f.engine.release();
  for (auto& client : clients) CHECK(client->receive().status == 501);  // the verb is not scripted
  ApiFixture::eventually([&] { return f.fetch("GET", "/api/v1/admin/hash").status == 501; });
}

TEST_CASE("every kind of request that waits is answered normally") {
  ApiFixture f(kFewThreads);
  f.engine.put("k", "v");
  f.engine.put("large", std::string(3 << 20, 'l'));
  f.engine.hold();
  const auto json_post = [](const std::string& path, const std::string& body) {
    return request_text("POST", path, body, "Content-Type: application/json\r\n");
  };
  Clients clients;
  ask(f, 1, "HEAD /api/v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n", &clients);
  ask(f, 1, "GET /api/v1/kv/large?raw=1 HTTP/1.1\r\nHost: localhost\r\n\r\n", &clients);
  ask(f, 1, "GET /api/v1/kv HTTP/1.1\r\nHost: localhost\r\nAccept: application/x-ndjson\r\n\r\n",
      &clients);
  ask(f, 1, json_post("/api/v1/txn", R"({"then": [{"op": "get", "key": "k"}]})"), &clients);
  ask(f, 1, json_post("/api/v1/batch", R"({"operations": [{"op": "put", "key": "b", "text": "1"},
                                                     {"op": "get", "key": "b"}]})"),
      &clients);
  ask(f, 1, request_text("DELETE", "/api/v1/kv?prefix=none", "", ""), &clients);
  ask(f, 1, request_text("GET", "/api/v1/watch?wait=1ms", "", ""), &clients);
  ask(f, 1, "GET /api/v1/kv/k HTTP/1.0\r\nHost: localhost\r\n\r\n", &clients);
  ask(f, 1, "GET /api/v1/kv/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", &clients);
  f.engine.release();
  const Answer head = clients[0]->receive(true);
  CHECK(head.status == 200);
  CHECK(head.header("content-length") != "0");
  CHECK(clients[1]->receive().body == std::string(3 << 20, 'l'));
  CHECK(clients[2]->receive().body.find("\"end\":true") != std::string::npos);
  CHECK(clients[3]->receive().body.find("\"succeeded\":true") != std::string::npos);
  CHECK(json::parse(clients[4]->receive().body)["succeeded"] == 2);
  CHECK(json::parse(clients[5]->receive().body)["deleted"] == 0);
  CHECK(clients[6]->receive().body.find("\"events\":[]") != std::string::npos);
  for (size_t i : {7, 8}) {
    const Answer last = clients[i]->receive();
    CHECK(last.status == 200);
    CHECK(last.header("connection") == "close");
    CHECK(clients[i]->closed());
  }
  for (size_t i : {0, 1, 2, 3, 4, 5, 6}) CHECK(clients[i]->exchange(kGet).body == "v");
}

TEST_CASE("a body that is still arriving, and pipelined requests") {
  ApiFixture f(kFewThreads);
  f.engine.hold();
  Clients clients;
  // Two parts and the first byte of the next one have arrived.  The parts wait to be written; the
  // rest of the body is in flight.
  const std::string body(4 << 20, 'b');
  const size_t come = (2 << 20) + 1;
  ask(f, 1,
      "PUT /api/v1/kv/up HTTP/1.1\r\nHost: localhost\r\nContent-Length: " +
          std::to_string(body.size()) + "\r\n\r\n" + body.substr(0, come),
      &clients);
  std::thread rest([&, uploader = clients[0].get()] { uploader->send(body.substr(come)); });
  ask(f, 1, kPut + kGet + kPut, &clients);
  CHECK(f.fetch("GET", "/livez").status == 200);
  f.engine.release();
  rest.join();
  CHECK(clients[0]->receive().status == 200);
  CHECK(f.engine.value_of("up") == body);
  CHECK(clients[0]->exchange(kGet).body == "v");
  CHECK(clients[1]->receive().status == 200);
  CHECK(clients[1]->receive().body == "v");
  CHECK(clients[1]->receive().status == 200);
  CHECK(clients[1]->exchange(kGet).body == "v");
}

TEST_CASE("a thousand waiting requests take little memory and no thread") {
  ApiFixture f(kFewThreads);
  f.engine.put("there", "value");
  hold_all_but_stale(f);
  [[maybe_unused]] const size_t count = affordable(1000), before = resident_bytes();
  Clients writers;
  ask(f, count, kPut, &writers);
  check_others_are_served(f);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
  const size_t grown = resident_bytes() - std::min(before, resident_bytes());
  MESSAGE(writers.size() << " waiting requests took " << (grown >> 10) << " KiB");
  CHECK(grown < writers.size() * (32 << 10));
#endif
  f.engine.release();
  for (auto& client : writers) CHECK(client->receive().status == 200);
}

}  // namespace kvstore::api_http_test::waiting_test
