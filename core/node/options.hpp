// Tunables of a node; the config file's keys and defaults are in docs/reference/settings.md.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "node/maintenance/history_retention.hpp"
#include "raft/raft_node.hpp"
#include "wire/frame.hpp"
#include "wire/handshake.hpp"
#include "wire/message_limits.hpp"

namespace kvstore::node {

struct Options {
  raft::Options raft;  // id and ticks
  std::string cluster_name;
  wire::Zone zone;
  std::string node_info_json;  // version and plugins; merged into "node" in cluster.status
  // Describes a certificate that expires very soon, or returns "". Not set without TLS.
  std::function<std::string()> certificate_problem;
  // Returns why the node could not start again, or "".  Must not block.
  std::function<std::string()> start_problem = [] { return std::string(); };
  // Returns true while the engine refuses clients because this node has never been up to date.
  std::function<bool()> awaits_first_catch_up = [] { return false; };
  // Returns true until all APIs of the process accept connections.
  std::function<bool()> is_starting = [] { return false; };
  // Returns false while a stop would end another replica that has the only copy of its data.
  std::function<bool()> may_stop_for_lost_files = [] { return true; };
  // Returns the response to kOwnLoadVerb.
  std::function<std::string(Bytes sort)> report_load = [](Bytes) { return "{}"; };
  bool has_client_certificates = false;  // with which users can log in
  // The highest feature level that this node supports.  Tests lower it to run an older version.
  uint32_t feature_level_max = wire::kVersionMax;
  bool hold_feature_level = false;  // see LevelRaiser
  // The largest message that every member accepts. Must be equal on all nodes; only tests change
  // it.
  uint64_t message_bytes_max = wire::kMessageBytesMax;
  uint64_t read_retry_ms = 350;  // retry interval for read index requests
  // The most time that is counted between two ticks. A longer gap means that the node was
  // suspended. Must be greater than the tick interval.
  uint64_t step_ms_max = 500;
  // A leader's lease is shorter than its followers' promises (raft.vote_promise_ms) by this much.
  uint64_t clock_drift_percent = 10;
  uint64_t revision_waiters_max = 128;  // reads waiting for min_revision; further ones get BUSY
  uint64_t trailing_entries = 10'000;
  uint64_t trailing_bytes = 256 << 20;
  // With more log or data than this, a new member gets a snapshot instead of the whole log.
  uint64_t whole_log_bytes_max = UINT64_MAX;
  uint64_t apply_delay_ms_max = 2'000;  // a longer apply delay makes the node not ready
  uint64_t sync_interval_ms = 5'000;
  uint64_t sync_bytes = 64 << 20;
  uint64_t upload_idle_ms = 10 * 60 * 1000;  // an upload idle for this long is deleted
  HistoryLimits history;
  uint64_t snapshot_hold_ms = 10 * 60 * 1000;  // longest that a stream delays log compaction
  uint64_t disk_reserve_bytes = 256 << 20;     // 0: no reserve
  uint64_t quota_bytes = 0;                    // see requests/quota.hpp; 0: none
  uint64_t verify_interval_ms = 0;             // see Verification; 0: never
  bool repairs = false;                        // see DamageControl
  uint64_t lease_checkpoint_ms = 0;            // see LeaseCheckpoints; 0: never
  // Limits on requests of all kinds forwarded to this node. Further requests get BUSY.
  uint64_t forwarded_requests_max = 8192;
  uint64_t forwarded_bytes_max = 256 << 20;

  // The largest command or result that every member can receive.
  uint64_t payload_bytes_max() const { return message_bytes_max - wire::kMessageHeadBytesMax; }
};

}  // namespace kvstore::node
