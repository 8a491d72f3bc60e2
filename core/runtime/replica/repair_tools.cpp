#include "runtime/replica/repair_tools.hpp"

#include <utility>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/layout.hpp"

namespace kvstore::node::runtime {

RepairTools::RepairTools(const std::string& folder, const plugin::LogStore* log,
                         plugin::StateStore* state, kv::StateMachine* machine, Services* services,
                         std::function<Status()> sync, const Post& post)
    : folder_(folder),
      services_(services),
      mender_({log, state, machine, &services->space, layout::path(folder, layout::kState),
               std::move(sync), post}),
      views_(&services->pool, &services->clock,
             [post](const Status& why) { post([why](Node& node) { node.on_failed_read(why); }); }),
      verifier_(log, state, &mender_, &services->pool, post),
      writer_(&services->pool) {}

void RepairTools::save(const std::string& damage, const std::string& problem) {
  if (!damage.empty()) services_->show_damage_time(services_->clock.wall_ms());
  writer_.replace([this, suspicion = Suspicion{damage, problem}] {
    if (Status s = write_suspicion(folder_, suspicion); !s.ok())
      KVS_LOG(kWarn, "repair", "{}", s.message());
  });
}

}  // namespace kvstore::node::runtime
