#include "runtime/repair/node_repair.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/node_files.hpp"
#include "runtime/auth/auth_startup.hpp"
#include "runtime/conversion/staged_stores.hpp"
#include "runtime/disk/disk_monitor.hpp"
#include "runtime/fatal.hpp"
#include "runtime/stores/replica_files.hpp"

namespace kvstore::node::runtime {

Status check_can_replace(const std::string& data_dir, const IdentityFile& node, uint64_t time_ms,
                         const CopySpace& space) {
  if (node.is_alone == true) return not_repaired("it has no other member");
  if (node.former_id) return not_repaired("an earlier repair has not finished");
  if (node.removed) return not_repaired("this node was removed from its cluster");
  if (const auto [early, late] = std::minmax(node.damage_time_ms, time_ms);
      late - early < kReplacementIntervalMsMin)
    return not_repaired("this node was damaged twice in a day, and its disk may be failing");
  for (const char* store : {layout::kLog, layout::kState}) {
    if (const std::string path = layout::path(data_dir, store); !check_replaceable(path).ok())
      return not_repaired(path + " is a mount point or a symbolic link");
  }
  const uint64_t needed = used_bytes_of(layout::path(data_dir, layout::kState));
  if (const uint64_t room = space.room_bytes(data_dir); room <= needed) {
    return {Code::kNoSpace,
            fmt::format("its repair needs about {} MiB above the disk reserve, but there are {} "
                        "MiB: add space, and start it again",
                        (needed >> 20) + 1, room >> 20)};
  }
  return Status();
}

Result<std::optional<StandIn>> StandIn::prepare(ProcessOptions* options, bool is_due) {
  const std::string dir = options->replica.data_dir;
  if (!options->replica.node.repairs) return std::optional<StandIn>();
  const Result<DamageMark> mark = read_damage_mark(dir);
  if (!mark) return mark.status();
  if (!mark->successor || (!mark->is_final && !is_due)) return std::optional<StandIn>();
  const Result<std::optional<IdentityFile>> found = read_identity(dir);
  if (!found) return found.status();
  const std::optional<IdentityFile>& damaged = *found;
  if (!damaged || damaged->name != options->name) return std::optional<StandIn>();

  options->replica.data_dir = layout::path(dir, layout::kStandIn);
  if (Status s = make_durable_directory(options->replica.data_dir); !s.ok()) return s;
  options->old_log = options->old_state = std::nullopt;
  options->replica.node.disk_reserve_bytes = 0;
  const std::string problem = fmt::format(
      "{} is damaged ({}). Its files stay unchanged until a majority of the other members replaces "
      "them. If there is no such majority, follow docs/operate/recovery.md",
      dir, mark->cause);
  KVS_LOG(kWarn, "repair", "{}", problem);
  announce_repair(damaged->id, damaged->cluster, problem, &options->cluster);
  return std::optional(StandIn{dir, *damaged, mark->successor, mark->is_final});
}

// The folder for the old stores gets their identity, so that a salvage can read it.
Status StandIn::commit(const wire::ClusterId& cluster, uint64_t time_ms) const {
  const std::string aside = layout::path(data_dir, layout::kDamagedStores);
  Status status =
      layout::has(aside, layout::kState) ? dispose_of_damaged_stores(data_dir, cluster) : Status();
  if (status.ok()) status = make_durable_directory(aside);
  if (status.ok()) status = copy_node_files(data_dir, aside);
  if (!status.ok()) return status;
  IdentityFile next = damaged;
  next.former_id = std::exchange(next.id, id);
  next.cluster = cluster;
  next.lacks_stores = true;
  next.damage_time_ms = time_ms;
  return write_identity(data_dir, next);
}

Status set_damaged_stores_aside(const std::string& data_dir) {
  if (Status s = remove_folder(layout::path(data_dir, layout::kStandIn)); !s.ok()) return s;
  const Result<std::optional<IdentityFile>> found = read_identity(data_dir);
  const IdentityFile node = found ? found->value_or(IdentityFile()) : IdentityFile();
  if (!node.lacks_stores) return Status();
  const std::string aside = layout::path(data_dir, layout::kDamagedStores);
  if (Status s = make_durable_directory(aside); !s.ok()) return s;
  // REPAIR always exists, and goes last.  Once it has moved, the stores are new.
  for (const char* name : {layout::kLog, layout::kState, layout::kHoldings, layout::kSuspect,
                           layout::kDamaged, layout::kRepair}) {
    if (layout::has(aside, layout::kRepair) || layout::lacks(data_dir, name)) continue;
    if (Status s = rename_durably(layout::path(data_dir, name), layout::path(aside, name)); !s.ok())
      return s;
  }
  if (Status s = transfer_hosting_record(data_dir, node.former_id, node.id); !s.ok()) return s;
  KVS_LOG(kInfo, "repair", "the cluster has accepted the repair; the damaged files are in {}",
          aside);
  return mark_catching_up(data_dir);
}

void announce_repair(raft::NodeId former, const wire::ClusterId& cluster,
                     const std::string& problem, ClusterOptions* options) {
  options->bootstrap = false;
  for (const ListedNode& listed : std::exchange(options->initial_members, {}))
    options->peers.push_back(listed.address);
  options->former_id = former;
  options->former_cluster = cluster;
  options->repair_problem = problem;
}

// A majority of the same cluster has committed the removal of the old member, and so has all that
// this had acknowledged.  A recovered cluster has only what its survivors had.
Status dispose_of_damaged_stores(const std::string& data_dir, const wire::ClusterId& cluster) {
  const std::string aside = layout::path(data_dir, layout::kDamagedStores);
  const Result<std::optional<IdentityFile>> old = read_identity(aside);
  const bool is_redundant = old && old->value_or(IdentityFile()).cluster == cluster;
  // The identity goes last, so that an interrupted deletion is continued.
  for (const char* store : {layout::kLog, layout::kState}) {
    if (Status s = is_redundant ? remove_folder(layout::path(aside, store)) : Status(); !s.ok())
      return s;
  }
  if (layout::lacks(aside, layout::kLog) && layout::lacks(aside, layout::kState))
    return remove_folder(aside);
  const std::string kept = layout::next_old_data_folder(data_dir);
  KVS_LOG(kWarn, "repair",
          "the cluster was recovered without this node, whose damaged files may have newer writes: "
          "keeping them in {}",
          kept);
  return rename_durably(aside, kept);
}

}  // namespace kvstore::node::runtime
