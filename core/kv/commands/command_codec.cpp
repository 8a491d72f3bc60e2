#include "kv/commands/command_codec.hpp"

#include <algorithm>
#include <cstring>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/auth/ids.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kCommandFormat = 1;
// The same as kCommandFormat, followed by the Unix time.  Stamping it then moves no other bytes.
constexpr uint8_t kTimedCommandFormat = 2;
constexpr size_t kTimeOffset = 1;
constexpr size_t kKindOffset = 9;
enum : uint8_t {
  kTxn = 1,
  kUploadPart = 2,
  kUploadAbort = 3,
  kSweepUploads = 4,
  kCheckpoint = 5,
  kCompact = 6,
  kLeaseGrant = 7,
  kLeaseEnd = 8,
  kRaiseLevel = 9,
  kBumpRevision = 10,
  kRevisionRequestTxn = 11,  // with a request id and its revision
  kWatchableCompact = 12,
  kRequestTxn = 13,  // with a request id
  kRulesChange = 14,
  kWithCaller = 15,  // followed by the caller and another kind
  kNamespaceChange = 16,
  kCatalogChange = 17,
  kStoreQuota = 18,
  kMirror = 19,
  kAlarmChange = 20,
  kSharedLeaseGrant = 21,
  kPartCheckpoint = 22,
  kEmptyStoreQuota = 23,
  kLeaseCheckpoint = 24,
  kMendCheckpoint = 25,
  kDirectoryChange = 26
};

constexpr uint32_t kKnownFlags =
    kOpPrev | kOpKeysOnly | kOpCountOnly | kOpReverse | kOpTotal | kOpKeepValue | kOpKeepLease;
// Added to the operator of a comparison with absent_as_zero.
constexpr uint8_t kAbsentAsZero = 128;
// Encoded operation flag: a lease and a TTL follow the limit.
constexpr uint64_t kWithLease = 1u << 16;
// Minimum encoded sizes of elements, which keep forged counts from causing large allocations.
constexpr size_t kCompareBytesMin = 6;
constexpr size_t kOpBytesMin = 4;
constexpr size_t kLeaseRefBytesMin = 2;
constexpr size_t kRulesRecordBytesMin = 2;
// Maximum number of elements to reserve memory for before decoding them.
constexpr uint64_t kReservedCommandsMax = 256;

void put_range(Encoder& e, const Range& range) {
  e.u8(static_cast<uint8_t>(range.kind));
  e.bytes(range.key);
  if (range.kind == Range::Kind::kUntil) e.bytes(range.end);
}

void put_txn(Encoder& e, const Txn& txn);

void put_ops(Encoder& e, const std::vector<Op>& ops) {
  e.varint(ops.size());
  for (const Op& op : ops) {
    e.u8(static_cast<uint8_t>(op.kind));
    if (op.kind == Op::Kind::kTxn) {
      KVS_ASSERT(op.nested.size() == 1);
      put_txn(e, op.nested.front());
      continue;
    }
    const bool with_lease = op.lease != 0 || op.ttl_ms != 0;
    e.varint(op.flags | (with_lease ? kWithLease : 0));
    put_range(e, op.range);
    e.bytes(op.value);
    e.varint(op.upload_id);
    e.varint(op.upload_bytes);
    e.varint(op.limit);
    if (!with_lease) continue;
    e.varint(op.lease);
    e.varint(op.ttl_ms);
  }
}

void put_txn(Encoder& e, const Txn& txn) {
  e.varint(txn.compares.size());
  for (const Compare& c : txn.compares) {
    e.u8(static_cast<uint8_t>(c.target));
    e.u8(static_cast<uint8_t>(static_cast<int>(c.op) | (c.absent_as_zero ? kAbsentAsZero : 0)));
    put_range(e, c.range);
    e.bytes(c.value);
    e.varint(c.number);
  }
  put_ops(e, txn.then_ops);
  put_ops(e, txn.else_ops);
}

struct Writer {
  Encoder& e;
  void operator()(const Txn& txn) {
    e.u8(!txn.request ? kTxn : txn.request->revision != 0 ? kRevisionRequestTxn : kRequestTxn);
    if (txn.request) put_request(*txn.request);
    put_txn(e, txn);
  }
  void put_request(const RequestId& request) {
    e.bytes(request.principal);
    e.bytes(request.id);
    e.u64(request.fingerprint.low);
    e.u64(request.fingerprint.high);
    if (request.revision != 0) e.varint(request.revision);
  }
  void operator()(const UploadPart& part) {
    e.u8(kUploadPart);
    e.u64(part.upload_id);
    e.u32(part.part);
    e.bytes(part.bytes);
  }
  void operator()(const UploadAbort& abort) {
    e.u8(kUploadAbort);
    e.u64(abort.upload_id);
  }
  void operator()(const SweepUploads& sweep) {
    e.u8(kSweepUploads);
    e.u64(sweep.idle_before_ms);
  }
  void operator()(const Checkpoint& checkpoint) {
    if (checkpoint.mend_token != 0) {
      e.u8(kMendCheckpoint);
      e.u64(checkpoint.mend_token);
      return e.varint(checkpoint.void_index);
    }
    if (checkpoint.part_bytes == 0) return e.u8(kCheckpoint);
    e.u8(kPartCheckpoint);
    e.varint(checkpoint.part_bytes);
    e.u32(checkpoint.table);
    e.bytes(checkpoint.key);
  }
  void operator()(const Compact& compact) {
    e.u8(compact.watchable ? kWatchableCompact : kCompact);
    e.u64(compact.revision);
    e.u64(compact.changes_max);
  }
  void operator()(const LeaseGrant& grant) {
    e.u8(grant.shared ? kSharedLeaseGrant : kLeaseGrant);
    e.u64(grant.id);
    e.u64(grant.ttl_ms);
  }
  void operator()(const LeaseEnd& end) {
    e.u8(kLeaseEnd);
    put_leases(end.leases);
  }
  void operator()(const LeaseCheckpoint& checkpoint) {
    e.u8(kLeaseCheckpoint);
    e.varint(checkpoint.term);
    e.varint(checkpoint.time_ms);
    put_leases(checkpoint.leases);
  }
  void put_leases(const std::vector<LeaseRef>& leases) {
    e.varint(leases.size());
    for (const LeaseRef& lease : leases) {
      e.varint(lease.id);
      e.varint(lease.generation);
    }
  }
  void operator()(const RaiseLevel& raise) {
    e.u8(kRaiseLevel);
    e.u32(raise.level);
  }
  void operator()(const BumpRevision& bump) {
    e.u8(kBumpRevision);
    e.u64(bump.revision);
  }
  void operator()(const NamespaceChange& change) {
    e.u8(kNamespaceChange);
    e.u8(change.remove ? 1 : 0);
    e.bytes(change.prefix);
    e.varint(change.keys_max);
    e.varint(change.bytes_max);
  }
  void operator()(const CatalogChange& change) {
    e.u8(kCatalogChange);
    e.varint(change.base_version);
    e.varint(change.stamp);
    e.bytes(change.content);
  }
  void operator()(const StoreQuota& quota) {
    e.u8(quota.stays_empty ? kEmptyStoreQuota : kStoreQuota);
    for (const uint64_t number : {quota.version, quota.keys_max, quota.bytes_max}) e.varint(number);
  }
  void operator()(const AlarmChange& change) {
    e.u8(kAlarmChange);
    e.u8(static_cast<uint8_t>(change.alarm.kind));
    e.u64(change.alarm.member);
    e.u8(change.is_active ? 1 : 0);
  }
  void operator()(const MirrorCommand& command) {
    e.u8(kMirror);
    e.bytes(command.step);
    e.bytes(command.session_secret);
  }
  void operator()(const auth::Change& change) {
    e.u8(kRulesChange);
    put_rules_change(change);
  }
  void operator()(const auth::DirectoryChange& change) {
    e.u8(kDirectoryChange);
    put_rules_change({change.base_stamp, change.puts, change.deletes});
    e.varint(change.state.changes);
    e.varint(change.state.version);
    e.u8(static_cast<uint8_t>(change.state.mode));
    e.varint(change.state.first_id);
    e.u8(change.rules ? 1 : 0);
    if (change.rules) put_rules_change(*change.rules);
  }
  void put_rules_change(const auth::Change& change) {
    e.varint(change.base_revision);
    e.varint(change.puts.size());
    for (const auto& [key, value] : change.puts) {
      e.bytes(key);
      e.bytes(value);
    }
    e.varint(change.deletes.size());
    for (const std::string& key : change.deletes) e.bytes(key);
  }
};

// Reads a command's payload, distinguishing additions by newer versions from corruption.
class CommandReader {
 public:
  explicit CommandReader(Decoder* in) : in_(*in) {}

  RequestId request(bool with_revision) {
    RequestId request;
    request.principal = in_.bytes();
    request.id = in_.bytes();
    request.fingerprint.low = in_.u64();
    request.fingerprint.high = in_.u64();
    if (with_revision) request.revision = in_.varint();
    if (with_revision && request.revision == 0) in_.fail();
    return request;
  }
  Txn txn() {
    Txn txn;
    uint64_t compares = in_.count(kCompareBytesMin);
    txn.compares.reserve(std::min(compares, kReservedCommandsMax));
    for (uint64_t i = 0; i < compares && in_.ok(); i++) compare(&txn.compares.emplace_back());
    ops(&txn.then_ops);
    ops(&txn.else_ops);
    return txn;
  }
  LeaseEnd lease_end() {
    LeaseEnd end;
    const uint64_t leases = in_.count(kLeaseRefBytesMin);
    end.leases.reserve(std::min(leases, kReservedCommandsMax));
    for (uint64_t i = 0; i < leases && in_.ok(); i++) {
      LeaseRef& lease = end.leases.emplace_back();
      lease.id = in_.varint();
      lease.generation = in_.varint();
    }
    return end;
  }
  Checkpoint checkpoint(uint8_t kind) {
    if (kind == kCheckpoint) return {};
    if (kind == kMendCheckpoint) {
      const uint64_t token = in_.u64();
      if (token == 0) in_.fail();
      return {.mend_token = token, .void_index = in_.varint()};
    }
    Checkpoint part{in_.varint(), in_.u32(), std::string(in_.bytes())};
    if (part.part_bytes == 0) in_.fail();
    return part;
  }
  AlarmChange alarm_change() {
    const Alarm alarm{static_cast<Alarm::Kind>(in_.u8()), in_.u64()};
    const uint8_t is_active = in_.u8();
    if (!alarm.is_known() || is_active > 1) in_.fail();
    return {alarm, is_active == 1};
  }

  NamespaceChange namespace_change() {
    const uint8_t remove = in_.u8();
    if (remove > 1) in_.fail();
    return {std::string(in_.bytes()), remove == 1, in_.varint(), in_.varint()};
  }
  auth::Change rules_change() {
    auth::Change change;
    change.base_revision = in_.varint();
    for (uint64_t n = in_.count(kRulesRecordBytesMin); n != 0 && in_.ok(); n--) {
      const Bytes key = in_.bytes();
      change.puts.emplace_back(key, in_.bytes());
    }
    for (uint64_t n = in_.count(); n != 0 && in_.ok(); n--)
      change.deletes.emplace_back(in_.bytes());
    return change;
  }
  auth::DirectoryChange directory_change() {
    auth::Change records = rules_change();
    const auth::DirectoryState state{in_.varint(), in_.varint(),
                                     static_cast<auth::Mode>(choice("mode", 0, 2)), in_.varint()};
    auth::DirectoryChange change{records.base_revision, state, std::move(records.puts),
                                 std::move(records.deletes)};
    if (choice("flag", 0, 1) == 1) change.rules = rules_change();
    return change;
  }
  const std::string& unknown() const { return unknown_; }

 private:
  // A number that must lie in first..last.
  uint8_t choice(const char* what, uint8_t first, uint8_t last) {
    uint8_t value = in_.u8();
    if (in_.ok() && (value < first || value > last)) reject(what, value);
    return value;
  }
  void reject(const char* what, uint64_t value) {
    if (unknown_.empty()) unknown_ = fmt::format("{} {}", what, value);
    in_.fail();
  }
  void range(Range* range) {
    range->kind = static_cast<Range::Kind>(choice("range kind", 0, 4));
    range->key = in_.bytes();
    if (range->kind == Range::Kind::kUntil) range->end = in_.bytes();
  }
  void compare(Compare* c) {
    c->target = static_cast<Compare::Target>(choice("compare target", 1, 5));
    const uint8_t encoded = in_.u8();
    c->op = static_cast<Compare::Op>(encoded & ~kAbsentAsZero);
    c->absent_as_zero = (encoded & kAbsentAsZero) != 0;
    if (in_.ok() && (c->op < Compare::Op::kEq || c->op > Compare::Op::kGt))
      reject("compare operator", encoded);
    range(&c->range);
    c->value = in_.bytes();
    c->number = in_.varint();
  }
  void nested(Op* out) {
    if (++depth_ > kTxnDepthMax) in_.fail();
    if (in_.ok()) out->nested.push_back(txn());
    --depth_;
  }
  void op(Op* op) {
    op->kind = static_cast<Op::Kind>(choice("operation kind", 1, kOpKindMax));
    if (op->kind == Op::Kind::kTxn) return nested(op);
    uint64_t flags = in_.varint();
    if (in_.ok() && (flags & ~(kKnownFlags | kWithLease)) != 0) reject("operation flags", flags);
    op->flags = static_cast<uint32_t>(flags & kKnownFlags);
    range(&op->range);
    op->value = in_.bytes();
    op->upload_id = in_.varint();
    op->upload_bytes = in_.varint();
    op->limit = in_.varint();
    if ((flags & kWithLease) == 0) return;
    op->lease = in_.varint();
    op->ttl_ms = in_.varint();
    if (op->lease == 0 && op->ttl_ms == 0) in_.fail();
  }
  void ops(std::vector<Op>* ops) {
    uint64_t count = in_.count(kOpBytesMin);
    ops->reserve(std::min(count, kReservedCommandsMax));
    for (uint64_t i = 0; i < count && in_.ok(); i++) op(&ops->emplace_back());
  }

  Decoder& in_;
  std::string unknown_;
  uint32_t depth_ = 0;
};

// Reads the kind of a command, and the caller that may precede it.
uint8_t take_kind(Decoder* d, auth::Caller* caller) {
  uint8_t kind = d->u8();
  if (kind != kWithCaller) return kind;
  *caller = take_caller(d);
  kind = d->u8();
  if (caller->user == 0 || kind == kWithCaller) d->fail();
  return kind;
}

bool is_known_format(uint8_t format) {
  return format == kCommandFormat || format == kTimedCommandFormat;
}

bool is_txn_kind(uint8_t kind) {
  return kind == kTxn || kind == kRequestTxn || kind == kRevisionRequestTxn;
}

bool is_rules_kind(uint8_t kind) {
  return kind == kRulesChange || kind == kDirectoryChange;
}

bool takes_unix_time(uint8_t kind) {
  return is_txn_kind(kind) || kind == kLeaseEnd || is_rules_kind(kind) ||
         kind == kNamespaceChange || kind == kMirror;
}

// Returns the kind of an encoded command, or 0 if it is malformed.  Moves *d to the payload.
uint8_t peek_kind(Decoder* d) {
  if (!is_known_format(d->u8())) return 0;
  d->u64();  // time
  auth::Caller ignored;
  const uint8_t kind = take_kind(d, &ignored);
  return d->ok() ? kind : 0;
}

}  // namespace

void put_caller(Encoder* e, const auth::Caller& caller) {
  e->varint(caller.user);
  e->varint(caller.generation);
  e->varint(caller.service_key);
  e->varint(caller.rules_stamp);
  if (!auth::is_subject_id(caller.user)) return;
  e->varint(caller.matched.size());
  for (const uint64_t user : caller.matched) e->varint(user);
}

auth::Caller take_caller(Decoder* d) {
  auth::Caller caller;
  caller.user = d->varint();
  const uint64_t generation = d->varint();
  if (generation > UINT32_MAX) d->fail();
  caller.generation = static_cast<uint32_t>(generation);
  caller.service_key = d->varint();
  caller.rules_stamp = d->varint();
  if (auth::is_subject_id(caller.user)) caller.matched.resize(d->count());
  for (uint64_t& user : caller.matched) user = d->varint();
  return caller;
}

std::string encode_command(const Command& command, const auth::Caller& caller) {
  std::string out;
  Encoder e(&out);
  e.u8(kCommandFormat);
  e.u64(0);
  if (caller.user != 0) {
    e.u8(kWithCaller);
    put_caller(&e, caller);
  }
  std::visit(Writer{e}, command);
  return out;
}

std::string encode_txn(const Txn& txn) {
  std::string out;
  Encoder e(&out);
  Writer{e}(txn);
  return out;
}

void stamp_time(std::string* encoded, uint64_t leader_time_ms) {
  KVS_ASSERT(encoded->size() > kTimeOffset + sizeof leader_time_ms);
  std::memcpy(encoded->data() + kTimeOffset, &leader_time_ms, sizeof leader_time_ms);
}

void stamp_unix_time(std::string* encoded, uint64_t unix_time_ms) {
  Decoder d(*encoded);
  if (!takes_unix_time(peek_kind(&d))) return;
  if (encoded->front() == kTimedCommandFormat)
    encoded->resize(encoded->size() - sizeof unix_time_ms);
  encoded->front() = static_cast<char>(unix_time_ms != 0 ? kTimedCommandFormat : kCommandFormat);
  if (unix_time_ms != 0) Encoder(encoded).u64(unix_time_ms);
}

bool is_mirror_command(Bytes encoded) {
  Decoder d(encoded);
  return peek_kind(&d) == kMirror;
}

bool is_rules_change(Bytes encoded) {
  Decoder d(encoded);
  return is_rules_kind(peek_kind(&d));
}

bool is_txn(Bytes encoded) {
  Decoder d(encoded);
  return is_txn_kind(peek_kind(&d));
}

uint64_t watchable_compaction(Bytes encoded) {
  Decoder d(encoded);
  return peek_kind(&d) == kWatchableCompact ? d.u64() : 0;
}

uint32_t raised_level(Bytes encoded) {
  Decoder d(encoded);
  return peek_kind(&d) == kRaiseLevel ? d.u32() : 0;
}

bool is_checkpoint(Bytes encoded) {
  return encoded.size() > kKindOffset && encoded[0] == kCommandFormat &&
         (encoded[kKindOffset] == kCheckpoint || encoded[kKindOffset] == kPartCheckpoint ||
          encoded[kKindOffset] == kMendCheckpoint);
}

Result<DecodedCommand> decode_command(Bytes bytes) {
  Decoder d(bytes);
  uint8_t format = d.u8();
  if (!d.ok()) return Status(Code::kCorrupt, "command: empty");
  if (!is_known_format(format))
    return Status(Code::kUnsupported, fmt::format("command: format {} is unknown", format));
  DecodedCommand out;
  out.leader_time_ms = d.u64();
  if (d.remaining() == 0 || !d.ok()) return Status(Code::kCorrupt, "command: truncated");
  const uint8_t kind = take_kind(&d, &out.caller);
  if (!d.ok()) return Status(Code::kCorrupt, "command: malformed caller");
  CommandReader reader(&d);
  switch (kind) {
    case kTxn:
      out.command = reader.txn();
      break;
    case kRequestTxn:
    case kRevisionRequestTxn: {
      RequestId request = reader.request(kind == kRevisionRequestTxn);
      Txn txn = reader.txn();
      txn.request = std::move(request);
      out.command = std::move(txn);
      break;
    }
    case kUploadPart:
      out.command = UploadPart{d.u64(), d.u32(), std::string(d.bytes())};
      break;
    case kUploadAbort:
      out.command = UploadAbort{d.u64()};
      break;
    case kSweepUploads:
      out.command = SweepUploads{d.u64()};
      break;
    case kCheckpoint:
    case kPartCheckpoint:
    case kMendCheckpoint:
      out.command = reader.checkpoint(kind);
      break;
    case kCompact:
    case kWatchableCompact:
      out.command = Compact{d.u64(), d.u64(), kind == kWatchableCompact};
      break;
    case kLeaseGrant:
    case kSharedLeaseGrant:
      out.command = LeaseGrant{d.u64(), d.u64(), kind == kSharedLeaseGrant};
      break;
    case kAlarmChange:
      out.command = reader.alarm_change();
      break;
    case kLeaseEnd:
      out.command = reader.lease_end();
      break;
    case kLeaseCheckpoint:
      out.command = LeaseCheckpoint{d.varint(), d.varint(), reader.lease_end().leases};
      break;
    case kRaiseLevel:
      out.command = RaiseLevel{d.u32()};
      break;
    case kBumpRevision:
      out.command = BumpRevision{d.u64()};
      break;
    case kNamespaceChange:
      out.command = reader.namespace_change();
      break;
    case kCatalogChange:
      out.command = CatalogChange{d.varint(), d.varint(), std::string(d.bytes())};
      break;
    case kStoreQuota:
    case kEmptyStoreQuota:
      out.command = StoreQuota{d.varint(), d.varint(), d.varint(), kind == kEmptyStoreQuota};
      break;
    case kMirror:
      out.command = MirrorCommand{std::string(d.bytes()), std::string(d.bytes())};
      break;
    case kRulesChange:
      out.command = reader.rules_change();
      break;
    case kDirectoryChange:
      out.command = reader.directory_change();
      break;
    default:
      return Status(Code::kUnsupported, fmt::format("command: kind {} is unknown", kind));
  }
  if (!reader.unknown().empty())
    return Status(Code::kUnsupported, fmt::format("command: {} is unknown", reader.unknown()));
  if (format == kTimedCommandFormat) {
    out.unix_time_ms = d.u64();
    if (out.unix_time_ms == 0 || !takes_unix_time(kind)) d.fail();
  }
  if (!d.ok()) return Status(Code::kCorrupt, "command: malformed or truncated");
  if (!d.done()) return Status(Code::kCorrupt, "command: trailing bytes");
  return out;
}

}  // namespace kvstore::kv
