// Goal: a watch delivers changes in order, returns credit, never blocks the host, and is closed.
// Method: the user's watch command, and a fake engine that delivers events when the case says so.
#include <algorithm>
#include <optional>

#include "api/cases.hpp"
#include "api/server.hpp"

namespace kvstore::check::api {
namespace {

bool covers(const WatchAsked& watch, const std::string& key) {
  switch (watch.kind) {
    case KVS_RANGE_KEY:
      return key == watch.key;
    case KVS_RANGE_UNTIL:
      return watch.key <= key && key < watch.end;
    case KVS_RANGE_PREFIX:
      return key.starts_with(watch.key);
    case KVS_RANGE_FROM:
      return watch.key <= key;
    default:
      return true;
  }
}

// A server with one client that watches one key and has printed a first change.
class Watched {
 public:
  explicit Watched(Context& c) : server(c, {.needs = kWatch}), key_(server.word()) {
    client.emplace(c, kWatch, server.address(), key_);
    eventually([&] { return find_watch() || client->has_ended(); });
    KIT_REQUIRE(find_watch(), "the plugin opened no watch on the key: " + client->describe());
    // A plugin may share one watch among clients, so the client may not be subscribed yet.
    const std::string value = server.word();
    const bool subscribed = eventually([&] {
      offer(value);
      return eventually([&] { return client->printed(value); }, std::chrono::milliseconds(200));
    });
    if (!subscribed) {
      fail_after_wait("the client to print the value " + show(value) +
                      ", without buffering: " + client->describe());
    }
  }

  FakeWatches& watches() { return server.engine.watches; }
  bool is_open() { return watches().is_open(number); }
  bool has_credit() { return is_open() && watches().credit(number) > 0; }

  // Changes the key and delivers the event.  Returns false if the watch is closed or has no credit.
  bool offer(const std::string& value) {
    if (!has_credit()) return false;
    const uint64_t revision = server.engine.put(key_, value);
    const Watchdog watchdog("the watch callback to return; it must not block");
    return watches().deliver(number, {{revision, key_, value, std::nullopt}}, revision);
  }

  void publish(const std::string& value) {
    await("watch_credit() after the watch had used all its credit", [&] { return has_credit(); });
    KIT_REQUIRE(offer(value), "the plugin closed the watch of a connected client");
  }

  void await_printed(const std::string& value) {
    if (eventually([&] { return client->printed(value); })) return;
    fail_after_wait("the client to print the value " + show(value) + ": " + client->describe());
  }

  // Pauses the client and delivers up to 64 MiB.  Returns false if the plugin stops accepting them.
  bool flood() {
    client->pause();
    const std::string value = server.word(256 << 10);
    for (int i = 0; i < 256; ++i) {
      eventually([&] { return has_credit(); }, std::chrono::milliseconds(300));
      if (!offer(value)) return false;
    }
    return true;
  }

  Server server;
  std::optional<Client> client;
  size_t number = 0;  // of the watch

 private:
  bool find_watch() {
    for (number = 0; number < watches().opened(); ++number) {
      if (is_open() && covers(watches().asked(number), key_)) return true;
    }
    return false;
  }

  const std::string key_;
};

void delivers_in_order(Context& c) {
  Watched w(c);
  std::vector<std::string> values;
  for (int i = 0; i < 10; ++i) w.publish(values.emplace_back(w.server.word()));
  w.await_printed(values.back());
  const std::string output = w.client->output();
  size_t previous = 0;
  for (const std::string& value : values) {
    const size_t at = output.find(value);
    KIT_REQUIRE(at != std::string::npos && at >= previous && at == output.rfind(value),
                "the change to " + show(value) + " was lost, repeated or out of order");
    previous = at;
  }
}

void returns_credit(Context& c) {
  Watched w(c);
  const uint64_t batches = 2 * std::min<uint64_t>(w.watches().credit(w.number), 1000) + 4;
  std::string value;
  for (uint64_t i = 0; i < batches; ++i) w.publish(value = w.server.word());
  w.await_printed(value);
}

void callback_does_not_block(Context& c) {
  Watched w(c);
  const Step step("while the client was not reading");
  w.flood();
  w.client.reset();
}

void slow_client(Context& c) {
  Watched w(c);
  KIT_REQUIRE(!w.flood(), "the plugin gave credit for 64 MiB while the client was not reading");
  w.client.reset();
}

void ends_when_compacted(Context& c) {
  Watched w(c);
  w.watches().end(w.number, KVS_E_COMPACTED, w.server.engine.put("other", "x"));
  const Step step("after the watch ended with COMPACTED");
  await("--watch-command to end; the client must learn that it missed changes",
        [&] { return w.client->has_ended(); });
  await("watch_close()", [&] { return !w.is_open(); });
}

void closed_on_disconnect(Context& c) {
  Watched w(c);
  w.client.reset();
  // The plugin may notice the disconnect only when it writes.
  await("watch_close() after the client had disconnected", [&] {
    w.offer("x");
    return !w.is_open();
  });
}

void closed_on_stop(Context& c) {
  Watched w(c);
  const Watchdog watchdog("stop() to return while a client was watching");
  w.server.stop();  // the proxy reports open handles
}

}  // namespace

void add_watch_cases(Suite& suite) {
  suite.add({
      {"watch-delivers-in-order", "The client gets each change once and in order.", kMust, kApi,
       delivers_in_order},
      {"watch-returns-credit", "A watch whose client keeps reading does not run out of credit.",
       kMust, kApi, returns_credit},
      {"watch-callback-does-not-block",
       "The watch callback returns even if the client is not reading.", kMust, kApi,
       callback_does_not_block},
      {"watch-slow-client", "A client that is not reading loses its credit or its connection.",
       kShould, kApi, slow_client},
      {"watch-ends-when-compacted", "COMPACTED ends the client's watch, and the handle is closed.",
       kShould, kApi, ends_when_compacted},
      {"watch-closed-on-disconnect", "A watch is closed when its client disconnects.", kShould,
       kApi, closed_on_disconnect},
      {"watch-closed-on-stop", "Watches are closed before stop() returns.", kMust, kApi,
       closed_on_stop},
  });
}

}  // namespace kvstore::check::api
