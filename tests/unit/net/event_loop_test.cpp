// Goal: a channel is told of every event, wake and due time, however they coincide, and a loop ends
// when its channels have left.  Method: real sockets and threads that wake while the loop falls
// asleep.
#include "net/event_loop.hpp"

#include <condition_variable>
#include <functional>

#include <kvstore/sdk/guard.hpp>

#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/listener.hpp"
#include "net/socket.hpp"
#include "support/quiet_host.hpp"

namespace kvstore::net::event_loop_test {
namespace {

const sdk::Host& host() {
  static const sdk::Host host(test::quiet_host());
  return host;
}

// A channel whose behaviour each case supplies.
class Probe final : public Channel {
 public:
  using Turn = std::function<void(Probe&, uint32_t events)>;
  Probe(EventLoop* loop, int fd, Turn turn) : Channel(loop), socket(fd), turn_(std::move(turn)) {}

  void on_turn(uint32_t events) override { turn_(*this, events); }
  void on_stop() override {
    if (!stays) leave();
  }
  void on_abort() override {
    aborted.store(true);
    leave();
  }
  using Channel::leave;
  using Channel::loop;
  using Channel::set_due;
  using Channel::wait_for;

  Socket socket;
  bool stays = false;
  std::atomic<bool> aborted{false};

 private:
  int fd() const override { return socket.fd(); }
  const Turn turn_;
};

struct Pair {
  Pair() { REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) == 0); }
  ~Pair() { ::close(fds[1]); }
  int fds[2];
};

// Waits for a number that another thread counts up.
class Counter {
 public:
  void add(uint64_t n = 1) {
    std::lock_guard lock(mutex_);
    count_ += n;
    changed_.notify_all();
  }
  bool reaches(uint64_t n) {
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, std::chrono::seconds(20), [&] { return count_ >= n; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  uint64_t count_ = 0;
};

}  // namespace

TEST_CASE("bytes flow both ways, and a peer's close is reported") {
  Pair pair;
  Counter ended;
  EventLoop loop(host(), "test");
  loop.add(std::make_shared<Probe>(&loop, pair.fds[0], [&](Probe& probe, uint32_t) {
    size_t got = 0, sent = 0;
    Socket::Io io = Socket::Io::kOk;
    while ((io = probe.socket.receive(probe.loop().scratch(), &got)) == Socket::Io::kOk) {
      CHECK(probe.socket.send({probe.loop().scratch().data(), got}, &sent) == Socket::Io::kOk);
    }
    if (io != Socket::Io::kEnd) return probe.wait_for(kReadable);
    probe.leave();
    ended.add();
  }));
  loop.start();
  for (int i = 0; i < 100; ++i) {
    char echo[8] = {};
    REQUIRE(::write(pair.fds[1], "hello", 5) == 5);
    REQUIRE(::read(pair.fds[1], echo, sizeof echo) == 5);
    CHECK(std::string_view(echo) == "hello");
  }
  ::shutdown(pair.fds[1], SHUT_WR);
  CHECK(ended.reaches(1));
}

TEST_CASE("no wake is lost while the loop falls asleep") {
  Pair pair;
  std::atomic<uint64_t> asked{0};
  uint64_t seen = 0;
  Counter answered;
  EventLoop loop(host(), "test");
  const auto probe = std::make_shared<Probe>(&loop, pair.fds[0], [&](Probe&, uint32_t) {
    const uint64_t now = asked.load();
    answered.add(now - std::exchange(seen, now));
  });
  loop.add(probe);
  loop.start();
  for (uint64_t i = 1; i <= 20'000; ++i) {
    asked.store(i);
    probe->wake();
    if (i % 3 == 0) REQUIRE(answered.reaches(i));
  }
  CHECK(answered.reaches(20'000));
}

TEST_CASE("a due time moves, earlier and later") {
  Pair pair;
  Counter fired;
  int turns = 0;
  uint64_t began_ns = 0;
  std::atomic<uint64_t> took_ns{0};
  EventLoop loop(host(), "test");
  loop.add(std::make_shared<Probe>(&loop, pair.fds[0], [&](Probe& probe, uint32_t events) {
    const uint64_t now_ns = probe.loop().now_ns();
    if (turns++ == 0) {
      began_ns = now_ns;
      probe.set_due(now_ns + 5'000'000);
      probe.set_due(now_ns + 60'000'000'000);
      probe.set_due(now_ns + 50'000'000);
    } else if (events == 0) {
      took_ns.store(now_ns - began_ns);
      fired.add();
    }
  }));
  loop.start();
  REQUIRE(fired.reaches(1));
  CHECK(took_ns.load() >= 50'000'000);
  CHECK(took_ns.load() < 30'000'000'000);
}

TEST_CASE("a loop waits for its channels until the timeout, then aborts them") {
  Pair leaves, stays;
  EventLoop loop(host(), "test");
  const auto make = [&](int fd) {
    return std::make_shared<Probe>(&loop, fd, [](Probe&, uint32_t) {});
  };
  const auto polite = make(leaves.fds[0]), stubborn = make(stays.fds[0]);
  stubborn->stays = true;
  loop.add(polite);
  loop.add(stubborn);
  loop.start();
  loop.begin_stop(std::chrono::milliseconds(20));
  loop.join();
  CHECK_FALSE(polite->aborted.load());
  CHECK(stubborn->aborted.load());
  polite->wake();  // late, and harmless
  CHECK(polite.use_count() == 1);
}

TEST_CASE("a listener accepts, and says why it cannot listen") {
  Counter accepted;
  EventLoop loop(host(), "test");
  const auto listen = [&](uint16_t port) {
    return std::make_shared<Listener>(
        &loop, host(), ListenAddress{{"127.0.0.1", port}},
        [&](const Socket&, const Poco::Net::SocketAddress& client) {
          CHECK(client.host().toString() == "127.0.0.1");
          accepted.add();
        },
        [] {});
  };
  const auto listener = listen(0);
  loop.add(listener);
  loop.start();
  const Poco::Net::SocketAddress address(listener->bound_address());
  for (int i = 0; i < 100; ++i) {
    const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    REQUIRE(::connect(fd, address.addr(), address.length()) == 0);
    ::close(fd);
  }
  CHECK(accepted.reaches(100));
  CHECK_THROWS_WITH_AS(listen(address.port()), doctest::Contains("in use"), sdk::Error);
}

}  // namespace kvstore::net::event_loop_test
