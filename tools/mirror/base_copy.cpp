#include "mirror/base_copy.hpp"

#include <unordered_set>

#include "kv/mirror/base.hpp"
#include "kv/mirror/event_log.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/record.hpp"
#include "kv/records/system_records.hpp"
#include "mirror/upload.hpp"

namespace kvstore::mirror {
namespace {

constexpr std::chrono::seconds kRemovalTimeout{3};

// Reduces a state to the current versions of some keys, with their parts and the leases.  Nothing
// of the other keys or of the users may reach the standby.
class PrefixFilter {
 public:
  PrefixFilter(const kv::Strings& prefixes, const kv::PairSink& sink)
      : prefixes_(prefixes), sink_(sink) {}

  Status operator()(uint32_t table, Bytes key, Bytes value) {
    if (table == kv::kTableSystem && key == kv::kMachineKey) return take_machine(value);
    if (!is_kept(table, key)) return Status();
    if (table == kv::kTableUser) {
      const Result<kv::Record> record = kv::decode_record(value);
      if (!record) return record.status();
      if (record->in_parts()) uploads_.insert(record->upload_id);
      if (record->ttl_ms != 0) ttls_.insert(record->lease);
    }
    return sink_(table, key, value);
  }

 private:
  bool is_kept(uint32_t table, Bytes key) const {
    if (table == kv::kTableUser) return kv::is_selected(prefixes_, key);
    if (table == kv::kTableParts)
      return key.size() > sizeof(uint64_t) && uploads_.contains(read_be64(key.data()));
    if (table != kv::kTableSystem) return false;
    if (const Result<uint64_t> id = kv::parse_lease_key(key))
      return !kv::is_private_lease(*id) || ttls_.contains(*id);
    if (key.starts_with(kv::kLeaseIndexPrefix) && key.size() > kv::lease_keys_begin(0).size())
      return kv::is_selected(prefixes_, kv::key_of_lease_index(key));
    return key == kv::kEventBoundsKey || key == kv::kFeatureKey;
  }

  Status take_machine(Bytes value) const {
    const Result<kv::MachineRecord> machine = kv::decode_machine(value);
    if (!machine) return machine.status();
    const uint64_t revision = machine->revision;
    return sink_(
        kv::kTableSystem, kv::kMachineKey,
        kv::encode_machine(
            {.revision = revision, .compacted_revision = revision, .oldest_change = revision + 1}));
  }

  const kv::Strings& prefixes_;
  const kv::PairSink& sink_;
  std::unordered_set<uint64_t> uploads_, ttls_;  // of the kept keys
};

}  // namespace

Failure copy_base(Side& source, Side& standby, const std::function<void(uint64_t)>& on_progress) {
  Upload upload(&standby.cluster());
  Failure failed;
  std::string pair;
  const kv::PairSink send = [&](uint32_t table, Bytes key, Bytes value) {
    if (table == kv::kTableSystem && key.starts_with(kv::kEventPrefix)) return Status();
    pair.clear();
    kv::append_base_pair(table, key, value, &pair);
    failed = upload.append(pair);
    on_progress(upload.bytes());
    return failed ? Status(Code::kCancelled) : Status();
  };
  const kv::Strings& prefixes = standby.status().peer.prefixes;
  const Failure unread = source.source().read_base(
      prefixes.empty() ? send : kv::PairSink(PrefixFilter(prefixes, send)));
  if (!failed) failed = unread ? unread : upload.finish();
  // Otherwise the base may belong to a timeline that the standby has not recorded.
  const uint64_t version = source.status().version;
  if (!failed) failed = source.refresh();
  if (!failed && source.status().version != version)
    failed = refusal("the role of the source has changed", "mirror_changed");
  if (!failed)
    failed =
        standby.options().copy_users(source.status().cluster_rules_revision, standby.cluster());
  if (!failed)
    failed = standby.cluster().take(
        kv::InstallStep{standby.status().version, upload.id(), upload.bytes()});
  if (!failed) return failed;
  // This must also work after a cancellation.  An install that is still running precedes it in the
  // log.
  standby.cluster().client().limit_calls(
      {.deadline = std::chrono::steady_clock::now() + kRemovalTimeout, .cancel = {}});
  upload.remove();
  return failed;
}

}  // namespace kvstore::mirror
