// Goal: neither thousands of woken calls nor the other channels of their loop starve each other.
// Method: counts the turns of a channel that is always ready while a crowd of calls is woken.
#include "api/scheduler.hpp"

#include <latch>

#include <doctest/doctest.h>

#include "api/call.hpp"
#include "support/quiet_host.hpp"

namespace kvstore::api::scheduler_test {
namespace {

class BusyChannel final : public net::Channel {
 public:
  explicit BusyChannel(net::EventLoop* loop) : Channel(loop) {}
  void on_turn(uint32_t) override {
    ++turns;
    wake();
  }
  void on_stop() override { leave(); }
  void on_abort() override {}

  size_t turns = 0;

 private:
  int fd() const override { return kNoFd; }
};

class Sleeper final : public Call {
 public:
  Sleeper(Scheduler* scheduler, std::function<void()> on_woken)
      : Call(scheduler), on_woken_(std::move(on_woken)) {}
  void check_active() const override {}

 private:
  Task<> serve() override {
    co_await sleep();
    on_woken_();
  }
  const std::function<void()> on_woken_;
};

}  // namespace

TEST_CASE("ten thousand woken calls run within a few turns of other channels") {
  constexpr int kCalls = 10'000;
  net::EventLoop loop(sdk::Host(test::quiet_host()), "test");
  const auto busy = std::make_shared<BusyChannel>(&loop);
  const auto scheduler = std::make_shared<Scheduler>(&loop, nullptr, 0);
  loop.add(busy);
  loop.add(scheduler);
  size_t turns = 0;
  std::latch pending(kCalls);
  for (int i = 0; i < kCalls; ++i) {
    const auto call = std::make_shared<Sleeper>(scheduler.get(), [&] {
      turns = busy->turns;
      pending.count_down();
    });
    call->start();
    call->wake();
  }
  loop.start();
  pending.wait();
  loop.begin_stop({});
  loop.join();
  CHECK(turns >= 8);
  CHECK(turns <= 20);
}

}  // namespace kvstore::api::scheduler_test
