// Routing, admission control and metrics. Independent of the HTTP server.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "concurrency_limit.hpp"
#include "context.hpp"
#include "net/load.hpp"
#include "net/web_access.hpp"
#include "request_metrics.hpp"
#include "router.hpp"

namespace kvstore::http {

// For each request, the server:
// 1. Calls admit() when the header has arrived.
// 2. Calls check_user() if the admission requires it.
// 3. If the request was admitted, reads the body according to Route::body_bytes_max and
//    Route::streams_body, and calls handle().
// 4. Calls count() after it has sent the response.
//
// Concurrency: [any-thread].
class Service {
 public:
  // on_loopback: the server listens on the loopback interface only.
  Service(std::shared_ptr<Engine> engine, const Config& config, const StatsSampler& stats,
          std::string_view instance_name, std::string node_name, bool on_loopback);

  struct Admission {
    const Route* route = nullptr;  // NULL: unknown path or method
    uint64_t client = 0;           // whose share the permits use; 0: nobody's
    Permit permit, body;
    std::optional<Response> response;  // if set, send it instead of calling the handler
    std::string fields;                // headers for any response, each "Name: value\r\n"
    uint64_t started_ns = 0;
    bool is_background = false;  // it has X-Kvstore-Background
    // Set if a limit is more than half used. Clients without a user cannot fill the other half by
    // sending their bodies slowly.
    bool awaits_user = false;
  };
  // Selects the route, and checks the header and the limits. Sets request->tail.
  Admission admit(Request* request);
  // Responds with 200 if the engine accepts the client, and otherwise with the error. Never throws.
  void check_user(const Request& request, const ExchangePtr& exchange);
  // Runs the handler, which responds now or later. Never throws.
  void handle(const Admission& admission, const Request& request, const ExchangePtr& exchange);
  // Charges `response` against max_body_bytes while the client receives it. Call it before sending.
  // If the response to a read exceeds the limit, replaces it with a 429 error.
  void bound_response(const Request& request, Admission* admission, Response* response);
  // Records a response in the metrics. `error_code` is empty on success.
  void count(const Admission& admission, int http_status, const std::string& error_code);

  // An event loop that calls handle() must call this at the end of each round.
  void end_round() const { context_.engine->end_calls(); }

  // Requests the cluster id from the engine, and waits briefly for the result.
  void learn_cluster_id();
  // Returns the value of X-Kvstore-Node.
  std::string_view node_name() const { return node_name_; }
  // Returns the value of X-Kvstore-Cluster. While it is unknown or the node belongs to no cluster,
  // returns an empty string and queries the engine again in the background.
  std::string_view cluster_id() {
    if (!cluster_id_.is_known()) fetch_status();
    return cluster_id_.get();
  }
  // These return the values of X-Kvstore-Term and X-Kvstore-Revision: the argument or, if that is
  // 0, the newest value seen.
  uint64_t newest_term(uint64_t term) { return newest(&newest_term_, term); }
  uint64_t newest_revision(uint64_t revision) { return newest(&newest_revision_, revision); }

  // Returns the connection gauge, which the server updates.
  net::Load* connections() { return &connections_; }

  const Config& config() const { return context_.config; }
  const sdk::Host& host() const { return context_.host(); }

 private:
  class StatusQuery;
  // A string that is set once and can then be read by any thread.
  class WriteOnceString {
   public:
    bool is_known() const { return known_.load(std::memory_order_acquire); }
    std::string_view get() const { return is_known() ? std::string_view(text_) : ""; }
    // [one thread at a time] Keeps the first non-empty string and ignores all others.
    void set(std::string text) {
      if (text.empty() || is_known()) return;
      text_ = std::move(text);
      known_.store(true, std::memory_order_release);
    }

   private:
    std::atomic<bool> known_{false};
    std::string text_;
  };

  static uint64_t newest(std::atomic<uint64_t>* seen, uint64_t own);
  void fetch_status();
  bool has_shares();
  void check_cluster(const Route& route, const Request& request);
  void check_and_enter(const Request& request, Admission* admission);
  void reserve_body(const Route& route, const Request& request, Admission* admission);
  void reserve_bytes(uint64_t bytes, Admission* admission);

  Context context_;
  const std::string node_name_;
  const Router router_;
  const net::WebAccess web_access_;
  RequestMetrics metrics_;
  net::Load connections_, data_load_, waiting_load_, watch_load_;
  ConcurrencyLimit data_requests_, waiting_requests_, watches_, body_bytes_;
  std::atomic<uint64_t> newest_term_{0}, newest_revision_{0};

  std::atomic<uint64_t> next_fetch_ns_{0};
  std::atomic<bool> is_auth_enforced_{false};  // as of the last fetch_status()
  std::mutex status_mutex_;  // guards has_status_, and serializes updates of cluster_id_
  std::condition_variable status_arrived_;
  bool has_status_ = false;
  WriteOnceString cluster_id_;
};

}  // namespace kvstore::http
