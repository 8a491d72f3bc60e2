// mirror run, status, verify, switch, promote.
#include "commands_mirror.hpp"

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/host_port.hpp>

#include <fmt/format.h>

#include "command.hpp"
#include "commands_backup.hpp"
#include "common/process.hpp"
#include "credentials.hpp"
#include "event_loop.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "mirror/etcd_context.hpp"
#include "mirror/runner.hpp"
#include "mirror/switchover.hpp"
#include "mirror/verify.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

constexpr size_t kTimelinesShown = 5;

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

uint64_t lag_revisions(const kv::MirrorStatus& status) {
  return status.report.source_revision -
         std::min(status.report.source_revision, status.position.revision);
}

bool has_running_mirror(const kv::MirrorStatus& status) {
  return !status.report.mirror.empty() && status.report_age_ms < kv::kMirrorSilenceMs;
}

// Prints the status with --format json, and otherwise `text`.
int print_outcome(const Options& options, const kv::MirrorStatus& status, const std::string& text,
                  Io& io) {
  Json document = kv::fields_to_json<Json>(status);
  document["lag_revisions"] = lag_revisions(status);
  return print_result(options, io, document, text);
}

std::string timeline_text(const kv::Timeline& timeline, const std::string& own_id) {
  return fmt::format("{} to {} after revision {}{}",
                     names_of(timeline.cause)[static_cast<size_t>(timeline.cause)],
                     timeline.cluster_id == own_id ? "this cluster" : timeline.cluster_id,
                     timeline.parent_revision,
                     timeline.time_ms == 0 ? "" : ", " + backup::time_text(timeline.time_ms));
}

std::string status_text(const kv::MirrorStatus& status, bool colours) {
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
    const bool sees_source = has_running_mirror(status) && status.report.error.empty();
    add("Lag:",
        seconds_text(status.current_lag_ms) + ", " +
            (sees_source ? count_text(lag_revisions(status), "revision") : "revisions unknown"));
  }
  if (has_running_mirror(status)) {
    add("Mirror:", status.report.mirror, Colour::kGood);
    if (status.report.copied_bytes != 0)
      add("Base:", format_bytes(status.report.copied_bytes) + " copied");
  } else {
    add("Mirror:", "none has reported for " + seconds_text(status.report_age_ms), Colour::kBad);
  }
  if (!status.report.error.empty()) add("Error:", status.report.error, Colour::kBad);
  return out;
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
  EventLoop signals;
  const auto must_stop = [&signals] {
    const std::optional<siginfo_t> signal = signals.wait({});
    return signal && signal->si_signo != SIGCHLD;
  };
  const mirror::Failure failed =
      mirror::run_mirror({*from, *to, given.prefixes, options.force, given.metrics_address,
                          given.allows_open_raft_port, given.allows_open_standby},
                         log, must_stop);
  return failed ? fail(options, io, *failed) : kExitDone;
}

int run_mirror_status(const Options& options, client::Client&, Io& io) {
  const client::Result<mirror::Side> side = open_side(options, options.mirror.to, io);
  if (!side) return fail(options, io, side.error());
  return print_outcome(options, side->status(), status_text(side->status(), io.colours), io);
}

int run_mirror_verify(const Options& options, client::Client&, Io& io) {
  client::Result<MirrorSides> sides = open_mirror_sides(options, io);
  if (!sides) return fail(options, io, sides.error());
  auto& [from, to] = *sides;
  if (!to.has_peer(from) && !from.has_peer(to) &&
      !kv::find_fork(from.status().lineage, to.status().lineage).is_known &&
      to.status().head.revision != from.status().head.revision)
    return fail(options, io, mirror::refusal("neither cluster is a copy of the other"));
  if (to.status().role == kv::MirrorRole::kCopying ||
      from.status().role == kv::MirrorRole::kCopying)
    return fail(options, io,
                mirror::refusal(
                    "the first copy is not complete: try again when 'mirror run' has finished it"));
  if (const mirror::Failure failed = check_no_failover(from, to)) return fail(options, io, *failed);
  if (from.options().is_etcd && to.has_left(from, kv::Promotion::kSwitch) &&
      from.status().head.revision > to.status().position.revision) {
    return fail(options, io,
                {client::ErrorKind::kConditionFailed, "differs",
                 fmt::format("etcd has changed since the switch at revision {}: a client has "
                             "written to it, or its leases have expired",
                             to.status().position.revision)});
  }
  const client::Result<mirror::Comparison> equal = mirror::compare_sides(from, to);
  if (!equal) return fail(options, io, equal.error());
  if (const uint64_t later = from.status().head.revision - equal->revision; later != 0)
    io.err << "The target is " << count_text(later, "revision") << " behind the source.\n";
  return print_result(options, io, {{"revision", equal->revision}, {"keys", equal->keys}},
                      fmt::format("Both sides are equal at revision {}: {}.\n", equal->revision,
                                  count_text(equal->keys, "key")));
}

int print_new_primary(const Options& options, const mirror::Side& side, Io& io) {
  if (!side.status().put_error.empty())
    io.err << "Warning: it refuses puts, because " << escape(side.status().put_error) << ".\n";
  return print_outcome(options, side.status(),
                       fmt::format("{} is the primary, from revision {} on.\n",
                                   escape(side.address()), side.status().handover.revision),
                       io);
}

int run_mirror_switch(const Options& options, client::Client&, Io& io) {
  client::Result<MirrorSides> sides = open_mirror_sides(options, io);
  if (!sides) {
    const int code = fail(options, io, sides.error());
    if (sides.error().kind == client::ErrorKind::kUnreachable)
      io.err << "A switch needs both clusters. If one is lost, see 'mirror promote'.\n";
    return code;
  }
  if (sides->to.follows(sides->from) && !has_running_mirror(sides->to.status()) &&
      !options.mirror.from.is_etcd)
    io.err << "No mirror is running. Start one to keep the new standby up to date.\n";
  const auto log = [&io](const std::string& line) { io.err << escape(line) << '\n'; };
  const mirror::Failure failed =
      mirror::switch_over(sides->from, sides->to, options.mirror.wait, log);
  return failed ? fail(options, io, *failed) : print_new_primary(options, sides->to, io);
}

bool confirm_promotion(const Options& options, const kv::MirrorStatus& status, Io& io) {
  io.err << status_text(status, false) << '\n';
  if (options.mirror.detaches) {
    io.err << "This cluster will accept writes, and so will the other one.\n";
  } else if (status.role == kv::MirrorRole::kStandby) {
    io.err << "Writes of the last " << seconds_text(status.report.lag_ms + status.report_age_ms)
           << " may be missing, and clients must read again.\n";
    if (!has_running_mirror(status) || !status.peer.prefixes.empty()) {
      io.err << (status.peer.prefixes.empty()
                     ? "The source accepts writes until a mirror reaches it."
                     : "No mirror will stop the source from accepting writes.")
             << " Keep clients away from it.\n";
    } else if (status.report.error.empty()) {
      io.err << "The source may still be working. 'mirror switch' would lose nothing.\n";
    }
  } else {
    io.err << "Any writes that its successor has accepted will be missing.\n";
  }
  if (!options.mirror.detaches && status.feature_level < kv::kLineageLevel) {
    io.err << "Below feature level " << kv::kLineageLevel
           << ", a restored source or another promoted standby may issue the same revisions.\n";
  }
  return options.mirror.is_confirmed || confirm("Promote it?", io);
}

int run_mirror_promote(const Options& options, client::Client&, Io& io) {
  client::Result<mirror::Side> side = open_side(options, options.mirror.to, io);
  if (!side) return fail(options, io, side.error());
  const kv::MirrorStatus& status = side->status();
  if (status.is_primary())
    return print_outcome(options, status, escape(side->address()) + " is already a primary.\n", io);
  if (!status.can_take_over() && !options.mirror.detaches) {
    return fail_locally(
        options, io,
        "the first copy is not complete: --detach makes this cluster a primary with its old data");
  }
  if (!confirm_promotion(options, status, io))
    return fail_locally(options, io, "nothing was changed: answer y, or pass --yes");
  const auto promotion =
      options.mirror.detaches ? kv::Promotion::kDetach : kv::Promotion::kFailover;
  const mirror::Failure failed = side->cluster().take(kv::PromoteStep{status.version, promotion});
  const mirror::Failure unread = side->refresh();
  if (status.is_primary()) return print_new_primary(options, *side, io);
  return fail(options, io,
              failed.value_or(unread.value_or(mirror::refusal("it was demoted again"))));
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
        ->check([](const std::string& text) { return text.empty() ? "the value is empty" : ""; })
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

client::Result<mirror::Side> open_side(const Options& options, const MirrorSideOptions& side,
                                       Io& io) {
  client::Result<mirror::SideOptions> resolved = side_options(options, side, io);
  return resolved ? mirror::Side::open(std::move(*resolved)) : resolved.error();
}

client::Result<MirrorSides> open_mirror_sides(const Options& options, Io& io) {
  client::Result<mirror::Side> from = open_side(options, options.mirror.from, io);
  if (!from) return from.error();
  client::Result<mirror::Side> to = open_side(options, options.mirror.to, io);
  if (!to) return to.error();
  if (const mirror::Failure failed = refresh_both(*to, *from)) return *failed;
  return MirrorSides{std::move(*from), std::move(*to)};
}

void add_mirror_commands(CLI::App& app, Options& options) {
  MirrorOptions& given = options.mirror;
  CLI::App& group = add_group(app, "mirror", "Keep a standby of another cluster or of etcd");

  CLI::App& run = add_mirror_command(group, options, "run", run_mirror_run,
                                     "Copy a source to its standby until stopped");
  add_source_and_standby(run, given);
  run.add_option("--prefix", given.prefixes, "Copy only these keys, and no users; may be repeated")
      ->allow_extra_args(false)
      ->check([](const std::string& text) { return text.empty() ? "the prefix is empty" : ""; })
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
                 "Save the standby here before a base from etcd replaces keys (default: "
                 "kvstore-mirror-UID in TMPDIR or /var/tmp)")
      ->envname("KVSTORE_MIRROR_KEEP_DIR")
      ->type_name("DIR");
  run.add_option("--key-file", options.key_file,
                 "Encrypt these snapshots with the key in this file")
      ->envname("KVSTORE_MIRROR_KEY_FILE")
      ->type_name("FILE");

  CLI::App& status = add_mirror_command(group, options, "status", run_mirror_status,
                                        "Show the role of a cluster, and its lag");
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
               "How long to wait for etcd's writers and lease holders to stop")
      ->default_str("1m")
      ->needs("--from-etcd");

  CLI::App& promote = add_mirror_command(group, options, "promote", run_mirror_promote,
                                         "Make a standby the primary after its source was lost");
  add_side(promote, "--to", given.to, "Servers of the standby")->required();
  promote.add_flag("--detach", given.detaches,
                   "Make it an independent cluster instead: it keeps its revisions, and the source "
                   "stays a primary");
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
                  "New file for the lost writes, in the format of import")
      ->required()
      ->type_name("FILE");
}

}  // namespace kvstore::cli
