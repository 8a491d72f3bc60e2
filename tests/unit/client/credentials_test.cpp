// Goal: a client with a password logs in as rarely as possible, and never sends a request twice
// unless the server has rejected its token.  A call that waits for TLS can be cancelled.
// Method: scripted servers that issue the tokens t1, t2 and so on.
#include <future>
#include <thread>

#include <kvstore/client/async.hpp>

#include <Poco/Net/ServerSocket.h>
#include <Poco/Net/StreamSocket.h>
#include <doctest/doctest.h>

#include "scripted_server.hpp"

namespace kvstore::client::credentials_test {
namespace {

using test::error_reply;
using test::json_reply;
using test::Reply;
using test::ScriptedServer;
using test::SeenRequest;
using Lines = std::vector<std::string>;

bool is_login(const SeenRequest& request) {
  return request.path == "/api/v1/auth/login";
}

ScriptedServer::Handler with_logins(uint64_t ttl_ms, ScriptedServer::Handler others) {
  return [=, logins = 0](const SeenRequest& request) mutable {
    if (!is_login(request)) return others(request);
    return json_reply(200, R"({"token":"t)" + std::to_string(++logins) + R"(","ttl_ms":)" +
                               std::to_string(ttl_ms) + "}");
  };
}

Reply accept(const SeenRequest&) {
  return json_reply(200, "{}");
}

ClientOptions as_user(const std::string& url) {
  return {.servers = {url}, .timeout = std::chrono::seconds(60), .user = "app", .password = "pw"};
}

// Returns "login" or the Authorization value of each request.
Lines trace(const ScriptedServer& server) {
  Lines out;
  for (SeenRequest& request : server.requests()) {
    out.push_back((is_login(request) ? "login" : "") + request.headers["authorization"]);
  }
  return out;
}

TEST_CASE("the threads of a pool share one login") {
  const ScriptedServer server(with_logins(3'600'000, accept));
  AsyncOptions options;
  options.client = as_user(server.url());
  auto pool = AsyncClient::create(options);
  std::vector<std::future<Result<PutResult>>> puts;
  for (int i = 0; i < 20; ++i) puts.push_back(pool->put("k", "v"));
  for (auto& put : puts) CHECK(put.get().ok());
  Lines expected(21, "Bearer t1");
  expected.front() = "login";
  CHECK(trace(server) == expected);
  CHECK(server.requests().front().body == R"({"password":"pw","user":"app"})");
}

TEST_CASE("an expired session is renewed before the request") {
  const ScriptedServer server(with_logins(0, accept));
  ClientOptions options = as_user(server.url());
  options.request_ids = false;  // so that each put is one request
  auto client = Client::create(options);
  CHECK(client->put("k", "v").ok());
  CHECK(client->put("k", "v").ok());
  CHECK(client->token()->text == "t3");
  CHECK(trace(server) == Lines{"login", "Bearer t1", "login", "Bearer t2", "login"});
  CHECK(server.connection_count() == 1);
}

TEST_CASE("a session is renewed after three quarters of its lifetime") {
  const ScriptedServer server(with_logins(400, accept));
  auto client = Client::create(as_user(server.url()));
  CHECK(client->token()->text == "t1");
  std::this_thread::sleep_for(std::chrono::milliseconds(300));
  CHECK(client->token()->text == "t2");
}

TEST_CASE("a rejected session is replaced once, and a rejected service key never") {
  const ScriptedServer server(with_logins(3'600'000, [](const SeenRequest&) {
    return error_reply(401, "invalid_token", false, "no");
  }));
  CHECK(Client::create(as_user(server.url()))->put("k", "v").error().kind ==
        ErrorKind::kUnauthenticated);
  CHECK(Client::create({.servers = {server.url()}, .token = "key"})->put("k", "v").error().code ==
        "invalid_token");
  CHECK(trace(server) == Lines{"login", "Bearer t1", "login", "Bearer t2", "Bearer key"});
}

TEST_CASE("a failed login does not make the outcome of a write unknown") {
  Reply dropped;
  dropped.action = Reply::Action::kDrop;
  for (const Reply& reply : {dropped, json_reply(200, R"({"token":"a\r\nb"})"),
                             error_reply(504, "timeout", true, "unknown")}) {
    const ScriptedServer broken([&](const SeenRequest&) { return reply; });
    const ScriptedServer good(with_logins(3'600'000, accept));
    ClientOptions options = as_user(broken.url());
    options.servers.push_back(good.url());
    options.request_ids = false;
    CHECK(Client::create(options)->put("k", "v").ok());
    CHECK(trace(broken) == Lines{"login"});
  }
}

TEST_CASE("invalid credentials are rejected without being shown") {
  const std::vector<ClientOptions> invalid = {{.token = "secret\r\nHost: x"},
                                              {.token = "secret" + std::string(16379, 'x')},
                                              {.token = "secret", .user = "u", .password = "p"},
                                              {.password = "secret"},
                                              {.user = "u", .password = "secret\xff"},
                                              {.servers = {"https://u:secret@a:1"}}};
  for (const ClientOptions& options : invalid) {
    const auto client = Client::create(options);
    REQUIRE(!client.ok());
    CHECK(client.error().kind == ErrorKind::kInvalidArgument);
    CHECK(client.error().message.find("secret") == std::string::npos);
  }
  CHECK(Client::create({.token = std::string(16384, 'x')}).ok());
}

TEST_CASE("a TLS handshake can be cancelled") {
  Poco::Net::ServerSocket listener(Poco::Net::SocketAddress("127.0.0.1", 0));
  auto client = Client::create(
      {.servers = {"https://" + listener.address().toString()}, .timeout = std::chrono::hours(1)});
  CallLimits limits;
  limits.cancel = CancelToken();
  client->limit_calls(limits);
  auto put = std::async(std::launch::async, [&] { return client->put("k", "v"); });
  Poco::Net::StreamSocket silent = listener.acceptConnection();
  char first = 0;
  CHECK(silent.receiveBytes(&first, 1) == 1);
  CHECK(first == 0x16);
  limits.cancel->cancel();
  CHECK(put.get().error().kind == ErrorKind::kCancelled);
}

}  // namespace
}  // namespace kvstore::client::credentials_test
