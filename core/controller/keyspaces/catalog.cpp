#include "controller/keyspaces/catalog.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include <kvstore/sdk/text/keyspace_name.hpp>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/mirror/sites.hpp"

namespace kvstore::node {
namespace {

constexpr uint8_t kCatalogFormat = 1;
constexpr uint8_t kCatalogFormatWithPredecessors = 2;
constexpr uint8_t kCatalogFormatWithDeletions = 3;
constexpr uint8_t kCatalogFormatWithWantedReplicas = 4;
constexpr uint8_t kCatalogFormatWithOrigins = 5;
constexpr size_t kClusterLabelBytesMax = 64;
constexpr size_t kDeletionsMax = 256;
enum KeyspaceFlags : uint8_t {
  kIsRestored = 1,
  kStaysEmpty = 2,
  kHasWanted = 4,
  kGrows = 8,
  kIsPinned = 16,
  kHasRulesRevision = 32,
  kHasOrigin = 64,
  kIgnoresSurvivors = 128
};

// Returns the oldest format that can hold it.
uint8_t format_of(const Catalog& catalog) {
  if (!catalog.deletions.empty() ||
      std::ranges::any_of(catalog.keyspaces, [](const Keyspace& k) { return !k.origin.empty(); }))
    return kCatalogFormatWithOrigins;
  if (std::ranges::any_of(catalog.keyspaces,
                          [](const Keyspace& k) { return k.wanted != 0 || k.rules_revision != 0; }))
    return kCatalogFormatWithWantedReplicas;
  if (std::ranges::any_of(catalog.keyspaces, &kv::StoreQuota::stays_empty, &Keyspace::quota))
    return kCatalogFormatWithDeletions;
  return catalog.predecessors.empty() ? kCatalogFormat : kCatalogFormatWithPredecessors;
}

void encode_keyspace(const Keyspace& keyspace, Encoder* e) {
  e->bytes(keyspace.name);
  e->varint(keyspace.group);
  for (const uint8_t byte : keyspace.cluster) e->u8(byte);
  e->varint(keyspace.replicas.size());
  for (const ReplicaInfo& replica : keyspace.replicas) {
    e->varint(replica.id.value);
    e->u64(replica.node.value);
    e->bytes(replica.node_name);
    e->u8(replica.leaving ? 1 : 0);
  }
  e->bytes(keyspace.founders.encode());
  const kv::StoreQuota& quota = keyspace.quota;
  e->u8(static_cast<uint8_t>((keyspace.is_restored ? kIsRestored : 0) |
                             (quota.stays_empty ? kStaysEmpty : 0) |
                             (keyspace.wanted != 0 ? kHasWanted : 0) |
                             (keyspace.rules_revision != 0 ? kHasRulesRevision : 0) |
                             (!keyspace.origin.empty() ? kHasOrigin : 0) |
                             (keyspace.ignores_survivors ? kIgnoresSurvivors : 0) |
                             (keyspace.grows ? kGrows : 0) | (keyspace.is_pinned ? kIsPinned : 0)));
  if (keyspace.wanted != 0) e->u8(static_cast<uint8_t>(keyspace.wanted));
  for (const uint64_t number : {quota.version, quota.keys_max, quota.bytes_max}) e->varint(number);
  e->u8(keyspace.history ? 1 : 0);
  if (const std::optional<HistoryLimits>& history = keyspace.history) {
    for (const uint64_t number : {history->keep_revisions, history->keep_ms, history->bytes_max})
      e->varint(number);
  }
  e->u8(static_cast<uint8_t>(keyspace.auth_mode));
  e->bytes(keyspace.root_password_hash);
  if (keyspace.rules_revision != 0) e->varint(keyspace.rules_revision);
  if (!keyspace.origin.empty()) e->bytes(keyspace.origin);
}

ReplicaInfo decode_replica(Decoder* d) {
  ReplicaInfo replica{{d->varint()}, {d->u64()}, std::string(d->bytes())};
  const uint8_t leaving = d->u8();
  replica.leaving = leaving == 1;
  if (leaving > 1 || !replica.id || !replica.node ||
      !is_valid_label(replica.node_name, Membership::kNameBytesMax))
    d->fail();
  return replica;
}

Keyspace decode_keyspace(Decoder* d) {
  Keyspace keyspace;
  keyspace.name = d->bytes();
  keyspace.group = d->varint();
  for (uint8_t& byte : keyspace.cluster) byte = d->u8();
  for (uint64_t n = d->count(); n != 0 && d->ok(); n--)
    keyspace.replicas.push_back(decode_replica(d));
  Result<raft::Configuration> founders = raft::Configuration::decode(d->bytes());
  if (founders && Membership::decode(*founders)) keyspace.founders = std::move(*founders);
  const uint8_t flags = d->u8();
  keyspace.is_restored = (flags & kIsRestored) != 0;
  keyspace.ignores_survivors = (flags & kIgnoresSurvivors) != 0;
  keyspace.grows = (flags & kGrows) != 0;
  keyspace.is_pinned = (flags & kIsPinned) != 0;
  if ((flags & (kHasWanted | kGrows | kIsPinned)) != 0) {
    keyspace.wanted = d->u8();
    if ((flags & kHasWanted) == 0 || keyspace.wanted == 0 ||
        keyspace.wanted > Keyspace::kReplicasMax)
      d->fail();
  }
  keyspace.quota = {d->varint(), d->varint(), d->varint(), (flags & kStaysEmpty) != 0};
  const uint8_t has_history = d->u8();
  if (has_history == 1) keyspace.history = {d->varint(), d->varint(), d->varint()};
  if (has_history > 1) d->fail();
  keyspace.auth_mode = static_cast<kv::auth::Mode>(d->u8());
  keyspace.root_password_hash = d->bytes();
  if ((flags & kHasRulesRevision) != 0 && (keyspace.rules_revision = d->varint()) == 0) d->fail();
  if ((flags & kHasOrigin) != 0 && !is_cluster_label(keyspace.origin = d->bytes())) d->fail();
  if (!validate_keyspace_name(keyspace.name).ok() || keyspace.cluster == wire::ClusterId{} ||
      keyspace.staying() == 0 || keyspace.founders.voter_count() == 0 ||
      keyspace.auth_mode > kv::auth::Mode::kOn)
    d->fail();
  return keyspace;
}

// Checks what must hold across keyspaces.
bool is_consistent(const Catalog& catalog) {
  std::set<uint64_t> groups;
  std::set<raft::NodeId> replicas;
  const auto has_unique_ids = [&](const Keyspace& keyspace) {
    if (keyspace.group == 0 || keyspace.group >= catalog.next_group) return false;
    return groups.insert(keyspace.group).second &&
           std::ranges::all_of(keyspace.replicas, [&](const ReplicaInfo& replica) {
             return replica.id.value < catalog.next_replica && replicas.insert(replica.id).second;
           });
  };
  Bytes previous;
  for (const Keyspace& keyspace : catalog.keyspaces) {
    if (keyspace.name <= std::exchange(previous, keyspace.name)) return false;
    if (!has_unique_ids(keyspace)) return false;
  }
  return std::ranges::all_of(catalog.predecessors, [&](const Keyspace& old) {
    return has_unique_ids(old) && catalog.find(old.name) != nullptr &&
           catalog.predecessor(old.name) == &old;
  });
}

}  // namespace

MemberInfo ReplicaInfo::member() const {
  return {id, node_name, fmt::format("replica-{}:1", id.value)};
}

const ReplicaInfo* Keyspace::find(raft::NodeId replica) const {
  const auto found = std::ranges::find(replicas, replica, &ReplicaInfo::id);
  return found == replicas.end() ? nullptr : &*found;
}

const ReplicaInfo* Keyspace::staying_on(const std::string& node_name) const {
  const auto found = std::ranges::find_if(
      replicas, [&](const ReplicaInfo& r) { return !r.leaving && r.node_name == node_name; });
  return found == replicas.end() ? nullptr : &*found;
}

raft::NodeId Keyspace::node_of(raft::NodeId replica) const {
  const ReplicaInfo* found = find(replica);
  return found != nullptr ? found->node : raft::kNoNode;
}

const ReplicaInfo& Keyspace::preferred_leader() const {
  const auto found = std::ranges::find(replicas, false, &ReplicaInfo::leaving);
  KVS_ASSERT(found != replicas.end());
  return *found;
}

size_t Keyspace::staying() const {
  return static_cast<size_t>(std::ranges::count(replicas, false, &ReplicaInfo::leaving));
}

size_t Keyspace::wanted_among(size_t nodes) const {
  return std::max({wanted, staying(), grows ? std::min(nodes, kReplicasDefault) : 0});
}

void Keyspace::keep_empty(bool stays_empty) {
  if (std::exchange(quota.stays_empty, stays_empty) != stays_empty) ++quota.version;
}

Result<CatalogPtr> Catalog::decode(const kv::CatalogRecord& record) {
  auto catalog = std::make_shared<Catalog>();
  if (record.version == 0) return CatalogPtr(std::move(catalog));
  Decoder d(record.content);
  const uint8_t format = d.u8();
  catalog->version = record.version;
  catalog->next_group = d.varint();
  catalog->next_replica = d.varint();
  for (uint64_t n = d.count(); n != 0 && d.ok(); n--)
    catalog->keyspaces.push_back(decode_keyspace(&d));
  for (uint64_t n = d.count(); n != 0 && d.ok(); n--) {
    const raft::NodeId node{d.u64()};
    if (!catalog->drained.empty() && node <= *catalog->drained.rbegin()) d.fail();
    catalog->drained.insert(node);
  }
  if (format != kCatalogFormat) {
    for (uint64_t n = d.count(); n != 0 && d.ok(); n--)
      catalog->predecessors.push_back(decode_keyspace(&d));
  }
  if (format == kCatalogFormatWithOrigins) {
    for (uint64_t n = d.count(); n != 0 && d.ok(); n--) catalog->deletions.push_back(d.u32());
  }
  if (!d.done() || format != format_of(*catalog) || !is_consistent(*catalog))
    return corrupt("the catalog of keyspaces is damaged");
  return CatalogPtr(std::move(catalog));
}

std::string Catalog::encode() const {
  std::string out;
  Encoder e(&out);
  const uint8_t format = format_of(*this);
  e.u8(format);
  e.varint(next_group);
  e.varint(next_replica);
  e.varint(keyspaces.size());
  for (const Keyspace& keyspace : keyspaces) encode_keyspace(keyspace, &e);
  e.varint(drained.size());
  for (const raft::NodeId node : drained) e.u64(node.value);
  if (format != kCatalogFormat) e.varint(predecessors.size());
  for (const Keyspace& old : predecessors) encode_keyspace(old, &e);
  if (format == kCatalogFormatWithOrigins) {
    e.varint(deletions.size());
    for (const uint32_t mark : deletions) e.u32(mark);
  }
  return out;
}

const Keyspace* Catalog::find(Bytes name) const {
  const auto found = std::ranges::find(keyspaces, name, &Keyspace::name);
  return found == keyspaces.end() ? nullptr : &*found;
}

Keyspace* Catalog::find(Bytes name) {
  const auto found = std::ranges::find(keyspaces, name, &Keyspace::name);
  return found == keyspaces.end() ? nullptr : &*found;
}

const Keyspace* Catalog::keyspace_of(raft::NodeId replica) const {
  const auto found = std::ranges::find_if(
      keyspaces, [&](const Keyspace& keyspace) { return keyspace.find(replica) != nullptr; });
  return found == keyspaces.end() ? nullptr : &*found;
}

const Keyspace* Catalog::predecessor(Bytes name) const {
  const auto found = std::ranges::find(predecessors, name, &Keyspace::name);
  return found == predecessors.end() ? nullptr : &*found;
}

const Keyspace* Catalog::owner_of(raft::NodeId replica) const {
  for (const Keyspace& old : predecessors) {
    if (old.find(replica) != nullptr) return &old;
  }
  return keyspace_of(replica);
}

size_t Catalog::most_replicas_on_a_node() const {
  std::map<raft::NodeId, size_t> counts;
  size_t most = 0;
  for (const Keyspace& keyspace : keyspaces) {
    for (const ReplicaInfo& replica : keyspace.replicas)
      most = std::max(most, ++counts[replica.node]);
  }
  return most + 1;
}

size_t Catalog::replicas_on(raft::NodeId node) const {
  size_t count = 0;
  for (const auto* list : {&keyspaces, &predecessors}) {
    for (const Keyspace& keyspace : *list)
      count += static_cast<size_t>(std::ranges::count(keyspace.replicas, node, &ReplicaInfo::node));
  }
  return count;
}

void Catalog::record_deletion(const std::string& name) {
  const Keyspace* keyspace = find(name);
  if (keyspace == nullptr) return;
  if (deletions.size() >= kDeletionsMax) deletions.erase(deletions.begin());
  deletions.push_back(kv::deletion_mark(name, wire::cluster_id_text(keyspace->cluster)));
}

bool is_cluster_label(const std::string& text) {
  return is_valid_label(text, kClusterLabelBytesMax);
}

Status validate_keyspace_name(Bytes name) {
  if (sdk::is_keyspace_name(name)) return Status();
  return {Code::kInvalid, fmt::format("invalid keyspace name: {}", sdk::kKeyspaceNameRule),
          Reason::kInvalidArgument};
}

Status in_keyspace(Bytes name, const Status& status) {
  if (status.ok()) return status;
  return {status.code(), fmt::format("keyspace '{}': {}", name, status.message()), status.reason()};
}

Status keyspace_not_found(Bytes name) {
  // The name comes from a client, so it may contain anything.
  std::string shown(name.substr(0, sdk::kKeyspaceNameBytesMax + 1));
  std::ranges::replace_if(
      shown, [](char c) { return c < ' ' || c > '~'; }, '?');
  return {Code::kNotFound, fmt::format("there is no keyspace '{}'", shown),
          Reason::kKeyspaceNotFound};
}

}  // namespace kvstore::node
