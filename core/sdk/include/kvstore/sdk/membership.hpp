// Whether an API plugin's node was removed from its cluster.  See kvstore/abi/membership.h.
#pragma once

#include <kvstore/abi/api.h>
#include <kvstore/abi/membership.h>

namespace kvstore::sdk {

// Returns false if the host lacks the extension.
inline bool is_removed(const kvs_engine* engine) {
  if (!KVS_HAS(engine, get_extension)) return false;
  const auto* table =
      static_cast<const kvs_membership*>(engine->get_extension(engine->ctx, KVS_MEMBERSHIP_ID));
  return table != nullptr && table->is_removed(table->ctx) != 0;
}

}  // namespace kvstore::sdk
