#include "runtime/repair/node_repair.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include <fmt/format.h>
#include <unistd.h>

#include "base/log.hpp"
#include "controller/members/handshake_check.hpp"
#include "runtime/auth/auth_startup.hpp"
#include "runtime/conversion/staged_stores.hpp"
#include "data_dir/damage_mark.hpp"
#include "runtime/stores/replica_files.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kDamageIntervalMsMin = 86'400'000;
constexpr const char* kStandInFolder = "/stand-in";
constexpr const char* kSetAsideFolder = "/set-aside";

}  // namespace

Status check_not_damaged_lately(const IdentityFile& node, uint64_t time_ms) {
  const auto [early, late] = std::minmax(node.damage_time_ms, time_ms);
  if (late - early >= kDamageIntervalMsMin) return Status();
  return not_repaired("this node was damaged twice in a day, and its disk may be failing");
}

Status check_can_set_aside(const std::string& data_dir, const IdentityFile& node) {
  if (node.former_id) return not_repaired("an earlier repair has not finished");
  if (node.removed) return not_repaired("this node was removed from its cluster");
  for (const char* store : {"/log", "/state"}) {
    if (!check_replaceable(data_dir + store).ok())
      return not_repaired(data_dir + store + " is a mount point or a symbolic link");
  }
  return Status();
}

Result<std::optional<StandIn>> StandIn::prepare(ProcessOptions* options) {
  const std::string dir = options->data_dir;
  if (!options->repairs || !is_repair_requested(dir)) return std::optional<StandIn>();
  const Result<std::string> cause = damage_of(dir);
  if (!cause) return cause.status();
  const Result<std::optional<IdentityFile>> found = read_identity(dir);
  if (!found) return found.status();
  const std::optional<IdentityFile>& damaged = *found;
  if (cause->empty() || !damaged || damaged->name != options->name) return std::optional<StandIn>();
  const Result<raft::NodeId> id = read_successor_id(dir);
  if (!id) return id.status();

  options->data_dir += kStandInFolder;
  if (Status s = make_durable_directory(options->data_dir); !s.ok()) return s;
  options->old_log = options->old_state = std::nullopt;
  options->node.disk_reserve_bytes = 0;
  const std::string problem = fmt::format(
      "{} is damaged ({}). Its files stay unchanged until a majority of the other members replaces "
      "them. If there is no such majority, follow docs/operate/recovery.md",
      dir, *cause);
  KVS_LOG(kWarn, "repair", "{}", problem);
  announce_repair(damaged->id, problem, &options->cluster);
  return std::optional(StandIn{dir, *damaged, *id});
}

Status StandIn::commit(const wire::ClusterId& cluster) const {
  if (Status s = delete_damaged_stores(data_dir); !s.ok()) return s;
  IdentityFile next = damaged;
  next.former_id = std::exchange(next.id, id);
  next.cluster = cluster;
  next.lacks_stores = true;
  return write_identity(data_dir, next);
}

Status set_damaged_stores_aside(const std::string& data_dir) {
  if (is_repair_requested(data_dir)) {
    if (Status s = remove_replica_folder(data_dir + kStandInFolder); !s.ok()) return s;
  }
  const Result<std::optional<IdentityFile>> found = read_identity(data_dir);
  const IdentityFile node = found ? found->value_or(IdentityFile()) : IdentityFile();
  if (!node.lacks_stores) return Status();
  const std::string aside = data_dir + kSetAsideFolder;
  if (Status s = make_durable_directory(aside); !s.ok()) return s;
  for (const char* name : {"/log", "/state", "/acknowledged.json", "/DAMAGED", "/REPAIR"}) {
    const std::string from = data_dir + name, to = aside + name;
    if (::access(to.c_str(), F_OK) == 0) continue;  // `from` is new
    if (std::rename(from.c_str(), to.c_str()) != 0 && errno != ENOENT)
      return io_error("cannot rename", from);
  }
  if (Status s = make_durable_directory(aside); !s.ok()) return s;
  if (Status s = transfer_hosting_record(data_dir, node.former_id, node.id); !s.ok()) return s;
  KVS_LOG(kInfo, "repair", "the cluster has accepted the repair; the damaged files are in {}",
          aside);
  return mark_catching_up(data_dir);
}

void announce_repair(raft::NodeId former, const std::string& problem, ClusterOptions* options) {
  options->bootstrap = false;
  for (const ListedNode& listed : std::exchange(options->initial_members, {}))
    options->peers.push_back(listed.address);
  options->former_id = former;
  options->repair_problem = problem;
}

Status check_is_own_cluster(const IdentityFile& node, const wire::ClusterId& cluster) {
  if (cluster == node.cluster || is_recovered_from(cluster, node.cluster)) return Status();
  return invalid(
      fmt::format("this node waits for its repair by cluster {}, but cluster {} has "
                  "added it: to join that one, salvage any keyspace that only this node has, and "
                  "start with an empty data directory",
                  cluster_id_text(node.cluster), cluster_id_text(cluster)));
}

Status delete_damaged_stores(const std::string& data_dir) {
  return remove_replica_folder(data_dir + kSetAsideFolder);
}

}  // namespace kvstore::node::runtime
