// Finds the time of the newest backup in the status keys of the agents, for keyspace.list.
#pragma once

#include <cstdint>

#include "kv/store.hpp"
#include "wire/backup_status.hpp"
#include "wire/handshake.hpp"

namespace kvstore::host {

// `cluster` is the id of the store, which a status without an id concerns.
Result<wire::BackupTimes> find_backup_time(kv::Store& state, const wire::ClusterId& cluster,
                                           uint64_t wall_ms);

}  // namespace kvstore::host
