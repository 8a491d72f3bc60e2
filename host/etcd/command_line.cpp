#include "host/etcd/command_line.hpp"

#include <algorithm>

#include <kvstore/sdk/text/quantity.hpp>

#include <boost/algorithm/string/case_conv.hpp>
#include <fmt/format.h>
#include <unistd.h>

#include "data_dir/identity_file.hpp"
#include "host/etcd/flag_table.hpp"
#include "host/etcd/go_syntax.hpp"
#include "host/etcd/network.hpp"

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

// Returns the "minimum" or "maximum" of the configuration key SECTION.NAME.
uint64_t bound_of(const std::string& key, const char* bound) {
  static const Json sections = Json::parse(config_schema()).at("properties");
  const size_t dot = key.find('.');
  return sections.at(key.substr(0, dot)).at("properties").at(key.substr(dot + 1)).at(bound);
}

void set_fitted(std::string_view flag, const std::string& key, uint64_t value, Translation* t) {
  t->set(flag, key, fit(flag, value, bound_of(key, "minimum"), bound_of(key, "maximum"), t));
}

// A time that is too long remains an error, as in etcd.
void translate_timer(std::string_view flag, const std::string& key, uint64_t default_ms,
                     Translation* t) {
  const uint64_t ms = t->number(flag);
  t->set(flag, key, fit(flag, ms != 0 ? ms : default_ms, bound_of(key, "minimum"), UINT64_MAX, t));
}

void translate_limits(Json* options, Translation* t) {
  constexpr uint64_t kDefaultQuotaBytes = uint64_t{2} << 30;
  constexpr uint64_t kOverheadBytes = 512 << 10;
  translate_timer("heartbeat-interval", "raft.heartbeat_ms", 100, t);
  if (const uint64_t count = t->number("snapshot-catchup-entries"))
    set_fitted("snapshot-catchup-entries", "raft.trailing_entries", count, t);
  translate_timer("election-timeout", "raft.election_timeout_ms", 1'000, t);
  constexpr std::string_view kQuota = "quota-backend-bytes";
  if (!parse_go_integer(t->text(kQuota)).value_or(Integer()).is_negative) {
    const uint64_t bytes = t->number(kQuota);
    set_fitted(kQuota, "limits.quota_bytes", bytes != 0 ? bytes : kDefaultQuotaBytes, t);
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

// Returns milliseconds or revisions.  Unlike etcd's other numbers, this one is always decimal.
uint64_t retention(std::string_view flag, bool is_periodic, Translation* t) {
  std::string text = t->text(flag, "0");
  if (text.starts_with('+')) text.erase(0, 1);
  if (text.starts_with('-')) t->fail(flag, "must not be negative; 0 keeps all history");
  if (is_periodic) return t->duration_ms(flag, sdk::has_unit(text) ? text : text + "h");
  if (const auto count = sdk::parse_number<uint64_t>(text)) return *count;
  const auto ns = parse_go_duration_ns(text);
  if (!ns) {
    t->fail(flag, fmt::format("must be a number of revisions, got {:?}", text));
    return 0;
  }
  t->warn(
      flag,
      "is a duration, but the mode is revision; as in etcd, each nanosecond counts as a revision");
  return ns->magnitude;
}

void translate_compaction(Translation* t) {
  constexpr std::string_view kFlag = "auto-compaction-retention";
  // etcd compacts by revision this often, so a burst of writes does not cancel watches at once.
  constexpr uint64_t kRevisionPeriodMs = 300'000;
  constexpr uint64_t kAnySize = uint64_t{16} << 40;
  const std::string mode = t->text("auto-compaction-mode", "periodic");
  if (mode != "periodic" && mode != "revision")
    return t->fail("auto-compaction-mode", "must be periodic or revision");
  const bool is_periodic = mode == "periodic";
  const uint64_t amount = retention(kFlag, is_periodic, t);
  if (amount == 0) return;
  // A smaller limit would discard revisions that etcd keeps.
  if (amount > bound_of(is_periodic ? "history.keep_ms" : "history.keep_revisions", "maximum"))
    return t->warn(kFlag,
                   "is out of kvstore's range; the history is kept until a client compacts it");
  t->set(kFlag, "history.keep", "recent");
  t->set(kFlag, "history.keep_ms", is_periodic ? amount : kRevisionPeriodMs);
  t->set(kFlag, "history.keep_revisions", is_periodic ? 0 : amount);
  t->set(kFlag, "history.bytes_max", kAnySize);
}

void translate_tokens(Translation* t) {
  constexpr std::string_view kFlag = "auth-token";
  constexpr std::string_view kTtl = "auth-token-ttl";
  const std::string key = "auth.session_ms";
  if (const uint64_t seconds = t->number(kTtl))
    t->set(kTtl, key, 1'000 * fit(kTtl, seconds, 1, bound_of(key, "maximum") / 1'000, t));
  const std::vector<std::string> parts = t->list(kFlag);
  if (parts.empty() || parts[0] == "simple") return;
  if (parts[0] != "jwt") return t->fail(kFlag, "must begin with simple or jwt");
  bool signs = false;
  for (const std::string& part : parts) {
    signs = signs || part.starts_with("priv-key=");
    if (part.starts_with("ttl=") && part != "ttl=")
      set_fitted(kFlag, key, t->duration_ms(kFlag, part.substr(part.find('=') + 1)), t);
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
  const std::vector<std::string> origins =
      sdk::split_addresses(boost::algorithm::to_lower_copy(t->text("cors")));
  std::vector<std::string> hosts = t->list("host-whitelist", "*");
  const auto is_not_name = [](const std::string& host) {
    return host.find_first_of(":/") != std::string::npos;
  };
  if (std::erase_if(hosts, is_not_name) != 0) {
    t->warn("host-whitelist",
            "has entries with ':' or '/', which have no effect; IP addresses are always allowed");
    if (hosts.empty()) hosts.emplace_back("localhost");  // an empty list would allow all names
  }
  if (std::ranges::count(hosts, "*") == 0) (*options)["allowed_hosts"] = hosts;
  if (std::ranges::count(origins, "*") != 0) {
    t->warn("cors", "has no effect with *: list the origins that need access");
  } else if (!origins.empty()) {
    (*options)["allowed_origins"] = origins;
  }
}

std::string log_level(const std::string& text) {
  if (text.find('=') != std::string::npos) return text;  // kvstore's MODULE=LEVEL
  const std::string level = boost::algorithm::to_lower_copy(text);
  if (level == "dpanic" || level == "panic" || level == "fatal") return "error";
  return level == "warning" ? "warn" : level;
}

void translate_logging(Translation* t) {
  constexpr std::string_view kFileScheme = "file://";
  t->set("log-level", "log_level",
         t->is_on("debug") ? "debug" : log_level(t->text("log-level", "info")));
  std::vector<std::string> outputs = t->list("log-outputs");
  const auto is_file = [](const std::string& name) {
    return name != "default" && name != "stderr" && name != "stdout" && name != "systemd/journal";
  };
  const auto file = std::ranges::find_if(outputs, is_file);
  if (file != outputs.end())
    t->set("log-outputs", "log_file",
           file->substr(file->starts_with(kFileScheme) ? kFileScheme.size() : 0));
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
  t->set("data-dir", "data_dir", data_dir);
  // No flag of etcd changes these.
  t->set("name", "compatibility", "etcd");
  t->set("name", "insecure", true);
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

  const auto identity = read_identity(data_dir);  // the server reports its errors
  const auto file = identity ? *identity : std::nullopt;
  std::optional<std::string> stored_name;
  if (!identity) stored_name = name;
  if (file && file->cluster != wire::ClusterId{}) stored_name = file->name;
  translate_peers(stored_name, t);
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
