// Marks a data directory that was found damaged at run time, so that it is never used again.
// Otherwise the node would vote and serve as if it still had data that may be lost.
//
// The file DAMAGED has one cause on each line. A line that begins with "keyspace 'NAME': ", as from
// in_keyspace(), concerns only that replica.
#pragma once

#include <filesystem>
#include <string>

#include "base/status.hpp"
#include "raft/types.hpp"

namespace kvstore::node::runtime {

inline constexpr const char* kDamageMarkName = "DAMAGED";

// Adds the reason to the file DAMAGED in the directory. Best effort: the disk may have failed.
void mark_damaged(const std::string& data_dir, const Status& why);

// Marks a data directory, or the folder of a replica.  `is_allowed` also creates the file REPAIR,
// which has the id under which a node rejoins.
Status mark_for_repair(const std::string& folder, const std::string& cause, bool is_allowed);
bool is_repair_requested(const std::string& folder);
Result<raft::NodeId> read_successor_id(const std::string& folder);
// Returns the first cause in the mark, or "" if there is no mark.
Result<std::string> damage_of(const std::string& folder);
// Returns the error that explains why a repair is left to the operator.
Status not_repaired(const std::string& reason);

// Returns true if the operator has created the file SALVAGE. The node then applies its whole log,
// even the entries that are not known to be committed, and stays away from the other members.
Result<bool> is_salvage_requested(const std::string& data_dir);
// Marks the directory so that it starts only with that file. Earlier versions refuse it too.
Status mark_salvaged(const std::string& data_dir);

// CORRUPT (kMarkedDamaged) with the cause and the remedy when the directory is marked. A
// salvage is allowed if only keyspaces other than `default` are damaged.
Status check_not_damaged(const std::string& data_dir, bool salvages = false);
// CORRUPT if the mark names this keyspace.
Status check_keyspace_not_damaged(const std::string& data_dir, const std::string& keyspace);

// Returns instructions for the operator of a damaged directory.
std::string rebuild_advice(const std::string& data_dir);

}  // namespace kvstore::node::runtime
