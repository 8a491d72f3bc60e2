// Argument and result types for managing keyspaces.  See kvstore::client::Client.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kvstore::client {

// A setting that is absent keeps its value, or has its default in a new keyspace.
struct KeyspaceSettings {
  std::optional<uint64_t> replicas{};   // 1 to 7; by default 3
  std::optional<uint64_t> keys_max{};   // 0: no limit
  std::optional<uint64_t> bytes_max{};  // of the keys and their current values; 0: no limit
  // "configured": as for the keyspace "default".  "until_compacted".  "recent": within the next
  // three limits, each of which implies it.
  std::optional<std::string> history_keep{};
  std::optional<uint64_t> history_keep_revisions{};
  std::optional<std::chrono::milliseconds> history_keep_time{};
  std::optional<uint64_t> history_bytes_max{};
};

struct NewKeyspace {
  std::string name;  // 1 to 63 lower-case letters, digits and inner hyphens
  KeyspaceSettings settings{};
  std::vector<std::string> nodes{};  // empty: those with the fewest replicas
  std::string restore_on{};          // the node that has a backup to start from; empty: none
};

struct Keyspace {
  struct Replica {
    std::string node_id;
    std::string state;    // "voter", "learner", "joining", "leaving", "unreachable" or "lost"
    std::string problem;  // why it is lost, and what to do
    // While it joins: the bytes of a snapshot that it has received, and the entries that it lacks.
    uint64_t received_bytes = 0, lag = 0;
  };

  std::string name, cluster_id;
  std::string status;  // "ok", "moving", "degraded" or "unavailable"
  std::string leader;  // the name of its node; empty: none
  std::string auth;    // "off", "observe" or "on"; empty without a leader
  std::vector<Replica> replicas;
  std::optional<uint64_t> keys, bytes;  // absent for "default", and without a leader
  KeyspaceSettings settings;            // all absent for "default"
  std::string json;                     // as the server described it
  // The Unix time of the newest backup by a running agent; 0: none.  Absent without a leader.
  std::optional<uint64_t> backup_time_ms = std::nullopt;
  // Whether it admits the cluster users.  Absent without a leader, and if there are none.
  std::optional<bool> unified = std::nullopt;
};

struct KeyspaceList {
  std::vector<Keyspace> keyspaces;   // "default", and then the others by name
  std::vector<std::string> drained;  // the nodes that get no new replicas
  std::string json;
};

// Moves that have started.  They go on in the background, while Keyspace::status is "moving".
struct Moves {
  struct Move {
    std::string keyspace;
    std::string from, to;  // one of them is empty if the keyspace grows or shrinks
  };

  std::vector<Move> moves;
  std::string json;
};

struct RecoveryOptions {
  std::string from{};  // the node whose replica is copied; empty: the one with the most recent log
  bool force = false;  // accept a standby, an older survivor, damage, or an uncertain quorum loss
  bool dry_run = false;      // only return the plan
  std::string restore_on{};  // if no replica has survived: the node that has a backup
};

// The plan of a recovery.  It goes on in the background, until the keyspace has a leader.
struct Recovery {
  struct Survivor {
    std::string node_id;
    uint64_t term = 0, index = 0;  // of its last log entry; 0: unknown
  };

  std::string from;
  std::vector<Survivor> survivors;
  std::vector<std::string> nodes;  // of the new replicas
  uint64_t replicas_before = 0;    // more than `nodes` if the cluster has too few
  std::string json;
  uint64_t backup_time_ms = 0;  // with restore_on: the Unix time of the backup's data; 0: unknown
};

struct ClusterRecoveryOptions {
  std::vector<std::string> lost;  // the members that will never come back
  bool force = false;             // accept a standby, damaged nodes, or absent non-voters
  bool dry_run = false;           // only return the plan
};

struct ClusterRecovery {
  std::string from;  // the survivor whose data is kept
  std::vector<Recovery::Survivor> survivors;
  std::vector<std::string> without_quorum;  // the keyspaces that need a recovery of their own
  std::string old_cluster_id;               // the recovery has ended when the cluster has another
  std::string json;
  std::vector<std::string> without_replicas{};  // those of `without_quorum` that have no data left
};

struct RebuildOptions {
  bool force = false;    // needed if a keyspace has no quorum without the old member
  bool dry_run = false;  // only return the plan
};

// The plan for a member that has lost its disk.
struct Rebuild {
  std::string address;
  std::string role;                    // "voter", "learner" or "host"
  bool replaces = false;               // false if the member works, or is already being replaced
  std::vector<std::string> keyspaces;  // whose replica on the member must be built again
  std::vector<std::string> without_quorum;  // those of them that then have no quorum
  std::string json;
};

}  // namespace kvstore::client
