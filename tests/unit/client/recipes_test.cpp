// Goal: update(), lock() and history() send the right sequence of requests, and always end.
// Method: a scripted server gives a list of responses, and then starts it again.
#include <kvstore/client/client.hpp>

#include <doctest/doctest.h>

#include "scripted_server.hpp"

namespace kvstore::client::recipes_test {
namespace {

using test::Reply;

struct Script {
  explicit Script(const std::vector<Reply>& replies,
                  std::chrono::milliseconds timeout = std::chrono::seconds(30))
      : server([replies, next = size_t{0}](const test::SeenRequest&) mutable {
          return replies[next++ % replies.size()];
        }),
        client(std::move(*Client::create(
            {.servers = {server.url()}, .timeout = timeout, .request_ids = false}))) {}

  test::ScriptedServer server;
  Client client;
};

Reply ok(const std::string& body = "{}") {
  return {200, body, {{"X-Kvstore-Revision", "9"}}};
}

Reply refusal(int status, const std::string& code) {
  return test::error_reply(status, code, false, "no");
}

std::string append_x(const std::optional<Item>& item) {
  return (item ? item->value : "") + "x";
}

TEST_CASE("update starts again after a conflict, and keeps the lease or TTL") {
  Script s({refusal(404, "not_found"), refusal(412, "precondition_failed"),
            ok(R"({"key":"k","value":"YQ==","mod_revision":3,"lease":7})"),
            refusal(404, "lease_not_found"),
            ok(R"({"key":"k","value":"Yg==","mod_revision":5,"ttl_ms":500})"), ok()});
  REQUIRE(s.client.update("k", append_x));
  auto seen = s.server.requests();
  REQUIRE(seen.size() == 6);
  CHECK(seen[1].headers["if-none-match"] == "*");
  CHECK(seen[3].query == "lease=7");
  CHECK(seen[5].query == "ttl=500ms");
  CHECK(seen[5].headers["if-match"] == "\"5\"");
  CHECK(seen[5].body == "bx");
}

TEST_CASE("update ends after an unknown outcome, on request, and at the timeout") {
  const Reply item = ok(R"({"key":"k","value":"","mod_revision":3})");
  Script s({item, {200, "", {}, Reply::Action::kDrop}});
  CHECK(s.client.update("k", append_x).error().kind == ErrorKind::kUnknownOutcome);
  CHECK(s.client.update("k", [](const auto&) { return std::nullopt; }).error().kind ==
        ErrorKind::kCancelled);
  CHECK(s.server.requests().size() == 3);
  Script busy({item, refusal(412, "precondition_failed")}, std::chrono::milliseconds(300));
  CHECK_FALSE(busy.client.update("k", append_x));
}

Reply queue(const std::vector<std::string>& items) {
  std::string body;
  for (const std::string& item : items) body += item + "\n";
  return ok(body + R"({"end":true,"revision":9,"count":)" + std::to_string(items.size()) + "}\n");
}

const std::string kNested = R"({"key":"l/n/3","value":"","create_revision":2,"lease":3})";
const std::string kHex = R"({"key":"l/ff","value":"YQ==","create_revision":4,"lease":255})";
const std::string kOwn = R"({"key":"l/10","value":"","create_revision":9,"lease":10})";

TEST_CASE("lock waits until its predecessor is deleted") {
  Script s({ok(), queue({kOwn, kHex, kNested}),
            ok("{\"type\":\"delete\",\"key\":\"l/ff\",\"revision\":10}\n"),
            queue({kOwn, kNested})});
  std::string awaited;
  const auto held =
      s.client.lock("l", 10, "me", [&](const LockContender& c) { awaited += c.value; });
  CHECK(held.value() == LockContender{"l/10", "me", 9});
  CHECK(awaited == "a");
  CHECK(s.server.requests().at(2).query.ends_with("from_revision=10"));
}

TEST_CASE("a second lock call keeps the position and the token") {
  const Reply both = queue({R"({"key":"l/10","value":"","create_revision":3,"lease":10})", kHex});
  CHECK(Script({ok(), both, both}).client.lock("l", 10)->fencing_token == 3);
}

TEST_CASE("lock fails without a lease, and when cancelled") {
  Script s({ok(), queue({kHex}), ok(), queue({kOwn, kHex})});
  CHECK(s.client.lock("l", 0).error().kind == ErrorKind::kInvalidArgument);
  CHECK(s.client.lock("l", 10).error().code == "lease_not_found");
  const CancelToken token;
  s.client.limit_calls({std::nullopt, token});
  const auto held = s.client.lock("l", 10, "", [&](const LockContender&) { token.cancel(); });
  CHECK(held.error().kind == ErrorKind::kCancelled);
}

TEST_CASE("the holder is the oldest contender") {
  Script s({queue({kOwn, kHex, kNested}), queue({kNested})});
  CHECK(s.client.lock_holder("l")->holder == LockContender{"l/ff", "a", 4});
  CHECK_FALSE(s.client.lock_holder("l")->holder);
}

TEST_CASE("history continues after an empty page, and rejects malformed ones") {
  const auto read = [](const std::vector<Reply>& pages) {
    return Script(pages).client.history(KeyRange::of_prefix("p"), {},
                                        [](const Change&) { return true; });
  };
  const Reply empty = ok(R"({"events":[],"more":true,"cursor":"c"})");
  const auto result = read(
      {empty, ok(R"({"events":[{"type":"delete","key":"p","revision":4}],"oldest_revision":3})")});
  CHECK(result->count == 1);
  CHECK(result->oldest_revision == 3);
  CHECK_FALSE(result->more);
  for (const Reply& page : {empty, ok(), ok(R"({"events":[1]})")}) {
    CHECK(read({page}).error().kind == ErrorKind::kMalformedResponse);
  }
}

}  // namespace
}  // namespace kvstore::client::recipes_test
