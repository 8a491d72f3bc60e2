// Creates a new cluster from the snapshot file layout::kRestoreSnapshot in the data directory.
//
// These steps become durable in order:
// 0. kvstore-client writes restore.changes if there are any, then restore.json, then the snapshot
//    file. A starting node never sees a partial file, and refuses an incomplete set.
// 1. The empty stores are created. After a crash, the next start reuses them.
// 2. One atomic commit replaces the state with the file's contents, the first configuration and
//    the new revision. If there are changes, they are replayed before the revision is raised.
//    The state of an earlier release is converted by a second commit, which raises the revision.
// 3. The log is reset to start after the state's last entry.
// 4. The hard state is set to the file's term, with no vote.
// 5. node.json is written with the file's fingerprint. The cluster now exists. The next start is an
//    ordinary one, and recognizes that the file has been used.
// 6. The snapshot file is deleted, then the other files.
//
// After a crash before step 5, the next start repeats the restore with a new cluster id. Nothing of
// the earlier attempt survives: step 2 replaces the whole state, step 3 the log and step 4 the
// vote.
//
// If the plan lists other keyspaces, step 2 also writes a catalog with them. The cluster therefore
// reports each as unavailable until this node has restored it, as after `--restore-on`.
//
// With initial_members, a node first runs as an empty one. If it may create the cluster (see
// Bootstrap), it writes restore.voters and starts again at step 2. If it joins a cluster instead,
// it continues with step 6. check_may_join() limits this.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/status.hpp"
#include "controller/keyspaces/local_replicas.hpp"
#include "data_dir/identity_file.hpp"
#include "data_dir/restore_plan.hpp"
#include "node/membership.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"
#include "raft/types.hpp"
#include "runtime/options.hpp"
#include "seal/cipher.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::node::runtime {

// Is called before each piece of work.  An error ends the restore.
using RestoreCheck = std::function<Status()>;
inline Status always_continue() {
  return Status();
}

// Passes a snapshot file to a sink, with the same bytes in each call.  An error of the sink ends
// it.
using SnapshotSource = std::function<Status(const std::function<Status(Bytes)>& sink)>;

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
  RestorePlan plan;  // the defaults if there is none
  // Set if the file becomes `default`.  The root of a unified keyspace gets it, if it has none.
  std::optional<std::string> root_password_hash;
  std::optional<raft::Configuration> voters;  // from save_restore_voters()
  RestoreCheck may_continue = always_continue;
  SnapshotSource source;  // if set, `path` is only a name
};

Result<kv::AppliedMark> applied_mark(plugin::StateStore* state);

// Returns true if there is a file to restore, and save_restore_voters() has not been called.
bool awaits_restore_voters(const std::string& data_dir);
// Durably records that this node creates the cluster, with this first configuration.
Status save_restore_voters(const std::string& data_dir, const raft::Configuration& voters);
// Makes the node restore the file if it creates the cluster. `options` must outlive the node. On
// the first initial member, returns INVALID if the file's header cannot be read with the key.
Status defer_restore(ProcessOptions* options);
// Call before a node with a deferred restore joins `cluster`. Unless the restore was prepared with
// --if-new, returns INVALID on the first initial member, and for the cluster that the file is from.
Status check_may_join(const ProcessOptions& options, const wire::ClusterId& cluster);

// `folder` is from layout::restore_folder().
bool has_staged_backup(const std::string& folder);
// Does the checks of a restore that need only the start of the file.  Never blocks on a pipe.
BackupReport describe_backup(const std::string& folder, const seal::KeyPtr& key, bool encrypts);
// For a node without encryption.  INVALID if `folder` has a file of an encrypted cluster that
// is itself encrypted with `key`, unless its plan allows plaintext.
Status check_may_decrypt(const std::string& folder, const seal::KeyPtr& key);
// For a directory without node.json.  Reads the header of a waiting restore as a start would.
Status check_restore_keys(const ProcessOptions& options);
// Returns true if a restore of a file of etcd waits in `folder`.
bool is_restore_of_etcd(const std::string& folder);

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
                                                     seal::KeyPtr key = nullptr,
                                                     RestoreCheck may_continue = always_continue);

// Like find_restore_file(), for a snapshot that is not on the disk.
Result<RestoreFile> open_restore_source(std::string name, SnapshotSource source,
                                        RestoreCheck may_continue);

// Call before step 2. INVALID if the stores contain data other than from an earlier attempt to
// restore the same file.
Status check_restorable(const RestoreFile& file, const plugin::LogStore& log,
                        plugin::StateStore* state);

// Step 2. Requires that the state has no readers yet. `catalog` is from restored_catalog().
Status restore_state(const RestoreFile& file, plugin::StateStore* state,
                     const raft::Configuration& configuration, Bytes catalog = {});
// Steps 3 and 4.
Status restore_log(plugin::StateStore* state, plugin::LogStore* log);

// Steps 2 to 6. `identity` is the future content of node.json, and gets the new cluster's id.
// `self` is the only voter, unless file.voters is set.
Status restore_cluster(const std::string& data_dir, const RestoreFile& file, const MemberInfo& self,
                       IdentityFile* identity, plugin::LogStore* log, plugin::StateStore* state);

// Step 6. Succeeds if the files are already deleted.
Status remove_restore_file(const std::string& data_dir);
// Step 6 for a node that has joined a cluster without using the file. Logs the outcome.
void discard_restore_file(const std::string& data_dir);

}  // namespace kvstore::node::runtime
