// Command-line options for leases, TTLs and locks.
#include "options_parser.hpp"

namespace kvstore::cli {
namespace {

constexpr std::chrono::hours kTtlMax(365 * 24);

// Checks that a lease id is in the range that the server accepts.
std::string check_lease_id(const std::string& text) {
  if (std::string problem = check_whole_number(text); !problem.empty()) return problem;
  constexpr uint64_t kMax = (uint64_t{1} << 53) - 1;
  const bool in_range = text.size() <= 16 && std::stoull(text) >= 1 && std::stoull(text) <= kMax;
  return in_range ? "" : "'" + text + "' is not in 1.." + std::to_string(kMax);
}

}  // namespace

void add_lifetime(CLI::App& app, Parsed& parsed) {
  CLI::Option* ttl =
      app.add_option("--ttl", parsed.ttl, "Delete the key after this time, 100ms to 8760h")
          ->type_name("DURATION");
  app.add_option("--lease", parsed.options.lifetime.lease, "Delete the key when this lease ends")
      ->check(check_lease_id)
      ->excludes(ttl)
      ->type_name("ID");
}

void add_lease_commands(CLI::App& app, Parsed& parsed) {
  Options& options = parsed.options;
  CLI::App* lease = app.add_subcommand("lease", "Grant, keep alive, show or revoke leases");
  lease->fallthrough()->require_subcommand(1);
  const auto add_id = [&](CLI::App& command) {
    command.add_option("ID", options.lease_id, "The lease id")
        ->required()
        ->check(check_lease_id)
        ->type_name("");
  };
  CLI::App& grant = add_command(*lease, parsed, Command::kLeaseGrant, "grant", "Create a lease");
  grant.add_option("TTL", parsed.ttl, "Lifetime without a keepalive, 100ms to 8760h")
      ->required()
      ->type_name("");
  grant.add_option("--id", options.lease_id, "Lease id (default: chosen by the server)")
      ->check(check_lease_id)
      ->type_name("ID");
  CLI::App& keepalive = add_command(*lease, parsed, Command::kLeaseKeepAlive, "keepalive",
                                    "Renew a lease periodically until interrupted");
  add_id(keepalive);
  keepalive.add_flag("--once", options.once, "Renew once, then exit");
  add_id(add_command(*lease, parsed, Command::kLeaseGet, "get", "Show a lease and its keys"));
  add_command(*lease, parsed, Command::kLeaseList, "list", "List all leases");
  add_id(add_command(*lease, parsed, Command::kLeaseRevoke, "revoke",
                     "Revoke a lease and delete its keys"));
}

void add_lock_command(CLI::App& app, Parsed& parsed) {
  Options& options = parsed.options;
  CLI::App& lock = add_command(app, parsed, Command::kLock, "lock",
                               "Run a command while holding a lock, one holder at a time");
  lock.add_option("KEY", options.key, "The lock's name")->required()->type_name("");
  lock.add_option("COMMAND", options.command_line, "The command and its arguments, after --")
      ->required()
      ->type_name("");
  lock.add_option("--ttl", parsed.ttl,
                  "How long the lock outlives a disconnected holder, 100ms to 8760h (default: 15s)")
      ->type_name("DURATION");
  lock.add_option("--wait", parsed.wait,
                  "Maximum time to wait for the lock, 1ms to 8760h (default: no limit)")
      ->type_name("DURATION");
  lock.footer(
      "KVSTORE_LOCK_KEY and KVSTORE_LOCK_REVISION are set in the command's environment.  The\n"
      "revision increases with each holder.  If the lock is lost, the command receives SIGTERM,\n"
      "then SIGKILL after a third of --ttl.\n"
      "Exit code: the command's own, or 128 + N after signal N; 124 --wait expired, 125 the lock\n"
      "failed or was lost, 126 the command cannot be run, 127 the command was not found.");
}

std::string convert_lease(Parsed& parsed) {
  if (!parsed.wait.empty()) {
    const auto wait = parse_duration(parsed.wait, kTtlMax);
    if (!wait) {
      return "--wait: '" + parsed.wait +
             "' is not a duration from 1ms to 8760h, such as 500ms or 10s";
    }
    parsed.options.wait = *wait;
  }
  if (parsed.options.command == Command::kLock) {
    if (parsed.ttl.empty()) parsed.ttl = "15s";
    parsed.options.format = Format::kTable;  // standard output belongs to the command
  }
  if (parsed.ttl.empty()) return {};
  const auto ttl = parse_duration(parsed.ttl, kTtlMax);
  if (!ttl || *ttl < std::chrono::milliseconds(100)) {
    const bool grant = parsed.options.command == Command::kLeaseGrant;
    return std::string(grant ? "TTL" : "--ttl") + ": '" + parsed.ttl +
           "' is not a duration from 100ms to 8760h, such as 500ms or 10s";
  }
  parsed.options.lifetime.ttl = *ttl;
  return {};
}

}  // namespace kvstore::cli
