#include "run.hpp"

#include <algorithm>
#include <ctime>
#include <stdexcept>

namespace kvstore::bench {
namespace {

constexpr size_t kKeyBytes = 42;
constexpr std::string_view kPrefix = "/registry/pods/bench/";
constexpr uint64_t kHistoryCallsMax = 256;
constexpr size_t kIntervalSeconds = 10;
constexpr size_t kCompactSeconds = 30;

// Keys sort in the order of their indexes.
std::string key(uint64_t index) {
  const std::string digits = std::to_string(index);
  return std::string(kPrefix).append(kKeyBytes - kPrefix.size() - digits.size(), '0') + digits;
}

}  // namespace

Run::Run(const Workload& workload, EventLoop* loop, uint16_t port)
    : workload_(workload),
      loop_(*loop),
      port_(port),
      control_(loop_.connect(port)),
      mod_revisions_(workload.keys),
      watch_revisions_(workload.watchers) {}

void Run::prepare() {
  preload();
  if (workload_.later_puts != 0) add_history();
  start_watchers();
  for (size_t i = 0; i < workload_.callers; ++i) {
    const size_t connections = workload_.connections;
    callers_.push_back(
        {i < connections ? &loop_.connect(port_) : callers_[i - connections].connection});
    // A first call completes the handshake, which would otherwise be measured.
    ++in_flight_;
    callers_[i].connection->call(get_request(key(0)), [this](const Response&) { --in_flight_; });
  }
  loop_.run_until([this] { return in_flight_ == 0; });
}

void Run::preload() {
  const uint64_t step = batch_size(workload_.value_bytes);
  for (uint64_t first = 0; first < workload_.keys; first += step) {
    Batch batch(std::min(step, workload_.keys - first));
    for (size_t i = 0; i < batch.size(); ++i) batch[i] = {key(first + i), next_value()};
    ++in_flight_;
    control_.call(batch_request(batch), [&](const Response& response) {
      if (!response.succeeded) throw std::runtime_error("preload: " + describe(response));
      revision_ = response.revision;
      std::fill_n(&mod_revisions_[first], batch.size(), revision_);
      --in_flight_;
    });
    loop_.run_until([this] { return in_flight_ == 0; });
  }
}

void Run::add_history() {
  old_revision_ = revision_;
  for (uint64_t i = 0; i < workload_.later_puts; ++i) {
    ++in_flight_;
    const std::string name = key(random_() % workload_.keys);
    control_.call(put_request(name, next_value()), [this](const Response& response) {
      if (!response.error.empty()) throw std::runtime_error("preload: " + response.error);
      --in_flight_;
    });
    loop_.run_until([this] { return in_flight_ < kHistoryCallsMax; });
  }
  loop_.run_until([this] { return in_flight_ == 0; });
}

void Run::start_watchers() {
  for (uint64_t& seen : watch_revisions_) {
    loop_.connect(port_).call(watch_request(kPrefix, 0), [this, &seen](const Response& response) {
      if (seen == 0) seen = revision_;  // the first message confirms the watch
      seen += response.items;           // each revision has one event
      results_.events += response.items;
      if (!response.error.empty() || response.canceled ||
          (response.items > 0 && response.mod_revision != seen) ||
          response.value_bytes != 2 * response.items * workload_.value_bytes) {
        throw std::runtime_error("watch: " + describe(response));
      }
    });
  }
  loop_.run_until([this] { return delivered_revision() == revision_; });
}

Results Run::measure() {
  const std::clock_t cpu_started = std::clock();
  const Clock::time_point started = Clock::now();
  const auto elapsed = [&] {
    return std::chrono::duration<double>(Clock::now() - started).count();
  };
  next_due_ = started;
  deadline_ = started + std::chrono::seconds(workload_.seconds);
  for (Caller& caller : callers_) start_call(caller);
  for (uint64_t second = 0; second <= workload_.seconds; ++second) {
    loop_.run_until([&] { return elapsed() >= static_cast<double>(second); });
    handle_second();
  }
  // The clock runs until the watchers have all events, so that a backlog lowers the rate.
  loop_.run_until([this] { return in_flight_ == 0 && delivered_revision() == revision_; });
  results_.seconds = elapsed();
  results_.cpu_seconds = static_cast<double>(std::clock() - cpu_started) / CLOCKS_PER_SEC;
  loop_.run_until([this] { return compactions_in_flight_ == 0; });
  return std::move(results_);
}

void Run::start_call(Caller& caller) {
  // At a fixed rate, the latency includes any wait for a free caller.
  caller.started = workload_.rate == 0 ? Clock::now() : next_due_;
  if (caller.started >= deadline_) return;
  if (workload_.operation != Operation::kPages) caller.index = random_() % workload_.keys;
  if (old_revision_ != 0) caller.list_revision = old_revision_;
  if (workload_.rate == 0) return send(caller);
  ++in_flight_;
  loop_.at(next_due_, [this, &caller] {
    --in_flight_;
    send(caller);
  });
  next_due_ = after(next_due_, 1 / static_cast<double>(workload_.rate));
}

void Run::send(Caller& caller) {
  ++in_flight_;
  caller.mod_revision = mod_revisions_[caller.index];
  caller.connection->call(request(caller), [this, &caller](const Response& response) {
    --in_flight_;
    handle_response(caller, response);
  });
}

Request Run::request(const Caller& caller) {
  switch (workload_.operation) {
    case Operation::kPut:
      return put_request(key(caller.index), next_value());
    case Operation::kTxn:
      return update_request(key(caller.index), caller.mod_revision, next_value());
    case Operation::kGet:
      return get_request(key(caller.index));
    case Operation::kCount:
      return count_request(kPrefix);
    default:
      // A client continues a list directly after the last key that it received.
      const bool continues = caller.list_revision != 0 && caller.index != 0;
      return page_request(kPrefix, continues ? key(caller.index - 1) + '\0' : key(caller.index),
                          workload_.page_keys, caller.list_revision);
  }
}

void Run::handle_response(Caller& caller, const Response& response) {
  if (!response.error.empty() || !is_plausible(caller, response)) {
    results_.count_error(describe(response));
    return start_call(caller);
  }
  revision_ = std::max(revision_, response.revision);
  uint64_t& mod_revision = mod_revisions_[caller.index];
  if (workload_.operation == Operation::kTxn && !response.succeeded) {
    ++results_.retries;  // another caller has changed the key
    mod_revision = std::max(mod_revision, response.mod_revision);
    return send(caller);
  }
  if (workload_.operation == Operation::kPut || workload_.operation == Operation::kTxn) {
    mod_revision = std::max(mod_revision, response.revision);
    results_.value_bytes += workload_.value_bytes;
  } else if (workload_.operation == Operation::kPages) {
    caller.index = response.more ? caller.index + workload_.page_keys : 0;
    caller.list_revision = response.more ? response.revision : 0;
  }
  results_.latencies_ms.push_back(milliseconds_since(caller.started));
  start_call(caller);
}

bool Run::is_plausible(const Caller& caller, const Response& response) const {
  if (workload_.operation == Operation::kPut) return response.revision > caller.mod_revision;
  if (workload_.operation == Operation::kCount) return response.count == workload_.keys;
  if (workload_.operation == Operation::kTxn) {
    return (response.succeeded ? response.revision : response.mod_revision) > caller.mod_revision;
  }
  const uint64_t count = workload_.operation == Operation::kGet ? 1 : workload_.keys - caller.index;
  const uint64_t items = std::min(count, workload_.page_keys);
  return response.count == count && response.items == items && response.more == (items < count) &&
         response.value_bytes == items * workload_.value_bytes &&
         response.mod_revision == mod_revisions_[caller.index + items - 1];
}

void Run::handle_second() {
  const size_t second = samples_.size();
  const uint64_t calls = results_.latencies_ms.size();
  const uint64_t delivered = delivered_revision();
  samples_.push_back({calls - std::min(calls, revision_ - delivered), delivered});
  if (second > 0 && second % kIntervalSeconds == 0) {
    const uint64_t done = samples_[second].calls - samples_[second - kIntervalSeconds].calls;
    results_.rates.push_back(static_cast<double>(done) / kIntervalSeconds);
  }
  if (second % kCompactSeconds == kCompactSeconds / 2 && second < workload_.seconds &&
      old_revision_ == 0) {
    compact(samples_[second - std::min(kCompactSeconds, second / 2)].revision);
  }
}

void Run::compact(uint64_t revision) {
  if (revision == compacted_revision_) return;  // the server would refuse it
  compacted_revision_ = revision;
  ++compactions_in_flight_;
  control_.call(compact_request(revision), [this](const Response& response) {
    --compactions_in_flight_;
    if (!response.error.empty()) return results_.count_error("compaction: " + response.error);
    ++results_.compactions;
  });
}

// Returns the newest known revision that all watchers have received.
uint64_t Run::delivered_revision() const {
  uint64_t revision = revision_;
  for (const uint64_t seen : watch_revisions_) revision = std::min(revision, seen);
  return revision;
}

}  // namespace kvstore::bench
