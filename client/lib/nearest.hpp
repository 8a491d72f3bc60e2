// Orders the configured servers for ReadFrom::kNearest.
#pragma once

#include <condition_variable>
#include <future>
#include <mutex>
#include <string>
#include <vector>

#include "http.hpp"

namespace kvstore::client {

// Probes all servers in parallel with a health request, which a node serves without asking others.
// Thread-safe: the clients of a pool share one.
class NearestServers {
 public:
  // Does not connect.  Errors: kInvalidArgument.
  static Result<std::shared_ptr<NearestServers>> create(const ClientOptions& options,
                                                        std::shared_ptr<TlsContext> tls);

  NearestServers(const ClientOptions& options, std::vector<Endpoint> servers,
                 std::shared_ptr<TlsContext> tls);
  // Waits for the probes that are still connecting.
  ~NearestServers() { stop_.cancel(); }

  // Returns the indexes of all servers, nearest first, and starts new probes if they are due. Waits
  // only during the first probes: until the nearest is known, for at most a quarter of `timeout`.
  std::vector<size_t> order(Clock::duration timeout, const CallLimits& limits);
  // Moves a server that failed behind the others, until its next probe.  Ignores other indexes.
  void demote(size_t index);

 private:
  enum class Tier { kInZone, kReady, kNotReady, kNotProbed, kUnreachable };
  struct Distance {
    uint64_t failures = 0;
    Tier tier = Tier::kNotProbed;
    Clock::duration round_trip{};
    auto operator<=>(const Distance&) const = default;
  };

  void start_probes();  // requires mutex_
  Distance probe(const Endpoint& server);

  const Transport transport_;
  const std::string zone_, keyspace_;
  const std::vector<Endpoint> servers_;
  const std::shared_ptr<TlsContext> tls_;
  CancelState stop_;

  std::mutex mutex_;  // guards the members below
  std::condition_variable probed_;
  std::vector<Distance> distances_;  // of each server
  Deadline next_probes_{};
  size_t running_count_ = 0;
  std::vector<std::future<void>> probes_;  // last, so that their threads end first
};

}  // namespace kvstore::client
