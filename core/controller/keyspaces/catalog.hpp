// The catalog: which keyspaces exist besides `default`, and which nodes host their replicas.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kv/auth/records.hpp"
#include "kv/records/catalog_record.hpp"
#include "node/maintenance/history_retention.hpp"
#include "node/membership.hpp"
#include "wire/handshake.hpp"

namespace kvstore::node {

inline constexpr Bytes kDefaultKeyspace = "default";

struct ReplicaInfo {
  raft::NodeId id;    // its Raft id in the group.  Ids increase, and are never used again
  raft::NodeId node;  // the id of its node in `default`
  std::string node_name;
  bool leaving = false;

  // Messages are routed by id, so the address is only a unique placeholder.
  MemberInfo member() const;
  bool operator==(const ReplicaInfo&) const = default;
};

struct Keyspace {
  static constexpr size_t kReplicasDefault = 3;
  static constexpr size_t kReplicasMax = 7;  // that stay; as many again may be leaving
  // A replica that is built again on its node is missing meanwhile.  The others must be a majority.
  static constexpr size_t kReplicasToRebuildMin = 3;

  std::string name;
  uint64_t group = 0;  // from 1; never used again
  // To clients, tokens and backups, each keyspace is a cluster of its own.
  wire::ClusterId cluster{};
  std::vector<ReplicaInfo> replicas;  // the first one that stays is the preferred leader
  // How many it should have.  Below kv::kWantedReplicasLevel it is 0, and the two flags are false.
  size_t wanted = 0;
  bool grows = false;      // no number was given, so it follows the cluster up to kReplicasDefault
  bool is_pinned = false;  // the user has chosen its nodes, so only a command moves a replica
  // The first entry of the log.  It is kept, because a founder may start long after the others.
  raft::Configuration founders;
  bool is_restored = false;              // its only founder starts from a backup instead
  kv::StoreQuota quota{.version = 1};    // the leader copies it into the log of the group
  std::optional<HistoryLimits> history;  // none: as configured for `default`
  // What the first access rules inherit from `default`.  From kv::kIdentityLevel, there is no hash.
  kv::auth::Mode auth_mode = kv::auth::Mode::kOff;
  std::string root_password_hash;
  // From that level: the revision of those rules when its group began.  It takes no older users.
  uint64_t rules_revision = 0;
  // Pairs it with its copies at other sites, and outlasts a recovery: the cluster id with which it
  // was created, wherever that was.  Empty: that is still `cluster`.
  std::string origin;
  // Its founder starts from a backup although it has a predecessor.  From kv::kWantedReplicasLevel.
  bool ignores_survivors = false;

  // These return null if there is no such replica.
  const ReplicaInfo* find(raft::NodeId replica) const;
  const ReplicaInfo* staying_on(const std::string& node_name) const;

  // Returns kNoNode if there is no such replica.
  raft::NodeId node_of(raft::NodeId replica) const;
  const ReplicaInfo& preferred_leader() const;
  size_t staying() const;
  // Returns true if the cluster was secured and had its cluster users when the group began.
  bool is_born_unified() const { return auth_mode != kv::auth::Mode::kOff && rules_revision != 0; }
  // Returns true if it may have been created by a mirror, whose first step gives it its role.
  bool is_copy() const { return !origin.empty() && !is_restored; }
  // Returns how many replicas it should have while this many nodes may get one.
  size_t wanted_among(size_t nodes) const;
  // Begins or abandons its deletion on the condition that it is empty.
  void keep_empty(bool stays_empty);
  bool operator==(const Keyspace&) const = default;
};

// A value type: each change is made on a copy, which is then proposed as a whole.
struct Catalog {
  static constexpr size_t kKeyspacesMax = 255;    // 256 with `default`
  static constexpr size_t kNodeReplicasMax = 63;  // 64 with `default`

  uint64_t version = 0;  // of the record that it was decoded from
  uint64_t next_group = 1;
  uint64_t next_replica = 1;
  std::vector<Keyspace> keyspaces;  // sorted by name
  std::set<raft::NodeId> drained;   // nodes that get a replica only if the caller names them
  // The earlier groups of the keyspaces that are being recovered, with only their surviving
  // replicas, the best first.  These keep their files, but do not run.
  std::vector<Keyspace> predecessors;
  // The latest deletions that standbys must repeat, the oldest first.  See kv::deletion_mark().
  std::vector<uint32_t> deletions;

  // Adds the keyspace to `deletions`, if there is one of this name.
  void record_deletion(const std::string& name);

  // CORRUPT for anything malformed.  A record of version 0 gives an empty catalog.
  static Result<std::shared_ptr<const Catalog>> decode(const kv::CatalogRecord& record);
  // Returns the content of the record.
  std::string encode() const;

  // These return null if there is no such keyspace.
  const Keyspace* find(Bytes name) const;
  Keyspace* find(Bytes name);
  const Keyspace* keyspace_of(raft::NodeId replica) const;
  const Keyspace* predecessor(Bytes name) const;
  // Like keyspace_of(), but it also finds a predecessor.
  const Keyspace* owner_of(raft::NodeId replica) const;
  // Returns true if the replica existed and is gone, as opposed to newer than this catalog.
  bool has_dropped(raft::NodeId replica) const {
    return replica.value < next_replica && owner_of(replica) == nullptr;
  }
  // Includes those that are leaving, and those of predecessors.
  size_t replicas_on(raft::NodeId node) const;
  bool mentions(raft::NodeId node) const {
    return replicas_on(node) != 0 || drained.contains(node);
  }
  // Counts one of `default` too.
  size_t most_replicas_on_a_node() const;

  bool operator==(const Catalog&) const = default;
};
using CatalogPtr = std::shared_ptr<const Catalog>;

// Returns true if the text can be Keyspace::origin.
bool is_cluster_label(const std::string& text);
// INVALID unless sdk::is_keyspace_name().
Status validate_keyspace_name(Bytes name);
// Adds the name of the keyspace to an error.
Status in_keyspace(Bytes name, const Status& status);
Status keyspace_not_found(Bytes name);

}  // namespace kvstore::node
