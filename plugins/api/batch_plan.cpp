#include "api/batch_plan.hpp"

#include <algorithm>
#include <string_view>
#include <unordered_map>

namespace kvstore::api {
namespace {

// A unit of a wave that is still being filled.
struct OpenUnit {
  size_t index = SIZE_MAX;  // in BatchWave::writes; SIZE_MAX: none
  uint64_t bytes = 0;
};

struct OpenUnits {
  OpenUnit plain, conditional;
};

void add_write(std::span<const BatchOp> ops, uint32_t i, const BatchBounds& bounds, BatchWave* wave,
               OpenUnits* open) {
  if (bounds.is_separate || (ops[i].op.flags & KVS_OP_PREV) != 0) {
    wave->writes.push_back({i});
    return;
  }
  const bool conditional = ops[i].is_conditional();
  OpenUnit& unit = conditional ? open->conditional : open->plain;
  const uint64_t ops_max = conditional ? bounds.conditional_ops_max : bounds.unit_ops_max;
  const uint64_t bytes = ops[i].key().size() + ops[i].op.value.len;
  const bool fits = unit.index != SIZE_MAX && wave->writes[unit.index].size() < ops_max &&
                    unit.bytes + bytes <= bounds.unit_bytes_max;
  if (!fits) {
    unit = {wave->writes.size(), 0};
    wave->writes.emplace_back();
  }
  wave->writes[unit.index].push_back(i);
  unit.bytes += bytes;
}

}  // namespace

std::vector<BatchWave> plan_batch(std::span<const BatchOp> ops, const BatchBounds& bounds) {
  std::vector<BatchWave> waves;
  std::vector<OpenUnits> open;
  std::unordered_map<std::string_view, size_t> newest;  // the last wave that uses each key
  newest.reserve(ops.size());
  for (uint32_t i = 0; i < ops.size(); ++i) {
    const bool writes = bounds.is_separate || ops[i].writes();
    const auto [found, is_new] = newest.try_emplace(ops[i].key(), 0);
    // A read can stay in the same wave, because reads run after writes.
    if (!is_new && writes) ++found->second;
    // Separate transactions also start in the order of the request.
    if (bounds.is_separate && !waves.empty())
      found->second = std::max(found->second, waves.size() - 1);
    const size_t number = found->second;
    if (number >= waves.size()) {
      waves.resize(number + 1);
      open.resize(number + 1);
    }
    if (writes) {
      add_write(ops, i, bounds, &waves[number], &open[number]);
    } else {
      waves[number].gets.push_back(i);
    }
  }
  return waves;
}

}  // namespace kvstore::api
