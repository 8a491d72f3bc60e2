#include "mirror/runner.hpp"

#include <algorithm>
#include <condition_variable>

#include <fmt/format.h>

#include "lib/setup_errors.hpp"
#include "mirror/base_copy.hpp"
#include "mirror/etcd_switch.hpp"
#include "mirror/open_standby.hpp"
#include "mirror/pairing.hpp"
#include "mirror/verify.hpp"

namespace kvstore::mirror {
namespace {

using namespace std::chrono_literals;

constexpr auto kReportInterval = 1s;
constexpr auto kReportTimeout = 3s;
constexpr auto kRetryPause = 1s;
// The nodes of a new keyspace start one after another.
constexpr auto kNewKeyspacePause = 50ms;
// Each attempt of a keyspace that fails for good has its logins, and may compare all keys.
constexpr auto kRefusalPause = 5s;
// A base that the standby has no room for must not be downloaded again and again.
constexpr auto kNoSpacePause = 30s;

bool is_permanent(const Error& error) {
  using enum client::ErrorKind;
  if (error.kind == kRefused)
    return error.http_status < 500 && error.http_status != 408 && !needs_base(error) &&
           error.code != "mirror_changed" && error.code != "no_space";
  return error.kind == kInvalidArgument || error.kind == kPermissionDenied ||
         (error.kind == kUnauthenticated && error.code != "too_many_logins");
}

// Sorts the prefixes, and drops those that another one includes.
kv::Strings disjoint(kv::Strings prefixes) {
  std::ranges::sort(prefixes);
  kv::Strings kept;
  for (std::string& prefix : prefixes) {
    if (kept.empty() || !prefix.starts_with(kept.back())) kept.push_back(std::move(prefix));
  }
  return kept;
}

}  // namespace

// work() makes attempts.  Each begins with new connections and with the roles that the clusters
// have stored, so it does not matter how the previous one ended.  Another thread calls report().
class Runner {
 public:
  Runner(RunOptions options, Monitor* monitor) : options_(std::move(options)), monitor_(*monitor) {
    options_.prefixes = disjoint(options_.prefixes);
  }

  Failure work() {
    const Clock::time_point began = Clock::now();
    std::string last_code;
    for (std::chrono::milliseconds pause{0}; begin_attempt(pause);) {
      Error error = attempt();
      pause = {};
      // A request has no user if a base, also that of another mirror, turns auth on while it runs.
      const bool is_repeated = std::exchange(last_code, error.code) == error.code;
      if (error.code == "unauthenticated" && !is_repeated) continue;
      if (error.code == "mirror_changed" || is_interrupted_) continue;
      if (options_.part && error.code == "keyspace_not_found" &&
          Clock::now() < began + kRetryPause) {
        pause = kNewKeyspacePause;
        continue;
      }
      if (is_permanent(error))
        error = close_open_standby(options_.from, options_.to, options_.part.has_value(), error);
      monitor_.set_error(error.message);
      const bool is_refused = is_permanent(error) && !may_pass(error);
      if (is_refused && !options_.part) return error;
      // A copy that --force could not replace must stay, even once the source has had more writes.
      if (is_refused) options_.force = false;
      monitor_.set_activity(error.message);
      pause = lacks_space_ && error.code == "no_space" ? kNoSpacePause
              : is_refused                             ? kRefusalPause
                                                       : kRetryPause;
      for (auto* servers : {&options_.from.client.servers, &options_.to.client.servers})
        std::rotate(servers->begin(), servers->begin() + 1, servers->end());
    }
    return std::nullopt;
  }

  void stop() {
    const std::lock_guard lock(mutex_);
    is_stopped_ = is_interrupted_ = true;
    cancel_.cancel();
    stopped_.notify_all();
  }

  bool has_claim() {
    const std::lock_guard lock(mutex_);
    return claim_ != nullptr;
  }

  // Also ends the attempt if the standby has another role or mirror, or needs a login, which an
  // idle one cannot see.
  void report(bool stops) {
    std::unique_lock lock(mutex_);
    const std::shared_ptr<Claim> claim = claim_;
    lock.unlock();
    if (claim == nullptr) return;
    const Failure failed =
        claim->standby.take(kv::ReportStep{claim->version, report_for(claim->level), stops});
    lock.lock();
    if (!failed || claim != claim_) return;
    if (!failed->code.starts_with("mirror_") && failed->kind != client::ErrorKind::kUnauthenticated)
      return;
    claim_.reset();
    is_interrupted_ = true;
    cancel_.cancel();
  }

 private:
  struct Claim {
    Cluster standby;
    uint64_t version, level;
  };

  kv::MirrorReport report_for(uint64_t feature_level) const {
    kv::MirrorReport report = monitor_.report();
    if (options_.complete_report) options_.complete_report(&report);
    if (feature_level < kv::kWholeStandbyLevel) report.missing.clear();
    return report;
  }

  bool may_pass(const Error& error) {
    return has_reached_both_ && (is_foreign(error) || grace_.covers(error, options_.from.client) ||
                                 grace_.covers(error, options_.to.client));
  }

  bool begin_attempt(std::chrono::milliseconds pause) {
    std::unique_lock lock(mutex_);
    if (stopped_.wait_for(lock, pause, [this] { return is_stopped_; })) return false;
    cancel_ = client::CancelToken();
    is_interrupted_ = false;
    return true;
  }

  Error attempt() {
    client::Result<Side> to = Side::open(options_.to, cancel_);
    if (!to) return to.error();
    client::Result<Side> from = Side::open(options_.from, cancel_);
    if (!from) return from.error();
    has_reached_both_ = true;
    if (Failure failed = refresh_both(*to, *from)) return *failed;
    const client::Result<Pairing> pairing = pair_sides(*from, *to, options_);
    Error error = pairing ? act(*pairing) : pairing.error();
    if (error.code == "mirror_diverged") {
      error.message +=
          ". " + (pairing ? ways_out(pairing->source, pairing->target) : ways_out(*from, *to));
    }
    // A base or the feed may have turned auth on, or ended the session.  A new login will tell.
    if (error.kind != client::ErrorKind::kUnauthenticated) return error;
    return waiting("logging in again: " + error.message);
  }

  Error act(const Pairing& pairing) {
    using enum kv::Pairing::Action;
    const auto& [action, source, target] = pairing;
    if (action == kFence) return fence(target, source);
    if (action == kReverse)
      return target.take(kv::reverse_step(source.status(), target.status()))
          .value_or(roles_changed());
    if (source.status().role == kv::MirrorRole::kCopying)
      return waiting("the source is still waiting for its own first copy");
    if (Failure failed = check_encryption(source, target)) return *failed;
    const bool has_own_rules =
        !options_.prefixes.empty() || (action == kStart ? options_.part && options_.part->own_rules
                                                        : target.status().peer.own_rules);
    guards_open_copy_ = has_own_rules && !target.status().auth_on && !options_.allows_open_standby;
    if (guards_open_copy_ && source.status().auth_on) return open_standby_refusal();
    if (action == kStart || action == kMove) return start(pairing);
    if (Failure failed = claim(target)) return *failed;
    const client::Result<bool> is_ahead =
        action == kDiverged ? true : has_keys_after_fork(source, target);
    if (!is_ahead) return is_ahead.error();
    if (*is_ahead) return restart(pairing);
    if (!options_.starts_whole && target.status().is_whole) {
      if (options_.force) return start(pairing);
      return refusal(target.address() +
                     " is a standby of all keyspaces: remove --keyspace and KVSTORE_KEYSPACE, or "
                     "pass --force to copy only 'default' from now on");
    }
    if (const auto step = kv::update_step(source.status(), target.status()))
      return target.cluster().take(*step).value_or(roles_changed());
    if (options_.force && target.status().role == kv::MirrorRole::kStandby) {
      // The feed does not detect every difference.
      Failure failed = monitor_.has_diverged ? recheck_divergence(source, target)
                                             : failure_of(compare_sides(source, target));
      if (!failed || needs_base(*failed)) failed = catch_up(source.source(), target);
      if (failed && needs_base(*failed)) failed = source.source().check_base(target.cluster());
      if (failed && failed->code == "not_kept") return start(pairing);
      if (failed && (failed->code == "mirror_diverged" || failed->code == "differs")) {
        monitor_.has_diverged = true;
        return start(pairing);
      }
      if (failed && !needs_base(*failed)) return *failed;
    }
    if (std::exchange(options_.force, false)) return roles_changed();
    return copy(source, target);
  }

  // Without --force, the server accepts this only if the standby is still unused.  That happens if
  // the end of a chain starts first, and copies an empty source that then becomes a standby too.
  Error restart(const Pairing& pairing) {
    const auto& [action, source, target] = pairing;
    if (options_.force) return start(pairing);
    const client::Result<bool> is_empty =
        action == kv::Pairing::Action::kDiverged && source.status().follows()
            ? has_had_no_keys(target)
            : false;
    if (!is_empty) return is_empty.error();
    Error error = *is_empty ? start(pairing) : diverged(source, target);
    return error.code == "mirror_diverged" ? diverged(source, target) : error;
  }

  Error start(const Pairing& pairing) {
    const auto& [action, source, target] = pairing;
    client::Result<kv::FollowStep> step = first_step(pairing, options_);
    if (!step) return step.error();
    const client::Result<bool> is_whole =
        options_.starts_whole ? options_.starts_whole(source, target) : false;
    if (!is_whole) return is_whole.error();
    step->is_whole = *is_whole;
    Failure failed = target.status().report.mirror.empty() ? Failure() : claim(target);
    if (!failed) failed = source.source().prepare_base();
    if (!failed) failed = target.cluster().take(*step);
    if (!failed) failed = target.refresh();
    if (failed || target.status().version != step->version + 1)
      return failed.value_or(roles_changed());
    options_.force = false;
    failed = claim(target);
    return failed ? *failed : copy(source, target);
  }

  Error copy(Side& source, Side& standby) {
    const std::string route = fmt::format("from {} to {}", source.address(), standby.address());
    const kv::MirrorStatus& status = standby.status();
    if (status.role == kv::MirrorRole::kStandby && !std::exchange(needs_base_, false)) {
      if (Failure failed = recheck_divergence(source, standby)) return *failed;
      if (const std::string risk = warning_of_raft_port(standby);
          !risk.empty() && !options_.allows_open_raft_port && !std::exchange(has_warned_, true))
        monitor_.set_activity("warning: " + risk);
      monitor_.set_activity("copying changes " + route);
      lacks_space_ = false;
      static const IdlePause kUsualPause;
      Error error =
          pump(source, standby, guards_open_copy_,
               options_.part ? *options_.part->idle_pause : kUsualPause, cancel_, &monitor_);
      // A later compaction of the source must not hide this.
      if (error.code == "mirror_diverged") monitor_.has_diverged = true;
      needs_base_ = needs_base(error);
      if (!needs_base_) return error;
      monitor_.set_activity("the standby needs a new base: " + error.message);
      return roles_changed();
    }
    if (status.role == kv::MirrorRole::kCopying && !status.peer.own_rules) {
      if (Failure failed = check_raft_port(source, standby, options_)) return *failed;
    }
    if (Failure failed = source.source().check_base(standby.cluster())) {
      if (failed->code == "mirror_diverged") monitor_.has_diverged = true;
      return *failed;
    }
    if (!lacks_space_) monitor_.set_error("");
    monitor_.set_activity("copying a base " + route);
    monitor_.on_head(Clock::now() - std::chrono::milliseconds(source.status().current_lag_ms),
                     source.status().head);
    ++monitor_.bases;
    Clock::time_point next_line = Clock::now() + 5s;
    const Failure failed = copy_base(source, standby, [&](uint64_t bytes) {
      if (monitor_.copied_bytes.exchange(bytes) >> 20 == bytes >> 20 || Clock::now() < next_line)
        return;
      monitor_.set_activity(fmt::format("copied {} MiB", bytes >> 20));
      next_line = Clock::now() + 5s;
    });
    monitor_.copied_bytes = 0;
    lacks_space_ = failed && failed->code == "no_space";
    return failed.value_or(roles_changed());
  }

  Failure recheck_divergence(Side& source, Side& standby) {
    if (!monitor_.has_diverged) return std::nullopt;
    const client::Result<Comparison> equal = compare_sides(source, standby);
    if (!equal && equal.error().code != "differs" && !needs_base(equal.error()))
      return equal.error();
    monitor_.has_diverged = !equal || equal->revision != standby.status().head.revision;
    if (!monitor_.has_diverged) return std::nullopt;
    return refusal(
        "an earlier run found that the source was restored, created again, or started from an old "
        "copy of its disks",
        "mirror_diverged");
  }

  Error fence(Side& former, const Side& primary) {
    if (former.options().is_etcd) {
      const client::Result<std::string> state = fence_etcd(former, primary);
      return state ? waiting(*state) : state.error();
    }
    const kv::MirrorSide& status = former.status();
    const auto step = kv::fence_step(primary.status(), status);
    Failure failed = step ? former.take(*step) : Failure();
    // Other mirrors may be connected to it too.
    if (!failed && status.has_peer(primary.status()) && primary.has_peer(former) &&
        status.wrote_last_timeline())
      failed = claim(former);
    if (failed) return *failed;
    if (primary.has_left(former, kv::Promotion::kSwitch)) {
      return waiting(former.address() +
                     " runs from disks that are older than the switch, so it refuses writes: run "
                     "'mirror rejoin' to save its keys and make it a standby");
    }
    const bool is_fenced = status.role == kv::MirrorRole::kFenced;
    const kv::Fork fork = kv::find_fork(primary.status().lineage, status.peer_lineage);
    if (is_fenced && primary.status().is_primary() && !former.has_peer(primary) &&
        kv::distance_of(fork.second) >= kv::Timeline::Cause::kFailover)
      return waiting(both_promoted(primary.address(), status.peer.address));
    return waiting(fmt::format(
        "{}{} was promoted, so {} refuses writes: run 'mirror rejoin' to make it a standby",
        is_fenced && !status.peer.upstream.empty() ? "a cluster upstream of " : "",
        is_fenced ? status.peer.address : primary.address(), former.address()));
  }

  // Makes this the mirror of the standby.  Another one is running if it reports while this waits.
  Failure claim(Side& standby) {
    const kv::MirrorStatus& status = standby.status();
    monitor_.on_standby(status);
    Failure failed =
        standby.cluster().take(kv::ReportStep{status.version, report_for(status.feature_level)});
    if (failed && failed->code == "mirror_running") {
      if (!rivals_report_ms_) rivals_report_ms_ = status.report_log_time_ms;
      // A mirror that was killed may have had one report on its way.
      if (status.report_log_time_ms > *rivals_report_ms_ + 2 * (kReportInterval / 1ms))
        return failed;
      return waiting("checking whether the previous mirror still runs");
    }
    if (failed) return failed;
    rivals_report_ms_.reset();
    client::ClientOptions options = standby.options().client;
    options.timeout = kReportTimeout;
    client::Result<client::Client> client = client::Client::create(options);
    if (!client) return client.error();
    const std::lock_guard lock(mutex_);
    claim_ = std::make_shared<Claim>(
        Claim{Cluster(std::move(*client)), status.version, status.feature_level});
    return std::nullopt;
  }

  RunOptions options_;
  Monitor& monitor_;
  bool needs_base_ = false;
  client::CredentialGrace grace_;
  bool has_reached_both_ = false;
  bool guards_open_copy_ = false;  // the source must not have auth on
  bool has_warned_ = false;        // of an open Raft port
  bool lacks_space_ = false;       // for a base
  std::optional<uint64_t> rivals_report_ms_;

  std::mutex mutex_;
  std::condition_variable stopped_;
  bool is_stopped_ = false;
  client::CancelToken cancel_;               // of the attempt; only work() replaces it
  std::atomic<bool> is_interrupted_{false};  // another thread has cancelled the attempt
  std::shared_ptr<Claim> claim_;
};

PairMirror::PairMirror(RunOptions options, Log log)
    : monitor_(std::move(log)),
      runner_(std::make_unique<Runner>(std::move(options), &monitor_)),
      outcome_(std::async(std::launch::async, [this] {
        std::future<Failure> work = std::async(std::launch::async, &Runner::work, runner_.get());
        while (work.wait_for(kReportInterval) != std::future_status::ready)
          runner_->report(/*stops=*/false);
        runner_->report(/*stops=*/true);
        return work.get();
      })) {}

PairMirror::~PairMirror() {
  stop();
}

void PairMirror::stop() {
  runner_->stop();
}

bool PairMirror::has_claim() const {
  return runner_->has_claim();
}

bool PairMirror::has_ended(std::chrono::milliseconds wait) const {
  return outcome_.wait_for(wait) == std::future_status::ready;
}

}  // namespace kvstore::mirror
