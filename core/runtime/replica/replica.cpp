#include "runtime/replica/replica.hpp"

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/layout.hpp"
#include "runtime/clock.hpp"
#include "runtime/disk/holdings_file.hpp"
#include "runtime/disk/startup_checks.hpp"
#include "runtime/node_info.hpp"
#include "runtime/stores/recovery.hpp"
#include "runtime/stores/state_migration.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kBackupSearchIntervalMs = 10'000;  // agents write their status as often
constexpr uint64_t kIdleFileCheckMs = 2'000;

}  // namespace

Replica::Replica(const ReplicaOptions& options, Services* services, Wiring wiring)
    : options_(options),
      services_(services),
      wiring_(std::move(wiring)),
      raft_thread_(options_.tick_ms, wiring_.loop) {}

// ---- Starting

Status Replica::claim(bool is_fresh, bool restores) {
  Result<std::vector<raft::Holding>> holdings = read_holdings(options_.data_dir);
  if (!holdings) return holdings.status();
  holdings_ = std::move(*holdings);
  return stores_.claim(options_, is_fresh, restores);
}

Status Replica::open(const KeyringFile& keys) {
  Status status = stores_.open(options_, keys, &log_store_, &state_store_);
  copies_values_ = status.ok() && !state_store_.shares_values();
  return status;
}

Status Replica::check_is_new() {
  return check_stores_are_new(options_.data_dir, log_store_, &state_store_);
}

Status Replica::restore(const RestoreFile& from, const MemberInfo& self, IdentityFile* file) {
  // The new cluster will rise to the highest level, and the restored values should benefit.
  if (!options_.node.hold_feature_level)
    stores_.upgrade_state(options_.node.feature_level_max, &state_store_);
  return restore_cluster(options_.data_dir, from, self, file, &log_store_, &state_store_);
}

Status Replica::start(const Role& role) {
  Start start;
  start.options = options_.node;
  start.options.has_client_certificates = options_.auth.client_certificates;
  start.options.awaits_first_catch_up = [this] { return engine_->gate().catching_up(); };
  start.options.report_load = [this](Bytes sort) {
    return engine_->load().report(sort, boot_time_ns());
  };
  start.options.raft.id = role.identity.id;
  if (start.options.raft.seed == 1) start.options.raft.seed = make_node_id().value;
  start.identity = role.identity;
  const Suspicion suspicion = read_suspicion(options_.data_dir);
  start.integrity.damage = suspicion.damage;
  start.integrity.problem = suspicion.dispute;
  if (role.link != nullptr) role.link->prepare(&start);
  if (Status s = start_log(start.identity.id); !s.ok()) return s;
  if (Status s = recover_node(&start); !s.ok()) return s;
  const Result<uint64_t> rules_change = find_rules_change(log_store_, machine_->applied_index());
  if (!rules_change) return rules_change.status();
  build_workers(start.identity.id, role);
  engine_->gate().expect_rules_change(*rules_change);
  start.applied = AppliedReport::of(machine_.get());
  TransportPort* const peers = role.link != nullptr ? role.link : wiring_.peers;
  const Ports ports{&services_->clock, &raft_thread_, log_thread_.get(), apply_thread_.get(), peers,
                    snapshots_.get(),  this,          &*repair_};
  node_ = std::make_unique<Node>(std::move(start), ports);
  if (role.link != nullptr) {
    role.link->attach(node_.get());
  } else {
    controller_ =
        &node_->supervise<Controller>(role.cluster, make_cluster_id(), wiring_.on_topology);
  }
  repair_->mender().set_alone(node_->is_alone());
  if (role.is_removed) node_->on_removed();
  metrics_ =
      std::make_unique<NodeMetrics>(options_.metrics, wiring_.peer_metrics,
                                    controller_ != nullptr ? &controller_->monitor() : nullptr,
                                    options_.has_etcd_metrics && options_.group == 0);
  if (node_->failed()) return {Code::kCorrupt, "the recorded membership is damaged"};
  start_threads();
  return Status();
}

Status Replica::start_log(raft::NodeId self) {
  LogThread::Callbacks callbacks;
  callbacks.persisted = [this](uint64_t sequence) {
    raft_thread_.dispatch([this, sequence] { node_->on_persisted(sequence); });
  };
  callbacks.loaded = [this](raft::EntriesLoaded loaded) {
    post([loaded = std::move(loaded)](Node& node) mutable { node.on_loaded(std::move(loaded)); });
  };
  callbacks.fatal = std::bind_front(&Replica::on_failure, this);
  callbacks.on_failed_read = std::bind_front(&Replica::on_failed_read, this);
  callbacks.contain = wiring_.contain;
  log_thread_ = std::make_unique<LogThread>(&log_store_, self, wiring_.log_writer, &services_->pool,
                                            std::move(callbacks));
  return log_thread_->start();
}

Status Replica::recover_node(Start* start) {
  if (Status s = migrate_stores(&log_store_, &state_store_); !s.ok()) return s;
  // Open the state machine first. It rejects data from a newer version before recover() can change
  // the log.
  Result<std::unique_ptr<kv::StateMachine>> opened =
      kv::StateMachine::open(&state_store_, options_.node.feature_level_max);
  if (!opened) return opened.status();
  machine_ = std::move(*opened);
  state_store_.set_hints(&services_->version_hints);
  machine_->observe_keys(&key_counts_);
  stores_.upgrade_state(machine_->feature_level(), &state_store_);
  Result<raft::Restored> restored =
      recover(&log_store_, &state_store_, options_.node.raft.entry_cache_bytes);
  if (!restored) return restored.status();
  if (Status s = raft::check_restored(start->options.raft, *restored); !s.ok()) return s;
  known_commit_ = restored->hard_state.commit;
  start->restored = std::move(*restored);
  start->restored.holdings = std::move(holdings_);
  return Status();
}

ApplyThread::Callbacks Replica::apply_callbacks() {
  ApplyThread::Callbacks callbacks;
  callbacks.applied = [this](const AppliedReport& r) {
    stores_.upgrade_state(machine_->feature_level(), &state_store_);
    raft_thread_.dispatch([this, r] { node_->on_applied(r); });
  };
  callbacks.advanced = [this](uint64_t revision) { watches_->advanced(revision); };
  callbacks.compacting = [this](uint64_t revision) { watches_->await_live_scan(revision); };
  callbacks.synced = [this](raft::LogId durable) {
    post([durable](Node& node) { node.on_state_synced(durable); });
  };
  callbacks.hashed = [this](uint64_t index, const Result<kv::StateHash>& hash) {
    post([index, hash](Node& node) {
      hash ? node.on_state_hash(*hash) : node.on_hash_failed(index);
    });
    if (kv::is_damage(hash.status())) return on_failed_read(hash.status());
    if (!hash) KVS_LOG(kWarn, "state", "cannot hash a checkpoint: {}", hash.status().to_string());
  };
  callbacks.on_failed_read = std::bind_front(&Replica::on_failed_read, this);
  callbacks.fatal = std::bind_front(&Replica::on_failure, this);
  return callbacks;
}

// Creates the parts that do the node's I/O. start_threads() starts them.
void Replica::build_workers(raft::NodeId self, const Role& role) {
  const FailedReadFn failed_read = std::bind_front(&Replica::on_failed_read, this);
  kv::WatchLimits watch_limits;
  watch_limits.lag_bytes_max = options_.limits.watch_lag_bytes_max;
  watches_ = std::make_unique<WatchService>(&state_store_, machine_.get(),
                                            options_.limits.watches_max, watch_limits, failed_read);
  engine_ = std::make_unique<Engine>(
      Engine::Parts{&raft_thread_, &state_store_, machine_.get(), &key_counts_, watches_.get(),
                    &services_->clock, &services_->budgets, &services_->gate_resources,
                    options_.metrics_text, failed_read, options_.audit, role.owner,
                    &services_->pool},
      options_);
  holdings_writer_.emplace(&services_->pool);
  backup_search_.emplace(&services_->pool);
  repair_.emplace(
      options_.data_dir, &log_store_, &state_store_, machine_.get(), services_,
      [this] { return apply_thread_->sync_now().status(); }, std::bind_front(&Replica::post, this));
  apply_thread_ = std::make_unique<ApplyThread>(&state_store_, machine_.get(), &*repair_,
                                                &services_->pool, apply_callbacks());
  SnapshotStreams::Parts parts;
  parts.raft_thread = &raft_thread_;
  parts.transport = &services_->transport;
  parts.state = &state_store_;
  parts.apply = apply_thread_.get();
  parts.log = log_thread_.get();
  parts.pool = &services_->pool;
  parts.self = self;
  parts.link = role.link;
  parts.slots = services_->snapshot_slots;
  parts.chunk_timeout_ms = options_.snapshot_chunk_timeout_ms;
  parts.finish_timeout_ms = options_.snapshot_finish_timeout_ms;
  parts.cluster = [this] {
    auto view = engine_->view();
    return view ? view->cluster : wire::ClusterId{};
  };
  parts.is_host_only = [this] { return engine_->is_host_only(); };
  parts.on_feature_level = [this](uint32_t level) { stores_.upgrade_state(level, &state_store_); };
  parts.on_failed_read = failed_read;
  snapshots_ = std::make_unique<SnapshotStreams>(std::move(parts));
}

void Replica::start_threads() {
  watches_->start();
  node_->share_sessions(engine_->gate().sessions());
  apply_thread_->start();
  snapshots_->start(node_.get());
  if (controller_ != nullptr) wiring_.on_controller(controller_);
  raft_thread_.start(node_.get(), [this] {
    metrics_->update(*node_, *engine_, services_->clock.now_ms());
    repair_->mender().set_alone(node_->is_alone());
    engine_->after_round(*node_);
    wiring_.after_round(*node_);
  });
  is_running_ = true;
}

// ---- Running

void Replica::post(std::function<void(Node&)> fn) {
  raft_thread_.post([this, fn = std::move(fn)] { fn(*node_); });
}

void Replica::publish(const NodeView& view) {
  engine_->publish(std::make_shared<const NodeView>(view));
}

uint64_t Replica::disk_bytes_needed() const {
  return log_store_.disk_bytes_needed() + state_store_.disk_bytes_needed();
}

uint64_t Replica::disk_bytes_for_deletes() const {
  if (!copies_values_) return 0;
  const uint64_t batch_bytes = options_.limits.txn_ops_max * kv::kPartBytes;
  return std::min(keyspace_bytes_.load(), std::max(kv::kTxnHistoryBytesMax, batch_bytes));
}

void Replica::on_disk_use(const DiskUse& use, const DiskPressure& pressure) {
  watch_files();
  repair_->views().expire();
  engine_->set_disk_low(pressure.is_low);
  if (pressure.is_low) release_idle_views(&engine_->view_holders());
  raft_thread_.post_lazily([this, use, pressure] {
    metrics_->set_disk({use.free_bytes, use.used_bytes[0], use.used_bytes[1]});
    node_->parts().reserve.set_bystander(pressure.is_bystander);
    node_->on_disk_space(use.free_bytes, pressure.needed_bytes);
    node_->on_state_bytes(use.used_bytes[1]);
    keyspace_bytes_ = node_->applied().stored_bytes;
    if (options_.find_backup_time) search_backups_if_due();
  });
}

// The search runs on the pool, because a store may have to skip many deleted keys.
void Replica::search_backups_if_due() {
  const wire::ClusterId cluster = node_->identity().cluster;
  // Keyspaces search at different moments, so that they need few threads of the pool.
  const uint64_t offset_ms = kBackupSearchIntervalMs * cluster[0] / 256;
  const uint64_t interval = (services_->clock.now_ms() + offset_ms) / kBackupSearchIntervalMs;
  if (std::exchange(backup_search_interval_, interval) == interval) return;
  backup_search_->replace([this, cluster] {
    const Result<wire::BackupTimes> time =
        options_.find_backup_time(state_store_, cluster, services_->clock.wall_ms());
    if (time) return post([times = *time](Node& node) { node.on_backup_times(times); });
    if (kv::is_damage(time.status())) on_failed_read(time.status());
  });
}

void Replica::save_holdings(std::vector<raft::Holding> holdings) {
  if (wiring_.on_holdings) wiring_.on_holdings(holdings);
  holdings_writer_->replace([this, holdings = std::move(holdings)] {
    const Status written = write_holdings(options_.data_dir, holdings);
    if (written.code() == Code::kIo)
      return on_failure(written);  // the disk can no longer be trusted
    if (!written.ok()) KVS_LOG(kWarn, "server", "{}", written.to_string());
  });
}

Status Replica::forget_holdings() {
  holdings_writer_->stop();
  return remove_durable_file(options_.data_dir, layout::kHoldings);
}

Status Replica::check_files() const {
  Status status = stores_.check_in_place();
  if (status.ok()) status = log_store_.check_files();
  if (status.ok()) status = state_store_.check_files();
  return status.code() == Code::kCorrupt ? status : Status();
}

// An idle replica acknowledges nothing, so it need not spend the system calls.
void Replica::watch_files() {
  const uint64_t now_ms = services_->clock.now_ms(), index = machine_->applied_index();
  if (std::exchange(watched_index_, index) == index && now_ms < next_watch_ms_) return;
  next_watch_ms_ = now_ms + kIdleFileCheckMs;
  const Status found = check_files();
  if (found.ok() && !has_lost_files_) return;
  has_lost_files_ = true;
  post([problem = found.message()](Node& node) { node.on_lost_files(problem); });
}

// If the files are gone, a stop would lose what only this process still has.
void Replica::on_failure(const Status& why) {
  const Status found = engine_ ? check_files() : Status();
  if (found.ok()) return wiring_.fatal(why);
  has_lost_files_ = true;
  post([problem = found.message()](Node& node) { node.on_lost_files(problem); });
}

void Replica::on_failed_read(const Status& why) {
  post([why](Node& node) { node.on_failed_read(why); });
}

void Replica::cancel_streams() {
  engine_->stop_blobs();
  watches_->cancel_all();
}

void Replica::fail(const Status& why) {
  post([why](Node& node) { node.fail(why); });
  if (engine_) engine_->stop_blobs();
}

// ---- Stopping

void Replica::begin_drain() {
  if (is_running_) post(&Node::begin_shutdown);
}

void Replica::end_drain(uint64_t deadline_ms) {
  if (!is_running_) return;
  auto may_stop = std::make_shared<std::atomic<bool>>(false);
  wait_until(deadline_ms - std::min(deadline_ms, services_->clock.now_ms()), [&] {
    post([may_stop](const Node& node) { *may_stop = node.may_stop(); });
    return may_stop->load();
  });
  fail(Status(Code::kClosed, "the node is shutting down"));
  *wiring_.stop_step = "the cancellation of watches";
  cancel_streams();
}

void Replica::stop_serving() {
  *wiring_.stop_step = "the plugin statistics";
  log_statistics("log", log_store_);
  log_statistics("state", state_store_);
  *wiring_.stop_step = "the access checks";
  if (engine_) engine_->stop();
  *wiring_.stop_step = "the watches";
  if (watches_) watches_->stop();
  if (snapshots_) snapshots_->begin_stop();
  if (repair_) repair_->mender().stop();
}

void Replica::stop_threads() {
  std::atomic<const char*>& step = *wiring_.stop_step;
  step = "the snapshot streams";
  if (snapshots_) snapshots_->stop();
  step = "the raft thread";
  raft_thread_.stop();
  step = "the apply thread";
  if (apply_thread_) apply_thread_->stop();
  step = "the state hasher";
  if (apply_thread_) apply_thread_->stop_hashing();
  repair_.reset();
  step = "the search for backups";
  if (backup_search_) backup_search_->stop();
  step = "the writer of acknowledged.json";
  if (holdings_writer_) holdings_writer_->stop();
  step = "the log thread";
  if (log_thread_) log_thread_->stop();
  is_running_ = false;
  step = "the cancellation of remaining requests";
  node_.reset();  // fails requests left by a stuck thread, so the front ends must still exist
}

void Replica::release() {
  snapshots_.reset();
  apply_thread_.reset();
  log_thread_.reset();
  engine_.reset();
  watches_.reset();
  machine_.reset();
}

void Replica::close() {
  *wiring_.stop_step = "the closing of the state store";
  state_store_.close();
  *wiring_.stop_step = "the closing of the log store";
  log_store_.close();
}

}  // namespace kvstore::node::runtime
