#include "runtime/conversion/store_copy.hpp"

#include <initializer_list>
#include <memory>
#include <utility>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kCopiedBatchBytes = 4 << 20;

struct ContentHash {
  void add(std::initializer_list<uint64_t> numbers, Bytes bytes = {}) {
    value = XXH3_64bits_withSeed(numbers.begin(), numbers.size() * sizeof(uint64_t), value);
    value = XXH3_64bits_withSeed(bytes.data(), bytes.size(), value);
  }

  uint64_t value = 0;
};

Result<uint64_t> scan_log(const plugin::LogStore& log,
                          FunctionRef<Status(const raft::Entry&)> visit) {
  const Result<kvs_log_state> state = log.state();
  if (!state) return state.status();
  ContentHash hash;
  hash.add({state->hard.term, state->hard.voted_for, state->hard.commit, state->base.term,
            state->base.index});
  const Status status = read_whole_log(log, [&](const raft::Entry& entry) {
    hash.add({entry.id.term.value, entry.id.index.value, static_cast<uint64_t>(entry.kind)},
             entry.data.view());
    return visit(entry);
  });
  if (!status.ok()) return status;
  return hash.value;
}

Result<uint64_t> scan_state(kv::View* view, const kv::PairSink& visit) {
  const Result<kv::AppliedMark> mark = view->applied();
  if (!mark) return mark.status();
  ContentHash hash;
  hash.add({mark->term, mark->index}, mark->meta);
  for (kv::ScanOptions all; all.table < KVS_STATE_TABLES; ++all.table) {
    Status visited;
    const Status scanned = view->scan(all, [&](Bytes key, Bytes value) {
      hash.add({all.table}, key);
      hash.add({value.size()}, value);
      visited = visit(all.table, key, value);
      return visited.ok();
    });
    if (!scanned.ok()) return scanned;
    if (!visited.ok()) return visited;
  }
  return hash.value;
}

}  // namespace

Result<uint64_t> hash_store(plugin::LogStore* log, CopyProgress progress) {
  return scan_log(*log,
                  [&](const raft::Entry& entry) { return progress(raft::entry_bytes(entry)); });
}

Result<uint64_t> hash_store(plugin::StateStore* state, CopyProgress progress) {
  const Result<std::unique_ptr<kv::View>> view = state->open_view();
  if (!view) return view.status();
  return scan_state(view->get(), [&](uint32_t, Bytes key, Bytes value) {
    return progress(key.size() + value.size());
  });
}

Result<uint64_t> copy_store(plugin::LogStore* from, plugin::LogStore* to, CopyProgress progress) {
  const Result<WritableLog::Extent> extent = StoredLog(from).extent();
  if (!extent) return extent.status();
  StoredLog copy(to);
  if (Status s = copy.reset(extent->base); !s.ok()) return s;
  raft::LogWrite batch;
  batch.hard_state = extent->hard_state;
  uint64_t batch_bytes = 0;
  Result<uint64_t> hash = scan_log(*from, [&](const raft::Entry& entry) {
    if (Status s = progress(raft::entry_bytes(entry)); !s.ok()) return s;
    batch.entries.push_back(entry);
    batch_bytes += raft::entry_bytes(entry);
    if (batch_bytes < kCopiedBatchBytes) return Status();
    batch_bytes = 0;
    // A log may keep unsynced writes in memory.
    return copy.write(std::exchange(batch, {}), /*syncs=*/true);
  });
  if (!hash) return hash;
  if (Status s = copy.write(batch, /*syncs=*/true); !s.ok()) return s;
  return hash;
}

Result<uint64_t> copy_store(plugin::StateStore* from, plugin::StateStore* to,
                            CopyProgress progress) {
  const Result<std::unique_ptr<kv::View>> view = from->open_view();
  if (!view) return view.status();
  const Result<kv::AppliedMark> mark = (*view)->applied();
  if (!mark) return mark.status();
  Result<uint64_t> hash = uint64_t{0};
  const auto pairs = [&](const kv::PairSink& put) {
    hash = scan_state(view->get(), [&](uint32_t table, Bytes key, Bytes value) {
      if (Status s = progress(key.size() + value.size()); !s.ok()) return s;
      return put(table, key, value);
    });
    return hash.status();
  };
  if (Status s = to->replace_all(pairs, *mark); !s.ok()) return s;
  return hash;
}

}  // namespace kvstore::node::runtime
