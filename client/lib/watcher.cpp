#include "watcher.hpp"

#include <algorithm>

#include "percent.hpp"
#include "response.hpp"

namespace kvstore::client {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kReconnectDelayFirst{50};
constexpr milliseconds kReconnectDelayLast{1000};

}  // namespace

Watcher::Watcher(Transport transport, std::vector<Endpoint> servers, const SharedState& shared,
                 milliseconds timeout, const CallLimits& limits, const WatchOptions& options,
                 const ChangeSink& sink)
    : connections_(transport, std::move(servers), shared),
      limits_(limits),
      options_(options),
      timeout_(timeout),
      lines_(options.from_revision, &sink, options.on_progress),
      reconnect_deadline_(Clock::now() + timeout) {}

Result<WatchEnd> Watcher::run() {
  milliseconds backoff = kReconnectDelayFirst;
  for (size_t turn = 0; !result_; ++turn) {
    Connection& connection = connections_[turn % connections_.size()];
    if (turn % connections_.size() == 0 && turn != 0) {
      // Pause after data too, because a proxy may cut each stream as soon as it begins.
      const auto left =
          std::chrono::duration_cast<milliseconds>(reconnect_deadline_ - Clock::now());
      if (!received_data_ && left <= backoff) {
        return Error{ErrorKind::kUnreachable, "unreachable",
                     "no server can serve the watch" + notes_};
      }
      sleep_unless_cancelled(limits_, backoff);
      backoff = std::min(backoff * 2, kReconnectDelayLast);
      notes_.clear();
    }
    if (limits_.cancel && limits_.cancel->is_cancelled()) {
      return Error{ErrorKind::kCancelled, "cancelled", "cancelled by the caller"};
    }
    const Exchange exchange = connect(connection);
    if (received_data_) backoff = kReconnectDelayFirst;
    if (!handle_exchange(exchange, connection.endpoint())) break;
    if (received_data_ && !options_.reconnects)
      return Error{ErrorKind::kUnreachable, "disconnected", "the watch has ended" + notes_};
  }
  return *result_;
}

std::string Watcher::target() const {
  std::string out = "/api/v1/watch?";
  out += options_.key.empty() ? "prefix=" + percent_encode(options_.prefix)
                              : "key=" + percent_encode(options_.key);
  if (lines_.next() != 0) out += "&from_revision=" + std::to_string(lines_.next());
  if (options_.with_prev) out += "&prev=true";
  if (options_.with_origin) out += "&origin=true";
  return out;
}

Exchange Watcher::connect(Connection& connection) {
  lines_.reconnect();
  received_data_ = false;
  server_ = connection.endpoint().url();
  ++opened_;
  HttpRequest request;
  request.method = "GET";
  request.target = target();
  request.headers.emplace_back("Accept", "application/x-ndjson");
  request.idle_timeout = options_.idle_timeout;
  request.sink = [this](uint64_t, std::string_view text) { return handle_text(text); };
  request.cancel = limits_.cancel ? &limits_.cancel->state() : nullptr;
  if (auto error = connection.connect(Clock::now() + timeout_, request.cancel)) {
    return {ExchangeEnd::kNotConnected, {}, std::move(*error)};
  }
  return connection.exchange(request,
                             Clock::now() + std::max<Clock::duration>(timeout_, milliseconds(100)));
}

void Watcher::alive() {
  received_data_ = true;
  notes_.clear();
  reconnect_deadline_ = Clock::now() + options_.reconnect_timeout;
}

bool Watcher::stop(Error error) {
  result_ = std::move(error);
  return false;
}

bool Watcher::handle_text(std::string_view text) {
  alive();
  if (lines_.feed(text)) return true;
  if (!lines_.error()) {
    result_ = WatchEnd{lines_.next() - 1, opened_};
    return false;
  }
  Error error = *lines_.error();
  if (error.kind == ErrorKind::kMalformedResponse) error.message = server_ + ": " + error.message;
  return stop(std::move(error));
}

// Returns true if the watch should reconnect.
bool Watcher::handle_exchange(const Exchange& exchange, const Endpoint& server) {
  if (result_) return false;
  if (!lines_.end_reason().empty()) notes_ += "; " + server.url() + ": " + lines_.end_reason();
  if (exchange.end != ExchangeEnd::kResponded) {
    notes_ += "; " + server.url() + ": " + exchange.message;
    return true;
  }
  if (exchange.response.status == 200) return true;
  ErrorResponse refusal = read_error_response(exchange.response, false);
  notes_ += "; " + server.url() + ": " + refusal.error.message;
  const bool from_tls = server.tls;  // the next line may destroy `server`
  for (const Endpoint& host : refusal.redirects) connections_.find_or_add(host, from_tls);
  if (refusal.retryable) return true;
  return stop(std::move(refusal.error));
}

}  // namespace kvstore::client
