#include "kv/mirror/lineage.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/types.hpp"

namespace kvstore::kv {
namespace {

constexpr char kPartSeparator = '/';
constexpr size_t kTimelineIdBytesMax = 1024;

bool is_same_timeline(const Timeline& a, const Timeline& b) {
  return a.cluster_id == b.cluster_id && a.epoch == b.epoch &&
         (a.time_ms == b.time_ms || a.time_ms == 0 || b.time_ms == 0);
}

bool reaches_origin(const Lineage& lineage) {
  if (lineage.empty()) return false;
  const Timeline& first = lineage.front();
  return first.epoch == 0 && first.cause == Timeline::Cause::kNone &&
         first.cluster_id.find(kPartSeparator) == std::string::npos;
}

}  // namespace

void append_timeline(Timeline timeline, Lineage* lineage) {
  if (lineage->size() >= kTimelinesMax) lineage->erase(lineage->begin());
  lineage->push_back(std::move(timeline));
}

Status check_lineage(const Lineage& lineage) {
  if (lineage.size() > kTimelinesMax)
    return invalid(fmt::format("a lineage can have at most {} timelines", kTimelinesMax));
  for (const Timeline& one : lineage) {
    if (one.cluster_id.empty() || one.cluster_id.size() > kTimelineIdBytesMax)
      return invalid(fmt::format("a cluster id must have 1 to {} bytes", kTimelineIdBytesMax));
    if (one.revision > kRevisionMax)
      return invalid(fmt::format("revision {} is too high", one.revision));
  }
  return Status();
}

Lineage lineage_of_part(Lineage source, const std::string& cluster_id) {
  for (Timeline& timeline : source) timeline.cluster_id += kPartSeparator + cluster_id;
  return source;
}

bool may_include(const Lineage& source, const Lineage& copy, uint64_t revision) {
  const Fork fork = find_fork(source, copy);
  return fork.is_known ? revision <= fork.revision : !reaches_origin(source);
}

bool share_a_cluster(const Lineage& first, const Lineage& second) {
  constexpr auto kId = &Timeline::cluster_id;
  return std::ranges::find_first_of(first, second, {}, kId, kId) != first.end();
}

Timeline::Cause distance_of(Branch branch) {
  Timeline::Cause highest = Timeline::Cause::kNone;
  for (const Timeline& timeline : branch) highest = std::max(highest, timeline.cause);
  return highest;
}

Fork find_fork(const Lineage& first, const Lineage& second) {
  for (auto a = first.rbegin(); a != first.rend(); ++a) {
    const auto b = std::find_if(second.rbegin(), second.rend(),
                                [&](const Timeline& one) { return is_same_timeline(*a, one); });
    if (b == second.rend()) continue;
    Fork fork{true, {a.base(), first.end()}, {b.base(), second.end()}, UINT64_MAX};
    // A standby can be promoted before it has reached the newest timelines of its source.
    for (const Branch branch : {fork.first, fork.second}) {
      for (const Timeline& one : branch)
        fork.revision = std::min(fork.revision, one.parent_revision);
    }
    return fork;
  }
  return {};
}

}  // namespace kvstore::kv
