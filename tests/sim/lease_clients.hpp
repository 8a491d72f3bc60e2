// Clients that continuously use leases and TTLs. They check that each key expires eventually but
// never early, measured from when the last answered request was sent.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "sim/checker.hpp"
#include "support/sim/sim_cluster.hpp"

namespace kvstore::sim {

// Each client runs one lifecycle after another: of a lease with a key (granted, kept alive, left
// alone or revoked and granted again), or of a key with a TTL (put, overwritten with and without
// one).
class LeaseClients {
 public:
  LeaseClients(SimCluster* cluster, Checker* checker, uint64_t count);

  void start();
  // Stops starting new lifecycles.
  void finish() { finishing_ = true; }
  bool idle() const { return open_ == 0; }
  // Call after every simulation step.
  void look();
  // Whether everything that should expire is gone from every member.
  bool all_ended();
  std::string standing() const;

 private:
  // A key that was put and acknowledged.
  struct Watched {
    std::string key;
    raft::Index put_at;
    uint64_t safe_until_us = 0;
    uint64_t gone_us = 0;  // when first seen absent; 0: not yet
  };
  struct Life {
    size_t client = 0;
    uint64_t lease = 0;
    uint64_t ttl_ms = 0;
    uint64_t turns = 0;  // keep-alives or overwrites that are left
    std::shared_ptr<Watched> watched;
  };
  using LifePtr = std::shared_ptr<Life>;
  using Answer = std::function<void(const node::ControlOutcome&)>;
  using Put = std::function<void(const node::ProposalOutcome&)>;

  void live(size_t client);
  void end(const LifePtr& life);
  void later(uint64_t delay_us, std::function<void()> action);
  void call(const std::string& verb, const std::string& json, Answer answer);
  void put(const LifePtr& life, uint64_t ttl_ms, Put done);
  void propose(size_t node, const kv::Command& command, bool may_forward, Put done);
  size_t some_node();

  void begin_lease(const LifePtr& life);
  void use_lease(const LifePtr& life, uint64_t sent_us);
  void go_on_with_lease(const LifePtr& life);
  void revoke(const LifePtr& life);
  void grant_anew(const LifePtr& life, size_t leader);
  void begin_ttl(const LifePtr& life);
  void go_on_with_ttl(const LifePtr& life);
  void clean(const LifePtr& life);

  void keep(Watched* watched, uint64_t sent_us, uint64_t ttl_ms);
  void forget(const LifePtr& life);
  void check_watched(const Watched& watched);
  void require_end(const Watched& watched);
  void look_at(SimNode& node);

  SimCluster* cluster_;
  Checker* checker_;
  std::vector<uint64_t> fixed_;  // the lease id that each client chooses
  uint64_t last_fixed_ = 0;
  size_t open_ = 0;
  bool finishing_ = false;
  uint64_t last_key_ = 0;
  uint64_t fastest_percent_ = 100;  // speed of the fastest node clock
  std::vector<std::shared_ptr<Watched>> watched_;
  // Keys whose last put has no TTL and an unknown outcome: it may be applied after the cleanup.
  std::set<std::string> may_stay_;
  std::map<size_t, std::pair<uint64_t, raft::Index>> seen_;  // by node: incarnation, applied index
};

}  // namespace kvstore::sim
