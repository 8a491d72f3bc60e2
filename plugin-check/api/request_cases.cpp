// Goal: a client's puts and gets become the right engine calls, and the plugin follows the rules
// for completions and handles.
// Method: the user's client commands, with the real state machine behind a fake engine.
#include <list>

#include "api/cases.hpp"
#include "api/server.hpp"

namespace kvstore::check::api {
namespace {

void put_once(Context& c) {
  Server server(c, {.needs = kPut});
  const std::string key = server.word();
  server.expect_put(key);
  server.expect_put(key);
  server.stop();
  expect_equal("the number of writes for two puts", server.writes().size(), 2);
}

// Both kinds of reader have their own path through a plugin.
void expect_gets(Context& c, bool ready) {
  Server server(c, {.needs = kGet});
  server.engine.set_readers_ready(ready);
  const std::string key = server.word();
  server.expect_get(key);
  const Step step("after the key was changed through another node");
  server.expect_get(key);
}

void deferred_reader(Context& c) {
  expect_gets(c, false);
}

void ready_reader(Context& c) {
  expect_gets(c, true);
}

void get_is_linearizable(Context& c) {
  Server server(c, {.needs = kGet});
  server.expect_get(server.word());
  // A stale read that follows a linearizable one is at least as recent.
  const std::vector<DataCall> calls = server.calls();
  KIT_REQUIRE(!calls.empty() && calls.front().consistency != KVS_READ_STALE,
              "a get began with KVS_READ_STALE, which can miss an acknowledged write");
}

// Other front ends can store such a value.  A protocol without large values may refuse it.
void large_value(Context& c) {
  Server server(c, {.needs = kGet});
  const std::string key = server.word(), value = server.word((1 << 20) + 1000);
  server.engine.put(key, value);
  const Client get = server.client(kGet, key);
  KIT_REQUIRE(!get.succeeded() || get.printed(value),
              "a get of a value above 1 MiB succeeded without that value. kvs_item.value is empty "
              "then: use value_read(), or report an error");
}

void borrowed_data(Context& c) {
  Server server(c, {.needs = kGet});
  std::list<Client> gets;
  std::vector<std::string> values;
  for (size_t bytes = 16; bytes <= 1 << 18; bytes *= 4) {
    const std::string key = server.word();
    server.engine.put(key, values.emplace_back(server.word(bytes)));
    gets.emplace_back(c, kGet, server.address(), key);
  }
  size_t i = 0;
  for (const Client& get : gets) {
    const std::string& value = values[i++];
    get.expect_success();
    KIT_REQUIRE(get.printed(value),
                "the client did not get " + show(value) +
                    "; an item is valid only until the sink returns: " + get.describe());
  }
}

void completions_do_not_block(Context& c) {
  Server server(c, {.needs = kGet});
  server.expect_get(server.word());
  const char* function = server.engine.blocking_call();
  KIT_REQUIRE(function == nullptr,
              std::string(function) +
                  "() may block on the disk, but was called inside a completion; pass the reader "
                  "to one of the plugin's threads");
}

void readers_are_closed(Context& c) {
  Server server(c, {.needs = kGet});
  for (const bool ready : {false, true}) {
    server.engine.set_readers_ready(ready);
    server.expect_get(server.word());
    server.client(kGet, server.word()).succeeded();  // a missing key may count as a failure
    server.engine.refuse_read(KVS_E_CANCELLED);
    server.client(kGet, server.word()).succeeded();
    server.engine.refuse_read(KVS_OK);
  }
  server.stop();  // the proxy reports open handles
}

void readers_are_short_lived(Context& c) {
  Server server(c, {.needs = kGet});
  server.expect_get(server.word());
  await("read_close() after the response", [&] { return server.engine.open_readers() == 0; });
}

// Runs each command once, and returns the engine calls.
std::vector<DataCall> calls_of_put_and_get(Context& c) {
  Server server(c, {.needs = kPut | kGet});
  server.expect_put(server.word());
  server.expect_get(server.word());
  return server.calls();
}

// The proxy reports a kvs_call that is NULL or incomplete.
void calls_have_context(Context& c) {
  for (const DataCall& call : calls_of_put_and_get(c)) {
    expect_equal("kvs_call.principal without TLS", call.principal, "");
  }
}

void calls_name_client(Context& c) {
  for (const DataCall& call : calls_of_put_and_get(c)) {
    KIT_REQUIRE(
        call.remote_address.find("127.0.0.1") != std::string::npos,
        "kvs_call.remote_address is " + show(call.remote_address) + " for a client at 127.0.0.1");
  }
}

void more_is_ended(Context& c) {
  Server server(c, {.needs = kPut | kGet});
  for (const Command command : {kPut, kGet}) {
    const Client client = server.client(command, server.word(), server.word());
    eventually([&] { return client.has_ended(); });
    KIT_REQUIRE(client.has_ended() ? eventually([&] { return server.engine.deferred() == 0; })
                                   : server.engine.deferred() == 0,
                "a call with KVS_CALL_MORE was not followed by calls_end()");
    client.succeeded();
  }
}

void own_engine(Context& c) {
  Server first(c, {.needs = kPut | kGet}), second(c);
  const std::string key = first.word();
  first.expect_put(key);
  KIT_REQUIRE(second.calls().empty(), "a request to one instance reached the engine of another");
  const size_t calls = first.calls().size();
  second.expect_get(key);
  KIT_REQUIRE(first.calls().size() == calls,
              "a request to one instance reached the engine of another");
  first.stop();
  const Step step("after another instance was stopped");
  second.expect_put(key);
}

}  // namespace

void add_request_cases(Suite& suite) {
  suite.add({
      {"put-reaches-engine-once", "A put becomes one transaction with its key and value.", kMust,
       kApi, put_once},
      {"get-with-deferred-reader", "A get returns the latest value if the reader comes later.",
       kMust, kApi, deferred_reader},
      {"get-with-ready-reader", "A get returns the latest value if read_open() sets *now.", kMust,
       kApi, ready_reader},
      {"get-is-linearizable", "A get without options is a linearizable read.", kShould, kApi,
       get_is_linearizable},
      {"get-of-a-large-value", "A get of a value above 1 MiB returns all of it, or fails.", kMust,
       kApi, large_value},
      {"borrowed-data-is-copied",
       "Concurrent gets return their values, although the engine overwrites what it has lent.",
       kMust, kApi, borrowed_data},
      {"completions-do-not-block", "A completion does not call the blocking functions of a reader.",
       kMust, kApi, completions_do_not_block},
      {"readers-are-closed", "Readers are closed before stop() returns, even after a failed read.",
       kMust, kApi, readers_are_closed},
      {"readers-are-short-lived", "A reader is closed when its request is complete.", kShould, kApi,
       readers_are_short_lived},
      {"calls-have-a-context",
       "A client's request has a complete kvs_call, with no principal unless it uses TLS.", kMust,
       kApi, calls_have_context},
      {"calls-name-the-client", "kvs_call.remote_address is the client's address.", kShould, kApi,
       calls_name_client},
      {"call-more-is-ended", "A call with KVS_CALL_MORE is followed by calls_end().", kMust, kApi,
       more_is_ended},
      {"instances-use-their-own-engine", "Each of two instances calls only its own engine.", kMust,
       kApi, own_engine},
  });
}

}  // namespace kvstore::check::api
