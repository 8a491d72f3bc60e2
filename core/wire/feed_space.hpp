// Which records of a feed a standby applies while its disk is nearly full.
#pragma once

#include "kv/mirror/feed.hpp"
#include "wire/backup_status.hpp"

namespace kvstore::wire {

// Returns true for a put, which must wait for space.  The reports of a backup agent need not, or
// they would hold up every delete that follows them.
inline bool needs_space(const kv::FeedRecord& record) {
  constexpr size_t kStatusBytesMax = 4096;
  const auto* change = std::get_if<kv::KeyChange>(&record);
  if (change == nullptr || change->version == 0) return false;
  return change->version == 1 || !change->key.starts_with(kBackupStatusPrefix) ||
         change->large_bytes != 0 || change->value.size() > kStatusBytesMax;
}

}  // namespace kvstore::wire
