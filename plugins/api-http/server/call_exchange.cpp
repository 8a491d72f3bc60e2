#include "server/call_exchange.hpp"

#include <utility>

namespace kvstore::http {

ExchangePtr CallExchange::handle() {
  return ExchangePtr(this, [self = shared_from_this()](Exchange*) { self->abandon(); });
}

// Does nothing if there is already a response. Otherwise runs `fn` under the lock, and then
// schedules the tasks or wakes the connection. A running handler or task does that last step when
// it finishes.
template <typename Fn>
void CallExchange::change(Fn&& fn) {
  std::shared_ptr<net::Channel> connection;
  {
    std::lock_guard lock(mutex_);
    if (responded_) return;
    fn();
    if (busy_) return;
    busy_ = !responded_ && !tasks_.empty();
    // Submit under the lock: after cancel(), the server may stop and destroy the pool.
    if (busy_) return pool_->submit(shared_from_this());
    connection = connection_;
  }
  if (connection != nullptr) connection->wake();
}

void CallExchange::set_response(Response response) {
  responded_ = true;
  response_ = std::move(response);
}

void CallExchange::abandon() noexcept {
  change([&] {
    Response empty;
    empty.status = 500;
    set_response(std::move(empty));
    try {
      response_ =
          failure(error_from_status(KVS_E_INTERNAL, "the request was dropped without a response"));
    } catch (...) {
      // Out of memory. Send the status without a body.
    }
  });
}

void CallExchange::respond(Response response) {
  change([&] { set_response(std::move(response)); });
}

void CallExchange::post(UniqueFunction<void()> task) {
  change([&] { tasks_.push_back(std::move(task)); });
}

void CallExchange::read_body(UniqueFunction<void(const BodyPiece&)> done) {
  change([&] { body_wanted_ = std::move(done); });
}

void CallExchange::resume() {
  {
    std::lock_guard lock(mutex_);
    busy_ = !responded_ && !tasks_.empty();
    if (!busy_) return;
  }
  pool_->submit(shared_from_this());
}

void CallExchange::run() noexcept {
  std::shared_ptr<net::Channel> connection;
  std::vector<UniqueFunction<void()>> tasks;
  std::unique_lock lock(mutex_);
  while (!responded_ && !tasks_.empty()) {
    tasks.swap(tasks_);
    for (UniqueFunction<void()>& task : tasks) {
      const bool wanted = !responded_;
      lock.unlock();
      if (wanted) task();
      task = {};
      lock.lock();
    }
    tasks.clear();
  }
  busy_ = false;
  if (responded_ || body_wanted_) connection = connection_;
  lock.unlock();
  if (connection != nullptr) connection->wake();
}

CallExchange::Next CallExchange::next() const {
  std::lock_guard lock(mutex_);
  if (busy_) return Next::kNothing;
  if (responded_) return Next::kResponse;
  return body_wanted_ ? Next::kBody : Next::kNothing;
}

Response CallExchange::take_response() {
  Response response = std::move(*response_);
  cancel();
  return response;
}

void CallExchange::deliver_body(std::string bytes, bool end, std::optional<ApiError> error) {
  change([&] {
    tasks_.push_back([done = std::exchange(body_wanted_, {}), bytes = std::move(bytes), end,
                      error = std::move(error)]() mutable {
      BodyPiece piece;
      piece.bytes = bytes;
      piece.end = end;
      if (error) piece.error = &*error;
      done(piece);
    });
  });
}

// The members cleared here may own this exchange's handle, so destroy them outside the lock.
void CallExchange::cancel() {
  std::unique_lock lock(mutex_);
  responded_ = true;
  const auto connection = std::exchange(connection_, nullptr);
  const auto tasks = std::exchange(tasks_, {});
  const auto body_wanted = std::exchange(body_wanted_, {});
  const auto response = std::exchange(response_, std::nullopt);
  lock.unlock();
}

}  // namespace kvstore::http
