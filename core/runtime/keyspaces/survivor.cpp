#include "runtime/keyspaces/survivor.hpp"

#include <algorithm>
#include <memory>

#include "runtime/clock.hpp"
#include "runtime/engine/snapshot_export.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {

Status read_survivor(const Survivor& survivor, const Replica::Process& process,
                     const KeyringFile& keys, const RestoreCheck& may_continue,
                     const std::function<Status(const SnapshotSource&)>& use) {
  const auto catalog = std::make_shared<Catalog>();
  catalog->keyspaces = {survivor.predecessor};
  const auto hosted = std::make_shared<HostedReplica>(
      process, survivor.options, survivor.id,
      std::make_shared<Topology>(Topology{catalog, survivor.node, {}}), [](const auto&) {});
  Status status = hosted->start(keys, {}, /*salvages=*/true);
  if (!status.ok()) return status;
  wait_until(UINT32_MAX, [&] {
    status = may_continue();
    return !status.ok() || hosted->has_replay_ended();
  });
  if (status.ok()) status = hosted->failure();
  hosted->retire({Code::kClosed, "the keyspace is being recovered"});
  if (!status.ok()) return status;

  const auto view = hosted->replica().engine()->parts().state->open_view();
  if (!view) return view.status();
  Identity identity = survivor.node;
  identity.cluster = survivor.predecessor.cluster;
  identity.id = survivor.id;
  return use(std::bind_front(export_snapshot_file, view->get(), identity, keys.keyring() != nullptr,
                             process.clock->wall_ms()));
}

Result<raft::LogId> read_log_end(const ReplicaOptions& options, const KeyringFile& keys) {
  StoreOpener folder;
  plugin::LogStore log;
  if (Status s = folder.claim_log(options, /*may_create=*/false); !s.ok()) return s;
  if (Status s = folder.open_log(options, keys, &log); !s.ok()) return s;
  const Result<WritableLog::Extent> extent = StoredLog(&log).extent();
  if (!extent) return extent.status();
  return extent->last;
}

bool prefer_survivors(ReplicaFiles* files) {
  const auto is_here = [files](raft::NodeId id) {
    return id <= files->record.newest_created && files->folders.contains(id);
  };
  const auto catalog = std::make_shared<Catalog>(*files->record.catalog);
  for (Keyspace& old : catalog->predecessors) {
    Keyspace& current = *catalog->find(old.name);
    const bool is_swapped = current.group < old.group;  // by an earlier salvage
    if (!is_swapped && !is_here(current.founders.members.front().id) &&
        std::ranges::any_of(old.replicas, is_here, &ReplicaInfo::id))
      std::swap(old, current);
  }
  files->record.catalog = catalog;
  return !catalog->predecessors.empty();
}

}  // namespace kvstore::node::runtime
