// The files that record damage in the folder of a replica.  From weak to strong:
// * SUSPECT is a hint.  The replica runs, and checks itself soon after a start.
// * REPAIR asks the cluster to replace the replica.  Alone, it does not keep the replica from
//   running, so damage that has gone away needs no operator.
// * DAMAGED is final.  The replica would otherwise vote and serve with data that is wrong.
#pragma once

#include <string>

#include "base/status.hpp"
#include "raft/types.hpp"

namespace kvstore {

// See node::Integrity.
struct Suspicion {
  std::string damage, dispute;
};
// A missing or unreadable file is no suspicion.
Suspicion read_suspicion(const std::string& folder);
// Removes the file if both texts are empty.
Status write_suspicion(const std::string& folder, const Suspicion& suspicion);

struct DamageMark {
  std::string cause;       // empty: the folder has neither REPAIR nor DAMAGED
  bool is_final = false;   // it has DAMAGED
  raft::NodeId successor;  // from REPAIR: the id under which a node rejoins
};
Result<DamageMark> read_damage_mark(const std::string& folder);
// Writes REPAIR.  An earlier one keeps its id, which the cluster may already know.
Status request_repair(const std::string& folder, const std::string& cause);
Status withdraw_repair(const std::string& folder);
// Writes DAMAGED.  With `may_repair`, it also requests a repair, and otherwise withdraws it.
Status mark_damaged(const std::string& folder, const std::string& cause, bool may_repair);
// Marks a directory whose state is about to get uncommitted writes.
Status mark_salvaged(const std::string& data_dir);

// CORRUPT (kMarkedDamaged) with the cause and the remedy if the node must not start.
Status check_not_damaged(const std::string& data_dir);
// Returns the final damage of the replica of `keyspace` in `folder`, or "".  A salvage is none.
Result<std::string> final_damage_of(const std::string& data_dir, const std::string& keyspace,
                                    const std::string& folder);

// Returns the error that explains why a repair is left to the operator.
Status not_repaired(const std::string& reason);
// Returns instructions for the operator of a damaged directory.
std::string rebuild_advice(const std::string& data_dir);

}  // namespace kvstore
