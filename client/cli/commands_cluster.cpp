// cluster-status, health, member, transfer-leader, compact, metrics.
#include <algorithm>
#include <map>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>

#include "auth_request.hpp"
#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "keyspace_problem.hpp"

namespace kvstore::cli {
namespace {

// Returns the member's storage engine, or "log+state" if it uses two different engines.
std::string engine_of(const client::Member& member) {
  std::string log, state;
  for (const client::PluginUse& plugin : member.plugins) {
    std::string name = plugin.id;
    for (const std::string& prefix : {std::string("kvstore."), std::string("storage-")}) {
      if (name.rfind(prefix, 0) == 0) name.erase(0, prefix.size());
    }
    if (plugin.role == "log") log = name;
    if (plugin.role == "state") state = name;
  }
  if (log.empty() || log == state) return state.empty() ? "-" : state;
  return log + "+" + state;
}

// The names of the members that fail a health check, by its name and message.
using FailedChecks = std::map<std::string, std::vector<std::string>>;

FailedChecks failed_checks(const client::ClusterStatus& status) {
  FailedChecks failed;
  Json document = sdk::parse_json<Json>(status.json);
  for (Json& member : document["members"]) {
    for (auto& [name, check] : member["health"]["checks"].items()) {
      if (!check["message"].is_string() || !member["node_id"].is_string()) continue;
      const auto message = check["message"].get<std::string>();
      if (message != status.problem && member["problem"] != message)
        failed[name + ": " + message].push_back(member["node_id"].get<std::string>());
    }
  }
  return failed;
}

// gRPC tells the health of only one node, which includes the alarms of the cluster.
FailedChecks own_failed_checks(const client::ClusterStatus& status, client::Client& client) {
  FailedChecks failed;
  const auto health = client.health();
  if (!health) return failed;
  for (const client::HealthCheck& check : health->checks) {
    if (!check.ok && check.message != status.problem)
      failed[check.name + ": " + check.message].push_back(health->node_id);
  }
  return failed;
}

void print_members(const client::ClusterStatus& status, const FailedChecks& failed, Io& io) {
  const bool has_zones = std::ranges::any_of(
      status.members, [](const client::Member& member) { return !member.zone.empty(); });
  std::vector<std::string> titles{"NAME",  "ROLE",  "ADDRESS", "ENGINE",
                                  "STATE", "MATCH", "LAG",     "HEALTH"};
  if (has_zones) titles.emplace_back("ZONE");
  Table table(std::move(titles));
  for (const client::Member& member : status.members) {
    const bool is_well =
        member.problem.empty() && std::ranges::none_of(failed, [&](const auto& one) {
          return std::ranges::count(one.second, member.node_id) != 0;
        });
    const Cell health = !member.reported  ? Cell{"-"}
                        : !member.healthy ? Cell{"down", Colour::kBad}
                        : is_well         ? Cell{"ok", Colour::kGood}
                                          : Cell{"degraded", Colour::kBad};
    const std::string role = member.is_leader ? "leader" : escape(member.role);
    const bool has_state = !member.state.empty() && !member.is_leader;
    const bool has_log = member.reported && member.role != "host";
    std::vector<Cell> row{
        {escape(member.node_id), member.is_leader ? Colour::kStrong : Colour::kNone},
        {role},
        {escape(member.address)},
        {escape(engine_of(member))},
        {has_state ? escape(member.state) : "-"},
        {has_log ? std::to_string(member.match_index) : "-"},
        {has_log ? std::to_string(member.lag) : "-"},
        health};
    if (has_zones) row.push_back({member.zone.empty() ? "-" : escape(member.zone)});
    table.add(std::move(row));
  }
  table.print(io.out, io.colours);
  for (const client::Member& member : status.members) {
    if (member.problem.empty()) continue;
    io.out << escape(member.node_id) << ": " << escape(member.problem) << '\n';
  }
  for (const auto& [check, names] : failed)
    io.out << escape(fmt::format("{}: {}", fmt::join(names, ", "), check)) << '\n';
}

int print_added(const Options& options, const client::AddResult& added, bool learner, Io& io) {
  const int code = added.blocked ? kExitNotFound : kExitDone;
  if (options.format == Format::kJson) return print_json_text(options, io, added.json, code);
  if (!added.blocked) {
    io.out << "OK " << escape(options.node_id) << ' ' << escape(added.state);
    if (added.state == "pending") io.out << " (joins automatically once it is running)";
    if (added.state == "learner" && !learner) io.out << " (becomes a voter once it has caught up)";
    io.out << '\n';
  }
  if (!added.reason.empty()) {
    io.out << escape(options.node_id)
           << " is admitted and will join once this is resolved: " << escape(added.reason) << '\n';
  }
  return code;
}

std::vector<std::string> keyspace_problems(const client::ClusterStatus& status,
                                           client::Client& client) {
  const std::string unknown = "the status of the other keyspaces is unknown: ";
  // The list would wait for a leader.  A host-only node never knows one.
  if (status.source != "leader" && status.role != "host")
    return {unknown + "it needs the leader of 'default'"};
  const auto list = client.list_keyspaces();
  if (!list) return {unknown + list.error().message};
  std::vector<std::string> problems;
  const bool has_backups = std::ranges::any_of(
      list->keyspaces, [](const client::Keyspace& one) { return one.backup_time_ms > 0U; });
  for (const client::Keyspace& keyspace : list->keyspaces) {
    if (std::string problem = problem_of(keyspace); !problem.empty())
      problems.push_back(std::move(problem));
    if (has_backups && keyspace.backup_time_ms == 0U)
      problems.push_back("'" + keyspace.name + "' has no backup, while other keyspaces have one");
  }
  return problems;
}

// `status` is that of a keyspace other than `default`.
std::string usage_of(const Json& status) {
  const auto number = [&](const char* name) {
    return sdk::parse_number<uint64_t>(field_text(status, name)).value_or(0);
  };
  const uint64_t keys_max = number("keys_max"), bytes_max = number("bytes_max");
  return fmt::format(
      "{}{} keys, {}{}", number("keys"), keys_max != 0 ? fmt::format(" of {}", keys_max) : "",
      format_bytes(number("bytes")), bytes_max != 0 ? " of " + format_bytes(bytes_max) : "");
}

int run_cluster_status(const Options& options, client::Client& client, Io& io) {
  const bool has_health = options.protocol == Protocol::kHttp;
  const auto status = client.status(has_health);
  if (!status) return fail(options, io, status.error());
  Json document = sdk::parse_json<Json>(status->json);
  std::vector<std::string> problems;
  if (document.contains("other_keyspaces")) {
    problems = keyspace_problems(*status, client);
    document["keyspace_problems"] = problems;
  }
  const FailedChecks failed =
      has_health ? failed_checks(*status) : own_failed_checks(*status, client);
  for (Json& member : document["members"]) member.erase("health");
  if (!failed.empty()) document["failed_checks"] = failed;
  if (options.format == Format::kJson) return print_result(options, io, document, "");
  const auto line = [&](const char* title, const std::string& text) {
    io.out << paint({title, Colour::kStrong}, io.colours) << escape(text) << '\n';
  };
  line("cluster  ", status->cluster_name + " (" + status->cluster_id + ")");
  line("asked    ", status->node_id + " (" + status->role + ")");
  line("leader   ", status->leader.empty() ? "none" : status->leader);
  line("term     ", std::to_string(status->term));
  line("log      ", std::to_string(status->first_index) + ".." +
                        std::to_string(status->last_index) + ", committed " +
                        std::to_string(status->commit_index) + ", applied " +
                        std::to_string(status->applied_index));
  line("revision ", std::to_string(status->revision));
  if (document.contains("keys_max")) line("usage    ", usage_of(document));
  io.out << '\n';
  print_members(*status, failed, io);
  if (!status->problem.empty()) {
    if (std::ranges::count(status->members, status->problem, &client::Member::problem) == 0)
      io.err << escape(status->problem) << '\n';
  } else if (status->source == "local" && status->role == "host") {
    io.err << "a host-only node does not know the leader: add a voter to --server\n";
  } else if (status->source == "local") {
    io.err << "the leader did not respond: replication progress is unknown\n";
  }
  for (const std::string& problem : problems) io.err << escape(problem) << '\n';
  return kExitDone;
}

int run_health(const Options& options, client::Client& client, Io& io) {
  const auto health = client.health();
  if (!health) return fail(options, io, health.error());
  const int code = health->ok ? kExitDone : kExitNotFound;
  if (options.format == Format::kJson) return print_json_text(options, io, health->json, code);
  const Cell verdict = !health->ok        ? Cell{"unavailable", Colour::kBad}
                       : health->degraded ? Cell{"degraded", Colour::kBad}
                                          : Cell{"ok", Colour::kGood};
  io.out << escape(health->node_id) << " (" << escape(health->role)
         << "): " << paint(verdict, io.colours) << '\n';
  for (const client::HealthCheck& check : health->checks) {
    const Cell mark = check.ok ? Cell{"ok  ", Colour::kGood} : Cell{"FAIL", Colour::kBad};
    io.out << "  " << paint(mark, io.colours) << "  " << escape(check.name);
    if (!check.message.empty()) io.out << ": " << escape(check.message);
    io.out << '\n';
  }
  return code;
}

int run_member_add(const Options& options, client::Client& client, Io& io) {
  const auto added = options.host_only
                         ? client.add_host(options.node_id, options.address)
                         : client.add_member(options.node_id, options.address, options.learner);
  if (!added) return fail(options, io, added.error());
  return print_added(options, *added, options.learner, io);
}

int run_member_promote(const Options& options, client::Client& client, Io& io) {
  const auto promoted = client.promote_member(options.node_id);
  if (!promoted) return fail(options, io, promoted.error());
  return print_added(options, *promoted, false, io);
}

int run_member_remove(const Options& options, client::Client& client, Io& io) {
  const auto removed = client.remove_member(options.node_id, options.force);
  if (!removed) return fail(options, io, removed.error());
  return print_result(options, io, {{"node_id", options.node_id}, {"removed", true}},
                      "OK " + escape(options.node_id) + " removed\n");
}

int run_member_list(const Options& options, client::Client& client, Io& io) {
  const auto status = client.status();
  if (!status) return fail(options, io, status.error());
  if (status->members.empty()) {
    return fail(options, io,
                {client::ErrorKind::kNoLeader, "unreachable",
                 status->node_id + " knows no members: " + status->problem});
  }
  if (options.format == Format::kTable) {
    print_members(*status, {}, io);
    return kExitDone;
  }
  const Json document = sdk::parse_json<Json>(status->json);
  print_json({{"members", document["members"]}}, io.out);
  return kExitDone;
}

int run_transfer_leader(const Options& options, client::Client& client, Io& io) {
  const auto done = client.transfer_leader(options.node_id);
  if (!done) return fail(options, io, done.error());
  return print_result(options, io, {{"node_id", options.node_id}, {"leader", true}},
                      "OK " + escape(options.node_id) + " is the leader\n");
}

int run_compact(const Options& options, client::Client& client, Io& io) {
  uint64_t revision = options.revision;
  if (revision == 0) {
    const auto status = client.status();
    if (!status) return fail(options, io, status.error());
    revision = status->revision;
  }
  if (revision == 0) {
    return fail(options, io, not_found_error("the store has no revision yet"));
  }
  const auto done = client.compact(revision);
  if (!done) return fail(options, io, done.error());
  if (options.format == Format::kJson) return print_json_text(options, io, done->json);
  io.out << "OK revisions from " << done->compacted_revision << " onward are readable\n";
  return kExitDone;
}

int run_metrics(const Options& options, client::Client& client, Io& io) {
  const auto text = client.metrics();
  if (!text) return fail(options, io, text.error());
  if (options.format == Format::kJson) {
    print_json({{"metrics", *text}}, io.out);
  } else {
    print_bytes(*text, io);
  }
  return kExitDone;
}

}  // namespace

void add_cluster_commands(CLI::App& app, Options& options) {
  add_command(app, options, "cluster-status", run_cluster_status,
              "Show the leader, the members and the keyspaces that need attention");
  add_command(app, options, "health", run_health, "Show whether the node can serve requests");
  const auto add_name = [&](CLI::App& command) {
    add_argument(command, "NAME", options.node_id, "The node's name (its --node-id)");
  };

  CLI::App& member = add_group(app, "member", "Add, remove or list members");
  CLI::App& add = add_command(member, options, "add", run_member_add, "Add a node to the cluster");
  add_name(add);
  add_argument(add, "ADDRESS", options.address, "The node's Raft address, HOST:PORT");
  CLI::Option* learner = add.add_flag("--learner", options.learner,
                                      "Keep the node as a non-voting learner; a voter is demoted");
  add.add_flag("--host-only", options.host_only, "The node hosts only other keyspaces than default")
      ->excludes(learner);
  CLI::App& remove =
      add_command(member, options, "remove", run_member_remove, "Remove a node permanently");
  add_name(remove);
  remove.add_flag("--force", options.force,
                  "Remove the node even if the cluster may lose its quorum, or it hosts keyspaces");
  add_command(member, options, "list", run_member_list, "List the members");
  add_name(add_command(member, options, "promote", run_member_promote,
                       "Promote a learner to a voter once it has caught up"));

  add_name(add_command(app, options, "transfer-leader", run_transfer_leader,
                       "Transfer leadership to a member"));
  CLI::App& compact = add_command(app, options, "compact", run_compact, "Discard old revisions");
  CLI::Option* revision = add_number(compact, "--revision", options.revision,
                                     "Oldest revision to keep (default: the latest)");
  compact.callback([&options, revision] {
    require(revision->count() == 0 || options.revision != 0,
            "--revision must be a positive number");
  });
  add_command(app, options, "metrics", run_metrics, "Print the node's Prometheus metrics");
}

}  // namespace kvstore::cli
