// Pins a client to one cluster id, which only a planned switch changes.  See "Two sites" in
// bindings/BEHAVIOR.md.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace kvstore::client {

// HTTP header that holds the expected cluster in a request and the actual cluster in a response.
inline constexpr const char* kClusterField = "X-Kvstore-Cluster";
inline constexpr const char* kSiteField = "X-Kvstore-Site";

// For ClientOptions::cluster: stay with the first cluster that responds, even after a switch.
inline constexpr std::string_view kFirstCluster = "first";

// The cluster ID, role and epoch in a response.  Borrows the arguments.
struct Site {
  Site(std::string_view cluster_id, std::string_view site_field);
  // Returns the primary of `age` epochs ago as this cluster knows it, or an empty string.
  std::string_view primary(uint64_t age = 0) const;

  std::string_view cluster, role;  // the role is empty without a valid field
  uint64_t epoch = 0;
  std::vector<std::string_view> ids;
};

// Thread-safe.
class ClusterPin {
 public:
  // If `id` is empty, pins the first cluster that serves a request.
  explicit ClusterPin(std::string id, bool follows = false)
      : follows_(follows), id_(std::move(id)) {}

  // Empty until a cluster is pinned.
  std::string id() const {
    const std::lock_guard lock(mutex_);
    return id_;
  }

  // Returns true if a response is of the pinned cluster, which it may change.  A server that cannot
  // serve requests never sets the pin, because it may be the one that joined the wrong cluster.
  bool accepts(const Site& site, int status);

  bool follows() const { return follows_; }
  // Increases whenever the client finds a new primary.
  uint64_t moves() const { return moves_; }
  // Stale reads accept a standby until this time, because a search has found no primary.  It is the
  // maximum if the client has only that standby's servers, and then all reads accept it.
  std::chrono::steady_clock::time_point next_search() const { return next_search_; }
  void set_next_search(std::chrono::steady_clock::time_point time) { next_search_ = time; }

  // True once a call has worked.  Later failures are then outages rather than mistakes.
  bool has_succeeded() const { return has_succeeded_; }
  void note_success() { has_succeeded_ = true; }

  // The time that the latest response to a cheap call took.
  std::chrono::nanoseconds latency() const { return latency_; }
  void note_latency(std::chrono::nanoseconds latency) { latency_ = latency; }

 private:
  const bool follows_;
  std::atomic<uint64_t> moves_{0};
  std::atomic<std::chrono::steady_clock::time_point> next_search_{};
  std::atomic<std::chrono::nanoseconds> latency_{};
  std::atomic<bool> has_succeeded_{false};
  mutable std::mutex mutex_;
  std::string id_;
  std::string origin_;  // the primary whose history the client has seen
  uint64_t origin_epoch_ = 0, newest_epoch_ = 0;
};

}  // namespace kvstore::client
