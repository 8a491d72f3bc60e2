#include "host/etcd/command_line.hpp"

#include <algorithm>

#include <kvstore/sdk/text/quantity.hpp>

#include <fmt/format.h>
#include <unistd.h>

#include "host/etcd/flag_table.hpp"
#include "host/etcd/network.hpp"
#include "runtime/data_dir/identity_file.hpp"

namespace kvstore::host::etcd {
namespace {

constexpr const char* kEtcdVersion = "3.7.0";

// etcd takes any number for these flags, and operators write huge ones for "no limit".
uint64_t fit(std::string_view flag, uint64_t value, uint64_t least, uint64_t most, Translation* t) {
  const uint64_t fitted = std::clamp(value, least, most);
  if (fitted != value)
    t->warn(flag, fmt::format("is out of kvstore's range; using {} instead of {}", fitted, value));
  return fitted;
}

void translate_limits(Json* options, Translation* t) {
  constexpr uint64_t kDefaultQuotaBytes = uint64_t{2} << 30;
  constexpr uint64_t kOverheadBytes = 512 << 10;
  if (const uint64_t ms = t->number("heartbeat-interval"))
    t->set("heartbeat-interval", "raft.heartbeat_ms", ms);
  if (const uint64_t count = t->number("snapshot-catchup-entries"))
    t->set("snapshot-catchup-entries", "raft.trailing_entries", count);
  const uint64_t election_ms = t->number("election-timeout");
  t->set("election-timeout", "raft.election_timeout_ms", election_ms != 0 ? election_ms : 1'000);
  if (sdk::parse_number<int64_t>(t->text("quota-backend-bytes")).value_or(0) >= 0) {
    const uint64_t bytes = t->number("quota-backend-bytes");
    t->set("quota-backend-bytes", "limits.quota_bytes", bytes != 0 ? bytes : kDefaultQuotaBytes);
  }
  if (const uint64_t count = t->number("max-txn-ops"))
    t->set("max-txn-ops", "limits.txn_operations_max", fit("max-txn-ops", count, 1, 4'096, t));
  if (const uint64_t bytes = t->number("max-request-bytes")) {
    const uint64_t fitted = fit("max-request-bytes", bytes, 1 << 10, 64 << 20, t);
    (*options)["max_request_bytes"] = fitted;
    t->set("max-request-bytes", "limits.txn_bytes_max",
           std::clamp<uint64_t>(fitted + kOverheadBytes, 2 << 20, 16 << 20));
  }
  if (const uint64_t count = t->number("max-concurrent-streams"))
    (*options)["max_streams_per_connection"] =
        fit("max-concurrent-streams", count, 1, 1'000'000, t);
  constexpr std::string_view kProgress = "watch-progress-notify-interval";
  if (const uint64_t ms = t->duration_ms(kProgress, t->text(kProgress, "0")))
    (*options)["progress_notify_ms"] = fit(kProgress, ms, 10, 3'600'000, t);
}

void translate_compaction(Translation* t) {
  constexpr std::string_view kFlag = "auto-compaction-retention";
  // etcd compacts by revision this often, so a burst of writes does not cancel watches at once.
  constexpr uint64_t kRevisionPeriodMs = 300'000;
  constexpr uint64_t kAnySize = uint64_t{16} << 40;
  const std::string mode = t->text("auto-compaction-mode", "periodic"), text = t->text(kFlag, "0");
  if (mode != "periodic" && mode != "revision")
    return t->fail("auto-compaction-mode", "must be periodic or revision");
  const bool is_periodic = mode == "periodic";
  const uint64_t amount = is_periodic
                              ? t->duration_ms(kFlag, sdk::has_unit(text) ? text : text + "h")
                              : t->number(kFlag);
  if (amount == 0) return;
  t->set(kFlag, "history.keep", "recent");
  t->set(kFlag, "history.keep_ms", is_periodic ? amount : kRevisionPeriodMs);
  t->set(kFlag, "history.keep_revisions", is_periodic ? 0 : amount);
  t->set(kFlag, "history.bytes_max", kAnySize);
}

void translate_tokens(Translation* t) {
  constexpr std::string_view kFlag = "auth-token";
  if (const uint64_t seconds = t->number("auth-token-ttl"))
    t->set("auth-token-ttl", "auth.session_ms", fmt::format("{}s", seconds));
  const std::vector<std::string> parts = t->list(kFlag);
  if (parts.empty() || parts[0] == "simple") return;
  if (parts[0] != "jwt") return t->fail(kFlag, "must begin with simple or jwt");
  bool signs = false;
  for (const std::string& part : parts) {
    signs = signs || part.starts_with("priv-key=");
    if (part.starts_with("ttl="))
      t->set(kFlag, "auth.session_ms", t->duration_ms(kFlag, part.substr(part.find('=') + 1)));
  }
  if (!signs)
    t->fail(kFlag,
            "kvstore cannot verify JWTs that another program has signed; use passwords or client "
            "certificates");
  t->warn(kFlag,
          "has no effect besides its ttl: kvstore signs its own tokens, which are valid on all "
          "members, and accepts no JWTs");
}

void translate_web_access(Json* options, Translation* t) {
  const std::vector<std::string> origins = t->list("cors"), hosts = t->list("host-whitelist", "*");
  if (std::ranges::count(hosts, "*") == 0) (*options)["allowed_hosts"] = hosts;
  if (std::ranges::count(origins, "*") != 0) {
    t->warn("cors", "has no effect with *: list the origins that need access");
  } else if (!origins.empty()) {
    (*options)["allowed_origins"] = origins;
  }
}

void translate_logging(Translation* t) {
  const std::string level = t->is_on("debug") ? "debug" : t->text("log-level", "info");
  t->set("log-level", "log_level", level == "panic" || level == "fatal" ? "error" : level);
  std::vector<std::string> outputs = t->list("log-outputs");
  const auto is_file = [](const std::string& name) {
    return name != "default" && name != "stderr" && name != "stdout" && name != "systemd/journal";
  };
  const auto file = std::ranges::find_if(outputs, is_file);
  if (file != outputs.end()) t->set("log-outputs", "log_file", *file);
  if (outputs.size() > 1 || t->text("log-outputs") == "stdout")
    t->warn("log-outputs", "is not followed fully: the log goes only to " +
                               (file != outputs.end() ? *file : "stderr"));
}

bool wants_http_api(const Flags& flags, const Environment& environment) {
  const auto is_set = [&](const char* name) {
    return environment(name) != nullptr && *environment(name) != '\0';
  };
  return is_set("KVSTORE_HTTP_ADDRESS") || is_set("KVSTORE_HTTP_PORT") ||
         std::ranges::any_of(flags.forwarded, [](const std::string& argument) {
           return argument.starts_with("--http-address=");
         });
}

void translate(const Environment& environment, Translation* t) {
  const std::string name = t->text("name", "default");
  const char* const own_dir = environment("KVSTORE_DATA_DIR");
  const std::string data_dir =
      t->text("data-dir", own_dir != nullptr && *own_dir != '\0' ? own_dir : name + ".etcd");
  t->set("name", "node_id", name);
  t->set("data-dir", "data_dir", data_dir);
  // No flag of etcd changes these.
  t->set("name", "compatibility", "etcd");
  t->set("name", "auth.open_metrics", true);
  t->set("name", "tls.allow_readable_keys", true);
  Json options = {{"emulated_version", kEtcdVersion},
                  {"etcd_refusals", true},
                  {"strict_reconfig_check", t->text("strict-reconfig-check") != "false"}};
  translate_limits(&options, t);
  translate_compaction(t);
  translate_tokens(t);
  translate_web_access(&options, t);
  translate_logging(t);

  const auto identity = node::runtime::read_identity(data_dir);  // the server reports its errors
  const bool is_restart =
      !identity || identity->value_or(node::runtime::IdentityFile()).cluster != wire::ClusterId{};
  translate_peers(name, is_restart, t);
  // kvstore's clients are sent to the first API of the leader.
  Json apis = Json::array();
  if (wants_http_api(t->flags(), environment))
    apis.push_back({{"plugin", "api-http"}, {"listen", Config().apis[0].listen}});
  translate_clients(options, &apis, t);
  t->set("listen-client-urls", "apis", apis);
}

}  // namespace

Result<CommandLine> parse_command_line(const std::vector<std::string>& arguments,
                                       const Environment& environment,
                                       const std::string& program_dir, const std::string& version) {
  Result<Flags> flags = read_flags(arguments, environ);
  if (!flags) return flags.status();
  Translation t(std::move(*flags));
  if (t.is_on("help")) return CommandLine{Action::kExit, {}, help_text(), {}};
  if (t.is_on("version")) {
    // Tools read the first line to find out which flags they may pass.
    return CommandLine{Action::kExit,
                       {},
                       fmt::format("etcd Version: {}\nkvstore-etcd {}\n", kEtcdVersion, version),
                       {}};
  }
  translate(environment, &t);
  if (!t.status().ok()) return t.status();
  std::vector<std::string> own = t.flags().forwarded;
  own.insert(own.begin(), "kvstore-etcd");
  // The container image sets this variable, and the data must not end up in its volume instead.
  if (t.has("data-dir")) own.push_back("--data-dir=" + t.text("data-dir"));
  Result<CommandLine> line =
      parse_after_presets(t.presets(), own, environment, program_dir, version);
  if (line) std::ranges::copy(t.flags().warnings, std::back_inserter(line->config.warnings));
  return line;
}

}  // namespace kvstore::host::etcd
