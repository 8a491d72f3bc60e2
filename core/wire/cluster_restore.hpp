// The restore of a cluster with all its keyspaces.  snapshot_file.hpp names the files.
//
// The plan of `default` then has "keyspaces": for each other keyspace, the arguments of the verb
// keyspace.create, without the nodes.  Their files are below kKeyspaceRestoresName.
//
// The plan of a single keyspace has such arguments as "settings".  A node without encryption
// restores the encrypted files of an encrypted cluster only if their plan has "allow_plaintext".
#pragma once

#include <cstddef>
#include <cstdint>

namespace kvstore::wire {

// The "format" of such a plan.  An earlier release refuses it instead of omitting the keyspaces.
inline constexpr uint64_t kRestorePlanKeyspacesFormat = 3;
// Besides `default`.  The node that has the files must host them all.
inline constexpr size_t kRestoredKeyspacesMax = 63;

}  // namespace kvstore::wire
