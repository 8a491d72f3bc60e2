#include "controller/keyspaces/placement.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "base/assert.hpp"
#include "node/arguments.hpp"
#include "node/members/obstacle.hpp"
#include "raft/detail/random.hpp"

namespace kvstore::node {
namespace {

// The result is a version 4 UUID that is as unique as `cluster`.
wire::ClusterId derive_cluster_id(wire::ClusterId cluster, uint64_t group) {
  raft::Random random(group);
  for (uint8_t& byte : cluster) byte ^= static_cast<uint8_t>(random.next());
  cluster[6] = (cluster[6] & 0x0f) | 0x40;
  cluster[8] = (cluster[8] & 0x3f) | 0x80;
  return cluster;
}

bool has_replica_on(const Keyspace& keyspace, const std::string& node_name) {
  return std::ranges::count(keyspace.replicas, node_name, &ReplicaInfo::node_name) != 0;
}

Status check_new(const Catalog& catalog, const std::string& name) {
  if (Status s = validate_keyspace_name(name); !s.ok()) return s;
  if (name == kDefaultKeyspace || catalog.find(name) != nullptr) {
    return {Code::kConflict, fmt::format("the keyspace '{}' already exists", name),
            Reason::kKeyspaceExists};
  }
  if (catalog.keyspaces.size() < Catalog::kKeyspacesMax) return Status();
  return {Code::kConflict, fmt::format("the limit of {} keyspaces is reached: delete one",
                                       Catalog::kKeyspacesMax + 1)};
}

Status check_count(uint64_t replicas) {
  if (replicas != 0 && replicas <= Keyspace::kReplicasMax) return Status();
  return invalid_argument(fmt::format("a keyspace has 1 to {} replicas", Keyspace::kReplicasMax));
}

}  // namespace

// Earlier versions did not record whether a number was given.  A small keyspace may be so only
// because its cluster was, so it grows.
Placement::Placement(Catalog* catalog, std::vector<Host> hosts, uint32_t feature_level)
    : catalog_(*catalog),
      hosts_(std::move(hosts)),
      remembers_(feature_level >= kv::kWantedReplicasLevel) {
  for (Keyspace& keyspace : catalog_.keyspaces) {
    if (keyspace.wanted == 0) want(&keyspace, keyspace.staying(), /*grows=*/true);
  }
}

void Placement::want(Keyspace* keyspace, size_t replicas, bool grows) const {
  if (!remembers_) return;
  keyspace->wanted = std::min(replicas, Keyspace::kReplicasMax);
  keyspace->grows = grows && replicas < Keyspace::kReplicasDefault;
}

// Returns how many of these replicas the cluster has nodes for.
Result<size_t> Placement::reachable_count(size_t replicas) const {
  const size_t nodes = std::max<size_t>(count_eligible(hosts_, catalog_), 1);
  if (replicas <= nodes || remembers_) return std::min(replicas, nodes);
  return Status(
      Code::kConflict,
      fmt::format("each of {} replicas needs a node, but the cluster has only {} that are "
                  "neither learners nor drained",
                  replicas, nodes));
}

Status Placement::create(Keyspace keyspace, const wire::ClusterId& cluster, uint64_t replicas,
                         std::vector<std::string> nodes, const std::string& backup_node) {
  if (Status s = check_new(catalog_, keyspace.name); !s.ok()) return s;
  const bool grows = replicas == 0 && nodes.empty();
  if (grows)
    replicas = std::clamp<size_t>(count_eligible(hosts_, catalog_), 1, Keyspace::kReplicasDefault);
  if (replicas == 0) replicas = nodes.size();
  if (!nodes.empty() && nodes.size() != replicas)
    return invalid_argument(
        fmt::format("'replicas' is {}, but 'nodes' has {}", replicas, nodes.size()));
  if (Status s = check_count(replicas); !s.ok()) return s;
  const Result<size_t> count = nodes.empty() ? reachable_count(replicas) : nodes.size();
  if (!count) return count.status();
  want(&keyspace, replicas, grows);
  keyspace.is_pinned = remembers_ && !nodes.empty();
  keyspace.is_restored = !backup_node.empty();
  if (keyspace.is_restored && nodes.empty()) nodes = {backup_node};
  if (keyspace.is_restored && std::ranges::count(nodes, backup_node) == 0)
    return invalid_argument(
        fmt::format("'nodes' must list '{}', which has the backup", backup_node));
  for (size_t i = 0; i < *count; ++i) {
    const Result<const Host*> host = i < nodes.size() ? named_host(nodes[i]) : best_host(keyspace);
    if (!host) return host.status();
    if (*host == nullptr) return no_free_node(keyspace);
    if (has_replica_on(keyspace, (*host)->name))
      return invalid_argument(fmt::format("'nodes' lists '{}' twice", (*host)->name));
    if (Status s = add_replica(&keyspace, **host, i); !s.ok()) return s;
  }
  KVS_ASSERT(keyspace.staying() == *count);
  found_group(&keyspace, cluster, backup_node);
  const auto at = std::ranges::lower_bound(catalog_.keyspaces, keyspace.name, {}, &Keyspace::name);
  catalog_.keyspaces.insert(at, std::move(keyspace));
  return Status();
}

// If `only_node` is empty, all replicas are founders.
void Placement::found_group(Keyspace* keyspace, const wire::ClusterId& cluster,
                            const std::string& only_node) {
  std::vector<MemberInfo> founders;
  for (const ReplicaInfo& replica : keyspace->replicas) {
    if (only_node.empty() || replica.node_name == only_node) founders.push_back(replica.member());
  }
  KVS_ASSERT(!founders.empty());
  keyspace->founders = Membership::bootstrap(founders);
  keyspace->group = catalog_.next_group++;
  keyspace->cluster = derive_cluster_id(cluster, keyspace->group);
}

Status Placement::recover(const std::string& name, const wire::ClusterId& cluster,
                          std::vector<ReplicaInfo> survivors, const std::string& source) {
  const Result<Keyspace*> found = find(name);
  if (!found) return found.status();
  Keyspace& keyspace = **found;
  const Result<const Host*> founder = named_host(source);
  if (!founder) return founder.status();
  keyspace.keep_empty(false);
  const Keyspace* owner = survivors.empty() ? &keyspace : catalog_.owner_of(survivors[0].id);
  KVS_ASSERT(owner != nullptr && owner->name == name);
  Keyspace old = *owner;
  for (ReplicaInfo& survivor : survivors) survivor.leaving = false;
  old.replicas = std::move(survivors);
  std::erase_if(catalog_.predecessors, [&](const Keyspace& k) { return k.name == name; });
  if (!old.replicas.empty()) catalog_.predecessors.push_back(std::move(old));

  const size_t count = keyspace.wanted_among(count_eligible(hosts_, catalog_));
  const std::vector<ReplicaInfo> before = std::exchange(keyspace.replicas, {});
  if (Status s = add_replica(&keyspace, **founder, 0); !s.ok()) return s;
  // Clients know the old nodes, so these come first.  If there are too few, mend() adds the rest.
  const auto add = [&](const Host* host) {
    return host != nullptr && keyspace.staying() < count && is_usable(*host) &&
           !has_replica_on(keyspace, host->name) &&
           add_replica(&keyspace, *host, keyspace.staying()).ok();
  };
  for (const ReplicaInfo& replica : before) {
    if (const auto host = named_host(replica.node_name); host && !replica.leaving) add(*host);
  }
  while (add(best_host(keyspace))) {
  }
  want(&keyspace, std::max(keyspace.wanted, keyspace.staying()), keyspace.grows);
  keyspace.is_restored = true;
  found_group(&keyspace, cluster, source);
  return Status();
}

Result<Keyspace*> Placement::find(const std::string& name) {
  if (name == kDefaultKeyspace)
    return invalid_argument(
        "the keyspace 'default' has no settings or moves: change the members, their history.* or "
        "the quotas of namespaces");
  Keyspace* keyspace = catalog_.find(name);
  if (keyspace == nullptr) return keyspace_not_found(name);
  return keyspace;
}

Status Placement::resize(const std::string& name, uint64_t replicas) {
  const Result<Keyspace*> found = find(name);
  if (!found) return found.status();
  Keyspace& keyspace = **found;
  if (Status s = check_count(replicas); !s.ok()) return s;
  const Result<size_t> count = replicas > keyspace.staying() ? reachable_count(replicas) : replicas;
  if (!count) return count.status();
  want(&keyspace, replicas, /*grows=*/false);
  if (*count <= keyspace.staying() && keyspace.staying() <= replicas) return Status();
  if (Status s = check_quorum(keyspace); !s.ok()) return s;
  if (keyspace.staying() != keyspace.replicas.size())
    return {Code::kConflict, fmt::format("replicas of '{}' are being moved: wait for them", name)};
  while (keyspace.staying() < *count) {
    const Host* host = best_host(keyspace);
    if (host == nullptr) return no_free_node(keyspace);
    if (Status s = add_replica(&keyspace, *host, keyspace.replicas.size()); !s.ok()) return s;
    moves_.push_back({name, "", host->name});
  }
  // Those that do not respond go first.  Among equal places, the preferred leader goes last.
  const auto rank = [&](const ReplicaInfo& r) {
    const Host* host = host_of(r.node);
    return std::tuple(!r.leaving, found_.lost.contains(r.id), host == nullptr || !host->connected,
                      risk_of(keyspace, r), &r != &keyspace.preferred_leader(), load(r.node));
  };
  while (keyspace.staying() > replicas) {
    ReplicaInfo& replica = *std::ranges::max_element(keyspace.replicas, {}, rank);
    replica.leaving = true;
    moves_.push_back({name, replica.node_name, ""});
  }
  return Status();
}

Status Placement::remove(const std::string& name) {
  if (name == kDefaultKeyspace) return invalid_argument("the keyspace 'default' cannot be deleted");
  const auto has_name = [&](const Keyspace& keyspace) { return keyspace.name == name; };
  std::erase_if(catalog_.predecessors, has_name);
  return std::erase_if(catalog_.keyspaces, has_name) != 0 ? Status() : keyspace_not_found(name);
}

Status Placement::move(const std::string& name, const std::string& from, const std::string& to) {
  const Result<Keyspace*> found = find(name);
  if (!found) return found.status();
  Keyspace* keyspace = *found;
  if (Status s = check_quorum(*keyspace); !s.ok()) return s;
  const ReplicaInfo* old = keyspace->staying_on(from);
  if (old != nullptr) return move_to(keyspace, *old, to);
  if (has_replica_on(*keyspace, from)) {
    return {Code::kNotFound,
            fmt::format("the replica of '{}' on '{}' is already being moved", name, from),
            Reason::kNotAMember};
  }
  if (Status s = named_host(from).status(); !s.ok()) return s;
  return {Code::kNotFound, fmt::format("'{}' has no replica of '{}'", from, name),
          Reason::kNotAMember};
}

Status Placement::move_to(Keyspace* keyspace, const ReplicaInfo& old, const std::string& to) {
  const Result<const Host*> host = to.empty() ? best_host(*keyspace, old.id) : named_host(to);
  if (!host) return host.status();
  if (*host == nullptr) return shrink_for_drain(keyspace, old) ? Status() : no_free_node(*keyspace);
  // Without a pin, mend() would take back what the user has asked for.
  const Host* origin = host_of(old.node);
  const bool pins = remembers_ && origin != nullptr && is_usable(*origin) &&
                    risk_of(*keyspace, old) < risk_at(*keyspace, (*host)->id, old.id);
  Status status = move_replica(keyspace, old, **host);
  if (status.ok() && pins) keyspace->is_pinned = true;
  return status;
}

// A keyspace that grows with the cluster also shrinks with it, or its first node could never leave.
bool Placement::shrink_for_drain(Keyspace* keyspace, const ReplicaInfo& old) {
  if (!keyspace->grows || !catalog_.drained.contains(old.node) || keyspace->staying() == 1 ||
      keyspace->staying() <= count_eligible(hosts_, catalog_) ||
      count_eligible(hosts_, catalog_) == 0)
    return false;
  moves_.push_back({keyspace->name, old.node_name, ""});
  std::ranges::find(keyspace->replicas, old.id, &ReplicaInfo::id)->leaving = true;
  want(keyspace, keyspace->staying(), /*grows=*/true);
  return true;
}

Status Placement::move_all(const std::string& from, const std::string& to, bool was_member) {
  for (Keyspace& keyspace : catalog_.keyspaces) {
    if (!has_replica_on(keyspace, from)) continue;
    const Status quorum = check_quorum(keyspace);
    if (!quorum.ok()) problem_ += (problem_.empty() ? "" : "; ") + quorum.message();
    const ReplicaInfo* old = keyspace.staying_on(from);
    if (old == nullptr) continue;
    if (!quorum.ok() && found_.lost.contains(old->id)) continue;
    if (const Status s = move_to(&keyspace, *old, to); !s.ok()) return quorum.ok() ? s : quorum;
  }
  if (!moves_.empty()) return Status();
  if (!problem_.empty()) return {Code::kConflict, problem_, Reason::kQuorumLoss};
  // A misspelt name must not look like an empty node.
  if (const Result<const Host*> host = named_host(from); !host && !was_member) return host.status();
  return to.empty() ? Status() : named_host(to).status();
}

Status Placement::drain(const std::string& name) {
  std::erase_if(catalog_.drained, [this](raft::NodeId node) { return host_of(node) == nullptr; });
  if (const Result<const Host*> host = named_host(name)) catalog_.drained.insert((*host)->id);
  return move_all(name, "");
}

Status Placement::undrain(const std::string& name) {
  const Result<const Host*> host = named_host(name);
  if (host) catalog_.drained.erase((*host)->id);
  return host.status();
}

void Placement::rebalance() {
  for (Keyspace& keyspace : catalog_.keyspaces) {
    keyspace.is_pinned = false;
    while (check_quorum(keyspace).ok() && spread(&keyspace)) {
    }
  }
  while (even_out_replicas()) {
  }
  // Each change reduces the sum of the squares of the counts, so this ends.
  const auto even_out = [this](Keyspace& keyspace) { return even_out_leader(&keyspace); };
  while (std::ranges::count_if(catalog_.keyspaces, even_out) != 0) {
  }
}

void Placement::mend() {
  if (!remembers_) return;
  for (Host& host : hosts_) host.connected = host.connected && found_.room_bytes.contains(host.id);
  const auto is_sound = [this](const ReplicaInfo& replica) {
    return !replica.leaving && found_.sound_voters.contains(replica.id);
  };
  for (Keyspace& keyspace : catalog_.keyspaces) {
    if (!keyspace.is_pinned) replace_orphan(&keyspace);
    if (!std::ranges::all_of(keyspace.replicas, is_sound)) continue;
    if (!grow(&keyspace) && !keyspace.is_pinned) spread(&keyspace);
  }
}

void Placement::replace_orphan(Keyspace* keyspace) {
  const auto orphan = std::ranges::find_if(keyspace->replicas, [this](const ReplicaInfo& r) {
    return !r.leaving && found_.orphans.contains(r.id) &&
           std::ranges::count(hosts_, r.node_name, &Host::name) == 0;
  });
  if (orphan == keyspace->replicas.end() || !check_quorum(*keyspace).ok()) return;
  if (const Host* to = best_host(*keyspace, orphan->id)) (void)move_replica(keyspace, *orphan, *to);
}

// Returns true if it has added a replica.
bool Placement::grow(Keyspace* keyspace) {
  const size_t before = keyspace->staying();
  while (keyspace->staying() < keyspace->wanted_among(count_eligible(hosts_, catalog_))) {
    const Host* host = best_host(*keyspace);
    if (host == nullptr || !add_replica(keyspace, *host, keyspace->replicas.size()).ok()) break;
    moves_.push_back({keyspace->name, "", host->name});
    want(keyspace, std::max(keyspace->wanted, keyspace->staying()), keyspace->grows);
  }
  return keyspace->staying() != before;
}

// Moves the replica with the worst place, if there is a better one.  Each such move leaves fewer
// replicas on learners, or as many and more even zones, so repeating it ends.
bool Placement::spread(Keyspace* keyspace) {
  const auto rank = [&](const ReplicaInfo& r) {
    return std::tuple(!r.leaving && host_of(r.node) != nullptr, risk_of(*keyspace, r),
                      &r != &keyspace->preferred_leader());
  };
  const ReplicaInfo& worst = *std::ranges::max_element(keyspace->replicas, {}, rank);
  if (worst.leaving || host_of(worst.node) == nullptr) return false;
  const Risk risk = risk_of(*keyspace, worst);
  const auto is_better = [&](const Host& host) {
    return is_usable(host) && risk_at(*keyspace, host.id, worst.id) < risk;
  };
  if (std::ranges::none_of(hosts_, is_better)) return false;  // this is much cheaper than the rest
  const Host* to = best_host(*keyspace, worst.id);
  return to != nullptr && is_better(*to) && move_replica(keyspace, worst, *to).ok();
}

void Placement::drop(raft::NodeId replica) {
  for (Keyspace& keyspace : catalog_.keyspaces) {
    std::erase_if(keyspace.replicas,
                  [&](const ReplicaInfo& r) { return r.id == replica && r.leaving; });
  }
  std::erase_if(catalog_.predecessors,
                [&](const Keyspace& old) { return old.find(replica) != nullptr; });
}

void Placement::renew(raft::NodeId replica) {
  for (Keyspace& keyspace : catalog_.keyspaces) {
    for (ReplicaInfo& listed : keyspace.replicas) {
      if (listed.id == replica && !listed.leaving) listed.id = {catalog_.next_replica++};
    }
  }
}

void Placement::repair(raft::NodeId replica) {
  for (Keyspace& keyspace : catalog_.keyspaces) {
    const ReplicaInfo* old = keyspace.find(replica);
    if (old != nullptr && !old->leaving) (void)move_to(&keyspace, *old, old->node_name);
  }
}

void Placement::change_id(raft::NodeId former, const Host& node) {
  for (std::vector<Keyspace>* groups : {&catalog_.keyspaces, &catalog_.predecessors}) {
    for (Keyspace& keyspace : *groups) {
      for (ReplicaInfo& replica : keyspace.replicas) {
        if (replica.node == former && replica.node_name == node.name) replica.node = node.id;
      }
    }
  }
  if (catalog_.drained.erase(former) != 0) catalog_.drained.insert(node.id);
}

Result<const Host*> Placement::named_host(const std::string& name) const {
  const auto found = std::ranges::find(hosts_, name, &Host::name);
  if (found != hosts_.end()) return &*found;
  return not_a_member(name);
}

// Returns null if the node is not a member.
const Host* Placement::host_of(raft::NodeId node) const {
  const auto found = std::ranges::find(hosts_, node, &Host::id);
  return found == hosts_.end() ? nullptr : &*found;
}

// It does not count the replica `without`, which the one on `node` would replace.
Placement::Risk Placement::risk_at(const Keyspace& keyspace, raft::NodeId node,
                                   raft::NodeId without) const {
  const Host* host = host_of(node);
  if (host == nullptr) return {};
  const auto is_near = [&](const ReplicaInfo& other) {
    const Host* place = host_of(other.node);
    return !other.leaving && other.id != without && place != nullptr && place->zone == host->zone;
  };
  return {host->is_learner, static_cast<size_t>(std::ranges::count_if(keyspace.replicas, is_near))};
}

Placement::Risk Placement::risk_of(const Keyspace& keyspace, const ReplicaInfo& replica) const {
  return risk_at(keyspace, replica.node, replica.id);
}

Status Placement::check_quorum(const Keyspace& keyspace) const {
  const auto loss = found_.lost_quorums.find(keyspace.group);
  return loss != found_.lost_quorums.end() ? loss->second : Status();
}

// A replica that is built again on its node takes the space of the old one.
uint64_t Placement::copy_bytes(const Keyspace& keyspace, const Host& to) const {
  const bool has_files = std::ranges::any_of(keyspace.replicas, [&](const ReplicaInfo& r) {
    return r.node == to.id && !found_.without_files.contains(r.id);
  });
  const auto bytes = found_.copy_bytes.find(keyspace.group);
  return has_files || bytes == found_.copy_bytes.end() ? 0 : bytes->second;
}

Status Placement::check_room(const Keyspace& keyspace, const Host& host) const {
  const uint64_t bytes = copy_bytes(keyspace, host);
  const auto room = found_.room_bytes.find(host.id);
  if (room == found_.room_bytes.end() || bytes <= room->second) return Status();
  return {Code::kConflict,
          fmt::format("'{}' needs {} MiB, but '{}' has only {} MiB above its disk reserve, after "
                      "other moves: add disk space, or choose another node",
                      keyspace.name, (bytes >> 20) + 1, host.name, room->second >> 20)};
}

Status Placement::no_free_node(const Keyspace& keyspace) const {
  for (const Host& host : hosts_) {
    if (!is_usable(host) || has_replica_on(keyspace, host.name)) continue;
    if (Status s = check_room(keyspace, host); !s.ok()) return s;
  }
  return {
      Code::kConflict,
      fmt::format("no other node can take a replica of '{}': it must be connected, be "
                  "neither a learner nor drained, have none of them yet, and host fewer than {} "
                  "keyspaces; add or start a node, or ask for fewer replicas",
                  keyspace.name, Catalog::kNodeReplicasMax + 1)};
}

bool Placement::is_usable(const Host& host) const {
  return host.connected && is_eligible(host, catalog_);
}

// Returns null if no node can take a replica of the keyspace.  See risk_at() for `without`.
const Host* Placement::best_host(const Keyspace& keyspace, raft::NodeId without) const {
  // The first replica is the preferred leader.  The others leave room on the nodes that will get
  // the next ones.
  const auto rank = [&](const Host& host) {
    const size_t leads = leaderships(host.id);
    return std::pair(risk_at(keyspace, host.id, without),
                     keyspace.replicas.empty() ? std::pair(leads, load(host.id))
                                               : std::pair(load(host.id), SIZE_MAX - leads));
  };
  const Host* best = nullptr;
  for (const Host& host : hosts_) {
    if (!is_usable(host) || has_replica_on(keyspace, host.name)) continue;
    if (catalog_.replicas_on(host.id) >= Catalog::kNodeReplicasMax) continue;
    if (!check_room(keyspace, host).ok()) continue;
    if (best == nullptr || rank(host) < rank(*best)) best = &host;
  }
  return best;
}

Status Placement::add_replica(Keyspace* keyspace, const Host& host, size_t position) {
  if (host.runs_empty) return {Code::kConflict, empty_node_advice(host.name)};
  if (catalog_.replicas_on(host.id) >= Catalog::kNodeReplicasMax) {
    return {Code::kConflict, fmt::format("'{}' already hosts the limit of {} keyspaces", host.name,
                                         Catalog::kNodeReplicasMax + 1)};
  }
  if (Status s = check_room(*keyspace, host); !s.ok()) return s;
  if (found_.room_bytes.contains(host.id))
    found_.room_bytes[host.id] -= copy_bytes(*keyspace, host);
  keyspace->replicas.insert(keyspace->replicas.begin() + static_cast<ptrdiff_t>(position),
                            {{catalog_.next_replica++}, host.id, host.name});
  return Status();
}

// Changes nothing if it fails.
Status Placement::move_replica(Keyspace* keyspace, const ReplicaInfo& old, const Host& to) {
  KVS_ASSERT(!old.leaving && keyspace->find(old.id) == &old);
  if (to.name != old.node_name && keyspace->staying_on(to.name) != nullptr) {
    return {Code::kConflict,
            fmt::format("'{}' already has a replica of '{}'", to.name, keyspace->name)};
  }
  if (to.name != old.node_name && cancel_move(keyspace, old, to)) return Status();
  // During a move, the replicas that stay are not the voters.
  const bool is_spare = to.name == old.node_name && found_.lost_spares.contains(old.id);
  if (has_replica_on(*keyspace, to.name) && !is_spare &&
      keyspace->staying() < Keyspace::kReplicasToRebuildMin) {
    if (to.name != old.node_name) {
      return {Code::kConflict, fmt::format("the old replica of '{}' on '{}' is still leaving: wait "
                                           "for it, or choose another node",
                                           keyspace->name, to.name)};
    }
    return {
        Code::kConflict,
        fmt::format("'{0}' has fewer than {1} replicas, so the one on '{2}' cannot be built again "
                    "there: if the node has lost its disk, run 'kvstore-client member rebuild "
                    "{2}'; otherwise choose another node",
                    keyspace->name, Keyspace::kReplicasToRebuildMin, to.name)};
  }
  if (keyspace->replicas.size() >= keyspace->staying() + Keyspace::kReplicasMax) {
    return {Code::kConflict, fmt::format("{} replicas of '{}' are still being moved: wait for them",
                                         Keyspace::kReplicasMax, keyspace->name)};
  }
  Move move{keyspace->name, old.node_name, to.name};
  // The new replica takes the place of the old one, which may be that of the preferred leader.
  const auto position = static_cast<size_t>(&old - keyspace->replicas.data());
  if (Status s = add_replica(keyspace, to, position); !s.ok()) return s;
  keyspace->replicas[position + 1].leaving = true;
  moves_.push_back(std::move(move));
  return Status();
}

// Returns false unless `origin` has a replica that may stay.  That takes the place of `target`.
bool Placement::cancel_move(Keyspace* keyspace, const ReplicaInfo& target, const Host& origin) {
  const auto kept = std::ranges::find_if(keyspace->replicas, [&](const ReplicaInfo& r) {
    return r.node == origin.id && r.leaving && found_.may_stay.contains(r.id);
  });
  if (kept == keyspace->replicas.end()) return false;
  moves_.push_back({keyspace->name, target.node_name, origin.name});
  const auto unwanted = std::ranges::find(keyspace->replicas, target.id, &ReplicaInfo::id);
  std::swap(kept->leaving, unwanted->leaving);
  std::iter_swap(kept, unwanted);
  return true;
}

// Makes the move that closes the largest gap.  Returns false if none is left.
bool Placement::even_out_replicas() {
  std::vector<std::pair<size_t, const Host*>> by_load;
  for (const Host& host : hosts_) {
    if (is_usable(host)) by_load.emplace_back(load(host.id), &host);
  }
  std::ranges::sort(by_load);
  for (size_t full = by_load.size(); full-- > 0;) {
    const auto& [most, from] = by_load[full];
    for (const auto& [least, to] : by_load) {
      if (least + 1 >= most) break;
      Keyspace* best = nullptr;
      // A node that leads too little should get a preferred leader, and the others none.  Beyond
      // that, take the keyspace that has the fewest moves.
      const bool needs_leader = leaderships(to->id) + 1 < leaderships(from->id);
      const auto rank = [&, node = from->id](const Keyspace& k) {
        return std::pair((k.preferred_leader().node == node) != needs_leader,
                         k.replicas.size() - k.staying());
      };
      for (Keyspace& keyspace : catalog_.keyspaces) {
        const ReplicaInfo* old = keyspace.staying_on(from->name);
        if (old == nullptr || old->node != from->id || has_replica_on(keyspace, to->name)) continue;
        if (!check_quorum(keyspace).ok() || !check_room(keyspace, *to).ok()) continue;
        if (risk_of(keyspace, *old) < risk_at(keyspace, to->id, old->id)) continue;
        if (best == nullptr || rank(keyspace) < rank(*best)) best = &keyspace;
      }
      if (best != nullptr && move_replica(best, *best->staying_on(from->name), *to).ok())
        return true;
    }
  }
  return false;
}

// Returns true if it has chosen another preferred leader.
bool Placement::even_out_leader(Keyspace* keyspace) {
  const size_t most = leaderships(keyspace->preferred_leader().node);
  for (ReplicaInfo& replica : keyspace->replicas) {
    const Host* host = host_of(replica.node);
    if (replica.leaving || host == nullptr || !host->connected || host->is_learner) continue;
    if (leaderships(replica.node) + 1 >= most) continue;
    std::swap(replica, keyspace->replicas.front());
    return true;
  }
  return false;
}

// The number of replicas that stay on the node.
size_t Placement::load(raft::NodeId node) const {
  return static_cast<size_t>(std::ranges::count_if(catalog_.keyspaces, [&](const Keyspace& k) {
    return std::ranges::any_of(k.replicas,
                               [&](const ReplicaInfo& r) { return r.node == node && !r.leaving; });
  }));
}

size_t Placement::leaderships(raft::NodeId node) const {
  return static_cast<size_t>(std::ranges::count_if(
      catalog_.keyspaces, [&](const Keyspace& k) { return k.preferred_leader().node == node; }));
}

}  // namespace kvstore::node
