#include "host/daemon/daemon.hpp"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <functional>
#include <future>
#include <mutex>
#include <thread>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <fmt/format.h>
#include <poll.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/commit.hpp"
#include "base/log.hpp"
#include "base/shared_value.hpp"
#include "host/command_line.hpp"
#include "host/daemon/config_watcher.hpp"
#include "host/daemon/health_reporter.hpp"
#include "host/daemon/history_choice.hpp"
#include "host/daemon/next_start.hpp"
#include "host/daemon/notify.hpp"
#include "host/daemon/reload.hpp"
#include "host/daemon/secrets.hpp"
#include "host/daemon/server_options.hpp"
#include "host/daemon/start_check.hpp"
#include "host/exposure.hpp"
#include "host/issuers/issuers.hpp"
#include "host/loader.hpp"
#include "host/log_levels.hpp"
#include "host/log_output.hpp"
#include "host/memory_budget.hpp"
#include "host/metrics.hpp"
#include "host/plugin_options.hpp"
#include "host/services.hpp"
#include "host/tls/quorum_guard.hpp"
#include "host/tls/service.hpp"
#include "runtime/audit/log.hpp"
#include "runtime/disk/etcd_folder.hpp"
#include "runtime/salvage/salvage.hpp"

namespace kvstore::host {
namespace {

// One step of a large delete can take seconds.  The systemd unit kills the process after 15 s.
#ifndef __SANITIZE_THREAD__
constexpr std::chrono::seconds kStopTimeout{12};
#else
constexpr std::chrono::seconds kStopTimeout{36};  // it slows a last compaction more than tenfold
#endif
constexpr std::chrono::seconds kFinalMessageTimeout{1};

constexpr int kStderrMsMax = 1'000;

Program program;  // constant once run_daemon() has set it

Status check_etcd_data(const Config& config) {
  if (config.compatibility != "etcd") return Status();
  const bool allows_both = program.starts_beside_etcd_data || config.set_etcd_data_aside;
  return node::runtime::check_not_of_etcd(config.data_dir, allows_both);
}

// Prints an error and returns `exit_code`.  Drops the message if stderr stays blocked.
int report_error(const std::string& message, int exit_code) {
  pollfd one{STDERR_FILENO, POLLOUT, 0};
  if (poll(&one, 1, kStderrMsMax) > 0) {
    std::fprintf(stderr, "%s%s: %s\n", stderr_is_journal() ? "<3>" : "", program.name,
                 message.c_str());
  }
  return exit_code;
}

int exit_code_of(const Status& failure, const CommandLine& line) {
  return failure.code() == Code::kCorrupt && line.has_detailed_exit_code ? kExitDamaged : 1;
}

// The log, for signal handlers and the watchdog.
std::atomic<const LogOutput*> active_log{nullptr};

void flush_log() {
  if (const LogOutput* log = active_log) log->flush();
}

// The last log lines before a crash often explain it.
void flush_log_on_crash() {
  for (int number : {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL}) {
    struct sigaction action {
    }, before{};
    if (sigaction(number, nullptr, &before) != 0 || before.sa_handler != SIG_DFL) continue;
    action.sa_handler = [](int received) {
      flush_log();
      signal(received, SIG_DFL);
      raise(received);  // takes effect when this handler returns
    };
    sigaction(number, &action, nullptr);
  }
}

int list_plugins(const Config& config, Services* services) {
  Loader loader(config.plugin_dir, services);
  const std::vector<std::string> names = loader.available();
  if (names.empty()) {
    return report_error(
        "no plugins in " + config.plugin_dir + ": set --plugin-dir to a directory with .so files",
        1);
  }
  int exit_code = 0;
  for (const std::string& name : names) {
    Result<PluginInfo> info = loader.inspect(name);
    if (!info) {
      exit_code = report_error(info.status().message(), 1);
      continue;
    }
    std::string interfaces;
    for (const auto& i : info->interfaces) interfaces += (interfaces.empty() ? "" : ", ") + i.id;
    std::printf("%-20s %-10s %s\n  %s\n  %s\n", name.c_str(), info->version.c_str(),
                interfaces.c_str(), info->summary.c_str(), info->path.c_str());
  }
  return exit_code;
}

// Exits the process if a shutdown takes too long, so that a supervisor never waits on a hung one.
// This is safe because all acknowledged writes are on disk.
class StopWatchdog {
 public:
  ~StopWatchdog() { finished_.set_value(); }

  // Stops the server.  The time limit applies from this call until the watchdog is destroyed.
  void stop(node::runtime::Server* server) {
    server_ = server;
    thread_ = std::jthread([this, finished = finished_.get_future()] {
      if (finished.wait_for(kStopTimeout) == std::future_status::timeout) exit_with_reason();
    });
    server->stop();
    const std::lock_guard lock(mutex_);
    server_ = nullptr;
  }

 private:
  [[noreturn]] void exit_with_reason() {
    const std::lock_guard lock(mutex_);
    const char* step = server_ != nullptr ? server_->stop_step() : "the final cleanup";
    // stderr may be on the stalled disk, so another thread writes to it.
    const std::jthread reporter([step] {
      report_error(fmt::format("stopping took too long, exiting; still waiting for {}", step), 1);
      flush_log();
      _exit(1);
    });
    std::this_thread::sleep_for(kFinalMessageTimeout);
    _exit(1);
  }

  std::mutex mutex_;
  const node::runtime::Server* server_ = nullptr;  // null after it has stopped
  std::promise<void> finished_;
  std::jthread thread_;
};

void stop_with_timeout(node::runtime::Server* server) {
  static StopWatchdog watchdog;  // also covers the cleanup until main() returns
  watchdog.stop(server);
}

// Raises the soft open file limit to the hard limit and returns the limit in effect.  Connections
// and table files need more than the usual 1,024.  That default exists for select(), which is not
// used here.
uint64_t raise_descriptor_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return RLIM_INFINITY;
  const rlimit raised{limit.rlim_max, limit.rlim_max};
  if (limit.rlim_cur == limit.rlim_max || setrlimit(RLIMIT_NOFILE, &raised) == 0) {
    return limit.rlim_max;
  }
  KVS_LOG(kWarn, "server", "cannot raise the open file limit: {}", std::strerror(errno));
  return limit.rlim_cur;
}

// Prevents other users from reading keys and values. umask() covers new files and directories.
void make_private(const std::string& data_dir) {
  struct stat status {};
  if (stat(data_dir.c_str(), &status) != 0 || (status.st_mode & 077) == 0) return;
  if (chmod(data_dir.c_str(), 0700) == 0) return;
  KVS_LOG(kWarn, "server", "{} is accessible to other users, and its mode cannot be changed: {}",
          data_dir, std::strerror(errno));
}

Result<CommandLine> read_command_line(const std::vector<std::string>& arguments) {
  Result<CommandLine> line = program.parse(
      arguments, [](const char* name) -> const char* { return std::getenv(name); },
      program_directory(), with_commit(KVS_VERSION));
  if (line && line->action != Action::kExit) recall_history(&line->config);
  return line;
}

// Handles signals until one of them stops the node.
void wait_for_signals(boost::asio::signal_set* signals, boost::asio::io_context* loop,
                      const std::function<void()>& reload) {
  signals->async_wait([=](const boost::system::error_code& error, int number) {
    if (error) return;
    if (number == SIGHUP) {
      reload();
      wait_for_signals(signals, loop, reload);
      return;
    }
    KVS_LOG(kInfo, "server", "signal {}: stopping", number);
    loop->stop();
  });
}

// Notices a signal to stop before the main loop runs.  That loop still gets the signal too.
class EarlyStop {
 public:
  EarlyStop() {
    signals_.async_wait(
        [this](const boost::system::error_code& error, int) { is_requested_ = !error; });
  }
  bool is_requested() {
    loop_.poll();
    return is_requested_;
  }

 private:
  boost::asio::io_context loop_{1};
  boost::asio::signal_set signals_{loop_, SIGTERM, SIGINT};
  bool is_requested_ = false;
};

void refresh_periodically(tls::Service* tls, boost::asio::steady_timer* timer) {
  timer->expires_after(tls->refresh_interval());
  timer->async_wait([=](const boost::system::error_code& error) {
    if (error) return;
    tls->refresh(std::time(nullptr), /*requested=*/false);
    refresh_periodically(tls, timer);
  });
}

// Tells the TLS service who the members are, and the node when its certificate expires.
void connect_tls(tls::Service* tls, node::runtime::ProcessOptions* options) {
  if (tls->table() == nullptr) return;
  const auto guard = std::make_shared<tls::QuorumGuard>(options->name);
  options->on_voters = std::bind_front(&tls::QuorumGuard::set_voters, guard);
  tls->set_reload_check(std::bind_front(&tls::QuorumGuard::check, guard));
  const auto members = std::make_shared<SharedValue<node::Membership>>();
  members->store(std::make_shared<const node::Membership>());
  options->on_membership = [members](const node::Membership& now) {
    members->store(std::make_shared<const node::Membership>(now));
  };
  // The service checks this node's own files as those of a client too.
  tls->set_former_members([members, own = options->name](const std::string& name) {
    return name != own && members->load()->is_retired_name(name);
  });
  options->replica.node.certificate_problem = [tls] {
    return tls->expiry_problem(std::time(nullptr));
  };
}

Status start_server(node::runtime::Server* server, const Notifier& notifier) {
  const StartExtender extender(notifier);
  return server->start();
}

// Serves until a signal or a fatal error.
int serve(const CommandLine& line, node::runtime::ProcessOptions options, tls::Service* tls,
          const std::function<void(const char* cause, node::runtime::Server*)>& reload) {
  boost::asio::io_context loop(1);
  std::atomic<int> exit_code{0};
  options.on_fatal = [&](const Status& why) {
    exit_code = exit_code_of(why, line);
    boost::asio::post(loop, [&] { loop.stop(); });
  };
  // Set up signal handling before the server starts any threads.
  boost::asio::signal_set signals(loop, SIGTERM, SIGINT, SIGHUP);
  auto early_stop = std::make_unique<EarlyStop>();
  options.is_stop_requested = [&] { return early_stop && early_stop->is_requested(); };
  boost::asio::steady_timer tls_timer(loop);
  if (tls->table() != nullptr) refresh_periodically(tls, &tls_timer);
  connect_tls(tls, &options);

  const Notifier notifier;
  HealthReporter reporter(notifier, &loop, line.config.compatibility == "etcd");
  std::function<void()> restart;
  options.on_restart_needed = [&] { boost::asio::post(loop, [&] { restart(); }); };
  node::runtime::Server server(std::move(options));
  restart = [&] {
    const StartExtender extender(notifier);
    notifier.send("STATUS=restoring a backup, or restarting for a repair");
    const Status restarted = server.restart();
    if (restarted.ok()) return;
    exit_code = report_error(restarted.message(), exit_code_of(restarted, line));
    loop.stop();
  };
  wait_for_signals(&signals, &loop, [&] {
    // Type=notify-reload requires the time, which is that of CLOCK_MONOTONIC.
    const auto now = std::chrono::steady_clock::now().time_since_epoch();
    notifier.send("RELOADING=1\nMONOTONIC_USEC=" +
                  std::to_string(now / std::chrono::microseconds(1)));
    reload("SIGHUP", &server);
    notifier.send("READY=1");
  });
  ConfigWatcher watcher(&loop, line.watched_file, line.config_text,
                        [&] { reload("the file changed", &server); });
  if (Status s = start_server(&server, notifier); !s.ok()) {
    stop_with_timeout(&server);
    const bool was_stopped = s.code() == Code::kCancelled && early_stop->is_requested();
    const bool is_final = line.has_detailed_exit_code && server.has_failed_conversion();
    const int failure = is_final ? kExitNotConverted : exit_code_of(s, line);
    return report_error(s.message(), was_stopped ? 0 : failure);
  }
  early_stop.reset();
  record_history(line.config.data_dir, line.config.history);
  for (const auto& [name, address] : server.api_addresses()) {
    KVS_LOG(kInfo, "server", "ready api={} address={} raft={}", name, address,
            server.raft_address());
  }
  // Do not wait for a leader: the first node of a cluster would exceed the start timeout.
  notifier.send("READY=1");
  reporter.start(&server);
  loop.run();
  notifier.send("STOPPING=1\nSTATUS=stopping");
  stop_with_timeout(&server);
  KVS_LOG(kInfo, "server", "stopped");
  notifier.send("STATUS=stopped");
  return exit_code;
}

// Keeps the line in order with the log, which another thread writes.
void print_result(const std::string& text) {
  flush_log();
  std::puts(text.c_str());
  std::fflush(stdout);
}

// Prints the configuration, including default plugin options if the plugins can be loaded.
int print_config(Config config, Loader* loader) {
  Result<std::vector<PluginOptions>> plugins = plugin_options(&config, loader);
  if (plugins) add_defaults(*plugins);
  hide_secrets(&config, loader);
  std::printf("%s\n", to_json(config).c_str());
  return plugins ? 0 : report_error(plugins.status().message(), 0);
}

// Lowers plugin limits to fit the process's open file limit.
Status fit_to_limits(Config* config, Loader* loader) {
  Result<std::vector<PluginOptions>> plugins = plugin_options(config, loader);
  if (!plugins) return plugins.status();
  Result<std::string> lowered = fit_descriptors(raise_descriptor_limit(), *plugins);
  if (!lowered) return lowered.status();
  if (!lowered->empty()) config->warnings.push_back(std::move(*lowered));
  return Status();
}

// Ends --check-config, after the settings and the plugins have passed.
int report_check(const Config& config, const node::runtime::ProcessOptions& options,
                 const std::vector<EngineChange>& changes) {
  Status status = check_etcd_data(config);
  if (status.ok()) status = check_data_dir(options);
  if (status.ok()) status = check_machine(config);
  if (!status.ok()) return report_error(kStartWillFail + status.message(), 1);
  print_result("the configuration is valid");
  for (const EngineChange& change : changes) report_error(change.describe(config), 0);
  return 0;
}

// Only a warning, because a single node works without it.
void warn_of_own_host(const tls::Service& tls, Config* config) {
  const std::string& address =
      config->advertise_address.empty() ? config->bind_address : config->advertise_address;
  if (const Status s = tls.check_own_host(parse_address(address).value().host); !s.ok())
    config->warnings.push_back("other nodes will refuse this one, because " + s.message());
}

int run_with_plugins(const CommandLine& line, const std::vector<std::string>& arguments,
                     Loader* loader, Services* services, Metrics* metrics, tls::Service* tls,
                     LogOutput* log) {
  Config config = line.config;
  const std::vector<EngineChange> changes = choose_storage(&config, loader);
  if (Status s = check_no_secret_flags(config, line.flag_keys, loader); !s.ok()) {
    return report_error(s.message(), kExitUsage);
  }
  adapt_allocator(config.limits.memory_budget_bytes());
  adapt_defaults(&config, loader);
  if (Status s = read_option_units(&config, loader); !s.ok()) {
    return report_error(line.config_prefix + s.message(), kExitUsage);
  }
  if (line.action == Action::kPrintConfig) return print_config(config, loader);
  const bool opens_data = line.action == Action::kRun || line.action == Action::kSalvage;
  Status status = opens_data ? fit_to_limits(&config, loader) : Status();
  if (!status.ok()) return report_error(line.config_prefix + status.message(), kExitUsage);
  if (Status s = tls->load(); !s.ok()) return report_error(s.message(), kExitUsage);
  auto options = make_server_options(config, loader, services, metrics, KVS_VERSION);
  if (!options) return report_error(line.config_prefix + options.status().message(), kExitUsage);
  status = load_old_plugins(config, changes, loader, services, &*options);
  if (!status.ok()) return report_error(status.message(), kExitUsage);
  issuers::Issuers issuers;
  status = issuers.load(config);
  if (!status.ok()) return report_error(line.config_prefix + status.message(), kExitUsage);
  options->replica.auth.check_outside_token = std::bind_front(&issuers::Issuers::check, &issuers);
  KeySources key_sources;
  auto keys = load_master_keys(config.encryption, &key_sources);
  if (!keys) return report_error(line.config_prefix + keys.status().message(), kExitUsage);
  options->master_keys = std::move(*keys);
  options->load_master_keys = [&] {
    const Result<CommandLine> current = read_command_line(arguments);
    return load_master_keys((current ? current->config : config).encryption, &key_sources);
  };
  warn_of_own_host(*tls, &config);
  for (const std::string& warning : config.warnings) KVS_LOG(kWarn, "config", "{}", warning);
  if (line.action == Action::kSalvage) {
    const auto print_loss = [](const std::string& keyspace, const std::string& what) {
      print_result(fmt::format("lost in {}: {}", keyspace, what));
    };
    status = salvage(*options, line.salvage,
                     {[](const std::string& file) { print_result("saved " + file); }, print_loss});
    return status.ok() ? 0 : report_error(status.message(), exit_code_of(status, line));
  }
  if (!opens_data) return report_check(config, *options, changes);
  node::runtime::AuditLog audit(make_audit_options(config), metrics->table());
  if (!config.audit.file.empty()) {
    if (Status s = audit.start(); !s.ok()) return report_error(s.message(), 1);
    options->replica.audit = &audit;
  }
  NextStart next_start(arguments, key_sources, metrics->table(), [&] {
    const Result<CommandLine> next = read_command_line(arguments);
    return next ? check_changes(line.config, next->config) : next.status();
  });
  options->replica.node.start_problem = [&next_start] { return next_start.problem(); };
  issuers.start(metrics->table());
  Reloader reloader(line.config, log, &key_sources);
  return serve(line, std::move(*options), tls,
               [&](const char* cause, node::runtime::Server* server) {
                 tls->refresh(std::time(nullptr), /*requested=*/true);
                 audit.reopen();
                 next_start.check();
                 reloader.reload(cause, read_command_line(arguments), server);
               });
}

int run(const CommandLine& line, const std::vector<std::string>& arguments) {
  const Config& config = line.config;
  Result<LogLevels> levels = parse_log_levels(config.log_level);
  if (!levels) return report_error(levels.status().message(), kExitUsage);
  if (line.action == Action::kRun) {
    if (Status s = check_etcd_data(config); !s.ok()) return report_error(s.message(), 1);
  }
  // Commands that only print information should not emit routine log lines.
  if (line.action != Action::kRun) levels = parse_log_levels("warn");
  LogOutput log(std::move(*levels), config.node_id);
  umask(077);
  if (line.action == Action::kRun) {
    signal(SIGHUP, SIG_IGN);  // until serve() handles it
    if (Status s = log.open(config.log_file); !s.ok()) return report_error(s.message(), 1);
  }
  set_log_sink(&log);
  active_log = &log;
  flush_log_on_crash();
  if (!config.core_dumps) forbid_core_dumps();
  if (line.action == Action::kRun) {
    warn_if_root();
    make_private(config.data_dir);
    KVS_LOG(kInfo, "server", "the memory budget is {} MiB",
            config.limits.memory_budget_bytes() >> 20);
  }
  Metrics metrics(config.compatibility == "etcd");
  tls::Service tls(config.tls, config.cluster_name, config.node_id, metrics.table());
  Services services(KVS_VERSION, &metrics,
                    [](const std::string& instance, Code, const std::string& message) {
                      // Only log here.  The instance fails all further calls, which stops the node.
                      KVS_LOG(kError, "server", "plugin {}: {}", instance, message);
                    });
  services.set_tls(tls.table());
  int exit_code = 0;
  if (line.action == Action::kListPlugins) {
    exit_code = list_plugins(config, &services);
  } else {
    Loader loader(config.plugin_dir, &services);
    exit_code = run_with_plugins(line, arguments, &loader, &services, &metrics, &tls, &log);
    loader.unload_all();
  }
  set_log_sink(nullptr);
  active_log = nullptr;
  return exit_code;
}

// Prints all reasons for which the node would be less protected than its user expects.
bool refuses_unsafe_settings(CommandLine* line) {
  if (line->action == Action::kListPlugins) return false;
  std::vector<Status> errors = check_variables(environ, &line->config);
  if (line->action == Action::kRun || line->action == Action::kCheckConfig) {
    if (Status s = check_exposure(line->config); !s.ok()) errors.push_back(std::move(s));
  }
  for (const Status& error : errors) report_error(error.message(), kExitUsage);
  return !errors.empty();
}

}  // namespace

int run_daemon(const std::vector<std::string>& arguments, const Program& which) {
  program = which;
  signal(SIGPIPE, SIG_IGN);
  Result<CommandLine> line = read_command_line(arguments);
  if (!line) return report_error(line.status().message(), kExitUsage);
  if (line->action == Action::kCheckConfig) {
    for (const std::string& step : upgrade_steps(line->config.data_dir))
      report_error("upgrade step: " + step, 0);
  }
  if (line->action != Action::kExit)
    return refuses_unsafe_settings(&*line) ? kExitUsage : run(*line, arguments);
  std::fputs(line->output.c_str(), stdout);
  return 0;
}

}  // namespace kvstore::host
