// Goal: a watch delivers every change once and in order over as many connections and servers as it
// takes, and ends when it cannot.
// Method: scripted servers that end their streams at awkward points and record their requests.
#include <thread>

#include <kvstore/client/client.hpp>

#include <doctest/doctest.h>

#include "cli_fixture.hpp"
#include "scripted_server.hpp"

namespace kvstore::client::watch_test {
namespace {

using test::dead_url;
using test::error_reply;
using test::Reply;
using test::ScriptedServer;
using test::SeenRequest;

Client connect(std::vector<std::string> servers, int timeout_ms = 10'000) {
  ClientOptions options;
  options.servers = std::move(servers);
  options.timeout = std::chrono::milliseconds(timeout_ms);
  auto client = Client::create(options);
  REQUIRE(client);
  return std::move(*client);
}

std::string put(uint64_t revision, const std::string& key, bool more = false) {
  return R"({"type":"put","revision":)" + std::to_string(revision) + R"(,"key":")" + key +
         R"(","value":"dg==","create_revision":1,"mod_revision":)" + std::to_string(revision) +
         R"(,"version":1)" + (more ? R"(,"more":true})" : "}") + "\n";
}
std::string progress(uint64_t revision) {
  return R"({"type":"progress","revision":)" + std::to_string(revision) + "}\n";
}
Reply lines(std::string text) {
  return {200, std::move(text), {{"Content-Type", "application/x-ndjson"}}, Reply::Action::kAnswer};
}

// Records changes as "5a 5b* 6c" until `last` is delivered.
struct Log {
  std::string text;
  Result<WatchEnd> follow(Client& client, const WatchOptions& options, const std::string& last) {
    return client.watch(options, [&](const Change& change) {
      const std::string one = std::to_string(change.revision) + change.item.key;
      text += (text.empty() ? "" : " ") + one + (change.more ? "*" : "");
      return one != last;
    });
  }
};

TEST_CASE("a watch resumes on a new connection where the last one ended") {
  std::vector<std::string> first = {
      progress(4) + put(5, "a"), put(6, "b", true) + put(6, "c", true), progress(6) + put(7, "e")};
  std::vector<std::string> second = {"", put(6, "b", true) + put(6, "c", true) + put(6, "d"),
                                     put(7, "e") + put(8, "f")};
  size_t asked_first = 0, asked_second = 0;
  ScriptedServer a([&](const SeenRequest&) { return lines(first.at(asked_first++)); });
  ScriptedServer b([&](const SeenRequest&) { return lines(second.at(asked_second++)); });
  Client client = connect({dead_url(), a.url(), b.url()});
  Log log;
  const auto end = log.follow(client, {}, "8f");
  REQUIRE(end);
  CHECK(log.text == "5a 6b* 6c* 6d 7e 8f");
  CHECK(end->revision == 8);
  std::string queries;
  for (const auto& request : a.requests()) queries += request.path + "?" + request.query + " ";
  CHECK(queries ==
        "/api/v1/watch?prefix=&heartbeat=3333ms&from_revision=1 "
        "/api/v1/watch?prefix=&heartbeat=3333ms&from_revision=6 "
        "/api/v1/watch?prefix=&heartbeat=3333ms&from_revision=7 ");
  CHECK(a.requests()[0].headers.at("accept") == "application/x-ndjson");
  CHECK(b.requests().back().query == "prefix=&heartbeat=3333ms&from_revision=8");
}

TEST_CASE("a watch pauses before it reconnects, also after it has received data") {
  using namespace std::chrono_literals;
  int asked = 0;
  ScriptedServer server(
      [&](const SeenRequest&) { return lines(++asked <= 10 ? progress(1) : put(2, "a")); });
  Client client = connect({server.url()});
  const auto earliest = std::chrono::steady_clock::now() + 10 * 50ms;
  REQUIRE(Log().follow(client, {}, "2a"));
  CHECK(std::chrono::steady_clock::now() >= earliest);
}

TEST_CASE("a response cut in the middle of a line loses and repeats nothing") {
  int asked = 0;
  ScriptedServer server([&](const SeenRequest&) {
    Reply reply =
        lines(++asked == 1 ? put(2, "a") + put(3, "b") + put(4, "c") : put(3, "b") + put(4, "c"));
    if (asked == 1) reply.action = Reply::Action::kCutBody;  // after the first line and a half
    return reply;
  });
  Client client = connect({server.url()});
  Log log;
  WatchOptions options;
  options.key = "k/1";
  options.from_revision = 2;
  options.with_prev = true;
  REQUIRE(log.follow(client, options, "4c"));
  CHECK(log.text == "2a 3b 4c");
  CHECK(server.requests()[0].query == "key=k%2F1&heartbeat=3333ms&from_revision=2&prev=true");
  CHECK(server.requests()[1].query == "key=k%2F1&heartbeat=3333ms&from_revision=3&prev=true");
}

TEST_CASE("a value is read from any valid JSON, and only from base64") {
  const auto value_of = [](const std::string& fields) {
    ScriptedServer server([&](const SeenRequest&) {
      return lines(R"({"type":"put","revision":5,)" + fields + "}\n");
    });
    std::string value;
    WatchOptions options;
    options.with_large_values = false;
    const auto end = connect({server.url()}).watch(options, [&](const Change& change) {
      CHECK(change.item.value_bytes == change.item.value.size());
      value = change.item.value + (change.prev ? " after " + change.prev->value : "");
      return false;
    });
    return end ? value : end.error().code;
  };
  const std::pair<std::string, std::string> cases[] = {
      {R"("key":"k","value":"")", ""},
      {R"("key":"k", "value": "dg==")", "v"},
      {R"("key":"k","value":"Pz8\/")", "???"},
      {R"("key":"{,\"value\":\"cA==","value":"dg==")", "v"},
      {R"("key":"k","value":"dg==","prev":{"key":"k","value":"cA=="})", "v after p"},
      {R"("key":"k","value":null,"prev":{"key":"k","value":"cA=="})", " after p"},
      {R"("key":"k","value":"dg=")", "malformed_response"},
      {R"("key":"k","value":"dg==)", "malformed_response"}};
  for (const auto& [fields, expected] : cases) CHECK(value_of(fields) == expected);
}

TEST_CASE("a watch outlasts an outage, unless it has a limit or does not reconnect") {
  int failures = 0;
  ScriptedServer server([&](const SeenRequest&) {
    // The pauses after these exceed the client's timeout.
    return ++failures % 7 != 0 ? error_reply(503, "unreachable", true, "no") : lines(put(1, "a"));
  });
  Client client = connect({server.url()}, 1000);
  WatchOptions options;
  CHECK(Log().follow(client, options, "1a"));
  options.reconnect_timeout = std::chrono::milliseconds(1);
  CHECK_FALSE(Log().follow(client, options, "1a"));
  options = {};
  options.reconnects = false;
  ScriptedServer down(
      [](const SeenRequest&) { return error_reply(503, "unreachable", true, "no"); });
  client = connect({down.url()}, 1000);
  CHECK_FALSE(Log().follow(client, options, "1a"));
}

TEST_CASE("a silent server is abandoned for another") {
  ScriptedServer silent([](const SeenRequest&) {
    return Reply{200, "", {}, Reply::Action::kHang};
  });
  ScriptedServer good([](const SeenRequest&) { return lines(put(1, "a")); });
  Client client = connect({silent.url(), good.url()}, 300);
  Log log;
  WatchOptions options;
  options.from_revision = 1;
  REQUIRE(log.follow(client, options, "1a"));
  CHECK(log.text == "1a");
}

TEST_CASE("an overloaded server is asked again, a compacted history ends the watch") {
  int asked = 0;
  ScriptedServer server([&](const SeenRequest&) {
    ++asked;
    if (asked == 1) return error_reply(429, "busy", true, "no");
    if (asked == 2) {
      return lines(put(3, "a") +
                   R"({"type":"error","error":{"code":"busy","message":"slow"},"resume_from":4})"
                   "\n");
    }
    if (asked == 3) return lines(put(4, "b"));
    return error_reply(410, "compacted", false, "no");
  });
  Client client = connect({server.url()});
  Log log;
  WatchOptions options;
  options.from_revision = 3;
  auto end = log.follow(client, options, "never");
  REQUIRE_FALSE(end);
  CHECK(log.text == "3a 4b");
  CHECK(end.error().kind == ErrorKind::kRefused);
  CHECK(end.error().code == "compacted");
  ScriptedServer in_stream([](const SeenRequest&) {
    return lines(R"({"type":"error","error":{"code":"compacted","message":"the changes below 9"}})"
                 "\n");
  });
  client = connect({in_stream.url()});
  end = log.follow(client, options, "never");
  REQUIRE_FALSE(end);
  CHECK(end.error().code == "compacted");
  CHECK(end.error().message == "the changes below 9");
}

TEST_CASE("a watch ends without a server, on cancellation and on a malformed stream") {
  WatchOptions options;
  Log log;
  Client nobody = connect({dead_url(), dead_url()}, 200);
  auto end = log.follow(nobody, options, "");
  REQUIRE_FALSE(end);
  CHECK(end.error().kind == ErrorKind::kUnreachable);
  CHECK(end.error().message.find("connection refused") != std::string::npos);

  ScriptedServer hanging([](const SeenRequest&) {
    return Reply{200, "", {}, Reply::Action::kHang};
  });
  Client waiting = connect({hanging.url()}, 60'000);
  CancelToken token;
  CallLimits limits;
  limits.cancel = token;
  waiting.limit_calls(limits);
  std::thread canceller([&] {
    while (hanging.requests().empty()) std::this_thread::yield();
    token.cancel();
  });
  end = log.follow(waiting, options, "");
  canceller.join();
  REQUIRE_FALSE(end);
  CHECK(end.error().kind == ErrorKind::kCancelled);

  ScriptedServer other([](const SeenRequest&) { return lines("hello\n"); });
  Client wrong = connect({other.url()});
  end = log.follow(wrong, options, "");
  REQUIRE_FALSE(end);
  CHECK(end.error().kind == ErrorKind::kMalformedResponse);
  options.key = "k";
  options.prefix = "p";
  end = log.follow(wrong, options, "");
  REQUIRE_FALSE(end);
  CHECK(end.error().kind == ErrorKind::kInvalidArgument);
}

TEST_CASE("the command prints changes as lines") {
  const std::string text =
      put(5, "a") +
      R"({"type":"delete","revision":6,"key_base64":"/w==","prev":{"key_base64":"/w==",)"
      R"("value":"b2xk","create_revision":1,"mod_revision":2,"version":2}})"
      "\n";
  ScriptedServer server([&](const SeenRequest&) { return lines(text); });
  auto shown = test::run_cli({"watch", "--server", server.url(), "--from-revision", "5", "--prev",
                              "--prefix", "x/", "--count", "2"});
  CHECK(shown.code == 0);
  CHECK(shown.out == "5  put     a  v\n6  delete  \\xff  (was old)\n");
  CHECK(server.requests()[0].query == "prefix=x%2F&heartbeat=1666ms&from_revision=5&prev=true");
  shown =
      test::run_cli({"watch", "a", "--server", server.url(), "--format", "json", "--count", "2"});
  CHECK(
      shown.out ==
      R"({"type":"put","revision":5,"key":"a","value":"dg==","create_revision":1,"mod_revision":5,"version":1})"
      "\n"
      R"({"type":"delete","revision":6,"key_base64":"/w==","prev":{"key_base64":"/w==","value":"b2xk","create_revision":1,"mod_revision":2,"version":2}})"
      "\n");
  CHECK(test::run_cli({"watch", "a", "--prefix", "b"}).code == 2);
  CHECK(test::run_cli({"watch", "--from-revision", "-1"}).code == 2);
  CHECK(test::run_cli({"completion", "bash"}).out.find("--from-revision") != std::string::npos);
}

}  // namespace
}  // namespace kvstore::client::watch_test
