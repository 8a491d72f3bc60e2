#include "backup/agent/agent.hpp"

#include <deque>
#include <random>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "backup/agent/base_taker.hpp"
#include "backup/agent/history_check.hpp"
#include "backup/agent/owners.hpp"
#include "backup/agent/recorder.hpp"
#include "backup/store.hpp"
#include "common/cluster.hpp"
#include "common/metrics_server.hpp"
#include "common/plaintext.hpp"
#include "lib/cluster_pin.hpp"
#include "seal/sealed_file.hpp"

namespace kvstore::backup {
namespace {

constexpr size_t kOwnLeasesMax = 16;
using Failure = std::optional<client::Error>;

// Backups belong to one cluster, so the agent does not follow a planned switch.
client::Result<client::Client> create_pinned(client::ClientOptions options) {
  if (options.cluster.empty()) options.cluster = client::kFirstCluster;
  return client::Client::create(options);
}

// The time for storing the remaining changes at the end.
constexpr std::chrono::seconds kFlushTimeout{30};
// The time for the last base.  The sum must be below TimeoutStopSec of the service.
constexpr std::chrono::seconds kLastBaseTimeout{20};
// A failed probe ends an agent that has just started, which one failed request must not do.
constexpr int kProbeAttempts = 3;

// The fields of another agent's status key.
struct HolderStatus {
  explicit HolderStatus(const std::string& value) {
    auto status = sdk::parse_json<nlohmann::json>(value, {.depth_max = 8, .elements_max = 256});
    if (!status.is_object()) return;
    if (status["host"].is_string() && status["destination"].is_string())
      place = fmt::format("{} to {}", status["host"].dump(), status["destination"].dump());
    if (status["cluster_id"].is_string()) cluster = status["cluster_id"];
    if (status["base_time_ms"].is_number_unsigned()) base_time_ms = status["base_time_ms"];
  }

  // A restore or a mirror brings along the key of another cluster's agent.
  bool is_restored_into(const std::string& current) const {
    return !cluster.empty() && cluster != current;
  }

  std::string place = "an unknown host";
  std::string cluster;  // empty for an agent of an earlier release
  uint64_t base_time_ms = 0;
};

// Reads the beginning of the newest file that is not damaged there.
template <typename File>
Result<bool> is_encrypted(Destination& destination, const Catalog& catalog,
                          const std::vector<File>& files) {
  for (auto file = files.rbegin(); file != files.rend(); ++file) {
    seal::FileReader reader(nullptr, kKeyOption);
    bool is_plain = false;
    const auto stop = [&](Bytes start) {
      is_plain = start == "KVSFILE\n" || start == "KVSCHNG\n";
      return Status(Code::kEnd);
    };
    Status fed;
    const Status read = destination.read(
        catalog.path_of(*file), [&](Bytes piece) { return fed = reader.feed(piece, stop); });
    if (fed.ok() && !read.ok()) return read;
    if (is_plain || fed.code() == Code::kInvalid) return !is_plain;
  }
  return false;
}

// INVALID if the files or the other backups in the folder need another key than this agent's.
Status check_keys(Destination& destination, const Catalog& catalog, const AgentOptions& options) {
  if (Status s = options.key ? Status() : check_unencrypted(destination, catalog); !s.ok())
    return s;
  // Backups that already share the folder must be able to change their key one after the other.
  const bool is_owner = std::ranges::count(catalog.owners, options.name, &OwnerFile::owner) != 0;
  return is_owner ? Status() : read_other_owners(destination, catalog, options).status();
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
  Agent(const AgentOptions& options, Monitor& monitor, client::Client client,
        std::optional<client::Client> home)
      : options_(options),
        monitor_(monitor),
        key_(std::string(kStatusPrefix) + options.name +
             (home ? '/' + options.client.keyspace : "")),
        destination_(options.open_destination()->name()),
        cluster_(std::move(client)),
        home_(std::move(home)) {}

  Failure tick();
  Failure finish();

 private:
  // `current` is the result of reading the status key.
  Failure tick_on_primary(const client::TxnResult& current);
  Failure tick_on_standby(const client::TxnResult& current, const kv::MirrorStatus& role);
  Failure follow_new_cluster(const client::Error& error);
  Failure check_destination(const HolderStatus& holder, const std::string& cluster);
  void stand_by(const client::Item& holder);
  // `mod_revision` is that of the status key, or 0 if it does not exist.
  client::Result<client::PutResult> write_status(const std::string& cluster, uint64_t mod_revision);
  // Returns the status key, or nothing if `default` has it and does not respond.
  std::optional<std::vector<client::Item>> read_status(const client::TxnResult& current);
  // `status_revision` is that of the status key in `default`, or 0.  Requires `writers_`.
  void mark_time(uint64_t status_revision);
  client::Client& status_client() { return home_ ? *home_ : client_; }
  void release_key();
  Failure start_writers(const std::string& cluster);
  Failure fail_to_start(const Status& why);
  // Returns the revision after which the changes must be recorded.  Fails if the stored files are
  // from another history.  Leaves a gap after them if they may be.
  client::Result<uint64_t> resume_revision(Session& session, const Catalog& catalog);
  Failure store_remaining();
  void stop_writers();

  const AgentOptions& options_;
  Monitor& monitor_;
  const std::string key_, destination_;
  mirror::Cluster cluster_;
  client::Client& client_ = cluster_.client();
  std::optional<client::Client> home_;  // see AgentOptions::home
  uint64_t lease_ = 0;
  std::deque<uint64_t> own_leases_;  // the latest; a switch or a failover can bring one back
  uint64_t holder_lease_ = 0;        // of the agent for which this one stands by
  uint64_t holder_base_ms_ = 0;      // its last base that was found in the destination
  uint64_t status_revision_ = 0;     // of this agent's last write
  uint64_t epoch_ = 0;               // at the last tick
  bool has_started_ = false;         // it has been active or a standby
  size_t start_attempts_ = 0;
  uint64_t base_before_stall_ms_ = 0;  // a stalled agent may still store bases
  std::optional<Writers> writers_;
};

Failure Agent::tick() {
  if (Failure fatal = monitor_.fatal_error()) return fatal;
  const auto current = read_current(client_, key_);
  // A permission may still be missing until there is a base.
  if (!current || (writers_ && !writers_->session->is_base_required()))
    monitor_.is_failing = !current;
  if (!current) {
    if (current.error().code == "wrong_cluster" && options_.client.cluster.empty())
      return follow_new_cluster(current.error());
    monitor_.log_failure("read " + key_, current.error());
    return monitor_.fatal_error();
  }
  const auto role = cluster_.status();
  if (!role) {
    monitor_.log_failure("read the role of the cluster", role.error());
    return monitor_.fatal_error();
  }
  // Encryption is turned on by rebuilding one node after the other, while the agent runs.
  if (Failure failure = check_encryption(options_, client_)) {
    if (failure->code != tools::kPlaintextRefused) {
      monitor_.log_failure("read the status of the cluster", *failure);
      return monitor_.fatal_error();
    }
    stop_writers();
    return failure;
  }
  monitor_.has_reached_cluster = true;
  // A failover can lose the last status, and a switch back can follow before the next tick.
  if (std::exchange(epoch_, role->epoch) < role->epoch) status_revision_ = 0;
  return role->is_primary() ? tick_on_primary(*current) : tick_on_standby(*current, *role);
}

// The status key can neither be written nor expire here, so every agent is active.
Failure Agent::tick_on_standby(const client::TxnResult& current, const kv::MirrorStatus& role) {
  // The mirror may replace the key, and give the id of its lease to another client.
  const std::vector<client::Item>& items = current.results.front().items;
  if (items.empty() || items.front().lease != lease_) lease_ = 0;
  status_revision_ = 0;
  if (!writers_) return start_writers(current.info.cluster);
  writers_->recorder.check_progress(current.revision);
  // No write of the status key shows that the backup of an idle cluster is current.
  if (writers_->recorder.has_stored(role.head.revision) && !writers_->session->is_base_required()) {
    const uint64_t now_ms = tools::unix_time_ms();
    monitor_.changes_time_ms = now_ms - std::min(now_ms, role.current_lag_ms);
  }
  return std::nullopt;
}

std::optional<std::vector<client::Item>> Agent::read_status(const client::TxnResult& current) {
  const client::Result<client::TxnResult> read = home_ ? read_current(*home_, key_) : current;
  if (read) return read->results.front().items;
  return std::nullopt;  // the agent of `default` reports it
}

// Makes a revision without changes.  It follows the write of the status, and gets its time.
void Agent::mark_time(uint64_t status_revision) {
  uint64_t time_ms = tools::unix_time_ms();  // while `default` takes no writes
  const auto take_time = [&time_ms](const client::Change& change) {
    time_ms = change.time_ms;
    return false;
  };
  if (status_revision != 0) {
    const auto read =
        home_->history(client::KeyRange::of_key(key_),
                       {.limit = 1, .revision = status_revision, .keys_only = true}, take_time);
    if (!read) return monitor_.log_failure("read the history of " + key_, read.error());
  }
  client::Txn txn;
  txn.then_ops = {client::Operation::get(key_), client::Operation::put(key_, ""),
                  client::Operation::del(key_)};
  const auto marked = client_.txn(txn);
  if (!marked) return monitor_.log_failure("write " + key_, marked.error());
  status_revision_ = marked->revision;
  // An existing key has been deleted, which is a change with a time of its own.
  if (marked->results.front().items.empty())
    writers_->recorder.add_mark({marked->revision, marked->revision, time_ms});
}

Failure Agent::tick_on_primary(const client::TxnResult& current) {
  const std::vector<client::Item>& own = current.results.front().items;
  // This happens if the cluster is started from a copy of its disks.  It then reuses revisions.
  if ((own.empty() || home_ ? current.revision : own.front().mod_revision) < status_revision_) {
    stop_writers();
    return other_history(destination_, current.info.cluster, status_revision_);
  }
  const std::optional<std::vector<client::Item>> status = read_status(current);
  const std::vector<client::Item> items = status.value_or(std::vector<client::Item>());
  const bool is_stalled = writers_ && writers_->session->is_stalled();
  if (!is_stalled) base_before_stall_ms_ = monitor_.base_time_ms;
  if (!items.empty() && items.front().lease != 0 &&
      std::ranges::count(own_leases_, items.front().lease) == 0) {
    const HolderStatus holder(items.front().value);
    // The other agent may fail too, and the waiting changes may no longer be in the history.
    if (!holder.is_restored_into(current.info.cluster) &&
        (!is_stalled || holder.base_time_ms > base_before_stall_ms_)) {
      if (Failure failure = check_destination(holder, current.info.cluster)) return failure;
      stand_by(items.front());
      return std::nullopt;
    }
  }
  if (is_stalled) {
    if (lease_ != 0) monitor_.log("the files are not being stored: another agent may take over");
    release_key();
    writers_->recorder.check_progress(current.revision);
    return std::nullopt;
  }
  uint64_t home_revision = 0;
  if (status) {
    const auto written =
        write_status(current.info.cluster, items.empty() ? 0 : items.front().mod_revision);
    // The holder may have just released the key, and the next tick may be minutes away.
    if (!written && written.error().kind == client::ErrorKind::kConditionFailed) return tick();
    if (written) (home_ ? home_revision : status_revision_) = written->revision;
    // A cluster that refuses writes, for example with a full disk, still gets its backups.
    if (!written && !home_) monitor_.log_failure("write " + key_, written.error());
  }
  if (Failure fatal = monitor_.fatal_error()) return fatal;
  if (writers_) {
    if (home_) mark_time(home_revision);  // not earlier, because a mark hides a lost mark
    writers_->recorder.check_progress(current.revision);
    return std::nullopt;
  }
  const Failure failure = start_writers(current.info.cluster);
  // The status can now report the stored files.
  if (writers_) return tick();
  release_key();
  return failure;
}

Failure Agent::follow_new_cluster(const client::Error& error) {
  monitor_.log("the servers now belong to another cluster: " + error.message);
  if (writers_) writers_->recorder.flush(0, Clock::now() + kFlushTimeout);
  stop_writers();
  lease_ = status_revision_ = 0;
  auto client = create_pinned(options_.client);
  if (!client) return client.error();
  client_ = std::move(*client);
  return std::nullopt;
}

// Looks for the holder's base, because the name of a destination depends on the host.
Failure Agent::check_destination(const HolderStatus& holder, const std::string& cluster) {
  const bool has_new_base = options_.all_keyspaces && holder.base_time_ms > holder_base_ms_;
  if (has_started_ && !has_new_base) return std::nullopt;
  const std::unique_ptr<Destination> destination = options_.open_destination();
  const auto contents = read_contents(*destination);
  if (!contents) return has_new_base ? fail_to_start(contents.status()) : std::nullopt;
  const Catalog catalog = contents->of(cluster);
  const std::vector<BaseFile>& bases = catalog.bases;
  if (has_new_base && (bases.empty() || bases.back().time_ms < holder.base_time_ms)) {
    return mirror::refusal(
        fmt::format("another agent writes the backup '{}' from {}, and {} lacks its files: stop "
                    "that agent, or use another --name",
                    options_.name, holder.place, destination_),
        kBackedUpElsewhere);
  }
  holder_base_ms_ = holder.base_time_ms;
  // A wrong key must not end the agent only when it is needed.
  const Status keys = has_started_ ? Status() : check_keys(*destination, catalog, options_);
  return keys.code() == Code::kInvalid ? fail_to_start(keys) : std::nullopt;
}

void Agent::stand_by(const client::Item& holder) {
  stop_writers();
  has_started_ = true;
  monitor_.is_failing = false;
  if (std::exchange(holder_lease_, holder.lease) == holder.lease) return;
  monitor_.log(
      fmt::format("standing by: another agent writes the backup '{}' from {}. For a second "
                  "backup, use another --name",
                  options_.name, HolderStatus(holder.value).place));
}

client::Result<client::PutResult> Agent::write_status(const std::string& cluster,
                                                      uint64_t mod_revision) {
  if (lease_ != 0) {
    const auto renewed = status_client().keep_alive(lease_);
    if (!renewed && renewed.error().kind != client::ErrorKind::kNotFound) return renewed.error();
    if (!renewed) lease_ = 0;
  }
  if (lease_ == 0) {
    const auto granted = status_client().grant_lease(patience_of(options_));
    if (!granted) return granted.error();
    lease_ = own_leases_.emplace_back(granted->id);
    if (own_leases_.size() > kOwnLeasesMax) own_leases_.pop_front();
  }
  client::Condition unchanged{.mod_revision = {}, .absent = mod_revision == 0};
  if (mod_revision != 0) unchanged.mod_revision = mod_revision;
  return status_client().put(key_, monitor_.status_json(destination_, cluster), unchanged,
                             {.lease = lease_});
}

// A standby can then take over at once.  If this fails, the lease expires.
void Agent::release_key() {
  if (lease_ != 0) static_cast<void>(status_client().revoke_lease(std::exchange(lease_, 0)));
}

// At the first start, the cause is probably a wrong setting.
Failure Agent::fail_to_start(const Status& why) {
  if (!has_started_ || why.code() == Code::kInvalid) return local_error(why.message());
  monitor_.log_failure("read the backups", why.message());
  return std::nullopt;
}

client::Result<uint64_t> Agent::resume_revision(Session& session, const Catalog& catalog) {
  // Read this after the listing, so that no stored file can have a later revision.
  const auto current = read_current(client_);
  if (!current) return current.error();
  const uint64_t stored = monitor_.stored_revision, base = monitor_.base_revision;
  const uint64_t newest = std::max(stored, base);
  if (newest > current->revision) {
    return local_error(fmt::format(
        "{}/{} has files up to revision {}, but the cluster is only at revision {}: they are from "
        "another history, so move that folder away",
        destination_, session.cluster, newest, current->revision));
  }
  const size_t server = start_attempts_++;
  client::Result<History> changes = History::kUnknown;
  if (stored != 0) changes = compare_history(session, server, catalog);
  if (!changes) return changes.error();
  if (*changes == History::kOther) return other_history(destination_, session.cluster, stored);
  const auto all = base > stored ? compare_history(session, server, catalog.bases.back()) : changes;
  if (!all) return all.error();

  const Result<Chain> chain = catalog.newest_chain();
  if (*all != History::kSame || !chain || chain->last_revision() < stored)
    session.require_base(current->revision);
  const uint64_t revision = *all != History::kSame       ? current->revision
                            : *changes == History::kSame ? stored
                                                         : base;
  if (const uint64_t end = stored != 0 ? stored : base; end != 0 && end < revision) {
    ++monitor_.gaps;
    monitor_.log(
        fmt::format("gap: revision {} cannot be found in the history of the cluster (history.*), "
                    "so the changes continue after {}",
                    end, revision));
  }
  return revision;
}

Failure Agent::start_writers(const std::string& cluster) {
  auto session = std::make_unique<Session>(options_, monitor_, cluster);
  const Result<Contents> listed = read_contents_of(*session->destination, cluster);
  if (!listed) return fail_to_start(listed.status());
  Catalog catalog = listed->of(cluster);
  if (Status s = check_keys(*session->destination, catalog, options_); !s.ok())
    return fail_to_start(s);
  // The history has no revision with the time of such a file.
  std::erase_if(catalog.changes, [](const ChangeFile& file) { return file.has_only_rules(); });
  uint64_t stored = 0;
  for (const ChangeFile& file : catalog.changes) stored = std::max(stored, file.last);
  const Result<Chain> chain = catalog.newest_chain();
  monitor_.set_base(chain ? chain->base : BaseFile());
  monitor_.stored_revision = stored;
  monitor_.changes_time_ms = chain ? chain->last_time_ms() : 0;
  const client::Result<uint64_t> revision = resume_revision(*session, catalog);
  if (!revision) {
    if (revision.error().code == "local_failure") return revision.error();
    monitor_.log_failure("compare the backups with the cluster", revision.error());
    return monitor_.fatal_error();
  }
  monitor_.log(fmt::format("writing backups to {}/{}, {}, with the changes after revision {}",
                           destination_, cluster, options_.key ? "encrypted" : "NOT encrypted",
                           *revision));
  writers_.emplace(std::move(session), *revision);
  monitor_.is_active = has_started_ = true;
  holder_lease_ = 0;
  return std::nullopt;
}

void Agent::stop_writers() {
  monitor_.is_active = false;
  writers_.reset();
  monitor_.has_key_conflict = false;
}

Failure Agent::store_remaining() {
  const auto current = read_current(client_);
  monitor_.is_failing = !current;
  const uint64_t revision = current ? current->revision : 0;
  monitor_.log("stopping: storing the remaining changes");
  if (!writers_->recorder.flush(revision, Clock::now() + kFlushTimeout))
    return local_error("stopped before the last changes were stored: start the agent again");
  const Clock::time_point deadline = Clock::now() + kLastBaseTimeout;
  if (current ? !writers_->bases.finish(client_, deadline)
              : writers_->bases.has_unsaved_settings()) {
    return local_error(fmt::format("stopped before a base {} was stored: start the agent again",
                                   writers_->session->is_base_required()
                                       ? "for the recorded changes"
                                       : "that is known to have the current users, roles and "
                                         "namespaces"));
  }
  // The next agent can compare changes with the history more exactly than a base.
  if (current && monitor_.base_revision > revision)
    writers_->recorder.flush(monitor_.base_revision, deadline);
  return std::nullopt;
}

Failure Agent::finish() {
  const Failure failure = writers_ && !monitor_.fatal_error() ? store_remaining() : std::nullopt;
  stop_writers();
  release_key();
  const Failure fatal = monitor_.fatal_error();
  return fatal ? fatal : failure;
}

}  // namespace

Result<Contents> read_contents_of(Destination& destination, const std::string& cluster) {
  Result<Contents> contents = read_contents(destination);
  if (!contents) return contents;
  const Catalog catalog = contents->of(cluster);
  if (!catalog.bases.empty() || !catalog.changes.empty()) return contents;
  for (int attempt = 1;; ++attempt) {
    const Result<std::vector<StoredFile>> files = destination.list_with_probe(
        fmt::format("{}/{}.{:08x}{}", cluster, VerifiedFile{0, 0, tools::unix_time_ms()}.name(),
                    std::random_device()(), kPartSuffix));
    if (files) return classify(*files);
    if (attempt == kProbeAttempts) return files.status();
  }
}

std::optional<client::Error> check_encryption(const AgentOptions& options, client::Client& client) {
  return options.key || options.allows_plaintext ? std::nullopt : tools::check_plaintext(client);
}

Status check_unencrypted(Destination& destination, const Catalog& catalog) {
  // An agent with a key may have stored either kind of file first.
  Result<bool> needs_key = is_encrypted(destination, catalog, catalog.bases);
  if (needs_key && !*needs_key) needs_key = is_encrypted(destination, catalog, catalog.changes);
  if (!needs_key || !*needs_key) return needs_key.status();
  return invalid(
      fmt::format("the backups in {}/{} are encrypted: pass --key-file, or use another "
                  "destination for backups without encryption",
                  destination.name(), catalog.cluster));
}

std::optional<client::Error> run_agent(const AgentOptions& options, const AgentLog& log,
                                       const AgentWait& wait) {
  Monitor monitor(options, log);
  const auto metrics = tools::MetricsServer::start(options.metrics_address, [&] {
    const tools::MetricGroup group{{{"name", options.name}}, monitor.metrics()};
    return tools::render_metrics("kvstore_backup_", {group});
  });
  if (!metrics) return local_error(metrics.status().message());
  return run_monitored_agent(options, monitor, wait);
}

std::optional<client::Error> run_monitored_agent(const AgentOptions& options, Monitor& monitor,
                                                 const AgentWait& wait) {
  auto client = create_pinned(options.client);
  if (!client) return client.error();
  std::optional<client::Client> home;
  if (options.home) {
    auto created = create_pinned(*options.home);
    if (!created) return created.error();
    home.emplace(std::move(*created));
  }
  Agent agent(options, monitor, std::move(*client), std::move(home));
  Failure failure;
  do {
    failure = agent.tick();
  } while (!failure && wait(Clock::now() + tick_of(options)));
  const Failure unfinished = agent.finish();
  return failure ? failure : unfinished;
}

}  // namespace kvstore::backup
