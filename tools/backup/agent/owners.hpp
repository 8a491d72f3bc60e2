// The backups that share the folder of a cluster.  ../README.md has the format of their markers.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "backup/agent/agent.hpp"

namespace kvstore::backup {

struct Owner {
  std::string kept_text() const { return retention ? retention_text(*retention) : "all files"; }

  std::string name;
  std::optional<Retention> retention;         // none: it keeps all files
  std::optional<std::string> key_check = {};  // none: unknown
  bool is_whole = false;                      // it has all keyspaces of its cluster
};

// Stores the marker of this agent's backup, and removes that of the backup which it replaces.
Status record_owner(Destination& destination, const Catalog& catalog, const AgentOptions& options);

// Omits the backups with the names in `skipped`.
Result<std::vector<Owner>> read_owners(Destination& destination, const Catalog& catalog,
                                       const std::vector<std::string>& skipped);

// Returns the files that neither `own` nor any of the other backups keeps.
std::vector<StoredFile> files_to_prune(const Catalog& catalog, Retention own,
                                       const std::vector<Owner>& others);

// Omits the backup that this agent replaces.  INVALID if one of them has another key, because a
// restore could then read only a part of the files.
Result<std::vector<Owner>> read_other_owners(Destination& destination, const Catalog& catalog,
                                             const AgentOptions& options);

// Returns true if the marker of this backup was written with another key.
bool has_key_changed(Destination& destination, const Catalog& catalog, const AgentOptions& options);

}  // namespace kvstore::backup
