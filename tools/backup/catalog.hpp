// The backups in a destination, as far as the names of the files tell.  README.md has the names.
//
// Times are Unix times in milliseconds, by the clocks of the servers.  The code is pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "backup/destination.hpp"

namespace kvstore::backup {

// Formats a time as "2026-03-01T12:00:00.000Z".
std::string time_text(uint64_t ms);

// Returns true if `a_ms` is earlier than `b_ms` by more than good clocks differ.
constexpr bool precedes(uint64_t a_ms, uint64_t b_ms) {
  return a_ms + 2'000 < b_ms;
}

bool is_cluster_id(Bytes text);
bool is_backup_name(Bytes text);

// A snapshot file, as `snapshot save` writes it.  Both numbers are those of its header.
struct BaseFile {
  uint64_t revision = 0;
  uint64_t time_ms = 0;
  uint64_t bytes = 0;

  std::string name() const;
};

// All changes of the revisions first..last.  Some of these revisions may have none.
struct ChangeFile {
  uint64_t first = 0;
  uint64_t last = 0;
  uint64_t time_ms = 0;  // no later revision has an earlier time, so the file is complete up to it
  uint64_t bytes = 0;

  // Such a file has no revisions, but changes of the rules that follow `last`.
  bool has_only_rules() const { return first == last + 1; }
  // Returns true if it may have something that a state at `revision` lacks.
  bool extends(uint64_t revision) const { return last > revision || first > revision; }
  std::string name() const;
};

// A marker: the base and its changes up to the revision `last` were verified.
struct VerifiedFile {
  uint64_t base_revision = 0;
  uint64_t last = 0;
  uint64_t base_time_ms = 0;

  std::string name() const;
};

// A marker: the folder has the backups of this keyspace.
struct KeyspaceFile {
  std::string keyspace;

  std::string name() const { return keyspace + ".keyspace"; }
};

// A marker: the backup with this --name stores its files in the folder.
struct OwnerFile {
  std::string owner;

  std::string name() const { return owner + ".owner"; }
};

// The keyspaces of the cluster from this time on, by the agent's clock.  See manifest.hpp.
struct ManifestFile {
  uint64_t number = 0;
  uint64_t time_ms = 0;

  std::string name() const;
};

// A file that is being written, or that a crash left behind.
struct PartFile {
  std::string name;
  uint64_t time_ms = 0;  // of the file that it was to become
};

// A base and change files that continue it without a gap.  A file may begin at or before the last
// revision of its predecessor.  A reader skips these revisions.
struct Chain {
  BaseFile base;
  std::vector<ChangeFile> changes;

  uint64_t last_revision() const;
  uint64_t last_time_ms() const;
};

// A period in which every revision and every moment can be restored.
struct Period {
  uint64_t first_revision = 0, last_revision = 0;
  uint64_t first_time_ms = 0, last_time_ms = 0;
};

// The files of one cluster.
struct Catalog {
  std::string cluster;                 // its id, which is the name of its folder
  std::vector<BaseFile> bases;         // by revision, then by time
  std::vector<ChangeFile> changes;     // by first revision; then those with only rules, the longest
  std::vector<VerifiedFile> verified;  // by base, then by last revision
  std::vector<PartFile> parts;
  std::string keyspace = {};  // empty for "default", and if the agent did not record it
  std::vector<ManifestFile> manifests = {};  // by number, then by time; only "default" has any
  std::vector<OwnerFile> owners = {};

  template <typename File>
  std::string path_of(const File& file) const {
    return cluster + "/" + file.name();
  }

  // The longest chain that begins with `base`.  An empty file is a gap.
  Chain chain_of(const BaseFile& base) const;
  // Oldest first.  There is a gap between any two of them.
  std::vector<Period> periods() const;

  // These return the files that restore a state, beginning with the newest possible base.  The
  // chain may contain later changes.  NOT_FOUND names the nearest periods that can be restored.
  Result<Chain> newest_chain() const;
  Result<Chain> chain_to_revision(uint64_t revision) const;
  // The chain also has the files that show which changes precede `time_ms`.
  Result<Chain> chain_to_time(uint64_t time_ms) const;
};

struct Contents {
  std::vector<Catalog> clusters;     // by id
  std::vector<std::string> foreign;  // the paths of all other files; they are never read or removed

  // Returns the catalog of a cluster, which is empty if the cluster has no files.
  Catalog of(const std::string& cluster) const;
};

Contents classify(const std::vector<StoredFile>& files);

}  // namespace kvstore::backup
