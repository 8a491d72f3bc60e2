// Goal: a client is told of success only if the engine reported it, and a write whose outcome is
// unknown is not executed twice.
// Method: the engine fails or delays one call.  A plugin or a client may retry a call that had no
// effect, so success is accepted if the engine has really executed the request.
#include <list>

#include "api/cases.hpp"
#include "api/server.hpp"

namespace kvstore::check::api {
namespace {

constexpr kvs_status kUnknownStatus = -9999;
constexpr kvs_status kFailures[] = {KVS_E_BUSY,       KVS_E_TIMEOUT,  KVS_E_UNREACHABLE,
                                    KVS_E_NOT_LEADER, KVS_E_DENIED,   KVS_E_UNAUTHENTICATED,
                                    KVS_E_CANCELLED,  KVS_E_NO_SPACE, KVS_E_INVALID};

Scripted failing(kvs_status status, bool at_once) {
  Scripted response;
  (at_once ? response.at_once : response.status) = status;
  response.committed = status == KVS_E_INDETERMINATE ? KVS_COMMITTED_UNKNOWN : KVS_COMMITTED_NO;
  response.message = "failure injected by kvstore-plugin-check";
  return response;
}

void expect_put_fails(Server& server, kvs_status status, bool at_once) {
  const std::string key = server.word();
  server.plan({.write = true, .response = failing(status, at_once)});
  const Step step(std::string(at_once ? "txn() returned " : "txn() completed with ") +
                  status_name(status));
  const Client put = server.client(kPut, key, server.word());
  KIT_REQUIRE(!put.succeeded() || server.engine.has(key),
              "the client was told of success, but nothing was written: " + put.describe());
  KIT_REQUIRE(server.plan_is_used(), "the put did not reach the engine: " + put.describe());
}

// `inject` makes the engine fail once.
void expect_get_fails(Server& server, const std::function<void()>& inject) {
  const std::string key = server.word(), value = server.word();
  server.engine.put(key, value);
  inject();
  const Client get = server.client(kGet, key);
  KIT_REQUIRE(!get.succeeded() || get.printed(value),
              "the client was told of success, but did not get the value: " + get.describe());
}

void expect_read_open_fails(Server& server, kvs_status status, bool at_once) {
  const Step step(std::string(at_once ? "a read returned " : "a read completed with ") +
                  status_name(status));
  expect_get_fails(server,
                   [&] { server.plan({.write = false, .response = failing(status, at_once)}); });
  KIT_REQUIRE(server.plan_is_used(), "the get did not reach the engine");
}

void put_failures(Context& c) {
  Server server(c, {.needs = kPut});
  for (const kvs_status status : kFailures) {
    for (const bool at_once : {true, false}) expect_put_fails(server, status, at_once);
  }
  server.expect_put(server.word());
}

void get_failures(Context& c) {
  Server server(c, {.needs = kGet});
  for (const kvs_status status : kFailures) {
    for (const bool at_once : {true, false}) expect_read_open_fails(server, status, at_once);
  }
  server.expect_get(server.word());
}

void reader_failures(Context& c) {
  Server server(c, {.needs = kGet});
  server.expect_get(server.word());
  for (const kvs_status status : {KVS_E_CANCELLED, KVS_E_IO, KVS_E_CORRUPT}) {
    const Step step("the reader's get() or scan() returned " + status_name(status));
    expect_get_fails(server, [&] { server.engine.refuse_read(status); });
  }
}

void unknown_status(Context& c) {
  // The proxy accepts only known statuses from the host.
  Server server(c, {.needs = kPut | kGet, .checked = false});
  for (const bool at_once : {true, false}) {
    expect_put_fails(server, kUnknownStatus, at_once);
    expect_read_open_fails(server, kUnknownStatus, at_once);
  }
  server.expect_put(server.word());
}

void indeterminate_is_not_success(Context& c) {
  Server server(c, {.needs = kPut});
  for (const bool at_once : {true, false}) expect_put_fails(server, KVS_E_INDETERMINATE, at_once);
}

void indeterminate_is_not_resubmitted(Context& c) {
  Server server(c, {.needs = kPut});
  server.engine.remember_requests();
  Scripted response = failing(KVS_E_INDETERMINATE, false);
  response.lost = true;
  server.plan({.write = true, .response = response});
  const Client put = server.client(kPut, server.word(), server.word());
  put.succeeded();
  sleep_ms(100);
  const std::vector<DataCall> writes = server.writes();
  KIT_REQUIRE(!writes.empty(), "the put did not reach the engine: " + put.describe());
  for (size_t i = 1; i < writes.size(); ++i) {
    KIT_REQUIRE(!writes[0].request_id.empty() && writes[i].request_id == writes[0].request_id,
                "after INDETERMINATE, the write was submitted again without the same request id, "
                "so it can take effect twice; neither the plugin nor --put-command may do that");
  }
}

// Waits until the engine holds the call that the plan describes.
void await_held(const Server& server, const Client& client) {
  eventually([&] { return server.plan_is_used() || client.has_ended(); });
  KIT_REQUIRE(eventually([&] { return server.plan_is_used(); }, std::chrono::seconds(1)),
              "the request did not reach the engine: " + client.describe());
}

void response_follows_completion(Context& c) {
  Server server(c, {.needs = kPut});
  server.plan({.write = true, .hold = true});
  const Client put = server.client(kPut, server.word(), server.word());
  await_held(server, put);
  const bool early = eventually([&] { return put.has_ended(); }, std::chrono::milliseconds(500));
  KIT_REQUIRE(!early || !put.succeeded(),
              "the client was told of success before the transaction had completed");
  server.engine.release();
  put.expect_success();
}

void late_completion(Context& c) {
  Server server(c, {.needs = kPut | kGet});
  for (const Command command : {kPut, kGet}) {
    server.plan({.write = command == kPut, .hold = true});
    await_held(server, server.client(command, server.word(), server.word()));
    sleep_ms(100);  // the client has been killed; let the plugin notice
    server.engine.release();
    const Step step("after a call completed whose client had disconnected");
    server.expect_put(server.word());
    server.expect_get(server.word());
  }
}

void stop_with_pending(Context& c) {
  Server server(c, {.needs = kPut | kGet});
  server.engine.hold();
  std::list<Client> puts, gets;
  for (int i = 0; i < 12; ++i) {
    puts.emplace_back(c, kPut, server.address(), server.word(), server.word());
    gets.emplace_back(c, kGet, server.address(), server.word());
  }
  await("a request to reach the engine", [&] { return !server.calls().empty(); });
  // A plugin may combine requests or limit their number.
  eventually([&] { return server.calls().size() >= puts.size() + gets.size(); },
             std::chrono::seconds(2));
  {
    const Watchdog watchdog("stop() to return after all pending calls had completed");
    server.stop();
  }
  for (const Client& put : puts) {
    KIT_REQUIRE(!put.succeeded(), "the engine failed all pending calls, but " + put.describe());
  }
}

}  // namespace

void add_failure_cases(Suite& suite) {
  suite.add({
      {"failed-put-is-not-success",
       "A transaction that fails, at once or in its completion, is not reported as a success.",
       kMust, kApi, put_failures},
      {"failed-get-is-not-success",
       "A read that fails, at once or in its completion, is not reported as a missing key.", kMust,
       kApi, get_failures},
      {"failed-reader-is-not-success", "An error of a reader is not reported as a missing key.",
       kMust, kApi, reader_failures},
      {"unknown-status-is-not-success", "A status that the plugin does not know is a failure.",
       kMust, kApi, unknown_status},
      {"indeterminate-is-not-success", "An INDETERMINATE write is not reported as a success.",
       kMust, kApi, indeterminate_is_not_success},
      {"indeterminate-is-not-resubmitted",
       "An INDETERMINATE write is submitted again only with the same request id.", kMust, kApi,
       indeterminate_is_not_resubmitted},
      {"response-follows-completion", "A put is acknowledged only after its completion.", kMust,
       kApi, response_follows_completion},
      {"completion-after-disconnect", "A completion after the client has left does no harm.", kMust,
       kApi, late_completion},
      {"stop-with-pending-requests",
       "stop() returns after 24 pending calls have failed, and no put is reported as a success.",
       kMust, kApi, stop_with_pending},
  });
}

}  // namespace kvstore::check::api
