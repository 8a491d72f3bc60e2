// Goal: the client finds the server that can answer, and never resends a write that may have been
// applied unless it has a request id (see request_id_test.cpp).
// Method: several scripted servers, some dead, some that drop, hang or refuse; the requests that
// each has seen are counted.
#include <atomic>
#include <thread>

#include <kvstore/client/client.hpp>

#include <doctest/doctest.h>

#include "scripted_server.hpp"
#include "support/fake_names.hpp"

namespace kvstore::client::failover_test {
namespace {

using test::dead_url;
using test::error_reply;
using test::json_reply;
using test::Reply;
using test::ScriptedServer;
using test::SeenRequest;

Client connect(std::vector<std::string> servers, int timeout_ms = 10'000) {
  ClientOptions options;
  options.servers = std::move(servers);
  options.timeout = std::chrono::milliseconds(timeout_ms);
  options.request_ids = false;
  auto client = Client::create(options);
  REQUIRE(client);
  return std::move(*client);
}

Reply item_reply() {
  return json_reply(200, R"({"key":"k","value":"dg=="})");
}

Reply dropped() {
  return {200, "", {}, Reply::Action::kDrop};
}
Reply hung() {
  return {200, "", {}, Reply::Action::kHang};
}

TEST_CASE(
    "dead servers are skipped for reads and writes, and the good one is asked first next time") {
  ScriptedServer good([](const SeenRequest&) { return item_reply(); });
  Client client = connect({dead_url(), dead_url(), good.url()});
  REQUIRE(client.put("k", "v"));
  REQUIRE(client.get("k"));
  REQUIRE(client.get("k"));
  CHECK(good.requests().size() == 3);
  CHECK(good.connection_count() == 1);
}

TEST_CASE("when no server can be reached the message names every server and why") {
  const std::string a = dead_url(), b = dead_url();
  Client client = connect({a, b + "/"});
  const auto result = client.put("k", "v");
  REQUIRE_FALSE(result);
  CHECK(result.error().kind == ErrorKind::kUnreachable);
  CHECK(result.error().message ==
        "no server reachable: " + a + ": connection refused; " + b + ": connection refused");
}

std::string named(const ScriptedServer& server, const std::string& name) {
  return "http://" + name + server.url().substr(server.url().rfind(':'));
}

TEST_CASE("every address of a name is tried, and the good one first next time") {
  test::FakeNames names;
  names.set("two.test", {"127.0.0.2", "127.0.0.1"});
  ScriptedServer good([](const SeenRequest&) { return item_reply(); });
  Client client = connect({named(good, "two.test")});
  CHECK(client.put("k", "v"));
  CHECK(client.get("k"));
  CHECK(good.connection_count() == 1);
}

TEST_CASE("a name server that answers too late: nothing was sent, and the outcome is known") {
  test::FakeNames names;
  names.set("slow.test", {"127.0.0.1"});
  names.delay(std::chrono::milliseconds(1500));
  ScriptedServer server([](const SeenRequest&) { return item_reply(); });
  Client client = connect({named(server, "slow.test")});
  client.limit_calls({std::chrono::steady_clock::now() + std::chrono::milliseconds(500), {}});
  const auto late = client.put("k", "v");
  REQUIRE_FALSE(late);
  CHECK(late.error().kind == ErrorKind::kUnreachable);
  CHECK(late.error().message.find("the name server does not answer") != std::string::npos);
  CHECK(server.requests().empty());
  // The next call uses the result of the late lookup.
  while (names.waiting() != 0) std::this_thread::yield();
  names.hold();
  client.limit_calls({});
  CHECK(client.get("k"));
}

TEST_CASE("a call that waits for a name server can be cancelled") {
  test::FakeNames names;
  names.set("dead.test", {"127.0.0.1"});
  names.hold();
  Client client = connect({"http://dead.test:1"}, 600'000);
  const CancelToken token;
  std::thread canceller([&] {
    while (names.waiting() == 0) std::this_thread::yield();
    token.cancel();
  });
  client.limit_calls({{}, token});
  const auto result = client.put("k", "v");
  canceller.join();
  REQUIRE_FALSE(result);
  CHECK(result.error().kind != ErrorKind::kUnknownOutcome);
}

TEST_CASE("a dropped read goes to the next server, a dropped write does not") {
  ScriptedServer bad([](const SeenRequest&) { return dropped(); });
  ScriptedServer good([](const SeenRequest&) { return item_reply(); });
  Client reader = connect({bad.url(), good.url()});
  REQUIRE(reader.get("k"));
  CHECK(good.requests().size() == 1);
  Client writer = connect({bad.url(), good.url()});
  const auto written = writer.put("k", "v");
  REQUIRE_FALSE(written);
  CHECK(written.error().kind == ErrorKind::kUnknownOutcome);
  CHECK(written.error().code == "connection_lost");
  CHECK(written.error().message.find(bad.url()) != std::string::npos);
  CHECK(good.requests().size() == 1);
  CHECK(bad.requests().size() == 2);
}

TEST_CASE("retries slow down while connections are lost") {
  ScriptedServer bad([](const SeenRequest&) { return dropped(); });
  Client reader = connect({bad.url()}, 2000);
  REQUIRE_FALSE(reader.get("k"));
  CHECK(bad.requests().size() <= 10);  // the pauses double from 50 to 500 ms, and halve at the end
}

TEST_CASE("a long pause does not end the retries early") {
  using namespace std::chrono_literals;
  ScriptedServer bad([](const SeenRequest&) { return dropped(); });
  Client reader = connect({bad.url()}, 1000);
  // The shortest pause and the shortest attempt take 300 ms.
  const auto last_chance = std::chrono::steady_clock::now() + 700ms - 1ms;
  REQUIRE_FALSE(reader.get("k"));
  CHECK(std::chrono::steady_clock::now() >= last_chance);
}

TEST_CASE("a keep-alive does not slow down during an outage") {
  Reply no_leader = error_reply(503, "unreachable", true, "no");
  no_leader.headers["Retry-After"] = "1";
  for (const Reply& failure : {dropped(), no_leader, json_reply(429, "from a proxy")}) {
    CAPTURE(failure.body);
    int failures = 30;  // more than a call that backs off sends
    ScriptedServer server([&](const SeenRequest&) {
      return failures-- > 0 ? failure : json_reply(200, R"({"id":7,"ttl_ms":3000})");
    });
    CHECK(connect({server.url()}).keep_alive(7));
  }
}

TEST_CASE("a keep-alive slows down for an overloaded server") {
  for (const Reply& refusal :
       {error_reply(503, "busy", true, "no"), error_reply(429, "too_many_logins", true, "no")}) {
    ScriptedServer server([&](const SeenRequest&) { return refusal; });
    REQUIRE_FALSE(connect({server.url()}, 2000).keep_alive(7));
    CHECK(server.requests().size() <= 10);
  }
}

TEST_CASE("retries slow down after a proxy's error") {
  ScriptedServer proxy([](const SeenRequest&) { return json_reply(503, "no upstream"); });
  REQUIRE_FALSE(connect({proxy.url()}, 2000).get("k"));
  CHECK(proxy.requests().size() <= 10);
}

TEST_CASE("a silent server costs a read only its share of the time, a write all of it") {
  ScriptedServer silent([](const SeenRequest&) { return hung(); });
  ScriptedServer good([](const SeenRequest&) { return item_reply(); });
  Client reader = connect({silent.url(), good.url()}, 2000);
  REQUIRE(reader.get("k"));
  Client writer = connect({silent.url(), good.url()}, 1000);
  const auto written = writer.put("k", "v");
  REQUIRE_FALSE(written);
  CHECK(written.error().kind == ErrorKind::kUnknownOutcome);
  CHECK(written.error().code == "timeout");
  CHECK(good.requests().size() == 1);
}

TEST_CASE("a read of silent servers ends as unreachable") {
  ScriptedServer silent([](const SeenRequest&) { return hung(); });
  Client client = connect({silent.url()}, 1000);
  const auto result = client.get("k");
  REQUIRE_FALSE(result);
  CHECK(result.error().kind == ErrorKind::kUnreachable);
  CHECK(result.error().message.find("timed out") != std::string::npos);
}

TEST_CASE(
    "a write is repeated only when the response says that it was not done and may be repeated") {
  struct Case {
    Reply first;
    bool repeated;
  };
  const Case cases[] = {
      {error_reply(503, "no_leader", true, "no"), true},
      {error_reply(429, "busy", true, "no"), true},
      {error_reply(503, "timeout", true, "unknown"), false},
      {error_reply(504, "indeterminate", false, "unknown"), false},
      {error_reply(500, "io", false, "no"), false},
      {{503, "no document", {}, Reply::Action::kAnswer}, false},
      {{429, "no document", {}, Reply::Action::kAnswer}, true},
  };
  for (const Case& c : cases) {
    CAPTURE(c.first.status);
    CAPTURE(c.first.body);
    std::atomic<int> calls = 0;
    ScriptedServer server(
        [&](const SeenRequest&) { return ++calls == 1 ? c.first : item_reply(); });
    Client client = connect({server.url()});
    CHECK(static_cast<bool>(client.put("k", "v")) == c.repeated);
    CHECK(calls == (c.repeated ? 2 : 1));
  }
}

Client connect_and_repeat(std::vector<std::string> servers, int timeout_ms) {
  ClientOptions options;
  options.servers = std::move(servers);
  options.timeout = std::chrono::milliseconds(timeout_ms);
  options.request_ids = false;
  options.repeat_unknown_writes = true;
  auto client = Client::create(options);
  REQUIRE(client);
  return std::move(*client);
}

TEST_CASE("a write of unknown outcome is repeated where the options ask for it") {
  ScriptedServer good([](const SeenRequest&) { return item_reply(); });
  for (const Reply& first :
       {dropped(), hung(), error_reply(504, "indeterminate", false, "unknown")}) {
    ScriptedServer bad([&](const SeenRequest&) { return first; });
    const size_t before = good.requests().size();
    Client client = connect_and_repeat({bad.url(), good.url()}, 2000);
    CHECK(client.put("k", "v"));
    CHECK(bad.requests().size() == 1);
    CHECK(good.requests().size() == before + 1);
  }
}

TEST_CASE("a failed retry keeps the unknown outcome and reports both reasons") {
  std::atomic<int> calls = 0;
  ScriptedServer server([&](const SeenRequest&) {
    return ++calls == 1 ? dropped() : error_reply(412, "precondition_failed", false, "no");
  });
  Client client = connect_and_repeat({server.url()}, 10'000);
  const auto result = client.put("k", "v", Condition{std::nullopt, true});
  REQUIRE_FALSE(result);
  CHECK(result.error().kind == ErrorKind::kUnknownOutcome);
  CHECK(result.error().code == "connection_lost");
  CHECK(result.error().message.find("precondition_failed happened") != std::string::npos);
  CHECK(calls == 2);
}

TEST_CASE("the value is sent whole again when a write is repeated") {
  std::atomic<int> calls = 0;
  std::string body;
  ScriptedServer server([&](const SeenRequest& request) {
    body = request.body;
    return ++calls < 3 ? error_reply(503, "no_leader", true, "no") : item_reply();
  });
  Client client = connect({server.url()});
  const std::string value(1'000'000, 'x');
  REQUIRE(client.put("k", value));
  CHECK(calls == 3);
  CHECK(body == value);
}

TEST_CASE("a refused write is not sent again when its outcome would be unknown") {
  ScriptedServer slow([](const SeenRequest&) {
    std::this_thread::sleep_for(std::chrono::milliseconds(800));
    return error_reply(503, "no_leader", true, "no");
  });
  ScriptedServer next([](const SeenRequest&) { return hung(); });
  Client client = connect({slow.url(), next.url()}, 1000);
  CHECK_FALSE(client.put("k", "v"));
  CHECK(next.requests().empty());
}

TEST_CASE("without a leader for the whole timeout the error says so") {
  ScriptedServer server(
      [](const SeenRequest&) { return error_reply(503, "no_leader", true, "no"); });
  Client client = connect({server.url()}, 1000);
  const auto result = client.put("k", "v");
  REQUIRE_FALSE(result);
  CHECK(result.error().kind == ErrorKind::kNoLeader);
  CHECK(result.error().code == "no_leader");
  CHECK(result.error().message ==
        "could not complete within 1000 ms: " + server.url() + ": no_leader happened");
  CHECK(server.requests().size() > 1);
}

TEST_CASE(
    "a response that names the leader is followed, and the leader is asked first from then on") {
  ScriptedServer leader([](const SeenRequest&) { return item_reply(); });
  ScriptedServer follower([&](const SeenRequest&) {
    return error_reply(421, "not_leader", true, "no", leader.address());
  });
  Client client = connect({follower.url()});
  REQUIRE(client.put("k", "v"));
  REQUIRE(client.put("k", "v"));
  CHECK(follower.requests().size() == 1);
  CHECK(leader.requests().size() == 2);
}

TEST_CASE("two servers that redirect to each other do not cause an endless loop") {
  std::string a_address, b_address;
  ScriptedServer a(
      [&](const SeenRequest&) { return error_reply(421, "not_leader", true, "no", b_address); });
  ScriptedServer b(
      [&](const SeenRequest&) { return error_reply(421, "not_leader", true, "no", a_address); });
  a_address = a.address();
  b_address = b.address();
  Client client = connect({a.url(), b.url()}, 1000);
  const auto result = client.put("k", "v");
  REQUIRE_FALSE(result);
  CHECK(result.error().kind == ErrorKind::kNoLeader);
  CHECK(a.requests().size() < 150);
}

TEST_CASE("a leader that is dead does not stop the search") {
  const std::string dead = dead_url().substr(7);
  std::atomic<int> calls = 0;
  ScriptedServer server([&](const SeenRequest&) {
    return ++calls == 1 ? error_reply(421, "not_leader", true, "no", dead) : item_reply();
  });
  Client client = connect({server.url()});
  REQUIRE(client.put("k", "v"));
  CHECK(calls == 2);
}

TEST_CASE("a truncated body is detected and read again from another server") {
  const std::string value(600'000, 'v');
  ScriptedServer bad([&](const SeenRequest&) {
    return Reply{200, value, {}, Reply::Action::kCutBody};
  });
  ScriptedServer good([&](const SeenRequest&) {
    return Reply{200, value, {}, Reply::Action::kAnswer};
  });
  Client client = connect({bad.url(), good.url()});
  std::string bytes;
  int starts = 0;
  const auto result = client.get("k", {}, [&](uint64_t offset, std::string_view part) {
    if (offset == 0) {
      bytes.clear();
      ++starts;
    }
    bytes += part;
    return true;
  });
  REQUIRE(result);
  CHECK(bytes == value);
  CHECK(starts == 2);
}

TEST_CASE("an error that arrives before the body is fully sent is still read") {
  ScriptedServer server(
      [](const SeenRequest&) { return error_reply(413, "too_large", false, "no"); });
  Client client = connect({server.url()});
  ValueSource source;
  source.bytes = (uint64_t{64} << 20) + 1;
  source.read = [](uint64_t, char* buffer, size_t capacity) {
    std::fill_n(buffer, capacity, 'x');
    return capacity;
  };
  const auto result = client.put("k", source);
  REQUIRE_FALSE(result);
  CHECK(result.error().kind == ErrorKind::kRefused);
  CHECK(result.error().code == "too_large");
}

TEST_CASE("an unreadable value aborts the call and leaves the request incomplete") {
  ScriptedServer server([](const SeenRequest&) { return item_reply(); });
  Client client = connect({server.url()});
  ValueSource source;
  source.bytes = 1'000'000;
  source.read = [](uint64_t offset, char* buffer, size_t capacity) -> size_t {
    if (offset > 300'000) return 0;
    std::fill_n(buffer, capacity, 'x');
    return capacity;
  };
  const auto result = client.put("k", source);
  REQUIRE_FALSE(result);
  CHECK(result.error().kind == ErrorKind::kCancelled);
}

TEST_CASE("a connection that the server has closed in between is replaced, also for writes") {
  std::atomic<int> calls = 0;
  ScriptedServer server([&](const SeenRequest&) {
    ++calls;
    Reply reply = item_reply();
    reply.headers["Connection"] = "close";
    return reply;
  });
  Client client = connect({server.url()});
  for (int i = 0; i < 3; ++i) REQUIRE(client.put("k", "v"));
  CHECK(calls == 3);
}

}  // namespace
}  // namespace kvstore::client::failover_test
