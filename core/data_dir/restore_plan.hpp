// The file restore.json, in which a restore command tells the server how to use a snapshot file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.hpp"

namespace kvstore {

// Besides `default`.  The node that has the files must host them all.
inline constexpr size_t kRestoredKeyspacesMax = 63;

struct RestorePlan {
  uint32_t fingerprint = 0;  // of the snapshot file
  uint64_t revision = 0;     // the first revision of the new cluster
  bool drops_users = false;  // the new cluster has no users and roles, and auth is off
  // The changes to replay.  They are encrypted with the key of the snapshot file.
  struct Changes {
    uint32_t checksum = 0;  // CRC-32C of their plaintext
    uint64_t last_revision = 0;
    bool has_events = false;
  };
  std::optional<Changes> changes = {};
  bool if_new = false;  // the node may join an existing cluster instead
  // Of several initial members, the one with the newest moment restores its files.
  uint64_t moment_revision = 0, moment_time_ms = 0;
  bool is_chosen = false;   // the operator named the moment, so a newer one must not replace it
  bool is_of_etcd = false;  // its clients may rely on the whole history
  bool is_of_etcd_member = false;  // another member's database may be newer
  // In the plan of a whole cluster: the arguments of keyspace.create for each other keyspace, as
  // JSON objects without the nodes.  Their files are in layout::restore_folder().
  std::optional<std::vector<std::string>> keyspaces = {};
  std::string settings = {};      // such arguments for a single keyspace; empty: unknown
  bool allows_plaintext = false;  // a node without encryption may restore an encrypted cluster

  // NOT_FOUND if the folder has no plan, INCOMPATIBLE for a newer format, and CORRUPT for any other
  // file that encode() has not written.
  static Result<RestorePlan> read(const std::string& folder);
  // Uses the lowest format that has all its features, so that earlier releases refuse the others.
  std::string encode() const;
};

}  // namespace kvstore
