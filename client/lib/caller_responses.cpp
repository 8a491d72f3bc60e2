// Handles the result of an attempt: finishes the call, or prepares a retry.
#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/ascii.hpp>

#include "caller_progress.hpp"

namespace kvstore::client {
namespace {

constexpr int kLeaderHopsMax = 5;  // redirects followed per round
constexpr const char* kTooOld = "request_too_old";

// Retry-After is not used: it counts in seconds, which is too long to find a new leader.
std::chrono::milliseconds pause_max_after(const Call& call, const Error& error) {
  const bool is_overloaded = error.code == "busy" || error.code == "too_many_logins";
  const bool is_redirect = error.http_status == 421;
  return is_redirect || (call.is_urgent && !is_overloaded) ? kBackoffFirst : kBackoffLast;
}

std::chrono::seconds retry_after(const HttpResponse& response) {
  return std::chrono::seconds(
      sdk::parse_number<uint32_t>(response.header("Retry-After")).value_or(1));
}

}  // namespace

Caller::Step Caller::conclude(const Call& call, Exchange exchange, Deadline sent,
                              Progress& progress) {
  const auto connection = connections_.share(current_);
  progress.keeps_connection = false;
  const Step step = handle_exchange(call, exchange, progress);
  const bool is_unknown = progress.result && !*progress.result &&
                          progress.result->error().kind == ErrorKind::kUnknownOutcome;
  if (step == Step::kFinished && exchange.end == ExchangeEnd::kResponded && !is_unknown) {
    last_sent_ = sent;
    if (progress.overlaps && !call.request.sink) shared_.cluster->note_latency(Clock::now() - sent);
  } else if (step != Step::kSameServer && !progress.keeps_connection &&
             exchange.end != ExchangeEnd::kSinkStopped) {
    // Behind a load balancer, only a new connection reaches another node.
    connection->avoid_address();
    connection->close();
    if (step == Step::kFinished) current_ = (current_ + 1) % connections_.size();
  }
  return step;
}

Caller::Step Caller::handle_response(const Call& call, Exchange& exchange, Progress& progress) {
  const int status = exchange.response.status;
  ResponseInfo info = read_info(exchange.response, connections_[current_].endpoint());
  newest_revision_ = std::max(newest_revision_, info.revision);
  // Each cluster has its own terms.
  if (const uint64_t moves = shared_.cluster->moves(); std::exchange(moves_, moves) != moves)
    term_ = searched_term_ = 0;
  term_ = std::max(
      term_, sdk::parse_number<uint64_t>(exchange.response.header("X-Kvstore-Term")).value_or(0));
  // Attempts that began before the change have the old token, too.
  if (exchange.has_new_token && (progress.token_changes++ == 0 || !progress.pending.empty()))
    return Step::kSameServer;
  if (status / 100 != 2 && (status != call.accepted_status || exchange.response.is_from_login))
    return handle_error_response(call, exchange.response, progress);
  progress.any_connected = true;
  shared_.cluster->note_success();
  Response response{std::move(exchange.response), std::move(info)};
  if (status == 207 && follows_with_batch(call, response, progress)) return Step::kNextServer;
  if (!call.is_incomplete || !call.is_incomplete(response.http)) {
    progress.result = std::move(response);
    return Step::kFinished;
  }
  progress.note(response.info.server, "some operations did not complete");
  if (!progress.incomplete || !call.fullness ||
      call.fullness(response.http) >= call.fullness(progress.incomplete->http))
    progress.incomplete = std::move(response);
  return Step::kNextServer;
}

Caller::Step Caller::handle_foreign_success(const Call& call, const Exchange& exchange,
                                            Progress& progress) {
  const std::string url = connections_[current_].endpoint().url();
  progress.note(url, exchange.message);
  progress.refusal =
      Error{call.is_write ? ErrorKind::kUnknownOutcome : ErrorKind::kMalformedResponse,
            "malformed_response", url + ": " + exchange.message};
  progress.foreign = progress.refusal;
  progress.any_connected = true;
  if (call.is_write) progress.unknown = progress.refusal;
  if (!call.is_write || retries_unknown(call)) return Step::kNextServer;
  progress.result = *progress.refusal;
  return Step::kFinished;
}

Caller::Step Caller::handle_exchange(const Call& call, Exchange& exchange, Progress& progress) {
  const Endpoint& endpoint = connections_[current_].endpoint();
  const auto finish = [&](Result<Response> result) {
    progress.result = std::move(result);
    return Step::kFinished;
  };
  switch (exchange.end) {
    case ExchangeEnd::kResponded:
      return handle_response(call, exchange, progress);
    case ExchangeEnd::kForeign:
      return handle_foreign_success(call, exchange, progress);
    case ExchangeEnd::kMoved:
      return Step::kSameServer;
    case ExchangeEnd::kStandby:
      return handle_standby(call, progress);
    case ExchangeEnd::kSinkStopped:
      return finish(Error{ErrorKind::kCancelled, "cancelled", "stopped by the caller"});
    case ExchangeEnd::kSourceFailed:
      return finish(Error{ErrorKind::kCancelled, "cancelled", exchange.message});
    case ExchangeEnd::kTooLarge:
      return finish(
          Error{call.is_write ? ErrorKind::kUnknownOutcome : ErrorKind::kMalformedResponse,
                "malformed_response", endpoint.url() + ": " + exchange.message});
    case ExchangeEnd::kOtherClusterResponded:
      // Two calls began at the same time, before a cluster was chosen.
      progress.any_connected = true;
      if (!call.is_write) break;
      return finish(Error{ErrorKind::kUnknownOutcome, "wrong_cluster",
                          "outcome unknown: " + endpoint.url() + " " + exchange.message +
                              ", and may have executed the write there"});
    case ExchangeEnd::kTimedOut:
    case ExchangeEnd::kConnectionLost:
      return handle_lost_response(call, exchange, progress);
    case ExchangeEnd::kNotConnected:
      progress.any_connected = true;
      break;
    case ExchangeEnd::kOtherCluster:
      if (const auto hosts = hosts_elsewhere(exchange)) {
        progress.note(endpoint.url(), exchange.message);
        const bool from_tls = endpoint.tls;  // the next lines may destroy `endpoint`
        for (const Endpoint& host : *hosts) connections_.find_or_add(host, from_tls);
        return Step::kNextServer;
      }
      progress.any_other_cluster = true;
      break;
    case ExchangeEnd::kOtherSite:
    case ExchangeEnd::kUnusable:
    case ExchangeEnd::kPending:
      break;
  }
  progress.note(endpoint.url(), exchange.message);
  return Step::kNextServer;
}

// Handles a request that was sent but received no response.
Caller::Step Caller::handle_lost_response(const Call& call, const Exchange& exchange,
                                          Progress& progress) {
  const std::string url = connections_[current_].endpoint().url();
  progress.note(url, exchange.message);
  progress.any_connected = true;
  // The next attempt checks for cancellation before it sends anything.
  if (!call.is_write) return Step::kNextServer;
  const std::string why = is_cancelled() ? "cancelled" : exchange.message;
  progress.unknown = Error{ErrorKind::kUnknownOutcome,
                           is_cancelled()                           ? "cancelled"
                           : exchange.end == ExchangeEnd::kTimedOut ? "timeout"
                                                                    : "connection_lost",
                           "outcome unknown: " + url + ": " + why + " after the request was sent"};
  if (retries_unknown(call)) return Step::kNextServer;
  progress.result = *progress.unknown;
  return Step::kFinished;
}

Caller::Step Caller::handle_error_response(const Call& call, const HttpResponse& response,
                                           Progress& progress) {
  const std::string url = connections_[current_].endpoint().url();
  ErrorResponse failure = read_error_response(response, call.is_write);
  if (failure.error.code == kTooOld) return handle_too_old(std::move(failure.error), progress);
  const bool unknown = failure.error.kind == ErrorKind::kUnknownOutcome;
  if (unknown) progress.unknown = failure.error;
  progress.note(url, failure.error.message);
  if (failure.is_foreign && !failure.retryable && !unknown &&
      (!call.is_write || retries_unknown(call))) {
    progress.refusal = std::move(failure.error);
    return Step::kNextServer;
  }
  if (failure.is_absent) {
    progress.absences.push_back(std::move(failure.error));
    return Step::kNextServer;
  }
  progress.any_connected = true;
  if (failure.error.code == "not_found") shared_.cluster->note_success();
  progress.keeps_connection =
      failure.error.code == "not_leader" || failure.error.code == "rate_limited";
  const bool repeat = failure.retryable || (unknown && retries_unknown(call)) ||
                      follows_switch(call, response, failure.error, progress) ||
                      (progress.is_persistent && awaits_credential(shared_, failure.error));
  const bool is_hopeless = failure.error.code == "rate_limited" && !progress.is_persistent &&
                           Clock::now() + retry_after(response) > progress.deadline;
  if (!repeat || is_hopeless) {
    progress.result = std::move(failure.error);
    return Step::kFinished;
  }
  progress.last_error = std::move(failure.error);
  progress.pause_max = pause_max_after(call, *progress.last_error);
  // The leader's own address may be unreachable, so the search stays among the listed ones.
  if (progress.seeks_leader && progress.keeps_connection) return Step::kNextServer;
  if (progress.hops >= kLeaderHopsMax) return Step::kNextServer;
  // gRPC names no addresses of hosts.  A load balancer leads to one while its nodes keep changing.
  const bool has_time = Clock::now() + 2 * progress.share < progress.deadline;  // for the others
  if (!is_http_ && has_time && progress.last_error->code == "not_hosted") {
    const std::string node(response.header("X-Kvstore-Node"));
    if (std::exchange(progress.refusing_node, node) == node) return Step::kNextServer;
    ++progress.hops;
    connections_[current_].avoid_address();
    connections_[current_].close();
    return Step::kSameServer;
  }
  if (failure.redirects.empty()) return Step::kNextServer;
  const bool from_tls = connections_[current_].endpoint().tls;
  for (const Endpoint& server : failure.redirects)
    progress.redirects.push_back(connections_.find_or_add(server, from_tls));
  ++progress.hops;
  return Step::kNextServer;
}

// Handles "request_too_old": the cluster cannot tell whether an earlier attempt was executed.  If
// there was no earlier attempt, it is safe to retry with a newer revision.
Caller::Step Caller::handle_too_old(Error error, Progress& progress) const {
  progress.any_connected = progress.keeps_connection = true;
  if (!progress.pending.empty()) {
    progress.is_draining = true;
    return Step::kNextServer;
  }
  const bool is_first = !progress.unknown && !progress.incomplete;
  if (!is_first) {
    progress.result = std::move(error);
    return Step::kFinished;
  }
  // A lagging server may not have reported a newer revision yet.
  const bool is_renewed = newest_revision_ > progress.revision;
  progress.revision = newest_revision_;
  progress.note(connections_[current_].endpoint().url(), error.message);
  progress.last_error = std::move(error);
  return is_renewed ? Step::kSameServer : Step::kNextServer;
}

}  // namespace kvstore::client
