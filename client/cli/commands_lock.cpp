// lock and elect, which hold a lock while another command runs, or until they are interrupted.
#include <cstring>
#include <memory>
#include <thread>
#include <utility>

#include <kvstore/client/async.hpp>
#include <kvstore/sdk/text/base64.hpp>

#include <unistd.h>

#include "child_process.hpp"
#include "command.hpp"
#include "common/process.hpp"
#include "display.hpp"
#include "event_loop.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "lib/lock_rules.hpp"
#include "lib/setup_errors.hpp"

namespace kvstore::cli {
namespace {

using Clock = EventLoop::Clock;
using Time = Clock::time_point;

// Exit codes of `lock` itself, following timeout(1) and env(1).
constexpr int kExitNotAcquired = 124;
constexpr int kExitLockFailed = 125;
constexpr int kExitSignal = 128;  // plus the signal number

constexpr std::chrono::milliseconds kLockTtlDefault = 15s;
constexpr std::chrono::milliseconds kRetryPause{300};

// Identifies this process to other waiters.
std::string describe_self() {
  return tools::host_name() + " pid " + std::to_string(::getpid());
}

void print_leader(const Options& options, const client::LockContender& leader, Io& io) {
  if (options.format == Format::kJson) {
    Json line = Json::object();
    add_key(line, leader.key);
    line["value"] = sdk::base64_encode(leader.value);
    line["create_revision"] = leader.fencing_token;
    print_json_line(line, io.out);
  } else {
    io.out << escape(leader.key, io.out_is_terminal) << '\n'
           << escape(leader.value, io.out_is_terminal) << '\n';
  }
  io.out.flush();
}

// The callbacks of calls may outlive this object, so they touch only the loop.
class Lock {
 public:
  Lock(const Options& options, Io& io, EventLoop& loop, client::AsyncClient& client)
      : options_(options), io_(io), loop_(loop), client_(client), ttl_(options.lifetime.ttl) {
    waiting_.cancel.emplace();
  }

  int run() {
    grant();
    while (!exit_code_) {
      if (const auto signal = loop_.wait(next_event())) on_signal(*signal);
      on_time(Clock::now());
    }
    waiting_.cancel->cancel();
    release();
    return *exit_code_;
  }

 private:
  // The command gets SIGTERM when this much of the lease remains, and SIGKILL when it expires.
  Clock::duration margin() const { return ttl_ / 3; }

  void grant() {
    const auto sent = std::make_shared<Time>(Clock::now());
    const auto grant_lease = [ttl = ttl_, sent](client::Client& c) {
      auto lease = c.grant_lease(ttl);
      if (!lease || Clock::now() < *sent + ttl / 3) return lease;
      *sent = Clock::now();  // a failover must not count against the lease
      return c.keep_alive(lease->id);
    };
    client_.submit_then(grant_lease,
                        [this, &loop = loop_, sent](client::Result<client::Lease> lease) {
                          loop.post([this, sent, lease] {
                            if (!lease) return fail_with(lease.error());
                            lease_ = lease->id;
                            on_renewed(*sent, lease);
                            join_lock_queue();
                          });
                        });
  }

  void join_lock_queue() {
    const auto on_wait = [this, &loop = loop_](const client::LockContender& before) {
      loop.post([this, holder = before.value] {
        if (io_.progress) io_.err << "waiting for " << escape(holder) << '\n' << std::flush;
        if (!wait_until_ && options_.wait) wait_until_ = Clock::now() + *options_.wait;
      });
    };
    const std::string value = options_.has_value ? options_.value : describe_self();
    client_.submit_then([name = options_.key, lease = lease_, value, on_wait](
                            client::Client& c) { return c.lock(name, lease, value, on_wait); },
                        [this, &loop = loop_](client::Result<client::LockContender> held) {
                          loop.post([this, held] { on_acquired(held); });
                        },
                        waiting_);
  }

  void on_acquired(const client::Result<client::LockContender>& held) {
    if (exit_code_) return;
    if (!held) return fail_with(held.error());
    wait_until_.reset();
    watch_key(*held);
    is_leading_ = options_.command_line.empty();
    if (is_leading_) return print_leader(options_, *held, io_);
    io_.out.flush();
    const int error = child_.start(options_.command_line,
                                   {"KVSTORE_LOCK_KEY=" + held->key,
                                    "KVSTORE_LOCK_REVISION=" + std::to_string(held->fencing_token)},
                                   loop_.inherited_mask());
    if (error == 0) return;
    fail_locally(options_, io_, options_.command_line.front() + ": " + std::strerror(error));
    exit_code_ = start_failure_code(error);
  }

  void watch_key(const client::LockContender& held) {
    client_.submit_then(
        [held](client::Client& c) { return await_removal(c, held); },
        [this, &loop = loop_, held](const client::Result<bool>& deleted) {
          loop.post([this, held, deleted] {
            if (deleted) return lose("its key was deleted or replaced, or its lease has ended");
            unwatched_ = held;
          });
        },
        waiting_);
  }

  void renew(Time now) {
    if (const auto held = std::exchange(unwatched_, std::nullopt)) watch_key(*held);
    renew_at_ = Time::max();
    client::CallLimits limits;
    limits.deadline = kill_at_ ? valid_until_ : valid_until_ - margin();
    client_.submit_then([lease = lease_](client::Client& c) { return c.keep_alive(lease); },
                        [this, &loop = loop_, now](client::Result<client::Lease> lease) {
                          loop.post([this, now, lease] { on_renewed(now, lease); });
                        },
                        limits);
  }

  void on_renewed(Time sent, const client::Result<client::Lease>& lease) {
    if (lease) {
      valid_until_ = sent + ttl_;
      renew_at_ = sent + ttl_ / 3;
    } else if (is_temporary_failure(lease.error())) {
      problem_ = lease.error().message;
      renew_at_ = Clock::now() + kRetryPause;
    } else {
      lose(lease.error().message);
    }
  }

  void lose(const std::string& reason) {
    if (kill_at_ || exit_code_) return;
    fail_locally(options_, io_, "the lock was lost: " + reason);
    if (!child_.is_running()) {
      exit_code_ = kExitLockFailed;
      return;
    }
    child_.send(SIGTERM);
    kill_at_ = Clock::now() + margin();
  }

  void on_signal(const siginfo_t& signal) {
    if (signal.si_signo == SIGCHLD) {
      const auto code = child_.reap();
      if (code && !kill_at_) exit_code_ = code;
      // After the lock is lost, the command's own children must end too.
      if (kill_at_ && !child_.is_running()) exit_code_ = kExitLockFailed;
    } else if (child_.is_running()) {
      child_.forward(signal);
    } else if (signal.si_signo != SIGUSR1 && signal.si_signo != SIGUSR2) {
      exit_code_ = is_leading_ ? kExitDone : kExitSignal + signal.si_signo;
    }
  }

  Time next_event() const {
    Time next = renew_at_;
    if (lease_ != 0 && !kill_at_) next = std::min(next, valid_until_ - margin());
    if (kill_at_) next = std::min(next, *kill_at_);
    if (wait_until_) next = std::min(next, *wait_until_);
    return std::min(next, Clock::now() + std::chrono::hours(1));
  }

  void on_time(Time now) {
    if (exit_code_) return;
    if (lease_ != 0 && now >= renew_at_) renew(now);
    if (lease_ != 0 && now >= valid_until_ - margin()) lose(problem_);
    if (kill_at_ && now >= *kill_at_) {
      child_.send(SIGKILL);
      kill_at_ = Time::max();
      // A process that leaves the group raises no SIGCHLD.
      if (!child_.is_running()) exit_code_ = kExitLockFailed;
    }
    if (wait_until_ && now >= *wait_until_) {
      fail_locally(options_, io_, "the lock is held by another client");
      exit_code_ = kExitNotAcquired;
    }
  }

  void fail_with(const client::Error& error) {
    if (exit_code_) return;
    fail(options_, io_, error);
    exit_code_ = kExitLockFailed;
  }

  // Revokes the lease, which deletes the key and passes the lock to the next waiter.
  void release() {
    if (lease_ == 0) return;
    client::CallLimits limits;
    limits.deadline = valid_until_;
    const auto revoke = [lease = lease_](client::Client& c) { return c.release_lease(lease); };
    const auto revoked = client_.submit(revoke, limits).get();
    if (revoked || revoked.error().kind == client::ErrorKind::kNotFound) return;
    fail_locally(
        options_, io_,
        "cannot release the lock; it will expire with its lease: " + revoked.error().message);
  }

  const Options& options_;
  Io& io_;
  EventLoop& loop_;
  client::AsyncClient& client_;
  const std::chrono::milliseconds ttl_;
  client::CallLimits waiting_;
  uint64_t lease_ = 0;  // 0: not granted yet
  Time valid_until_{};  // the lease is valid at least until then
  Time renew_at_ = Time::max();
  std::string problem_ = "no server responded";  // from the last failed renewal
  std::optional<Time> wait_until_;               // deadline for acquiring the lock
  std::optional<Time> kill_at_;                  // set once the lock is lost
  bool is_leading_ = false;                      // the lock is held without a command
  std::optional<client::LockContender>
      unwatched_;  // its watch failed; the next renewal restarts it
  ChildProcess child_;
  std::optional<int> exit_code_;  // set at the end
};

// Must be the last command in the process, because it blocks signals permanently.
int run_lock(const Options& options, client::Client&, Io& io) {
  EventLoop loop;
  client::AsyncOptions pool;
  pool.client = options.client_options();
  pool.threads = 2;  // one waits for the lock and watches it, the other renews the lease
  auto client = client::AsyncClient::create(pool);
  if (!client) return fail(options, io, client.error());
  return Lock(options, io, loop, *client).run();
}

// Prints the leader.  With --listen, also prints each later one.
int show_leader(const Options& options, client::Client& client, Io& io) {
  std::optional<client::LockContender> shown;
  for (bool is_first = true;; is_first = false) {
    auto state = client.lock_holder(options.key);
    // A later read outlasts what its watch would.
    while (!state && !is_first &&
           (is_temporary_failure(state.error()) || is_foreign(state.error()))) {
      std::this_thread::sleep_for(kRetryPause);
      state = client.lock_holder(options.key);
    }
    if (!state) return fail(options, io, state.error());
    if (state->holder && state->holder != shown) print_leader(options, *state->holder, io);
    shown = state->holder;
    if (!options.listens || !io.out) break;
    client::WatchOptions queue;
    queue.prefix = options.key + "/";
    queue.with_large_values = false;
    queue.from_revision = state->info.revision + 1;
    const auto end = client.watch(queue, [](const client::Change&) { return false; });
    if (!end && end.error().code != "compacted") return fail(options, io, end.error());
  }
  if (shown) return kExitDone;
  return fail(options, io, not_found_error("there is no candidate"));
}

void add_lock_options(CLI::App& lock, Options& options) {
  add_duration(lock, "--ttl", options.lifetime.ttl, kTtlMin, kTtlMax,
               "How long the lock outlives a disconnected holder, 100ms to 8760h (default: 15s)");
  add_duration(lock, "--wait", options.wait, 0ms, kTtlMax,
               "Maximum time to wait for the lock, up to 8760h; 0: try once (default: no limit)");
  lock.footer(
      "KVSTORE_LOCK_KEY and KVSTORE_LOCK_REVISION are set in the command's environment.  The\n"
      "revision increases with each holder.  If the lock is lost, the command receives SIGTERM,\n"
      "then SIGKILL after a third of --ttl.\n"
      "Exit code: the command's own, or 128 + N after signal N; 124 --wait expired, 125 the lock\n"
      "failed or was lost, 126 the command cannot be run, 127 the command was not found.");
}

}  // namespace

void add_lock_command(CLI::App& app, Options& options) {
  CLI::App& lock = add_command(app, options, "lock", run_lock,
                               "Run a command while holding a lock, one holder at a time");
  add_argument(lock, "KEY", options.key, "The lock's name")->check(non_empty("key"));
  // prepare_arguments() has taken the words after --.
  const auto set_command = [&line = options.command_line](const std::vector<std::string>& words) {
    require(line.empty(), "put -- before the whole command");
    line = words;
  };
  lock.add_option_function<std::vector<std::string>>("COMMAND", set_command,
                                                     "The command and its arguments, after --")
      ->type_name("");
  add_lock_options(lock, options);
  lock.callback([&options] {
    require(!options.command_line.empty(), "COMMAND is required");
    if (options.lifetime.ttl == 0ms) options.lifetime.ttl = kLockTtlDefault;
    options.format = Format::kTable;  // standard output belongs to the command
  });
}

void add_elect_command(CLI::App& app, Options& options) {
  CLI::App& elect = add_command(app, options, "elect", show_leader,
                                "Become the leader of an election, or show its leader");
  add_argument(elect, "NAME", options.key,
               "The election's name; the leader holds the lock of this name")
      ->check(non_empty("key"));
  elect.add_option("VALUE", options.value, "Be a candidate with this value, such as an address")
      ->type_name("");
  add_command_line(elect, "After --: run this as the leader (default: lead until interrupted)");
  elect.add_flag("-l,--listen", options.listens, "Print each new leader, until interrupted");
  add_lock_options(elect, options);
  elect.callback([&options, &elect] {
    options.has_value = elect.count("VALUE") != 0;
    if (!options.has_value && options.command_line.empty()) {
      return require(elect.count("--ttl") + elect.count("--wait") == 0,
                     "--ttl and --wait need a VALUE or a COMMAND");
    }
    require(!options.listens, "--listen cannot be combined with a VALUE or a COMMAND");
    options.handler = run_lock;
    if (options.lifetime.ttl == 0ms) options.lifetime.ttl = kLockTtlDefault;
    if (!options.command_line.empty()) options.format = Format::kTable;
  });
}

}  // namespace kvstore::cli
