// Goal: all work is done, even while some of it blocks every thread, and nothing runs after stop().
// Method: work that waits for work queued after it.
#include "net/work_pool.hpp"

#include <atomic>
#include <functional>

#include <doctest/doctest.h>

namespace kvstore::net::work_pool_test {
namespace {

class Task final : public Work {
 public:
  explicit Task(std::function<void()> fn) : fn_(std::move(fn)) {}
  void run() noexcept override { fn_(); }

 private:
  const std::function<void()> fn_;
};

std::shared_ptr<Work> task(std::function<void()> fn) {
  return std::make_shared<Task>(std::move(fn));
}

}  // namespace

TEST_CASE("work of many threads is done") {
  WorkPool pool("test", 4);
  std::atomic<int> done{0};
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&] {
      for (int n = 0; n < 5000; ++n) {
        pool.submit(task([&] { ++done; }));
        if (n % 50 == 0) std::this_thread::yield();
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  while (done.load() < 20'000) std::this_thread::yield();
}

TEST_CASE("work behind blocked threads is done by new ones") {
  // Repeat, because the threads may block before, while or after the rest is submitted.
  for (int round = 0; round < 50; ++round) {
    constexpr int kBlocked = 3;
    WorkPool pool("test", 2);
    std::atomic<bool> release{false};
    std::atomic<int> blocked{0};
    for (int i = 0; i < kBlocked; ++i) {
      pool.submit(task([&] {
        ++blocked;
        while (!release.load()) std::this_thread::sleep_for(std::chrono::milliseconds(1));
      }));
    }
    pool.submit(task([&] { release.store(true); }));
    while (!release.load()) std::this_thread::yield();
    CHECK(blocked.load() == kBlocked);
  }
}

TEST_CASE("the pool neither starts with nor grows to more threads than its limit") {
  WorkPool pool("test", 4, 2);
  std::atomic<int> running{0}, done{0};
  for (int i = 0; i < 6; ++i) {
    pool.submit(task([&] {
      CHECK(++running <= 2);
      std::this_thread::sleep_for(4 * WorkPool::kStall);
      --running;
      ++done;
    }));
  }
  while (done.load() < 6) std::this_thread::yield();
}

TEST_CASE("stop() waits for running work and drops the rest") {
  auto owned = std::make_shared<int>(0);
  const std::weak_ptr<int> watched = owned;
  WorkPool pool("test", 1);
  std::atomic<bool> running{false}, ended{false};
  pool.submit(task([&] {
    running.store(true);
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
    ended.store(true);
  }));
  pool.submit(task([owned] {}));
  owned.reset();
  while (!running.load()) std::this_thread::yield();
  pool.stop();
  CHECK(ended.load());
  CHECK(watched.expired());
  pool.submit(task([&] { ended.store(false); }));
  CHECK(ended.load());
}

}  // namespace kvstore::net::work_pool_test
