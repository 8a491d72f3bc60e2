#include "runtime/stores/restore_catalog.hpp"

#include <unistd.h>

#include "controller/keyspaces/keyspace_settings.hpp"
#include "controller/keyspaces/placement.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/restore_plan.hpp"

namespace kvstore::node::runtime {

static_assert(kRestoredKeyspacesMax == Catalog::kNodeReplicasMax);

Result<std::string> restored_catalog(const std::vector<std::string>& keyspaces,
                                     const std::string& data_dir, const wire::ClusterId& cluster,
                                     const raft::Configuration& voters, const std::string& self) {
  if (keyspaces.empty()) return std::string();
  const Result<Membership> membership = Membership::decode(voters);
  if (!membership) return membership.status();
  std::vector<Host> hosts;
  for (const MemberInfo& member : membership->members()) hosts.push_back({member.id, member.name});
  Catalog catalog;
  Placement placement(&catalog, hosts);
  for (const std::string& json : keyspaces) {
    Arguments arguments(json);
    // It inherits no access rules: root of `default` must not gain a keyspace through a restore.
    Keyspace keyspace;
    keyspace.name = arguments.text("name").value_or("");
    const uint64_t replicas = arguments.number("replicas").value_or(0);
    Status status = KeyspaceSettings(&arguments).apply(&keyspace);
    if (status.ok()) status = arguments.finish();
    if (status.ok()) status = placement.create(keyspace, cluster, replicas, {}, self);
    if (!status.ok()) return corrupt("its plan has an invalid keyspace: " + status.message());
    const std::string file =
        layout::path(layout::restore_folder(data_dir, keyspace.name), layout::kRestoreSnapshot);
    if (::access(file.c_str(), R_OK) != 0) return corrupt(file + " is missing or unreadable");
  }
  placement.rebalance();  // otherwise this node would host and lead them all
  return kv::encode_catalog_record({.version = 1, .content = catalog.encode()});
}

}  // namespace kvstore::node::runtime
