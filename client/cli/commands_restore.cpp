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

// The selected backup, and the key of its files.
struct Backups : BackupSelection {
  restore::MomentReader reader(const backup::ManifestEntry& keyspace,
                               const restore::Moment& moment = {}) const {
    return {destination.get(), contents.of(keyspace.cluster), key, moment, contents.clusters};
  }

  seal::KeyPtr key;
  bool is_single = true;  // the command prints the result of one keyspace, without its name
  bool is_named = false;  // by --keyspace
};

// The agent had --keyspace, or is older than 0.4.0.
void tell_of_missing_keyspaces(const Backups& backups, Io& io) {
  if (backups.is_single && !backups.is_whole && !backups.is_named)
    io.err << "The backup has only the keyspace 'default' of its cluster.\n";
}

template <Status (*Run)(const Options&, const Backups&, Io&)>
Status with_backups(const Options& options, Io& io) {
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return key.status();
  Result<BackupSelection> selected = select_backup(options, io);
  if (!selected) return selected.status();
  const bool has_one = selected->keyspaces.size() == 1;
  if (!has_one && (options.restore.revision || !options.as_keyspace.empty()))
    return invalid("the backup has several keyspaces: name one with --keyspace");
  return Run(
      options,
      {std::move(*selected), *key, has_one && !options.all_keyspaces, !options.keyspace.empty()},
      io);
}

void warn_of_skipped(const restore::MomentReader& reader, Io& io) {
  for (const std::string& why : reader.skipped()) io.err << "Skipped " << escape(why) << '\n';
}

std::string moment_text(const restore::MomentReader& reader) {
  return fmt::format("revision {} of {}", reader.revision(), backup::time_text(reader.time_ms()));
}

// Other clusters in the destination may be earlier restores, whose clients still run.
Result<uint64_t> first_new_revision(const Options& options, const Backups& backups) {
  uint64_t first = 0;
  for (const backup::Catalog& catalog : backups.contents.clusters) {
    const auto& bases = catalog.bases;
    const Result<uint64_t> revision =
        new_revision(options, restore::newest_revision(catalog),
                     bases.empty() ? std::nullopt : std::optional(bases.front().time_ms));
    if (!revision) return revision;
    first = std::max(first, *revision);
  }
  return first;
}

Json restore_document(const backup::ManifestEntry& keyspace, const restore::MomentReader& reader,
                      std::optional<uint64_t> keys, uint64_t first_revision) {
  return {{"restored", true},
          {"cluster_id", keyspace.cluster},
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

// Returns the moment of one keyspace.  Those of a whole backup end at slightly different times.
Result<restore::Moment> moment_of(const Options& options, const Backups& backups,
                                  const backup::ManifestEntry& keyspace, Io& io) {
  const std::optional<uint64_t>& until_ms = options.restore.until_ms;
  restore::Moment moment{options.restore.revision, until_ms};
  if (backups.is_single && (moment.revision || until_ms)) return moment;
  // After a slip in the time zone, the newest state would have the mistake that is being undone.
  if (until_ms.value_or(0) > tools::unix_time_ms())
    return invalid("--until is in the future: without a zone, its time is in UTC");
  Status age = until_ms ? Status() : check_backup_age(backups, keyspace);
  if (until_ms)
    moment.time_ms = newest_moment_until(backups.contents.of(keyspace.cluster), *until_ms);
  if (moment.time_ms != until_ms) {
    const std::string time = backup::time_text(*moment.time_ms);
    if (*moment.time_ms + kKeyspaceLagMsMax < *until_ms)
      age = invalid("its last moment before --until is " + time);
    io.err << "The keyspace '" << keyspace.name << "' is restored as of " << time << ".\n";
  }
  if (age.ok() || options.restore.allows_outdated) return moment;
  return invalid(age.message() + ": pass --allow-outdated to accept that");
}

Status restore_one_keyspace(const Options& options, const Backups& backups, RestorePlan plan,
                            Io& io) {
  const backup::ManifestEntry& keyspace = backups.keyspaces.front();
  const Result<restore::Moment> moment = moment_of(options, backups, keyspace, io);
  if (!moment) return moment.status();
  restore::MomentReader reader = backups.reader(keyspace, *moment);
  plan.settings = keyspace.settings;
  RestoreTarget target(options);
  const auto keys =
      place_moment(&reader, backups.key, target.path(), plan, options.restore.allows_revoked, io);
  if (!keys) return keys.status();
  if (Status s = target.commit(io); !s.ok()) return s;
  warn_of_skipped(reader, io);
  if (reader.has_catalog()) tell_of_missing_keyspaces(backups, io);
  if (options.format == Format::kJson) {
    print_json(restore_document(keyspace, reader, *keys, plan.revision), io.out);
    return Status();
  }
  const backup::BaseFile& base = reader.chain().base;
  io.out << "OK " << moment_text(reader) << (*keys ? ", " + count_text(**keys, "key") : "")
         << ", in " << escape(options.data_dir) << '\n'
         << fmt::format("It consists of the base of {} (revision {}) and {}.\n",
                        backup::time_text(base.time_ms), base.revision,
                        count_text(reader.changes(), "change", io.out_is_terminal))
         << next_step(options, plan.revision,
                      "To create it, start kvstore-server on this directory with --initial-members "
                      "or --bootstrap.")
         << key_advice(options);
  return Status();
}

Status restore_whole_backup(const Options& options, const Backups& backups,
                            const RestorePlan& common, Io& io) {
  if (!backups.is_whole) {
    return invalid(backups.destination->name() +
                   " has separate backups of several keyspaces: name one with --keyspace");
  }
  const auto place = [&](const backup::ManifestEntry& keyspace, const std::filesystem::path& dir,
                         RestorePlan plan, KeyspaceReport* report) -> Status {
    const Result<restore::Moment> moment = moment_of(options, backups, keyspace, io);
    if (!moment) return moment.status();
    restore::MomentReader reader = backups.reader(keyspace, *moment);
    plan.settings = keyspace.settings;
    const auto keys = place_moment(&reader, backups.key, dir, std::move(plan),
                                   options.restore.allows_revoked, io);
    if (!keys) return keys.status();
    warn_of_skipped(reader, io);
    report->add(keyspace.name, restore_document(keyspace, reader, *keys, common.revision),
                moment_text(reader) + (*keys ? ", " + count_text(**keys, "key") : "") + '\n');
    return Status();
  };
  // So that --skip-keyspace finds them.  check_all_listed() has ensured that it names them all.
  backup::Manifest manifest = backups.keyspaces;
  for (const std::string& name : backups.unlisted) manifest.push_back({name, "", ""});
  return restore_all_keyspaces(options, std::move(manifest), common, io, place);
}

Status restore_backups(const Options& options, const Backups& backups, Io& io) {
  if (Status s = check_all_listed(backups, options); !s.ok()) return s;
  const Result<uint64_t> revision = first_new_revision(options, backups);
  if (!revision) return revision.status();
  const RestoreOptions& given = options.restore;
  const RestorePlan plan{.revision = *revision,
                         .if_new = given.if_new,
                         .is_chosen = given.revision || given.until_ms,
                         .allows_plaintext = options.allows_plaintext};
  if (!backups.is_whole && backups.is_single && !given.skipped_keyspaces.empty())
    return invalid("only one keyspace is restored: omit --skip-keyspace");
  return backups.is_single && given.skipped_keyspaces.empty()
             ? restore_one_keyspace(options, backups, plan, io)
             : restore_whole_backup(options, backups, plan, io);
}

Status run_backup_restore(const Options& options, Io& io) {
  if (options.restore.if_new && is_data_dir_used(options.data_dir)) {
    print_result(options, io, {{"restored", false}},
                 "OK " + escape(options.data_dir) + " is not new: nothing was restored\n");
    return Status();
  }
  if (Status s = check_data_dir(options); !s.ok()) return s;
  return with_backups<restore_backups>(options, io);
}

Status export_keyspace(const Options& options, const Backups& backups,
                       const backup::ManifestEntry& keyspace, ExportWriter* writer, Io& io) {
  const Result<restore::Moment> moment = moment_of(options, backups, keyspace, io);
  if (!moment) return moment.status();
  restore::MomentReader reader = backups.reader(keyspace, *moment);
  // Where there are no other keyspaces, the lines are those of `export`.
  const bool is_named = keyspace.name != "default" ||
                        std::ranges::any_of(backups.contents.clusters,
                                            [](auto& one) { return !one.keyspace.empty(); }) ||
                        !backups.is_single;
  const uint64_t before = writer->keys();
  Status read = restore::read_keys(&reader, options.prefix, [&](const client::Item& item) {
    return writer->add(item, is_named ? keyspace.name : "") ? Status() : Status(Code::kIo);
  });
  if (!read.ok()) return read;
  warn_of_skipped(reader, io);
  io.err << "Exported " << count_text(writer->keys() - before, "key")
         << (is_named ? " of '" + keyspace.name + "'" : "") << " at " << moment_text(reader)
         << '\n';
  return Status();
}

Status export_backups(const Options& options, const Backups& backups, Io& io) {
  ExportWriter writer(io.out);
  Status read;
  for (const backup::ManifestEntry& keyspace : backups.keyspaces) {
    if (!read.ok()) break;
    read = export_keyspace(options, backups, keyspace, &writer, io);
    if (!backups.is_single) read = in_keyspace(keyspace.name, read);
  }
  if (!writer.finish(/*complete=*/read.ok())) return {Code::kIo, "cannot write to standard output"};
  // `import` rejects this line.  In a pipe, it cannot see the exit status.
  if (!read.ok()) io.out << Json{{"export_failed", true}}.dump() << '\n';
  return read;
}

// The keys that one revision deleted.
struct Deletion {
  uint64_t revision = 0, time_ms = 0, keys = 0;
  std::string user, first_key;
};

// Adds the deletions in one file to `found`, and keeps only the newest ones.
Status find_deletions(const Options& options, const Backups& backups,
                      const backup::Catalog& catalog, const backup::ChangeFile& file,
                      std::map<uint64_t, Deletion>* found) {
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
  Status read = backup::read_changes(*backups.destination, catalog, file, backups.key, take);
  keep_last();
  return read;
}

Result<std::map<uint64_t, Deletion>> newest_deletions(const Options& options,
                                                      const Backups& backups,
                                                      const backup::Catalog& catalog, Io& io) {
  const std::vector<backup::ChangeFile>& files = catalog.changes;
  std::map<uint64_t, Deletion> found;
  Progress progress(io, "backup deletions", files.size(), "files");
  for (size_t done = 0; done < files.size(); progress.update(++done)) {
    const backup::ChangeFile& file = files[files.size() - 1 - done];
    if (found.size() == kDeletionsShownMax && file.last < found.begin()->first) continue;
    if (options.restore.since_ms > file.time_ms) break;
    const Status read = find_deletions(options, backups, catalog, file, &found);
    if (read.ok()) continue;
    if (read.code() != Code::kInvalid || done == 0) return read;
    progress.finish();
    io.err << "Revisions up to " << file.last << " were not searched: their key differs\n";
    break;
  }
  progress.finish();
  return found;
}

Status list_deletions(const Options& options, const Backups& backups, Io& io) {
  Json list = Json::array();
  Table table = backups.is_single
                    ? Table({"REVISION", "TIME", "USER", "KEYS", "FIRST KEY"})
                    : Table({"REVISION", "TIME", "USER", "KEYS", "KEYSPACE", "FIRST KEY"});
  for (const backup::ManifestEntry& keyspace : backups.keyspaces) {
    const auto found =
        newest_deletions(options, backups, backups.contents.of(keyspace.cluster), io);
    if (!found)
      return backups.is_single ? found.status() : in_keyspace(keyspace.name, found.status());
    for (const auto& [revision, one] : *found) {
      if (one.time_ms < options.restore.since_ms) continue;
      const std::string time = backup::time_text(one.time_ms);
      list.push_back({{"revision", revision},
                      {"time", time},
                      {"keys", one.keys},
                      {"keyspace", keyspace.name}});
      if (!one.user.empty()) list.back()["user"] = one.user;
      add_key(list.back(), one.first_key);
      std::vector<Cell> row{{std::to_string(revision)},
                            {time},
                            {one.user.empty() ? "-" : escape(one.user)},
                            {std::to_string(one.keys)}};
      if (!backups.is_single) row.push_back({keyspace.name});
      row.push_back({shorten(one.first_key, kValueColumns, io.out_is_terminal)});
      table.add(std::move(row));
    }
  }
  if (options.format == Format::kJson) {
    print_json({{"deletions", std::move(list)}}, io.out);
  } else {
    table.print(io.out, io.colours);
  }
  if (list.empty() && options.format != Format::kJson)
    io.err << "None was found. The agent may still have to store those of the last seconds.\n";
  return Status();
}

// Reads every file, reports each unusable one, and returns the number of intact ones.  Files before
// `newest` may have another key.
Result<uint64_t> check_all_files(const Backups& backups, const backup::Catalog& catalog,
                                 const backup::BaseFile& newest, Io& io) {
  backup::Destination& destination = *backups.destination;
  const size_t files = catalog.bases.size() + catalog.changes.size();
  Progress progress(io, "backup verify", files, "files");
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
    const auto read = restore::read_base(destination, catalog, *base, backups.key, skip, skip);
    const bool is_old = base->name() != newest.name();
    if (!count(read.status(), is_old)) return read.status();
    if (read && !is_old && read->has_catalog) tell_of_missing_keyspaces(backups, io);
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

Status verify_keyspace(const Options& options, const Backups& backups,
                       const backup::ManifestEntry& keyspace, Io& io) {
  const backup::Catalog catalog = backups.contents.of(keyspace.cluster);
  const uint64_t newest = restore::newest_revision(catalog);
  const Result<backup::Chain> chain = catalog.chain_to_revision(newest);
  if (!chain) return chain.status();
  const Result<uint64_t> files = check_all_files(backups, catalog, chain->base, io);
  if (!files) return files.status();
  Json document{{"cluster_id", catalog.cluster}, {"files", *files}, {"revision", newest}};
  std::string text = fmt::format("OK {} of cluster {}: intact up to revision {}\n",
                                 count_text(*files, "file"), cluster_text(catalog), newest);
  if (options.restore.starts_server) {
    restore::MomentReader reader = backups.reader(keyspace);
    const Result<uint64_t> keys =
        run_trial_restore(&reader, backups.destination.get(), backups.key, newest, options, io);
    if (!keys) return keys.status();
    document["keys"] = *keys;
    text += fmt::format("Restored {} and compared its {}.\n", moment_text(reader),
                        count_text(*keys, "key"));
  }
  if (Status s = backup::mark_verified(*backups.destination, catalog, *chain); !s.ok())
    io.err << "Cannot mark the backup as verified: " << escape(s.message()) << '\n';
  if (Status s = check_backup_age(backups, keyspace); !s.ok())
    return invalid(s.message() + ": see the agent's log");
  print_result(options, io, document, text);
  return Status();
}

Status verify_backups(const Options& options, const Backups& backups, Io& io) {
  const auto verify = [&](const backup::ManifestEntry& keyspace, Io& own) {
    return verify_keyspace(options, backups, keyspace, own);
  };
  if (Status s = check_all_listed(backups, options); !s.ok()) return s;
  return backups.is_single ? verify(backups.keyspaces.front(), io)
                           : for_each_keyspace(options, backups, io, verify);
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
  command.add_flag("--allow-outdated", options.restore.allows_outdated,
                   "Accept a keyspace whose backup ends more than 10 minutes too early");
}

}  // namespace

void add_backup_restore_commands(CLI::App& backup, Options& options) {
  const auto add = [&](const char* name, Handler handler, const char* help) -> CLI::App& {
    CLI::App& command = add_command(backup, options, name, handler, help);
    add_backup_source(command, options);
    add_backup_key(command, options);
    return command;
  };
  CLI::App& verify =
      add("verify", offline<with_backups<verify_backups>>, "Read and check every file");
  add_all_keyspaces(verify, options, "Check every keyspace, even if KVSTORE_KEYSPACE is set")
      ->envname("KVSTORE_BACKUP_ALL_KEYSPACES");
  verify.add_flag("--restore", options.restore.starts_server,
                  "Also restore the newest state in a temporary server, and compare every key");

  CLI::App& restore = add("restore", offline<run_backup_restore>,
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
             "Start at least N revisions above the newest one in the destination (default: "
             "1000000000). A smaller N is exact, and can reuse revisions");
  restore.add_flag("--allow-revoked", options.restore.allows_revoked,
                   "Restore the access rules of the moment, even if they were revoked later or are "
                   "incomplete");
  add_restore_target(restore, options)->excludes("--if-new");
  restore.get_option("--set-aside")->excludes("--if-new");
  add_restore_options(restore, options);

  CLI::App& exporter = add("export", offline<with_backups<export_backups>>,
                           "Print the keys at a moment, in the format that import reads");
  add_moment(exporter, options);
  CLI::App& deletions = add("deletions", offline<with_backups<list_deletions>>,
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
