// Prepares the data directory from which kvstore-server creates a new cluster.
// core/runtime/stores/restore_file.hpp describes the files and the server's steps.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>

#include "base/status.hpp"
#include "common/durable_output.hpp"
#include "data_dir/identity_file.hpp"
#include "data_dir/restore_plan.hpp"
#include "etcd/state.hpp"
#include "json_out.hpp"
#include "options.hpp"
#include "restore/moment.hpp"

namespace kvstore::cli {

// Returns a file of a restore.  That of a new keyspace stays out of the disk reserve of its node.
tools::DurableOutput restore_output(const std::filesystem::path& dir, const char* name);

// Returns true if the directory belongs to a node, or holds a complete restore.
bool is_data_dir_used(const std::filesystem::path& dir);
// Checks that --data-dir can be restored into.  Ignores files left by an interrupted restore.
Status check_data_dir(const Options& options);

// Returns the first revision of a new cluster.  `newest` is the newest revision of the old one, and
// `taken_ms` a time that is the same in each restore of this source.
//
// The result is at least --revision-gap above `newest`, and advances with the clock faster than a
// cluster writes.  A later restore therefore starts above all revisions of an earlier one.  It is
// at most wire::kRestoredRevisionMax.  --keep-revisions and a gap below the default are exact.
Result<uint64_t> new_revision(const Options& options, uint64_t newest,
                              std::optional<uint64_t> taken_ms = {});

inline constexpr char kStartAfterRestore[] =
    "Start kvstore-server with --bootstrap on this data directory to create the new cluster. "
    "kvstore-etcd needs --initial-cluster-state new, its default.";

// Returns two lines: the first revision, and how to go on.  `for_cluster` is the latter for a new
// cluster.
std::string next_step(const Options& options, uint64_t revision, const std::string& for_cluster);
// Returns a line with the settings that the server needs for encrypted files, or "".
std::string key_advice(const Options& options);

// Call it for each pair of the snapshot.  Without a manifest, its quota is the only setting.
Status take_quota(const wire::SnapshotPair& pair, RestorePlan* plan);
// INVALID if `dir` stages a keyspace of a node that would drop the encryption of the source.
Status check_encryption(const RestorePlan& plan, const std::filesystem::path& dir,
                        const seal::KeyPtr& key, bool is_source_encrypted);

// Call it after writing the changes, and before writing the snapshot file.  If the plan has no
// changes, removes those of an earlier restore.
Status write_plan(const std::filesystem::path& dir, const RestorePlan& plan);

// Calls reader->choose(), and writes all files for this moment.  Sets the fingerprint, the changes
// and the moment of `plan`.  `key` is that of the backup.  Returns the number of keys, which is
// unknown if more keys changed than restore::ChangedKeys can hold.  With `allows_revoked`, the
// access rules are those of the moment, as far as known.
Result<std::optional<uint64_t>> place_moment(restore::MomentReader* reader, const seal::KeyPtr& key,
                                             const std::filesystem::path& dir, RestorePlan plan,
                                             bool allows_revoked, Io& io);

// Writes all files for a cluster that starts at `revision`.  Encrypts them if `key` is set.
Status place_etcd_state(etcd::State* state, const seal::KeyPtr& key,
                        const std::filesystem::path& dir, uint64_t revision, Io& io);

// Returns the identity in a data directory, or an empty one if that cannot be read.
IdentityFile identity_in(const std::filesystem::path& data_dir);

}  // namespace kvstore::cli
