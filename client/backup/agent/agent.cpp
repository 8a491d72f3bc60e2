#include "backup/agent/agent.hpp"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "backup/agent/base_taker.hpp"
#include "backup/agent/metrics_server.hpp"
#include "backup/agent/recorder.hpp"
#include "backup/store.hpp"
#include "seal/sealed_file.hpp"

namespace kvstore::backup {
namespace {

using Failure = std::optional<client::Error>;

// The time for storing the remaining changes at the end.
constexpr std::chrono::seconds kFlushTimeout{30};

client::Error local_error(std::string message) {
  return {client::ErrorKind::kRefused, "local_failure", std::move(message)};
}

// Returns "HOST to DESTINATION" for the value of a status key.
std::string describe_holder(const std::string& value) {
  nlohmann::json status = nlohmann::json::parse(value, nullptr, false);
  if (!status.is_object()) return "an unknown host";
  return fmt::format("{} to {}", status["host"].dump(), status["destination"].dump());
}

// Reads only the beginning of the file.  Returns false if it cannot be read.
bool is_encrypted(Destination& destination, const std::string& path) {
  seal::FileReader reader(nullptr, "--key-file");
  const auto stop = [](Bytes) { return Status(Code::kCancelled, "the file is not encrypted"); };
  Status fed;
  static_cast<void>(
      destination.read(path, [&](Bytes piece) { return fed = reader.feed(piece, stop); }));
  return fed.code() == Code::kInvalid;
}

// The threads of an active agent.
struct Writers {
  Writers(std::unique_ptr<Session> new_session, uint64_t revision)
      : session(std::move(new_session)), recorder(*session, revision), bases(*session) {}

  const std::unique_ptr<Session> session;
  Recorder recorder;
  BaseTaker bases;
};

// Holds the status key, and runs the writers while no other agent holds it.  The key only avoids
// duplicate work: the files of two agents never contradict each other.
class Agent {
 public:
  Agent(const AgentOptions& options, Monitor& monitor, client::Client client)
      : options_(options),
        monitor_(monitor),
        key_(std::string(kStatusPrefix) + options.name),
        destination_(Destination::open(options.destination).value()->name()),
        client_(std::move(client)) {}

  Failure tick();
  Failure finish();

 private:
  Failure follow_new_cluster(const client::Error& error);
  void stand_by(const client::Item& holder);
  // `mod_revision` is that of the status key, or 0 if it does not exist.
  client::Result<client::PutResult> write_status(uint64_t mod_revision);
  Failure start_writers(const std::string& cluster);
  void stop_writers();

  const AgentOptions& options_;
  Monitor& monitor_;
  const std::string key_, destination_;
  client::Client client_;
  uint64_t lease_ = 0;
  uint64_t holder_lease_ = 0;     // of the agent for which this one stands by
  uint64_t status_revision_ = 0;  // of this agent's last write
  std::optional<Writers> writers_;
};

Failure Agent::tick() {
  const auto current = read_current(client_, key_);
  if (!current) {
    if (current.error().code == "wrong_cluster" && options_.client.cluster.empty())
      return follow_new_cluster(current.error());
    monitor_.log_failure("read " + key_, current.error());
    return monitor_.fatal_error();
  }
  const std::vector<client::Item>& items = current->results.front().items;
  // This happens if the cluster is started from a copy of its disks.  It then reuses revisions.
  if ((items.empty() ? current->revision : items.front().mod_revision) < status_revision_) {
    stop_writers();
    return local_error(fmt::format(
        "the cluster has returned to an earlier state, and has lost revision {}: move {}/{} away, "
        "because its files are from another history",
        status_revision_, destination_, current->info.cluster));
  }
  if (!items.empty() && items.front().lease != 0 && items.front().lease != lease_) {
    stand_by(items.front());
    return std::nullopt;
  }
  const auto written = write_status(items.empty() ? 0 : items.front().mod_revision);
  if (!written && written.error().kind == client::ErrorKind::kConditionFailed) return std::nullopt;
  if (written) status_revision_ = written->revision;
  // A cluster that refuses writes, for example with a full disk, still gets its backups.
  if (!written) monitor_.log_failure("write " + key_, written.error());
  if (Failure fatal = monitor_.fatal_error()) return fatal;
  if (writers_) {
    writers_->recorder.check_progress(current->revision);
    return std::nullopt;
  }
  const Failure failure = start_writers(current->info.cluster);
  // The status can now report the stored files.
  return writers_ ? tick() : failure;
}

Failure Agent::follow_new_cluster(const client::Error& error) {
  monitor_.log("the servers now belong to another cluster: " + error.message);
  if (writers_) writers_->recorder.flush(0, Clock::now() + kFlushTimeout);
  stop_writers();
  lease_ = status_revision_ = 0;
  auto client = client::Client::create(options_.client);
  if (!client) return client.error();
  client_ = std::move(*client);
  return std::nullopt;
}

void Agent::stand_by(const client::Item& holder) {
  stop_writers();
  if (std::exchange(holder_lease_, holder.lease) == holder.lease) return;
  monitor_.log(
      fmt::format("standing by: another agent writes the backup '{}' from {}. For a second "
                  "backup, use another --name",
                  options_.name, describe_holder(holder.value)));
}

client::Result<client::PutResult> Agent::write_status(uint64_t mod_revision) {
  if (lease_ != 0) {
    const auto renewed = client_.keep_alive(lease_);
    if (!renewed && renewed.error().kind != client::ErrorKind::kNotFound) return renewed.error();
    if (!renewed) lease_ = 0;
  }
  if (lease_ == 0) {
    const auto granted = client_.grant_lease(patience_of(options_));
    if (!granted) return granted.error();
    lease_ = granted->id;
  }
  client::Condition unchanged{.mod_revision = {}, .absent = mod_revision == 0};
  if (mod_revision != 0) unchanged.mod_revision = mod_revision;
  return client_.put(key_, monitor_.status_json(destination_), unchanged, {.lease = lease_});
}

Failure Agent::start_writers(const std::string& cluster) {
  auto session = std::make_unique<Session>(options_, monitor_, cluster);
  const Result<Contents> contents = read_contents(*session->destination);
  if (!contents) return local_error(contents.status().message());
  // Read this after the listing, so that no stored file can have a later revision.
  const auto current = read_current(client_);
  if (!current) {
    monitor_.log_failure("read the revision", current.error());
    return monitor_.fatal_error();
  }
  const Catalog catalog = contents->of(cluster);
  const BaseFile base = catalog.bases.empty() ? BaseFile() : catalog.bases.back();
  if (!options_.key && !catalog.bases.empty() &&
      is_encrypted(*session->destination, catalog.path_of(base))) {
    return local_error(
        fmt::format("the backups in {}/{} are encrypted: pass --key-file, or use another "
                    "destination for backups without encryption",
                    destination_, cluster));
  }
  uint64_t stored = 0;
  for (const ChangeFile& file : catalog.changes) stored = std::max(stored, file.last);
  if (std::max(stored, base.revision) > current->revision) {
    return local_error(fmt::format(
        "{}/{} has files up to revision {}, but the cluster is only at revision {}: they are from "
        "another history, so move that folder away",
        destination_, cluster, std::max(stored, base.revision), current->revision));
  }
  const Result<Chain> chain = catalog.newest_chain();
  monitor_.set_base(base);
  monitor_.stored_revision = stored;
  monitor_.changes_time_ms = chain ? chain->last_time_ms() : 0;
  if (!chain || chain->last_revision() < stored) session->require_base(current->revision);
  const uint64_t revision = stored != 0 ? stored : chain ? base.revision : current->revision;
  monitor_.log(fmt::format("writing backups to {}/{}, {}, with the changes after revision {}",
                           destination_, cluster, options_.key ? "encrypted" : "NOT encrypted",
                           revision));
  writers_.emplace(std::move(session), revision);
  monitor_.is_active = true;
  holder_lease_ = 0;
  return std::nullopt;
}

void Agent::stop_writers() {
  monitor_.is_active = false;
  writers_.reset();
}

Failure Agent::finish() {
  Failure failure;
  if (writers_ && !monitor_.fatal_error()) {
    const auto current = read_current(client_);
    monitor_.log("stopping: storing the remaining changes");
    if (!writers_->recorder.flush(current ? current->revision : 0, Clock::now() + kFlushTimeout))
      failure = local_error("stopped before the last changes were stored: start the agent again");
  }
  stop_writers();
  // A standby can then take over at once.  Otherwise the lease expires.
  if (lease_ != 0) static_cast<void>(client_.revoke_lease(lease_));
  return failure;
}

}  // namespace

std::optional<client::Error> run_agent(const AgentOptions& options, std::ostream& log,
                                       const AgentWait& wait) {
  Monitor monitor(options, log);
  std::unique_ptr<MetricsServer> metrics;
  if (!options.metrics_address.empty()) {
    auto started = MetricsServer::start(options.metrics_address, monitor);
    if (!started) return local_error(started.status().message());
    metrics = std::move(*started);
  }
  auto client = client::Client::create(options.client);
  if (!client) return client.error();
  Agent agent(options, monitor, std::move(*client));
  Failure failure;
  do {
    failure = agent.tick();
  } while (!failure && wait(Clock::now() + tick_of(options)));
  const Failure unfinished = agent.finish();
  return failure ? failure : unfinished;
}

}  // namespace kvstore::backup
