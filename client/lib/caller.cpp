#include "caller.hpp"

#include <algorithm>
#include <utility>

#include "caller_progress.hpp"
#include "client_impl.hpp"
#include "nearest.hpp"

namespace kvstore::client {
namespace {

using std::chrono::milliseconds;

constexpr uint64_t kBytesPerSecond = uint64_t{4} << 20;
constexpr uint64_t kLargeBytes = uint64_t{1} << 20;
// Copies of a larger request would compete for a slow link.
constexpr uint64_t kSmallBytes = uint64_t{64} << 10;
constexpr size_t kParallelMax = 3;
constexpr Clock::duration kPatienceMin = std::chrono::seconds(1);
constexpr std::chrono::seconds kRevisionAgeMax{10};

std::string join(const std::vector<std::pair<std::string, std::string>>& notes) {
  std::string out;
  for (const auto& [server, note] : notes) {
    out += (out.empty() ? "" : "; ") + server + ": " + note;
  }
  return out;
}

// Minimum time for an attempt.  A shorter one only makes the outcome unknown.
constexpr milliseconds kAttemptMin{250};

// The last part of a call's time, in which no retry begins.  `share` is a third of that time.
milliseconds reserve_of(const Call& call, Clock::duration share) {
  if (call.is_urgent) return milliseconds(0);
  return std::min(kAttemptMin, std::chrono::duration_cast<milliseconds>(share));
}

// Gives the server a slightly shorter timeout than the client's, because an error response is more
// informative than no response.
std::string with_server_timeout(const std::string& target, Clock::duration limit) {
  const auto server_timeout =
      std::max(limit / 2, std::min(limit * 9 / 10, limit - kAttemptMin * 2 / 5));
  const auto wait = std::chrono::duration_cast<milliseconds>(server_timeout).count();
  const char separator = target.find('?') == std::string::npos ? '?' : '&';
  return target + separator + "timeout=" + std::to_string(std::max<int64_t>(wait, 1)) + "ms";
}

// Returns true if the error of one attempt applies to all.  The state machine stores that of a
// write with a request id.
bool is_certain(const Call& call, const Error& error) {
  if (call.may_repeat) return error.code == "lease_not_found";
  return call.has_request_id() &&
         (error.kind == ErrorKind::kConditionFailed || error.code == "idempotency_mismatch");
}

// Every user may read an empty range.
Call revision_call() {
  Call call = read_call(kApi + "/kv?start=0&end=0&consistency=linearizable");
  call.is_cheap = true;
  return call;
}

uint64_t body_bytes(const Call& call) {
  return call.request.body ? call.request.body->bytes : 0;
}

}  // namespace

Caller::Caller(std::vector<Endpoint> servers, SharedState shared, const ClientOptions& options)
    : shared_(std::move(shared)),
      transport_(transport_of(options)),
      connections_(transport_, std::move(servers), shared_),
      timeout_(options.timeout),
      repeat_unknown_writes_(options.repeat_unknown_writes),
      waits_for_server_(options.wait_for_server),
      is_http_(options.transport == nullptr) {}

void Caller::inherit(const Caller& other) {
  if (other.current_ < connections_.size()) current_ = other.current_;
  newest_revision_ = other.newest_revision_;
  last_sent_ = other.last_sent_;
  searched_term_ = other.searched_term_;
  term_ = other.term_;
  moves_ = other.moves_;
}

std::shared_ptr<Connection> Caller::take_connection() {
  if (Clock::now() > last_sent_ + latency() + kPatienceMin) return nullptr;
  std::shared_ptr<Connection> taken = connections_.share(current_);
  connections_.renew(current_);
  return taken;
}

bool Caller::is_revision_old() const {
  return Clock::now() > last_sent_ + kRevisionAgeMax;
}

Result<uint64_t> Caller::read_revision() {
  const auto response = run(revision_call());
  if (!response) return response.error();
  return response->info.revision;
}

Result<Response> Caller::run(const Call& call) {
  const Deadline now = Clock::now();
  const Deadline deadline =
      std::min(now + timeout_ + milliseconds(body_bytes(call) * 1000 / kBytesPerSecond),
               limits_.deadline.value_or(Deadline::max()));
  // With an old revision, the cluster could not tell whether a retry is safe.
  if (call.has_request_id() && call.request_id.revision == 0 && is_revision_old() &&
      now + 6 * latency() < deadline) {
    Call lookup = revision_call();
    lookup.accepts_standby = true;  // which then refuses the write itself
    if (auto read = run_until(lookup, deadline); !read) return read;
  }
  return run_until(call, deadline);
}

void Caller::plan(const Call& call, Progress& progress) {
  const bool has_succeeded = shared_.cluster->has_succeeded();
  const bool is_cheap = (call.is_cheap || call.has_request_id()) && body_bytes(call) <= kLargeBytes;
  const auto servers = static_cast<int64_t>(connections_.size());
  const Clock::duration time = std::max(progress.deadline, Clock::now()) - Clock::now();
  progress.is_persistent = (is_persistent_ || call.is_urgent) && has_succeeded;
  progress.spares_time = is_cheap;
  progress.overlaps = is_cheap && is_http_;
  progress.share = progress.patience = time / 3;
  if (call.has_request_id() && is_revision_old()) {
    // The cluster may ask for a newer revision, and a pending attempt would forbid that.
    progress.patience = time / std::max<int64_t>(servers, 2);
  } else if (body_bytes(call) <= kSmallBytes) {
    progress.patience = std::min(progress.share, std::max(kPatienceMin, 3 * latency()));
  }
  progress.seeks_leader = progress.overlaps && call.has_request_id() && searched_term_ != term_ &&
                          servers > 1 && latency() * servers < progress.share;
  if (progress.seeks_leader) searched_term_ = term_;
}

Result<Response> Caller::run_until(const Call& call, Deadline deadline) {
  Progress progress;
  progress.deadline = deadline;
  progress.moves = shared_.cluster->moves();
  plan(call, progress);
  attempt_count_ = 0;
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
  if (call.is_write && !progress.pending.empty() && !progress.unknown) {
    progress.unknown = Error{ErrorKind::kUnknownOutcome, is_cancelled() ? "cancelled" : "timeout",
                             "outcome unknown: a request was sent and got no response"};
  }
  was_repeated_ = progress.unknown.has_value();
  const bool repeated = progress.unknown || progress.incomplete;
  if (!result && progress.incomplete && !call.fullness && !is_certain(call, result.error())) {
    result = std::move(*progress.incomplete);
  }
  if (result) result->is_retry = repeated;
  if (result || !progress.unknown || result.error().kind == ErrorKind::kUnknownOutcome) {
    return result;
  }
  if (is_certain(call, result.error())) return result;
  // The retry failed, but the first attempt may still have taken effect.
  Error error = *progress.unknown;
  error.message += "; retry failed: " + result.error().message;
  return error;
}

Result<Response> Caller::run_rounds(const Call& call, Progress& progress) {
  const Deadline now = Clock::now();
  if (progress.deadline <= now) {
    return Error{ErrorKind::kUnreachable, "timeout", "the deadline has passed: nothing was sent"};
  }
  if (call.reads_keys && shared_.nearest)
    progress.nearest = shared_.nearest->order(progress.deadline - now, limits_);
  for (;; progress.seeks_leader = false) {
    if (!progress.nearest.empty()) current_ = progress.nearest.front();
    progress.servers_left = connections_.size();
    progress.any_connected = false;
    const int64_t slow_connects = progress.slow_connects;
    progress.refusal.reset();
    progress.absences.clear();
    progress.any_other_cluster = false;
    progress.pause_max = call.is_urgent ? kBackoffFirst : kBackoffLast;
    progress.notes.clear();
    while (progress.servers_left > 0) {
      const Step step = attempt(call, progress);
      if (step == Step::kFinished) return std::move(*progress.result);
      if (step == Step::kNextServer) choose_next_server(progress);
    }
    if (progress.incomplete && call.fullness) return *progress.incomplete;
    // A client that has a cluster waits for an unreachable server, which may have the keyspace.
    if (progress.lacks_keyspace(waits_for_server_ || !shared_.cluster->id().empty()))
      return progress.absences.back();
    // A single address gets a second try, which may reach another node.
    const bool has_succeeded = shared_.cluster->has_succeeded();
    const bool is_refused = progress.refusal || progress.any_other_cluster;
    const bool tries_again =
        has_moved(progress) || progress.slow_connects > slow_connects ||
        (is_refused ? progress.is_persistent || (has_succeeded && attempt_count_ == 1)
                    : has_succeeded);
    const auto error = end_of_round(progress);
    if (error && !tries_again) return *error;
    const bool has_time = wait_for_next_round(call, progress);
    if (progress.result) return std::move(*progress.result);
    if (has_time) continue;
    return error && !(progress.is_persistent && progress.refusal) ? *error
                                                                  : timeout_error(call, progress);
  }
}

// Returns an error if this round has not reached the cluster.
std::optional<Error> Caller::end_of_round(const Progress& progress) const {
  if (progress.any_connected || !progress.pending.empty()) return std::nullopt;
  if (is_cancelled()) return Error{ErrorKind::kCancelled, "cancelled", "cancelled by the caller"};
  if (progress.refusal) return progress.refusal;
  if (progress.any_other_cluster) {
    return Error{
        ErrorKind::kUnreachable, "wrong_cluster",
        "no server of cluster " + shared_.cluster->id() + " reachable: " + join(progress.notes)};
  }
  if (waits_for_server_) return std::nullopt;
  return Error{ErrorKind::kUnreachable, "unreachable",
               "no server reachable: " + join(progress.notes)};
}

// A round tries each server once, so that redirects to a dead one cannot hide the others.
void Caller::choose_next_server(Progress& progress) {
  if (!progress.nearest.empty()) shared_.nearest->demote(current_);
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

// One unresponsive server must not use all the time.
Clock::duration Caller::time_to_connect(const Call& call, const Progress& progress) const {
  const Clock::duration left = progress.deadline - Clock::now();
  // A handshake with TLS takes two round trips, and the request a third.
  Clock::duration time = std::min(left / progress.shares(), left * 2 / 3);
  // Meanwhile no pending response is read, and no lease is renewed.
  if (!progress.pending.empty() || (call.is_urgent && progress.is_persistent))
    time = std::min(time, progress.patience * (1 + progress.slow_connects));
  return time;
}

Caller::Step Caller::attempt(const Call& call, Progress& progress) {
  const auto now = Clock::now();
  if (is_cancelled()) {
    progress.result = Error{ErrorKind::kCancelled, "cancelled", "cancelled by the caller"};
    return Step::kFinished;
  }
  if (progress.pending.uses(connections_[current_])) {
    connections_[current_].avoid_address();
    connections_.renew(current_);
  }
  Connection& connection = connections_[current_];
  const bool is_refused =
      call.is_write && progress.last_error && !progress.unknown && !progress.notes.empty();
  if (now >=
      progress.deadline - (is_refused ? reserve_of(call, progress.share) : milliseconds(0))) {
    progress.note(connection.endpoint().url(), "not tried, no time left");
    return Step::kNextServer;
  }
  const Deadline connected_by = now + time_to_connect(call, progress);
  HttpRequest request = call.request;
  // Questions about the cluster itself, such as its status, stay where they were asked.
  request.prefers_primary =
      !progress.accepts_standby && (call.reads_data() || request.target == kLoginPath);
  request.needs_primary = !progress.accepts_standby && call.needs_primary();
  request.cancel = limits_.cancel ? &limits_.cancel->state() : nullptr;
  if (auto error = connection.connect(connected_by, request.cancel)) {
    // Poco rounds its timeouts down.
    if (Clock::now() + milliseconds(5) >= connected_by) ++progress.slow_connects;
    progress.note(connection.endpoint().url(), std::move(*error));
    return await_pending(call, Clock::now(), progress);
  }
  // Check the time again after connecting.  A request sent too late has an unknown outcome.
  if (Clock::now() >= progress.deadline) {
    progress.any_connected = true;
    progress.note(connection.endpoint().url(), "connected, but no time left");
    return Step::kNextServer;
  }
  return send(call, std::move(request), progress);
}

Caller::Step Caller::send(const Call& call, HttpRequest request, Progress& progress) {
  const Deadline now = Clock::now();
  Clock::duration limit = progress.deadline - now;
  if (progress.overlaps) {
    request.defers_response = true;
    if (connections_.size() > 1 || (progress.spares_time && !request.progress_extends))
      request.silence = limit / 2;
    // The last one makes room for further servers.
    if (progress.pending.size() + 1 == kParallelMax)
      limit = std::min({limit, progress.share, 2 * progress.patience});
  } else if (!call.is_write || (body_bytes(call) <= kLargeBytes && retries_unknown(call))) {
    // Two kinds of write get all the remaining time: one without an id, whose outcome would
    // otherwise be unknown, and a large one, which is expensive to resend.
    const Clock::duration least =
        call.is_write ? reserve_of(call, progress.share) : milliseconds(0);
    limit = std::max(limit / progress.shares(), std::min(limit, least));
    if (progress.is_persistent && progress.spares_time)
      limit = std::min(limit, (progress.deadline - now) / 2);
  }
  // An old revision can be renewed only after this attempt has reported that it had no effect.
  const bool needs_report = is_http_ && call.has_request_id() && body_bytes(call) <= kSmallBytes &&
                            attempt_count_ == 0 && is_revision_old();
  request.target =
      with_server_timeout(request.target, needs_report ? std::min(limit, progress.share) : limit);
  if (progress.seeks_leader) request.target += "&forward=false";
  if (call.has_request_id()) {
    request.headers.emplace_back("Idempotency-Revision", std::to_string(progress.revision));
  }
  ++attempt_count_;
  Exchange exchange = connections_[current_].exchange(request, now + limit);
  if (exchange.end != ExchangeEnd::kPending)
    return conclude(call, std::move(exchange), now, progress);
  progress.note(connections_[current_].endpoint().url(), "timed out");
  progress.pending.add(
      {connections_.share(current_), current_, std::move(request), now, now + limit});
  return await_pending(call, Clock::now() + progress.patience, progress);
}

// Returns at `until`, or when the attempt at the current server has failed.
Caller::Step Caller::await_pending(const Call& call, Deadline until, Progress& progress) {
  Step step = Step::kNextServer;
  while (!progress.pending.empty()) {
    const bool must_wait = progress.is_draining || progress.pending.size() == kParallelMax;
    auto attempt = progress.pending.take(must_wait ? Deadline::max() : until);
    if (!attempt) return Step::kNextServer;
    if (attempt->connection == connections_.share(current_) && progress.servers_left > 0)
      until = Clock::now();
    const size_t previous = std::exchange(current_, attempt->index);
    connections_.restore(current_, attempt->connection);
    step = conclude(call, attempt->connection->finish(attempt->request, progress.deadline),
                    attempt->sent, progress);
    if (step == Step::kFinished) {
      if (*progress.result || !call.is_write || is_certain(call, progress.result->error()))
        return step;
      progress.is_draining = true;  // the outcome is unknown until the others have failed too
    } else {
      current_ = previous;
    }
    if (progress.is_draining) progress.pending.end_by(Clock::now() + progress.share);
  }
  progress.is_draining = false;
  return progress.result ? Step::kFinished : step;
}

// Returns false if there is no time for another round.  A pending attempt may set the result.
bool Caller::wait_for_next_round(const Call& call, Progress& progress) {
  const auto left = std::chrono::duration_cast<milliseconds>(progress.deadline - Clock::now());
  const auto spare = left - reserve_of(call, timeout_ / 3);
  // Near the deadline, the pauses shrink so that the remaining time is used.
  const auto wait =
      std::max(std::min({progress.backoff, progress.pause_max, spare / 2}), kBackoffFirst);
  const bool has_time = spare > kBackoffFirst;
  if (!progress.pending.empty()) {
    await_pending(call, has_time ? Clock::now() + wait : progress.deadline, progress);
  } else if (has_time) {
    sleep_unless_cancelled(limits_, wait);
  }
  if (is_cancelled() && !progress.result)
    progress.result = Error{ErrorKind::kCancelled, "cancelled", "cancelled by the caller"};
  progress.backoff = std::min(progress.backoff * 2, kBackoffLast);
  progress.hops = 0;
  return has_time && Clock::now() < progress.deadline;
}

Error Caller::timeout_error(const Call& call, const Progress& progress) const {
  if (progress.lacks_primary) {
    return {ErrorKind::kUnreachable, "unreachable",
            "no primary has responded within " + std::to_string(timeout_.count()) +
                " ms, and a standby may have old data: to accept that, use the consistency stale, "
                "or set the standby's cluster id; " +
                join(progress.notes)};
  }
  // At the first call, another program on the port is a wrong setting rather than an outage.
  if (progress.foreign && !shared_.cluster->has_succeeded()) return *progress.foreign;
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
