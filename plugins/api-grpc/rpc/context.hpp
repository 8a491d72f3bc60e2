// The state that the calls of one started plugin share.
#pragma once

#include <atomic>
#include <coroutine>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "api/concurrency_limit.hpp"
#include "api/context.hpp"
#include "api/keyspace_cache.hpp"
#include "net/memory_charge.hpp"
#include "options.hpp"
#include "rpc/change.hpp"
#include "rpc/count_cache.hpp"

namespace kvstore::grpc {

using api::Scheduler;
using net::MemoryCharge;

struct EtcdHealthMetrics;
class EtcdMetrics;
class RequestMetrics;
class Router;

// A recent view of this node; see refresh_node().
struct NodeInfo {
  uint64_t group = 0;       // of the keyspace that the rest describes
  uint64_t cluster_id = 0;  // from the UUID and the group; 0: the node has no cluster yet
  uint64_t member_id = 0;
  std::string cluster_uuid;
  uint64_t revision = 0;
  bool has_leader = false;
  bool is_catching_up = false;  // for the first time, so that the engine refuses clients
  uint64_t refreshed_ns = 0;
  bool is_refreshing = false;
  std::vector<std::coroutine_handle<>> waiters;  // for the refresh in progress
};

inline void raise_to(std::atomic<uint64_t>* number, uint64_t to) {
  uint64_t known = *number;
  while (known < to && !number->compare_exchange_weak(known, to)) continue;
}

// The state shared by the calls of one keyspace.  [any-thread]
struct KeyspaceState : api::Keyspace {
  CountCache counts;
  RecentChanges changes;
  // The newest revision that a transaction has returned, and that catch_up() has waited for.
  std::atomic<uint64_t> written_revision{0}, awaited_revision{0};
  std::atomic<uint64_t> term{0};  // the newest that a transaction or a status has shown
};

// [any-thread]
class Context : public api::Context {
 public:
  // Keeps all but the first argument.
  Context(const api::Setup& setup, const Options& own_options, RequestMetrics* request_metrics)
      : api::Context(setup, own_options, "grpc", "Open connections."),
        options(own_options),
        metrics(request_metrics) {}

  void add_loop(net::EventLoop* loop) override {
    api::Context::add_loop(loop);
    nodes.emplace_back();
  }

  const Options& options;
  const Router* router = nullptr;  // set by the service before it accepts connections
  RequestMetrics* const metrics;
  EtcdMetrics* etcd_metrics = nullptr;             // null: off
  const EtcdHealthMetrics* etcd_health = nullptr;  // likewise
  // The responses that keep their reader while they wait for the client.
  api::ConcurrencyLimit held_readers{engine.limits().readers_max / 16};
  api::KeyspaceCache<KeyspaceState> states{keyspaces};
  std::deque<NodeInfo> nodes;  // each belongs to one event loop
};

}  // namespace kvstore::grpc
