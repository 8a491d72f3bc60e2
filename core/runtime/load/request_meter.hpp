// Measures one request for the LoadMonitor, and charges it to its client's Allowance.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>

#include <kvstore/abi/api.h>

#include "node/requests.hpp"
#include "runtime/load/load_monitor.hpp"

namespace kvstore::node::runtime {

// Returns the client as far as the call shows it.  An authenticated user takes precedence.
ClientName client_of(const kvs_call& call);

// Lifecycle: admit(), any other functions, finish().  Without admit(), nothing is recorded.
// Concurrency: one thread at a time.
class RequestMeter {
 public:
  enum class Kind : uint8_t {
    kLimited,  // a rate limit may refuse it, unless kvs_call.exempt is set
    kExempt,
    kUntimed,  // also exempt; it may wait on purpose, so its duration means nothing
    kFree,     // also exempt, and its bytes do not count; a backup must not block its own agent
  };
  using Phase = uint64_t RequestCost::*;

  // `operation` must be static.
  RequestMeter(LoadMonitor* monitor, const kvs_call& call, Bytes operation, Kind kind);

  // Returns BUSY, and sets *retry_after_ms, if the client is over its limit.  `user` may be empty.
  Status admit(const kv::auth::Rules& rules, Bytes user, uint64_t* retry_after_ms);

  // Only the first call has an effect.
  template <typename Range>
  void describe(Bytes operation, Range&& range) {
    if (is_described()) return;
    source_.operation = operation;
    source_.range = std::forward<Range>(range);
  }
  bool is_described() const { return source_.range.has_value(); }
  // Call it before admit().
  void describe(const kv::Txn& txn);
  void add(uint64_t keys, uint64_t bytes);
  // Each operation of a batch or a transaction counts as a call against a rate limit.
  void add_operation() { ++operations_; }
  // Counts the time since the previous call as `phase`.
  void end_phase(Phase phase);

  void finish(Phase last);
  void finish(const ProposalOutcome& outcome);

 private:
  void charge(uint64_t now_ns);
  void report();

  // end_phase() often runs on another core, so what it needs comes first and is contiguous.
  const bool was_counted_;  // as a call; only its bytes can still refuse it
  const Kind kind_;
  bool is_running_ = false;
  uint64_t operations_ = 0;
  uint64_t charged_operations_;  // a request that continues another has not paid for its first
  uint64_t phase_begin_ns_;
  uint64_t reported_at_ns_ = phase_begin_ns_;
  std::shared_ptr<Allowance> allowance_;  // null: no limit
  RequestCost cost_;
  uint64_t charged_bytes_ = 0;
  Usage reported_;
  LoadMonitor* const monitor_;
  LoadSource source_;
};
using MeterPtr = std::shared_ptr<RequestMeter>;

}  // namespace kvstore::node::runtime
