// The Exchange for a request on an event loop. It passes the response to the connection, and runs
// tasks and body callbacks one at a time on the work pool.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "exchange.hpp"
#include "net/event_loop.hpp"
#include "net/work_pool.hpp"

namespace kvstore::http {

// The connection sees the response only when no task is running, so a task may safely use the data
// that its request refers to.
class CallExchange final : public Exchange,
                           public net::Work,
                           public std::enable_shared_from_this<CallExchange> {
 public:
  // Wakes `connection` whenever next() changes. Tasks do not run until resume() is called.
  CallExchange(std::shared_ptr<net::Channel> connection, net::WorkPool* pool)
      : connection_(std::move(connection)), pool_(pool) {}

  // Returns the pointer to pass to the handler. If its last copy is destroyed without a response,
  // the client receives 500.
  ExchangePtr handle();

  void respond(Response response) override;
  using Exchange::respond;
  void post(UniqueFunction<void()> task) override;
  void read_body(UniqueFunction<void(const BodyPiece&)> done) override;

  // ---- Called by the connection, on its event loop

  // Allows tasks to run. Call it after the handler returns.
  void resume();

  enum class Next : uint8_t {
    kNothing,
    kResponse,  // take_response()
    kBody,      // deliver_body()
  };
  Next next() const;
  Response take_response();
  // Delivers a piece of the body. `error` is set on the last piece of an incomplete body.
  void deliver_body(std::string bytes, bool end, std::optional<ApiError> error);
  // Detaches the connection. Pending and future tasks are destroyed without being run.
  void cancel();

 private:
  void run() noexcept override;
  void abandon() noexcept;
  template <typename Fn>
  void change(Fn&& fn);
  void set_response(Response response);

  mutable std::mutex mutex_;  // guards what follows
  std::shared_ptr<net::Channel> connection_;
  net::WorkPool* const pool_;
  std::vector<UniqueFunction<void()>> tasks_;
  UniqueFunction<void(const BodyPiece&)> body_wanted_;
  std::optional<Response> response_;
  bool responded_ = false;
  bool busy_ = true;  // the handler or a task is running, or is queued in the pool
};

}  // namespace kvstore::http
