#include "sim/alarms.hpp"

#include <fmt/format.h>

#include "kv/records/alarms.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::sim {
namespace {

kv::Alarms stored_alarms(SimNode& node) {
  return kv::read_system(*node.store().open_view().value(), kv::kAlarmsKey, kv::decode_alarms)
      .value();
}

}  // namespace

void Alarms::act() {
  for (size_t i = 0; i < cluster_->size(); ++i) {
    if ((*cluster_)[i].running()) check((*cluster_)[i]);
  }
  World& world = cluster_->world;
  const size_t via = world.below(cluster_->size());
  if (!world.chance(15) || !(*cluster_)[via].running()) return;
  const kv::Alarms active = stored_alarms((*cluster_)[via]);
  if (active.empty()) raises_.push_back(send(via, "alarm.raise", raises_.size()));
  for (const kv::Alarm& alarm : active) send(via, "alarm.clear", alarm.member);
}

void Alarms::check(SimNode& node) {
  for (const kv::Alarm& alarm : stored_alarms(node)) {
    const auto seen = first_revision_.try_emplace(alarm.member, node.store_revision());
    if (seen.second) checker_->coverage().count(Fault::kAlarmRaised);
    const auto check_item = [&](const kv::ItemView& item) {
      if (item.mod_revision <= seen.first->second) return true;
      checker_->violated("alarms hold",
                         fmt::format("{} stored '{}' at revision {} during alarm {}", node.name(),
                                     item.key, item.mod_revision, alarm.member));
      return false;
    };
    const kv::Range all{.kind = kv::Range::Kind::kPrefix, .key = {}, .end = {}};
    KVS_ASSERT(
        kv::scan_items(*node.store().open_view().value(), 0, all, 0, 0, UINT64_MAX, check_item)
            .ok());
  }
}

ControlCallPtr Alarms::send(size_t via, const char* verb, uint64_t member) {
  return cluster_->control(via, verb, fmt::format(R"({{"alarm":"NOSPACE","member":{}}})", member));
}

bool Alarms::clear_all(uint64_t limit_us) {
  const uint64_t end_us = cluster_->world.now_us() + limit_us;
  for (uint64_t member = 0; member < raises_.size(); ++member) {
    cluster_->wait(raises_[member]);
    for (Code code = Code::kTimeout; code != Code::kOk;) {
      cluster_->run_for(20 * kMs);
      if (checker_->failed() || cluster_->world.now_us() > end_us) return false;
      if (const std::optional<size_t> leader = cluster_->leader())
        code = cluster_->wait(send(*leader, "alarm.clear", member));
    }
  }
  return true;
}

}  // namespace kvstore::sim
