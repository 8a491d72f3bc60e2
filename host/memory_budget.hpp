// The memory that a node may use.  Its buffers, queues and caches are sized from it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "host/json_check.hpp"

namespace kvstore::host {

// Returns the lowest limit of this process's cgroup and its ancestors, or the machine's memory if
// that is less.  `root` is the folder that has proc/ and sys/.
uint64_t memory_limit_bytes(const std::string& root = "");

// With a small budget, the allocator must not keep freed memory for its usual 10 s.  Call this
// before other threads allocate.
void adapt_allocator(uint64_t budget_bytes);

// A setting with the keyword "x-memory-divisor": N in its schema defaults to at most 1/N of the
// budget.  Returns that value if it is below `usual`, the setting's default.
std::optional<uint64_t> lowered_default(const Json& setting, const Json& usual,
                                        uint64_t budget_bytes);

}  // namespace kvstore::host
