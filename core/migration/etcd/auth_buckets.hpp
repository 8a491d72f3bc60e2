// Writes users, roles and permissions as etcd stores them.
#pragma once

#include "kv/store.hpp"
#include "migration/etcd/bolt_writer.hpp"
#include "migration/etcd/report.hpp"

namespace kvstore::etcd {

// `root_hash` replaces the password hash of root, unless it is empty.  INVALID if there is no root
// to get it.
Status write_auth_buckets(kv::View* view, Bytes root_hash, BoltWriter* bolt, ExportReport* report);

}  // namespace kvstore::etcd
