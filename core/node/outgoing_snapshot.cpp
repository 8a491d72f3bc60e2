#include "node/outgoing_snapshot.hpp"

#include <utility>

#include <fmt/format.h>

#include "kv/auth/records.hpp"
#include "kv/range.hpp"
#include "kv/records/catalog_record.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::node {

Result<wire::SnapshotHeader> outgoing_header(const kv::AppliedMark& mark, uint32_t feature_level,
                                             raft::Term term, raft::NodeId self,
                                             const wire::ClusterId& cluster) {
  if (mark.term > term.value) {
    return Status(
        Code::kNotLeader,
        fmt::format("the snapshot was requested in term {}, but the state is already at term {}",
                    term.value, mark.term));
  }
  Result<raft::Configuration> configuration = raft::Configuration::decode(mark.meta);
  if (!configuration) return configuration.status();
  wire::SnapshotHeader header;
  header.feature_level = feature_level;
  header.term = term.value;
  header.from = self.value;
  header.cluster = cluster;
  header.meta = {{{mark.term}, {mark.index}}, std::move(*configuration)};
  return header;
}

Result<std::vector<kv::ScanOptions>> snapshot_ranges(const wire::SnapshotHeader& header,
                                                     raft::NodeId peer) {
  const Result<Membership> membership = Membership::decode(header.meta.configuration);
  if (!membership) return membership.status();
  if (membership->is_removed(peer)) return Status(Code::kClosed, "the node was removed");
  if (!membership->is_host_only(peer)) return wire::all_tables();
  std::vector<kv::ScanOptions> ranges;
  for (const Bytes prefix : {kv::auth::kPrefix, kv::kFeatureKey, kv::kCatalogKey})
    ranges.push_back({kv::kTableSystem, std::string(prefix), sdk::end_of_prefix(prefix)});
  return ranges;
}

Result<wire::SnapshotFileHeader> file_header(const kv::AppliedMark& mark,
                                             const kv::Revisions& revisions, const Identity& self,
                                             uint64_t created_ms) {
  if (!self.joined() || mark.index == 0) {
    return Status(Code::kUnreachable, "this node has no cluster state yet");
  }
  Result<raft::Configuration> configuration = raft::Configuration::decode(mark.meta);
  if (!configuration) return configuration.status();
  Result<Membership> membership = Membership::decode(*configuration);
  if (!membership) return membership.status();
  wire::SnapshotFileHeader header;
  header.cluster = self.cluster;
  header.node = self.id.value;
  header.node_name = self.name;
  header.created_ms = created_ms;
  header.last = {{mark.term}, {mark.index}};
  header.revision = revisions.current;
  header.compacted_revision = revisions.compacted;
  for (const MemberInfo& member : membership->members()) {
    header.members.push_back(
        {member.id.value, member.name, member.address, configuration->is_voter(member.id)});
  }
  return header;
}

}  // namespace kvstore::node
