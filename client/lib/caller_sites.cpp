// Takes a call from a standby to its primary.  See "Two sites" in bindings/BEHAVIOR.md.
#include <algorithm>
#include <future>
#include <utility>

#include "caller_progress.hpp"
#include "codec.hpp"

namespace kvstore::client {
namespace {

constexpr std::chrono::seconds kSearchTimeout{2}, kSearchInterval{5};
constexpr std::chrono::milliseconds kSearchCancelInterval{10};

Caller::Sites ask_for_site(std::unique_ptr<Connection> connection, Deadline deadline,
                           CancelState* cancel) {
  using enum Caller::Sites;
  if (connection->connect(deadline, cancel).has_value()) return kUnknown;
  HttpRequest request;
  request.method = "GET";
  request.target = "/api/v1/health";
  request.cancel = cancel;
  const Exchange exchange = connection->exchange(request, deadline);
  if (exchange.end == ExchangeEnd::kOtherSite) return kSwitching;
  return exchange.response.header(kClusterField).empty() ? kUnknown : kOnlyOwn;
}

}  // namespace

Caller::Sites Caller::find_primary(Deadline deadline) {
  ClusterPin& pin = *shared_.cluster;
  const uint64_t moves = pin.moves();
  const Deadline now = Clock::now();
  deadline = now + std::min<Clock::duration>(kSearchTimeout, (deadline - now) / 2);
  SharedState anonymous = shared_;
  anonymous.credentials = nullptr;
  CancelState stop;
  std::vector<std::future<Sites>> responses(connections_.size());
  for (size_t i = 0; i < responses.size(); ++i) {
    responses[i] =
        std::async(std::launch::async, ask_for_site,
                   transport_.create(connections_[i].endpoint(), anonymous), deadline, &stop);
  }
  Sites found = Sites::kOnlyOwn;
  for (std::future<Sites>& response : responses) {
    while (response.wait_for(kSearchCancelInterval) != std::future_status::ready) {
      if (pin.moves() != moves || is_cancelled()) stop.cancel();
    }
    found = std::max(found, response.get());
  }
  if (pin.moves() != moves || found == Sites::kSwitching) {
    pin.set_next_search({});
  } else {
    pin.set_next_search(found == Sites::kOnlyOwn ? Deadline::max()
                                                 : Clock::now() + kSearchInterval);
  }
  return found;
}

// Returns true once after each move, whichever thread has caused it.
bool Caller::has_moved(Progress& progress) const {
  const uint64_t moves = shared_.cluster->moves();
  if (std::exchange(progress.moves, moves) == moves) return false;
  progress.token_changes = 0;  // a session belongs to one cluster
  progress.any_connected = true;
  return true;
}

Caller::Step Caller::handle_standby(Progress& progress) {
  if (!has_moved(progress)) {
    find_primary(progress.deadline);
    progress.accepts_standby = !has_moved(progress);
  }
  return Step::kSameServer;
}

// Returns true if the call should continue after this error, because of a switch.
bool Caller::follows_switch(const Call& call, const HttpResponse& response, const Error& error,
                            Progress& progress) {
  const bool is_refused = error.code == "standby";
  // A standby may lack a new user, and accepts no session of the primary.
  if (!shared_.cluster->follows() || (!is_refused && response.status != 401)) return false;
  if (has_moved(progress)) return true;
  if (Site("", response.header(kSiteField)).role != "standby") return false;
  const Sites found = find_primary(progress.deadline);
  const bool is_renewal = call.is_urgent && !call.is_write && progress.is_persistent;
  return has_moved(progress) ||
         (is_refused && found >= (is_renewal ? Sites::kUnknown : Sites::kSwitching));
}

// A batch reports the refusal for each operation.
bool Caller::follows_with_batch(const Call& call, const Response& response, Progress& progress) {
  if (response.http.header(kSiteField).empty()) return false;
  const auto document = parse_object(response.http.body);
  const Json* results = document ? find_array(*document, "results") : nullptr;
  if (results == nullptr) return false;
  std::optional<Error> refusal;
  bool may_have_written = false;
  for (const Json& result : *results) {
    const Json* error = find_object(result, "error");
    if (error != nullptr && get_string(*error, "code") == "standby") {
      refusal = error_of(*error, 409, true);
    } else if (get_string(result, "op") != "get") {
      may_have_written = true;
    }
  }
  if (!refusal || (may_have_written && !call.has_request_id()) ||
      !follows_switch(call, response.http, *refusal, progress))
    return false;
  if (may_have_written) progress.incomplete = response;
  progress.note(response.info.server, refusal->message);
  progress.last_error = std::move(refusal);
  return true;
}

}  // namespace kvstore::client
