#include "all_keyspaces.hpp"

#include <algorithm>
#include <sstream>

#include <fmt/format.h>

#include "common/durable_output.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/restore_plan.hpp"
#include "set_aside.hpp"

namespace kvstore::cli {
namespace {

Status skip_keyspaces(const Options& options, backup::Manifest* manifest) {
  for (const std::string& name : options.restore.skipped_keyspaces) {
    const auto has_name = [&](const backup::ManifestEntry& entry) { return entry.name == name; };
    if (name == "default" || std::erase_if(*manifest, has_name) == 0)
      return invalid("cannot skip '" + name + "': name a keyspace of the backup, except 'default'");
  }
  if (manifest->size() <= kRestoredKeyspacesMax + 1) return Status();
  return invalid(
      fmt::format("the backup has {} keyspaces, but one node can restore only {}: omit the others "
                  "with --skip-keyspace, and restore them afterwards with --as-keyspace",
                  manifest->size(), kRestoredKeyspacesMax + 1));
}

}  // namespace

CLI::Option* add_all_keyspaces(CLI::App& command, Options& options, const std::string& help) {
  return command.add_flag("--all-keyspaces", options.all_keyspaces, help);
}

void add_restore_options(CLI::App& command, Options& options) {
  add_all_keyspaces(command, options, "Restore every keyspace, even if KVSTORE_KEYSPACE is set")
      ->excludes("--as-keyspace");
  command.add_option("--skip-keyspace", options.restore.skipped_keyspaces, "Omit these keyspaces")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->excludes("--as-keyspace")
      ->type_name("NAME[,NAME]");
  add_allow_plaintext(command, options,
                      "Let nodes without encryption.key store the values of an encrypted cluster");
}

Status in_keyspace(const std::string& name, const Status& status) {
  if (status.ok()) return status;
  return {status.code(), fmt::format("keyspace '{}': {}", name, status.message())};
}

Status not_restored(const std::string& name, const Status& error) {
  if (name == "default") return in_keyspace(name, error);
  return {error.code(), fmt::format("{}. To restore the others without it, pass --skip-keyspace {}",
                                    in_keyspace(name, error).message(), name)};
}

void KeyspaceReport::add(const std::string& name, const Json& fields, const std::string& line) {
  Json& added = document["keyspaces"].emplace_back(Json{{"name", name}});
  if (fields.is_object()) added.update(fields);
  text += name + ": " + line;
}

Status for_each_keyspace(const Options& options, const BackupSelection& selected, Io& io,
                         FunctionRef<Status(const backup::ManifestEntry& keyspace, Io& io)> run) {
  KeyspaceReport report;
  std::vector<std::string> problems;
  for (const backup::ManifestEntry& keyspace : selected.keyspaces) {
    std::ostringstream out;
    Io captured{io.in, out, io.err, io.colours, io.progress, io.out_is_terminal};
    const Status status = run(keyspace, captured);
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

Status restore_all_keyspaces(const Options& options, backup::Manifest manifest,
                             const RestorePlan& common, Io& io, PlaceKeyspace place) {
  if (Status s = skip_keyspaces(options, &manifest); !s.ok()) return s;
  RestoreTarget target(options);
  const std::filesystem::path& dir = target.path();
  const auto others = std::span(manifest).subspan(1);
  RestorePlan plan = common;
  std::vector<std::string>& planned = plan.keyspaces.emplace();
  for (const backup::ManifestEntry& keyspace : others) {
    Json arguments = Json::parse(keyspace.settings);
    arguments["name"] = keyspace.name;
    planned.push_back(arguments.dump());
  }
  // The server refuses a plan without its snapshot file.
  if (Status s = tools::make_folders(dir); !s.ok()) return s;
  if (Status s = write_plan(dir, plan); !s.ok()) return s;
  KeyspaceReport report;
  for (const backup::ManifestEntry& keyspace : others) {
    const Status placed = place(keyspace, dir / layout::kRestores / keyspace.name, common, &report);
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
  report.text += key_advice(options);
  print_result(options, io, report.document, report.text);
  return Status();
}

}  // namespace kvstore::cli
