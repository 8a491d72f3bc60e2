// backup run, list, prune.
#include "commands_backup.hpp"

#include <algorithm>
#include <fstream>
#include <set>

#include <fmt/format.h>
#include <sys/stat.h>

#include "all_keyspaces.hpp"
#include "backup/agent/agent.hpp"
#include "backup/agent/owners.hpp"
#include "backup/retention.hpp"
#include "display.hpp"
#include "event_loop.hpp"
#include "exit_code.hpp"
#include "host/secret_file.hpp"
#include "json_out.hpp"
#include "progress.hpp"
#include "restore/moment.hpp"

namespace kvstore::cli {
namespace {

constexpr size_t kForeignFilesShown = 5;

template <typename File>
std::string count_and_size(const std::vector<File>& files, const char* noun) {
  uint64_t bytes = 0;
  for (const File& file : files) bytes += file.bytes;
  return fmt::format("{} ({})", count_text(files.size(), noun), format_bytes(bytes));
}

// Returns the last revision that was verified together with `base`, or 0.
uint64_t verified_revision(const backup::Catalog& catalog, const backup::BaseFile& base) {
  uint64_t last = 0;
  for (const backup::VerifiedFile& marker : catalog.verified) {
    if (marker.base_revision == base.revision && marker.base_time_ms == base.time_ms)
      last = marker.last;
  }
  return last;
}

Json catalog_document(const backup::Catalog& catalog) {
  Json out = {{"cluster_id", catalog.cluster},
              {"periods", Json::array()},
              {"bases", Json::array()},
              {"changes", Json::array()}};
  if (!catalog.keyspace.empty()) out["keyspace"] = catalog.keyspace;
  for (const backup::Period& period : catalog.periods()) {
    out["periods"].push_back({{"first_revision", period.first_revision},
                              {"last_revision", period.last_revision},
                              {"first_time_ms", period.first_time_ms},
                              {"last_time_ms", period.last_time_ms}});
  }
  for (const backup::BaseFile& base : catalog.bases) {
    out["bases"].push_back({{"path", catalog.path_of(base)},
                            {"revision", base.revision},
                            {"time_ms", base.time_ms},
                            {"bytes", base.bytes},
                            {"verified_revision", verified_revision(catalog, base)}});
  }
  for (const backup::ChangeFile& file : catalog.changes) {
    out["changes"].push_back({{"path", catalog.path_of(file)},
                              {"first_revision", file.first},
                              {"last_revision", file.last},
                              {"time_ms", file.time_ms},
                              {"bytes", file.bytes}});
  }
  return out;
}

// Kubernetes keeps 4 KiB of a container's termination message.
Status write_periods(const backup::Contents& contents, const std::string& path) {
  constexpr ptrdiff_t kPeriodsMax = 25;
  std::vector<backup::Catalog> clusters = contents.clusters;
  if (clusters.size() > 1)
    std::erase_if(clusters, [](const backup::Catalog& one) { return !one.keyspace.empty(); });
  if (clusters.size() != 1)
    return invalid("the location has several clusters, so --periods-file needs --cluster");
  Json periods = catalog_document(clusters.front())["periods"];
  if (std::ssize(periods) > kPeriodsMax)
    periods.erase(periods.begin(), periods.end() - kPeriodsMax);
  return std::ofstream(path) << periods.dump() << '\n'
                             << std::flush
             ? Status()
             : tools::file_error(path);
}

void print_catalog(const backup::Catalog& catalog, Io& io) {
  io.out << paint({"Cluster " + cluster_text(catalog), Colour::kStrong}, io.colours) << ": "
         << count_and_size(catalog.bases, "base") << ", "
         << count_and_size(catalog.changes, "change file") << "\n\n";
  if (catalog.bases.empty()) {
    io.out << "Nothing can be restored, because there is no base.\n";
    return;
  }
  io.out << "Every moment of these periods can be restored:\n";
  Table periods({"FROM", "UNTIL", "REVISIONS"});
  for (const backup::Period& period : catalog.periods()) {
    periods.add({{backup::time_text(period.first_time_ms)},
                 {backup::time_text(period.last_time_ms)},
                 {fmt::format("{}..{}", period.first_revision, period.last_revision)}});
  }
  periods.print(io.out, io.colours);
  io.out << '\n';
  Table bases({"BASE", "REVISION", "SIZE", "VERIFIED"});
  for (const backup::BaseFile& base : catalog.bases) {
    const uint64_t verified = verified_revision(catalog, base);
    bases.add({{backup::time_text(base.time_ms)},
               {std::to_string(base.revision)},
               {format_bytes(base.bytes)},
               verified == 0 ? Cell{"no"}
                             : Cell{fmt::format("up to revision {}", verified), Colour::kGood}});
  }
  bases.print(io.out, io.colours);
}

void print_contents(const backup::Contents& contents, Io& io) {
  for (const backup::Catalog& catalog : contents.clusters) {
    if (&catalog != contents.clusters.data()) io.out << '\n';
    print_catalog(catalog, io);
  }
  const size_t count = contents.foreign.size();
  if (count != 0) io.out << "\nThese files are not part of a backup, and are ignored:\n";
  for (size_t i = 0; i < std::min(count, kForeignFilesShown); ++i)
    io.out << escape(contents.foreign[i]) << '\n';
  if (count > kForeignFilesShown) io.out << "and " << count - kForeignFilesShown << " more\n";
}

// Lists the destination, and keeps only what fits --cluster and --keyspace.
Result<backup::Contents> read_backups(const Options& options, backup::Destination& destination) {
  Result<backup::Contents> contents = backup::read_contents(destination);
  if (!contents) return contents;
  const std::string &cluster = options.cluster, &keyspace = options.keyspace;
  std::erase_if(contents->clusters, [&](const backup::Catalog& one) {
    return (!cluster.empty() && one.cluster != cluster) ||
           (!keyspace.empty() && keyspace != (one.keyspace.empty() ? "default" : one.keyspace));
  });
  if (!contents->clusters.empty()) return contents;
  return Status(Code::kNotFound,
                fmt::format("{} has no backups{}{}: {}", destination.name(),
                            keyspace.empty() ? "" : " of the keyspace '" + keyspace + "'",
                            cluster.empty() ? "" : " of cluster " + cluster,
                            keyspace.empty() ? "name the destination of 'backup run'"
                                             : "correct or omit --keyspace and KVSTORE_KEYSPACE"));
}

int list_all_keyspaces(const Options& options, Io& io) {
  const Result<BackupSelection> selected = select_backup(options, io);
  const auto list = [&](const backup::ManifestEntry& keyspace, Io& own) -> Status {
    const backup::Catalog catalog = selected->contents.of(keyspace.cluster);
    if (catalog.bases.empty()) return catalog.newest_chain().status();
    const backup::Period last = catalog.periods().back();
    print_result(
        options, own, catalog_document(catalog),
        fmt::format("every moment from {} until {}\n", backup::time_text(last.first_time_ms),
                    backup::time_text(last.last_time_ms)));
    return Status();
  };
  const Status listed =
      selected ? for_each_keyspace(options, *selected, io, list) : selected.status();
  if (listed.code() == Code::kNotFound) return fail(options, io, not_found_error(listed.message()));
  return listed.ok() ? kExitDone : fail_locally(options, io, listed.message());
}

// Returns the keyspaces of the newest manifest that have no base.  They may not even have a folder.
Result<std::vector<std::string>> keyspaces_without_base(backup::Destination& destination,
                                                        const backup::Contents& contents) {
  const backup::Catalog& newest =
      *std::ranges::max_element(contents.clusters, {}, [](const backup::Catalog& one) {
        return one.manifests.empty() ? 0 : one.manifests.back().time_ms;
      });
  std::vector<std::string> names;
  if (newest.manifests.empty()) return names;
  const auto manifest = backup::read_manifest(destination, newest, newest.manifests.back());
  if (!manifest) return manifest.status();
  for (const backup::ManifestEntry& keyspace : *manifest) {
    if (contents.of(keyspace.cluster).bases.empty()) names.push_back(keyspace.name);
  }
  return names;
}

int run_backup_list(const Options& options, client::Client&, Io& io) {
  if (options.all_keyspaces) return list_all_keyspaces(options, io);
  const auto destination = backup::Destination::open(options.backup.destination);
  if (!destination) return fail_locally(options, io, destination.status().message());
  const Result<backup::Contents> contents = read_backups(options, **destination);
  if (contents.status().code() == Code::kNotFound) {
    return fail(options, io, not_found_error(contents.status().message()));
  }
  if (!contents) return fail_locally(options, io, contents.status().message());
  const std::string& file = options.backup.periods_file;
  if (Status s = file.empty() ? Status() : write_periods(*contents, file); !s.ok())
    return fail_locally(options, io, s.message());
  if (options.format == Format::kJson) {
    Json clusters = Json::array();
    for (const backup::Catalog& catalog : contents->clusters)
      clusters.push_back(catalog_document(catalog));
    print_json({{"clusters", std::move(clusters)}, {"foreign", contents->foreign}}, io.out);
  } else {
    print_contents(*contents, io);
  }
  if (!options.keyspace.empty() || !options.cluster.empty()) return kExitDone;
  // The list is already printed, so these errors are not documents.
  const auto missing = keyspaces_without_base(**destination, *contents);
  if (!missing) {
    io.err << "kvstore-client: backup list: " << escape(missing.status().message()) << '\n';
    return kExitRefused;
  }
  for (const std::string& name : *missing)
    io.err << "kvstore-client: backup list: keyspace '" << name << "' has no base yet\n";
  return missing->empty() ? kExitDone : kExitNotFound;
}

// Returns the backup whose retention --keep replaces.  Of several, only --name can select one.
Result<std::string> pruned_backup(const Options& options, const BackupSelection& selected) {
  std::set<std::string> names;
  for (const backup::ManifestEntry& keyspace : selected.keyspaces) {
    const backup::Catalog catalog = selected.contents.of(keyspace.cluster);
    for (const backup::OwnerFile& file : catalog.owners) names.insert(file.owner);
  }
  const std::string& given = options.backup.name;
  if (given.empty()) return names.size() == 1 ? *names.begin() : std::string();
  if (names.empty() || names.contains(given)) return given;
  return invalid(fmt::format("no backup here has the name '{}': use one of {}", given,
                             fmt::join(names, ", ")));
}

// If the newest base is damaged, the removed files may be the only way to the newest state.
Status check_newest_base(const Options& options, backup::Destination& destination,
                         const backup::Catalog& catalog,
                         const std::vector<backup::StoredFile>& removed) {
  const auto has_data = [](const backup::StoredFile& file) { return file.bytes != 0; };
  if (std::ranges::none_of(removed, has_data) ||
      std::ranges::count(catalog.verified, catalog.bases.back().time_ms,
                         &backup::VerifiedFile::base_time_ms) != 0)
    return Status();
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return key.status();
  const auto skip = [](const auto&) { return Status(); };
  const Status read =
      restore::read_base(destination, catalog, catalog.bases.back(), *key, skip, skip).status();
  if (read.ok()) return read;
  return {read.code(),
          "nothing was removed, because the newest base cannot be read: " + read.message()};
}

Status prune_folder(const Options& options, backup::Destination& destination,
                    const backup::Catalog& catalog, const std::string& name, Io& io) {
  const auto others = backup::read_owners(destination, catalog, {name});
  if (!others) return others.status();
  for (const backup::Owner& other : *others) {
    io.err << fmt::format("The backup '{0}' keeps {1}. To prune it, pass --name {0}.\n", other.name,
                          other.kept_text());
  }
  const std::vector<backup::StoredFile> files =
      backup::files_to_prune(catalog, *backup::parse_retention(options.backup.keep), *others);
  if (Status s = check_newest_base(options, destination, catalog, files); !s.ok()) return s;
  const bool dry_run = options.backup.dry_run;
  if (Status s = dry_run ? Status() : backup::remove_files(destination, files); !s.ok()) return s;
  Json document{{"removed", !dry_run}, {"files", Json::array()}};
  std::string text;
  for (const backup::StoredFile& file : files) {
    document["files"].push_back(file.path);
    if (dry_run) text += escape(file.path) + '\n';
  }
  text += (dry_run ? "Would remove " : "OK removed ") + count_and_size(files, "file") + '\n';
  print_result(options, io, document, text);
  return Status();
}

Status run_backup_prune(const Options& options, Io& io) {
  const Result<BackupSelection> selected = select_backup(options, io);
  if (!selected) return selected.status();
  const Result<std::string> name = pruned_backup(options, *selected);
  if (!name) return name.status();
  const auto prune = [&](const backup::ManifestEntry& keyspace, Io& own) {
    return prune_folder(options, *selected->destination, selected->contents.of(keyspace.cluster),
                        *name, own);
  };
  return selected->keyspaces.size() == 1 && !options.all_keyspaces
             ? prune(selected->keyspaces.front(), io)
             : for_each_keyspace(options, *selected, io, prune);
}

int run_backup_run(const Options& options, client::Client&, Io& io) {
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return fail_locally(options, io, key.status().message());
  const BackupOptions& given = options.backup;
  backup::AgentOptions agent{.client = options.client_options(),
                             .destination = given.destination,
                             .name = given.name,
                             .key = *key,
                             .retention = {},
                             .metrics_address = given.metrics_address,
                             .base_interval = given.base,
                             .base_interval_min = given.base_min,
                             .changes_interval = given.changes,
                             .token_dir = given.token_dir,
                             .replaces = given.replaces,
                             .allows_plaintext = options.allows_plaintext};
  if (!given.keep.empty()) agent.retention = *backup::parse_retention(given.keep);
  if (!options.keyspace.empty()) {
    agent.client =
        backup::keyspace_options(agent.client, given.token_dir, options.keyspace, options.cluster);
  }
  ::umask(077);  // rclone would otherwise make its local files readable for all users
  EventLoop signals;
  const auto log = [&io](const std::string& line) { io.err << escape(line) + "\n" << std::flush; };
  const auto start = options.keyspace.empty() ? backup::run_cluster_agent : backup::run_agent;
  const auto error = start(agent, log, [&](backup::Clock::time_point until) {
    do {
      const std::optional<siginfo_t> signal = signals.wait(until);
      if (signal && signal->si_signo != SIGCHLD) return false;
    } while (backup::Clock::now() < until);
    return true;
  });
  return error ? fail(options, io, *error) : kExitDone;
}

std::string check_backup_name(const std::string& name) {
  if (backup::is_backup_name(name)) return "";
  return "'" + name + "' is not a name of 1 to 64 letters, digits, '-', '_' and '.'";
}

void add_backup_destination(CLI::App& command, const char* name, Options& options) {
  command
      .add_option(name, options.backup.destination,
                  "Location of the backups: a directory, or rclone:REMOTE:PATH")
      ->envname("KVSTORE_BACKUP")
      ->required()
      ->check([](const std::string& text) {
        return backup::Destination::open(text).status().message();
      })
      ->type_name("PATH");
}

CLI::Option* add_backup_keep(CLI::App& command, Options& options) {
  return command
      .add_option("--keep", options.backup.keep,
                  "Keep only the files of this retention, as in "
                  "last=8,hours=48,daily=7,weekly=5,monthly=12")
      ->envname("KVSTORE_BACKUP_KEEP")
      ->check(
          [](const std::string& text) { return backup::parse_retention(text).status().message(); })
      ->type_name("LIST");
}

void add_backup_run_command(CLI::App& group, Options& options) {
  CLI::App& run = add_command(group, options, "run", run_backup_run,
                              "Store base snapshots and all changes between them, until stopped");
  BackupOptions& given = options.backup;
  add_backup_destination(run, "--to", options);
  add_duration(run, "--base", given.base, 1s, 31 * 24h, "Time between base snapshots")
      ->default_str("6h");
  add_duration(run, "--base-min", given.base_min, 0ms, 31 * 24h,
               "Least time between a base and the extra base after a change of users, roles or "
               "namespaces")
      ->default_str("5m");
  add_duration(run, "--changes", given.changes, 50ms, 1h,
               "Time between change files; a disaster can lose the changes of this time")
      ->default_str("10s");
  add_all_keyspaces(run, options, "Back up every keyspace, even if KVSTORE_KEYSPACE is set")
      ->envname("KVSTORE_BACKUP_ALL_KEYSPACES");
  add_copy_options(run, options);
  add_backup_keep(run, options);
  add_backup_key(run, options);
  run.add_option("--name", given.name,
                 "Name of the backup; further agents with this name wait to take over")
      ->check(check_backup_name)
      ->default_str(given.name)
      ->type_name("NAME");
  run.add_option("--replaces", given.replaces,
                 "Take over the files of an ended backup with this name, whose --keep then no "
                 "longer protects them")
      ->envname("KVSTORE_BACKUP_REPLACES")
      ->check(check_backup_name)
      ->type_name("NAME");
  run.add_option("--metrics", given.metrics_address, "Serve /metrics for Prometheus here")
      ->type_name("HOST:PORT");
  run.callback([&options] {
    require(options.protocol == Protocol::kHttp, "backups need --protocol http");
    require(options.backup.replaces != options.backup.name, "--replaces must differ from --name");
  });
}

}  // namespace

void add_backup_source(CLI::App& command, Options& options) {
  add_backup_destination(command, "--from", options);
}

void add_allow_plaintext(CLI::App& command, Options& options, const std::string& help) {
  command.add_flag("--allow-plaintext", options.allows_plaintext, help)
      ->envname("KVSTORE_ALLOW_PLAINTEXT");
}

void add_copy_options(CLI::App& command, Options& options) {
  add_allow_plaintext(command, options, "Copy an encrypted cluster without --key-file");
  add_token_dir(command, options);
}

void add_token_dir(CLI::App& command, Options& options) {
  command
      .add_option("--token-dir", options.backup.token_dir,
                  "For separate keyspaces: use the service key in DIR/NAME.token, if that exists")
      ->check(CLI::ExistingDirectory.description(""))
      ->type_name("DIR");
}

void add_backup_key(CLI::App& command, Options& options, const std::string& subject) {
  command
      .add_option(
          "--key-file", options.key_file,
          subject + " encrypted with the key in this file; create one with openssl rand -base64 32")
      ->envname("KVSTORE_BACKUP_KEY_FILE")
      ->check(non_empty("file name"))
      ->type_name("FILE");
}

Result<seal::KeyPtr> read_key_file(const Options& options) {
  if (options.key_file.empty()) return seal::KeyPtr();
  const Result<host::Secret> text = host::read_secret_file(options.key_file);
  if (!text) return text.status();
  return seal::Key::parse(text->view(), options.key_file);
}

std::string cluster_text(const backup::Catalog& catalog) {
  return catalog.cluster + (catalog.keyspace.empty() ? "" : " (keyspace " + catalog.keyspace + ")");
}

void add_backup_commands(CLI::App& app, Options& options) {
  CLI::App& group = add_group(app, "backup", "Back up a cluster continuously");
  add_backup_run_command(group, options);
  CLI::App& list = add_command(group, options, "list", run_backup_list,
                               "Show the moments that can be restored (offline)");
  list.add_option("--periods-file", options.backup.periods_file,
                  "Also write the latest 25 periods to this file, as JSON")
      ->type_name("FILE");
  CLI::App& prune = add_command(group, options, "prune", offline<run_backup_prune>,
                                "Remove old backups (offline)");
  for (CLI::App* command : {&list, &prune}) add_backup_source(*command, options);
  list.add_option("--key-file", options.key_file, "Ignored: this command needs no key")
      ->type_name("FILE");
  add_backup_key(prune, options);
  add_all_keyspaces(list, options, "Show the newest period of each current keyspace")
      ->excludes("--periods-file");
  add_all_keyspaces(prune, options, "Prune every keyspace, even if KVSTORE_KEYSPACE is set");
  prune
      .add_option("--name", options.backup.name,
                  "The backup to prune, if several share the location; the others keep their files")
      ->check(check_backup_name)
      ->type_name("NAME");
  prune.callback([&options, &prune] {
    if (prune.count("--name") == 0) options.backup.name.clear();
  });
  add_backup_keep(prune, options)->required();
  prune.add_flag("--dry-run", options.backup.dry_run, "Only print the files");
  add_backup_restore_commands(group, options);
}

}  // namespace kvstore::cli
