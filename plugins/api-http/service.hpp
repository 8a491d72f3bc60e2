// Routing, admission control and metrics.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "context.hpp"
#include "net/metrics.hpp"
#include "net/server_tls.hpp"
#include "request_metrics.hpp"
#include "router.hpp"

namespace kvstore::http {

// The started plugin. See api::Instance. Concurrency: [any-thread].
class Service final : public Context {
 public:
  static constexpr const char* kThreadName = "http";
  static constexpr bool kNeedsCompleteEngine = false;
  static constexpr auto parse = parse_config;
  static net::ServerTls offer_tls(const kvs_host* raw) { return {raw, {"http/1.1", "http/1.0"}}; }

  // Waits briefly for the cluster id.
  Service(const api::Setup& setup, const Config& options);

  void announce(const std::string& address, const net::ServerTls& tls) const;
  std::unique_ptr<net::Session> open_session(std::string_view start,
                                             net::SessionContext context) override;
  std::string refusal(const char* option, uint64_t limit) override;

  // Selects the route, and checks the header and the limits. Sets request->tail.
  Admission admit(Request* request);
  // Returns the permit for a body of this size.  Throws a 429 error if it exceeds max_body_bytes
  // together with the other bodies.  [any-thread]
  Permit reserve_bytes(uint64_t bytes, uint64_t client);
  // Charges `response` against max_body_bytes while the client receives it. Call it before sending.
  // If the response to a read exceeds the limit, replaces it with a 429 error.
  void bound_response(const Request& request, Admission* admission, Response* response);
  // Adds the headers that every response has, and passes it to the session.
  void send(const Admission& admission, const Response& response, net::HttpSession* session);
  // Records a response in the metrics. `error_code` is empty on success.
  void count(const Admission& admission, int http_status, const std::string& error_code);
  void count_part(const Admission& admission, std::string_view route, const Response& part);

 private:
  // The id of this node's cluster. A node without data may leave it, and join another.
  class ClusterId {
   public:
    bool is_final() const { return is_final_.load(std::memory_order_acquire); }
    std::string_view get() const { return *current_.load(std::memory_order_acquire); }
    // [one thread at a time]
    void set(std::string id, bool has_data) {
      if (is_final()) return;
      current_.store(&*seen_.insert(std::move(id)).first, std::memory_order_release);
      is_final_.store(has_data && !get().empty(), std::memory_order_release);
    }

   private:
    std::set<std::string> seen_{""};  // other threads may still read an earlier id
    std::atomic<const std::string*> current_{&*seen_.begin()};
    std::atomic<bool> is_final_{false};
  };

  // The result of fetch_status(), which may arrive after the service is destroyed.
  struct NodeStatus {
    std::atomic<bool> is_auth_enforced{false};
    std::mutex mutex;  // guards has_arrived, and serializes updates of cluster_id
    std::condition_variable arrival;
    bool has_arrived = false;
    ClusterId cluster_id;
  };

  // Returns the value of X-Kvstore-Cluster. It is empty while the node belongs to no cluster.
  std::string_view cluster_id(const KeyspaceState& keyspace) {
    if (keyspace.group != 0) return keyspace.cluster_id;
    if (!status_->cluster_id.is_final()) fetch_cluster_id();
    return status_->cluster_id.get();
  }
  // Returns `own` or, if that is 0, the newest value seen.
  static uint64_t newest(std::atomic<uint64_t>* seen, uint64_t own);
  void fetch_cluster_id();
  void fetch_status();
  uint64_t share_of(const Request& request);
  void check_cluster(const Request& request, const Admission& admission);
  void check_and_enter(const Request& request, Admission* admission);
  void reserve_body(const Route& route, const Request& request, Admission* admission);

  const Router router_;
  RequestMetrics metrics_;
  net::Load data_load_, waiting_load_, watch_load_;
  ConcurrencyLimit data_requests_, waiting_requests_, watches_, body_bytes_;
  api::KeyspaceCache<KeyspaceState> states_{keyspaces};

  std::atomic<uint64_t> next_fetch_ns_{0};
  const std::shared_ptr<NodeStatus> status_ = std::make_shared<NodeStatus>();
};

}  // namespace kvstore::http
