#include "support/sim/sim_node.hpp"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <utility>

#include "kv/commands/command_codec.hpp"
#include "kv/read/state_hash.hpp"
#include "kv/records/renewal_table.hpp"
#include "support/sim/sim_journal.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::sim {
namespace {

void complete(node::CommittedProposal* proposal, raft::LogId at, kv::CommandResult result) {
  node::ProposalOutcome outcome;
  outcome.code = result.code;
  outcome.message = result.message;
  outcome.committed = result.code == Code::kOk ? node::Committed::kYes : node::Committed::kNo;
  outcome.at = at;
  outcome.result = std::move(result);
  proposal->finish(std::move(outcome));
}

raft::LogId mark_of(const test::MemoryData& data) {
  return {{data.applied.term}, {data.applied.index}};
}

// The runs write every kind of record, so none can lack a row in the table of renewals.
void check_system_records(const test::MemoryData& data) {
  const auto records = data.tables.find(kv::kTableSystem);
  if (records == data.tables.end()) return;
  for (const auto& pair : records->second)
    KVS_ASSERT(kv::find_system_record(pair.first) != nullptr || pair.first == "stray");
}

node::ReplicaProgress progress_of(const node::Node& node) {
  const kv::auth::RulesPtr& rules = node.applied().rules;
  return {.keys = node.applied().stored_keys,
          .auth = node::auth_mode_of(node.applied()),
          .last = node.raft().log().last(),
          .quota_version = node.applied().quota_version,
          .directory_version = rules ? rules->directory_state().version : 0,
          .is_unified = rules && rules->is_unified()};
}

}  // namespace

SimNode::SimNode(World* world, Network* network, SimConfig c)
    : config(std::move(c)), world_(world), network_(network) {
  wipe();
}

SimNode::~SimNode() {
  if (running()) crash(Crash::kProcess);
}

void SimNode::wipe() {
  KVS_ASSERT(!running());
  if (id_ && config.bug == StorageBug::kWipeKeepsId) {
    // Only the node's identity and its cluster id survive.
    log_ = {};
    raft::LogWrite blank;
    blank.sequence = 1;
    log_.write(std::move(blank));
    log_.persist();
  } else {
    id_ = {(world_->random() >> 1) | 1};
    cluster_ = {};
    log_ = {};
  }
  durable_ = found_ = {};
  damaged_pairs.clear();
  unsynced_.clear();
  holdings_.clear();
  truncated_.clear();
}

SimNode::DiskImage SimNode::disk_image() const {
  DiskImage image{id_, log_, durable_, holdings_};
  image.log.crash();
  return image;
}

void SimNode::put_back(const DiskImage& image) {
  KVS_ASSERT(!running() && image.id == id_);
  log_ = image.log;
  durable_ = found_ = image.state;
  holdings_ = image.holdings;
  unsynced_.clear();
  truncated_.clear();
}

raft::Index SimNode::saved_holding(raft::NodeId member) const {
  for (const raft::Holding& holding : holdings_) {
    if (holding.id == member) return holding.index;
  }
  return {};
}

void SimNode::bootstrap(const wire::ClusterId& cluster) {
  bootstrap(cluster, node::Membership::bootstrap({id_, config.name, config.address}));
}

void SimNode::bootstrap(const wire::ClusterId& cluster, const raft::Configuration& configuration) {
  cluster_ = cluster;
  raft::LogWrite first;
  first.sequence = 1;
  first.hard_state = raft::HardState{{1}, configuration.members.front().id, {1}};
  raft::Entry entry;
  entry.id = {{1}, {1}};
  entry.kind = raft::EntryKind::kConfiguration;
  entry.data = SharedBytes(configuration.encode());
  entry.crc = raft::entry_crc(entry.id, entry.kind, entry.data.view());
  first.entries.push_back(std::move(entry));
  log_.write(std::move(first));
  log_.persist();
}

node::AppliedReport SimNode::report() const {
  return node::AppliedReport::of(machine_.get());
}

// The simulated equivalent of runtime/recovery.
node::Start SimNode::recover() {
  node::Start start;
  start.options = config.options;
  start.options.raft.id = id_;
  start.options.raft.seed = world_->random();
  start.identity.cluster = cluster_;
  start.identity.id = id_;
  start.identity.name = config.name;
  start.identity.raft_address = config.address;
  start.identity.api_addresses = {{"http", "http://" + config.name}};
  raft::Configuration configuration;
  if (!found_.applied.meta.empty()) {
    Result<raft::Configuration> decoded = raft::Configuration::decode(found_.applied.meta);
    KVS_ASSERT(decoded.ok());
    configuration = std::move(*decoded);
  }
  // Such a node refuses to start: "the state lost data".
  KVS_ASSERT(found_.applied.index >= log_.visible().base.index.value);
  // The log is reset to a mark that it does not hold: the state must be durable first.
  if (!log_.visible().contains(mark_of(found_))) {
    durable_ = found_;
    unsynced_.clear();
  }
  start.restored = log_.restore(mark_of(found_), std::move(configuration),
                                config.options.raft.entry_cache_bytes);
  start.restored.holdings = holdings_;
  KVS_ASSERT(raft::check_restored(start.options.raft, start.restored).ok());
  start.applied = report();
  return start;
}

void SimNode::start(const node::TopologyPtr& topology) {
  KVS_ASSERT(!running());
  ++life_;
  awake_since_us_ = world_->now_us();
  store_ = std::make_unique<test::MemoryStore>();
  store_->replace(found_);
  // Stores with and without shared values must reach the same state.
  if (life_ % 2 == 0) store_->head_bytes = 12;
  if (config.state_loss == StateLoss::kAnyPrefix) {
    store_->on_write = [this](std::span<const kv::WriteOp> ops, const kv::AppliedMark& mark) {
      unsynced_.push_back({{ops.begin(), ops.end()}, mark});
    };
  }
  store_->on_replace_all = [this] {
    durable_ = store_->data();
    unsynced_.clear();
  };
  Result<std::unique_ptr<kv::StateMachine>> opened =
      kv::StateMachine::open(store_.get(), config.options.feature_level_max, config.limits);
  KVS_ASSERT(opened.ok());
  machine_ = std::move(*opened);
  if (host_ == this) network_->join(this);
  if (guests != nullptr) guests->on_start();
  node::Start recovered = recover();
  if (host_ != this) {
    node::Executor* executor = this;
    link_ =
        std::make_unique<node::ReplicaLink>(id_, topology, host_->guests->transport(), executor);
    link_->prepare(&recovered);
  }
  repair_ = std::make_unique<SimRepair>(this, &damaged_pairs);
  node::Ports ports{this, this, this, this, this, this, this, repair_.get()};
  node_ = std::make_unique<node::Node>(std::move(recovered), ports);
  link_ != nullptr ? link_->attach(node_.get()) : start_controller();
  if (probe != nullptr) probe->on_state(*this);
  schedule_tick();
}

void SimNode::start_controller() {
  wire::ClusterId new_cluster{};
  std::memcpy(new_cluster.data(), &id_.value, sizeof id_.value);
  std::memcpy(new_cluster.data() + sizeof id_.value, &life_, sizeof life_);
  controller_ = &node_->supervise<node::Controller>(config.cluster, new_cluster,
                                                    [this](const node::TopologyPtr& topology) {
                                                      if (guests != nullptr)
                                                        guests->on_topology(topology);
                                                    });
}

void SimNode::pause() {
  KVS_ASSERT(running() && !paused_);
  paused_ = true;
  if (guests != nullptr) guests->on_pause(true);
}

void SimNode::resume() {
  KVS_ASSERT(paused_);
  paused_ = false;
  if (guests != nullptr) guests->on_pause(false);
  awake_since_us_ = world_->now_us();
  for (std::function<void()>& action : std::exchange(held_, {})) later(0, std::move(action));
  for (node::ProposalPtr& proposal : std::exchange(held_proposals_, {}))
    submit(std::move(proposal));
  for (node::ReadPtr& asked : std::exchange(held_reads_, {})) read(std::move(asked));
  for (node::ControlPtr& asked : std::exchange(held_controls_, {})) control(std::move(asked));
}

test::MemoryData SimNode::state_after_power_cut() {
  const size_t survive = unsynced_.empty() ? 0 : world_->below(unsynced_.size() + 1);
  test::MemoryData state = durable_;
  for (size_t i = 0; i < survive; ++i) state.write(unsynced_[i].ops, unsynced_[i].mark);
  if (config.bug == StorageBug::kMarkOutsideBatch && survive < unsynced_.size())
    state.write({}, unsynced_[survive].mark);
  return state;
}

void SimNode::fence(const char* what) {
  if (std::exchange(fenced_, true)) return;
  enter([what](node::Node& n) { n.fail(Status(Code::kIo, what)); });
  later(world_->between(1, 50 * kMs), [this] { crash(Crash::kPower); });
}

void SimNode::crash(Crash how) {
  KVS_ASSERT(running() && !entered_);
  check_system_records(*store_->share());
  if (guests != nullptr) guests->on_crash(fenced_ ? Crash::kPower : how);
  if (journal_ != nullptr) log_.crash();  // its queue was in memory
  if (how == Crash::kProcess && !fenced_) {
    found_ = store_->data();
    log_.kill();
  } else {
    found_ = durable_ = state_after_power_cut();
    unsynced_.clear();
    log_.crash(world_->below(log_.unsynced() + 1), world_->below(4));
  }
  if (config.bug == StorageBug::kCutTail) log_.lose_last();
  if (config.bug == StorageBug::kIgnoreTruncation) {
    for (raft::Entry& entry : std::exchange(truncated_, {})) log_.bring_back(std::move(entry));
  }
  end_life();
}

void SimNode::shut_down(uint64_t limit_us) {
  enter([](node::Node& n) { n.begin_shutdown(); });
  world_->run_until(limit_us,
                    [this] { return !running() || (node_->may_stop() && apply_queue_.empty()); });
  if (!running()) return;     // its disk failed meanwhile
  world_->run_for(10 * kMs);  // deliver messages in flight
  if (!running()) return;
  enter([](node::Node& n) { n.fail(Status(Code::kClosed, "the node is shutting down")); });
  crash(Crash::kProcess);
}

void SimNode::end_life() {
  ++life_;
  if (host_ == this) network_->leave(this);
  // Completions of forwarded requests access the node, so destroy it last.
  for (ApplyTask& task : std::exchange(apply_queue_, {})) {
    auto* batch = std::get_if<node::ApplyBatch>(&task);
    if (batch == nullptr) continue;
    for (auto& [offset, proposal] : batch->proposals) proposal->fail_unknown("the node stopped");
  }
  for (node::ProposalPtr& held : std::exchange(held_proposals_, {}))
    held->fail(Code::kUnreachable, "the node stopped", node::Committed::kNo);
  for (node::ReadPtr& held : std::exchange(held_reads_, {}))
    held->fail(Code::kUnreachable, "the node stopped");
  for (node::ControlPtr& held : std::exchange(held_controls_, {}))
    held->finish(Code::kUnreachable, "the node stopped");
  node_.reset();
  link_.reset();
  repair_.reset();
  machine_.reset();
  store_.reset();
  persist_scheduled_ = apply_scheduled_ = receiving_ = fenced_ = paused_ = false;
  held_.clear();
  streams_ = 0;
}

void SimNode::later(uint64_t delay_us, std::function<void()> action) {
  world_->after(delay_us, [this, life = life_, action = std::move(action)]() mutable {
    if (life != life_ || !running()) return;
    if (paused_) {
      held_.push_back(std::move(action));
    } else {
      action();
    }
  });
}

void SimNode::enter(const Turn& turn) {
  KVS_ASSERT(!entered_);
  entered_ = true;
  turn(*node_);
  node_->flush();
  entered_ = false;
}

void SimNode::enter_later(uint64_t delay_us, Turn turn) {
  later(delay_us, [this, turn = std::move(turn)] { enter(turn); });
}

void SimNode::schedule_tick() {
  uint64_t tick_us = config.tick_us;
  later(world_->between(tick_us - tick_us / 50, tick_us + tick_us / 50), [this] {
    enter([free_bytes = disk_faults.free_bytes](node::Node& n) {
      n.on_disk_space(free_bytes);
      n.tick();
    });
    if (host_ != this) host_->controller().local_replicas().on_progress(id_, progress_of(node()));
    // As in the runtime, a keyspace reports that it has followed the cluster's users.
    if (host_ != this && running() && progress_of(*node_).directory_version != 0) on_view(view_);
    schedule_tick();
  });
}

void SimNode::post(std::function<void()> work) {
  enter_later(0, [work = std::move(work)](node::Node&) { work(); });
}

// ---- clients

void SimNode::submit(node::ProposalPtr proposal) {
  if (paused_) return held_proposals_.push_back(std::move(proposal));
  auto shared = std::make_shared<node::ProposalPtr>(std::move(proposal));
  enter([shared](node::Node& n) {
    std::vector<node::ProposalPtr> one;
    one.push_back(std::move(*shared));
    n.submit(std::move(one));
  });
}

void SimNode::read(node::ReadPtr read) {
  if (paused_) return held_reads_.push_back(std::move(read));
  auto shared = std::make_shared<node::ReadPtr>(std::move(read));
  enter([shared](node::Node& n) {
    std::vector<node::ReadPtr> one;
    one.push_back(std::move(*shared));
    n.read(std::move(one));
  });
}

void SimNode::control(node::ControlPtr control) {
  if (paused_) return held_controls_.push_back(std::move(control));
  auto shared = std::make_shared<node::ControlPtr>(std::move(control));
  enter([shared](node::Node& n) { n.control(std::move(*shared)); });
}

// ---- log

void SimNode::write(raft::LogWrite write) {
  if (config.bug == StorageBug::kForgetHardState && log_.durable().hard_state.term.value > 0)
    write.hard_state.reset();
  if (config.bug == StorageBug::kIgnoreTruncation && write.truncate_from) {
    const raft::testing::DurableLog& log = log_.visible();
    for (raft::Index i = *write.truncate_from; i <= log.last().index; i = i + 1)
      truncated_.push_back(log.at(i));
  }
  const uint64_t sequence = write.sequence;
  log_.write(std::move(write));
  if (config.bug == StorageBug::kReportBeforeSync) report_persisted(sequence);
  schedule_persist();
}

void SimNode::schedule_persist() {
  if (std::exchange(persist_scheduled_, true)) return;
  uint64_t due_us =
      world_->now_us() + world_->between(disk_faults.write_min_us, disk_faults.write_max_us);
  later(std::max(due_us, disk_faults.stalled_until_us) - world_->now_us(), [this] {
    persist_scheduled_ = false;
    persist();
  });
}

void SimNode::persist() {
  if (fenced_) return;
  if (disk_faults.stalled_until_us > world_->now_us()) return schedule_persist();
  if (std::exchange(disk_faults.fail_write, false)) {
    if (config.bug != StorageBug::kIgnoreWriteError) return fence("a log write failed");
    report_persisted(log_.lose_queued());
    return;
  }
  if (journal_ != nullptr) {
    journal_->write_round(this);
  } else {
    // Group commit: persist all queued writes or a prefix of them.
    report_persisted(log_.persist(1 + world_->below(log_.queued() + 1)));
  }
  if (!log_.idle()) schedule_persist();
}

void SimNode::report_persisted(uint64_t sequence) {
  if (sequence == 0) return;
  enter_later(0, [sequence](node::Node& n) { n.on_persisted(sequence); });
}

void SimNode::load(const raft::LoadRequest& request) {
  later(world_->between(disk_faults.write_min_us, disk_faults.write_max_us), [this, request] {
    if (std::exchange(disk_faults.fail_read, false)) return fence("log entries cannot be read");
    auto loaded = std::make_shared<raft::EntriesLoaded>(log_.load(request));
    enter([loaded](node::Node& n) { n.on_loaded(std::move(*loaded)); });
  });
}

void SimNode::compact(raft::LogId upto) {
  if (journal_ != nullptr && !journal_->compact(this, upto)) return;
  report_persisted(log_.persist());
  log_.compact(upto.index);
}

// ---- state

void SimNode::apply(node::ApplyBatch batch) {
  apply_queue_.push_back(std::move(batch));
  schedule_apply();
}

void SimNode::schedule_apply() {
  if (std::exchange(apply_scheduled_, true)) return;
  const uint64_t due_us = world_->now_us() + world_->between(10, disk_faults.apply_max_us);
  later(std::max(due_us, disk_faults.state_stalled_until_us) - world_->now_us(), [this] {
    apply_scheduled_ = false;
    run_apply();
    if (!apply_queue_.empty()) schedule_apply();
  });
}

void SimNode::run_apply() {
  ApplyTask task = std::move(apply_queue_.front());
  apply_queue_.pop_front();
  if (auto* batch = std::get_if<node::ApplyBatch>(&task)) {
    run_batch(batch);
  } else {
    run_install(&std::get<Install>(task));
  }
}

void SimNode::run_batch(node::ApplyBatch* batch) {
  std::vector<kv::LogEntry> entries;
  for (const raft::Entry& e : batch->entries) {
    entries.push_back({e.id.term.value, e.id.index.value, static_cast<kv::LogEntry::Kind>(e.kind),
                       e.data.view()});
  }
  const std::vector<kv::CommandResult> results = apply_entries(entries);
  for (size_t i = 0; probe != nullptr && i < results.size(); ++i)
    probe->on_applied(*this, batch->entries[i], results[i]);
  if (probe != nullptr) probe->on_state(*this);
  // The report and the completions race as those of two threads do; reports stay in order.
  report_due_us_ =
      std::max(report_due_us_, world_->now_us() + world_->below(disk_faults.apply_max_us));
  enter_later(report_due_us_ - world_->now_us(),
              [r = report()](node::Node& n) { n.on_applied(r); });
  for (auto& [offset, proposal] : batch->proposals) {
    complete(proposal.get(), batch->entries[offset].id, results[offset]);
  }
}

// Applies the entries in groups of at most apply_group_max. A group also ends at a checkpoint,
// where the state is hashed.
std::vector<kv::CommandResult> SimNode::apply_entries(std::span<const kv::LogEntry> entries) {
  std::vector<kv::CommandResult> results, some;
  while (!entries.empty()) {
    const auto group = entries.first(std::min(entries.size(), config.apply_group_max));
    const auto checkpoint = std::find_if(group.begin(), group.end(), [](const auto& e) {
      return e.kind == kv::LogEntry::Kind::kCommand && kv::is_checkpoint(e.data);
    });
    const bool found = checkpoint != group.end();
    const auto count = static_cast<size_t>(checkpoint - group.begin()) + (found ? 1 : 0);
    const Status applied = machine_->apply(entries.first(count), &some);
    // This also checks that the feature level rises only when every member supports it.
    KVS_ASSERT(applied.ok());
    std::move(some.begin(), some.end(), std::back_inserter(results));
    entries = entries.subspan(count);
    if (found) hash_state(std::get<kv::Checkpoint>(kv::decode_command(checkpoint->data)->command));
  }
  return results;
}

void SimNode::hash_state(const kv::Checkpoint& part) {
  if (part.mend_token != 0) return repair_->on_checkpoint(part.mend_token);
  Result<std::unique_ptr<kv::View>> view = store_->open_view();
  KVS_ASSERT(view.ok());
  Result<kv::StateHash> hash = kv::hash_state(
      **view, [] { return false; }, part);
  KVS_ASSERT(hash.ok());
  if (part.part_bytes != 0) ++hashed_parts_;
  enter_later(world_->below(disk_faults.sync_max_us + 1), [h = *hash, part](node::Node& n) {
    part.part_bytes != 0 ? n.on_part_hash(h) : n.on_state_hash(h);
  });
}

// The state is replaced durably; the log follows later, and a crash may come in between.
void SimNode::run_install(Install* install) {
  if (config.bug == StorageBug::kMergeSnapshot) {
    for (auto& [table, pairs] : store_->data().tables) install->data.tables[table].merge(pairs);
  }
  durable_ = std::move(install->data);
  damaged_pairs.clear();
  unsynced_.clear();
  durable_.applied = {install->meta.last.term.value, install->meta.last.index.value,
                      install->meta.configuration.encode()};
  machine_->begin_replace();
  store_->replace(durable_);
  Status reloaded = machine_->reload();
  KVS_ASSERT(reloaded.ok());
  ++snapshots_received_;
  if (probe != nullptr) probe->on_install(*this);
  if (probe != nullptr) probe->on_state(*this);
  report_due_us_ = std::max(report_due_us_, world_->now_us()) +
                   world_->between(disk_faults.write_min_us, disk_faults.write_max_us);
  later(report_due_us_ - world_->now_us(), [this, meta = install->meta, r = report()] {
    if (journal_ != nullptr && !journal_->reset(this, meta.last)) return;
    uint64_t sequence = log_.reset(meta.last);
    enter([&](node::Node& n) {
      if (sequence != 0) n.on_persisted(sequence);
      n.on_snapshot_installed(meta, r);
    });
  });
}

void SimNode::sync() {
  later(world_->below(disk_faults.sync_max_us + 1), [this] {
    if (std::exchange(disk_faults.fail_sync, false)) return fence("the state cannot be synced");
    test::MemoryData data = store_->data();
    raft::LogId durable = mark_of(data);
    if (config.bug != StorageBug::kSyncTooEarly) {
      durable_ = std::move(data);
      unsynced_.clear();
    }
    enter([durable](node::Node& n) { n.on_state_synced(durable); });
  });
}

// In order with the batches, as on the apply thread, except that the response comes at once.
void SimNode::read_lease_keys(uint64_t lease, const std::string& after, uint64_t limit,
                              std::function<void(Result<kv::LeaseKeys>)> done) {
  later(world_->between(10, disk_faults.apply_max_us), [this, lease, after, limit, done] {
    Result<std::unique_ptr<kv::View>> view = store_->open_view();
    KVS_ASSERT(view.ok());
    done(kv::read_lease_keys(**view, lease, after, limit));
  });
}

void SimNode::read_key_ttl(const std::string& key, std::function<void(Result<kv::KeyTtl>)> done) {
  later(world_->between(10, disk_faults.apply_max_us),
        [this, key, done] { done(kv::read_key_ttl(*store_->open_view().value(), key)); });
}

void SimNode::read_namespaces(std::function<void(Result<std::vector<kv::Namespace>>)> done) {
  later(world_->between(10, disk_faults.apply_max_us),
        [this, done] { done(kv::read_namespaces(*store_->open_view().value())); });
}

void SimNode::install(std::unique_ptr<node::StagedSnapshot> staged,
                      const raft::SnapshotMeta& meta) {
  if (const auto* own = dynamic_cast<const node::RenewedState*>(staged.get())) {
    test::MemoryStore copy;
    copy.replace(store_->data());
    KVS_ASSERT(kv::renew_state(&copy, own->renewal, copy.data().applied).ok());
    staged = std::make_unique<Staged>(copy.data());
  }
  apply_queue_.push_back(Install{std::move(static_cast<Staged*>(staged.get())->data), meta});
  schedule_apply();
}

// ---- observer

void SimNode::on_view(const node::NodeView& view) {
  view_ = view;
  if (host_ == this) return;
  host_->enter_later(0, [this, view](node::Node&) {
    // As in the runtime, the end of the log comes first: a recovery would take the log for empty.
    node::LocalReplicas& local = host_->controller().local_replicas();
    if (running()) local.on_progress(id_, progress_of(node()));
    local.on_view(view);
  });
}

Status SimNode::save_identity(const node::Identity& identity) {
  cluster_ = identity.cluster;
  return Status();
}

}  // namespace kvstore::sim
