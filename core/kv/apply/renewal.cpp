#include "kv/apply/renewal.hpp"

#include <utility>
#include <vector>

#include "kv/records/renewal_table.hpp"
#include "kv/successor.hpp"

namespace kvstore::kv {

Status renew_state(Store* store, const Renewal& renewal, const AppliedMark& mark) {
  const Result<std::unique_ptr<View>> view = store->open_view();
  if (!view) return view.status();
  Result<MachineRecord> machine = read_system(**view, kMachineKey, decode_machine);
  if (!machine) return machine.status();
  Result<auth::Settings> rules = read_system(**view, auth::kSettingsKey, auth::decode_settings);
  if (!rules) return rules.status();
  const Result<MirrorState> mirror = read_mirror_state(**view);
  if (!mirror) return mirror.status();

  std::vector<WriteOp> ops;
  const auto add = [&ops](WriteOp::Kind kind, Bytes key, std::string value = {}) {
    ops.push_back({kind, kTableSystem, std::string(key), std::move(value)});
  };
  using enum WriteOp::Kind;
  const uint64_t last_revision = machine->revision;
  machine->revision = recovered_revision(last_revision, renewal.wall_ms);
  machine->compact(machine->revision, /*watchable=*/false);
  add(kPut, kMachineKey, encode_machine(*machine));
  add(kPut, kCatalogKey, encode_catalog_record(renewal.catalog));
  add(kPut, kLineageKey,
      encode_lineages(restored_mirror_state(*mirror, renewal.old_cluster_id, last_revision,
                                            machine->revision)));
  for (const SystemRecord& row : renewal_table::kRows) {
    if (row.in_recovery == Fate::kDropped) add(kDeleteRange, row.key, row.end());
  }
  // A host-only node or a keyspace may have later rules of the old cluster, and would keep them.
  if (rules->revision != 0 || renewal.catalog.version != 0) {
    rules->revision += kRevisionGap;
    add(kPut, auth::kSettingsKey, auth::encode(*rules).second);
  }
  return store->write(ops, mark);
}

}  // namespace kvstore::kv
