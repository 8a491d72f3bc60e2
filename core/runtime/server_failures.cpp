// The part of Server that stops or repairs the node after a failure.  See repair/README.md.
#include <algorithm>

#include <fmt/format.h>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "runtime/server_impl.hpp"

namespace kvstore::node::runtime {

void Server::Impl::fatal(const Status& why, bool is_in_default) {
  // Stop voting and serving before doing anything that may block on the disk.
  if (!failed.exchange(true)) each_replica([&why](Replica& one) { one.fail(why); });
  const std::lock_guard held(failure_mutex);
  // The first failure decides.  Later ones usually follow from it, unless they are final.
  if ((must_restart || must_exit) && !is_final_damage(why)) return;
  if (must_exit && !is_in_default) return;
  must_restart = is_in_default && why.code() == Code::kEnd;
  const Status cause = is_in_default ? on_default_failed(why) : why;
  if (must_restart && !must_exit) return options.on_restart_needed();
  if (cause.code() == Code::kCorrupt) {
    KVS_LOG(kError, "server", "{} is damaged: {}; {}", data_dir(), cause.message(),
            rebuild_advice(data_dir()));
  }
  if (!std::exchange(must_exit, true) && options.on_fatal) options.on_fatal(cause);
}

// The level keeps earlier versions, which would ignore the marks, out of the directory.
Status Server::Impl::check_may_repair() {
  if (!options.replica.node.repairs) return not_repaired("integrity.mode is not 'repair'");
  const std::lock_guard held(file_mutex);
  if (file.feature_level >= kv::kRepairLevel) return Status();
  return not_repaired(fmt::format("the cluster is below feature level {}", kv::kRepairLevel));
}

Status Server::Impl::on_default_failed(const Status& why) {
  if (!is_damaged_store(why) || stand_in) return why;
  // A start would create an empty node in whatever has taken the place of the directory.
  if (!lock.is_in_place(data_dir())) return {Code::kIo, why.message()};
  const bool is_final = is_final_damage(why);
  if (attempts->failures++ == 0 && !is_final && options.replica.node.repairs) {
    KVS_LOG(kWarn, "repair", "{}; restarting, to read the files again", why.message());
    must_restart = true;
    return why;
  }
  services.show_damage_time(services.clock.wall_ms());
  Status allowed = why.reason() == Reason::kContradicted
                       ? not_repaired("this node may have the only copy of some writes")
                       : check_may_repair();
  const std::lock_guard held(file_mutex);
  if (allowed.ok() && !file.is_alone.has_value())
    allowed = not_repaired("this version has not seen its members yet");
  if (allowed.ok())
    allowed = check_can_replace(data_dir(), file, services.clock.wall_ms(), services.space);
  // A start may find more room, and must then still be able to ask for the repair.
  const bool asks = allowed.ok() || (is_final && allowed.code() == Code::kNoSpace);
  const Status marked = is_final ? mark_damaged(data_dir(), why.message(), asks)
                        : asks   ? request_repair(data_dir(), why.message())
                                 : Status();
  if (!marked.ok()) allowed = not_repaired("it cannot be marked: " + marked.message());
  must_restart = attempts->stands_in = allowed.ok();
  return allowed.ok() ? why : Status(why.code(), why.message() + "; " + allowed.message());
}

Status Server::Impl::resume_repair() {
  if (Status s = set_damaged_stores_aside(data_dir()); !s.ok()) return s;
  Result<std::optional<StandIn>> prepared = StandIn::prepare(&options, attempts->stands_in);
  if (!prepared) return prepared.status();
  stand_in = std::move(*prepared);
  if (!stand_in) return Status();
  return check_can_replace(stand_in->data_dir, stand_in->damaged, services.clock.wall_ms(),
                           services.space);
}

// It always fails, so that the stand-in stores and acknowledges nothing.
Status Server::Impl::commit_repair(const StandIn& self, const wire::ClusterId& cluster) {
  if (Status s = self.commit(cluster, services.clock.wall_ms()); !s.ok()) return s;
  return {Code::kEnd, "the node restarts for its repair"};
}

// Returns true if the cluster has removed this node because its stand-in has asked for that.
bool Server::Impl::rejoins_for_repair() {
  if (stand_in || !options.replica.node.repairs || layout::lacks(data_dir(), layout::kRepair))
    return false;
  {
    const std::lock_guard held(failure_mutex);
    attempts->stands_in = true;
  }
  fatal({Code::kEnd, "the node restarts for its repair"}, /*is_in_default=*/true);
  return true;
}

void Server::Impl::follow_repair(uint64_t now_ms, bool is_disk_low) {
  std::unique_lock held(failure_mutex);
  if (failed) return;
  if (stand_in) {
    if (stand_in->is_final || now_ms < started_ms + retry_pause_ms(attempts->failures - 1)) return;
    attempts->stands_in = false;
    held.unlock();
    return fatal({Code::kEnd, "no majority has replaced this node, so it reads its files again"},
                 true);
  }
  // Only a member that hears of a leader knows that no stand-in of it has been accepted.
  if (!is_trusted && now_ms >= started_ms + kProbationMs &&
      replica.engine()->gate().is_fresh(1'000)) {
    attempts->failures = 0;
    is_trusted = withdraw_repair(data_dir()).ok();
  }
  held.unlock();
  if (!file.former_id) return;  // no other thread changes this field
  if (replica.engine()->gate().catching_up()) {
    if (is_disk_low) fatal(repair_lacks_room(), /*is_in_default=*/false);
  } else if (!registry.catalog()->mentions(file.former_id)) {
    end_repair();
  }
}

// A member with a full disk makes the leader refuse puts.
Status Server::Impl::repair_lacks_room() const {
  return {
      Code::kNoSpace,
      fmt::format("the repair of {} has reached the disk reserve: add space, and start it again",
                  data_dir())};
}

void Server::Impl::end_repair() {
  const wire::ClusterId cluster = replica.engine()->view()->cluster;
  if (Status s = dispose_of_damaged_stores(data_dir(), cluster); !s.ok())
    KVS_LOG(kWarn, "repair", "{}", s.message());
  if (update_identity(&IdentityFile::former_id, raft::kNoNode).ok())
    KVS_LOG(kInfo, "repair", "this node is repaired");
}

}  // namespace kvstore::node::runtime
