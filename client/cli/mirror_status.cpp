// mirror status, and the results of the commands that change roles.
#include <algorithm>
#include <sstream>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "commands_backup.hpp"
#include "commands_mirror.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

constexpr size_t kTimelinesShown = 5;

uint64_t lag_revisions(const kv::MirrorStatus& status) {
  return status.report.source_revision -
         std::min(status.report.source_revision, status.position.revision);
}

uint64_t worst_lag_ms(const kv::Site& site) {
  uint64_t worst = site.home.current_lag_ms;
  if (!site.home.is_whole || site.home.is_primary()) return worst;
  worst = std::max(worst, site.home.report.cluster_lag_ms);
  for (const kv::SiteKeyspace& keyspace : site.keyspaces) {
    if (keyspace.status) worst = std::max(worst, keyspace.status->current_lag_ms);
  }
  return worst;
}

const char* role_name(const kv::MirrorStatus& status) {
  return names_of(status.role)[static_cast<size_t>(status.role)];
}

std::string timeline_text(const kv::Timeline& timeline, const std::string& own_id) {
  return fmt::format("{} to {} after revision {}{}",
                     names_of(timeline.cause)[static_cast<size_t>(timeline.cause)],
                     timeline.cluster_id == own_id ? "this cluster" : timeline.cluster_id,
                     timeline.parent_revision,
                     timeline.time_ms == 0 ? "" : ", " + backup::time_text(timeline.time_ms));
}

std::string status_text(const kv::MirrorStatus& status, uint64_t cluster_lag_ms, bool colours) {
  // In the order of kv::MirrorRole.
  constexpr const char* kRoles[] = {"primary", "copying (waits for its first base)", "standby",
                                    "demoted (run 'mirror switch' again to finish)",
                                    "fenced (run 'mirror rejoin' to make it a standby)"};
  std::string out;
  const auto add = [&](const char* name, const std::string& text, Colour colour = Colour::kNone) {
    out += fmt::format("{:<10}{}\n", name, paint({escape(text), colour}, colours));
  };
  add("Role:", kRoles[static_cast<size_t>(status.role)], Colour::kStrong);
  add("Cluster:", fmt::format("{}, epoch {}", status.cluster_id, status.epoch));
  add("Revision:", std::to_string(status.head.revision));
  if (const kv::Lineage& all = status.lineage; all.size() > 1) {
    const char* title = "Lineage:";
    for (const kv::Timeline& one : std::span(all).last(std::min(all.size() - 1, kTimelinesShown)))
      add(std::exchange(title, ""), timeline_text(one, status.cluster_id));
  }
  if (!status.put_error.empty()) add("No puts:", status.put_error, Colour::kBad);
  if (status.is_primary()) return out;
  add(status.follows() ? "Source:" : "Primary:",
      status.peer.address + ", cluster " + status.peer.id);
  if (!status.follows()) return out;
  for (const std::string& prefix : status.peer.prefixes) add("Prefix:", prefix);
  if (status.peer.own_rules) add("Users:", "not copied");
  if (status.role == kv::MirrorRole::kStandby) {
    const bool sees_source = status.has_running_mirror() && status.report.error.empty();
    add("Lag:",
        seconds_text(cluster_lag_ms) + ", " +
            (sees_source ? count_text(lag_revisions(status), "revision") : "revisions unknown"));
  }
  if (status.has_running_mirror()) {
    add("Mirror:", status.report.mirror, Colour::kGood);
    if (status.report.copied_bytes != 0)
      add("Base:", format_bytes(status.report.copied_bytes) + " copied");
  } else {
    add("Mirror:", "none has reported for " + seconds_text(status.report_age_ms), Colour::kBad);
  }
  if (!status.report.missing.empty()) add("Missing:", status.report.missing, Colour::kBad);
  if (!status.report.error.empty()) add("Error:", status.report.error, Colour::kBad);
  return out;
}

std::string keyspaces_table(const kv::Site& site, bool colours) {
  Table table({"KEYSPACE", "ROLE", "REVISION", "LAG"});
  const auto add = [&](const std::string& name, const kv::MirrorStatus& status) {
    table.add(
        {{name},
         {role_name(status),
          status.role == site.home.role || !site.home.is_whole ? Colour::kNone : Colour::kBad},
         {std::to_string(status.head.revision)},
         {status.role == kv::MirrorRole::kStandby ? seconds_text(status.current_lag_ms) : "-"}});
  };
  add("default", site.home);
  for (const kv::SiteKeyspace& keyspace : site.keyspaces) {
    if (keyspace.status) {
      add(keyspace.name, *keyspace.status);
    } else {
      table.add({{keyspace.name}, {"unknown", Colour::kBad}, {"-"}, {"-"}});
    }
  }
  std::ostringstream out;
  table.print(out, colours);
  return out.str();
}

// Returns why the cluster could not take over with all keyspaces, or has not.
mirror::Failure check_complete(const kv::Site& site) {
  kv::Strings differing, copying, problems;
  for (const kv::SiteKeyspace& keyspace : site.keyspaces) {
    if (site.home.is_whole && keyspace.status && keyspace.status->role != site.home.role)
      (keyspace.status->role == kv::MirrorRole::kCopying ? copying : differing)
          .push_back(keyspace.name);
  }
  if (!copying.empty())
    problems.push_back("it has no complete copy of " + mirror::keyspaces_text(copying) + " yet");
  if (!differing.empty()) {
    problems.push_back(fmt::format("'default' has the role '{}', unlike {}", role_name(site.home),
                                   mirror::keyspaces_text(differing)));
  }
  const kv::Strings missing = kv::absent_keyspaces(site);
  if (!missing.empty()) problems.push_back("it lacks " + mirror::keyspaces_text(missing));
  if (problems.empty()) return std::nullopt;
  return client::Error{client::ErrorKind::kConditionFailed, "incomplete",
                       fmt::to_string(fmt::join(problems, "; "))};
}

Json status_document(const kv::MirrorStatus& status) {
  Json document = kv::fields_to_json<Json>(status);
  document["lag_revisions"] = lag_revisions(status);
  return document;
}

}  // namespace

std::string mirror_status_text(mirror::Site& site, bool colours) {
  const kv::Site& view = site.view();
  const bool has_only_default = site.is_cluster() && view.home.follows() && !view.home.is_whole &&
                                !view.home.peer.id.starts_with("etcd-");
  const std::string keyspace =
      has_only_default ? "only 'default' is copied" : site.home().options().client.keyspace;
  return (keyspace.empty() ? "" : "Keyspace: " + keyspace + '\n') +
         status_text(view.home, site.is_cluster() ? worst_lag_ms(view) : view.home.current_lag_ms,
                     colours) +
         (view.keyspaces.empty() ? "" : '\n' + keyspaces_table(view, colours));
}

Json mirror_status_document(mirror::Site& site) {
  const kv::Site& view = site.view();
  Json document = status_document(view.home);
  if (site.is_cluster()) document["lag_ms"] = worst_lag_ms(view);
  for (const kv::SiteKeyspace& keyspace : view.keyspaces) {
    Json& one = document["keyspaces"].emplace_back(Json{{"name", keyspace.name}});
    if (keyspace.status) one.update(status_document(*keyspace.status));
  }
  return document;
}

int print_new_primary(const Options& options, mirror::Site& site, Io& io) {
  const kv::Site& view = site.view();
  if (!view.home.put_error.empty())
    io.err << "Warning: it refuses puts, because " << escape(view.home.put_error) << ".\n";
  kv::Strings promoted;
  for (const kv::SiteKeyspace& keyspace : view.keyspaces) {
    if (!keyspace.status || !keyspace.status->is_primary() || !view.home.is_whole) continue;
    promoted.push_back(keyspace.name);
    if (const std::string& why = keyspace.status->put_error; !why.empty())
      io.err << "Warning: '" << keyspace.name << "' refuses puts, because " << escape(why) << ".\n";
  }
  std::string text = fmt::format("{} is the primary, from revision {} on.\n",
                                 escape(site.home().address()), view.home.handover.revision);
  if (!promoted.empty()) text += "That includes " + mirror::keyspaces_text(promoted) + ".\n";
  return print_result(options, io, mirror_status_document(site), text);
}

int run_mirror_status(const Options& options, client::Client&, Io& io) {
  client::Result<mirror::Site> site = open_site(options, options.mirror.to, io);
  if (!site) return fail(options, io, site.error());
  mirror::Failure failed = site->read(site->names());
  if (!site->home().status().is_whole) failed.reset();
  if (!failed && site->is_cluster()) failed = check_complete(site->view());
  Json document = mirror_status_document(*site);
  if (failed) document["problem"] = failed->message;
  print_result(options, io, document, mirror_status_text(*site, io.colours));
  if (!failed) return kExitDone;
  io.err << "kvstore-client: mirror status: " << escape(failed->message) << '\n';
  return exit_code(failed->kind);
}

}  // namespace kvstore::cli
