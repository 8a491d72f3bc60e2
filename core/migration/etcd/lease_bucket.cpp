#include "migration/etcd/lease_bucket.hpp"

#include <fmt/format.h>

#include "kv/records/lease_records.hpp"
#include "kv/records/system_records.hpp"
#include "migration/etcd/fields.hpp"
#include "migration/etcd/format.hpp"

namespace kvstore::etcd {

Result<TtlLeases> write_lease_bucket(kv::View* view, BoltWriter* bolt, ExportReport* report) {
  std::map<uint64_t, uint64_t> seconds;  // by id
  TtlLeases of_ttls;
  uint64_t free_id = uint64_t{1} << 62;  // far from the ids that clients choose
  uint64_t rounded = 0, owned = 0;
  const Status scanned = kv::scan_system(*view, kv::kLeasePrefix, [&](Bytes key, Bytes value) {
    Result<uint64_t> id = kv::parse_lease_key(key);
    const Result<kv::LeaseRecord> lease = id ? kv::decode_lease(value) : id.status();
    if (!lease) return lease.status();
    if (kv::is_private_lease(*id)) {  // these come last
      while (seconds.contains(free_id)) ++free_id;
      of_ttls[*id] = free_id;
      *id = free_id;
    }
    seconds[*id] = lease->ending ? 1 : (lease->ttl_ms + 999) / 1000;
    if (lease->ttl_ms % 1000 != 0) ++rounded;
    if (lease->owner != 0 && !lease->shared && report->is_auth_on) ++owned;
    return Status();
  });
  if (!scanned.ok()) return scanned;
  for (const auto& [id, ttl] : seconds) {
    std::string key;
    append_be64(&key, id);
    bolt->add(key, number_field(kLeaseId, id) + number_field(kLeaseTtl, ttl));
  }
  bolt->end_bucket("lease");
  report->leases = seconds.size();
  const auto warn = [&](uint64_t count, Bytes text) {
    if (count != 0) report->add_loss(fmt::format("{} ({} in all)", text, count));
  };
  warn(of_ttls.size(), "etcd has no TTLs of keys, so each becomes a lease");
  warn(rounded, "etcd counts whole seconds, so some TTLs are rounded up");
  warn(owned, "etcd's leases have no owners, so other users may use, renew or revoke them");
  return of_ttls;
}

}  // namespace kvstore::etcd
