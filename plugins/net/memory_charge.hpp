// Counts a buffer in Service::memory_bytes.
#pragma once

#include <cstdint>

#include "net/service.hpp"

namespace kvstore::net {

// Returns true if memory should be taken back from clients that do not read their responses.
inline bool is_memory_short(const Service& service) {
  return service.memory_bytes > service.limits.max_memory_bytes / 4 * 3;
}

class MemoryCharge {
 public:
  explicit MemoryCharge(Service* service) : service_(service) {}
  MemoryCharge(const MemoryCharge&) = delete;
  ~MemoryCharge() { set(0); }

  uint64_t bytes() const { return bytes_; }
  // Records the size of the buffer, even if that exceeds the limit.
  void set(uint64_t bytes) {
    if (bytes != bytes_) service_->memory_bytes += bytes - bytes_;  // wraps around to subtract
    bytes_ = bytes;
  }
  // Returns true if the plugin as a whole uses more memory than it may.
  bool is_over_limit() const { return service_->memory_bytes > service_->limits.max_memory_bytes; }

 private:
  Service* const service_;
  uint64_t bytes_ = 0;
};

}  // namespace kvstore::net
