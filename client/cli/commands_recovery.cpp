// keyspace recover.
#include <fmt/format.h>

#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "keyspace_problem.hpp"
#include "keyspace_waits.hpp"

namespace kvstore::cli {
namespace {

int end_dry_run(const Options& options, Io& io, const std::string& plan) {
  return print_result(options, io, sdk::parse_json<Json>(plan), "Dry run: nothing was changed.\n");
}

void print_recovery(const std::string& name, const client::Recovery& plan, Io& io) {
  Table table({"SURVIVOR", "TERM", "INDEX"});
  const auto known = [](uint64_t number) { return number == 0 ? "-" : std::to_string(number); };
  for (const auto& [node, term, index] : plan.survivors)
    table.add({{escape(node)}, {known(term)}, {known(index)}});
  table.print(io.out, io.colours);
  io.out << fmt::format(
      "Plan: copy the replica on {0} to new replicas on {1}.\n"
      "Writes that did not reach {0} are lost, and so is the history.\n"
      "The keyspace gets a new cluster id: restart its clients, backup agents and mirrors.\n",
      escape(plan.from), escape(fmt::format("{}", fmt::join(plan.nodes, ", "))));
  if (plan.nodes.size() < plan.replicas_before) {
    io.out << fmt::format(
        "Too few nodes can take a replica. Later, run 'kvstore-client keyspace update {} "
        "--replicas {}'.\n",
        name, plan.replicas_before);
  }
  io.out.flush();
}

client::Error failed_recovery(const client::Keyspace& keyspace) {
  for (const client::Keyspace::Replica& replica : keyspace.replicas) {
    if (replica.problem.empty()) continue;
    return {client::ErrorKind::kRefused, "recovery_failed",
            fmt::format("{}: {}. Repeat the command, or choose another survivor with --from",
                        replica.node_id, replica.problem)};
  }
  return {client::ErrorKind::kNoLeader, "unreachable",
          "the recovery has started, but " + problem_of(keyspace)};
}

int run_keyspace_recover(const Options& options, client::Client& client, Io& io) {
  const std::string& name = options.keyspaces.keyspace.name;
  const auto plan =
      client.recover_keyspace(name, {options.keyspaces.from, options.force, options.dry_run});
  if (!plan) return fail(options, io, plan.error());
  if (options.format == Format::kTable) print_recovery(name, *plan, io);
  if (options.dry_run) return end_dry_run(options, io, plan->json);
  const auto keyspace = await_restore(options, client, io, name, plan->from);
  if (!keyspace) return fail(options, io, keyspace.error());
  if (keyspace->leader.empty()) return fail(options, io, failed_recovery(*keyspace));
  if (const auto error = await_moves(options, client, io, name)) return fail(options, io, *error);
  return print_result(options, io, sdk::parse_json<Json>(plan->json),
                      fmt::format("OK keyspace {} recovered with {}\n", name,
                                  count_text(keyspace->keys.value_or(0), "key")));
}

void add_recovery_options(CLI::App& command, Options& options, const char* force_help) {
  command.add_flag("--dry-run", options.dry_run, "Only show the plan");
  command.add_flag("--force", options.force, force_help);
  add_duration(command, "--give-up-after", options.keyspaces.give_up_after, 0ms, kTtlMax,
               "Stop waiting for a new replica that is blocked for this long");
}

}  // namespace

void add_recovery_commands(CLI::App& app, Options& options) {
  CLI::App& recover =
      add_command(*app.get_subcommand("keyspace"), options, "recover", run_keyspace_recover,
                  "Recover a keyspace that has lost its quorum for good");
  recover.add_option("NAME", options.keyspaces.keyspace.name, "The name of the keyspace")
      ->required()
      ->check(check_keyspace_name)
      ->type_name("");
  recover
      .add_option("--from", options.keyspaces.from,
                  "The survivor to copy (default: the one with the most recent log)")
      ->type_name("NODE");
  add_recovery_options(recover, options,
                       "Accept a standby, an older survivor, or an uncertain loss of the quorum");
}

}  // namespace kvstore::cli
