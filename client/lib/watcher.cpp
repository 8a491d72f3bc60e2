#include "watcher.hpp"

#include <algorithm>

#include "outage.hpp"
#include "percent.hpp"
#include "response.hpp"

namespace kvstore::client {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kReconnectDelayFirst{50};
constexpr milliseconds kReconnectDelayLast{1000};
constexpr milliseconds kHeartbeatMin{100}, kHeartbeatMax{5000};

}  // namespace

Watcher::Watcher(const std::vector<Endpoint>& servers, const SharedState& shared,
                 const ClientOptions& client, const CallLimits& limits, const WatchOptions& options,
                 const ChangeSink& sink)
    : shared_(shared),
      checker_(servers, shared, client),
      connections_(transport_of(client), servers, shared),
      limits_{{}, limits.cancel},
      options_(options),
      timeout_(client.timeout),
      asks_for_heartbeats_(client.transport == nullptr),
      heartbeat_(
          std::clamp(std::min(timeout_, options.idle_timeout) / 3, kHeartbeatMin, kHeartbeatMax)),
      lines_(options.from_revision, &sink, options.on_progress),
      reconnect_deadline_(Clock::now() + timeout_) {
  checker_.set_limits(limits_);
  if (options.reconnects && shared.cluster->has_succeeded())
    reconnect_deadline_ = deadline_after(options.reconnect_timeout);
}

Result<WatchEnd> Watcher::run(std::shared_ptr<Connection> first) {
  if (first) connections_.restore(0, std::move(first));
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
    connection.avoid_address();
    connection.close();
    if (received_data_) backoff = kReconnectDelayFirst;
    if (!handle_exchange(exchange, connection.endpoint())) break;
    set_connected(false);
    if (received_data_ && !options_.reconnects)
      return Error{ErrorKind::kUnreachable, "disconnected", "the watch has ended" + notes_};
  }
  return *result_;
}

std::string Watcher::target() const {
  std::string out = "/api/v1/watch?";
  out += options_.key.empty() ? "prefix=" + percent_encode(options_.prefix)
                              : "key=" + percent_encode(options_.key);
  if (asks_for_heartbeats_) out += "&heartbeat=" + std::to_string(heartbeat_.count()) + "ms";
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
  request.idle_timeout = std::min(options_.idle_timeout, 3 * heartbeat_);
  request.sink = [this](uint64_t, std::string_view text) { return handle_text(text); };
  request.cancel = limits_.cancel ? &limits_.cancel->state() : nullptr;
  for (request.prefers_primary = true;; request.prefers_primary = false) {
    if (auto error = connection.connect(Clock::now() + timeout_, request.cancel)) {
      return {ExchangeEnd::kNotConnected, {}, std::move(*error)};
    }
    moves_ = shared_.cluster->moves();
    Exchange exchange = connection.exchange(
        request, Clock::now() + std::max<Clock::duration>(timeout_, milliseconds(100)));
    if (exchange.end == ExchangeEnd::kStandby) {
      checker_.find_primary(Clock::now() + timeout_);
    } else if (exchange.end != ExchangeEnd::kMoved) {
      return exchange;
    }
  }
}

void Watcher::alive() {
  received_data_ = true;
  shared_.cluster->note_success();
  refused_since_.reset();
  notes_.clear();
  reconnect_deadline_ = deadline_after(options_.reconnect_timeout);
}

bool Watcher::stop(Error error) {
  result_ = std::move(error);
  return false;
}

void Watcher::set_connected(bool is_connected) {
  is_connected_ = is_connected;
  if (options_.on_connection) options_.on_connection(is_connected);
}

// A node that is cut off from its cluster still sends heartbeats.  `before` is lines_.next() before
// the latest text.
bool Watcher::keeps_up(uint64_t before) {
  const bool has_advanced = lines_.next() > before || !lines_.is_idle();
  const auto period = std::min(timeout_, 3 * kHeartbeatMax) / 2;
  if (has_advanced || !received_data_) checked_at_ = Clock::now();
  if (!received_data_) is_behind_ = false;
  const bool must_compare =
      Clock::now() > checked_at_ + period ||
      ((!received_data_ || lines_.is_idle()) && !is_connected_ && options_.on_connection);
  if (options_.reconnects && must_compare && !is_behind_) {
    const auto revision = checker_.read_revision();
    checked_at_ = Clock::now();
    if (!revision) {
      set_connected(false);
      // A fenced cluster will deliver no further change.
      return revision.error().code != "standby" || stop(revision.error());
    }
    awaited_ = *revision;
    is_behind_ = true;
  }
  if ((has_advanced || is_behind_) && lines_.next() > awaited_) {
    is_behind_ = false;
    set_connected(true);
  }
  // This text may be older than the comparison, so only a later heartbeat can prove a lag.
  return !is_behind_ || Clock::now() < checked_at_ + period / 2;
}

bool Watcher::handle_text(std::string_view text) {
  const uint64_t before = lines_.next();
  if (lines_.feed(text)) {
    if (!lines_.end_reason().empty() && lines_.next() == before && options_.reconnects) return true;
    const bool continues = keeps_up(before);
    alive();
    return continues && (!options_.reconnects || moves_ == shared_.cluster->moves());
  }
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
  const bool is_last_hope = !shared_.cluster->has_succeeded() && opened_ >= connections_.size();
  // Gives a wrong route or an old token file the timeout to change.
  const auto may_change = [&] {
    refused_since_ = refused_since_.value_or(Clock::now());
    return shared_.cluster->has_succeeded() && Clock::now() < *refused_since_ + timeout_;
  };
  if (exchange.end == ExchangeEnd::kForeign && is_last_hope)
    return stop({ErrorKind::kMalformedResponse, "malformed_response",
                 server.url() + ": " + exchange.message});
  if (exchange.end == ExchangeEnd::kOtherCluster && !may_change()) {
    const auto revision = checker_.read_revision();
    if (!revision && revision.error().code == "wrong_cluster") return stop(revision.error());
  }
  const bool from_tls = server.tls;  // adding a host may destroy `server`
  if (exchange.end != ExchangeEnd::kResponded) {
    notes_ += "; " + server.url() + ": " + exchange.message;
    for (const Endpoint& host : hosts_elsewhere(exchange).value_or(std::vector<Endpoint>()))
      connections_.find_or_add(host, from_tls);
    return true;
  }
  if (exchange.response.status == 200) return true;
  ErrorResponse refusal = read_error_response(exchange.response, false);
  notes_ += "; " + server.url() + ": " + refusal.error.message;
  for (const Endpoint& host : refusal.redirects) connections_.find_or_add(host, from_tls);
  if (refusal.retryable || (refusal.is_foreign && !is_last_hope)) return true;
  if (refusal.is_absent) {  // a read asks the other servers too
    const auto revision = checker_.read_revision();
    return revision || revision.error().code != refusal.error.code || stop(revision.error());
  }
  if (awaits_credential(shared_, refusal.error) && may_change()) return true;
  return stop(std::move(refusal.error));
}

}  // namespace kvstore::client
