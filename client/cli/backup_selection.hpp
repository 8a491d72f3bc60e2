// Finds the backup that a command means, from the content of the location.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "backup/manifest.hpp"
#include "options.hpp"

namespace kvstore::cli {

struct BackupSelection {
  std::unique_ptr<backup::Destination> destination;
  backup::Contents contents;  // all that the location has
  // Never empty.  The settings of a keyspace are empty if no manifest has them.
  backup::Manifest keyspaces;
  bool is_whole = false;  // a manifest says that these are all keyspaces of a cluster
  // All keyspaces of the manifest that lists them, even with --keyspace.  Empty if none does.
  backup::Manifest siblings;
  // The keyspaces that have a backup of that time, although no manifest lists them.
  std::vector<std::string> unlisted;
};

// Lists --from, and selects the newest backup that fits --cluster and --keyspace, and that begins
// before --until or --revision.  Without --keyspace, it has all keyspaces of its cluster.
// NOT_FOUND if none fits.  INVALID if two clusters were backed up at the same time, except for
// `backup verify`, whose timer must follow the agent.
Result<BackupSelection> select_backup(const Options& options, Io& io);

// Fails if the backup of the keyspace ends long before the newest one.  The agent may have lost
// access to it, or have missed its deletion.
Status check_backup_age(const BackupSelection& selected, const backup::ManifestEntry& keyspace);
// Fails if a keyspace is unlisted, unless --skip-keyspace names it.
Status check_all_listed(const BackupSelection& selected, const Options& options);

// The backup of an idle keyspace ends up to 5 minutes before the others, at the default interval.
inline constexpr uint64_t kKeyspaceLagMsMax = 600'000;

}  // namespace kvstore::cli
