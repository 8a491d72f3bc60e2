// Counts a buffer in Context::memory_bytes.
#pragma once

#include <cstdint>

#include "rpc/scheduler.hpp"

namespace kvstore::grpc {

// Returns true if memory should be taken back from clients that do not read their responses.
inline bool is_memory_short(const Context& context) {
  return context.memory_bytes > context.options.max_memory_bytes / 4 * 3;
}

class MemoryCharge {
 public:
  explicit MemoryCharge(Context* context) : context_(context) {}
  MemoryCharge(const MemoryCharge&) = delete;
  ~MemoryCharge() { set(0); }

  uint64_t bytes() const { return bytes_; }
  // Records the size of the buffer, even if that exceeds the limit.
  void set(uint64_t bytes) {
    if (bytes != bytes_) context_->memory_bytes += bytes - bytes_;  // wraps around to subtract
    bytes_ = bytes;
  }
  // Returns true if the plugin as a whole uses more memory than it may.
  bool is_over_limit() const { return context_->memory_bytes > context_->options.max_memory_bytes; }

 private:
  Context* const context_;
  uint64_t bytes_ = 0;
};

}  // namespace kvstore::grpc
