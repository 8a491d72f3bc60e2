#include "kv/apply/lease_revoker.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace kvstore::kv {

Status LeaseRevoker::run(const LeaseEnd& end, CommandResult* result) {
  if (end.leases.empty() || end.leases.size() > kLeaseEndMax) {
    result->set_status(invalid(fmt::format("the number of leases is {}, but must be in 1..{}",
                                           end.leases.size(), kLeaseEndMax)));
    return Status();
  }
  const std::vector<uint64_t> ids = existing_ids(end);
  if (ids.empty()) {
    result->set_status(lease_not_found(end.leases.front().id));
    return Status();
  }
  // Write the changes of earlier entries with their own mark, so that the view includes them.
  if (Status s = batch_.flush(); !s.ok()) return s;
  Chunk chunk;
  size_t ended = 0;
  bool all = true;
  for (; all && ended < ids.size(); ended += all ? 1 : 0) {
    const size_t earlier = chunk.deletes.size();
    if (Status s = take_keys(ids[ended], &chunk, &all); !s.ok()) return s;
    // Do not split a lease that may fit into the next command as a whole.
    if (!all && earlier != 0 && batch_.feature_level() >= kEtcdLevel) chunk.deletes.resize(earlier);
  }
  OpResult out;
  out.kind = Op::Kind::kDelete;
  out.count = chunk.deletes.size();
  out.more = !all;
  if (!chunk.deletes.empty()) {
    Txn txn;
    txn.then_ops = std::move(chunk.deletes);
    if (Status s = txns_.run(txn, chunk.slots.data(), result); !s.ok()) return s;
    KVS_ASSERT(result->code == Code::kOk);
  }
  for (size_t i = 0; i < ended; i++) {
    if (!is_private_lease(ids[i])) ++batch_.activity().leases_ended;
    leases_.remove(ids[i], &batch_.ops());
  }
  for (size_t i = ended; i < ids.size(); i++) leases_.mark_ending(ids[i], &batch_.ops());
  result->succeeded = true;
  result->ops = {out};
  return Status();
}

uint64_t LeaseRevoker::keys_max() const {
  if (batch_.feature_level() < kEtcdLevel)
    return std::min(limits_.lease_end_keys_max, kOldLeaseEndKeysMax);
  return limits_.lease_end_keys_max;
}

// Returns the ids of the listed leases that exist, without duplicates.
std::vector<uint64_t> LeaseRevoker::existing_ids(const LeaseEnd& end) const {
  std::vector<uint64_t> ids;
  for (const LeaseRef& ref : end.leases) {
    const LeaseRecord* lease = leases_.find(ref.id);
    if (lease == nullptr) continue;
    const bool matches = ref.generation == 0 || ref.generation == lease->generation;
    if (!matches) continue;
    if (std::find(ids.begin(), ids.end(), ref.id) == ids.end()) ids.push_back(ref.id);
  }
  return ids;
}

// Adds a lease's keys until the piece is full.  Clears *all if keys remain.
Status LeaseRevoker::take_keys(uint64_t id, Chunk* chunk, bool* all) {
  auto view = batch_.view();
  if (!view) return view.status();
  ScanOptions options;
  options.table = kTableSystem;
  options.lower = lease_keys_begin(id);
  options.upper = lease_keys_end(id);
  options.keys_only = true;
  const uint64_t wanted = keys_max() - std::min<uint64_t>(chunk->deletes.size(), keys_max()) + 1;
  std::vector<std::string> found;
  Status scanned = (*view)->scan(options, [&](Bytes key, Bytes) {
    found.emplace_back(key_of_lease_index(key));
    return found.size() < wanted;
  });
  if (!scanned.ok()) return scanned;
  for (std::string& key : found) {
    *all = !is_full(*chunk);
    if (!*all) return Status();
    if (Status s = take_key(id, keys_.emplace_back(std::move(key)), chunk); !s.ok()) return s;
  }
  return Status();
}

Status LeaseRevoker::take_key(uint64_t id, const std::string& key, Chunk* chunk) {
  chunk->bytes += key.size();
  const Result<uint32_t> slot = batch_.adopt(key, &chunk->bytes);
  if (slot.status().code() == Code::kNotFound)
    return Status(Code::kCorrupt, "a key attached to a lease does not exist");
  if (!slot) return slot.status();
  if (batch_.slot(*slot).record.lease != id)
    return Status(Code::kCorrupt,
                  fmt::format("a key of lease {} belongs to a different lease", id));
  Op& op = chunk->deletes.emplace_back();
  op.kind = Op::Kind::kDelete;
  op.range.key = key;
  chunk->slots.push_back(*slot);
  return Status();
}

}  // namespace kvstore::kv
