#include "host/etcd/flag_table.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

namespace kvstore::host::etcd {
namespace {

using enum Treatment;

struct FlagGroup {
  Treatment treatment;
  // Each is NAME, then "?" for a boolean or "#" for a number, then optionally =NEUTRAL.
  std::string_view flags;
  std::string_view note;
};

constexpr FlagGroup kFlagGroups[] = {
    {kUsed, "name", "Name of this member (default: default)"},
    {kUsed, "data-dir", "Data directory (default NAME.etcd)"},
    {kUsed, "config-file", "YAML file that replaces etcd's other flags and variables"},
    {kUsed, "listen-peer-urls",
     "URL to listen on for other members (default http://localhost:2380)"},
    {kUsed, "initial-advertise-peer-urls", "URL at which other members reach this one"},
    {kUsed, "listen-client-urls", "URLs to listen on for clients (default http://localhost:2379)"},
    {kUsed, "listen-client-http-urls", "More such URLs"},
    {kUsed, "advertise-client-urls", "URL of this member in the member list"},
    {kUsed, "listen-metrics-urls", "URLs that serve only the probes and /metrics"},
    {kUsed, "initial-cluster", "NAME=URL,... of all members; only the first start needs it"},
    {kUsed, "initial-cluster-state", "new, or existing after 'etcdctl member add'"},
    {kUsed, "initial-cluster-token", "Must be equal on all members of a new cluster"},
    {kUsed, "strict-reconfig-check?",
     "Change members only after 5 s with a stable quorum (default true)"},
    {kUsed, "heartbeat-interval#", "Milliseconds between heartbeats (default 100)"},
    {kUsed, "election-timeout#", "Milliseconds without a leader before an election (default 1000)"},
    {kUsed, "quota-backend-bytes#",
     "Size of the data and its history that raises the alarm NOSPACE (default 2 GiB; -1: none)"},
    {kUsed, "auto-compaction-mode", "periodic or revision"},
    {kUsed, "auto-compaction-retention",
     "Hours, a duration such as 30m, or revisions to keep (default 0: all)"},
    {kUsed, "max-txn-ops#", "Maximum operations in a transaction (default 128)"},
    {kUsed, "max-request-bytes#", "Maximum size of a request (default 1572864)"},
    {kUsed, "max-concurrent-streams#", "Maximum calls on one connection (default 32768)"},
    {kUsed, "snapshot-catchup-entries#",
     "Log entries that are kept for slow members (default 10000)"},
    {kUsed, "watch-progress-notify-interval", "Time between progress notifications (default 5s)"},
    {kUsed, "cert-file", "Certificate for client connections"},
    {kUsed, "key-file", "Its key"},
    {kUsed, "trusted-ca-file", "Require a certificate from one of these CAs of each client"},
    {kUsed, "client-cert-auth?", "Take the CN of that certificate as the user"},
    {kUsed, "client-cert-allowed-cn", "Allowed CNs of clients; etcd has this only in its file"},
    {kUsed, "client-cert-allowed-hostname", "Names, one of which that certificate must have"},
    {kUsed, "client-crl-file", "Revoked certificates"},
    {kUsed, "auto-tls?", "Use a self-signed certificate for client connections"},
    {kUsed, "peer-cert-file", "Certificate for connections between members"},
    {kUsed, "peer-key-file", "Its key"},
    {kUsed, "peer-trusted-ca-file", "CAs that sign the certificates of members"},
    {kUsed, "peer-client-cert-auth?", "Verify the certificates of members; a CA implies it"},
    {kUsed, "peer-cert-allowed-cn", "Names, one of which the certificate of a member must have"},
    {kUsed, "peer-cert-allowed-hostname", "The same"},
    {kUsed, "peer-skip-client-san-verification?",
     "Accept the certificate of a member from any address"},
    {kUsed, "peer-crl-file", "Revoked certificates; the same file as for clients"},
    {kUsed, "peer-auto-tls?", "Encrypt connections between members, and verify nothing"},
    {kUsed, "cipher-suites", "Allowed cipher suites of TLS 1.2"},
    {kUsed, "tls-min-version", "TLS1.2 or TLS1.3, for clients"},
    {kUsed, "cors", "Origins of web pages that may use the JSON gateway (default none)"},
    {kUsed, "host-whitelist", "Host names that clients of the JSON gateway may use"},
    {kUsed, "auth-token", "simple, or jwt, of which only ttl= is used"},
    {kUsed, "auth-token-ttl#", "Seconds after which an unused token expires (default 3600)"},
    {kUsed, "log-level", "debug, info, warn, error, panic or fatal"},
    {kUsed, "debug?", "The same as --log-level=debug"},
    {kUsed, "log-outputs", "stderr, or a file"},
    {kUsed, "version?", "Print the version, then exit"},
    {kUsed, "help?", "Print this help, then exit"},

    {kForwarded, "http-address", "Also serve kvstore's HTTP API and web console, on HOST:PORT"},
    {kForwarded, "set", "Set a configuration key, as KEY.PATH=VALUE; may be repeated"},
    {kForwarded, "plugin-dir", "Plugin directory"},
    {kForwarded, "hold-feature-level?", "Do not raise the cluster's feature level automatically"},
    {kForwarded, "salvage", "Write the data of this stopped member to a snapshot file, then exit"},
    {kForwarded, "salvage-keyspace", "With --salvage: save only this keyspace"},
    {kForwarded, "salvage-without-journal?", "With --salvage-keyspace: ignore a damaged journal"},
    {kForwarded, "salvage-damaged?", "With --salvage: try even if the data was found damaged"},
    {kForwarded, "salvage-in-place?", "With --salvage: make no copy of the data directory first"},
    {kForwarded, "check-config?", "Check configuration and plugins, then exit"},
    {kForwarded, "print-config?", "Print the effective configuration, then exit"},

    {kIgnored, "snapshot-count max-snapshots max-wals", "kvstore shortens its log automatically"},
    {kIgnored, "wal-dir", "the log is in the folder log of the data directory"},
    {kIgnored,
     "backend-batch-interval backend-batch-limit backend-bbolt-freelist-type "
     "memory-mlock?=false bootstrap-defrag-threshold-megabytes compaction-batch-limit "
     "compaction-sleep-interval stop-grpc-service-on-defrag? "
     "txn-mode-write-with-shared-buffer?",
     "kvstore has other storage engines"},
    {kIgnored, "unsafe-no-fsync?=false", "kvstore always syncs its log"},
    {kIgnored,
     "pre-vote?=true enable-grpc-gateway?=true socket-reuse-address?=true "
     "enable-lease-checkpoint?=true enable-lease-checkpoint-persist?=true",
     "it is always on"},
    {kIgnored,
     "initial-election-tick-advance?=true grpc-keepalive-min-time grpc-keepalive-interval "
     "grpc-keepalive-timeout raft-read-timeout raft-write-timeout wait-cluster-ready-timeout "
     "downgrade-check-time",
     "kvstore has its own timers"},
    {kIgnored,
     "initial-corrupt-check?=false corrupt-check-time=0s compact-hash-check-enabled?=false "
     "compact-hash-check-time",
     "kvstore verifies, compares and repairs its members by default"},
    {kIgnored, "feature-gates", "kvstore has no feature gates"},
    {kIgnored, "max-learners", "only the total of 64 members is limited"},
    {kIgnored, "bcrypt-cost", "the cost is 5 more than auth.hash_cost"},
    {kIgnored, "client-cert-file client-key-file",
     "the JSON gateway needs no certificate of its own"},
    {kIgnored, "self-signed-cert-validity", "each start makes a new certificate"},
    {kIgnored, "metrics=extensive", "all metrics are always exported"},
    {kIgnored, "warning-apply-duration warning-unary-request-duration",
     "set load.log_slow and load.slow_ms to log slow requests"},
    {kIgnored, "logger=zap log-format log-package-levels",
     "the log has kvstore's format and messages"},
    {kIgnored, "enable-log-rotation?=false log-rotation-config-json", "use logrotate"},
    {kIgnored,
     "enable-pprof?=false enable-distributed-tracing?=false distributed-tracing-address "
     "distributed-tracing-service-name distributed-tracing-instance-id "
     "distributed-tracing-sampling-rate",
     "kvstore has neither pprof nor tracing"},
    {kIgnored,
     "v2-deprecation proxy-failure-wait proxy-refresh-interval proxy-dial-timeout "
     "proxy-write-timeout proxy-read-timeout",
     "kvstore has no v2 API"},
    {kIgnored,
     "discovery-fallback discovery-proxy discovery-srv-name discovery-dial-timeout "
     "discovery-request-timeout discovery-keepalive-time discovery-keepalive-timeout "
     "discovery-insecure-transport? discovery-insecure-skip-tls-verify? discovery-cert "
     "discovery-key discovery-cacert discovery-user discovery-password",
     "kvstore uses no discovery service"},
    {kIgnored, "socket-reuse-port?=false", "kvstore never shares a port with another process"},

    {kRefused, "discovery discovery-srv discovery-token discovery-endpoints",
     "list the members in --initial-cluster"},
    {kRefused, "enable-v2?=false enable-v2v3 proxy=off",
     "kvstore has no v2 API; remove the flag if no client needs it"},
    {kRefused, "force-new-cluster?=false",
     "follow 'Recovering from a lost quorum' in docs/operate/recovery.md"},
    {kRefused, "tls-max-version=TLS1.3", "TLS 1.3 cannot be turned off; remove the flag"},
    {kRefused, "peer-client-cert-file peer-client-key-file",
     "use one --peer-cert-file for both serverAuth and clientAuth"},
};

std::vector<FlagSpec> expand_groups() {
  std::vector<FlagSpec> all;
  for (const FlagGroup& group : kFlagGroups) {
    for (std::string_view rest = group.flags; !rest.empty();) {
      const std::string_view word = rest.substr(0, rest.find(' '));
      rest.remove_prefix(std::min(rest.size(), word.size() + 1));
      const size_t equals = word.find('=');
      all.push_back({word.substr(0, word.find_first_of("?#=")),
                     word.find('?') != std::string_view::npos, word.ends_with('#'), group.treatment,
                     group.note, equals == std::string_view::npos ? "" : word.substr(equals + 1)});
    }
  }
  return all;
}

std::string help_section(const char* title, Treatment treatment) {
  constexpr size_t kNoteColumn = 30;  // as in CLI11, which the manual page relies on
  std::string text = fmt::format("\n{}:\n", title);
  for (const FlagSpec& flag : flag_table()) {
    if (flag.treatment != treatment) continue;
    std::string usage = fmt::format("  --{}{} ", flag.name, flag.is_boolean ? "" : " VALUE");
    if (usage.size() > kNoteColumn)
      usage.replace(usage.size() - 1, 1, "\n").append(kNoteColumn, ' ');
    text += fmt::format("{:<{}}{}\n", usage, kNoteColumn, flag.note);
  }
  return text;
}

}  // namespace

std::span<const FlagSpec> flag_table() {
  static const std::vector<FlagSpec> table = expand_groups();
  return table;
}

const FlagSpec* find_flag(std::string_view name) {
  constexpr std::string_view kOldPrefix = "experimental-";
  if (name.starts_with(kOldPrefix)) name.remove_prefix(kOldPrefix.size());
  if (name == "h") name = "help";
  if (name == "log-output") name = "log-outputs";
  const auto found = std::ranges::find(flag_table(), name, &FlagSpec::name);
  return found != flag_table().end() ? &*found : nullptr;
}

std::string help_text() {
  return "kvstore-etcd: a kvstore node that takes etcd's flags\nUsage: kvstore-etcd [FLAGS]\n\n"
         "Each flag of etcd is also a variable: --data-dir is ETCD_DATA_DIR. The two must agree.\n"
         "docs/operate/from-etcd.md explains how to move the data, and what differs from etcd.\n" +
         help_section("Options", kUsed) + help_section("Options of kvstore-server", kForwarded) +
         help_section("Refused options", kRefused) +
         help_section("Options without effect", kIgnored);
}

}  // namespace kvstore::host::etcd
