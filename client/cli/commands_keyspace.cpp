// keyspace create, update, get, list, delete, move, rebalance; member drain, replace.
#include <algorithm>

#include <fmt/format.h>

#include "auth_request.hpp"
#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "keyspace_problem.hpp"
#include "keyspace_waits.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

using client::Keyspace;

// Returns a text such as "12 of 100".
std::string usage_text(std::optional<uint64_t> used, std::optional<uint64_t> limit,
                       std::string (*format)(uint64_t)) {
  return (used ? format(*used) : "-") + (limit > 0U ? " of " + format(*limit) : "");
}

std::string backup_text(std::optional<uint64_t> time_ms) {
  if (!time_ms) return "-";
  return *time_ms == 0 ? "none" : utc_text(static_cast<std::time_t>(*time_ms / 1000));
}

void print_keyspaces(const std::vector<Keyspace>& keyspaces, Io& io) {
  Table table({"NAME", "STATUS", "LEADER", "AUTH", "KEYS", "SIZE", "REPLICAS", "LAST BACKUP"});
  for (const Keyspace& one : keyspaces) {
    const Colour colour = one.status == "ok"       ? Colour::kGood
                          : one.status == "moving" ? Colour::kNone
                                                   : Colour::kBad;
    table.add(
        {{escape(one.name), Colour::kStrong},
         {escape(one.status), colour},
         {one.leader.empty() ? "-" : escape(one.leader)},
         {one.auth.empty() ? "-" : escape(one.auth) + (one.unified == false ? ",separate" : "")},
         {usage_text(one.keys, one.settings.keys_max,
                     [](uint64_t n) { return std::to_string(n); })},
         {usage_text(one.bytes, one.settings.bytes_max, format_bytes)},
         {replicas_text(one)},
         {backup_text(one.backup_time_ms)}});
  }
  table.print(io.out, io.colours);
  for (const Keyspace& one : keyspaces) {
    for (const Keyspace::Replica& replica : one.replicas) {
      if (replica.problem.empty()) continue;
      io.out << escape(one.name + " on " + replica.node_id + ": " + replica.problem) << '\n';
    }
    if (const std::string problem = problem_of(one); !problem.empty())
      io.out << escape(problem) << '\n';
  }
}

void print_started(client::Client& client, const client::Moves& started, Io& io) {
  if (started.moves.empty()) return;
  for (const auto& [keyspace, from, to] : started.moves) {
    const std::string what = from.empty() ? "adding a replica on " + to
                             : to.empty() ? "removing the replica on " + from
                             : from == to ? "building the replica on " + to + " again"
                                          : "moving the replica on " + from + " to " + to;
    io.out << escape(keyspace + ": " + what) << std::endl;
  }
  // A move needs a leader, and would wait without a word.
  const auto list = client.list_keyspaces();
  if (!list) return;
  for (const Keyspace& one : list->keyspaces) {
    if (one.leader.empty() &&
        std::ranges::count(started.moves, one.name, &client::Moves::Move::keyspace) != 0)
      io.out << escape(one.name)
             << " has no leader: its moves wait until a majority of its replicas responds"
             << std::endl;
  }
}

int report_moves(const Options& options, client::Client& client, Io& io,
                 const client::Result<client::Moves>& started, const std::string& otherwise) {
  if (!started) return fail(options, io, started.error());
  const bool is_table = options.format == Format::kTable;
  if (is_table) print_started(client, *started, io);
  if (const auto error = options.keyspaces.waits
                             ? await_moves(options, client, io, options.keyspaces.keyspace.name)
                             : std::nullopt)
    return fail(options, io, *error);
  const std::string moves = count_text(started->moves.size(), "move");
  if (const Json skipped = sdk::parse_json<Json>(started->json)["problem"]; skipped.is_string()) {
    return fail(options, io,
                lost_quorum_error(fmt::format("{} {}, but {}", moves,
                                              options.keyspaces.waits ? "done" : "started",
                                              skipped.get<std::string>())));
  }
  if (!is_table) return print_json_text(options, io, started->json);
  io.out << "OK "
         << (started->moves.empty()    ? escape(otherwise)
             : options.keyspaces.waits ? moves + " done"
                                       : moves + " started: 'keyspace list' shows the progress")
         << '\n';
  return kExitDone;
}

int run_keyspace_create(const Options& options, client::Client& client, Io& io) {
  const client::NewKeyspace& wanted = options.keyspaces.keyspace;
  const bool has_admin = !options.auth.name.empty();
  if (const auto error = has_admin ? provide_admin(options, io) : std::nullopt)
    return fail(options, io, *error);
  auto created = client.create_keyspace(wanted);
  if (created && !wanted.restore_on.empty())
    created = await_restore(options, client, io, wanted.name, wanted.restore_on);
  if (!created) return fail(options, io, created.error());
  if (const auto error = has_admin ? appoint_admin(options, *created) : std::nullopt)
    return fail(options, io, *error);
  const bool serves = !created->leader.empty();
  if (options.format == Format::kJson) {
    print_json_text(options, io, created->json);
  } else if (serves) {
    io.out << "OK keyspace " << wanted.name << " on " << replicas_text(*created) << '\n';
    if (created->status == "degraded") io.err << escape(problem_of(*created)) << '\n';
  } else {
    print_keyspaces({*created}, io);
  }
  if (!serves) io.err << "kvstore-client: the keyspace exists, but does not serve requests\n";
  return serves ? kExitDone : kExitUnreachable;
}

int run_keyspace_update(const Options& options, client::Client& client, Io& io) {
  const client::NewKeyspace& wanted = options.keyspaces.keyspace;
  return report_moves(options, client, io, client.update_keyspace(wanted.name, wanted.settings),
                      "keyspace " + wanted.name + " updated");
}

std::string exact_duration(uint64_t ms, bool is_for_people) {
  if (ms % 1000 != 0) return fmt::format("{} ms", ms);
  return is_for_people && ms % 60'000 == 0 ? seconds_text(ms) : fmt::format("{} s", ms / 1000);
}

int run_keyspace_get(const Options& options, client::Client& client, Io& io) {
  const auto found = client.get_keyspace(options.keyspaces.keyspace.name);
  if (!found) return fail(options, io, found.error());
  if (options.format == Format::kJson) return print_json_text(options, io, found->json);
  print_keyspaces({*found}, io);
  const client::KeyspaceSettings& settings = found->settings;
  io.out << "\ncluster id  " << escape(found->cluster_id) << "\nhistory     "
         << escape(settings.history_keep.value_or("configured"));
  if (settings.history_keep_time) {
    const auto ms = static_cast<uint64_t>(*settings.history_keep_time / 1ms);
    io.out << fmt::format(": {} revisions or {}, at most {}",
                          settings.history_keep_revisions.value_or(0),
                          exact_duration(ms, io.out_is_terminal),
                          format_bytes(settings.history_bytes_max.value_or(0)));
  }
  io.out << '\n';
  if (sdk::parse_json<Json>(found->json)["pinned"] == true)
    io.out << "placement   pinned to its nodes until a rebalance\n";
  return kExitDone;
}

int run_keyspace_list(const Options& options, client::Client& client, Io& io) {
  const auto list = client.list_keyspaces();
  if (!list) return fail(options, io, list.error());
  if (options.format == Format::kJson) return print_json_text(options, io, list->json);
  print_keyspaces(list->keyspaces, io);
  if (!list->drained.empty())
    io.out << escape(fmt::format("drained: {}", fmt::join(list->drained, ", "))) << '\n';
  return kExitDone;
}

int run_keyspace_delete(const Options& options, client::Client& client, Io& io) {
  const std::string& name = options.keyspaces.keyspace.name;
  const auto done =
      options.force ? client.delete_keyspace(name) : client.delete_empty_keyspace(name);
  if (!done) {
    client::Error error = done.error();
    if (error.code == "not_empty") error.message += ": pass --force to delete it with all its data";
    return fail(options, io, error);
  }
  return print_result(options, io, {{"name", name}, {"deleted", true}},
                      "OK keyspace " + name + " deleted\n");
}

int run_keyspace_move(const Options& options, client::Client& client, Io& io) {
  const KeyspaceOptions& given = options.keyspaces;
  return report_moves(options, client, io,
                      client.move_replica(given.keyspace.name, given.from, given.to), "");
}

int run_rebalance(const Options& options, client::Client& client, Io& io) {
  return report_moves(options, client, io, client.rebalance(), "the replicas are even");
}

int run_member_drain(const Options& options, client::Client& client, Io& io) {
  const bool undoes = options.keyspaces.undoes;
  return report_moves(options, client, io, client.drain_member(options.node_id, undoes),
                      options.node_id + (undoes ? " gets new replicas again" : " is drained"));
}

int run_member_replace(const Options& options, client::Client& client, Io& io) {
  return report_moves(options, client, io,
                      client.replace_member(options.node_id, options.keyspaces.to),
                      options.node_id + " has no replicas to move");
}

void add_settings(CLI::App& command, client::KeyspaceSettings& settings) {
  add_number(command, "--replicas", settings.replicas,
             "Number of replicas, 1 to 7 (default: one for each node, up to 3)");
  add_number(command, "--keys-max", settings.keys_max, "Maximum number of keys; 0: no limit");
  add_size(command, "--bytes-max", settings.bytes_max,
           "Maximum size of the keys and their values, such as 1GiB; 0: no limit");
  command
      .add_option("--history-keep", settings.history_keep,
                  "Which history to keep; configured follows the servers' history.* (default)")
      ->check(CLI::IsMember({"configured", "recent", "until_compacted"}))
      ->type_name("NAME");
  add_number(command, "--history-keep-revisions", settings.history_keep_revisions,
             "Keep this many revisions; implies recent");
  add_duration(command, "--history-keep-time", settings.history_keep_time, 0ms, kTtlMax,
               "Keep the changes of this time, such as 1h or 7d; implies recent");
  add_size(command, "--history-bytes-max", settings.history_bytes_max,
           "Maximum size of the history, such as 1GiB; implies recent");
}

}  // namespace

void add_keyspace_commands(CLI::App& app, Options& options) {
  KeyspaceOptions& given = options.keyspaces;
  CLI::App& group = add_group(app, "keyspace", "Create, list, move or delete keyspaces");
  const auto add = [&](const char* name, Handler handler, const char* help) -> CLI::App& {
    CLI::App& command = add_command(group, options, name, handler, help);
    add_argument(command, "NAME", given.keyspace.name, "The name of the keyspace")
        ->check(check_keyspace_name);
    return command;
  };
  const auto add_node = [](CLI::App& command, const char* name, std::string& node,
                           const char* help) {
    return command.add_option(name, node, help)->check(non_empty("name"))->type_name("");
  };
  const auto with_wait = [&](CLI::App& command) -> CLI::App& {
    CLI::Option* wait = command.add_flag("--wait", given.waits,
                                         "Wait until the moves are done, and show their progress");
    add_duration(command, "--give-up-after", given.give_up_after, 0ms, kTtlMax,
                 "Stop waiting for a move that is blocked for this long; it stays pending")
        ->needs(wait);
    return command;
  };

  CLI::App& create = add("create", run_keyspace_create, "Create a keyspace");
  add_settings(create, given.keyspace.settings);
  create
      .add_option("--nodes", given.keyspace.nodes,
                  "Pin it to these nodes (default: spread over zones)")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->type_name("NODE[,NODE]");
  add_node(create, "--restore-on", given.keyspace.restore_on,
           "Start from the backup that a restore command with --as-keyspace has put on this node")
      ->type_name("NODE");
  add_admin_options(create, options.auth);
  CLI::App& update = add("update", run_keyspace_update, "Change the settings that are given");
  add_settings(with_wait(update), given.keyspace.settings);
  update.callback([&update] {
    require(update.count_all() > 2 + update.count("--wait") + update.count("--give-up-after"),
            "name a setting to change, such as --replicas or --bytes-max");
  });
  add("get", run_keyspace_get, "Show a keyspace and its settings");
  add_command(group, options, "list", run_keyspace_list, "List the keyspaces and their replicas");
  add("delete", run_keyspace_delete, "Delete a keyspace on all nodes")
      .add_flag("--force", options.force, "Needed if it has keys");
  CLI::App& move = with_wait(
      add("move", run_keyspace_move, "Move one replica to another node, or back to cancel a move"));
  add_node(move, "FROM", given.from, "The node that has the replica")->required();
  add_node(move, "TO", given.to, "Its new node, or FROM to build it again (default: the best)");
  with_wait(add_command(group, options, "rebalance", run_rebalance,
                        "Even out the replicas and the leaders of the zones and nodes"));

  CLI::App& member = *app.get_subcommand("member");
  CLI::App& drain = with_wait(add_command(member, options, "drain", run_member_drain,
                                          "Move the keyspaces besides default off a node"));
  add_node(drain, "NAME", options.node_id, "The node's name")->required();
  drain.add_flag("--undo", given.undoes, "Let the node get new replicas again");
  CLI::App& replace =
      with_wait(add_command(member, options, "replace", run_member_replace,
                            "Move the keyspaces besides default to one other node"));
  add_node(replace, "OLD", options.node_id, "The node that has them; it may be gone")->required();
  add_node(replace, "NEW", given.to, "A member, or OLD to build them again")->required();
}

}  // namespace kvstore::cli
