#include "backup_selection.hpp"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "backup/agent/owners.hpp"
#include "backup/store.hpp"
#include "restore/moment.hpp"
#include "run.hpp"

namespace kvstore::cli {
namespace {

// A manifest in the folder of `cluster`.
struct StoredManifest {
  std::string cluster;
  uint64_t time_ms = 0;
  Result<backup::Manifest> keyspaces;
};

// The folder of one keyspace.  It may have no files, if a manifest lists it.
struct BackupFolder {
  backup::ManifestEntry keyspace;
  std::string listed_by = {};  // the cluster of that manifest; empty: none
  uint64_t first_revision = 0;
  uint64_t first_base_ms = UINT64_MAX;
  uint64_t begin_ms = UINT64_MAX, end_ms = 0;  // these also count its first manifest
};

// Returns the time at which the backup ends, or 0 without a base.
uint64_t backup_end_ms(const backup::Catalog& catalog) {
  const Result<backup::Chain> chain = catalog.newest_chain();
  return chain ? chain->last_time_ms() : 0;
}

// Lifecycle: read(), then select().
class BackupSelector {
 public:
  BackupSelector(const Options& options, Io& io) : options_(options), io_(io) {}

  Status read();
  Result<BackupSelection> select();

 private:
  using Folders = std::vector<const BackupFolder*>;

  void add_listed(const StoredManifest& manifest);
  Result<Folders> candidates() const;
  Result<const BackupFolder*> newest_of(Folders folders) const;
  const StoredManifest* manifest_of(const BackupFolder& folder) const;
  backup::Manifest siblings_of(const BackupFolder& folder) const;
  Status check_has_default(const BackupFolder& chosen) const;
  Status add_others(const BackupFolder& chosen, uint64_t since_ms);
  const std::string& place() const { return result_.destination->name(); }

  const Options& options_;
  Io& io_;
  const uint64_t until_ms_ = options_.restore.until_ms.value_or(UINT64_MAX);
  BackupSelection result_;
  std::vector<StoredManifest> manifests_;        // those of one cluster are in order
  std::map<std::string, BackupFolder> folders_;  // by cluster id
};

Status BackupSelector::read() {
  auto destination = backup::Destination::open(options_.backup.destination);
  if (!destination) return destination.status();
  result_.destination = std::move(*destination);
  Result<backup::Contents> contents = backup::read_contents(*result_.destination);
  if (!contents) return contents.status();
  result_.contents = std::move(*contents);
  for (const backup::Catalog& catalog : result_.contents.clusters) {
    BackupFolder& folder = folders_[catalog.cluster];
    folder.keyspace = {catalog.keyspace.empty() ? "default" : catalog.keyspace, catalog.cluster,
                       ""};
    folder.end_ms = restore::newest_time_ms(catalog);
    if (!catalog.bases.empty()) {
      folder.first_revision = catalog.bases.front().revision;
      folder.begin_ms = folder.first_base_ms = catalog.bases.front().time_ms;
    }
    for (const backup::ManifestFile& file : catalog.manifests) {
      auto keyspaces = backup::read_manifest(*result_.destination, catalog, file);
      if (keyspaces.status().code() == Code::kIo) return keyspaces.status();
      manifests_.push_back({catalog.cluster, file.time_ms, std::move(keyspaces)});
      folder.end_ms = std::max(folder.end_ms, file.time_ms);
    }
  }
  for (const StoredManifest& manifest : manifests_) add_listed(manifest);
  return Status();
}

void BackupSelector::add_listed(const StoredManifest& manifest) {
  if (!manifest.keyspaces) return;
  for (const backup::ManifestEntry& keyspace : *manifest.keyspaces) {
    BackupFolder& folder = folders_[keyspace.cluster];
    if (folder.listed_by.empty() || manifest.time_ms <= until_ms_) folder.keyspace = keyspace;
    folder.listed_by = manifest.cluster;
    folder.begin_ms = std::min(folder.begin_ms, manifest.time_ms);
    folder.end_ms = std::max(folder.end_ms, folder.begin_ms);
  }
}

// --cluster names the folder itself, or the cluster to which the keyspace belongs.
Result<BackupSelector::Folders> BackupSelector::candidates() const {
  const std::string& cluster = options_.cluster;
  const std::string of_cluster = cluster.empty() ? "" : " of cluster " + cluster;
  if (folders_.empty() || (!cluster.empty() && !folders_.contains(cluster))) {
    return Status(Code::kNotFound,
                  fmt::format("{} has no backups{}: name the destination of 'backup run'", place(),
                              of_cluster));
  }
  if (!cluster.empty() && options_.keyspace.empty()) return Folders{&folders_.at(cluster)};
  std::map<std::string, Folders> by_name;
  for (const auto& [id, folder] : folders_) {
    if (cluster.empty() || id == cluster || folder.listed_by == cluster)
      by_name[folder.keyspace.name].push_back(&folder);
  }
  if (options_.keyspace.empty())
    return by_name.contains("default") ? by_name.at("default") : by_name.begin()->second;
  if (by_name.contains(options_.keyspace)) return by_name.at(options_.keyspace);
  std::vector<std::string> names;
  for (const auto& [name, folders] : by_name) names.push_back(name);
  return Status(Code::kNotFound,
                fmt::format("{} has no backup of the keyspace '{}'{}, only of '{}': correct or "
                            "omit --keyspace and KVSTORE_KEYSPACE",
                            place(), options_.keyspace, of_cluster, fmt::join(names, "', '")));
}

Result<const BackupFolder*> BackupSelector::newest_of(Folders folders) const {
  const bool has_choice = folders.size() > 1;
  const auto is_too_late = [&](const BackupFolder* one) {
    return one->begin_ms > until_ms_ ||
           one->first_revision > options_.restore.revision.value_or(UINT64_MAX);
  };
  if (!std::ranges::all_of(folders, is_too_late)) std::erase_if(folders, is_too_late);
  const auto end_of = [&](const BackupFolder* one) { return std::min(one->end_ms, until_ms_); };
  const BackupFolder* newest = *std::ranges::max_element(folders, {}, end_of);
  const backup::ManifestEntry& keyspace = newest->keyspace;
  for (const BackupFolder* other : folders) {
    const bool is_rival = other != newest && end_of(other) > newest->first_base_ms &&
                          end_of(other) + kKeyspaceLagMsMax >= end_of(newest);
    if (!is_rival || options_.command == "backup verify") continue;
    return invalid(
        fmt::format("{} has backups of two clusters that ran at the same time, {} and {}: pass "
                    "one with --cluster",
                    place(), keyspace.cluster, other->keyspace.cluster));
  }
  if (has_choice) {
    io_.err << fmt::format(
        "Using the backup of '{}' from cluster {}: --cluster selects another of 'backup list'.\n",
        keyspace.name, keyspace.cluster);
  }
  return newest;
}

// Returns null if the folder had none at the moment.
const StoredManifest* BackupSelector::manifest_of(const BackupFolder& folder) const {
  const auto found = std::find_if(manifests_.rbegin(), manifests_.rend(), [&](const auto& one) {
    return one.cluster == folder.keyspace.cluster && one.time_ms <= until_ms_;
  });
  return found == manifests_.rend() ? nullptr : &*found;
}

backup::Manifest BackupSelector::siblings_of(const BackupFolder& folder) const {
  const StoredManifest* last =
      folder.listed_by.empty() ? nullptr : manifest_of(folders_.at(folder.listed_by));
  const bool is_listed = last != nullptr && last->keyspaces &&
                         std::ranges::count(*last->keyspaces, folder.keyspace.cluster,
                                            &backup::ManifestEntry::cluster) != 0;
  return is_listed ? *last->keyspaces : backup::Manifest();
}

// Another keyspace must not stand in for a whole backup that has lost the folder of `default`.
Status BackupSelector::check_has_default(const BackupFolder& chosen) const {
  if (chosen.keyspace.name == "default" || !options_.cluster.empty()) return Status();
  const auto owners =
      backup::read_owners(*result_.destination, result_.contents.of(chosen.keyspace.cluster), {});
  if (!owners || std::ranges::none_of(*owners, &backup::Owner::is_whole)) return owners.status();
  return {Code::kNotFound, fmt::format("{} lacks the backup of the keyspace 'default': name "
                                       "another with --keyspace, such as '{}'",
                                       place(), chosen.keyspace.name)};
}

// Handles the other keyspaces that have files after `since_ms`.  An agent with --keyspace has
// written them, or their manifest is lost.
Status BackupSelector::add_others(const BackupFolder& chosen, uint64_t since_ms) {
  std::map<std::string, Folders> others;
  for (const auto& [id, folder] : folders_) {
    const std::string& name = folder.keyspace.name;
    if (name == "default" || folder.end_ms <= since_ms ||
        std::ranges::count(result_.keyspaces, name, &backup::ManifestEntry::name) != 0)
      continue;
    if (folder.begin_ms <= until_ms_) {
      if (folder.listed_by.empty()) others[name].push_back(&folder);
    } else if (folder.listed_by == chosen.keyspace.cluster) {
      io_.err << fmt::format("The keyspace '{}' is omitted, because its backup begins at {}.\n",
                             name, backup::time_text(folder.begin_ms));
    }
  }
  for (const auto& [name, folders] : others) {
    if (result_.is_whole) {
      result_.unlisted.push_back(name);
    } else if (options_.cluster.empty()) {
      const Result<const BackupFolder*> newest = newest_of(folders);
      if (!newest) return newest.status();
      result_.keyspaces.push_back((*newest)->keyspace);
    }
  }
  return Status();
}

Result<BackupSelection> BackupSelector::select() {
  const Result<Folders> folders = candidates();
  if (!folders) return folders.status();
  const Result<const BackupFolder*> newest = newest_of(*folders);
  if (!newest) return newest.status();
  const BackupFolder& chosen = **newest;
  result_.keyspaces = {chosen.keyspace};
  result_.siblings = siblings_of(chosen);
  if (!options_.keyspace.empty()) return std::move(result_);
  if (Status s = check_has_default(chosen); !s.ok()) return s;
  const StoredManifest* manifest = manifest_of(chosen);
  if (manifest != nullptr) {
    // An older manifest does not replace a damaged one, because it may list a deleted keyspace.
    if (!manifest->keyspaces) return manifest->keyspaces.status();
    result_.siblings = result_.keyspaces = *manifest->keyspaces;
    result_.is_whole = true;
  } else if (options_.all_keyspaces) {
    return Status(
        Code::kNotFound,
        fmt::format("the backup of cluster {} has no list of keyspaces{}: omit "
                    "--all-keyspaces",
                    chosen.keyspace.cluster, options_.restore.until_ms ? " at that time" : ""));
  }
  const uint64_t since_ms = manifest != nullptr ? manifest->time_ms : 0;
  if (Status s = add_others(chosen, since_ms); !s.ok()) return s;
  return std::move(result_);
}

}  // namespace

Result<BackupSelection> select_backup(const Options& options, Io& io) {
  BackupSelector selector(options, io);
  if (Status s = selector.read(); !s.ok()) return s;
  return selector.select();
}

Status check_backup_age(const BackupSelection& selected, const backup::ManifestEntry& keyspace) {
  uint64_t newest_ms = 0;
  for (const backup::ManifestEntry& other : selected.siblings)
    newest_ms = std::max(newest_ms, backup_end_ms(selected.contents.of(other.cluster)));
  const uint64_t end_ms = backup_end_ms(selected.contents.of(keyspace.cluster));
  // Without a base, the command has a better message.
  if (end_ms == 0 || end_ms + kKeyspaceLagMsMax >= newest_ms) return Status();
  return invalid(fmt::format("its backup ends at {}, but another one at {}",
                             backup::time_text(end_ms), backup::time_text(newest_ms)));
}

Status check_all_listed(const BackupSelection& selected, const Options& options) {
  for (const std::string& name : selected.unlisted) {
    if (std::ranges::count(options.restore.skipped_keyspaces, name) != 0) continue;
    return invalid(fmt::format(
        "keyspace '{0}' has a backup, but the list of keyspaces lacks it: select it with "
        "--keyspace {0}, and restore the others with --skip-keyspace {0}",
        name));
  }
  return Status();
}

}  // namespace kvstore::cli
