#include "mirror/cluster_mirror.hpp"

#include <algorithm>
#include <condition_variable>
#include <latch>
#include <list>
#include <set>
#include <thread>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "mirror/catalog_copy.hpp"

namespace kvstore::mirror {
namespace {

// Between two looks at the catalogs, and after one that has failed.
constexpr std::chrono::milliseconds kCatalogPause{200}, kCatalogRetryPause{1000};
// All keyspaces that have long been idle share one read of a feed in this time.
constexpr std::chrono::milliseconds kIdleReadInterval{16}, kIdlePauseMax{1000};
constexpr std::chrono::milliseconds kSignalPause{100};

// The check of RunOptions::starts_whole.
client::Result<bool> starts_whole(const Side& source, const Side& target,
                                  const client::CancelToken& cancel) {
  if (!kv::can_be_whole(source.status(), target.status())) return false;
  client::Result<Sites> sites = open_sites(source.given_options(), target.given_options(), cancel);
  if (!sites) return sites.error();
  if (!can_be_whole(sites->from, sites->to)) return false;
  if (target.status().is_whole && !target.status().is_primary()) return true;
  const kv::Strings own = plan_copy(sites->from, sites->to, /*force=*/false).own;
  if (!own.empty() && target.status().is_primary()) return own_keyspaces_refusal(target, own);
  return own.empty();
}

// Runs a PairMirror for `default`, and a thread that follows the catalog and runs one for each
// other keyspace.
class ClusterMirror {
 public:
  ClusterMirror(RunOptions options, const Log& log);

  PairMirror& home() { return *home_; }
  Failure finish();
  std::string metrics_text();

 private:
  using ClusterIds = std::pair<std::string, std::string>;  // sorted, so a switch keeps them
  struct Keyspace {
    std::string name;
    ClusterIds cluster_ids;
    std::unique_ptr<PairMirror> mirror;
    bool is_stopped = false;
  };

  void supervise(const std::stop_token& stop);
  Failure look();
  Failure follow(Site& source, Site& standby, Clock::time_point asked);
  Failure fence(Site& successor, Site& former);
  void run_keyspaces(Site& source, Site& target);
  void complete_report(kv::MirrorReport* report);

  RunOptions options_;
  std::mutex log_mutex_;
  const Log log_;
  const client::CancelToken cancel_;

  // Only the supervisor uses these.
  std::optional<Sites> sites_;
  bool is_reversed_ = false;
  bool is_one_keyspace_ = false;
  bool forces_catalog_ = options_.force;
  std::set<std::tuple<std::string, uint64_t, uint64_t>> fenced_;  // see fence()
  const std::shared_ptr<IdlePause> idle_pause_ = std::make_shared<IdlePause>();

  std::mutex mutex_;  // guards changes of what follows
  std::list<Keyspace> keyspaces_;
  std::optional<Clock::time_point> listed_;  // when a whole standby last had the source's list
  kv::Strings missing_;
  std::string error_;

  std::optional<PairMirror> home_;
  std::jthread supervisor_;
};

ClusterMirror::ClusterMirror(RunOptions options, const Log& log)
    : options_(std::move(options)), log_([this, &log](const std::string& line) {
        const std::lock_guard lock(log_mutex_);
        log(line);
      }) {
  const auto selects_one = [](const SideOptions& side) {
    return side.is_etcd || !side.client.keyspace.empty();
  };
  RunOptions own = options_;
  if (selects_one(options_.from) || selects_one(options_.to) || !options_.prefixes.empty()) {
    home_.emplace(std::move(own), log_);
    return;
  }
  own.starts_whole = [this](const Side& source, const Side& target) {
    return starts_whole(source, target, cancel_);
  };
  own.complete_report = std::bind_front(&ClusterMirror::complete_report, this);
  home_.emplace(std::move(own), log_);
  supervisor_ = std::jthread(std::bind_front(&ClusterMirror::supervise, this));
}

Failure ClusterMirror::finish() {
  cancel_.cancel();
  supervisor_ = {};
  home_->stop();
  for (Keyspace& keyspace : keyspaces_) keyspace.mirror->stop();
  for (Keyspace& keyspace : keyspaces_) std::ignore = keyspace.mirror->result();
  return home_->result();
}

void ClusterMirror::supervise(const std::stop_token& stop) {
  std::condition_variable_any stopped;
  for (bool has_failed = false; !stop.stop_requested() && !is_one_keyspace_;) {
    const Failure failed = look();
    if (failed && failed->code == "mirror_changed") continue;
    const bool is_repeated = std::exchange(has_failed, failed.has_value()) && failed;
    // The mirror of `default` reports a cluster that cannot be reached.
    const bool is_shown =
        is_repeated && !cancel_.is_cancelled() && home_->monitor().report().error.empty();
    const std::string error = is_shown ? failed->message : "";
    std::unique_lock lock(mutex_);
    if (std::exchange(error_, error) != error && is_shown) log_(error);
    stopped.wait_for(lock, stop, is_repeated ? kCatalogRetryPause : kCatalogPause,
                     [] { return false; });
  }
}

Failure ClusterMirror::look() {
  if (!sites_) {
    client::Result<Sites> opened = open_sites(options_.from, options_.to, cancel_);
    if (!opened) return opened.error();
    sites_.emplace(std::move(*opened));
    is_one_keyspace_ = !sites_->from.is_cluster() || !sites_->to.is_cluster();
    if (is_one_keyspace_) return std::nullopt;
  }
  Site& source = is_reversed_ ? sites_->to : sites_->from;
  Site& target = is_reversed_ ? sites_->from : sites_->to;
  const Clock::time_point asked = Clock::now();
  Failure failed = target.refresh();
  if (failed || (failed = source.refresh())) {
    sites_.reset();
    return failed;
  }
  const kv::MirrorSide &its = source.home().status(), &own = target.home().status();
  if (kv::is_source_of(own, its) && !kv::is_source_of(its, own)) {
    is_reversed_ = !is_reversed_;
    return roles_changed();
  }
  if (kv::copies_catalog(its, own)) {
    failed = follow(source, target, asked);
  } else {
    const std::lock_guard lock(mutex_);
    listed_.reset();
    missing_.clear();
  }
  if (!failed) failed = fence(source, target);
  if (!failed) failed = fence(target, source);
  run_keyspaces(source, target);
  return failed;
}

Failure ClusterMirror::follow(Site& source, Site& standby, Clock::time_point asked) {
  const bool is_possible = can_be_whole(source, standby);
  // A second mirror, which the standby refuses, must change nothing.
  const bool copies = is_possible && home_->has_claim();
  Failure failed = copies ? copy_catalog(source, standby, forces_catalog_, log_) : Failure();
  if (failed && failed->code == "mirror_changed") return failed;  // it is repeated at once
  // A copy that --force has kept must stay, even once its namesake has had more writes.
  if (copies) forces_catalog_ = false;
  const bool has_changed = standby.has_changed_catalog();
  if (Failure unread = has_changed ? standby.refresh() : Failure()) return unread;
  kv::Strings missing = missing_keyspaces(source, standby);
  const bool is_whole = standby.home().status().is_whole;
  if (!is_possible && !missing.empty()) {
    failed =
        waiting(fmt::format("only 'default' is copied until both clusters have feature level "
                            "{}, and not {}",
                            kv::kWholeStandbyLevel, keyspaces_text(missing)));
  } else if (failed && !is_whole) {
    failed->message = "only 'default' is copied, because " + failed->message;
  }
  for (std::string& name : missing) {
    if (standby.view().find(name) != nullptr) name += kv::kNamesakeMark;
  }
  const std::lock_guard lock(mutex_);
  if (is_whole && (missing.empty() || !listed_)) listed_ = asked;
  missing_ = std::move(missing);
  return failed;
}

Failure ClusterMirror::fence(Site& successor, Site& former) {
  const kv::MirrorSide& home = former.home().status();
  // A recovery makes a keyspace a primary again, and changes the catalog.
  const std::tuple role{home.cluster_id, home.version, former.listed_version()};
  if (!kv::stops_all_keyspaces(home) || fenced_.contains(role)) return std::nullopt;
  if (Failure failed = fence_keyspaces(successor, former)) return failed;
  fenced_.insert(role);
  if (!former.names().empty())
    log_(fmt::format("no keyspace of {} accepts writes", former.home().address()));
  return std::nullopt;
}

// The mirror of a keyspace reverses its direction as that of `default` does, so it keeps running.
void ClusterMirror::run_keyspaces(Site& source, Site& target) {
  const kv::Site &listed = source.view(), &copied = target.view();
  const bool may_start =
      kv::is_source_of(listed.home, copied.home) && copied.home.is_whole && home_->has_claim();
  std::map<ClusterIds, const kv::SiteKeyspace*> wanted;
  for (const kv::SiteKeyspace& original : listed.keyspaces) {
    if (const kv::SiteKeyspace* copy = copied.partner_of(original))
      wanted.emplace(std::minmax(original.cluster_id, copy->cluster_id), &original);
  }
  *idle_pause_ =
      std::min<std::chrono::milliseconds>(kIdleReadInterval * wanted.size(), kIdlePauseMax);
  const std::lock_guard lock(mutex_);
  for (Keyspace& running : keyspaces_) {
    if (running.is_stopped || wanted.erase(running.cluster_ids) != 0) continue;
    running.is_stopped = true;
    running.mirror->stop();
    log_(fmt::format("keyspace '{}' was deleted or replaced", running.name));
  }
  keyspaces_.remove_if([](const Keyspace& one) { return one.mirror->has_ended(); });
  if (!may_start) return;
  for (const auto& [ids, original] : wanted) {
    RunOptions own = options_;
    own.from = source.options_of(*original, &target);
    own.to = target.options_of(*copied.partner_of(*original), &source);
    own.part = {copied.home.peer.own_rules, idle_pause_};
    const auto log = [this, start = "keyspace '" + original->name +
                                    "': "](const std::string& line) { log_(start + line); };
    keyspaces_.push_back({original->name, ids, std::make_unique<PairMirror>(std::move(own), log)});
  }
  // As in each keyspace, --force applies only once.
  if (listed_ && !forces_catalog_) options_.force = false;
}

void ClusterMirror::complete_report(kv::MirrorReport* report) {
  const std::lock_guard lock(mutex_);
  kv::Strings missing = missing_, errors;
  for (const std::string& error : {report->error, error_}) {
    if (!error.empty()) errors.push_back(error);
  }
  // After a failure of `default`, the others would only repeat its error.
  const bool names_others = report->error.empty();
  if (listed_) report->cluster_lag_ms = milliseconds_since(*listed_);
  for (const Keyspace& keyspace : keyspaces_) {
    if (keyspace.is_stopped || !listed_) continue;
    const kv::MirrorReport its = keyspace.mirror->monitor().report();
    report->cluster_lag_ms = std::max(report->cluster_lag_ms, its.lag_ms);
    if (keyspace.mirror->monitor().awaits_base) missing.push_back(keyspace.name);
    if (names_others && !its.error.empty())
      errors.push_back(fmt::format("keyspace '{}': {}", keyspace.name, its.error));
  }
  report->error = fmt::to_string(fmt::join(errors, "; ")).substr(0, kv::kMirrorTextBytesMax);
  report->missing = fmt::to_string(fmt::join(missing, ","));
  if (report->missing.size() > kv::kMirrorTextBytesMax)
    report->missing.resize(report->missing.rfind(',', kv::kMirrorTextBytesMax));
}

std::string ClusterMirror::metrics_text() {
  std::vector<tools::MetricGroup> groups{{{}, home_->monitor().metrics()}};
  const std::lock_guard lock(mutex_);
  for (const Keyspace& keyspace : keyspaces_) {
    if (!keyspace.is_stopped)
      groups.push_back({{{"keyspace", keyspace.name}}, keyspace.mirror->monitor().metrics()});
  }
  return tools::render_metrics("kvstore_mirror_", groups);
}

}  // namespace

Failure run_mirror(const RunOptions& options, const std::string& metrics_address, const Log& log,
                   const std::function<bool()>& must_stop) {
  // A port that is in use must end the command before it changes anything.
  std::latch is_started(1);
  std::optional<ClusterMirror> mirror;
  const auto metrics = tools::MetricsServer::start(metrics_address, [&] {
    is_started.wait();
    return mirror->metrics_text();
  });
  if (!metrics) return refusal(metrics.status().message());
  mirror.emplace(options, log);
  is_started.count_down();
  while (!must_stop() && !mirror->home().has_ended(kSignalPause)) {
  }
  return mirror->finish();
}

}  // namespace kvstore::mirror
