#include "all_keyspaces.hpp"

#include <algorithm>
#include <sstream>

#include <fmt/format.h>

#include "common/durable_output.hpp"
#include "set_aside.hpp"
#include "wire/cluster_restore.hpp"

namespace kvstore::cli {
namespace {

// The backup of an idle keyspace ends up to 5 minutes before the others, at the default interval.
constexpr uint64_t kKeyspaceLagMsMax = 600'000;

// Returns 0 if there is no base.
uint64_t backup_end_ms(const backup::Catalog& catalog) {
  const Result<backup::Chain> chain = catalog.newest_chain();
  return chain ? chain->last_time_ms() : 0;
}

// Names the keyspaces that `listed` lacks, although they existed after its time.  The agent may
// have been down when they were created, or a newer manifest may be lost.
void warn_of_unlisted(backup::Destination& destination, const backup::Contents& contents,
                      backup::Manifest listed, uint64_t time_ms, Io& io) {
  for (const backup::Catalog& other : contents.clusters) {
    if (other.manifests.empty() || other.cluster == listed.front().cluster) continue;
    if (const auto foreign = backup::read_manifest(destination, other, other.manifests.back()))
      listed.insert(listed.end(), foreign->begin(), foreign->end());
  }
  for (const backup::Catalog& one : contents.clusters) {
    if (one.keyspace.empty() || backup_end_ms(one) <= time_ms ||
        std::ranges::count(listed, one.cluster, &backup::ManifestEntry::cluster) != 0)
      continue;
    io.err << fmt::format(
        "Warning: keyspace '{}' is omitted: it is not in the list of keyspaces of {}. Its backup "
        "begins at {}; select it with --cluster {} instead of --all-keyspaces.\n",
        one.keyspace, backup::time_text(time_ms), backup::time_text(one.bases.front().time_ms),
        one.cluster);
  }
}

Status skip_keyspaces(const Options& options, backup::Manifest* manifest) {
  for (const std::string& name : options.restore.skipped_keyspaces) {
    const auto has_name = [&](const backup::ManifestEntry& entry) { return entry.name == name; };
    if (name == "default" || std::erase_if(*manifest, has_name) == 0)
      return invalid("cannot skip '" + name + "': name a keyspace of the backup, except 'default'");
  }
  if (manifest->size() <= wire::kRestoredKeyspacesMax + 1) return Status();
  return invalid(
      fmt::format("the backup has {} keyspaces, but one node can restore only {}: omit the others "
                  "with --skip-keyspace, and restore them afterwards with --as-keyspace",
                  manifest->size(), wire::kRestoredKeyspacesMax + 1));
}

// Leaves only a plan, which the server refuses without its snapshot file.
Status begin_restore(const std::filesystem::path& dir, const RestorePlan& plan) {
  if (Status s = tools::make_folders(dir); !s.ok()) return s;
  if (Status s = write_plan(dir, plan); !s.ok()) return s;
  for (const char* name : {wire::kRestoreFileName, wire::kKeyspaceRestoresName}) {
    std::error_code error;
    remove_all(dir / name, error);
    if (error) return {Code::kIo, (dir / name).string() + ": " + error.message()};
  }
  return tools::sync_folder(dir);
}

}  // namespace

CLI::Option* add_all_keyspaces(CLI::App& command, Options& options, const std::string& help) {
  return command.add_flag("--all-keyspaces", options.all_keyspaces, help);
}

void add_token_dir(CLI::App& command, Options& options) {
  command
      .add_option("--token-dir", options.backup.token_dir,
                  "Use the service key in DIR/NAME.token for the keyspace NAME, if that exists")
      ->check(CLI::ExistingDirectory.description(""))
      ->needs("--all-keyspaces")
      ->type_name("DIR");
}

CLI::Option* add_restore_of_all(CLI::App& command, Options& options) {
  CLI::Option* all =
      add_all_keyspaces(command, options, "Restore every keyspace with its settings");
  command.add_option("--skip-keyspace", options.restore.skipped_keyspaces, "Omit these keyspaces")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->needs(all)
      ->type_name("NAME[,NAME]");
  return all->excludes("--as-keyspace");
}

Status in_keyspace(const std::string& name, const Status& status) {
  if (status.ok()) return status;
  return {status.code(), fmt::format("keyspace '{}': {}", name, status.message())};
}

Status not_restored(const std::string& name, const Status& error) {
  if (name == "default") return in_keyspace(name, error);
  return {
      error.code(),
      fmt::format("{}. To restore the others without it, pass --all-keyspaces --skip-keyspace {}",
                  in_keyspace(name, error).message(), name)};
}

void KeyspaceReport::add(const std::string& name, const Json& fields, const std::string& line) {
  Json& added = document["keyspaces"].emplace_back(Json{{"name", name}});
  if (fields.is_object()) added.update(fields);
  text += name + ": " + line;
}

Result<ClusterBackup> open_cluster_backup(const Options& options, Io& io) {
  const auto destination = backup::Destination::open(options.backup.destination);
  if (!destination) return destination.status();
  const std::string& place = (*destination)->name();
  Result<backup::Contents> contents = backup::read_contents(**destination);
  if (!contents) return contents.status();
  std::vector<std::string> ids;
  const backup::Catalog* newest = nullptr;
  for (const backup::Catalog& one : contents->clusters) {
    if (one.manifests.empty() || (!options.cluster.empty() && one.cluster != options.cluster))
      continue;
    ids.push_back(one.cluster);
    if (newest == nullptr || one.manifests.back().time_ms > newest->manifests.back().time_ms)
      newest = &one;
  }
  if (newest == nullptr) {
    return Status(Code::kNotFound,
                  fmt::format("{} has no backups of 'backup run --all-keyspaces'{}", place,
                              options.cluster.empty() ? "" : " for cluster " + options.cluster));
  }
  if (ids.size() > 1) {
    const std::string several = fmt::format("{} has backups of the clusters {}; the newest is {}",
                                            place, fmt::join(ids, ", "), newest->cluster);
    if (options.command != "backup verify") return invalid(several + ": pass one with --cluster");
    io.err << escape(several) << ". Check the others with --cluster.\n";
  }
  const std::vector<backup::ManifestFile>& files = newest->manifests;
  const auto file = std::find_if(files.rbegin(), files.rend(), [&](const auto& one) {
    return one.time_ms <= options.restore.until_ms.value_or(UINT64_MAX);
  });
  if (file == files.rend())
    return invalid("the backup of all keyspaces begins at " + backup::time_text(files[0].time_ms));
  // An older manifest does not replace a damaged one, because it may list a deleted keyspace.
  Result<backup::Manifest> manifest = backup::read_manifest(**destination, *newest, *file);
  if (!manifest) return manifest.status();
  warn_of_unlisted(**destination, *contents, *manifest, file->time_ms, io);
  return ClusterBackup{std::move(*contents), std::move(*manifest)};
}

Status check_backup_age(const ClusterBackup& found, const backup::ManifestEntry& keyspace) {
  uint64_t newest_ms = 0;
  for (const backup::ManifestEntry& other : found.manifest)
    newest_ms = std::max(newest_ms, backup_end_ms(found.contents.of(other.cluster)));
  const uint64_t end_ms = backup_end_ms(found.contents.of(keyspace.cluster));
  if (end_ms + kKeyspaceLagMsMax >= newest_ms) return Status();
  return invalid(fmt::format("its backup ends at {}, but another one at {}: see the agent's log",
                             backup::time_text(end_ms), backup::time_text(newest_ms)));
}

Status for_each_backup(const Options& options, Io& io,
                       FunctionRef<Status(BackupSource source, Io& io)> run) {
  const Result<ClusterBackup> found = open_cluster_backup(options, io);
  if (!found) return found.status();
  KeyspaceReport report;
  std::vector<std::string> problems;
  for (const backup::ManifestEntry& keyspace : found->manifest) {
    std::ostringstream out;
    Io captured{io.in, out, io.err, io.colours, io.progress, io.out_is_terminal};
    auto destination = backup::Destination::open(options.backup.destination).value();
    Status status =
        run({std::move(destination), found->contents.of(keyspace.cluster), {}}, captured);
    if (status.ok() && options.command == "backup verify")
      status = check_backup_age(*found, keyspace);
    if (status.ok()) {
      report.add(keyspace.name, Json::parse(out.str(), nullptr, false), out.str());
    } else {
      problems.push_back(in_keyspace(keyspace.name, status).message());
    }
  }
  if (problems.empty() || options.format != Format::kJson)
    print_result(options, io, report.document, report.text);
  return problems.empty() ? Status() : invalid(fmt::to_string(fmt::join(problems, "; ")));
}

Status restore_all_keyspaces(const Options& options, backup::Manifest manifest, Io& io,
                             PlaceKeyspace place) {
  if (Status s = skip_keyspaces(options, &manifest); !s.ok()) return s;
  RestoreTarget target(options);
  const std::filesystem::path& dir = target.path();
  const auto others = std::span(manifest).subspan(1);
  Json planned = Json::array();
  for (const backup::ManifestEntry& keyspace : others)
    planned.emplace_back(Json::parse(keyspace.settings))["name"] = keyspace.name;
  const RestorePlan plan{.keyspaces = planned.dump()};
  if (Status s = begin_restore(dir, plan); !s.ok()) return s;
  KeyspaceReport report;
  for (const backup::ManifestEntry& keyspace : others) {
    const Status placed =
        place(keyspace, dir / wire::kKeyspaceRestoresName / keyspace.name, {}, &report);
    if (!placed.ok()) return not_restored(keyspace.name, placed);
  }
  // The snapshot file of `default` comes last, and completes the restore.
  if (Status s = place(manifest.front(), dir, plan, &report); !s.ok())
    return in_keyspace("default", s);
  if (Status s = target.commit(io); !s.ok()) return s;
  report.document["restored"] = true;
  report.text += fmt::format(
      "OK {} in {}\nStart all nodes of the new cluster with --initial-members, and list this one "
      "first.\nThe others need empty data directories: see 'kvstore-client data-dir set-aside'.\n",
      count_text(manifest.size(), "keyspace"), escape(options.data_dir));
  if (!options.key_file.empty())
    report.text += "The files are encrypted: set encryption.restore_key to their key.\n";
  print_result(options, io, report.document, report.text);
  return Status();
}

}  // namespace kvstore::cli
