// Goal: an instance listens, stops and fails as api.h says, whatever its clients send.
// Method: calls of the table, and plain TCP connections.  No client command is needed.
#include <algorithm>
#include <deque>

#include <kvstore/sdk/guard.hpp>

#include "api/cases.hpp"
#include "api/connection.hpp"
#include "api/server.hpp"

namespace kvstore::check::api {
namespace {

void expect_named(const kvs_error& err, const std::string& address) {
  KIT_REQUIRE(message_of(err).find(address) != std::string::npos,
              "the error " + show(message_of(err)) + " does not name " + address);
}

void open_does_not_listen(Context& c) {
  const Server first(c);
  const Step step("with the address of a running instance");
  const Server second(c, {.listen = first.address(), .start = false});
}

void port_zero(Context& c) {
  const Server server(c);
  KIT_REQUIRE(server.address().starts_with("127.0.0.1:") && !server.address().ends_with(":0"),
              "bound_address() reported " + show(server.address()) + " for \"127.0.0.1:0\"");
  const Connection connection(server.address());
}

void address_in_use(Context& c) {
  const Server first(c);
  const Step step("with the address of a running instance");
  Server second(c, {.listen = first.address(), .start = false});
  kvs_error err = sdk::make_error();
  const kvs_status status = second.try_start(&err);
  expect_status("start()", status, KVS_E_IO, message_of(err));
  expect_named(err, first.address());
}

void invalid_address(Context& c) {
  for (const char* address : {"127.0.0.1", "127.0.0.1:x", "127.0.0.1:70000"}) {
    Server server(c, {.listen = address, .open = false});
    kvs_error err = sdk::make_error();
    const kvs_status status = server.try_open({test_host(), c.config, &err, {}});
    expect_status("open() with the address " + show(address), status, KVS_E_INVALID,
                  message_of(err));
    expect_named(err, address);
  }
}

void unknown_flags(Context& c) {
  allow_host_bug();
  for (uint32_t bit = 0; bit < 32; ++bit) {
    Server server(c, {.flags = 1u << bit, .open = false});
    expect_status("open() with bit " + show(bit) + " set in kvs_api_options.flags",
                  server.try_open({test_host(), c.config, nullptr, {}}), KVS_E_UNSUPPORTED);
  }
}

// The proxy reports an early or late call.  The pauses give the plugin's threads time to make one.
void close_without_start(Context& c) {
  const Server server(c, {.start = false});
  sleep_ms(100);
}

void no_call_after_stop(Context& c) {
  Server server(c);
  const Connection connection(server.address());
  server.stop();
  connection.send("x\r\n\r\n");
  sleep_ms(100);
}

void stop_closes_connections(Context& c) {
  Server server(c);
  std::deque<Connection> connections;
  // Idle connections, and the first bytes of requests in several protocols.
  for (const char* start : {"", "", "P", "PUT /k", "*3\r\n$3", "PRI * HTTP/2.0\r\n"}) {
    connections.emplace_back(server.address()).send(start);
  }
  sleep_ms(100);
  {
    const Watchdog watchdog("stop() to return while clients were idle or had sent half a request");
    server.stop();
  }
  for (const Connection& connection : connections) {
    await("a connection to be closed after stop()", [&] { return connection.is_closed(); });
  }
  await("the port to be closed after stop()", [&] { return !is_listening(server.address()); });
}

void restart_on_same_port(Context& c) {
  Server first(c);
  {
    // The side that closes first leaves a socket in the state TIME_WAIT.
    const Connection connection(first.address());
    sleep_ms(50);
    first.stop();
  }
  const Step step("with the address of an instance that has just stopped (set SO_REUSEADDR)");
  const Server second(c, {.listen = first.address()});
}

void separate_listeners(Context& c) {
  Server first(c), second(c);
  KIT_REQUIRE(first.address() != second.address(), "two instances reported " + first.address());
  first.stop();
  const Step step("after another instance was stopped");
  const Connection connection(second.address());
}

void garbage(Context& c) {
  Server server(c);
  std::mt19937_64 random(c.seed);
  std::deque<Connection> connections;
  for (size_t size = 1; size <= 1 << 17; size *= 2) {
    std::string noise(size, '\0');
    for (char& byte : noise) byte = static_cast<char>(random());
    for (const std::string& bytes : {noise, std::string(size, '\0'), noise + "\r\n\r\n"}) {
      const Connection& connection = connections.emplace_back(server.address());
      connection.send(bytes);
      connection.shut_down();
    }
  }
  // A plugin that has closed a connection has finished with its bytes.
  eventually([&] { return std::ranges::all_of(connections, &Connection::is_closed); },
             std::chrono::seconds(2));
  KIT_REQUIRE(server.writes().empty(), "random bytes on a connection led to a write");
  const Step step("after connections that sent random bytes");
  const Connection connection(server.address());
  if (!c.put_command.empty()) server.expect_put(server.word());
}

}  // namespace

void add_lifecycle_cases(Suite& suite) {
  suite.add({
      {"api-open-does-not-listen",
       "open() succeeds with an address in use, because it does not bind.", kMust, kApi,
       open_does_not_listen},
      {"api-port-zero", "With port 0, bound_address() reports the port that accepts connections.",
       kMust, kApi, port_zero},
      {"api-address-in-use", "With an address in use, start() fails with IO and names it.", kMust,
       kApi, address_in_use},
      {"api-invalid-address", "open() refuses a malformed address with INVALID and names it.",
       kMust, kApi, invalid_address},
      {"api-unknown-flags", "open() refuses every unknown flag with UNSUPPORTED.", kMust, kApi,
       unknown_flags},
      {"api-close-without-start",
       "An instance that is never started does not call the engine and can be closed.", kMust, kApi,
       close_without_start},
      {"no-engine-call-after-stop", "The engine is not called after stop() has returned.", kMust,
       kApi, no_call_after_stop},
      {"stop-closes-connections",
       "stop() closes the port, idle connections and those with an incomplete request.", kMust,
       kApi, stop_closes_connections},
      {"api-restart-on-same-port", "A new instance can use the port of one that has just stopped.",
       kShould, kApi, restart_on_same_port},
      {"api-instances-listen-separately", "Stopping one instance leaves another one listening.",
       kMust, kApi, separate_listeners},
      {"garbage-is-not-a-write", "Random bytes cause no write and do not stop the plugin.", kMust,
       kApi, garbage},
  });
}

}  // namespace kvstore::check::api
