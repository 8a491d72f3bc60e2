#include "kv/apply/namespaces.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/range.hpp"

namespace kvstore::kv {
namespace {

// The message omits the usage, which would reveal keys and sizes to a user who cannot read them.
Status check_quota(Bytes prefix, const char* unit, uint64_t before, uint64_t after, uint64_t max) {
  if (max == 0 || after <= max || after <= before) return Status();
  return {Code::kNoSpace,
          fmt::format("{} would have too many {} (its quota is {}): delete keys or raise "
                      "the quota",
                      prefix.empty() ? "the keyspace" : fmt::format("namespace '{}'", prefix), unit,
                      max),
          Reason::kQuotaExceeded};
}

}  // namespace

Status Namespaces::load(View& view) {
  Result<std::vector<Namespace>> stored = read_namespaces(view);
  if (!stored) return stored.status();
  all_ = std::move(*stored);
  Result<StoreUsage> usage = read_store_usage(view);
  if (!usage) return usage.status();
  store_ = std::move(*usage);
  return Status();
}

Status Namespaces::run(const NamespaceChange& change, CommandResult* result) {
  auto at = std::ranges::lower_bound(all_, change.prefix, {}, &Namespace::prefix);
  const bool exists = at != all_.end() && at->prefix == change.prefix;
  Status refusal = validate_namespace_prefix(change.prefix);
  Namespace created{change.prefix};
  if (refusal.ok() && !exists) {
    refusal = change.remove ? namespace_not_found(change.prefix) : check_new(at, change.prefix);
    if (Status s = refusal.ok() ? measure(&created, &refusal) : Status(); !s.ok()) return s;
  }
  result->set_status(refusal);
  if (!refusal.ok()) return Status();
  result->succeeded = true;
  if (change.remove) {
    batch_.ops().push_back({WriteOp::Kind::kDelete, kTableSystem, namespace_key(at->prefix), {}});
    all_.erase(at);
    return Status();
  }
  if (!exists) at = all_.insert(at, std::move(created));
  at->keys_max = change.keys_max;
  at->bytes_max = change.bytes_max;
  write(*at);
  for (const uint64_t count : {uint64_t{exists ? 0u : 1u}, at->keys, at->bytes})
    result->ops.emplace_back().count = count;
  return Status();
}

// A keyspace gets its first quota as soon as it has a leader, so there is little to count.
Status Namespaces::run(const StoreQuota& quota) {
  if (quota.version <= store_.version) return Status();
  if (Status s = store_.version == 0 ? measure(&store_.space, nullptr) : Status(); !s.ok())
    return s;
  store_.version = quota.version;
  store_.space.keys_max = quota.keys_max;
  store_.space.bytes_max = quota.bytes_max;
  store_.stays_empty = quota.stays_empty;
  write(store_.space);
  return Status();
}

Status Namespaces::adopt(Bytes key, Bytes value) {
  const Bytes prefix = key.substr(kNamespacePrefix.size());
  auto at = std::ranges::lower_bound(all_, prefix, {}, &Namespace::prefix);
  const bool exists = at != all_.end() && at->prefix == prefix;
  if (value.empty()) {
    if (!exists) return namespace_not_found(prefix);
    batch_.ops().push_back({WriteOp::Kind::kDelete, kTableSystem, std::string(key), {}});
    all_.erase(at);
    return Status();
  }
  std::vector<Namespace> decoded;
  Status status = append_namespace(key, value, &decoded);
  if (status.ok() && !exists) status = check_new(at, prefix);
  if (!status.ok()) return status;
  if (!exists) at = all_.emplace(at);
  *at = decoded.front();
  write(*at);
  return Status();
}

// `at` is the first namespace whose prefix is above the new one.
Status Namespaces::check_new(Position at, Bytes prefix) {
  const Position other = at != all_.end() && at->prefix.starts_with(prefix) ? at : find(prefix);
  if (other != all_.end()) {
    return {Code::kConflict,
            fmt::format("'{}' overlaps the namespace '{}': delete that one or use another prefix",
                        prefix, other->prefix)};
  }
  if (all_.size() < limits_.namespaces_max) return Status();
  return {Code::kConflict,
          fmt::format("the limit of {} namespaces is reached: delete one", limits_.namespaces_max)};
}

Status Namespaces::measure(Namespace* space, Status* refusal) {
  // Write the changes of earlier entries with their own mark, so that the view includes them.
  if (Status s = batch_.flush(); !s.ok()) return s;
  Result<View*> view = batch_.view();
  if (!view) return view.status();
  Status decoded;
  uint64_t read_bytes = 0;
  const auto fits = [&] {
    return refusal == nullptr || (space->keys <= limits_.namespace_scan_keys_max &&
                                  read_bytes <= limits_.namespace_scan_bytes_max);
  };
  const ScanOptions options{kTableUser, space->prefix, sdk::end_of_prefix(space->prefix)};
  const Status scanned = (*view)->scan(options, [&](Bytes key, Bytes stored) {
    const Result<Record> record = decode_record_of(key, stored);
    decoded = record.status();
    if (!record) return false;
    space->keys++;
    space->bytes += key.size() + record->value_bytes;
    read_bytes += key.size() + record->value.size();
    return fits();
  });
  if (!fits()) {
    *refusal = {Code::kConflict,
                fmt::format("the prefix '{}' already has more than {} keys or {} bytes: create the "
                            "namespace before its keys, or use longer prefixes",
                            space->prefix, limits_.namespace_scan_keys_max,
                            limits_.namespace_scan_bytes_max)};
  }
  return scanned.ok() ? decoded : scanned;
}

// Namespaces do not overlap, so only the last prefix at or below the key can contain it.
Namespaces::Position Namespaces::find(Bytes key) {
  const auto above = std::upper_bound(all_.begin(), all_.end(), key,
                                      [](Bytes k, const Namespace& n) { return k < n.prefix; });
  if (above == all_.begin() || !key.starts_with(std::prev(above)->prefix)) return all_.end();
  return std::prev(above);
}

void Namespaces::count(Bytes key, std::optional<uint64_t> before, std::optional<uint64_t> after) {
  if (before == after) return;
  if (store_.version != 0) add_usage(&store_.space, key, before, after);
  if (const Position space = find(key); space != all_.end()) add_usage(&*space, key, before, after);
}

void Namespaces::add_usage(Namespace* space, Bytes key, std::optional<uint64_t> before,
                           std::optional<uint64_t> after) {
  auto usage = std::ranges::find(counted_, space, &Usage::of);
  if (usage == counted_.end()) usage = counted_.insert(usage, {space, space->keys, space->bytes});
  if (before) {
    usage->keys--;
    usage->bytes -= key.size() + *before;
  }
  if (after) {
    usage->keys++;
    usage->bytes += key.size() + *after;
  }
}

Status Namespaces::settle(bool enforces) {
  Status status;
  for (const auto& [space, keys, bytes] : counted_) {
    if (!enforces) break;
    if (store_.stays_empty && store_.space.keys == 0 && keys != 0)
      status = {Code::kBusy, "the keyspace is being deleted"};
    const Bytes prefix = space->prefix;
    if (status.ok()) status = check_quota(prefix, "keys", space->keys, keys, space->keys_max);
    if (status.ok()) status = check_quota(prefix, "bytes", space->bytes, bytes, space->bytes_max);
  }
  if (!status.ok()) counted_.clear();
  for (const auto& [space, keys, bytes] : counted_) {
    space->keys = keys;
    space->bytes = bytes;
    write(*space);
  }
  counted_.clear();
  return status;
}

void Namespaces::write(const Namespace& space) {
  const bool is_store = &space == &store_.space;
  batch_.ops().push_back({WriteOp::Kind::kPut, kTableSystem,
                          is_store ? std::string(kStoreUsageKey) : namespace_key(space.prefix),
                          is_store ? encode_store_usage(store_) : encode_namespace(space)});
}

}  // namespace kvstore::kv
