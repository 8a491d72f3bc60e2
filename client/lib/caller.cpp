#include "caller.hpp"

#include <algorithm>
#include <utility>

#include "nearest.hpp"

namespace kvstore::client {
namespace {

using std::chrono::milliseconds;

constexpr int kLeaderHopsMax = 5;  // redirects followed per round
constexpr milliseconds kBackoffFirst{50};
constexpr milliseconds kBackoffLast{500};
constexpr uint64_t kBytesPerSecond = uint64_t{4} << 20;
constexpr uint64_t kLargeBytes = uint64_t{1} << 20;
constexpr const char* kTooOld = "request_too_old";

std::string join(const std::vector<std::pair<std::string, std::string>>& notes) {
  std::string out;
  for (const auto& [server, note] : notes) {
    out += (out.empty() ? "" : "; ") + server + ": " + note;
  }
  return out;
}

// Minimum time for an attempt.  A shorter one only makes the outcome unknown.
constexpr milliseconds kAttemptMin{250};

// Gives the server a slightly shorter timeout than the client's, because an error response is more
// informative than no response.
std::string with_server_timeout(const std::string& target, Clock::duration limit) {
  const auto server_timeout =
      std::max(limit / 2, std::min(limit * 9 / 10, limit - kAttemptMin * 2 / 5));
  const auto wait = std::chrono::duration_cast<milliseconds>(server_timeout).count();
  const char separator = target.find('?') == std::string::npos ? '?' : '&';
  return target + separator + "timeout=" + std::to_string(std::max<int64_t>(wait, 1)) + "ms";
}

// Returns true if the error came from the state machine, not from an earlier stage.
bool is_state_machine_error(const Error& error) {
  return error.kind == ErrorKind::kConditionFailed || error.code == "idempotency_mismatch";
}

// Retry-After is not used: it counts in seconds, which is too long to find a new leader.
milliseconds pause_max_after(const Call& call, const Error& error) {
  const bool is_overloaded = error.code == "busy" || error.code == "too_many_logins";
  const bool is_redirect = error.http_status == 421;
  return is_redirect || (call.is_urgent && !is_overloaded) ? kBackoffFirst : kBackoffLast;
}

}  // namespace

// The retry state of one call.
struct Caller::Progress {
  Deadline deadline;
  milliseconds backoff = kBackoffFirst;
  milliseconds pause_max{0};   // after this round
  size_t servers_left = 0;     // in this round
  bool any_connected = false;  // in this round, to a server of the right cluster
  bool any_other_cluster = false;
  int hops = 0;
  std::vector<size_t> redirects;    // of the last attempt, as indexes of connections
  std::vector<size_t> nearest;      // the order for ReadFrom::kNearest; otherwise empty
  uint64_t revision = 0;            // the latest revision known before the first attempt
  std::optional<Error> last_error;  // from the last server that responded
  std::vector<std::pair<std::string, std::string>>
      notes;                           // the failure of each server in this round
  std::optional<Error> unknown;        // set if a write was sent and its outcome is unknown
  std::optional<Response> incomplete;  // the last partially successful response
  std::optional<Result<Response>> result;
};

Caller::Caller(std::vector<Endpoint> servers, SharedState shared, const ClientOptions& options)
    : shared_(std::move(shared)),
      connections_(transport_of(options), std::move(servers), shared_),
      timeout_(options.timeout),
      repeat_unknown_writes_(options.repeat_unknown_writes),
      waits_for_server_(options.wait_for_server) {}

Result<Response> Caller::run(const Call& call) {
  Progress progress;
  progress.revision = newest_revision_;
  if (call.request_id.revision != 0) {
    progress.revision = call.request_id.revision;
    progress.unknown = Error{ErrorKind::kUnknownOutcome, "retry_failed",
                             "outcome unknown: an earlier call may have executed the write"};
  }
  const size_t previous = current_;
  Result<Response> result = run_attempts(call, progress);
  if (!progress.nearest.empty()) current_ = previous;  // other calls keep their server
  const RequestId request =
      call.has_request_id() ? RequestId(call.request_id.id, progress.revision) : RequestId();
  if (result) {
    result->is_write = call.is_write;
    result->request = request;
    return result;
  }
  Error error = result.error();
  if (error.kind == ErrorKind::kUnknownOutcome) error.request = request;
  return error;
}

Result<Response> Caller::run_attempts(const Call& call, Progress& progress) {
  Result<Response> result = run_rounds(call, progress);
  const bool repeated = progress.unknown || progress.incomplete;
  if (!result && progress.incomplete && !call.settles_after_round &&
      !is_state_machine_error(result.error())) {
    result = std::move(*progress.incomplete);
  }
  if (result) result->is_retry = repeated;
  if (result || !progress.unknown || result.error().kind == ErrorKind::kUnknownOutcome) {
    return result;
  }
  // With a request id, the state machine's result for one attempt applies to all attempts.
  if (call.has_request_id() && is_state_machine_error(result.error())) return result;
  // The retry failed, but the first attempt may still have taken effect.
  Error error = *progress.unknown;
  error.message += "; retry failed: " + result.error().message;
  return error;
}

Result<Response> Caller::run_rounds(const Call& call, Progress& progress) {
  const uint64_t bytes = call.request.body ? call.request.body->bytes : 0;
  const Deadline now = Clock::now();
  progress.deadline = now + timeout_ + milliseconds(bytes * 1000 / kBytesPerSecond);
  if (limits_.deadline) progress.deadline = std::min(progress.deadline, *limits_.deadline);
  if (progress.deadline <= now) {
    return Error{ErrorKind::kUnreachable, "timeout", "the deadline has passed: nothing was sent"};
  }
  if (call.reads_keys && shared_.nearest)
    progress.nearest = shared_.nearest->order(progress.deadline - now, limits_);
  for (bool first = true;; first = false) {
    // The backoff sleep may have overrun the deadline.
    if (!first && Clock::now() >= progress.deadline) return timeout_error(call, progress);
    if (!progress.nearest.empty()) current_ = progress.nearest.front();
    progress.servers_left = connections_.size();
    progress.any_connected = false;
    progress.any_other_cluster = false;
    progress.pause_max = call.is_urgent ? kBackoffFirst : kBackoffLast;
    progress.notes.clear();
    while (progress.servers_left > 0) {
      const Step step = attempt(call, progress);
      if (step == Step::kFinished) return std::move(*progress.result);
      if (step == Step::kNextServer) choose_next_server(progress);
    }
    if (progress.incomplete && call.settles_after_round) return *progress.incomplete;
    if (!progress.any_connected && is_cancelled()) {
      return Error{ErrorKind::kCancelled, "cancelled", "cancelled by the caller"};
    }
    if (!progress.any_connected && progress.any_other_cluster) {
      return Error{
          ErrorKind::kUnreachable, "wrong_cluster",
          "no server of cluster " + shared_.cluster->id() + " reachable: " + join(progress.notes)};
    }
    if (!progress.any_connected && !waits_for_server_) {
      return Error{ErrorKind::kUnreachable, "unreachable",
                   "no server reachable: " + join(progress.notes)};
    }
    if (!wait_for_next_round(progress)) return timeout_error(call, progress);
  }
}

// A round tries each server once, so that redirects to a dead one cannot hide the others.
void Caller::choose_next_server(Progress& progress) {
  if (!progress.nearest.empty() && !is_cancelled()) shared_.nearest->demote(current_);
  std::vector<size_t> untried;
  const auto add = [&](size_t index) {
    const std::string url = connections_[index].endpoint().url();
    const auto is_its_note = [&url](const auto& note) { return note.first == url; };
    if (std::ranges::none_of(progress.notes, is_its_note) &&
        std::ranges::count(untried, index) == 0)
      untried.push_back(index);
  };
  std::ranges::for_each(std::exchange(progress.redirects, {}), add);
  // A redirect takes no share of the time, so that its target cannot use more than its sender.
  const size_t shares_min = untried.empty() ? 0 : progress.servers_left;
  std::ranges::for_each(progress.nearest, add);
  for (size_t step = 1; step < connections_.size(); ++step)
    add((current_ + step) % connections_.size());
  progress.servers_left = std::max(untried.size(), shares_min);
  current_ = untried.empty() ? (current_ + 1) % connections_.size() : untried.front();
}

Caller::Step Caller::attempt(const Call& call, Progress& progress) {
  const auto now = Clock::now();
  if (is_cancelled()) {
    progress.result = Error{ErrorKind::kCancelled, "cancelled", "cancelled by the caller"};
    return Step::kFinished;
  }
  Connection& connection = connections_[current_];
  if (now >= progress.deadline) {
    progress.notes.emplace_back(connection.endpoint().url(), "not tried, no time left");
    return Step::kNextServer;
  }
  // Split the remaining time, so that one unresponsive server cannot use all of it.
  const auto share_from = [&](Deadline start) {
    return start + (progress.deadline - start) / static_cast<int64_t>(progress.servers_left);
  };
  HttpRequest request = call.request;
  request.cancel = limits_.cancel ? &limits_.cancel->state() : nullptr;
  if (auto error = connection.connect(share_from(now), request.cancel)) {
    progress.notes.emplace_back(connection.endpoint().url(), std::move(*error));
    return Step::kNextServer;
  }
  // Check the time again after connecting.  A request sent too late has an unknown outcome.
  const auto connected = Clock::now();
  if (connected >= progress.deadline) {
    progress.any_connected = true;
    progress.notes.emplace_back(connection.endpoint().url(), "connected, but no time left");
    return Step::kNextServer;
  }
  // Two kinds of write get all the remaining time: one without an id, whose outcome would otherwise
  // be unknown, and a large one, which is expensive to resend.
  const bool large = call.request.body != nullptr && call.request.body->bytes > kLargeBytes;
  const bool gets_all_time =
      (call.is_write && (large || !retries_unknown(call))) || progress.servers_left == 1;
  const Deadline deadline = gets_all_time ? progress.deadline : share_from(connected);
  request.target = with_server_timeout(request.target, deadline - connected);
  if (call.has_request_id()) {
    request.headers.emplace_back("Idempotency-Revision", std::to_string(progress.revision));
  }
  Exchange exchange = connection.exchange(request, deadline);
  return handle_exchange(call, exchange, progress);
}

Caller::Step Caller::handle_exchange(const Call& call, Exchange& exchange, Progress& progress) {
  const Endpoint& endpoint = connections_[current_].endpoint();
  if (exchange.end == ExchangeEnd::kOtherCluster) {
    progress.any_other_cluster = true;
  } else if (exchange.end != ExchangeEnd::kUnusable) {
    progress.any_connected = true;
  }
  const auto finish = [&](Result<Response> result) {
    progress.result = std::move(result);
    return Step::kFinished;
  };
  switch (exchange.end) {
    case ExchangeEnd::kResponded: {
      const int status = exchange.response.status;
      newest_revision_ =
          std::max(newest_revision_, read_info(exchange.response, endpoint).revision);
      if (status / 100 != 2 &&
          (status != call.accepted_status || exchange.response.is_from_login)) {
        return handle_error_response(call, exchange.response, progress);
      }
      ResponseInfo info = read_info(exchange.response, endpoint);
      Response response{std::move(exchange.response), std::move(info)};
      if (!call.is_incomplete || !call.is_incomplete(response.http)) {
        return finish(std::move(response));
      }
      progress.notes.emplace_back(endpoint.url(), "some operations did not complete");
      progress.incomplete = std::move(response);
      return Step::kNextServer;
    }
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
      if (!call.is_write) break;
      return finish(Error{ErrorKind::kUnknownOutcome, "wrong_cluster",
                          "outcome unknown: " + endpoint.url() + " " + exchange.message +
                              ", and may have executed the write there"});
    case ExchangeEnd::kTimedOut:
    case ExchangeEnd::kConnectionLost:
      return handle_lost_response(call, exchange, progress);
    case ExchangeEnd::kNotConnected:
    case ExchangeEnd::kUnusable:
    case ExchangeEnd::kOtherCluster:
      break;
  }
  progress.notes.emplace_back(endpoint.url(), exchange.message);
  return Step::kNextServer;
}

// Handles a request that was sent but received no response.
Caller::Step Caller::handle_lost_response(const Call& call, const Exchange& exchange,
                                          Progress& progress) {
  const std::string url = connections_[current_].endpoint().url();
  progress.notes.emplace_back(url, exchange.message);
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
  const bool repeat = failure.retryable || (unknown && retries_unknown(call));
  if (!repeat) {
    progress.result = std::move(failure.error);
    return Step::kFinished;
  }
  progress.notes.emplace_back(url, failure.error.message);
  progress.last_error = std::move(failure.error);
  progress.pause_max = pause_max_after(call, *progress.last_error);
  if (failure.redirects.empty() || progress.hops >= kLeaderHopsMax) return Step::kNextServer;
  const bool from_tls = connections_[current_].endpoint().tls;
  for (const Endpoint& server : failure.redirects)
    progress.redirects.push_back(connections_.find_or_add(server, from_tls));
  ++progress.hops;
  return Step::kNextServer;
}

// Handles "request_too_old": the cluster cannot tell whether an earlier attempt was executed.  If
// there was no earlier attempt, it is safe to retry with a newer revision.
Caller::Step Caller::handle_too_old(Error error, Progress& progress) const {
  const bool is_first = !progress.unknown && !progress.incomplete;
  if (!is_first) {
    progress.result = std::move(error);
    return Step::kFinished;
  }
  // A lagging server may not have reported a newer revision yet.
  const bool is_renewed = newest_revision_ > progress.revision;
  progress.revision = newest_revision_;
  progress.notes.emplace_back(connections_[current_].endpoint().url(), error.message);
  progress.last_error = std::move(error);
  return is_renewed ? Step::kSameServer : Step::kNextServer;
}

bool Caller::wait_for_next_round(Progress& progress) const {
  const auto left = std::chrono::duration_cast<milliseconds>(progress.deadline - Clock::now());
  const auto spare = left - std::min(kAttemptMin, timeout_ / 3);
  if (spare <= kBackoffFirst) return false;
  // Near the deadline, the pauses shrink so that the remaining time is used.
  const auto wait = std::min({progress.backoff, progress.pause_max, spare / 2});
  sleep_unless_cancelled(limits_, std::max(wait, kBackoffFirst));
  progress.backoff = std::min(progress.backoff * 2, kBackoffLast);
  progress.hops = 0;
  return true;
}

Error Caller::timeout_error(const Call& call, const Progress& progress) const {
  if (progress.last_error) {
    Error error = *progress.last_error;
    if (error.kind != ErrorKind::kUnauthenticated) error.kind = ErrorKind::kNoLeader;
    error.message = "could not complete within " + std::to_string(timeout_.count()) +
                    " ms: " + join(progress.notes);
    return error;
  }
  return {
      ErrorKind::kUnreachable, call.is_write ? "unreachable" : "timeout",
      "no response within " + std::to_string(timeout_.count()) + " ms: " + join(progress.notes)};
}

}  // namespace kvstore::client
