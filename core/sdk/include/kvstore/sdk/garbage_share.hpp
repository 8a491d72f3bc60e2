// Divides the disk space for garbage among the open stores of a plugin.
//
// A store ignores garbage that is not worth reclaiming.  But a node has a store for each keyspace,
// and together their garbage could keep its disk full.  Give each store one of these objects.
//
// Concurrency: thread-safe.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>

namespace kvstore::sdk {

class GarbageShare {
 public:
  GarbageShare() { ++stores_; }
  ~GarbageShare() { --stores_; }
  GarbageShare(const GarbageShare&) = delete;
  GarbageShare& operator=(const GarbageShare&) = delete;

  // Returns how much garbage this store may ignore while the disk has `free_bytes`.
  uint64_t bytes_max(uint64_t free_bytes) const {
    return std::max(kBytesMin, free_bytes / kFreeBytesPerGarbageByte / stores_);
  }

 private:
  static constexpr uint64_t kFreeBytesPerGarbageByte = 16;
  static constexpr uint64_t kBytesMin = 256u << 10;
  static inline std::atomic<uint64_t> stores_{0};
};

}  // namespace kvstore::sdk
