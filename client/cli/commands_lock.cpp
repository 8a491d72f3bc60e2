// The lock command, which runs another command while holding a lock.
#include <cstring>

#include <kvstore/client/async.hpp>

#include <unistd.h>

#include "child_process.hpp"
#include "command.hpp"
#include "display.hpp"
#include "event_loop.hpp"
#include "exit_code.hpp"

namespace kvstore::cli {
namespace {

using Clock = EventLoop::Clock;
using Time = Clock::time_point;

// Exit codes of `lock` itself, following timeout(1) and env(1).
constexpr int kExitNotAcquired = 124;
constexpr int kExitLockFailed = 125;
constexpr int kExitCannotRun = 126;
constexpr int kExitNoCommand = 127;
constexpr int kExitSignal = 128;  // plus the signal number

constexpr std::chrono::milliseconds kRetryPause{300};

bool is_temporary_failure(const client::Error& error) {
  return error.kind == client::ErrorKind::kUnreachable ||
         error.kind == client::ErrorKind::kNoLeader;
}

// Identifies this process to other waiters.
std::string describe_self() {
  char host[256] = "";
  ::gethostname(host, sizeof host - 1);
  return std::string(host) + " pid " + std::to_string(::getpid());
}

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
    const Time sent = Clock::now();
    client_.submit_then([ttl = ttl_](client::Client& c) { return c.grant_lease(ttl); },
                        [this, sent](client::Result<client::Lease> lease) {
                          loop_.post([this, sent, lease] {
                            if (!lease) return fail_with(lease.error());
                            lease_ = lease->id;
                            on_renewed(sent, lease);
                            join_lock_queue();
                          });
                        });
  }

  void join_lock_queue() {
    const auto on_wait = [this](const client::LockContender& before) {
      loop_.post([this, holder = before.value] {
        if (io_.progress) io_.err << "waiting for " << escape(holder) << '\n' << std::flush;
        if (!wait_until_ && options_.wait.count() != 0) wait_until_ = Clock::now() + options_.wait;
      });
    };
    client_.submit_then(
        [name = options_.key, lease = lease_, on_wait](client::Client& c) {
          return c.lock(name, lease, describe_self(), on_wait);
        },
        [this](client::Result<client::LockContender> held) {
          loop_.post([this, held] { on_acquired(held); });
        },
        waiting_);
  }

  void on_acquired(const client::Result<client::LockContender>& held) {
    if (exit_code_) return;
    if (!held) return fail_with(held.error());
    wait_until_.reset();
    io_.out.flush();
    const int error = child_.start(options_.command_line,
                                   {"KVSTORE_LOCK_KEY=" + held->key,
                                    "KVSTORE_LOCK_REVISION=" + std::to_string(held->fencing_token)},
                                   loop_.inherited_mask());
    if (error == 0) return;
    fail_locally(options_, io_, options_.command_line.front() + ": " + std::strerror(error));
    exit_code_ = error == ENOENT ? kExitNoCommand : kExitCannotRun;
  }

  void renew(Time now) {
    renew_at_ = Time::max();
    client::CallLimits limits;
    limits.deadline = valid_until_;
    client_.submit_then([lease = lease_](client::Client& c) { return c.keep_alive(lease); },
                        [this, now](client::Result<client::Lease> lease) {
                          loop_.post([this, now, lease] { on_renewed(now, lease); });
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
      exit_code_ = kExitSignal + signal.si_signo;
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
    const auto revoked =
        client_
            .submit([lease = lease_](client::Client& c) { return c.revoke_lease(lease); }, limits)
            .get();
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
  ChildProcess child_;
  std::optional<int> exit_code_;  // set at the end
};

// Must be the last command in the process, because it blocks signals permanently.
int run_lock(const Options& options, client::Client&, Io& io) {
  EventLoop loop;
  client::AsyncOptions pool;
  pool.client = options.client_options();
  pool.threads = 2;  // one waits for the lock, the other renews the lease
  auto client = client::AsyncClient::create(pool);
  if (!client) return fail(options, io, client.error());
  return Lock(options, io, loop, *client).run();
}

}  // namespace

void add_lock_command(CLI::App& app, Options& options) {
  CLI::App& lock = add_command(app, options, "lock", run_lock,
                               "Run a command while holding a lock, one holder at a time");
  lock.add_option("KEY", options.key, "The lock's name")->required()->type_name("");
  lock.add_option("COMMAND", options.command_line, "The command and its arguments, after --")
      ->required()
      ->type_name("");
  add_duration(lock, "--ttl", options.lifetime.ttl, kTtlMin, kTtlMax,
               "How long the lock outlives a disconnected holder, 100ms to 8760h (default: 15s)");
  add_duration(lock, "--wait", options.wait, 1ms, kTtlMax,
               "Maximum time to wait for the lock, 1ms to 8760h (default: no limit)");
  lock.footer(
      "KVSTORE_LOCK_KEY and KVSTORE_LOCK_REVISION are set in the command's environment.  The\n"
      "revision increases with each holder.  If the lock is lost, the command receives SIGTERM,\n"
      "then SIGKILL after a third of --ttl.\n"
      "Exit code: the command's own, or 128 + N after signal N; 124 --wait expired, 125 the lock\n"
      "failed or was lost, 126 the command cannot be run, 127 the command was not found.");
  lock.callback([&options] {
    if (options.lifetime.ttl == 0ms) options.lifetime.ttl = 15s;
    options.format = Format::kTable;  // standard output belongs to the command
  });
}

}  // namespace kvstore::cli
