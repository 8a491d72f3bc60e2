// The options of `mirror`, and its commands run and switch.
#include "commands_mirror.hpp"

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/host_port.hpp>

#include "command.hpp"
#include "commands_backup.hpp"
#include "common/process.hpp"
#include "credentials.hpp"
#include "event_loop.hpp"
#include "exit_code.hpp"
#include "mirror/cluster_mirror.hpp"
#include "mirror/etcd_context.hpp"
#include "mirror/switchover.hpp"

namespace kvstore::cli {
namespace {

// The global options are the defaults of each side.
client::Result<mirror::SideOptions> side_options(Options options, const MirrorSideOptions& side,
                                                 Io& io) {
  if (!side.servers.empty()) {
    options.servers = side.servers;
    options.cluster.clear();
  }
  if (!side.keyspace.empty() || side.is_etcd) options.keyspace = side.keyspace;
  const SecurityOptions& own = side.security;
  const client::TlsOptions tls = !own.tls_dir.empty()
                                     ? client::TlsOptions::of_directory(own.tls_dir)
                                 : own.tls.empty() ? options.security.tls
                                                   : own.tls;
  if (!own.user.empty() || !own.token_file.empty()) {
    options.security = own;
    if (const auto error = load_credentials(&options, io)) return *error;
  }
  options.security.tls = tls;
  options.read_from = client::ReadFrom::kAny;  // the nearest server may be the one that has stalled
  return mirror::SideOptions{options.client_options(), side.is_etcd,
                             std::make_shared<mirror::EtcdContext>(), options.allows_plaintext};
}

int run_mirror_run(const Options& options, client::Client&, Io& io) {
  const MirrorOptions& given = options.mirror;
  const auto from = side_options(options, given.from, io),
             to = from ? side_options(options, given.to, io) : from;
  if (!to) return fail(options, io, to.error());
  const auto log = [&io](const std::string& line) {
    io.err << backup::time_text(tools::unix_time_ms()) + " " + escape(line) + "\n" << std::flush;
  };
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return fail_locally(options, io, key.status().message());
  from->etcd->keep = {options.output, *key, options.allows_plaintext};
  from->etcd->allows_open_standby = given.allows_open_standby;
  from->etcd->log = log;
  if (!options.keyspace.empty())
    log("--keyspace or KVSTORE_KEYSPACE selects '" + options.keyspace +
        "', so no other keyspace is copied");
  EventLoop signals;
  const auto must_stop = [&signals] {
    const std::optional<siginfo_t> signal = signals.wait({});
    return signal && signal->si_signo != SIGCHLD;
  };
  const mirror::Failure failed =
      mirror::run_mirror({*from, *to, given.prefixes, options.force, given.allows_open_raft_port,
                          given.allows_open_standby},
                         given.metrics_address, log, must_stop);
  return failed ? fail(options, io, *failed) : kExitDone;
}

int run_mirror_switch(const Options& options, client::Client&, Io& io) {
  client::Result<mirror::Sites> sides = open_mirror_sites(options, io);
  if (!sides) {
    const int code = fail(options, io, sides.error());
    if (sides.error().kind == client::ErrorKind::kUnreachable)
      io.err << "A switch needs both clusters. If one is lost, see 'mirror promote'.\n";
    return code;
  }
  if (const mirror::Side& to = sides->to.home(); to.follows(sides->from.home()) &&
                                                 !to.status().has_running_mirror() &&
                                                 !options.mirror.from.is_etcd)
    io.err << "No mirror is running. Start one to keep the new standby up to date.\n";
  const auto log = [&io](const std::string& line) { io.err << escape(line) << '\n'; };
  sides->from.home().options().etcd->forces_switch = options.force;
  const mirror::Failure failed = mirror::switch_over(*sides, options.mirror.wait, log);
  return failed ? fail(options, io, *failed) : print_new_primary(options, sides->to, io);
}

// Adds --NAME and its options, which override the global ones.
CLI::Option* add_side(CLI::App& command, const std::string& name, MirrorSideOptions& side,
                      const std::string& help) {
  const auto set_servers = [&side, name](const std::string& text) {
    side.servers = sdk::split_addresses(text);
    require(!side.servers.empty(), name + " is empty");
  };
  CLI::Option* servers =
      command.add_option_function<std::string>(name, set_servers, help)->type_name("URL[,URL]");
  const auto add = [&](const char* suffix, std::string& target, const char* type,
                       const char* what) {
    return command.add_option(name + suffix, target, what)
        ->check(non_empty("value"))
        ->type_name(type)
        ->group("Access to " + name + " (default: the global options)");
  };
  SecurityOptions& own = side.security;
  add("-keyspace", side.keyspace, "NAME", "The keyspace")->check(check_keyspace_name);
  CLI::Option* tls =
      add("-tls", own.tls_dir, "PATH", "Directory with ca.crt, client.crt and client.key");
  add("-cacert", own.tls.ca_file, "PATH", "The CA certificate, instead of a directory")
      ->excludes(tls);
  CLI::Option* cert =
      add("-cert", own.tls.cert_file, "PATH", "The client certificate")->excludes(tls);
  cert->needs(add("-key", own.tls.key_file, "PATH", "Its private key")->needs(cert));
  CLI::Option* user = add("-user", own.user, "NAME", "Log in as this user")->check(check_auth_name);
  add("-password-file", own.password_file, "PATH", "File with the password")->needs(user);
  add("-token-file", own.token_file, "PATH", "File with a service key")->excludes(user);
  return servers;
}

CLI::App& add_mirror_command(CLI::App& group, Options& options, const char* name, Handler handler,
                             const char* description) {
  CLI::App& command = add_command(group, options, name, handler, description);
  return *command.callback([&] {
    require(options.protocol == Protocol::kHttp, "mirrors need --protocol http");
    if (command.get_option_no_throw("--from") == nullptr) return;
    require(!options.mirror.from.servers.empty(), "--from or --from-etcd is required");
    // A request can have megabytes, and crosses a slow link.
    if (group.get_parent()->count("--timeout") == 0) options.timeout = 15s;
  });
}

void add_source_and_standby(CLI::App& command, MirrorOptions& given) {
  CLI::Option* from = add_side(command, "--from", given.from, "Servers of the source");
  const auto set_etcd = [&given](const std::string& text) {
    given.from.servers = sdk::split_addresses(text);
    given.from.is_etcd = true;
  };
  command
      .add_option_function<std::string>("--from-etcd", set_etcd, "Endpoints of etcd, as the source")
      ->type_name("URL[,URL]")
      ->excludes(from)
      ->excludes("--from-keyspace");
  add_side(command, "--to", given.to, "Servers of the standby")->required();
}

}  // namespace

client::Result<mirror::Site> open_site(const Options& options, const MirrorSideOptions& side,
                                       Io& io) {
  client::Result<mirror::SideOptions> resolved = side_options(options, side, io);
  return resolved ? mirror::Site::open(std::move(*resolved)) : resolved.error();
}

client::Result<mirror::Sites> open_mirror_sites(const Options& options, Io& io) {
  const auto from = side_options(options, options.mirror.from, io),
             to = from ? side_options(options, options.mirror.to, io) : from;
  return to ? mirror::open_sites(*from, *to) : to.error();
}

void add_mirror_commands(CLI::App& app, Options& options) {
  MirrorOptions& given = options.mirror;
  CLI::App& group = add_group(app, "mirror", "Keep a standby of another cluster or of etcd");

  CLI::App& run = add_mirror_command(group, options, "run", run_mirror_run,
                                     "Copy a source to its standby until stopped");
  add_source_and_standby(run, given);
  run.add_option("--prefix", given.prefixes, "Copy only these keys, and no users; may be repeated")
      ->allow_extra_args(false)
      ->check(non_empty("prefix"))
      ->type_name("PREFIX");
  run.add_flag("--force", options.force,
               "Delete the target's data if it is not a copy of the source");
  run.add_flag("--allow-open-raft-port", given.allows_open_raft_port,
               "Turn auth on at the target even if its Raft port does not require TLS");
  run.add_flag("--allow-open-standby", given.allows_open_standby,
               "Copy prefixes of a source with auth to a target without it");
  add_allow_plaintext(run, options,
                      "Copy an encrypted cluster to a standby or to --keep-dir without encryption");
  run.add_option("--metrics", given.metrics_address, "Serve /metrics for Prometheus here")
      ->type_name("HOST:PORT");
  run.add_option("--keep-dir", options.output,
                 "Save the standby here before a base from etcd replaces keys, and a generated "
                 "password of root (default: "
                 "kvstore-mirror-UID in TMPDIR or /var/tmp)")
      ->envname("KVSTORE_MIRROR_KEEP_DIR")
      ->type_name("DIR");
  run.add_option("--key-file", options.key_file,
                 "Encrypt these snapshots with the key in this file")
      ->envname("KVSTORE_MIRROR_KEY_FILE")
      ->type_name("FILE");

  CLI::App& status = add_mirror_command(group, options, "status", run_mirror_status,
                                        "Show the roles of a cluster's keyspaces, and their lag");
  add_side(status, "--to", given.to, "Servers of the cluster (default: --server)");

  add_source_and_standby(add_mirror_command(group, options, "verify", run_mirror_verify,
                                            "Compare the keys of both sides at one revision"),
                         given);

  CLI::App& planned = add_mirror_command(group, options, "switch", run_mirror_switch,
                                         "Make the standby the primary, and lose nothing");
  add_source_and_standby(planned, given);
  add_allow_plaintext(planned, options,
                      "Switch from an encrypted cluster to one without encryption");
  add_duration(planned, "--wait", given.wait, 0ms, 24h,
               "How long to wait for the first copy of new keyspaces, or for etcd's writers and "
               "lease holders to stop")
      ->default_str("1m");
  planned
      .add_flag("--force", options.force, "Do not wait out etcd's leases: its clients are stopped")
      ->needs("--from-etcd");

  CLI::App& promote = add_mirror_command(group, options, "promote", run_mirror_promote,
                                         "Make a standby the primary after its source was lost");
  add_side(promote, "--to", given.to, "Servers of the standby")->required();
  promote.add_flag("--detach", given.detaches,
                   "Make it an independent cluster instead: it keeps its revisions, and the source "
                   "stays a primary");
  promote
      .add_option("--without", given.left_out,
                  "Leave these keyspaces read-only, and promote the others")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->check(check_keyspace_name)
      ->type_name("NAME[,NAME]");
  promote.add_flag("--yes", given.is_confirmed, "Do not ask");

  CLI::App& rejoin =
      add_mirror_command(group, options, "rejoin", run_mirror_rejoin,
                         "Save the lost writes of an old primary, and make it a standby");
  add_side(rejoin, "--from", given.from, "Servers of the cluster that stays the primary")
      ->required();
  add_side(rejoin, "--to", given.to, "Servers of the old primary, or of its standby")->required();
  rejoin
      .add_option("--also", given.more_targets,
                  "Servers of a further cluster, with the access of --to; may be repeated")
      ->allow_extra_args(false)
      ->type_name("URL[,URL]");
  rejoin.add_flag("--force", options.force,
                  "Undo a promotion, or accept a detached or unrelated cluster");
  add_allow_plaintext(
      rejoin, options,
      "Save the lost writes of an encrypted cluster, although the file is not encrypted");
  rejoin
      .add_option("--output", options.output,
                  "New file for the lost writes, in the format of import, or an existing directory")
      ->required()
      ->type_name("PATH");
}

}  // namespace kvstore::cli
