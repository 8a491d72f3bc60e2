// The engine's extension that tells an API plugin whether its node was removed from the cluster.
//
// Unlike the verb `health`, it does not wait for the node, so it suits liveness probes.
#pragma once

#include <cstdint>

#include <kvstore/abi/api.h>

namespace kvstore::sdk {

inline constexpr const char* kMembershipExtension = "kvstore.membership/1";

struct MembershipTable {
  uint32_t struct_size;
  void* ctx;
  // Returns 1 once the node knows of its removal. Threads: [any-thread].
  uint32_t (*is_removed)(void* ctx) noexcept;
};

// A removed node refuses all calls with CLOSED, except metrics, `health` and `cluster.status`.
// Returns false if the host lacks the extension.
inline bool is_removed(const kvs_engine* engine) {
  if (!KVS_HAS(engine, get_extension)) return false;
  const auto* table =
      static_cast<const MembershipTable*>(engine->get_extension(engine->ctx, kMembershipExtension));
  return table != nullptr && table->is_removed(table->ctx) != 0;
}

}  // namespace kvstore::sdk
