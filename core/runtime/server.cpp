#include "runtime/server.hpp"

#include <chrono>
#include <thread>

#include <fmt/format.h>

#include "base/log.hpp"
#include "runtime/addresses.hpp"
#include "runtime/damage_mark.hpp"
#include "runtime/holdings_file.hpp"
#include "runtime/listen_check.hpp"
#include "runtime/node_info.hpp"
#include "runtime/recovery.hpp"
#include "runtime/server_impl.hpp"
#include "runtime/startup_checks.hpp"
#include "runtime/state_migration.hpp"

namespace kvstore::node::runtime {
namespace {

using std::chrono::milliseconds;

// Limit on the wait for the log's replay at startup, so that a slow disk does not hide the probes.
constexpr uint64_t kReplayWaitMs = 5'000;

}  // namespace

// Adds the directory and the remedy to every corruption error, whichever component reports it.
Status Server::Impl::start() {
  Status s = start_parts();
  if (s.code() != Code::kCorrupt || s.reason() == Reason::kMarkedDamaged) return s;
  return {Code::kCorrupt, s.message() + "; " + rebuild_advice(options.data_dir)};
}

Status Server::Impl::start_parts() {
  const bool advertised = !options.advertise_address.empty();
  const std::string& address = advertised ? options.advertise_address : options.bind_address;
  if (is_wildcard(address)) {
    return {Code::kInvalid, fmt::format("other nodes cannot connect to {} address {}: set "
                                        "advertise_address to an address that they can reach",
                                        advertised ? "advertise" : "bind", address)};
  }
  Result<DataDirLock> locked = DataDirLock::acquire(options.data_dir);
  if (!locked) return locked.status();
  lock = std::move(*locked);
  if (Status s = check_no_replicas(options.data_dir); !s.ok()) return s;
  const Result<bool> requested = is_salvage_requested(options.data_dir);
  if (!requested) return requested.status();
  salvages = *requested;
  if (Status s = check_not_damaged(options.data_dir, salvages); !s.ok()) return s;
  if (Status s = load_identity(); !s.ok()) return s;
  if (Status s = salvages ? prepare_salvage() : Status(); !s.ok()) return s;
  Result<std::vector<raft::Holding>> holdings = read_holdings(options.data_dir);
  if (!holdings) return holdings.status();
  if (Status s = open_transport(); !s.ok()) return s;
  if (Status s = open_apis(); !s.ok()) return s;
  if (Status s = stores.claim(options, fresh, restore || restart_options); !s.ok()) return s;
  // All checks that can refuse the start belong above. Opening a store changes its files.
  ballast.release();
  warn_if_full(options.data_dir);
  if (Status s = keys.update(std::exchange(options.master_keys, {})); !s.ok()) return s;
  if (Status s = stores.open(options, keys, &log_store, &state_store); !s.ok()) return s;
  if (Status s = finish_first_start(); !s.ok()) return s;
  if (Status s = migrate_stores(&log_store, &state_store); !s.ok()) return s;
  if (Status s = build_node(std::move(*holdings)); !s.ok()) return s;
  start_threads();
  // The state may lag far behind the log, and stale reads and snapshots would show that.
  wait_until(salvages ? UINT32_MAX : kReplayWaitMs,
             [this] { return failed || machine->applied_index() >= known_commit.value; });
  return start_apis();
}

Status Server::Impl::prepare_salvage() {
  if (!identity.joined()) {
    return invalid(fmt::format("{0} has no data of a cluster to salvage: delete {0}/SALVAGE",
                               options.data_dir));
  }
  host.isolate();
  options.auth.stale_ms_max = 0;  // no leader will ever confirm the access rules
  return Status();
}

// A write is acknowledged before the followers learn that it is committed, so the end of the log
// may hold acknowledged writes. The outcome of any other entry there is unknown to its client.
Status Server::Impl::commit_whole_log(raft::Restored* restored) {
  if (Status s = mark_salvaged(options.data_dir); !s.ok()) return s;
  const raft::LogId last = restored->log.last();
  KVS_LOG(kWarn, "server", "salvaging the log up to term={} index={}: this node can never rejoin",
          last.term.value, last.index.value);
  restored->hard_state.commit = last.index;
  return Status();
}

Status Server::Impl::load_identity() {
  Result<std::optional<IdentityFile>> found = read_identity(options.data_dir);
  if (!found) return found.status();
  fresh = !found->has_value();
  const IdentityFile* known = fresh ? nullptr : &**found;
  if (Status s = keys.open(options.data_dir, known, options.master_keys); !s.ok()) return s;
  if (!options.node.initial_members.empty() && awaits_restore_voters(options.data_dir)) {
    restart_options = options;
    if (Status s = defer_restore(&options); !s.ok()) return s;
  } else {
    Result<std::optional<RestoreFile>> to_restore = find_restore_file(
        options.data_dir, known, options.node.bootstrap, options.master_keys.restore_key);
    if (!to_restore) return to_restore.status();
    restore = std::move(*to_restore);
  }
  if (fresh) {
    file.id = make_node_id();
    file.name = options.name;
    file.log_plugin = options.log.id;
    file.state_plugin = options.state.id;
    file.sealed = keys.keyring() != nullptr;
  } else {
    file = **found;
    if (file.name != options.name) {
      return {Code::kInvalid, fmt::format("the data directory {} belongs to node '{}', not '{}'",
                                          options.data_dir, file.name, options.name)};
    }
    if (Status s = check_engines(options, file); !s.ok()) return s;
    if (Status s = check_feature_level(options, file); !s.ok()) return s;
  }
  identity.cluster = file.cluster;
  identity.id = file.id;
  identity.name = file.name;
  for (const auto& [role, use] :
       {std::pair{"log", &options.log}, std::pair{"state", &options.state},
        std::pair{"transport", &options.transport}}) {
    identity.plugins.push_back(fmt::format("{}={}/{}", role, use->id, use->version));
  }
  return Status();
}

Status Server::Impl::open_transport() {
  identity.raft_address =
      options.advertise_address.empty() ? options.bind_address : options.advertise_address;
  // Peers learn the API addresses only from handshakes, and may connect before the APIs start.
  for (const ApiUse& use : options.apis) {
    std::string address = advertised_address(use, identity.raft_address);
    if (address.empty()) address = use.listen_address;
    if (port_of(address) != "0") identity.api_addresses.emplace_back(use.name, address);
  }
  Result<std::string> handshake = wire::encode_handshake(make_handshake(identity, {}));
  if (!handshake) return handshake.status();
  plugin::TransportOptions o;
  o.handshake = *handshake;
  o.listen_address = options.bind_address;
  o.config_json = options.transport.config_json;
  o.lane_queue_bytes_max = options.lane_queue_bytes_max;
  o.message_bytes_max = options.node.message_bytes_max;
  Result<plugin::Transport> opened = plugin::Transport::open(
      static_cast<const kvs_transport_api*>(options.transport.table), options.transport.host, o,
      &host, {options.checked, options.transport.id});
  if (!opened) return with_role("transport", options.transport, opened.status());
  transport = std::move(*opened);
  host.attach(&transport);
  if (Status s = options.transport.check_opened(); !s.ok()) return s;
  if (Status s = transport.start(); !s.ok()) return with_role("transport", options.transport, s);
  Result<std::string> bound = transport.bound_address();
  if (!bound) return with_role("transport", options.transport, bound.status());
  if (options.advertise_address.empty()) {
    // The host as configured (it may be a name), the port as bound (it may have been 0).
    identity.raft_address = host_of(options.bind_address) + ":" + port_of(*bound);
  }
  host.set_identity(identity, {});
  return Status();
}

// A failure is harmless: the state has the level too.
void Server::Impl::record_feature_level(uint32_t level) {
  if (level <= std::max(file.feature_level, kv::kFeatureLevelMin)) return;
  file.feature_level = level;
  if (Status s = write_identity(options.data_dir, file); !s.ok())
    KVS_LOG(kWarn, "server", "cannot record the feature level: {}", s.message());
}

// Ends the calls in progress. RemovalGuard refuses new ones.
void Server::Impl::on_removed() {
  if (removed.exchange(true)) return;
  engine->stop_blobs();
  watches->cancel_all();
  if (std::exchange(file.removed, true)) return;
  if (Status s = write_identity(options.data_dir, file); !s.ok())
    KVS_LOG(kWarn, "server", "cannot record the removal: {}", s.message());
}

// The node creates or joins a cluster later, see Bootstrap.
Status Server::Impl::finish_first_start() {
  if (restore) {
    const MemberInfo self{identity.id, identity.name, identity.raft_address};
    // The new cluster will rise to the highest level, and the restored values should benefit.
    if (!options.node.hold_feature_level)
      stores.upgrade_state(options.node.feature_level_max, &state_store);
    Status s = restore_cluster(options.data_dir, *restore, self, &file, &log_store, &state_store);
    identity.cluster = file.cluster;
    restore.reset();
    return s;
  }
  if (!fresh) return Status();
  if (Status s = check_stores_are_new(options.data_dir, log_store, &state_store); !s.ok()) return s;
  if (Status s = mark_catching_up(options.data_dir); !s.ok()) return s;
  return write_identity(options.data_dir, file);
}

// Creates the parts that do the node's I/O. start_threads() starts them.
void Server::Impl::build_workers() {
  auto on_fatal = [this](const Status& why) { fatal(why); };
  kv::WatchLimits watch_limits;
  watch_limits.lag_bytes_max = options.limits.watch_lag_bytes_max;
  watches = std::make_unique<WatchService>(&state_store, machine.get(), options.limits.watches_max,
                                           watch_limits, on_fatal);
  engine = std::make_unique<Engine>(
      Engine::Parts{&raft_thread, &state_store, machine.get(), &key_counts, watches.get(), &clock,
                    options.metrics_text, on_fatal, options.audit},
      options);
  log_thread = std::make_unique<LogThread>(
      &log_store, LogThread::Callbacks{
                      [this](uint64_t sequence) {
                        raft_thread.dispatch([this, sequence] { node->on_persisted(sequence); });
                      },
                      [this](raft::EntriesLoaded loaded) {
                        raft_thread.post([this, loaded = std::move(loaded)]() mutable {
                          node->on_loaded(std::move(loaded));
                        });
                      },
                      on_fatal});
  apply_thread = std::make_unique<ApplyThread>(
      &state_store, machine.get(),
      ApplyThread::Callbacks{
          [this](const AppliedReport& r) {
            stores.upgrade_state(machine->feature_level(), &state_store);
            raft_thread.dispatch([this, r] { node->on_applied(r); });
          },
          [this](uint64_t revision) { watches->advanced(revision); },
          [this](uint64_t revision) { watches->await_live_scan(revision); },
          [this](raft::LogId durable) {
            raft_thread.post([this, durable] { node->on_state_synced(durable); });
          },
          [this](std::unique_ptr<kv::View> view) { hasher.add(std::move(view)); }, on_fatal});
  SnapshotStreams::Parts parts;
  parts.raft_thread = &raft_thread;
  parts.transport = &transport;
  parts.state = &state_store;
  parts.apply = apply_thread.get();
  parts.log = log_thread.get();
  parts.self = identity.id;
  parts.chunk_timeout_ms = options.snapshot_chunk_timeout_ms;
  parts.finish_timeout_ms = options.snapshot_finish_timeout_ms;
  parts.cluster = [this] {
    auto view = engine->view();
    return view ? view->cluster : wire::ClusterId{};
  };
  parts.on_feature_level = [this](uint32_t level) { stores.upgrade_state(level, &state_store); };
  parts.fatal = on_fatal;
  snapshots = std::make_unique<SnapshotStreams>(std::move(parts));
}

Status Server::Impl::build_node(std::vector<raft::Holding> holdings) {
  // Open the state machine first. It rejects data from a newer version before recover() can change
  // the log.
  Result<std::unique_ptr<kv::StateMachine>> opened =
      kv::StateMachine::open(&state_store, options.node.feature_level_max);
  if (!opened) return opened.status();
  machine = std::move(*opened);
  machine->observe_keys(&key_counts);
  stores.upgrade_state(machine->feature_level(), &state_store);
  Result<raft::Restored> restored =
      recover(&log_store, &state_store, options.node.raft.entry_cache_bytes);
  if (!restored) return restored.status();
  options.node.raft.id = identity.id;
  if (options.node.raft.seed == 1) options.node.raft.seed = make_node_id().value;
  if (Status s = raft::check_restored(options.node.raft, *restored); !s.ok()) return s;
  if (Status s = salvages ? commit_whole_log(&*restored) : Status(); !s.ok()) return s;
  known_commit = restored->hard_state.commit;

  build_workers();

  Start start;
  start.options = options.node;
  start.options.node_info_json = node_info_json(options);
  start.identity = identity;
  start.restored = std::move(*restored);
  start.restored.holdings = std::move(holdings);
  start.applied = AppliedReport::of(machine.get());
  start.new_cluster = make_cluster_id();
  Ports ports;
  ports.clock = &clock;
  ports.executor = &raft_thread;
  ports.log = log_thread.get();
  ports.state = apply_thread.get();
  ports.transport = &host;
  ports.snapshot = snapshots.get();
  ports.observer = this;
  node = std::make_unique<Node>(std::move(start), ports);
  if (file.removed) node->on_removed();
  metrics = std::make_unique<NodeMetrics>(options.metrics, &peer_metrics);
  return node->failed() ? Status(Code::kCorrupt, "the recorded membership is damaged") : Status();
}

void Server::Impl::start_threads() {
  log_thread->start();
  holdings_writer.start("holdings", [this](std::vector<std::vector<raft::Holding>>* waiting) {
    const Status written = write_holdings(options.data_dir, waiting->back());
    if (written.code() == Code::kIo) return fatal(written);  // the disk can no longer be trusted
    if (!written.ok()) KVS_LOG(kWarn, "server", "{}", written.to_string());
  });
  watches->start();
  hasher.start(
      [this](const kv::StateHash& hash) {
        raft_thread.post([this, hash] { node->on_state_hash(hash); });
      },
      [this](const Status& why) { fatal(why); });
  node->share_sessions(engine->gate().sessions());
  apply_thread->start();
  snapshots->start(node.get());
  host.open_for_peers(node.get(),
                      [this](const kvs_stream_info& info) { return snapshots->accept(info); });
  raft_thread.start(node.get(), [this] {
    metrics->update(*node, *engine, clock.now_ms());
    engine->after_round(*node);
  });
  disk_monitor.start(
      {options.data_dir + "/log", options.data_dir + "/state"}, [this](const DiskUse& use) {
        const uint64_t reserve = options.node.disk_reserve_bytes;
        const uint64_t needed = log_store.disk_bytes_needed() + state_store.disk_bytes_needed();
        const uint64_t available = available_bytes(use.free_bytes, needed, reserve);
        ballast.on_free_space(available);
        const bool is_low = available < reserve + reserve / 8;
        engine->set_disk_low(is_low);
        if (is_low) release_idle_views(&engine->view_holders());
        raft_thread.post([this, use, needed] {
          metrics->set_disk({use.free_bytes, use.used_bytes[0], use.used_bytes[1]});
          node->on_disk_space(use.free_bytes, needed);
          node->on_state_bytes(use.used_bytes[1]);
        });
      });
  threads_running = true;
}

Status Server::Impl::open_apis() {
  ListenCheck addresses;
  for (const ApiUse& use : options.apis) {
    frontends.push_back(std::make_unique<RemovalGuard>(use.name, &removed));
    const std::string advertise = advertised_address(use, identity.raft_address);
    Result<plugin::Api> api = plugin::Api::open(
        static_cast<const kvs_api_api*>(use.plugin.table), use.plugin.host,
        {use.name, use.listen_address, advertise, use.plugin.config_json, identity.name},
        frontends.back()->guarded_table(), {options.checked, use.plugin.id});
    if (!api) return with_role("api", use.plugin, api.status());
    if (Status s = use.plugin.check_opened(); !s.ok()) return s;
    apis.push_back(std::move(*api));
    if (Status s = addresses.add(use.listen_address); !s.ok())
      return with_role("api", use.plugin, s);
  }
  return Status();
}

Status Server::Impl::start_apis() {
  for (size_t i = 0; i < apis.size(); ++i) {
    const ApiUse& use = options.apis[i];
    frontends[i]->attach(engine.get());
    if (Status s = apis[i].start(); !s.ok()) return with_role("api", use.plugin, s);
    std::string advertise = advertised_address(use, identity.raft_address);
    Result<std::string> bound = apis[i].bound_address();
    if (!bound) return with_role("api", use.plugin, bound.status());
    if (advertise.empty() || port_of(advertise) == "0") {
      advertise = (advertise.empty() ? host_of(use.listen_address) : host_of(advertise)) + ":" +
                  port_of(*bound);
    }
    api_addresses.emplace_back(use.name, advertise);
  }
  raft_thread.post([this, addresses = api_addresses] { node->set_api_addresses(addresses); });
  return Status();
}

void Server::Impl::fatal(const Status& why) {
  const bool first = !failed.exchange(true);
  // Stop voting and serving before doing anything that may block on the disk.
  if (first) raft_thread.post([this, why] { node->fail(why); });
  if (engine) engine->stop_blobs();
  if (why.code() == Code::kCorrupt && !damaged.exchange(true)) {
    KVS_LOG(kError, "server", "{} is damaged: {}; {}", options.data_dir, why.message(),
            rebuild_advice(options.data_dir));
    mark_damaged(options.data_dir, why);
  }
  if (first && options.on_fatal) options.on_fatal(why);
}

void Server::Impl::wait_until(uint64_t limit_ms, const std::function<bool()>& done) {
  uint64_t end_ms = clock.now_ms() + limit_ms;
  while (!done() && clock.now_ms() < end_ms) std::this_thread::sleep_for(milliseconds(10));
}

Server::Server(ServerOptions options) : impl_(std::make_unique<Impl>(std::move(options))) {}

Server::~Server() {
  stop();
}

Status Server::start() {
  return impl_->start();
}

Status Server::restart() {
  stop();
  impl_ = std::make_unique<Impl>(std::move(impl_->restart_options.value()));
  return start();
}

void Server::stop() {
  impl_->stop();
}

Status Server::update_keyring(const MasterKeys& master) {
  return impl_->keys.update(master);
}

void Server::set_policies(const HistoryLimits& history, const MembershipPolicy& membership) {
  impl_->host.set_policy(membership);
  impl_->raft_thread.post([impl = impl_.get(), history, membership] {
    impl->node->set_policies(history, membership);
    if (!impl->restart_options) return;
    impl->restart_options->node.history = history;
    impl->restart_options->node.membership = membership;
  });
}

void Server::control(ControlPtr control) {
  impl_->raft_thread.control(std::move(control));
}

const char* Server::stop_step() const noexcept {
  return impl_->stop_step.load();
}

std::vector<std::pair<std::string, std::string>> Server::api_addresses() const {
  return impl_->api_addresses;
}

std::string Server::raft_address() const {
  return impl_->identity.raft_address;
}

}  // namespace kvstore::node::runtime
