#include "runtime/server.hpp"

#include <algorithm>
#include <filesystem>

#include <kvstore/sdk/text/host_port.hpp>

#include <fmt/format.h>

#include "base/log.hpp"
#include "base/node_names.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/node_files.hpp"
#include "runtime/addresses.hpp"
#include "runtime/auth/auth_startup.hpp"
#include "runtime/conversion/conversion.hpp"
#include "runtime/conversion/staged_stores.hpp"
#include "runtime/disk/etcd_folder.hpp"
#include "runtime/disk/startup_checks.hpp"
#include "runtime/listen_check.hpp"
#include "runtime/server_impl.hpp"

namespace kvstore::node::runtime {
namespace {

// Limit on the wait for the log's replay at startup, so that a slow disk does not hide the probes.
constexpr uint64_t kReplayWaitMs = 5'000;

}  // namespace

Server::Impl::Impl(ProcessOptions o, RepairAttempts* earlier)
    : options(std::move(o)), attempts(earlier) {
  options.replica.node.is_starting = [this] { return !are_apis_started; };
  options.replica.node.may_stop_for_lost_files = [this] {
    return std::ranges::none_of(
        registry.running(), [](const auto& other) { return other->replica().has_lost_files(); });
  };
}

// All checks that can refuse the start precede open_stores(), because that changes files.
Status Server::Impl::start() {
  for (const auto step :
       {&Impl::lock_directory, &Impl::resume_repair, &Impl::check_marks, &Impl::load_identity,
        &Impl::open_transport, &Impl::open_apis, &Impl::convert_storage, &Impl::claim_stores,
        &Impl::open_stores, &Impl::finish_first_start, &Impl::start_replicas, &Impl::await_replay,
        &Impl::start_apis}) {
    Status s = (this->*step)();
    if (s.ok()) continue;
    const bool has_advice = s.reason() == Reason::kMarkedDamaged;
    if (!is_damaged_store(s) || has_advice) return s;
    return {s.code(), s.message() + "; " + rebuild_advice(data_dir())};
  }
  return Status();
}

Status Server::Impl::lock_directory() {
  const bool advertised = !options.advertise_address.empty();
  const std::string& address = advertised ? options.advertise_address : options.bind_address;
  if (is_wildcard(address)) {
    return {Code::kInvalid, fmt::format("other nodes cannot connect to {} address {}: set "
                                        "advertise_address to an address that they can reach",
                                        advertised ? "advertise" : "bind", address)};
  }
  Result<DataDirLock> locked = DataDirLock::acquire(data_dir());
  if (locked) lock = std::move(*locked);
  return locked.status();
}

Status Server::Impl::check_marks() {
  return check_not_damaged(data_dir());
}

Status Server::Impl::claim_stores() {
  if (Status s = hosted.claim(options, file); !s.ok()) return s;
  const Status claimed = replica.claim(fresh || file.lacks_stores, restore || restart_options);
  if (!claimed.ok()) return on_default_failed(claimed);
  return options.sets_etcd_data_aside ? set_etcd_folder_aside(data_dir()) : Status();
}

Status Server::Impl::open_stores() {
  ballast.release();
  warn_if_full(data_dir());
  if (file.former_id && is_marked_catching_up(data_dir()) &&
      services.space.room_bytes(data_dir()) == 0)
    return repair_lacks_room();
  if (Status s = mend_node_files(data_dir()); !s.ok()) return s;
  if (Status s = keys.update(std::exchange(options.master_keys, {})); !s.ok()) return s;
  if (Status s = hosted.open(); !s.ok()) return s;
  return on_default_failed(replica.open(keys));
}

Status Server::Impl::start_replicas() {
  if (Status s = replica.start({identity, options.cluster, file.removed}); !s.ok())
    return on_default_failed(s);
  if (Status s = hosted.start(identity); !s.ok()) return s;
  if (options.keeps_etcd_out) keep_etcd_out(data_dir());
  blame.open(data_dir(), options.replica.node.disk_reserve_bytes);
  started_ms = services.clock.now_ms();
  disk_monitor.start(
      {layout::path(data_dir(), layout::kLog), layout::path(data_dir(), layout::kState),
       layout::path(data_dir(), layout::kJournal)},
      std::bind_front(&Impl::on_disk_use, this));
  return Status();
}

// The state may lag far behind the log, and stale reads and snapshots would show that.
Status Server::Impl::await_replay() {
  wait_until(kReplayWaitMs, [this] {
    return failed || (replica.has_replayed() &&
                      std::ranges::all_of(registry.running(), &HostedReplica::has_replay_ended));
  });
  bool must_stop = false;
  registry.check_catalog([&] {
    must_stop = options.is_stop_requested();
    return must_stop || failed || removed;
  });
  return must_stop ? Status(Code::kCancelled, "the node was told to stop") : Status();
}

void Server::Impl::each_replica(const std::function<void(Replica&)>& visit) {
  visit(replica);
  for (const ReplicaRegistry::ReplicaPtr& other : registry.running()) visit(other->replica());
}

void Server::Impl::on_controller(Controller* controller) {
  host.open_for_peers(controller, std::bind_front(&Replica::accept_snapshot, &replica));
}

Status Server::Impl::find_restore(const IdentityFile* known) {
  if (options.replica.auth.stores_plaintext && (fresh || !known->restored_file)) {
    if (Status s = check_may_decrypt(data_dir(), options.master_keys.restore_key); !s.ok())
      return s;
  }
  if (!options.cluster.initial_members.empty() && awaits_restore_voters(data_dir())) {
    restart_options = options;
    return defer_restore(&options);
  }
  Result<std::optional<RestoreFile>> found = find_restore_file(
      data_dir(), known, options.cluster.bootstrap, options.master_keys.restore_key);
  if (found) restore = std::move(*found);
  if (restore) restore->root_password_hash = options.replica.auth.root_password_hash;
  return found.status();
}

// A conversion needs intact stores, so it waits for the first start after a repair.
void Server::Impl::choose_plugins() {
  if (options.replica.log.id == file.log_plugin)
    options.old_log.reset();  // converted before a restart
  if (options.replica.state.id == file.state_plugin) options.old_state.reset();
  const bool is_damaged =
      attempts->postpones_conversion || file.former_id || layout::has(data_dir(), layout::kRepair);
  if (!is_damaged || (!options.old_log && !options.old_state)) return;
  KVS_LOG(
      kWarn, "storage",
      "keeping log={} state={} for now, because of damage: a start after the repair converts them",
      file.log_plugin, file.state_plugin);
  options.replica.log = std::exchange(options.old_log, {}).value_or(options.replica.log);
  options.replica.state = std::exchange(options.old_state, {}).value_or(options.replica.state);
}

Status Server::Impl::load_identity() {
  Result<std::optional<IdentityFile>> found = read_identity(data_dir());
  if (!found) return found.status();
  fresh = !found->has_value();
  const IdentityFile* known = fresh ? nullptr : &**found;
  if (Status s = keys.open(data_dir(), known, options.master_keys); !s.ok()) return s;
  options.replica.auth.stores_plaintext = keys.keyring() == nullptr;
  if (Status s = find_restore(known); !s.ok()) return s;
  if (fresh) {
    file.id = stand_in ? stand_in->id : make_node_id();
    file.name = options.name;
    file.log_plugin = options.replica.log.id;
    file.state_plugin = options.replica.state.id;
    file.sealed = keys.keyring() != nullptr;
  } else {
    file = **found;
    choose_plugins();
    if (Status s = check_identity(with_old_plugins(options), options.name, file); !s.ok()) return s;
  }
  if (file.former_id)
    announce_repair(file.former_id, file.cluster,
                    "this node is being repaired, and waits for its cluster", &options.cluster);
  if (file.damage_time_ms != 0) services.show_damage_time(file.damage_time_ms);
  options.replica.node.node_info_json = node_info_json(options);
  identity.former_id = options.cluster.former_id;
  identity.cluster = file.cluster;
  identity.original_addresses = file.original_addresses;
  identity.id = file.id;
  identity.name = file.name;
  for (const auto& [role, use] :
       {std::pair{"log", &options.replica.log}, std::pair{"state", &options.replica.state},
        std::pair{"transport", &options.transport}}) {
    identity.plugins.push_back(fmt::format("{}={}/{}", role, use->id, use->version));
  }
  identity.allows_plaintext = options.replica.auth.accepts_plaintext_data;
  if (const PluginUse use = encryption_plugin(options); file.sealed)
    identity.plugins.push_back(fmt::format("encryption={}/{}", use.id, use.version));
  return Status();
}

Status Server::Impl::convert_storage() {
  if (fresh) return Status();
  if (Status s = settle_staged_stores(data_dir(), file, keys.keyring()); !s.ok()) return s;
  if (!options.old_log && !options.old_state) return Status();
  Conversion conversion(options, keys, &file);
  Status status = conversion.check();
  if (status.ok()) {
    ballast.release();
    status = keys.update(options.master_keys);
  }
  if (status.ok()) {
    status = conversion.run();
    attempts->has_failed_conversion = !status.ok() && !is_damaged_store(status);
  }
  if (!is_damaged_store(status)) return status;
  KVS_LOG(kError, "storage", "cannot convert {}: {}", data_dir(), status.message());
  must_restart = attempts->postpones_conversion = true;
  return status;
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
  o.message_bytes_max = options.replica.node.message_bytes_max;
  Result<plugin::Transport> opened = plugin::Transport::open(
      static_cast<const kvs_transport_api*>(options.transport.table), options.transport.host, o,
      &host, {options.replica.checked, options.transport.id});
  if (!opened) return with_role("transport", options.transport, opened.status());
  services.transport = std::move(*opened);
  host.attach(&services.transport);
  if (Status s = options.transport.check_opened(); !s.ok()) return s;
  if (Status s = services.transport.start(); !s.ok())
    return with_role("transport", options.transport, s);
  Result<std::string> bound = services.transport.bound_address();
  if (!bound) return with_role("transport", options.transport, bound.status());
  if (options.advertise_address.empty()) {
    // The host as configured (it may be a name), the port as bound (it may have been 0).
    identity.raft_address = host_of(options.bind_address) + ":" + port_of(*bound);
  }
  host.set_identity(identity, {});
  return Status();
}

void Server::Impl::on_view(const NodeView& view) {
  name_node(identity.id.value, identity.name);
  for (const MemberInfo& member : view.membership.members())
    name_node(member.id.value, member.name);
  record_feature_level(view.identity.version_min);
  record_is_alone(view);
  if (view.removed && !rejoins_for_repair()) on_removed();
  const bool was_host_only = replica.engine()->is_host_only();
  replica.publish(view);
  // Watches that were opened before the node joined would never see a change.
  if (!was_host_only && replica.engine()->is_host_only()) replica.cancel_streams();
  host.set_identity(view.identity, view.membership);
  if (options.on_membership) options.on_membership(view.membership);
  if (options.on_voters) options.on_voters(view.voters);
  if (restart_options && !view.voters.empty()) {
    restart_options.reset();
    discard_restore_file(data_dir());
  }
}

Status Server::Impl::save_identity(const Identity& joined) {
  if (stand_in) return commit_repair(*stand_in, joined.cluster);
  if (restart_options) {
    if (Status s = check_may_join(*restart_options, joined.cluster); !s.ok()) return s;
  }
  if (file.cluster != wire::ClusterId{} && file.cluster != joined.cluster) {
    if (Status s = replica.forget_holdings(); !s.ok()) return s;
  }
  const std::lock_guard held(file_mutex);
  IdentityFile changed = file;
  changed.cluster = joined.cluster;
  changed.original_addresses = joined.original_addresses;
  if (Status s = write_identity(data_dir(), changed); !s.ok()) return s;
  file.cluster = changed.cluster;
  file.original_addresses = std::move(changed.original_addresses);
  return Status();
}

// A failure is harmless: the state has the level too.
void Server::Impl::record_feature_level(uint32_t level) {
  if (level <= std::max(file.feature_level, kv::kFeatureLevelMin)) return;
  if (Status s = update_identity(&IdentityFile::feature_level, level); !s.ok())
    KVS_LOG(kWarn, "server", "cannot record the feature level: {}", s.message());
}

// A start that cannot open the stores must know if any member could replace them.
void Server::Impl::record_is_alone(const NodeView& view) {
  const auto has_replica = [](const MemberInfo& member) { return !member.host_only; };
  const bool is_alone = view.membership.find(view.id) != nullptr &&
                        !view.membership.is_host_only(view.id) &&
                        std::ranges::count_if(view.membership.members(), has_replica) == 1;
  if (Status s = update_identity(&IdentityFile::is_alone, std::optional(is_alone)); !s.ok())
    KVS_LOG(kWarn, "server", "cannot record the number of members: {}", s.message());
}

// Ends the calls in progress. EngineRouter refuses new ones.
void Server::Impl::on_removed() {
  if (removed.exchange(true)) return;
  each_replica(&Replica::cancel_streams);
  if (Status s = update_identity(&IdentityFile::removed, true); !s.ok())
    KVS_LOG(kWarn, "server", "cannot record the removal: {}", s.message());
}

// The node creates or joins a cluster later, see Bootstrap.
Status Server::Impl::finish_first_start() {
  if (restore) {
    const MemberInfo self{identity.id, identity.name, identity.raft_address};
    Status s = replica.restore(*restore, self, &file);
    identity.cluster = file.cluster;
    restore.reset();
    return s;
  }
  if (!fresh && !file.lacks_stores) return Status();
  if (Status s = replica.check_is_new(); !s.ok()) return s;
  file.lacks_stores = false;
  if (Status s = mark_catching_up(data_dir()); !s.ok()) return s;
  return write_identity(data_dir(), file);
}

void Server::Impl::on_disk_use(const DiskUse& use) {
  const uint64_t reserve = options.replica.node.disk_reserve_bytes;
  uint64_t needed = 0;
  each_replica([&needed](const Replica& one) { needed += one.disk_bytes_needed(); });
  ballast.on_free_space(available_bytes(use.free_bytes, needed, reserve));
  each_replica([&needed](const Replica& one) { needed += one.disk_bytes_for_deletes(); });
  services.space.set_needed_bytes(needed);
  const uint64_t wanted = sufficient_bytes(reserve);
  const uint64_t available = available_bytes(use.free_bytes, needed, reserve);
  const uint64_t missing = wanted - std::min(wanted, available);
  const std::vector<ReplicaRegistry::ReplicaPtr> others = registry.running();
  const auto folder_of = [](const HostedReplica& other) -> std::string {
    return layout::kReplicas / std::filesystem::path(other.folder()).filename();
  };
  DiskBlame::Replicas folders{{".", true}};
  for (const auto& other : others) folders[folder_of(*other)] = other->serves();
  blame.update(services.clock.now_ms(), folders, missing, [this](const std::string& folder) {
    return used_bytes_of(layout::path(layout::path(data_dir(), folder), layout::kState));
  });
  const auto pressure_on = [&](const std::string& folder) {
    return Replica::DiskPressure{needed, missing != 0, blame.is_bystander(folder)};
  };
  const std::vector<uint64_t>& used = use.used_bytes;  // the journal counts as log
  replica.on_disk_use({use.free_bytes, {used[0] + used[2], used[1]}}, pressure_on("."));
  for (const auto& other : others)
    other->on_disk_use(use.free_bytes, pressure_on(folder_of(*other)));
  if (!stand_in) file_keeper.check(services.clock.now_ms());
  follow_repair(services.clock.now_ms(), /*is_disk_low=*/available < reserve);
}

Status Server::Impl::open_apis() {
  ListenCheck addresses;
  for (const ApiUse& use : options.apis) {
    frontends.push_back(std::make_unique<EngineRouter>(use, frontends.size(), &registry, &removed));
    const std::string advertise = advertised_address(use, identity.raft_address);
    Result<plugin::Api> api = plugin::Api::open(
        static_cast<const kvs_api_api*>(use.plugin.table), use.plugin.host,
        {use.name, use.listen_address, advertise, use.plugin.config_json, identity.name},
        frontends.back()->table(), {options.replica.checked, use.plugin.id});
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
    frontends[i]->attach(replica.engine());
    if (Status s = apis[i].start(); !s.ok()) return with_role("api", use.plugin, s);
    std::string advertise = advertised_address(use, identity.raft_address);
    Result<std::string> bound = apis[i].bound_address();
    if (!bound) return with_role("api", use.plugin, bound.status());
    if (advertise.empty() && bound->starts_with(sdk::kUnixPrefix)) {
      advertise = *bound;
    } else if (advertise.empty() || port_of(advertise) == "0") {
      advertise = (advertise.empty() ? host_of(use.listen_address) : host_of(advertise)) + ":" +
                  port_of(*bound);
    }
    api_addresses.emplace_back(use.name, advertise);
  }
  replica.post([this, addresses = api_addresses](Node&) {
    replica.controller().set_api_addresses(addresses);
  });
  are_apis_started = true;
  return Status();
}

// Transfers leadership and drains requests. Then stops the front ends, the transport and the
// threads, and finally releases the resources that they used.
void Server::Impl::stop() {
  stop_step = "the creation or deletion of a replica";
  hosted.stop_hosting();
  stop_step = "the leadership transfer";
  each_replica(&Replica::begin_drain);
  const uint64_t drained_ms = services.clock.now_ms() + options.drain_ms;
  each_replica([drained_ms](Replica& one) { one.end_drain(drained_ms); });
  services.gate_resources.login.cancel();
  stop_step = "the requests in progress";
  wait_until(1'000, [this] {
    return services.budgets.proposals.items() == 0 && services.budgets.reads.items() == 0;
  });
  stop_step = "the API plugins";
  for (plugin::Api& api : apis) api.stop();
  stop_step = "the disk monitor";
  disk_monitor.stop();
  stop_step = "the access checks";
  services.gate_resources.login.stop();
  each_replica(&Replica::stop_serving);
  stop_step = "the transport plugin";
  log_statistics("transport", services.transport);
  if (services.transport.is_open()) services.transport.stop();
  each_replica(&Replica::stop_threads);
  stop_step = "the closing of the API plugins";
  apis.clear();
  stop_step = "the closing of the keyspaces";
  hosted.close();
  replica.release();
  frontends.clear();
  stop_step = "the closing of the transport plugin";
  if (services.transport.is_open()) services.transport.close();
  replica.close();
}

Server::Server(ProcessOptions options)
    : options_(options), impl_(std::make_unique<Impl>(std::move(options), &attempts_)) {
  options_.master_keys = {};
}

Server::~Server() {
  stop();
}

Status Server::start() {
  Status started = impl_->start();
  return !started.ok() && impl_->must_restart ? restart() : started;
}

Status Server::restart() {
  if (!impl_->must_restart && !impl_->restart_options) return Status();  // start() has done it
  stop();
  ProcessOptions options = options_;
  Result<MasterKeys> keys =
      impl_->must_restart ? options.load_master_keys() : impl_->restart_options.value().master_keys;
  if (!keys) return keys.status();
  options.master_keys = std::move(*keys);
  impl_.reset();
  impl_ = std::make_unique<Impl>(std::move(options), &attempts_);
  return start();
}

void Server::stop() {
  impl_->stop();
}

Status Server::update_keyring(const MasterKeys& master) {
  return impl_->keys.update(master);
}

void Server::set_policies(const HistoryLimits& history, const MembershipPolicy& membership) {
  options_.replica.node.history = history;
  options_.cluster.membership = membership;
  impl_->host.set_policy(membership);
  impl_->registry.set_history(history);
  impl_->replica.post([impl = impl_.get(), history, membership](Node& node) {
    node.set_history_limits(history);
    impl->replica.controller().set_policy(membership);
  });
}

void Server::control(ControlPtr control) {
  impl_->replica.raft_thread().control(std::move(control));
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
