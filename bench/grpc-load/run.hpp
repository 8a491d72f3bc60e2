// Runs one workload and checks the responses.
#pragma once

#include <random>
#include <string>
#include <vector>

#include "connection.hpp"
#include "results.hpp"
#include "values.hpp"
#include "workload.hpp"

namespace kvstore::bench {

// Call prepare(), then measure(), once each.  No other client may write to the server.  A failed
// call counts as an error.  A failed preload, watch or connection throws.
class Run {
 public:
  Run(const Workload& workload, EventLoop* loop, uint16_t port);

  // Writes all keys and starts the watchers.
  void prepare();
  Results measure();

 private:
  // Has one call in flight.
  struct Caller {
    Connection* connection;
    uint64_t index = 0;          // of the key, or of the first key of the page
    uint64_t mod_revision = 0;   // of the key when the request was sent
    uint64_t list_revision = 0;  // 0: the newest
    Clock::time_point started{};
  };

  // The progress at a full second of the run, without the writes that a watcher still lacks.
  struct Sample {
    uint64_t calls;
    uint64_t revision;
  };

  void preload();
  void add_history();
  void start_watchers();
  void start_call(Caller& caller);
  void send(Caller& caller);
  Request request(const Caller& caller);
  void handle_response(Caller& caller, const Response& response);
  bool is_plausible(const Caller& caller, const Response& response) const;
  void handle_second();
  void compact(uint64_t revision);
  uint64_t delivered_revision() const;
  std::string_view next_value() { return values_.next(workload_.value_bytes); }

  const Workload workload_;
  EventLoop& loop_;
  const uint16_t port_;
  Connection& control_;  // for the preload and the compactions
  std::mt19937_64 random_{1};
  Values values_{workload_.value_bytes};
  std::vector<Caller> callers_;
  std::vector<uint64_t> mod_revisions_;    // the newest known one of each key
  std::vector<uint64_t> watch_revisions_;  // of each watcher's last event
  uint64_t revision_ = 0;                  // the newest known one
  uint64_t old_revision_ = 0;              // the one that all lists read; 0: each takes the newest
  uint64_t compacted_revision_ = 0;
  uint64_t in_flight_ = 0;
  uint64_t compactions_in_flight_ = 0;
  Clock::time_point next_due_;  // at a fixed rate
  Clock::time_point deadline_;
  std::vector<Sample> samples_;
  Results results_;
};

}  // namespace kvstore::bench
