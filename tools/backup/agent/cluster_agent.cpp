// `backup run` without --keyspace: one agent for each keyspace, and the manifests.
#include <future>
#include <list>

#include <fmt/format.h>

#include "backup/agent/session.hpp"
#include "backup/manifest.hpp"
#include "backup/store.hpp"
#include "common/plaintext.hpp"
#include "lib/cluster_pin.hpp"

namespace kvstore::backup {
namespace {

// The longest time between two listings of the keyspaces.
constexpr std::chrono::milliseconds kListingInterval{2000};
// Half of the default of snapshot.downloads_max.
constexpr int kConcurrentBasesMax = 2;

// Runs the agent of one keyspace on a thread.  Only is_stopped() and monitor() are [any-thread].
class KeyspaceWorker {
 public:
  KeyspaceWorker(const AgentOptions& common, const ManifestEntry& keyspace, const AgentLog& log)
      : name(keyspace.name),
        cluster(keyspace.cluster),
        common_(common),
        options_(common),
        monitor_(options_, log, "keyspace '" + name + "': ") {
    start();
  }

  // Requires has_ended().  After stop(), the agent makes one attempt to complete its backup.
  void start() {
    retry_time_.reset();
    monitor_.set_fatal_error(std::nullopt);
    options_.client = keyspace_options(common_.client, common_.token_dir, name, cluster);
    if (name != "default")
      options_.home =
          keyspace_options(common_.client, common_.token_dir, "default", common_.client.cluster);
    running_ = std::async(std::launch::async, [this] { error_ = run(); });
  }
  // The agent then stores its remaining changes.  Call it before the destructor, which waits.
  void stop() {
    if (!is_stopped_.exchange(true)) stop_.set_value();
  }
  bool is_stopped() const { return is_stopped_; }
  bool has_ended() const {
    return running_.wait_for(Clock::duration::zero()) == std::future_status::ready;
  }
  // Waits for the end.  Returns the reason why the backup is incomplete, if it is.
  const std::optional<client::Error>& result() const {
    running_.wait();
    return error_;
  }
  // Logs the error that has ended the agent.  A later call starts it again.
  void retry() {
    if (!retry_time_) {
      if (error_) monitor_.log_failure("back it up", error_->message);
      // Failed logins count against this network in all keyspaces, so the pause is long.
      retry_time_ = Clock::now() + patience_of(options_);
    }
    if (Clock::now() >= *retry_time_) start();
  }
  const Monitor& monitor() const { return monitor_; }

  const std::string name, cluster;

 private:
  std::optional<client::Error> run() {
    std::optional<client::Error> error =
        run_monitored_agent(options_, monitor_, [this](Clock::time_point until) {
          return stopped_.wait_until(until) == std::future_status::timeout;
        });
    if (!error && monitor_.is_failing)
      error = {client::ErrorKind::kUnreachable, "unreachable", "it cannot be read"};
    monitor_.is_failing = error.has_value();
    return error;
  }

  const AgentOptions& common_;
  AgentOptions options_;
  Monitor monitor_;
  std::atomic<bool> is_stopped_{false};
  std::promise<void> stop_;
  const std::future<void> stopped_ = stop_.get_future();
  std::optional<client::Error> error_;
  std::optional<Clock::time_point> retry_time_;
  std::future<void> running_;
};

// Lifecycle: tick() repeatedly, then finish().  Only metrics_text() is [any-thread].
class ClusterAgent {
 public:
  ClusterAgent(AgentOptions options, const AgentLog& log)
      : options_(std::move(options)), log_([this, &log](const std::string& line) {
          const std::lock_guard lock(log_mutex_);
          log(line);
        }) {
    options_.base_slots = &base_slots_;
    options_.all_keyspaces = true;
  }

  // Returns false if no keyspace can be backed up, which probably means a wrong setting.
  bool tick();
  std::optional<client::Error> finish();
  std::string metrics_text();

 private:
  client::Result<Manifest> fetch();
  void follow(const Manifest& manifest);
  std::optional<client::Error> check_start(const Manifest& manifest);
  std::optional<client::Error> record();
  bool has_given_up() const;

  AgentOptions options_;
  std::mutex log_mutex_;
  const AgentLog log_;
  Monitor monitor_{options_, log_};
  const std::unique_ptr<Destination> destination_ = options_.open_destination();
  std::counting_semaphore<> base_slots_{kConcurrentBasesMax};
  std::optional<client::Client> client_;
  std::optional<client::Error> error_;  // of the last tick
  Manifest recorded_;
  Clock::time_point next_check_;  // of the stored manifest, which may have been removed
  std::mutex workers_mutex_;      // guards changes of the list
  std::list<KeyspaceWorker> workers_;
};

client::Result<Manifest> ClusterAgent::fetch() {
  if (!client_) {
    const std::string& cluster = options_.client.cluster;
    auto created = client::Client::create(
        keyspace_options(options_.client, options_.token_dir, "default",
                         cluster.empty() ? std::string(client::kFirstCluster) : cluster));
    if (!created) return created.error();
    client_.emplace(std::move(*created));
  }
  client::Result<Manifest> manifest = fetch_manifest(*client_);
  // Follow the servers to a restored cluster.
  if (!manifest && manifest.error().code == "wrong_cluster") client_.reset();
  return manifest;
}

// A keyspace that was created again or recovered has another cluster id, and gets a new worker.
void ClusterAgent::follow(const Manifest& manifest) {
  const std::lock_guard lock(workers_mutex_);
  for (KeyspaceWorker& worker : workers_) {
    if (worker.is_stopped() ||
        std::ranges::count(manifest, worker.cluster, &ManifestEntry::cluster) != 0)
      continue;
    const bool exists = std::ranges::count(manifest, worker.name, &ManifestEntry::name) != 0;
    monitor_.log(fmt::format("keyspace '{}' {}: its earlier files stay in {}/{}", worker.name,
                             exists ? "has a new cluster id" : "was deleted", destination_->name(),
                             worker.cluster));
    worker.stop();
  }
  workers_.remove_if([](const KeyspaceWorker& one) { return one.is_stopped() && one.has_ended(); });
  for (const ManifestEntry& keyspace : manifest) {
    if (std::ranges::count(workers_, keyspace.cluster, &KeyspaceWorker::cluster) == 0)
      workers_.emplace_back(options_, keyspace, log_);
  }
}

// Nothing is stored before these checks have passed.
std::optional<client::Error> ClusterAgent::check_start(const Manifest& manifest) {
  if (auto error = check_encryption(options_, *client_)) return error;
  const Result<Contents> contents = read_contents_of(*destination_, manifest.front().cluster);
  if (!contents) return local_error(contents.status().message());
  // A worker checks only its own folder, which is empty for a new keyspace or a restored cluster.
  for (const Catalog& one : contents->clusters) {
    const bool is_current = std::ranges::count(manifest, one.cluster, &ManifestEntry::cluster) != 0;
    if (options_.key || (one.manifests.empty() && !is_current)) continue;
    if (Status s = check_unencrypted(*destination_, one); !s.ok()) return local_error(s.message());
  }
  return std::nullopt;
}

// Stores the current manifest, unless it equals the newest one.  It is fetched after the files are
// listed, so a slow agent cannot give an older manifest a higher number than another agent's.
std::optional<client::Error> ClusterAgent::record() {
  const Result<Contents> contents = read_contents(*destination_);
  if (!contents) return local_error(contents.status().message());
  ManifestFile file{1, tools::unix_time_ms()};
  const client::Result<Manifest> manifest = fetch();
  if (!manifest) return manifest.error();
  const Catalog catalog = contents->of(manifest->front().cluster);
  bool is_stored = false;
  if (!catalog.manifests.empty()) {
    const Result<Manifest> newest = read_manifest(*destination_, catalog, catalog.manifests.back());
    is_stored = newest && *newest == *manifest;
    file.number = catalog.manifests.back().number + 1;
  }
  if (!is_stored) {
    const Status put = put_marker(*destination_, catalog.path_of(file), encode_manifest(*manifest));
    if (!put.ok()) return local_error(put.message());
    monitor_.log(fmt::format("stored the list of keyspaces, which has {}", manifest->size()));
  }
  recorded_ = *manifest;
  next_check_ = Clock::now() + kIdleIntervals * tick_of(options_);
  return std::nullopt;
}

// An agent that waits for another one must stay, so that it can take over.
bool ClusterAgent::has_given_up() const {
  return std::ranges::all_of(workers_, [](const KeyspaceWorker& worker) {
    return worker.is_stopped() ||
           (worker.has_ended() && worker.result() && worker.result()->code != kBackedUpElsewhere);
  });
}

bool ClusterAgent::tick() {
  const client::Result<Manifest> manifest = fetch();
  if (workers_.empty()) {
    error_ = manifest ? check_start(*manifest) : manifest.error();
    monitor_.is_failing = error_.has_value();
    if (error_) {
      if (!client_ || error_->code == "local_failure" || error_->code == tools::kPlaintextRefused)
        return false;
      monitor_.log_failure("list the keyspaces", *error_);
      return !monitor_.fatal_error();
    }
  }
  // The workers start even if the manifest cannot be stored, because they prune a full destination.
  if (!manifest) {
    error_ = manifest.error();
  } else if (error_ || *manifest != recorded_ || Clock::now() >= next_check_) {
    error_ = record();
  }
  monitor_.is_failing = error_.has_value();
  if (error_) monitor_.log_failure("record the list of keyspaces", error_->message);
  if (manifest) follow(error_ ? *manifest : recorded_);
  if (has_given_up()) return false;
  for (KeyspaceWorker& worker : workers_) {
    if (!worker.is_stopped() && worker.has_ended()) worker.retry();
  }
  return true;
}

std::optional<client::Error> ClusterAgent::finish() {
  if (workers_.empty()) return error_;
  const bool tries_again = !has_given_up();
  std::vector<KeyspaceWorker*> current;
  for (KeyspaceWorker& worker : workers_) {
    if (worker.is_stopped()) continue;
    const bool has_failed = worker.has_ended();
    current.push_back(&worker);
    worker.stop();
    if (has_failed && tries_again) worker.start();
  }
  std::optional<client::Error> first = error_;
  std::vector<std::string> problems;
  if (error_) problems.push_back("cannot record the list of keyspaces: " + error_->message);
  for (KeyspaceWorker* worker : current) {
    const std::optional<client::Error>& error = worker->result();
    if (!first) first = error;
    if (error) problems.push_back(fmt::format("keyspace '{}': {}", worker->name, error->message));
  }
  if (first) first->message = fmt::to_string(fmt::join(problems, "; "));
  return first;
}

std::string ClusterAgent::metrics_text() {
  const auto failing = [](const Monitor& monitor) {
    return tools::Metric("failing", monitor.is_failing,
                         "1 if the keyspace, or the list of keyspaces, cannot be backed up.");
  };
  std::vector<tools::MetricGroup> groups{{{{"name", options_.name}}, {failing(monitor_)}}};
  const std::lock_guard lock(workers_mutex_);
  for (const KeyspaceWorker& worker : workers_) {
    if (worker.is_stopped()) continue;
    groups.push_back(
        {{{"name", options_.name}, {"keyspace", worker.name}}, worker.monitor().metrics()});
    groups.back().metrics.push_back(failing(worker.monitor()));
  }
  return tools::render_metrics("kvstore_backup_", groups);
}

}  // namespace

std::optional<client::Error> run_cluster_agent(const AgentOptions& options, const AgentLog& log,
                                               const AgentWait& wait) {
  ClusterAgent agent(options, log);
  const auto metrics =
      tools::MetricsServer::start(options.metrics_address, [&] { return agent.metrics_text(); });
  if (!metrics) return local_error(metrics.status().message());
  // One more tick follows the signal, for the keyspaces that were just created or deleted.
  for (bool goes_on = true; agent.tick() && goes_on;)
    goes_on = wait(Clock::now() + std::min(tick_of(options), kListingInterval));
  return agent.finish();
}

}  // namespace kvstore::backup
