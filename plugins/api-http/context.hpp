// State shared by all handlers.
#pragma once

#include <atomic>
#include <memory>

#include "engine.hpp"
#include "exchange.hpp"
#include "options.hpp"
#include "params.hpp"
#include "stats/sampler.hpp"
#include "tickets.hpp"

namespace kvstore::http {

// One per started server; outlives every handler.
struct Context {
  std::shared_ptr<Engine> engine;
  const Config& config;
  const StatsSampler& stats;
  Tickets tickets{};
  std::atomic<uint32_t> sync_waiters{0};  // health requests waiting for this node to catch up

  const sdk::Host& host() const { return engine->host(); }
};

// Returns a kvs_call with the deadline, flags and credentials of `request`, from which it borrows.
// `deadline_ms` is the timeout to use if the request has none; 0 selects the configured default.
kvs_call make_call(const Context& context, const Request& request, const Params& params,
                   uint64_t deadline_ms = 0);

}  // namespace kvstore::http
