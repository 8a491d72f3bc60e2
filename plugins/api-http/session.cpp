#include "session.hpp"

#include <utility>

#include "service.hpp"

namespace kvstore::http {

void Session::start_request() {
  exchange_ = std::make_shared<Exchange>(service_, this);
  exchange_->start();
}

void Session::end_request() {
  if (exchange_ != nullptr) std::exchange(exchange_, nullptr)->end();
}

void Session::refuse(const net::HttpError& cause) {
  ApiError error(cause.http_status, cause.code, cause.what());
  error.retryable = error.http_status == 408;
  if (error.http_status == 503) error = error_from_status(KVS_E_CLOSED, cause.what());
  if (exchange_ != nullptr) return exchange_->refuse(error);
  Admission none;
  none.started_ns = service_->host.now_ns();
  service_->send(none, error_response(error), this);
  service_->count(none, error.http_status, error.code);
}

// After CLOSED, the client may send the request again, to another node or later.
void Session::stop() {
  HttpSession::stop();
  if (has_responded() || exchange_->is_watch()) return;  // a watch first sends what it has
  const kvs_status status = exchange_->may_write() ? KVS_E_INDETERMINATE : KVS_E_CLOSED;
  exchange_->refuse(error_from_status(status, "the server is shutting down"));
}

net::Session::State Session::state() const {
  return exchange_ != nullptr && exchange_->is_watch() ? State::kWatching : HttpSession::state();
}

}  // namespace kvstore::http
