// Writes leases, and the TTLs of keys, as etcd's leases.
#pragma once

#include <map>

#include "kv/store.hpp"
#include "migration/etcd/bolt_writer.hpp"
#include "migration/etcd/report.hpp"

namespace kvstore::etcd {

// The id in etcd of each private lease (kv/records/lease_records.hpp).
using TtlLeases = std::map<uint64_t, uint64_t>;

// Call it after write_auth_buckets(), which reports whether auth is on.
Result<TtlLeases> write_lease_bucket(kv::View* view, BoltWriter* bolt, ExportReport* report);

}  // namespace kvstore::etcd
