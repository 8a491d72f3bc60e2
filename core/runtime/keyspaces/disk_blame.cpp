#include "runtime/keyspaces/disk_blame.hpp"

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <functional>
#include <vector>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kMeasureIntervalMs = 60'000, kShortageMeasureIntervalMs = 1'000;
constexpr uint64_t kGrowthLifeMs = 24 * 3'600'000;  // the time constant of its decay
// A shortage often ends when the logs are compacted, or the history of its main cause.  So that one
// is blamed after two measurements, and the others after ten.
constexpr uint64_t kSuspicionMax = 10, kMainCauseSuspicion = 5;

}  // namespace

void DiskBlame::open(const std::string& data_dir, uint64_t reserve_bytes) {
  path_ = layout::path(data_dir, layout::kDiskHints);
  reserve_bytes_ = reserve_bytes;
  if (const Result<std::string> text = read_whole_file(path_)) saved_ = *text;
  auto file = sdk::parse_json<nlohmann::json>(saved_);
  if (!file.is_object() || file["format"] != 1 || !file["old_bytes"].is_object()) return;
  for (const auto& [replica, bytes] : file["old_bytes"].items()) {
    if (bytes.is_number_unsigned()) usage_[replica].old_bytes = bytes;
  }
}

void DiskBlame::save() {
  nlohmann::json file{{"format", 1}, {"reserve_bytes", reserve_bytes_}};
  for (const auto& [replica, usage] : usage_) file["old_bytes"][replica] = usage.old_bytes;
  const std::string text = file.dump() + '\n', temporary = path_ + ".tmp";
  if (text != saved_ && (std::ofstream(temporary) << text).flush() &&
      std::rename(temporary.c_str(), path_.c_str()) == 0)
    saved_ = text;
}

void DiskBlame::update(uint64_t now_ms, const Replicas& replicas, uint64_t missing_bytes,
                       SizeOf size_of) {
  const bool is_short = missing_bytes != 0;
  std::erase_if(usage_, [&](const auto& known) { return !replicas.contains(known.first); });
  for (const auto& [replica, has_joined] : replicas) {
    // The copy of a move stays out of the reserve, so only its later growth counts.
    if (!has_joined && !usage_.contains(replica)) continue;
    const auto [usage, is_new] = usage_.try_emplace(replica);
    if (is_short) continue;  // if its past is unknown, its whole size counts
    if (is_new) usage->second.old_bytes = size_of(replica);
    usage->second.suspicion = 0;
  }
  if (measured_ms_ != 0 &&
      now_ms < measured_ms_ + (is_short ? kShortageMeasureIntervalMs : kMeasureIntervalMs))
    return;
  measured_ms_ = now_ms;
  for (auto& [replica, usage] : usage_) {
    usage.bytes = size_of(replica);
    usage.old_bytes = std::min(usage.old_bytes, usage.bytes);
    if (!is_short) usage.old_bytes += usage.growth() / (kGrowthLifeMs / kMeasureIntervalMs);
  }
  find_causes(missing_bytes);
  save();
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
  if (!usage_.contains(replica)) return true;
  return usage_.size() > 1 && usage_.at(replica).suspicion < kSuspicionMax;
}

}  // namespace kvstore::node::runtime
