#include "kv/commands/validate.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "kv/auth/records.hpp"
#include "kv/commands/txn_tree.hpp"
#include "kv/mirror/steps.hpp"

namespace kvstore::kv {
namespace {

Status key_too_long() {
  return invalid(fmt::format("a key is longer than {} bytes", kKeyBytesMax));
}

size_t longest_bound(const Range& range) {
  return std::max(range.key.size(), range.end.size());
}

Status check_put(const Op& op) {
  if (op.range.kind != Range::Kind::kKey) return invalid("a put takes a single key");
  if (op.range.key.size() > kKeyBytesMax) return key_too_long();
  if ((op.flags & kOpKeepValue) != 0 && (!op.value.empty() || op.upload_id != 0))
    return invalid("a put that keeps the value takes no value");
  if ((op.flags & kOpKeepLease) != 0 && (op.lease != 0 || op.ttl_ms != 0))
    return invalid("a put that keeps the lease takes no lease or ttl");
  if (op.value.size() > kPartBytes)
    return invalid(
        fmt::format("a value larger than {} bytes must be uploaded in parts", kPartBytes));
  if (op.upload_id != 0 && !op.value.empty())
    return invalid("a put takes either a value or an upload");
  if (op.upload_id == 0 && op.upload_bytes != 0) return invalid("upload_bytes without an upload");
  if (op.lease != 0 && op.ttl_ms != 0) return invalid("a put takes either a lease or a ttl");
  if (op.lease > kLeaseIdMax)
    return invalid(fmt::format("lease {} is not in 1..{}", op.lease, kLeaseIdMax));
  return op.ttl_ms != 0 ? validate_ttl(op.ttl_ms, kTtlMsMax) : Status();
}

Status check_not_put(const Op& op) {
  if (op.upload_id != 0 || op.upload_bytes != 0) return invalid("only a put takes an upload");
  if (op.lease != 0 || op.ttl_ms != 0) return invalid("only a put takes a lease or a ttl");
  return Status();
}

Status check_op(const Op& op) {
  if (Status s = validate_range(op.range); !s.ok()) return s;
  if ((op.flags & ~traits_of(op.kind).flags) != 0)
    return invalid(fmt::format("flags {:#x} are not valid for this operation", op.flags));
  return traits_of(op.kind).stores_value ? check_put(op) : check_not_put(op);
}

Status check_lists(const Txn& txn, uint32_t depth, std::vector<Bytes>* put_keys);

// Appends each key that either branch may put to *put_keys, once.
Status check_nested(const Txn& txn, uint32_t depth, std::vector<Bytes>* put_keys) {
  if (depth > kTxnDepthMax) return nested_too_deeply();
  std::vector<Bytes> keys;
  if (Status s = check_lists(txn, depth, &keys); !s.ok()) return s;
  std::sort(keys.begin(), keys.end());
  put_keys->insert(put_keys->end(), keys.begin(), std::unique(keys.begin(), keys.end()));
  return Status();
}

// Appends the keys that the branch may put to *put_keys, which is null at the outermost level.
Status check_branch(const std::vector<Op>& ops, const char* name, uint32_t depth,
                    std::vector<Bytes>* put_keys) {
  const bool may_collide = ops.size() > 1 || put_keys != nullptr;
  std::vector<Bytes> keys;
  for (size_t i = 0; i < ops.size(); i++) {
    const Op& op = ops[i];
    const Status s = op.kind == Op::Kind::kTxn ? check_nested(op.nested.front(), depth + 1, &keys)
                                               : check_op(op);
    if (!s.ok()) return invalid(fmt::format("{}[{}]: {}", name, i, s.message()));
    if (may_collide && traits_of(op.kind).stores_value) keys.push_back(op.range.key);
  }
  std::sort(keys.begin(), keys.end());
  if (std::adjacent_find(keys.begin(), keys.end()) != keys.end())
    return invalid(fmt::format("{}: a key is put twice", name));
  if (put_keys != nullptr) put_keys->insert(put_keys->end(), keys.begin(), keys.end());
  return Status();
}

Status check_lists(const Txn& txn, uint32_t depth, std::vector<Bytes>* put_keys) {
  for (size_t i = 0; i < txn.compares.size(); i++) {
    if (Status s = validate_range(txn.compares[i].range); !s.ok())
      return invalid(fmt::format("compares[{}]: {}", i, s.message()));
  }
  if (Status s = check_branch(txn.then_ops, "then", depth, put_keys); !s.ok()) return s;
  return check_branch(txn.else_ops, "else", depth, put_keys);
}

Status check_nested_size(const Txn& txn) {
  uint64_t entries = 0;
  for_each_op(txn, [&entries](const Op& op) {
    for (const Txn& nested : op.nested)
      entries += nested.compares.size() + nested.then_ops.size() + nested.else_ops.size();
  });
  if (entries <= kTxnNestedEntriesMax) return Status();
  return invalid(
      fmt::format("the nested transactions have {} compares and operations, the limit is {}",
                  entries, kTxnNestedEntriesMax));
}

Status check_request(const RequestId& request) {
  if (request.id.empty() || request.id.size() > kRequestIdBytesMax)
    return invalid(fmt::format("the request id has {} bytes, but must have 1..{}",
                               request.id.size(), kRequestIdBytesMax));
  if (request.principal.size() > kPrincipalBytesMax)
    return invalid(fmt::format("the principal has more than {} bytes", kPrincipalBytesMax));
  return Status();
}

Status check_uploads(const Txn& txn) {
  std::vector<uint64_t> ids;
  for_each_op(txn, [&ids](const Op& op) {
    if (op.upload_id != 0) ids.push_back(op.upload_id);
  });
  std::sort(ids.begin(), ids.end());
  if (std::adjacent_find(ids.begin(), ids.end()) != ids.end())
    return invalid("an upload is used twice");
  return Status();
}

}  // namespace

Status nested_too_deeply() {
  return invalid(fmt::format("transactions are nested more than {} levels deep", kTxnDepthMax));
}

Status validate_range(const Range& range) {
  if (range.kind == Range::Kind::kKey && range.key.empty()) return invalid("the key is empty");
  if (longest_bound(range) > kKeyBytesMax + 1) return key_too_long();
  if (range.kind == Range::Kind::kUntil && range.end.empty())
    return invalid("the range has no end");
  return Status();
}

Status validate_ttl(uint64_t ttl_ms, uint64_t ttl_ms_max) {
  if (ttl_ms < kTtlMsMin)
    return invalid(fmt::format("invalid ttl of {} ms: use at least {} ms", ttl_ms, kTtlMsMin));
  if (ttl_ms > ttl_ms_max)
    return invalid(
        fmt::format("invalid ttl of {} ms: use at most {} days", ttl_ms, ttl_ms_max / 86'400'000));
  return Status();
}

uint32_t required_level(const Command& command) {
  // Only the leader raises the level, after it has asked all members.  From anyone else the command
  // is valid only when it changes nothing.
  if (const auto* raise = std::get_if<RaiseLevel>(&command)) return raise->level;
  if (const auto* mirror = std::get_if<MirrorCommand>(&command))
    return level_of_mirror_step(mirror->step);
  if (const auto* change = std::get_if<auth::Change>(&command)) {
    const auto is_new = [](const auth::Record& r) {
      return auth::is_of_identity_level(r.first, r.second);
    };
    if (std::ranges::any_of(change->puts, is_new)) return kIdentityLevel;
  }
  if (std::holds_alternative<auth::DirectoryChange>(command)) return kIdentityLevel;
  if (const auto* checkpoint = std::get_if<Checkpoint>(&command)) {
    if (checkpoint->mend_token != 0) return kMendLevel;
  }
  uint32_t level = kFeatureLevelFloor;
  if (const auto* txn = std::get_if<Txn>(&command))
    for_each_op(*txn,
                [&level](const Op& op) { level = std::max(level, traits_of(op.kind).level); });
  return level;
}

uint64_t count_copies(const Command& command) {
  uint64_t copies = 0;
  if (const auto* txn = std::get_if<Txn>(&command))
    for_each_op(*txn, [&copies](const Op& op) { copies += (op.flags & kOpKeepValue) != 0; });
  return copies;
}

Status validate_txn(const Txn& txn) {
  if (txn.request) {
    if (Status s = check_request(*txn.request); !s.ok()) return s;
  }
  if (Status s = check_nested_size(txn); !s.ok()) return s;
  if (Status s = check_lists(txn, 0, nullptr); !s.ok()) return s;
  return check_uploads(txn);
}

}  // namespace kvstore::kv
