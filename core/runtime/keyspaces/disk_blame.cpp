#include "runtime/keyspaces/disk_blame.hpp"

#include <algorithm>
#include <functional>

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kMeasureIntervalMs = 60'000, kShortageMeasureIntervalMs = 1'000;
constexpr uint64_t kGrowthLifeMs = 24 * 3'600'000;  // the time constant of its decay
// A shortage often ends when the logs are compacted, or the history of its main cause.  So that one
// is blamed after two measurements, and the others after ten.
constexpr uint64_t kSuspicionMax = 10, kMainCauseSuspicion = 5;

}  // namespace

void DiskBlame::update(uint64_t now_ms, const std::vector<std::string>& replicas,
                       uint64_t missing_bytes, SizeOf size_of) {
  const bool is_short = missing_bytes != 0;
  std::erase_if(usage_,
                [&](const auto& known) { return std::ranges::count(replicas, known.first) == 0; });
  for (const std::string& replica : replicas) {
    const auto [usage, is_new] = usage_.try_emplace(replica);
    if (is_short) continue;  // if its past is unknown, its whole size counts
    if (is_new) usage->second.old_bytes = size_of(replica);
    usage->second.suspicion = 0;
  }
  if (now_ms < measured_ms_ + (is_short ? kShortageMeasureIntervalMs : kMeasureIntervalMs)) return;
  measured_ms_ = now_ms;
  for (auto& [replica, usage] : usage_) {
    usage.bytes = size_of(replica);
    usage.old_bytes = std::min(usage.old_bytes, usage.bytes);
    if (!is_short) usage.old_bytes += usage.growth() / (kGrowthLifeMs / kMeasureIntervalMs);
  }
  find_causes(missing_bytes);
}

void DiskBlame::find_causes(uint64_t missing_bytes) {
  std::vector<Usage*> ranked;
  for (auto& [replica, usage] : usage_) ranked.push_back(&usage);
  std::ranges::sort(ranked, std::greater(), &Usage::growth);
  for (Usage* usage : ranked) {
    const uint64_t rise = usage == ranked.front() ? kMainCauseSuspicion : 1;
    usage->suspicion = missing_bytes == 0 ? 0 : usage->suspicion + rise;
    missing_bytes -= std::min(missing_bytes, usage->growth());
  }
}

bool DiskBlame::is_bystander(const std::string& replica) const {
  return usage_.size() > 1 && usage_.at(replica).suspicion < kSuspicionMax;
}

}  // namespace kvstore::node::runtime
