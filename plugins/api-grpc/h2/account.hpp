// The memory and the handlers that one connection uses.
#pragma once

#include <atomic>
#include <cstdint>

#include "rpc/context.hpp"

namespace kvstore::grpc::h2 {

// Outlives the connection until its last handler has returned.  [any-thread]
struct Account {
  // A connection may use this much even if the others have reached the limit.
  static constexpr uint64_t kGuaranteedBytes = 64 << 10;

  explicit Account(Context* plugin) : context(plugin) {}

  // Changes one part of the usage, whose previous size is in `*part`.
  void charge(uint64_t* part, uint64_t new_bytes) {
    if (new_bytes == *part) return;
    const uint64_t change = new_bytes - *part;  // wraps around to subtract
    bytes += change;
    context->memory_bytes += change;
    if (is_huge(*part)) huge_bytes -= *part;
    if (is_huge(new_bytes)) huge_bytes += new_bytes;
    *part = new_bytes;
  }

  // A connection may grow while it uses less than what is still free.  It therefore gets about half
  // of the memory that the others have left, and the rest remains for them.  A huge response
  // counts only once against smaller needs, so that the other calls of its connection continue.
  bool has_room(uint64_t more_bytes) const {
    const uint64_t own = bytes - (is_huge(more_bytes) ? 0 : huge_bytes.load());
    const uint64_t all = context->memory_bytes;
    const uint64_t limit = context->options.max_memory_bytes;
    return all + own <= limit || (own + more_bytes <= kGuaranteedBytes && all <= 2 * limit);
  }
  bool is_huge(uint64_t size) const { return size > context->options.max_memory_bytes / 8; }

  Context* const context;
  std::atomic<uint64_t> bytes{0};
  std::atomic<uint64_t> huge_bytes{0};  // included in `bytes`
  std::atomic<uint64_t> handlers{0};    // including cancelled ones that have not returned
};

}  // namespace kvstore::grpc::h2
