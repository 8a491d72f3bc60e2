#include "runtime/stores/restore_pairs.hpp"

#include <vector>

#include <fmt/format.h>

#include "plugin/slice.hpp"

namespace kvstore::node::runtime {

Status put_pairs(plugin::Restore* restore, std::span<const wire::SnapshotPair> pairs) {
  std::vector<kvs_pair> run;
  for (size_t i = 0; i < pairs.size(); ++i) {
    if (pairs[i].key.size() > KVS_STATE_KEY_BYTES_MAX) {
      return corrupt(fmt::format("snapshot: a key has {} bytes, the limit is {}",
                                 pairs[i].key.size(), KVS_STATE_KEY_BYTES_MAX));
    }
    run.push_back({plugin::to_slice(pairs[i].key), plugin::to_slice(pairs[i].value)});
    bool last = i + 1 == pairs.size() || pairs[i + 1].table != pairs[i].table;
    if (!last) continue;
    if (Status s = restore->put(pairs[i].table, run); !s.ok()) return s;
    run.clear();
  }
  return Status();
}

}  // namespace kvstore::node::runtime
