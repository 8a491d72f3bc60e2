// Size limits for messages between nodes.  All other limits on messages derive from these.
#pragma once

#include <cstdint>

namespace kvstore::wire {

// Every node accepts messages of this size, whatever it is configured to send, so that members with
// different settings can interoperate.  The largest append, command and result that any
// configuration allows fit (tests/unit/host/config_files_test.cpp).  A change requires a new
// feature level.
inline constexpr uint64_t kMessageBytesMax = 72 << 20;
// Maximum size of a message excluding its entries, command or result.
inline constexpr uint64_t kMessageHeadBytesMax = 512;

}  // namespace kvstore::wire
