// Goal: with ReadFrom::kNearest, reads prefer the client's zone, then a server that responds first.
// Method: scripted servers.  A slow one never responds to the probe.
#include <kvstore/client/client.hpp>

#include <doctest/doctest.h>

#include "scripted_server.hpp"

namespace kvstore::client::nearest_test {
namespace {

using test::Reply;

Reply healthy_in(const std::string& zone, int status = 200) {
  return test::json_reply(status, R"({"zone":")" + zone + R"("})");
}

test::ScriptedServer serve(const Reply& health,
                           const Reply& other = test::json_reply(200,
                                                                 R"({"key":"k","value":"dg=="})")) {
  return test::ScriptedServer([=](const test::SeenRequest& request) {
    return request.path == "/api/v1/health" ? health : other;
  });
}

Result<Client> client_in(const std::string& zone, std::vector<std::string> servers) {
  return Client::create({.servers = std::move(servers),
                         .timeout = std::chrono::minutes(1),
                         .read_from = ReadFrom::kNearest,
                         .zone = zone});
}

template <typename Value>
std::string server_of(const Result<Value>& result) {
  return result ? result->info.server : result.error().message;
}

}  // namespace

TEST_CASE("nearest: reads go to the zone after one probe, and writes keep their server") {
  const auto far = serve(healthy_in("us")), near = serve(healthy_in("eu"));
  auto client = client_in("eu", {far.url(), test::dead_url(), near.url()});
  for (int round = 0; round < 2; ++round) {
    CHECK(server_of(client->get("k")) == near.url());
    CHECK(server_of(client->put("k", "v")) == far.url());
  }
  CHECK(near.requests().size() == 3);
}

TEST_CASE("nearest: without a ready server in the zone, the fastest ready one serves") {
  const auto slow = serve({200, "", {}, Reply::Action::kHang});
  const auto unready = serve(healthy_in("eu", 503)), fast = serve(test::json_reply(200, "{}"));
  for (const char* zone : {"", "eu"})
    CHECK(server_of(client_in(zone, {slow.url(), unready.url(), fast.url()})->get("k")) ==
          fast.url());
}

TEST_CASE("nearest: a server that fails a read is not asked first again") {
  const auto far = serve(healthy_in("us"));
  const auto stale = serve(healthy_in("eu"), test::error_reply(503, "too_stale", true, "no"));
  auto client = client_in("eu", {far.url(), stale.url()});
  CHECK(server_of(client->get("k")) == far.url());
  CHECK(server_of(client->get("k")) == far.url());
  CHECK(stale.requests().size() == 2);
}

TEST_CASE("nearest: a server whose probe failed is still tried") {
  const auto server = serve({200, "", {}, Reply::Action::kDrop});
  CHECK(server_of(client_in("eu", {test::dead_url(), server.url()})->get("k")) == server.url());
}

TEST_CASE("nearest: an invalid zone is refused") {
  for (const std::string& zone : {std::string("eu,us"), std::string(65, 'a')}) {
    const auto client = client_in(zone, {test::dead_url()});
    REQUIRE_FALSE(client);
    CHECK(client.error().message.starts_with("invalid zone '" + zone + "'"));
  }
}

}  // namespace kvstore::client::nearest_test
