// A summary of the applied state.  The node schedules maintenance and exports metrics from it.
#pragma once

#include <cstdint>

#include "kv/apply/activity.hpp"
#include "kv/records/alarms.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

struct Progress {
  uint64_t revision = 0;
  uint64_t newest_time_ms = 0;      // leader time of the newest command; never decreases
  uint64_t compacted_revision = 0;  // the oldest readable revision
  uint64_t oldest_change = 1;       // no change before this revision is stored
  uint64_t history_bytes = 0;       // approximate
  uint64_t open_uploads = 0;        // uploads that no value references yet
  uint64_t oldest_upload_ms = 0;    // the oldest of their times; 0: none
  uint64_t request_records = 0;     // results stored for request deduplication
  uint64_t quota_version = 0;       // of the last StoreQuota; 0: the next two are not counted
  uint64_t stored_keys = 0;
  uint64_t stored_bytes = 0;                  // of the keys and their current values
  uint32_t feature_level = kFeatureLevelMin;  // of the cluster; never decreases
  bool compacted_watchable = false;           // the changes of compacted_revision are kept
  Alarms alarms{};
  Activity activity{};

  // The newest revision whose changes are discarded.
  uint64_t discarded_revision() const { return compacted_revision - (compacted_watchable ? 1 : 0); }
  // Returns whether compacted changes are still stored, so that a Compact is due.
  bool removal_pending() const { return oldest_change <= discarded_revision(); }
};

}  // namespace kvstore::kv
