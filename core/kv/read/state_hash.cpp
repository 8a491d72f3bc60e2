#include "kv/read/state_hash.hpp"

#include "kv/read/reader.hpp"
#include "kv/types.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace kvstore::kv {
namespace {

constexpr uint64_t kPairsPerStopCheck = 64;
// Bounds the number of pairs in a part.  All versions must agree on it.
constexpr uint64_t kPartBytesPerPair = 256;

void add(XXH3_state_t* state, Bytes bytes) {
  const uint64_t size = bytes.size();
  XXH3_64bits_update(state, &size, sizeof size);
  XXH3_64bits_update(state, bytes.data(), bytes.size());
}

}  // namespace

Result<StateHash> hash_state(View& view, const std::function<bool()>& stop,
                             const Checkpoint& part) {
  Result<AppliedMark> mark = view.applied();
  if (!mark) return mark.status();
  Result<uint64_t> revision = read_revision(view);
  if (!revision) return revision.status();
  StateHash out{mark->term, mark->index, *revision, 0, 0};
  XXH3_state_t state;
  XXH3_64bits_reset(&state);
  bool stopped = false;
  uint64_t bytes = 0;
  for (uint32_t table = part.table; table < kTableCount && !stopped && !out.next_part; ++table) {
    XXH3_64bits_update(&state, &table, sizeof table);
    ScanOptions all;
    all.table = table;
    if (table == part.table) all.lower = part.key;
    Status scanned = view.scan(all, [&](Bytes key, Bytes value) {
      if (part.part_bytes != 0 && bytes >= part.part_bytes) {
        out.next_part = Checkpoint{part.part_bytes, table, std::string(key)};
        return false;
      }
      add(&state, key);
      add(&state, value);
      stopped = ++out.pairs % kPairsPerStopCheck == 0 && stop();
      bytes += key.size() + value.size() + kPartBytesPerPair;
      return !stopped;
    });
    if (!scanned.ok()) return scanned;
  }
  if (stopped) return Status(Code::kCancelled, "the node is shutting down");
  out.hash = XXH3_64bits_digest(&state);
  return out;
}

}  // namespace kvstore::kv
