// The part of Server that stops or repairs the node after a failure.  See repair/README.md.
#include <chrono>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "runtime/server_impl.hpp"

namespace kvstore::node::runtime {

void Server::Impl::fatal(const Status& why, bool is_in_default) {
  const bool first = !failed.exchange(true);
  // Stop voting and serving before doing anything that may block on the disk.
  if (first) each_replica([&why](Replica& one) { one.fail(why); });
  const std::lock_guard held(failure_mutex);
  if (is_in_default && why.code() == Code::kEnd) must_restart = true;
  const bool may_repair = is_in_default && !must_restart && !must_exit;
  Status cause = may_repair ? repair_if_damaged(why) : why;
  if (options.repairs && why.reason() == Reason::kContradicted) {
    cause = corrupt(why.message() + "; " +
                    not_repaired("this node may have the only copy of some writes").message());
  }
  // After a repair has begun, only damage elsewhere is news.
  if (must_restart && !must_exit && why.reason() != Reason::kContradicted &&
      (is_in_default || why.code() != Code::kCorrupt))
    return options.on_restart_needed();
  if (cause.code() == Code::kCorrupt && !damaged.exchange(true)) {
    KVS_LOG(kError, "server", "{} is damaged: {}; {}", options.data_dir, cause.message(),
            rebuild_advice(options.data_dir));
  }
  if (cause.code() == Code::kCorrupt) mark_damaged(options.data_dir, cause);
  if (!std::exchange(must_exit, true) && options.on_fatal) options.on_fatal(cause);
}

// The level keeps earlier versions, which would ignore the marks, out of the directory.
bool Server::Impl::is_repairable(const Status& why) {
  const std::lock_guard held(file_mutex);
  return options.repairs && !salvages && why.code() == Code::kCorrupt &&
         why.reason() != Reason::kContradicted && file.feature_level >= kv::kRepairLevel;
}

Status Server::Impl::count_damage() {
  const std::lock_guard held(file_mutex);
  const uint64_t time_ms = clock.wall_ms();
  const Status allowed = check_not_damaged_lately(file, time_ms);
  file.damage_time_ms = time_ms;
  show_damage_time();
  const Status written = write_identity(options.data_dir, file);
  return written.ok() ? allowed : not_repaired(written.message());
}

void Server::Impl::show_damage_time() {
  const uint64_t time_ms = (stand_in ? stand_in->damaged : file).damage_time_ms;
  damage_time.set_seconds(std::chrono::milliseconds(time_ms));
}

Status Server::Impl::repair_if_damaged(const Status& why) {
  if (!is_repairable(why)) return why;
  Status allowed = count_damage();
  const std::lock_guard held(file_mutex);
  if (allowed.ok()) allowed = check_can_set_aside(options.data_dir, file);
  if (allowed.ok()) allowed = mark_for_repair(options.data_dir, why.message(), true);
  must_restart = allowed.ok();
  return allowed.ok() ? why : corrupt(why.message() + "; " + allowed.message());
}

Status Server::Impl::resume_repair() {
  if (Status s = set_damaged_stores_aside(options.data_dir); !s.ok() || salvages) return s;
  Result<std::optional<StandIn>> prepared = StandIn::prepare(&options);
  if (prepared) stand_in = std::move(*prepared);
  return prepared.status();
}

// It always fails, so that the stand-in stores and acknowledges nothing.
Status Server::Impl::commit_repair(const StandIn& self, const wire::ClusterId& cluster) {
  if (Status s = check_is_own_cluster(self.damaged, cluster); !s.ok()) return s;
  if (Status s = self.commit(cluster); !s.ok()) return s;
  return {Code::kEnd, "the node restarts for its repair"};
}

void Server::Impl::maybe_end_repair() {
  // No other thread changes this field.
  if (!file.former_id || failed || replica.engine()->gate().catching_up() ||
      hosted.catalog_mentions(file.former_id))
    return;
  if (Status s = delete_damaged_stores(options.data_dir); !s.ok())
    KVS_LOG(kWarn, "repair", "{}", s.message());
  if (update_identity(&IdentityFile::former_id, raft::kNoNode).ok())
    KVS_LOG(kInfo, "repair", "this node is repaired");
}

}  // namespace kvstore::node::runtime
