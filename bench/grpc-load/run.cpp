#include "run.hpp"

#include <algorithm>
#include <ctime>
#include <iostream>
#include <stdexcept>

namespace kvstore::bench {
namespace {

// Values are consecutive pieces of a random text.  The number of offsets is prime, so that a value
// repeats only after that many calls.
constexpr size_t kValueOffsets = 16'777'213;
constexpr uint64_t kBatchKeysMax = 100;
constexpr uint64_t kBatchBytesMax = 512 << 10;
constexpr uint64_t kPageKeys = 500;
constexpr size_t kIntervalSeconds = 10;
constexpr size_t kCompactSeconds = 30;
constexpr uint64_t kErrorsPrintedMax = 5;

std::string describe(const Response& response) {
  if (!response.error.empty()) return response.error;
  using std::to_string;
  return "unexpected response: revision " + to_string(response.revision) + ", items " +
         to_string(response.items) + ", count " + to_string(response.count) + ", value bytes " +
         to_string(response.value_bytes) + ", mod_revision " + to_string(response.mod_revision) +
         (response.canceled ? ", canceled" : "");
}

}  // namespace

Run::Run(const Workload& workload, uint16_t port)
    : workload_(workload),
      loop_(port),
      control_(loop_.connect()),
      letters_(kValueOffsets + workload.value_bytes, 0),
      mod_revisions_(workload.keys),
      watch_revisions_(workload.watchers) {
  for (char& letter : letters_) letter = static_cast<char>('a' + random_() % 26);
}

void Run::prepare() {
  preload();
  start_watchers();
  for (size_t i = 0; i < workload_.callers; ++i) {
    const size_t connections = workload_.connections;
    callers_.push_back({i < connections ? &loop_.connect() : callers_[i - connections].connection});
    // A first call completes the handshake, which would otherwise be measured.
    ++in_flight_;
    callers_[i].connection->call(get_request(0), [this](const Response&) { --in_flight_; });
  }
  loop_.run_until([this] { return in_flight_ == 0; });
}

void Run::preload() {
  const auto step = std::clamp<uint64_t>(kBatchBytesMax / workload_.value_bytes, 1, kBatchKeysMax);
  for (uint64_t first = 0; first < workload_.keys; first += step) {
    std::vector<std::string_view> values(std::min(step, workload_.keys - first));
    for (std::string_view& value : values) value = next_value();
    ++in_flight_;
    control_.call(batch_request(first, values), [&](const Response& response) {
      if (!response.succeeded) throw std::runtime_error("preload: " + describe(response));
      revision_ = response.revision;
      std::fill_n(&mod_revisions_[first], values.size(), revision_);
      --in_flight_;
    });
    loop_.run_until([this] { return in_flight_ == 0; });
  }
}

void Run::start_watchers() {
  for (uint64_t& seen : watch_revisions_) {
    loop_.connect().call(watch_request(), [this, &seen](const Response& response) {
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
  caller.started = Clock::now();
  if (caller.started >= deadline_) return;
  if (workload_.operation != Operation::kPages) caller.index = random_() % workload_.keys;
  send(caller);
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
      return put_request(caller.index, next_value());
    case Operation::kTxn:
      return update_request(caller.index, caller.mod_revision, next_value());
    case Operation::kGet:
      return get_request(caller.index);
    default:
      return page_request(caller.index, kPageKeys, caller.list_revision);
  }
}

void Run::handle_response(Caller& caller, const Response& response) {
  if (!response.error.empty() || !is_plausible(caller, response)) {
    count_error(describe(response));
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
    caller.index = response.more ? caller.index + kPageKeys : 0;
    caller.list_revision = response.more ? response.revision : 0;
  }
  const std::chrono::duration<float, std::milli> latency = Clock::now() - caller.started;
  results_.latencies_ms.push_back(latency.count());
  start_call(caller);
}

bool Run::is_plausible(const Caller& caller, const Response& response) const {
  if (workload_.operation == Operation::kPut) return response.revision > caller.mod_revision;
  if (workload_.operation == Operation::kTxn) {
    return (response.succeeded ? response.revision : response.mod_revision) > caller.mod_revision;
  }
  const uint64_t count = workload_.operation == Operation::kGet ? 1 : workload_.keys - caller.index;
  const uint64_t items = std::min(count, kPageKeys);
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
  if (second % kCompactSeconds == kCompactSeconds / 2 && second < workload_.seconds) {
    compact(samples_[second - std::min(kCompactSeconds, second / 2)].revision);
  }
}

void Run::compact(uint64_t revision) {
  if (revision == compacted_revision_) return;  // the server would refuse it
  compacted_revision_ = revision;
  ++compactions_in_flight_;
  control_.call(compact_request(revision), [this](const Response& response) {
    --compactions_in_flight_;
    if (!response.error.empty()) return count_error("compaction: " + response.error);
    ++results_.compactions;
  });
}

void Run::count_error(const std::string& text) {
  if (++results_.errors <= kErrorsPrintedMax) std::cerr << "grpc-load: " << text << '\n';
}

// Returns the newest known revision that all watchers have received.
uint64_t Run::delivered_revision() const {
  uint64_t revision = revision_;
  for (const uint64_t seen : watch_revisions_) revision = std::min(revision, seen);
  return revision;
}

std::string_view Run::next_value() {
  letters_offset_ = (letters_offset_ + workload_.value_bytes) % kValueOffsets;
  return std::string_view(letters_).substr(letters_offset_, workload_.value_bytes);
}

}  // namespace kvstore::bench
