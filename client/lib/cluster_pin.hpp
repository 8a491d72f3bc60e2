// Pins a client to one cluster id.
#pragma once

#include <atomic>
#include <chrono>
#include <mutex>
#include <string>
#include <string_view>

namespace kvstore::client {

// HTTP header that holds the expected cluster in a request and the actual cluster in a response.
inline constexpr const char* kClusterField = "X-Kvstore-Cluster";

// Thread-safe.
class ClusterPin {
 public:
  // If `id` is empty, pins the first cluster that serves a request.
  explicit ClusterPin(std::string id) : id_(std::move(id)) {}

  // Empty until a cluster is pinned.
  std::string id() const {
    const std::lock_guard lock(mutex_);
    return id_;
  }

  // Returns true if a response from cluster `id` is acceptable.  A server that cannot serve
  // requests never sets the pin, because it may be the one that joined the wrong cluster.
  bool accepts(std::string_view id, bool served) {
    const std::lock_guard lock(mutex_);
    if (id_.empty() && served) id_ = id;
    return id_.empty() || id_ == id;
  }

  // True once a call has worked.  Later failures are then outages rather than mistakes.
  bool has_succeeded() const { return has_succeeded_; }
  void note_success() { has_succeeded_ = true; }

  // The time that the latest response to a cheap call took.
  std::chrono::nanoseconds latency() const { return latency_; }
  void note_latency(std::chrono::nanoseconds latency) { latency_ = latency; }

 private:
  std::atomic<std::chrono::nanoseconds> latency_{};
  std::atomic<bool> has_succeeded_{false};
  mutable std::mutex mutex_;
  std::string id_;
};

}  // namespace kvstore::client
