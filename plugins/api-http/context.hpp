// State shared by all handlers.
#pragma once

#include "exchange.hpp"
#include "options.hpp"
#include "params.hpp"
#include "shared_texts.hpp"
#include "stats/sampler.hpp"
#include "tickets.hpp"

namespace kvstore::http {

// One per started server; outlives every handler.
class Context : public api::Context {
 public:
  // Borrows `options`.
  Context(const api::Setup& setup, const Config& options)
      : api::Context(setup, options, "http", "Open connections, excluding watches.",
                     options.threads),
        config(options),
        stats(engine, host) {}

  const Config& config;
  const StatsSampler stats;
  Tickets tickets;
  SharedTexts texts{this};
  // Health requests that wait for this node to catch up. Probes have no other limit, and must not
  // exhaust the server.
  static constexpr uint64_t kSyncWaitersMax = 16;
  ConcurrencyLimit sync_waiters{kSyncWaitersMax};
};

// Returns a kvs_call with the deadline, flags and credentials of `request`, from which it borrows.
// `deadline_ms` is the timeout to use if the request has none; 0 selects the configured default.
kvs_call make_call(const Context& context, const Request& request, const Params& params,
                   uint64_t deadline_ms = 0);

}  // namespace kvstore::http
