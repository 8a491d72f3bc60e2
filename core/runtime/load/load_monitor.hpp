// The recent load of one keyspace on one node: its sources, slow requests and lagging watches.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/types.hpp"
#include "runtime/load/rate_limiter.hpp"
#include "runtime/load/usage_table.hpp"
#include "runtime/load_options.hpp"

namespace kvstore::node::runtime {

struct LoadSource {
  ClientName client;
  Bytes operation;                 // static
  std::optional<kv::Range> range;  // the first, if the request has several
};

struct RequestCost {
  uint64_t keys = 0, bytes = 0;
  uint64_t queue_ns = 0, consensus_ns = 0, storage_ns = 0, sending_ns = 0;

  uint64_t total_ns() const { return queue_ns + consensus_ns + storage_ns + sending_ns; }
};

// All times are from boot_time_ns().  [any-thread]
class LoadMonitor {
 public:
  // A report covers the current period and the previous one.
  static constexpr uint64_t kPeriodNs = 5'000'000'000;
  // For each list of a report.
  static constexpr size_t kReportRows = 40;
  // Each client gets at most one of them.
  static constexpr size_t kSlowPerSecondMax = 10;

  struct LaggingWatch {
    LoadSource source;
    uint64_t revisions;
  };

  LoadMonitor(std::shared_ptr<const LoadOptions> options, const std::string& keyspace)
      : options_(std::move(options)), keyspace_(keyspace), limiter_(options_.get(), keyspace) {}

  RateLimiter& limiter() { return limiter_; }

  void add(const LoadSource& source, const Usage& usage, uint64_t now_ns);
  void record_if_slow(const LoadSource& source, const RequestCost& cost, uint64_t now_ns);
  void set_lagging(std::vector<LaggingWatch> watches);

  // Returns the document of kOwnLoadVerb.  `sort` is "calls", "bytes" or "time".
  std::string report(Bytes sort, uint64_t now_ns);

 private:
  // The parts of a label are separated by NUL.
  struct Period {
    UsageTable users;      // user
    UsageTable addresses;  // address, user
    UsageTable prefixes;   // user, operation and, with a range, the prefix
  };
  // Usage that has not reached `current_` yet.  Threads rarely share one, so a call costs a single
  // lookup in memory that no other core has touched.
  struct alignas(64) Shard {
    std::mutex mutex;    // guards the following; lock it after mutex_
    UsageTable sources;  // address, user, operation and, with a range, the prefix
    std::string label;   // a reused buffer
  };
  struct SlowRequest {
    LoadSource source;
    RequestCost cost;
    uint64_t at_ns, unix_ms;
  };

  static constexpr size_t kShards = 16, kShardRows = 128;

  // Both need mutex_.
  void collect(Shard* shard);
  void advance(uint64_t now_ns);

  const std::shared_ptr<const LoadOptions> options_;
  const std::string keyspace_;
  RateLimiter limiter_;
  std::atomic<uint64_t> period_{0};  // changes under mutex_
  std::array<Shard, kShards> shards_;

  std::mutex mutex_;  // guards the following
  Period current_, previous_;
  std::deque<SlowRequest> slow_;  // the newest first
  uint64_t skipped_slow_ = 0;     // since the newest
  std::vector<LaggingWatch> lagging_;
};

}  // namespace kvstore::node::runtime
