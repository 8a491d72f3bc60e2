// backup restore, export, deletions, verify.
#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "all_keyspaces.hpp"
#include "command.hpp"
#include "commands_backup.hpp"
#include "common/process.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "export_lines.hpp"
#include "json_out.hpp"
#include "progress.hpp"
#include "restore/keys.hpp"
#include "restore_directory.hpp"
#include "set_aside.hpp"
#include "trial_restore.hpp"

namespace kvstore::cli {
namespace {

// The number of revisions that `backup deletions` shows.
constexpr size_t kDeletionsShownMax = 20;

// An opened destination and the key of its files.
struct Backups {
  restore::MomentReader reader(const Options& options) const {
    return {source.destination.get(),
            source.catalog,
            key,
            {options.restore.revision, options.restore.until_ms}};
  }

  BackupSource source;
  seal::KeyPtr key;
};

template <Status (*Run)(const Options&, const Backups&, Io&)>
int with_backups(const Options& options, client::Client&, Io& io) {
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return fail_locally(options, io, key.status().message());
  const auto run_on = [&](Result<BackupSource> source, Io& own) {
    return source ? Run(options, {std::move(*source), *key}, own) : source.status();
  };
  const Status status = options.all_keyspaces ? for_each_backup(options, io, run_on)
                                              : run_on(open_backup(options, io), io);
  return status.ok() ? kExitDone : fail_locally(options, io, status.message());
}

void warn_of_skipped(const restore::MomentReader& reader, Io& io) {
  for (const std::string& why : reader.skipped()) io.err << "Skipped " << escape(why) << '\n';
}

std::string moment_text(const restore::MomentReader& reader) {
  return fmt::format("revision {} of {}", reader.revision(), backup::time_text(reader.time_ms()));
}

// Other clusters in the destination may be earlier restores, whose clients still run.
Result<uint64_t> first_new_revision(const Options& options, const BackupSource& source) {
  const Result<backup::Contents> contents = backup::read_contents(*source.destination);
  if (!contents) return contents.status();
  uint64_t newest = restore::newest_revision(source.catalog);
  for (const backup::Catalog& catalog : contents->clusters)
    newest = std::max(newest, restore::newest_revision(catalog));
  return new_revision(options, newest);
}

Json restore_document(const Backups& backups, const restore::MomentReader& reader,
                      std::optional<uint64_t> keys, uint64_t first_revision) {
  return {{"restored", true},
          {"cluster_id", backups.source.catalog.cluster},
          {"revision", reader.revision()},
          {"time", backup::time_text(reader.time_ms())},
          {"time_ms", reader.time_ms()},
          {"keys", keys ? Json(*keys) : Json()},
          {"base_revision", reader.chain().base.revision},
          {"changes", reader.changes()},
          {"rules_complete", reader.has_all_rules()},
          {"rules_time_ms", reader.rules_time_ms()},
          {"new_revision", first_revision}};
}

Status restore_moment(const Options& options, const Backups& backups, Io& io) {
  const Result<uint64_t> revision = first_new_revision(options, backups.source);
  if (!revision) return revision.status();
  restore::MomentReader reader = backups.reader(options);
  const RestorePlan plan{.revision = *revision,
                         .if_new = options.restore.if_new,
                         .is_chosen = options.restore.revision || options.restore.until_ms};
  RestoreTarget target(options);
  const Result<std::optional<uint64_t>> keys =
      place_moment(&reader, backups.key, target.path(), plan, io);
  if (!keys) return keys.status();
  if (Status s = target.commit(io); !s.ok()) return s;
  warn_of_skipped(reader, io);
  const backup::BaseFile& base = reader.chain().base;
  if (!reader.has_all_rules())
    io.err << "Warning: the backup may lack changes of users, roles, service keys and quotas that "
              "precede this moment.\n";
  io.err << "Users, roles and service keys are those of "
         << backup::time_text(reader.rules_time_ms())
         << ". Credentials that were revoked since then are valid again.\n";
  if (options.format == Format::kJson) {
    print_json(restore_document(backups, reader, *keys, *revision), io.out);
    return Status();
  }
  io.out << "OK " << moment_text(reader) << (*keys ? ", " + count_text(**keys, "key") : "")
         << ", in " << escape(options.data_dir) << '\n'
         << fmt::format("It consists of the base of {} (revision {}) and {}.\n",
                        backup::time_text(base.time_ms), base.revision,
                        count_text(reader.changes(), "change", io.out_is_terminal))
         << next_step(options, *revision,
                      "To create it, start kvstore-server on this directory with --initial-members "
                      "or --bootstrap.");
  if (backups.key) io.out << "The files are encrypted: set encryption.restore_key to their key.\n";
  return Status();
}

// Returns the newest moment of the backup that is not after `until_ms`.  If there is none, or if
// files are known to be missing, it returns `until_ms`, for which the restore fails.
uint64_t newest_moment_until(const backup::Catalog& catalog, uint64_t until_ms) {
  const auto next = std::ranges::find_if(catalog.bases,
                                         [&](const auto& base) { return base.time_ms > until_ms; });
  if (next == catalog.bases.begin() || catalog.chain_to_time(until_ms)) return until_ms;
  const backup::Chain chain = catalog.chain_of(*std::prev(next));
  // Pruning leaves neither changes without a base, nor a marker without its changes.
  for (const backup::ChangeFile& file : catalog.changes) {
    const bool has_base = next != catalog.bases.end() && file.last >= next->revision;
    if (file.last > chain.last_revision() && (!has_base || file.time_ms <= until_ms))
      return until_ms;
  }
  for (const backup::VerifiedFile& marker : catalog.verified) {
    if (marker.base_time_ms <= until_ms && marker.last > chain.last_revision()) return until_ms;
  }
  return std::min(until_ms, chain.last_time_ms());
}

Status restore_whole_backup(const Options& options, Io& io) {
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return key.status();
  const Result<ClusterBackup> found = open_cluster_backup(options, io);
  if (!found) return found.status();
  Backups backups{{backup::Destination::open(options.backup.destination).value(), {}, {}}, *key};
  const Result<uint64_t> revision = first_new_revision(options, backups.source);
  if (!revision) return revision.status();
  const std::optional<uint64_t>& until_ms = options.restore.until_ms;
  // After a slip in the time zone, the newest state would have the mistake that is being undone.
  if (until_ms.value_or(0) > tools::unix_time_ms())
    return invalid("--until is in the future: without a zone, its time is in UTC");
  const auto place = [&](const backup::ManifestEntry& keyspace, const std::filesystem::path& dir,
                         RestorePlan plan, KeyspaceReport* report) -> Status {
    backups.source.catalog = found->contents.of(keyspace.cluster);
    restore::Moment moment;
    if (until_ms) moment.time_ms = newest_moment_until(backups.source.catalog, *until_ms);
    restore::MomentReader reader(backups.source.destination.get(), backups.source.catalog, *key,
                                 moment);
    plan.revision = *revision;
    plan.if_new = options.restore.if_new;
    plan.is_chosen = until_ms.has_value();
    const auto keys = place_moment(&reader, *key, dir, std::move(plan), io);
    if (!keys) return keys.status();
    warn_of_skipped(reader, io);
    if (moment.time_ms != until_ms) {
      io.err << fmt::format(
          "Warning: keyspace '{}' is restored as of {}. The backup cannot confirm that it was "
          "unchanged until {}.\n",
          keyspace.name, backup::time_text(*moment.time_ms), backup::time_text(*until_ms));
    }
    if (Status s = until_ms ? Status() : check_backup_age(*found, keyspace); !s.ok())
      io.err << "Warning: " << in_keyspace(keyspace.name, s).message() << ".\n";
    if (!reader.has_all_rules()) {
      io.err << "Warning: the backup of '" << keyspace.name
             << "' may lack changes of users, roles, service keys and quotas after "
             << backup::time_text(reader.rules_time_ms()) << ".\n";
    }
    report->add(keyspace.name, restore_document(backups, reader, *keys, *revision),
                moment_text(reader) + (*keys ? ", " + count_text(**keys, "key") : "") + '\n');
    return Status();
  };
  Status status = restore_all_keyspaces(options, found->manifest, io, place);
  if (status.ok()) io.err << "Credentials that were revoked after these times are valid again.\n";
  return status;
}

int run_backup_restore(const Options& options, client::Client& client, Io& io) {
  if (options.restore.if_new && is_data_dir_used(options.data_dir)) {
    return print_result(options, io, {{"restored", false}},
                        "OK " + escape(options.data_dir) + " is not new: nothing was restored\n");
  }
  if (Status s = check_data_dir(options, options.all_keyspaces); !s.ok())
    return fail_locally(options, io, s.message());
  if (options.all_keyspaces) return offline<restore_whole_backup>(options, client, io);
  return with_backups<restore_moment>(options, client, io);
}

Status export_moment(const Options& options, const Backups& backups, Io& io) {
  restore::MomentReader reader = backups.reader(options);
  ExportWriter writer(io.out);
  const Status unwritten(Code::kIo, "cannot write to standard output");
  const Status read = restore::read_keys(&reader, options.prefix, [&](const client::Item& item) {
    return writer.add(item) ? Status() : unwritten;
  });
  if (!writer.finish(/*complete=*/read.ok())) return unwritten;
  if (!read.ok()) {
    // `import` rejects this line.  In a pipe, it cannot see the exit status.
    io.out << Json{{"export_failed", true}}.dump() << '\n';
    return read;
  }
  warn_of_skipped(reader, io);
  io.err << "Exported " << count_text(writer.keys(), "key") << " at " << moment_text(reader)
         << '\n';
  return Status();
}

// The keys that one revision deleted.
struct Deletion {
  uint64_t revision = 0, time_ms = 0, keys = 0;
  std::string user, first_key;
};

// Adds the deletions in one file to `found`, and keeps only the newest ones.
Status find_deletions(const Options& options, const Backups& backups,
                      const backup::ChangeFile& file, std::map<uint64_t, Deletion>* found) {
  Deletion last;
  const auto keep_last = [&] {
    if (last.keys != 0 && last.keys >= options.restore.at_least) (*found)[last.revision] = last;
    if (found->size() > kDeletionsShownMax) found->erase(found->begin());
  };
  const auto take = [&](const backup::Change& change) {
    if (!change.is_delete() || change.origin.expired || !change.key.starts_with(options.prefix))
      return Status();
    if (change.revision != last.revision) {
      keep_last();
      last = {change.revision, change.origin.time_ms, 0, std::string(change.user),
              std::string(change.key)};
    }
    last.keys++;
    return Status();
  };
  const BackupSource& source = backups.source;
  Status read = backup::read_changes(*source.destination, source.catalog, file, backups.key, take);
  keep_last();
  return read;
}

Status list_deletions(const Options& options, const Backups& backups, Io& io) {
  const std::vector<backup::ChangeFile>& files = backups.source.catalog.changes;
  std::map<uint64_t, Deletion> found;
  Progress progress(io, "backup deletions");
  progress.set_total(files.size(), "files");
  for (size_t done = 0; done < files.size(); progress.update(++done)) {
    const backup::ChangeFile& file = files[files.size() - 1 - done];
    if (found.size() == kDeletionsShownMax && file.last < found.begin()->first) continue;
    if (options.restore.since_ms > file.time_ms) break;
    const Status read = find_deletions(options, backups, file, &found);
    if (read.ok()) continue;
    if (read.code() != Code::kInvalid || done == 0) return read;
    progress.finish();
    io.err << "Revisions up to " << file.last << " were not searched: their key differs\n";
    break;
  }
  progress.finish();
  Json list = Json::array();
  Table table({"REVISION", "TIME", "USER", "KEYS", "FIRST KEY"});
  for (const auto& [revision, one] : found) {
    if (one.time_ms < options.restore.since_ms) continue;
    const std::string time = backup::time_text(one.time_ms);
    list.push_back({{"revision", revision}, {"time", time}, {"keys", one.keys}});
    if (!one.user.empty()) list.back()["user"] = one.user;
    add_key(list.back(), one.first_key);
    table.add({{std::to_string(revision)},
               {time},
               {one.user.empty() ? "-" : escape(one.user)},
               {std::to_string(one.keys)},
               {shorten(one.first_key, kValueColumns, io.out_is_terminal)}});
  }
  if (options.format == Format::kJson) {
    print_json({{"deletions", std::move(list)}}, io.out);
  } else {
    table.print(io.out, io.colours);
  }
  return Status();
}

// Reads every file, reports each unusable one, and returns the number of intact ones.  Files before
// `newest` may have another key.
Result<uint64_t> check_all_files(const Backups& backups, const backup::BaseFile& newest, Io& io) {
  backup::Destination& destination = *backups.source.destination;
  const backup::Catalog& catalog = backups.source.catalog;
  const size_t files = catalog.bases.size() + catalog.changes.size();
  Progress progress(io, "backup verify");
  progress.set_total(files, "files");
  uint64_t done = 0, intact = 0, unusable = 0, unread = 0, other_key = 0;
  // Returns false if the key is wrong.
  const auto count = [&](const Status& status, bool is_old) {
    progress.update(++done);
    if (status.ok()) {
      intact++;
    } else if (status.code() == Code::kInvalid) {
      other_key++;
      return is_old;
    } else if (status.code() != Code::kNotFound || !is_old) {  // else it was pruned meanwhile
      progress.finish();
      io.err << escape(status.message()) << '\n';
      (status.code() == Code::kIo ? unread : unusable)++;
    }
    return true;
  };
  const auto skip = [](const auto&) { return Status(); };
  for (auto base = catalog.bases.rbegin(); base != catalog.bases.rend(); ++base) {
    Status s = restore::read_base(destination, catalog, *base, backups.key, skip, skip).status();
    if (!count(s, base->name() != newest.name())) return s;
  }
  for (const backup::ChangeFile& file : catalog.changes) {
    Status s = backup::read_changes(destination, catalog, file, backups.key, skip);
    if (!count(s, file.last <= newest.revision)) return s;
  }
  progress.finish();
  if (other_key != 0) io.err << other_key << " older files were not checked: their key differs\n";
  if (unread != 0) {
    return Status(
        Code::kIo,
        fmt::format(
            "{} of {} files could not be read, and may be intact: check {}, and verify again",
            unread, files, destination.name()));
  }
  if (unusable == 0) return intact;
  return corrupt(
      fmt::format("{} of {} files cannot be used: move them out of {}, and see 'backup "
                  "list' for the moments that remain",
                  unusable, files, destination.name()));
}

Status verify_backups(const Options& options, const Backups& backups, Io& io) {
  const backup::Catalog& catalog = backups.source.catalog;
  for (const backup::Catalog& other : backups.source.skipped) {
    io.err << "Skipped the " << (other.keyspace == catalog.keyspace ? "older " : "") << "cluster "
           << cluster_text(other) << ": check it with --cluster " << other.cluster << '\n';
  }
  const uint64_t newest = restore::newest_revision(catalog);
  const Result<backup::Chain> chain = catalog.chain_to_revision(newest);
  if (!chain) return chain.status();
  const Result<uint64_t> files = check_all_files(backups, chain->base, io);
  if (!files) return files.status();
  Json document{{"cluster_id", catalog.cluster}, {"files", *files}, {"revision", newest}};
  std::string text = fmt::format("OK {} of cluster {}: intact up to revision {}\n",
                                 count_text(*files, "file"), cluster_text(catalog), newest);
  if (options.restore.starts_server) {
    restore::MomentReader reader = backups.reader(options);
    const Result<uint64_t> keys = run_trial_restore(&reader, backups.source.destination.get(),
                                                    backups.key, newest, options, io);
    if (!keys) return keys.status();
    document["keys"] = *keys;
    text += fmt::format("Restored {} and compared its {}.\n", moment_text(reader),
                        count_text(*keys, "key"));
  }
  if (Status s = backup::mark_verified(*backups.source.destination, catalog, *chain); !s.ok())
    io.err << "Cannot mark the backup as verified: " << escape(s.message()) << '\n';
  print_result(options, io, document, text);
  return Status();
}

template <typename Target>
CLI::Option* add_time(CLI::App& app, const std::string& name, Target& target,
                      const std::string& help) {
  const auto parse = [name, &target](const std::string& text) {
    target = require_time(name, text);
  };
  return app.add_option_function<std::string>(name, parse, help)->type_name("TIME");
}

void add_moment(CLI::App& command, Options& options) {
  CLI::Option* until = add_time(command, "--until", options.restore.until_ms,
                                "The state at this time, such as 2026-03-01T13:00:00+01:00 "
                                "(default: the newest state)");
  add_number(command, "--revision", options.restore.revision, "The state after this revision")
      ->excludes(until);
}

}  // namespace

void add_backup_restore_commands(CLI::App& backup, Options& options) {
  const auto add = [&](const char* name, Handler handler, const char* help) -> CLI::App& {
    CLI::App& command = add_command(backup, options, name, handler, help);
    add_backup_source(command, options);
    add_backup_key(command, options);
    return command;
  };
  CLI::App& verify = add("verify", with_backups<verify_backups>, "Read and check every file");
  add_all_keyspaces(verify, options, "Check the backup of each current keyspace")
      ->envname("KVSTORE_BACKUP_ALL_KEYSPACES");
  verify.add_flag("--restore", options.restore.starts_server,
                  "Also restore the newest state in a temporary server, and compare every key");

  CLI::App& restore = add("restore", run_backup_restore,
                          "Prepare the data directory of a new cluster with the state at a moment");
  add_moment(restore, options);
  restore.add_option("--data-dir", options.data_dir, "Data directory; must be new or empty")
      ->required()
      ->type_name("DIR");
  CLI::Option* force =
      restore.add_flag("--force", options.force, "Overwrite the files left by an earlier restore");
  restore
      .add_flag("--if-new", options.restore.if_new,
                "Do nothing if the directory belongs to a node or holds an earlier restore")
      ->excludes(force);
  add_number(restore, "--revision-gap", options.revision_gap,
             "Start N revisions above the newest one in the destination (default: 1000000000)");
  add_restore_target(restore, options)->excludes("--if-new");
  restore.get_option("--set-aside")->excludes("--if-new");
  add_restore_of_all(restore, options)->excludes("--revision");

  CLI::App& exporter = add("export", with_backups<export_moment>,
                           "Print the keys at a moment, in the format that import reads");
  add_moment(exporter, options);
  CLI::App& deletions = add("deletions", with_backups<list_deletions>,
                            "Show the 20 newest revisions that deleted keys");
  for (CLI::App* command : {&exporter, &deletions})
    command->add_option("--prefix", options.prefix, "Only keys with this prefix")
        ->type_name("PREFIX");
  add_number(deletions, "--at-least", options.restore.at_least,
             "Only revisions that deleted N or more of these keys");
  add_time(deletions, "--since", options.restore.since_ms,
           "Only revisions from this time on: a date, a time, or an age such as 2h");
}

}  // namespace kvstore::cli
