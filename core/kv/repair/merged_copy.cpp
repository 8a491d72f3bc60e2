#include "kv/repair/merged_copy.hpp"

#include "base/codec.hpp"
#include "kv/repair/damaged_reads.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {
namespace {

constexpr size_t kRunBytes = 512 << 10;

// A source that breaks the order could make the copy endless.
Status check_order(const PairRun& run, std::string lower) {
  for (const auto& [key, value] : run.pairs) {
    if (key < lower) return corrupt("the keys are out of order");
    lower = key_after(key);
  }
  return run.is_last || !run.pairs.empty() ? Status() : corrupt("a run is empty");
}

Result<PairRun> first_intact_run(std::span<const RunSource> sources, uint32_t table,
                                 const std::string& lower) {
  Status obstacle = corrupt("no member has an intact copy of the damaged part");
  for (const RunSource& source : sources) {
    Result<PairRun> run = source(table, lower);
    const Status status = run ? check_order(*run, lower) : run.status();
    if (status.ok()) return run;
    if (is_damage(obstacle) && !is_damage(status)) obstacle = status;
  }
  return obstacle;
}

}  // namespace

std::string PairRun::encode() const {
  std::string bytes;
  Encoder e(&bytes);
  e.u8(is_last ? 1 : 0);
  e.varint(pairs.size());
  for (const auto& [key, value] : pairs) {
    e.bytes(key);
    e.bytes(value);
  }
  return bytes;
}

Result<PairRun> PairRun::decode(Bytes bytes) {
  Decoder d(bytes);
  PairRun run;
  run.is_last = d.u8() != 0;
  run.pairs.resize(d.count(2));
  for (auto& [key, value] : run.pairs) {
    key = d.bytes();
    value = d.bytes();
  }
  if (!d.done()) return invalid("a run of pairs is malformed");
  return run;
}

Result<PairRun> read_run(View& view, uint32_t table, Bytes lower) {
  ScanOptions range;
  range.table = table;
  range.lower = lower;
  PairRun run;
  size_t bytes = 0;
  const Status status = scan_up_to_damage(view, &range, [&](Bytes key, Bytes value) {
    run.pairs.emplace_back(key, value);
    bytes += key.size() + value.size() + sizeof run.pairs.back();
    return bytes < kRunBytes;
  });
  if (!status.ok() && run.pairs.empty()) return status;
  run.is_last = status.ok() && bytes < kRunBytes;
  return run;
}

Status copy_merged(std::span<const RunSource> sources, const PairSink& sink) {
  for (uint32_t table = 0; table < kTableCount; ++table) {
    for (std::string lower;;) {
      const Result<PairRun> run = first_intact_run(sources, table, lower);
      if (!run) return run.status();
      for (const auto& [key, value] : run->pairs) {
        if (Status s = sink(table, key, value); !s.ok()) return s;
      }
      if (run->is_last) break;
      lower = key_after(run->pairs.back().first);
    }
  }
  return Status();
}

}  // namespace kvstore::kv
