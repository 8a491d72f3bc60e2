#include "nearest.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "client_impl.hpp"
#include "codec.hpp"

namespace kvstore::client {
namespace {

constexpr std::chrono::seconds kProbeInterval{30};
constexpr std::chrono::seconds kProbeTimeout{2};
constexpr std::chrono::milliseconds kProbeCancelInterval{50};
constexpr size_t kZoneBytesMax = 64;
constexpr const char* kZoneCharacters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";

}  // namespace

Result<std::shared_ptr<NearestServers>> NearestServers::create(const ClientOptions& options,
                                                               std::shared_ptr<TlsContext> tls) {
  const std::string& zone = options.zone;
  if (zone.size() > kZoneBytesMax || zone.find_first_not_of(kZoneCharacters) != zone.npos) {
    return invalid_argument("invalid zone '" + zone +
                            "': use at most 64 letters, digits, '.', '_' and '-'");
  }
  std::vector<Endpoint> servers;
  for (const std::string& server : options.servers) {
    auto endpoint = parse_endpoint(server, !options.tls.empty());
    if (!endpoint) return endpoint.error();
    servers.push_back(std::move(*endpoint));
  }
  return std::make_shared<NearestServers>(options, std::move(servers), std::move(tls));
}

NearestServers::NearestServers(const ClientOptions& options, std::vector<Endpoint> servers,
                               std::shared_ptr<TlsContext> tls)
    : transport_(transport_of(options)),
      zone_(options.zone),
      keyspace_(options.keyspace),
      servers_(std::move(servers)),
      tls_(std::move(tls)),
      distances_(servers_.size()) {}

std::vector<size_t> NearestServers::order(Clock::duration timeout, const CallLimits& limits) {
  const Deadline deadline = Clock::now() + timeout / 4;
  std::unique_lock lock(mutex_);
  if (running_count_ == 0 && Clock::now() >= next_probes_) start_probes();
  const auto has = [this](Tier tier) {
    return std::ranges::count(distances_, tier, &Distance::tier) != 0;
  };
  while (has(Tier::kNotProbed) && !has(Tier::kInZone) && Clock::now() < deadline) {
    if (limits.cancel && limits.cancel->is_cancelled()) break;
    probed_.wait_until(lock, std::min<Deadline>(deadline, Clock::now() + kProbeCancelInterval));
  }
  std::vector<size_t> indexes(servers_.size());
  std::iota(indexes.begin(), indexes.end(), size_t{0});
  std::ranges::sort(indexes, {}, [this](size_t i) { return std::pair(distances_[i], i); });
  return indexes;
}

void NearestServers::demote(size_t index) {
  const std::lock_guard lock(mutex_);
  if (index < distances_.size()) ++distances_[index].failures;
}

void NearestServers::start_probes() {
  next_probes_ = Clock::now() + kProbeInterval;
  probes_.clear();
  for (size_t i = 0; i < servers_.size(); ++i) {
    probes_.push_back(std::async(std::launch::async, [this, i] {
      const Distance distance = probe(servers_[i]);
      const std::lock_guard lock(mutex_);
      distances_[i] = distance;
      --running_count_;
      probed_.notify_all();
    }));
    ++running_count_;
  }
}

NearestServers::Distance NearestServers::probe(const Endpoint& server) {
  // A probe neither logs in nor decides which cluster the client uses.
  const auto connection = transport_.create(
      server, {.cluster = std::make_shared<ClusterPin>(""), .tls = tls_, .keyspace = keyspace_});
  const Deadline deadline = Clock::now() + kProbeTimeout;
  if (connection->connect(deadline, &stop_).has_value()) return {.tier = Tier::kUnreachable};
  HttpRequest request = read_call(kApi + "/health").request;
  request.cancel = &stop_;
  const auto sent = Clock::now();
  const Exchange exchange = connection->exchange(request, deadline);
  if (exchange.end != ExchangeEnd::kResponded) return {.tier = Tier::kUnreachable};
  Distance distance{.tier = Tier::kNotReady, .round_trip = Clock::now() - sent};
  const auto health = parse_object(exchange.response.body);
  if (exchange.response.status != 200 || !health || get_string(*health, "role") == "host")
    return distance;
  distance.tier =
      zone_.empty() || get_string(*health, "zone") == zone_ ? Tier::kInZone : Tier::kReady;
  return distance;
}

}  // namespace kvstore::client
