// Goal: an exchange is answered exactly once, runs its tasks one at a time and never on the event
// loop, and tells its connection of everything that happens.
// Method: handlers driven manually with a real loop and pool; responses from the loop, the pool and
// other threads.
#include "server/call_exchange.hpp"

#include <atomic>
#include <thread>
#include <vector>

#include <doctest/doctest.h>

#include "support/quiet_host.hpp"

namespace kvstore::http::call_exchange_test {
namespace {

using Next = CallExchange::Next;

// Counts its turns; belongs to a loop that is never started.
class Connection final : public net::Channel {
 public:
  explicit Connection(net::EventLoop* loop) : Channel(loop) {}
  void on_turn(uint32_t) override {}
  void on_stop() override {}
  void on_abort() override {}

 private:
  int fd() const override { return -1; }
};

struct Fixture {
  net::EventLoop loop{sdk::Host(test::quiet_host()), "test"};
  net::WorkPool pool{"test", 4};
  std::shared_ptr<Connection> connection = std::make_shared<Connection>(&loop);
  std::shared_ptr<CallExchange> exchange = std::make_shared<CallExchange>(connection, &pool);

  Next wait() const {
    while (exchange->next() == Next::kNothing) std::this_thread::yield();
    return exchange->next();
  }
  Response answer() const {
    REQUIRE(wait() == Next::kResponse);
    return exchange->take_response();
  }
};

Response with_body(const char* text) {
  Response response;
  response.body = text;
  return response;
}

}  // namespace

TEST_CASE("the first response counts, and is seen when the handler has returned") {
  Fixture f;
  const ExchangePtr handle = f.exchange->handle();
  handle->respond(with_body("first"));
  handle->respond(with_body("second"));
  CHECK(f.exchange->next() == Next::kNothing);
  f.exchange->resume();
  CHECK(f.answer().body == "first");
}

TEST_CASE("dropped without a response: 500") {
  Fixture f;
  f.exchange->handle();
  f.exchange->resume();
  CHECK(f.answer().status == 500);
}

TEST_CASE("tasks run in order, one at a time, and never after the response") {
  Fixture f;
  std::vector<int> order;
  const auto here = std::this_thread::get_id();
  auto owned = std::make_shared<int>(0);
  const std::weak_ptr<int> watched = owned;
  ExchangePtr handle = f.exchange->handle();
  handle->post([&] { order.push_back(std::this_thread::get_id() == here ? -1 : 1); });
  handle->post([&, handle] {
    order.push_back(2);
    handle->post([&, owned] { order.push_back(3); });
    owned.reset();
    handle->respond(with_body("done"));
    handle->post([&] { order.push_back(4); });
  });
  handle.reset();
  CHECK(order.empty());  // the handler still runs
  f.exchange->resume();
  CHECK(f.answer().body == "done");
  CHECK(order == std::vector<int>{1, 2});
  // Tasks that did not run are destroyed with everything they owned.
  CHECK(watched.expired());
}

TEST_CASE("tasks of many threads never overlap") {
  Fixture f;
  const ExchangePtr handle = f.exchange->handle();
  f.exchange->resume();
  int running = 0, done = 0;  // not atomic, so that ThreadSanitizer detects overlaps
  bool overlap = false;
  {
    std::vector<std::thread> threads;
    for (int i = 0; i < 4; ++i) {
      threads.emplace_back([&, handle] {
        for (int n = 0; n < 500; ++n) {
          handle->post([&, handle] {
            overlap = overlap || ++running != 1;
            --running;
            if (++done == 2000) handle->respond(with_body("all"));
          });
        }
      });
    }
    for (std::thread& thread : threads) thread.join();
  }
  CHECK(f.answer().body == "all");
  CHECK_FALSE(overlap);
}

TEST_CASE("the body comes piece by piece, as it is asked for") {
  Fixture f;
  struct Handler : std::enable_shared_from_this<Handler> {
    explicit Handler(ExchangePtr x) : exchange(std::move(x)) {}
    void ask() {
      exchange->read_body([self = shared_from_this()](const BodyPiece& piece) {
        self->text.append(piece.bytes);
        if (piece.error != nullptr) {
          self->exchange->respond(*piece.error);
        } else if (piece.end) {
          self->exchange->respond(with_body(self->text.c_str()));
        } else {
          self->ask();
        }
      });
    }
    ExchangePtr exchange;
    std::string text;
  };
  std::make_shared<Handler>(f.exchange->handle())->ask();
  f.exchange->resume();
  for (int piece = 1; piece <= 3; ++piece) {
    REQUIRE(f.wait() == Next::kBody);
    f.exchange->deliver_body("piece", piece == 3, std::nullopt);
  }
  CHECK(f.answer().body == "piecepiecepiece");

  Fixture broken;
  std::make_shared<Handler>(broken.exchange->handle())->ask();
  broken.exchange->resume();
  REQUIRE(broken.wait() == Next::kBody);
  broken.exchange->deliver_body({}, false, ApiError(408, "request_timeout", "late"));
  CHECK(broken.answer().status == 408);
}

TEST_CASE("an exchange whose connection is gone keeps nothing") {
  Fixture f;
  auto owned = std::make_shared<int>(0);
  const std::weak_ptr<int> watched = owned;
  const std::weak_ptr<CallExchange> itself = f.exchange;
  {
    const ExchangePtr handle = f.exchange->handle();
    handle->post([owned, handle] {});  // the task owns its exchange
    f.exchange->cancel();
    f.exchange->resume();
    handle->post([owned, handle] {});
    handle->respond(with_body("late"));
  }
  owned.reset();
  CHECK(watched.expired());
  CHECK(itself.use_count() == 1);
  CHECK(f.connection.use_count() == 1);
}

}  // namespace kvstore::http::call_exchange_test
