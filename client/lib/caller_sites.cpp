// Takes a call from a standby to its primary.  See "Two sites" in bindings/BEHAVIOR.md.
#include <algorithm>
#include <deque>
#include <future>
#include <utility>

#include "caller_progress.hpp"
#include "codec.hpp"

namespace kvstore::client {
namespace {

constexpr std::chrono::seconds kSearchTimeout{2}, kSearchInterval{5};
constexpr std::chrono::milliseconds kSearchCancelInterval{10};

Exchange ask_server(std::unique_ptr<Connection> connection, const char* target, Deadline deadline,
                    CancelState* cancel) {
  if (connection->connect(deadline, cancel).has_value()) return {};
  HttpRequest request;
  request.method = "GET";
  request.target = target;
  request.cancel = cancel;
  return connection->exchange(request, deadline);
}

// One request of a search.
struct Probe {
  Endpoint server;
  std::future<Exchange> running;
  Exchange health{};

  Site site() const {
    return {health.response.header(kClusterField), health.response.header(kSiteField)};
  }
};

Caller::Search result_of(const std::deque<Probe>& probes) {
  using enum Caller::Sites;
  Caller::Search search;
  for (const Probe& probe : probes) {
    const Site site = probe.site();
    // The hosts of a cluster speak for its other nodes, which know no role.
    const auto is_switching_host = [&site](const Probe& other) {
      return other.health.end == ExchangeEnd::kOtherSite && site.role.empty() &&
             !site.cluster.empty() && other.site().cluster == site.cluster;
    };
    if (probe.health.end == ExchangeEnd::kOtherSite ||
        std::ranges::any_of(probes, is_switching_host)) {
      search.sites = kSwitching;
    } else if (probe.health.end != ExchangeEnd::kResponded || site.cluster.empty()) {
      search.sites = std::max(search.sites, kUnknown);
      search.unknown.push_back(probe.server.authority());
    } else if (site.role == "standby" && site.ids.empty()) {
      search.is_demoted = true;
    }
  }
  return search;
}

std::vector<std::string> member_addresses(const Exchange& status) {
  std::vector<std::string> addresses;
  const Json document = parse_object(status.response.body).value_or(Json());
  for (const Json& member : get_array(document, "members")) {
    const Json* apis = find_object(member, "api_addresses");
    if (apis == nullptr) continue;
    for (const Json& address : *apis) {
      if (address.is_string()) addresses.push_back(address.get<std::string>());
    }
  }
  return addresses;
}

}  // namespace

Caller::Search Caller::find_primary(Deadline deadline) {
  ClusterPin& pin = *shared_.cluster;
  const uint64_t moves = pin.moves();
  const Deadline now = Clock::now();
  deadline = now + std::min<Clock::duration>(kSearchTimeout, (deadline - now) / 2);
  SharedState anonymous = shared_;
  anonymous.credentials = nullptr;
  CancelState stop;
  std::deque<Probe> probes;
  const auto ask = [&](size_t index) {
    const Endpoint& server = connections_[index].endpoint();
    if (std::ranges::count(probes, server, &Probe::server) != 0) return;
    probes.push_back(
        {server, std::async(std::launch::async, ask_server, transport_.create(server, anonymous),
                            "/api/v1/health", deadline, &stop)});
  };
  for (size_t i = 0; i < connections_.size(); ++i) ask(i);
  // They take turns, so that a silent server does not delay the hosts that another names.
  for (size_t turn = 0, finished = 0; finished < probes.size(); ++turn) {
    if (pin.moves() != moves || is_cancelled()) stop.cancel();
    Probe& probe = probes[turn % probes.size()];
    if (!probe.running.valid() ||
        probe.running.wait_for(kSearchCancelInterval) != std::future_status::ready)
      continue;
    probe.health = probe.running.get();
    ++finished;
    for (const Endpoint& host : hosts_elsewhere(probe.health).value_or(std::vector<Endpoint>()))
      ask(connections_.find_or_add(host, probe.server.tls));
  }
  Search found = result_of(probes);
  if (pin.moves() != moves || found.sites == Sites::kSwitching) {
    pin.set_next_search({});
  } else {
    pin.set_next_search(found.sites == Sites::kOnlyOwn ? Deadline::max()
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
  progress.lacks_primary = false;
  return true;
}

// Returns true if no server of the client can have newer data than the current one, a standby.
bool Caller::may_read_standby(Search search, const Progress& progress) {
  if (!search.unknown.empty()) {  // they may be its own members
    CancelState* const cancel = limits_.cancel ? &limits_.cancel->state() : nullptr;
    const Endpoint& server = connections_[current_].endpoint();
    const std::vector<std::string> own = member_addresses(
        ask_server(transport_.create(server, shared_), "/api/v1/cluster/status",
                   std::min<Deadline>(progress.deadline, Clock::now() + kSearchTimeout), cancel));
    const auto is_own = [&own](const std::string& one) {
      return std::ranges::count(own, one) != 0;
    };
    // Behind a tunnel, its addresses mean other servers to this client.
    if (is_own(server.authority())) std::erase_if(search.unknown, is_own);
  }
  if (!search.unknown.empty() || progress.moves != shared_.cluster->moves()) return false;
  if (search.sites == Sites::kSwitching) return search.is_demoted;
  shared_.cluster->set_next_search(Deadline::max());
  return true;
}

Caller::Step Caller::handle_standby(const Call& call, Progress& progress) {
  if (has_moved(progress)) return Step::kSameServer;
  Search search = find_primary(progress.deadline);
  if (has_moved(progress)) return Step::kSameServer;
  progress.accepts_standby = !call.needs_primary() || may_read_standby(std::move(search), progress);
  progress.lacks_primary = !progress.accepts_standby;
  if (progress.accepts_standby) return Step::kSameServer;
  progress.any_connected = true;
  progress.note(connections_[current_].endpoint().url(), "is a standby");
  return Step::kNextServer;
}

// Returns true if the call should continue after this error, because of a switch.
bool Caller::follows_switch(const Call& call, const HttpResponse& response, const Error& error,
                            Progress& progress) {
  const bool is_refused = error.code == "standby";
  // A standby may lack a new user, and accepts no session of the primary.
  if (!shared_.cluster->follows() || (!is_refused && response.status != 401)) return false;
  if (has_moved(progress)) return true;
  if (Site("", response.header(kSiteField)).role != "standby") return false;
  const Sites found = find_primary(progress.deadline).sites;
  const bool is_renewal = call.is_urgent && !call.is_write && progress.is_persistent;
  return has_moved(progress) ||
         (is_refused && found >= (is_renewal ? Sites::kUnknown : Sites::kSwitching));
}

// A batch reports the refusal for each operation.
bool Caller::follows_with_batch(const Call& call, const Response& response, Progress& progress) {
  if (response.http.header(kSiteField).empty()) return false;
  const Json document = parse_object(response.http.body).value_or(Json());
  std::optional<Error> refusal;
  bool may_have_written = false;
  for (const Json& result : get_array(document, "results")) {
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
