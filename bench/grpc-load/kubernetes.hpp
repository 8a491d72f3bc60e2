// The calls of a Kubernetes cluster with three API servers.  ../README.md describes them.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "results.hpp"
#include "type_client.hpp"
#include "values.hpp"

namespace kvstore::bench {

// Call prepare(), then measure(), once each.  A failed preload throws.
class Kubernetes {
 public:
  struct Options {
    uint64_t nodes = 5000;
    uint64_t speedup = 1;  // divides the periods of compactions, counts and checks of the cache
  };

  // The three members listen on consecutive ports.
  Kubernetes(const Options& options, EventLoop* loop, uint16_t first_port);

  void prepare();
  // Calls `kill_leader` once, with the number of writes so far, unless the run has already failed.
  Results measure(const std::function<void(uint64_t)>& kill_leader);

 private:
  struct Object {
    uint64_t id;
    uint64_t mod_revision;     // 0: it does not exist
    bool is_in_doubt = false;  // its last write failed, but may have taken effect

    // Returns true if such a write explains this mod_revision.
    bool may_have(uint64_t found) const {
      return is_in_doubt && (found == 0 || found >= mod_revision);
    }
  };
  struct Type {
    std::string prefix;
    uint64_t value_bytes;
    uint64_t namespaces;
    std::deque<TypeClient> clients{};  // one for each API server
    std::vector<Object> idle{};        // the objects without a write in flight
    // When the writes that some cache still lacks were acknowledged, by revision.
    std::map<uint64_t, Clock::time_point> unseen{};
    uint64_t newest_event = 0;  // its revision

    std::string key(uint64_t id) const;
    uint64_t checksum() const;  // of the idle objects
  };
  using Action = std::function<void(Clock::time_point due)>;

  void preload(Type& type, uint64_t count, uint64_t lease);
  void start_requests();
  void start_periodic_work();
  void repeat(Clock::time_point due, const std::function<double()>& pause_seconds,
              const Action& action);
  void at_rate(double per_node, const Action& action);

  void change(Type& type, bool deletes, Clock::time_point due);
  void write(Type& type, Object object, bool deletes, Clock::time_point due);
  void create_event(Clock::time_point due);
  void count_write(const Response& response, uint64_t value_bytes, Clock::time_point due);
  void compact();
  void measure_lag(Type& type);
  void check_objects(Type& type);

  TypeClient& any_client(Type& type) { return type.clients[random_() % type.clients.size()]; }
  uint64_t calls_in_flight() const;
  bool overlaps_failover(Clock::time_point began) const;
  double shortened(double seconds) const { return seconds / static_cast<double>(options_.speedup); }

  const Options options_;
  const uint64_t events_per_lease_;
  EventLoop& loop_;
  Type leases_{"/registry/leases/", 870, 1};
  Type nodes_{"/registry/minions/", 55'000, 1};
  Type pods_{"/registry/pods/", 15'000, 100};
  Type events_{"/registry/events/", 1000, 100};
  const std::array<Type*, 3> cached_{&leases_, &nodes_, &pods_};
  Values values_{nodes_.value_bytes};
  std::mt19937_64 random_{1};
  uint64_t last_id_ = 0;  // of objects and leases
  uint64_t event_lease_ = 0;
  uint64_t event_count_ = 0;
  uint64_t revision_ = 0;  // the newest known one
  uint64_t next_compacted_revision_ = 0;
  Clock::time_point started_, killed_ = Clock::time_point::max(), end_;
  Results results_;
};

}  // namespace kvstore::bench
