#include "kubernetes.hpp"

#include <algorithm>
#include <ctime>
#include <stdexcept>
#include <utility>

namespace kvstore::bench {
namespace {

constexpr int kApiServers = 3;
constexpr uint64_t kPodsPerNode = 30;

// Calls per second and node.
constexpr double kLeaseRate = 1.0 / 10;
constexpr double kStatusRate = 1.0 / 300;
constexpr double kNewPodRate = 0.02;
constexpr double kUpdatesPerPod = 5;
constexpr double kEventRate = 0.08;
constexpr double kGetRate = 0.02;
constexpr double kConsistentListRate = 0.002;

constexpr uint64_t kEventTtlSeconds = 3660;
constexpr double kLeaseReuseSeconds = 60;
constexpr double kEventsPerLeaseMax = 1000;
constexpr double kCompactionSeconds = 300;

// A call that etcd has forwarded to the dead leader fails only after 7 s.
constexpr std::chrono::seconds kFailover{10};
constexpr std::chrono::seconds kAfterFailover{5};
constexpr uint64_t kPreloadCallsMax = 8;
constexpr double kLagSampleSeconds = 0.02;

void ignore(const Response&) {}

}  // namespace

// Consecutive ids are far apart, like generated names.
std::string Kubernetes::Type::key(uint64_t id) const {
  return prefix + "namespace-" + std::to_string(id % namespaces) + "/object-" +
         std::to_string(id * 0x9e3779b97f4a7c15U);
}

uint64_t Kubernetes::Type::checksum() const {
  uint64_t sum = 0;
  for (const Object& object : idle) sum += object.mod_revision;
  return sum;
}

Kubernetes::Kubernetes(const Options& options, EventLoop* loop, uint16_t first_port)
    : options_(options),
      events_per_lease_(static_cast<uint64_t>(
          std::min(kEventsPerLeaseMax,
                   kLeaseReuseSeconds * kEventRate * static_cast<double>(options.nodes)))),
      loop_(*loop) {
  const auto on_error = [this](const std::string& text, Clock::time_point began) {
    if (!overlaps_failover(began)) results_.count_error(text);
  };
  std::vector<uint16_t> ports(kApiServers);
  for (uint16_t& port : ports) port = first_port++;
  for (int server = 0; server < kApiServers; ++server) {
    for (Type* type : {&leases_, &nodes_, &pods_, &events_})
      type->clients.emplace_back(loop, ports, type->prefix, on_error);
    std::ranges::rotate(ports, ports.begin() + 1);
  }
}

// ---- The state of a cluster that has run for an hour

void Kubernetes::prepare() {
  preload(leases_, options_.nodes, 0);
  preload(nodes_, options_.nodes, 0);
  preload(pods_, options_.nodes * kPodsPerNode, 0);
  const double lease_seconds =
      static_cast<double>(events_per_lease_) / (kEventRate * static_cast<double>(options_.nodes));
  // The events that expire first come last, so that they outlast the preload.
  for (auto left = static_cast<int>(kEventTtlSeconds / lease_seconds); left > 0; --left) {
    const uint64_t lease = ++last_id_;
    if (event_lease_ == 0) event_lease_ = lease;
    const auto ttl_seconds = static_cast<uint64_t>(5 + (left - 1) * lease_seconds);
    events_.clients.front().call(grant_request(lease, ttl_seconds), ignore);
    loop_.run_until([this] { return calls_in_flight() == 0; });
    preload(events_, events_per_lease_, lease);
  }
  loop_.run_until([this] { return calls_in_flight() == 0; });
  next_compacted_revision_ = revision_;
  for (Type* type : cached_) {
    for (TypeClient& client : type->clients) client.watch({revision_, type->checksum()});
  }
}

void Kubernetes::preload(Type& type, uint64_t count, uint64_t lease) {
  while (count != 0) {
    const uint64_t first = last_id_ + 1;
    Batch batch(std::min(count, batch_size(type.value_bytes)));
    for (auto& pair : batch) pair = {type.key(++last_id_), values_.next(type.value_bytes)};
    count -= batch.size();
    const auto remember = [=, this, &type, last = last_id_](const Response& response) {
      if (!response.succeeded) throw std::runtime_error("preload: " + describe(response));
      revision_ = std::max(revision_, response.revision);
      if (&type == &events_) return;
      for (uint64_t id = first; id <= last; ++id) type.idle.push_back({id, response.revision});
    };
    any_client(type).call(batch_request(batch, lease), remember);
    loop_.run_until([this] { return calls_in_flight() < kPreloadCallsMax; });
  }
}

// ---- The schedule

Results Kubernetes::measure(const std::function<void(uint64_t)>& kill_leader) {
  const std::clock_t cpu_started = std::clock();
  started_ = Clock::now();
  loop_.at(after(started_, shortened(1.5 * kCompactionSeconds)), [this] {
    for (Type* type : cached_) type->clients.front().restart();
  });
  const Clock::time_point kill_due = after(started_, shortened(3.25 * kCompactionSeconds));
  loop_.at(kill_due, [&] {
    killed_ = Clock::now();
    kill_leader(results_.latencies_ms.size());
  });
  end_ = kill_due + kFailover + kAfterFailover;
  start_requests();
  start_periodic_work();
  loop_.run_until(
      [this] { return results_.errors != 0 || (Clock::now() >= end_ && calls_in_flight() == 0); });
  results_.seconds = std::chrono::duration<double>(Clock::now() - started_).count();
  results_.cpu_seconds = static_cast<double>(std::clock() - cpu_started) / CLOCKS_PER_SEC;
  for (Type* type : cached_) {
    if (results_.errors == 0) check_objects(*type);
  }
  return std::move(results_);
}

void Kubernetes::start_requests() {
  at_rate(kLeaseRate, [this](auto due) { change(leases_, /*deletes=*/false, due); });
  at_rate(kStatusRate, [this](auto due) { change(nodes_, /*deletes=*/false, due); });
  at_rate(kNewPodRate, [this](auto due) { write(pods_, {++last_id_, 0}, /*deletes=*/false, due); });
  at_rate(kNewPodRate * kUpdatesPerPod,
          [this](auto due) { change(pods_, /*deletes=*/false, due); });
  at_rate(kNewPodRate, [this](auto due) { change(pods_, /*deletes=*/true, due); });
  at_rate(kEventRate, [this](auto due) { create_event(due); });
  at_rate(kGetRate, [this](auto) {
    if (pods_.idle.empty()) return;
    const std::string key = pods_.key(pods_.idle[random_() % pods_.idle.size()].id);
    any_client(pods_).call(get_request(key), ignore);
  });
  at_rate(kConsistentListRate,
          [this](auto) { any_client(*cached_[random_() % cached_.size()]).await_fresh_cache(); });
}

void Kubernetes::start_periodic_work() {
  // Each timer has its own generator, so that every run has the same schedule.
  const auto every = [this](double min, double max, const Action& action) {
    const auto pause = [=, this, own = std::make_shared<std::mt19937_64>(random_())] {
      return shortened(std::uniform_real_distribution(min, max)(*own));
    };
    repeat(after(started_, pause() * std::uniform_real_distribution()(random_)), pause, action);
  };
  const auto compaction_pause = [this] { return shortened(kCompactionSeconds); };
  repeat(after(started_, compaction_pause()), compaction_pause, [this](auto) { compact(); });
  for (TypeClient& client : events_.clients)
    every(60, 132, [this, &client](auto) { client.call(count_request(events_.prefix), ignore); });
  const auto sample_pause = [] { return kLagSampleSeconds; };
  for (Type* type : cached_) {
    for (TypeClient& client : type->clients)
      every(300, 450, [&client](auto) { client.check_cache(); });
    repeat(started_, sample_pause, [this, type](auto) { measure_lag(*type); });
  }
}

void Kubernetes::repeat(Clock::time_point due, const std::function<double()>& pause_seconds,
                        const Action& action) {
  if (due >= end_) return;
  loop_.at(due, [=, this] {
    action(due);
    repeat(after(due, pause_seconds()), pause_seconds, action);
  });
}

// The calls of independent clients form a Poisson process.
void Kubernetes::at_rate(double per_node, const Action& action) {
  const auto pause = [this, rate = per_node * static_cast<double>(options_.nodes)] {
    return std::exponential_distribution(rate)(random_);
  };
  repeat(after(started_, pause()), pause, action);
}

// ---- Calls

void Kubernetes::change(Type& type, bool deletes, Clock::time_point due) {
  if (type.idle.empty()) {
    if (!overlaps_failover(due))
      results_.count_error(type.prefix + ": every object has a pending write");
    return;
  }
  const Object object = std::exchange(type.idle[random_() % type.idle.size()], type.idle.back());
  type.idle.pop_back();
  write(type, object, deletes, due);
}

void Kubernetes::write(Type& type, Object object, bool deletes, Clock::time_point due) {
  const std::string key = type.key(object.id);
  Request request = deletes
                        ? delete_request(key, object.mod_revision)
                        : update_request(key, object.mod_revision, values_.next(type.value_bytes));
  any_client(type).call(std::move(request), [=, this, &type](const Response& response) {
    if (!response.error.empty()) return type.idle.push_back({object.id, object.mod_revision, true});
    if (!response.succeeded) {
      // Only a write that failed in the failover can have changed the object.
      if (!object.may_have(response.mod_revision))
        return results_.count_error(key + ": " + describe(response));
      ++results_.retries;
      return write(type, {object.id, response.mod_revision, true}, deletes, due);
    }
    if (!deletes) type.idle.push_back({object.id, response.revision});
    if (!deletes || object.mod_revision != 0) {
      type.unseen[response.revision] = Clock::now();
      type.newest_event = std::max(type.newest_event, response.revision);
    }
    count_write(response, deletes ? 0 : type.value_bytes, due);
  });
}

void Kubernetes::create_event(Clock::time_point due) {
  TypeClient& client = any_client(events_);
  if (event_count_++ % events_per_lease_ == 0) {
    const uint64_t lease = ++last_id_;
    client.call(grant_request(lease, kEventTtlSeconds), [this, lease](const Response& response) {
      if (response.error.empty()) event_lease_ = lease;
    });
  }
  const std::string_view value = values_.next(events_.value_bytes);
  client.call(update_request(events_.key(++last_id_), 0, value, event_lease_),
              [this, due](const Response& response) {
                if (response.succeeded) count_write(response, events_.value_bytes, due);
              });
}

void Kubernetes::count_write(const Response& response, uint64_t value_bytes,
                             Clock::time_point due) {
  revision_ = std::max(revision_, response.revision);
  if (overlaps_failover(due)) return;
  results_.value_bytes += value_bytes;
  results_.latencies_ms.push_back(milliseconds_since(due));
}

void Kubernetes::compact() {
  if (next_compacted_revision_ == revision_) return;  // the next round would repeat it
  const uint64_t revision = std::exchange(next_compacted_revision_, revision_);
  events_.clients.front().call(compact_request(revision), [this](const Response& response) {
    if (response.error.empty()) ++results_.compactions;
  });
}

// The lag of a cache is the age of the oldest acknowledged write that it lacks.
void Kubernetes::measure_lag(Type& type) {
  uint64_t seen_by_all = UINT64_MAX;
  for (const TypeClient& client : type.clients) {
    seen_by_all = std::min(seen_by_all, client.revision());
    const auto oldest = type.unseen.upper_bound(client.revision());
    if (oldest == type.unseen.end()) continue;
    Clock::time_point since = std::max(oldest->second, client.watching_since());
    if (overlaps_failover(since)) since = killed_ + kFailover;
    if (since < Clock::now())
      results_.lag_ms = std::max(results_.lag_ms, milliseconds_since(since));
  }
  type.unseen.erase(type.unseen.begin(), type.unseen.upper_bound(seen_by_all));
}

// The store must have the last acknowledged write of each object, and so must the caches.
void Kubernetes::check_objects(Type& type) {
  for (Object& object : type.idle) {
    if (!object.is_in_doubt) continue;
    any_client(type).call(get_request(type.key(object.id)), [&object](const Response& now) {
      if (object.may_have(now.mod_revision)) object.mod_revision = now.mod_revision;
    });
  }
  loop_.run_until([this] { return calls_in_flight() == 0; });
  any_client(type).list(0, [&](TypeClient::Summary listed) {
    if (listed.revision != 0 && listed.checksum != type.checksum())
      results_.count_error(type.prefix + ": the objects differ from the acknowledged writes");
  });
  const auto is_current = [&](const TypeClient& client) {
    return client.revision() >= type.newest_event;
  };
  const Clock::time_point due = Clock::now() + kFailover;
  loop_.run_until(
      [&] { return std::ranges::all_of(type.clients, is_current) || Clock::now() >= due; });
  for (TypeClient& client : type.clients) {
    if (!is_current(client)) results_.count_error(type.prefix + ": a watch lacks the last event");
    client.check_cache();
  }
  loop_.run_until([this] { return calls_in_flight() == 0; });
}

uint64_t Kubernetes::calls_in_flight() const {
  uint64_t sum = 0;
  for (const Type* type : {&leases_, &nodes_, &pods_, &events_}) {
    for (const TypeClient& client : type->clients) sum += client.calls_in_flight();
  }
  return sum;
}

bool Kubernetes::overlaps_failover(Clock::time_point began) const {
  return Clock::now() >= killed_ && began < killed_ + kFailover;
}

}  // namespace kvstore::bench
