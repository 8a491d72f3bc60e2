// The optional members of a state plugin's table.
#pragma once

#include <cstdint>

#include <kvstore/abi/state.h>

namespace kvstore::plugin {

inline bool has_heads(const kvs_state_api* table) {
  return KVS_HAS(table, get_heads) && KVS_HAS(table, iter_next_heads);
}

// Returns 0 if the plugin has none.
inline uint32_t next_format(const kvs_state_api* table) {
  return KVS_HAS(table, upgrade) ? table->next_format : 0;
}

inline void upgrade_format(const kvs_state_api* table, kvs_state* state) {
  if (KVS_HAS(table, upgrade)) table->upgrade(state);
}

}  // namespace kvstore::plugin
