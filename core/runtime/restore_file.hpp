// Creates a new cluster from the snapshot file wire::kRestoreFileName in the data directory.
//
// These steps become durable in order:
// 0. `kvstore-client snapshot restore` writes restore.json, then the snapshot file. A starting node
//    never sees a partial file.
// 1. The empty stores are created. After a crash, the next start reuses them.
// 2. One atomic commit replaces the state with the file's contents, a single-node configuration and
//    the new revision.
// 3. The log is reset to start after the file's last entry.
// 4. The hard state is set to the file's term, with no vote.
// 5. node.json is written with the file's fingerprint. The cluster now exists. The next start is an
//    ordinary one, and recognizes that the file has been used.
// 6. The snapshot file is deleted, then restore.json.
//
// A crash after step 2, 3 or 4 leaves the state exactly at the file's position, with no node.json.
// The next start recognizes this and repeats the restore with a new id. Nothing of the earlier
// attempt survives: step 2 replaces the whole state, step 3 the log and step 4 the vote.
#pragma once

#include <optional>
#include <string>

#include "base/status.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"
#include "raft/types.hpp"
#include "runtime/identity_file.hpp"
#include "seal/cipher.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::node::runtime {

// A verified snapshot file.
struct RestoreFile {
  std::string path;
  seal::KeyPtr key;  // null: the file is not encrypted
  wire::SnapshotFileHeader header;
  uint32_t fingerprint = 0;
  // The first revision of the new cluster. All earlier revisions are compacted, so that nothing can
  // refer to revisions that the old cluster created after the snapshot. If it equals the file's
  // revision, the state is restored unchanged.
  uint64_t revision = 0;
};

// Returns the file to restore, or nullopt if there is none. `known` is the content of node.json, or
// null on the first start. The file must be encrypted with `key`, or be unencrypted if that is
// null.
//
// A first start with --bootstrap verifies the whole file. A later start deletes a file that has
// already been restored. Returns INVALID and changes nothing if the file is damaged, if its format
// is unknown, or if this start would not create a cluster. The message names the file and the
// remedy.
Result<std::optional<RestoreFile>> find_restore_file(const std::string& data_dir,
                                                     const IdentityFile* known, bool bootstrap,
                                                     seal::KeyPtr key = nullptr);

// Call before step 2. INVALID if the stores contain data other than from an earlier attempt to
// restore the same file.
Status check_restorable(const RestoreFile& file, const plugin::LogStore& log,
                        plugin::StateStore* state);

// Step 2. Requires that the state has no readers yet.
Status restore_state(const RestoreFile& file, plugin::StateStore* state,
                     const raft::Configuration& configuration);
// Steps 3 and 4.
Status restore_log(const RestoreFile& file, plugin::LogStore* log);

// Step 6. Succeeds if the files are already deleted.
Status remove_restore_file(const std::string& data_dir);

}  // namespace kvstore::node::runtime
