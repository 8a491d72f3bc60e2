// cluster recover, keyspace recover, member rebuild.
#include <algorithm>
#include <thread>

#include <fmt/format.h>

#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "keyspace_problem.hpp"
#include "keyspace_waits.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

constexpr std::chrono::milliseconds kMemberPoll = 250ms;
// The time that a node which has just started gets to reach the leader.
constexpr int kContactPolls = 40;
constexpr std::chrono::seconds kRestartWait{45};

int end_dry_run(const Options& options, Io& io, const std::string& plan) {
  Json document = sdk::parse_json<Json>(plan);
  document["dry_run"] = true;
  return print_result(options, io, document, "Dry run: nothing was changed.\n");
}

void print_keyspace_names(const char* title, const std::vector<std::string>& names, Io& io) {
  if (!names.empty())
    io.out << escape(fmt::format("{}: {}", title, fmt::join(names, ", "))) << '\n';
}

void print_survivors(const std::vector<client::Recovery::Survivor>& survivors, Io& io) {
  Table table({"SURVIVOR", "TERM", "INDEX"});
  const auto known = [](uint64_t number) { return number == 0 ? "-" : std::to_string(number); };
  for (const auto& [node, term, index] : survivors)
    table.add({{escape(node)}, {known(term)}, {known(index)}});
  table.print(io.out, io.colours);
}

void print_cluster_recovery(const client::ClusterRecovery& plan, const std::string& lost, Io& io) {
  print_survivors(plan.survivors, io);
  io.out << fmt::format(
      "Plan: continue with the data of {0}.{1}\n"
      "Writes and changes of users that did not reach {0} are lost, and so is the history.\n"
      "The cluster gets a new id: restart its clients, and run 'mirror rejoin' for standbys.\n",
      escape(plan.from),
      lost.empty() ? "" : " The old disks of " + escape(lost) + " can never rejoin.");
  print_keyspace_names("Keyspaces that also have no quorum", plan.without_quorum, io);
  io.out.flush();
}

// Waits until all survivors have their new state.  Returns the new cluster id.
client::Result<std::string> await_cluster(const Options& options, Io& io,
                                          const client::ClusterRecovery& plan) {
  client::ClientOptions unpinned = options.client_options();
  unpinned.cluster.clear();
  Progress progress(io, options.command, plan.survivors.size(), "nodes");
  client::Error error;
  using Clock = std::chrono::steady_clock;
  for (auto end = Clock::now() + kRestartWait; Clock::now() < end;) {
    std::this_thread::sleep_for(kMemberPoll);
    auto client = client::Client::create(unpinned);
    if (!client) return client.error();
    const auto status = client->status();
    error = {client::ErrorKind::kNoLeader, "unreachable", "not all survivors have joined"};
    if (!status) error = status.error();
    if (error.code == "invalid_token") break;  // the sessions have ended
    if (!status || status->source != "leader") continue;
    if (status->cluster_id == plan.old_cluster_id) {
      error.message = "the old cluster has a leader again, so keep all data directories";
      continue;
    }
    size_t done = 0;
    for (const client::Member& member : status->members) {
      if (member.healthy && member.state == "snapshot") end = Clock::now() + kRestartWait;
      if (member.healthy && member.match_index != 0) ++done;
    }
    if (done >= plan.survivors.size()) return status->cluster_id;
    progress.update(done, "");
  }
  error.message = "the recovery has not ended; check it with 'cluster-status': " + error.message;
  return error;
}

int run_cluster_recover(const Options& options, client::Client& client, Io& io) {
  const std::vector<std::string>& lost = options.keyspaces.keyspace.nodes;
  const auto plan = client.recover_cluster({lost, options.force, options.dry_run});
  if (!plan) return fail(options, io, plan.error());
  const std::string names = fmt::format("{}", fmt::join(lost, ", "));
  if (options.format == Format::kTable) print_cluster_recovery(*plan, names, io);
  for (const std::string& name : plan->without_replicas) {
    io.err << "warning: no replica of '" << escape(name)
           << "' is left: its keys are lost, unless you have a backup or an old disk\n";
  }
  if (options.dry_run) return end_dry_run(options, io, plan->json);
  const auto cluster_id = await_cluster(options, io, *plan);
  if (!cluster_id) return fail(options, io, cluster_id.error());
  Json document = sdk::parse_json<Json>(plan->json);
  document["cluster_id"] = *cluster_id;
  std::string text =
      fmt::format("OK the keyspace 'default' is recovered, in cluster {}\n", escape(*cluster_id));
  if (!lost.empty())
    text += fmt::format("Next, start each lost node with an empty data directory: {}.\n",
                        escape(names));
  text +=
      "When all nodes have joined, 'cluster-status' names the command for each keyspace that still "
      "needs one.\n";
  return print_result(options, io, document, text);
}

void print_recovery(const client::Recovery& plan, Io& io) {
  const bool restores = plan.survivors.empty();
  if (!restores) print_survivors(plan.survivors, io);
  io.out << fmt::format(
      "Plan: copy the {0} on {1} to new replicas on {2}.\n"
      "Writes and changes of users that this {0} lacks are lost, and so is the history.\n"
      "The keyspace gets a new cluster id: restart its clients and mirrors.\n",
      restores ? "backup" : "replica", escape(plan.from),
      escape(fmt::format("{}", fmt::join(plan.nodes, ", "))));
  if (const auto time = static_cast<std::time_t>(plan.backup_time_ms / 1000); time != 0) {
    const auto age_s = static_cast<uint64_t>(std::max(std::time(nullptr), time) - time);
    io.out << fmt::format("The backup is from {}, {} ago.\n", utc_text(time),
                          seconds_text(age_s * 1000));
  }
  if (plan.nodes.size() < plan.replicas_before) {
    io.out << fmt::format("It is degraded until there are nodes for all its {} replicas.\n",
                          plan.replicas_before);
  }
  io.out.flush();
}

client::Error failed_recovery(const client::Keyspace& keyspace, const client::Recovery& plan) {
  for (const client::Keyspace::Replica& replica : keyspace.replicas) {
    if (replica.problem.empty()) continue;
    return {client::ErrorKind::kRefused, "recovery_failed",
            fmt::format(
                "{}: {}{}", replica.node_id, replica.problem,
                plan.survivors.empty()
                    ? ""
                    : ". Repeat the command. To do without the writes that only this survivor has, "
                      "choose another survivor with --from, or a backup with --restore-on")};
  }
  return {client::ErrorKind::kNoLeader, "unreachable",
          "the recovery has started, but " + problem_of(keyspace)};
}

int run_keyspace_recover(const Options& options, client::Client& client, Io& io) {
  const std::string& name = options.keyspaces.keyspace.name;
  const auto plan =
      client.recover_keyspace(name, {options.keyspaces.from, options.force, options.dry_run,
                                     options.keyspaces.keyspace.restore_on});
  if (!plan) return fail(options, io, plan.error());
  if (options.format == Format::kTable) print_recovery(*plan, io);
  if (plan->survivors.empty()) {
    io.err << "Lost replicas can never come back, even if the restore fails.\n"
              "The keyspace will accept writes, even if it was a standby.\n"
              "It will be open to all clients unless the backup or 'default' has auth on.\n";
  }
  if (options.dry_run) return end_dry_run(options, io, plan->json);
  const auto keyspace = await_restore(options, client, io, name, plan->from);
  if (!keyspace) return fail(options, io, keyspace.error());
  if (keyspace->leader.empty()) return fail(options, io, failed_recovery(*keyspace, *plan));
  if (const auto error = await_moves(options, client, io, name)) return fail(options, io, *error);
  Json document = sdk::parse_json<Json>(plan->json);
  document["cluster_id"] = keyspace->cluster_id;
  document["keys"] = keyspace->keys.value_or(0);
  return print_result(options, io, document,
                      fmt::format("OK keyspace {} recovered with {}\n", name,
                                  count_text(keyspace->keys.value_or(0), "key")));
}

// Returns the keyspaces that have a replica in this state on the node.
client::Result<std::vector<std::string>> keyspaces_on(client::Client& client,
                                                      const std::string& node, const char* state) {
  const auto list = client.list_keyspaces();
  if (!list) return list.error();
  const auto matches = [&](const auto& r) { return r.node_id == node && r.state == state; };
  std::vector<std::string> names;
  for (const client::Keyspace& keyspace : list->keyspaces) {
    if (std::ranges::any_of(keyspace.replicas, matches)) names.push_back(keyspace.name);
  }
  return names;
}

void print_rebuild(const std::string& node, client::Rebuild plan, Io& io) {
  std::erase_if(plan.keyspaces, [&](const std::string& name) {
    return std::ranges::count(plan.without_quorum, name) != 0;
  });
  io.out << escape(plan.replaces ? fmt::format("Plan: replace the {} {} with the empty node at {}. "
                                               "Its old disk can never rejoin.",
                                               plan.role, node, plan.address)
                                 : fmt::format("Plan: keep the {} {}, which works or is joining.",
                                               plan.role, node))
         << '\n';
  print_keyspace_names("Keyspaces with a replica to build again", plan.keyspaces, io);
  print_keyspace_names("Keyspaces left without a quorum, which can lose some or all of their data",
                       plan.without_quorum, io);
  io.out.flush();
}

// Waits until the node has its role in `default`, for as long as it responds.
std::optional<client::Error> await_member(const Options& options, client::Client& client, Io& io,
                                          const std::string& role) {
  Progress progress(io, options.command);
  std::string problem = "it does not respond";
  for (int silent = 0; silent < kContactPolls; ++silent, std::this_thread::sleep_for(kMemberPoll)) {
    const auto status = client.status();
    if (!status) return status.error();
    const auto member =
        std::ranges::find(status->members, options.node_id, &client::Member::node_id);
    if (member == status->members.end()) continue;
    if (!member->problem.empty()) problem = member->problem;
    if (!member->healthy) continue;
    if (member->role == role && (role == "host" || member->match_index != 0)) return std::nullopt;
    silent = 0;
    progress.set_total(member->match_index + member->lag, "entries");
    progress.update(member->match_index, escape(member->state));
  }
  return client::Error{client::ErrorKind::kRefused, "no_contact",
                       fmt::format("'{}' has not joined yet: {}. Repeat the command when it runs",
                                   options.node_id, problem)};
}

// A keyspace that cannot be repaired does not hold up the others.
std::optional<client::Error> rebuild_replicas(const Options& options, client::Client& client,
                                              Io& io) {
  const std::string& node = options.node_id;
  const auto lost = keyspaces_on(client, node, "lost");
  if (!lost) return lost.error();
  std::vector<std::string> problems, refused;
  int polls = 0;
  for (const std::string& name : *lost) {
    auto moved = client.move_replica(name, node, node);
    // A leader needs a moment to notice that it has lost its quorum.
    while (!moved && moved.error().code != "quorum_loss" && polls++ < kContactPolls) {
      std::this_thread::sleep_for(kMemberPoll);
      moved = client.move_replica(name, node, node);
    }
    if (moved) continue;
    problems.push_back(moved.error().message);
    refused.push_back(name);
  }
  const auto list = client.list_keyspaces();
  if (!list) return list.error();
  for (const client::Keyspace& one : list->keyspaces) {
    if (std::ranges::count(one.replicas, node, &client::Keyspace::Replica::node_id) == 0) continue;
    if (std::ranges::count(refused, one.name) != 0) continue;
    if (const auto error = await_moves(options, client, io, one.name))
      problems.push_back(error->message);
  }
  // A node that responds late hides its losses.
  for (const char* state : {"unreachable", "lost"}) {
    const auto left = keyspaces_on(client, node, state);
    if (!left) return left.error();
    if (problems.empty() && !left->empty())
      problems.push_back(
          fmt::format("its replica of '{}' is {}: repeat the command", left->front(), state));
  }
  if (problems.empty()) return std::nullopt;
  return client::Error{client::ErrorKind::kRefused, "incomplete",
                       fmt::format("'{}' is a member, but {}", node, fmt::join(problems, "; "))};
}

int run_member_rebuild(const Options& options, client::Client& client, Io& io) {
  const auto ask = [&] {
    return client.rebuild_member(options.node_id, {options.force, options.dry_run});
  };
  auto plan = ask();
  for (int i = 0; !plan && plan.error().code == "no_contact" && i < kContactPolls; ++i) {
    std::this_thread::sleep_for(kMemberPoll);
    plan = ask();
  }
  if (!plan) return fail(options, io, plan.error());
  if (options.format == Format::kTable) print_rebuild(options.node_id, *plan, io);
  if (plan->replaces && !plan->without_quorum.empty() && !options.force)
    io.err << "This needs --force. Use it only if the old disk cannot come back.\n";
  if (options.dry_run) return end_dry_run(options, io, plan->json);
  if (options.format == Format::kTable && plan->replaces)
    io.out << "If you interrupt this command, repeat it to finish." << std::endl;
  auto error = await_member(options, client, io, plan->role);
  if (!error) error = rebuild_replicas(options, client, io);
  if (error) return fail(options, io, *error);
  return print_result(
      options, io, sdk::parse_json<Json>(plan->json),
      escape(fmt::format("OK {} is a {} with all its replicas", options.node_id, plan->role)) +
          '\n');
}

void add_recovery_options(CLI::App& command, Options& options, const char* force_help) {
  command.add_flag("--dry-run", options.dry_run, "Only show the plan");
  command.add_flag("--force", options.force, force_help);
  add_duration(command, "--give-up-after", options.keyspaces.give_up_after, 0ms, kTtlMax,
               "Stop waiting for a new replica that is blocked for this long");
}

}  // namespace

void add_recovery_commands(CLI::App& app, Options& options) {
  CLI::App& cluster = add_command(
      add_group(app, "cluster", "Recover the cluster as a whole"), options, "recover",
      run_cluster_recover, "Continue with the running members after the quorum is lost for good");
  cluster
      .add_option("--lost", options.keyspaces.keyspace.nodes,
                  "The members that will never come back, separated by commas")
      ->delimiter(',')
      ->type_name("NODE");
  cluster.add_flag("--dry-run", options.dry_run, "Only show the plan");
  cluster.add_flag("--force", options.force,
                   "Accept a standby, damaged nodes, or absent nodes without a vote");

  CLI::App& recover =
      add_command(*app.get_subcommand("keyspace"), options, "recover", run_keyspace_recover,
                  "Recover a keyspace that has lost its quorum for good");
  add_argument(recover, "NAME", options.keyspaces.keyspace.name, "The name of the keyspace")
      ->check(check_keyspace_name);
  recover
      .add_option("--from", options.keyspaces.from,
                  "The survivor to copy (default: the one with the most recent log)")
      ->type_name("NODE");
  recover
      .add_option("--restore-on", options.keyspaces.keyspace.restore_on,
                  "Without a survivor: use the backup that --as-keyspace has put on this node")
      ->check(non_empty("name"))
      ->excludes("--from")
      ->type_name("NODE");
  add_recovery_options(recover, options,
                       "Accept a standby, an older survivor, deleting a damaged replica, or an "
                       "uncertain loss of the quorum");

  CLI::App& rebuild =
      add_command(*app.get_subcommand("member"), options, "rebuild", run_member_rebuild,
                  "Refill a node that has lost its disk or some replicas; start it first");
  add_argument(rebuild, "NAME", options.node_id, "The node's name");
  add_recovery_options(rebuild, options, "Needed if a keyspace has no quorum without the old disk");
}

}  // namespace kvstore::cli
