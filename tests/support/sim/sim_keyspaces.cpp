#include "support/sim/sim_keyspaces.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::sim {

// ---- SimNode as a replica

void SimNode::become_replica(SimNode* host, const node::Keyspace& keyspace, raft::NodeId id) {
  host_ = host;
  id_ = id;
  cluster_ = keyspace.cluster;
  std::optional<raft::Entry> entry = node::first_entry(keyspace, id);
  if (!entry) return;
  raft::LogWrite first;
  first.sequence = 1;
  first.hard_state = raft::HardState{entry->id.term, raft::kNoNode, entry->id.index};
  first.entries.push_back(std::move(*entry));
  log_.write(std::move(first));
  log_.persist();
}

void SimNode::copy_survivor(const SimNode& survivor, const raft::Configuration& founders) {
  test::MemoryStore copy;
  copy.replace(survivor.found_);
  const auto machine = kv::StateMachine::open(&copy, kv::kFeatureLevelMax).value();
  std::vector<kv::CommandResult> results;
  for (const raft::Entry& e : survivor.log_.visible().entries) {
    const kv::LogEntry entry{e.id.term.value, e.id.index.value,
                             static_cast<kv::LogEntry::Kind>(e.kind), e.data.view()};
    if (entry.index > machine->applied_index())
      KVS_ASSERT(machine->apply({&entry, 1}, &results).ok());
  }
  durable_ = copy.data();
  durable_.applied.meta = founders.encode();
  found_ = durable_;
  log_.reset({{found_.applied.term}, {found_.applied.index}});
  raft::LogWrite term;
  term.sequence = 2;
  term.hard_state = raft::HardState{{found_.applied.term}, raft::kNoNode, {found_.applied.index}};
  log_.write(std::move(term));
  log_.persist();
}

void SimNode::set_stray_pair(const std::string& value) {
  const auto kind = value.empty() ? kv::WriteOp::Kind::kDelete : kv::WriteOp::Kind::kPut;
  for (test::MemoryData* state : {&durable_, &found_})
    state->write({kind, kv::kTableSystem, "stray", value});
}

void SimNode::follow(const node::TopologyPtr& topology) {
  enter_later(0, [this, topology](node::Node&) { link_->on_topology(topology); });
}

// ---- SimHost

SimHost::SimHost(SimKeyspaces* keyspaces, SimNode* node)
    : keyspaces_(keyspaces), node_(node), world_(&keyspaces->cluster().world) {
  node_->guests = this;
}

SimNode* SimHost::serving(uint64_t group) {
  for (const auto& [id, replica] : disks_) {
    if (replica->running() && replica->group() == group && node::serves_requests(replica->view()))
      return replica;
  }
  return nullptr;
}

std::set<raft::NodeId> SimHost::on_disk() const {
  std::set<raft::NodeId> ids;
  for (const auto& [id, replica] : disks_) ids.insert(id);
  return ids;
}

void SimHost::lose(raft::NodeId replica) {
  disks_.erase(replica);
  if (journal) journal->erase(replica);
}

void SimHost::wipe() {
  KVS_ASSERT(!journal);
  node_->wipe();
  record_ = {};
  disks_.clear();
}

void SimHost::on_damage(raft::NodeId replica) {
  damaged_.insert(replica);
  on_topology(topology_);
}

void SimHost::each_running(const std::function<void(SimNode&)>& visit) {
  for (const auto& [id, replica] : disks_) {
    if (replica->running()) visit(*replica);
  }
}

// ---- Guests

void SimHost::on_start() {
  has_power_ = true;
  if (journal) journal->start();
  hosting_.emplace(node_->id(), record_, on_disk(), static_cast<node::HostingPort*>(this));
}

void SimHost::on_crash(SimNode::Crash how) {
  each_running([how](SimNode& replica) { replica.crash(how); });
  if (journal) journal->crash(how);
  hosting_.reset();
}

void SimHost::on_pause(bool paused) {
  each_running([paused](SimNode& replica) { paused ? replica.pause() : replica.resume(); });
}

void SimHost::on_topology(const node::TopologyPtr& topology) {
  topology_ = topology;
  each_running([&](SimNode& replica) { replica.follow(topology); });
  node_->later(world_->below(30 * kMs), [this] {
    if (!hosting_->update(topology_->catalog).ok()) return node_->crash(SimNode::Crash::kPower);
    if (journal) journal->drop_deleted(*hosting_->record().catalog);
  });
}

SimNode* SimHost::find(raft::NodeId replica) {
  const auto found = disks_.find(replica);
  return found != disks_.end() && found->second->running() ? found->second : nullptr;
}

Status SimHost::send(raft::NodeId to, node::Lane lane, std::vector<wire::EncodedMessage> messages) {
  return keyspaces_->cluster().network.send(node_, to, lane, std::move(messages));
}

// ---- HostingPort

Status SimHost::step(const std::function<void()>& effect) {
  const bool is_hit = has_power_ && steps_until_power_cut != 0 && --steps_until_power_cut == 0;
  if (is_hit ? world_->chance(50) : has_power_) effect();
  has_power_ = has_power_ && !is_hit;
  return has_power_ ? Status() : Status(Code::kIo, "the power has failed");
}

Status SimHost::save(const node::HostingRecord& record) {
  return step([&] { record_ = record; });
}

Status SimHost::create(const node::Keyspace& keyspace, raft::NodeId replica) {
  return step([&] {
    // An interrupted creation has left the same, empty stores.
    if (disks_.contains(replica) && disks_[replica]->life() == 0) return;
    SimNode& created = keyspaces_->group(keyspace.group).add_node(node_->config);
    created.become_replica(node_, keyspace, replica);
    const node::Keyspace* old = record_.catalog->predecessor(keyspace.name);
    if (old != nullptr && keyspace.founders.find(replica) != nullptr)
      created.copy_survivor(*disks_.at(old->staying_on(node_->name())->id), keyspace.founders);
    disks_[replica] = &created;
    keyspaces_->on_created(keyspace, created);
  });
}

Status SimHost::start(const node::CatalogPtr& catalog, raft::NodeId replica) {
  return step([&] {
    auto first = std::make_shared<node::Topology>(*topology_);
    first->catalog = catalog;
    SimNode* const node = disks_.at(replica);
    if (!journal) {
      node->start(first);
    } else if (!journal->start_replica(node, first).ok()) {
      has_power_ = false;
      return;
    }
    node->follow(topology_);
  });
}

void SimHost::stop(raft::NodeId replica) {
  if (SimNode* running = find(replica)) running->crash(SimNode::Crash::kProcess);
}

Status SimHost::destroy(raft::NodeId replica) {
  return step([&] {
    stop(replica);
    lose(replica);
  });
}

void SimHost::on_lost(const node::Keyspace&, raft::NodeId replica) {
  node_->enter_later(0, [this, replica](node::Node&) {
    node_->controller().local_replicas().on_lost(
        replica, "its files are missing",
        is_damaged(replica) ? node::Loss::kRepairable : node::Loss::kMissing);
  });
}

// ---- SimKeyspaces

SimKeyspaces::SimKeyspaces(SimCluster* cluster) : cluster_(cluster) {
  for (size_t i = 0; i < cluster->size(); ++i)
    hosts_.push_back(std::make_unique<SimHost>(this, &(*cluster)[i]));
}

SimKeyspaces::~SimKeyspaces() {
  for (size_t i = 0; i < hosts_.size(); ++i) {
    if ((*cluster_)[i].running()) cluster_->crash(i);
    (*cluster_)[i].guests = nullptr;
  }
}

SimCluster& SimKeyspaces::group(uint64_t number) {
  std::unique_ptr<SimCluster>& found = groups_[number];
  if (found == nullptr) found = std::make_unique<SimCluster>(cluster_->world, cluster_->network);
  return *found;
}

node::CatalogPtr SimKeyspaces::catalog() {
  for (size_t i = 0; i < hosts_.size(); ++i) {
    if (!(*cluster_)[i].running()) continue;
    const kv::CatalogRecord& applied = *(*cluster_)[i].machine().catalog();
    if (applied.version > catalog_->version) catalog_ = node::Catalog::decode(applied).value();
  }
  return catalog_;
}

bool SimKeyspaces::settled() {
  const node::CatalogPtr newest = catalog();
  return std::ranges::all_of(newest->keyspaces, [this](const node::Keyspace& keyspace) {
    SimCluster& replicas = group(keyspace.group);
    if (!replicas.converged()) return false;
    const raft::Configuration& members = replicas[*replicas.leader()].raft().configuration();
    size_t running = 0;
    for (size_t i = 0; i < replicas.size(); ++i) {
      if (!replicas[i].running()) continue;
      const node::ReplicaInfo* listed = keyspace.find(replicas[i].id());
      if (listed == nullptr || listed->leaving || !members.is_voter(listed->id)) return false;
      ++running;
    }
    return running == keyspace.replicas.size() && running == members.members.size();
  });
}

}  // namespace kvstore::sim
