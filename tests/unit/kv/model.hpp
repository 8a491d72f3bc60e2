// A simple reference model of the state machine for the random tests.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "kv/apply/requests.hpp"
#include "kv/commands/txn_tree.hpp"
#include "kv/commands/validate.hpp"
#include "kv/records/history.hpp"
#include "kv/records/lease_records.hpp"
#include "kv_testing.hpp"

namespace kvstore::kv::test {

struct ModelValue {
  std::shared_ptr<const std::string> data = std::make_shared<std::string>();  // all parts
  const std::string& bytes() const { return *data; }
  uint64_t upload_id = 0;
  uint64_t create_revision = 0;
  uint64_t mod_revision = 0;
  uint64_t version = 0;
  uint64_t lease = 0;  // may be a TTL's private lease
  uint64_t ttl_ms = 0;
  uint64_t granted_lease() const { return ttl_ms == 0 ? lease : 0; }
};

// One key that a revision changed.
struct ModelChange {
  uint64_t revision = 0;
  std::string key;
  std::optional<ModelValue> before;
  bool has_after = false;

  // The version before ended with this revision: the key was deleted, or created again.
  bool deleted = false;
  Origin origin = {};
  Origin kept_origin = {};  // after a compaction

  uint64_t cost() const { return change_cost(key, before ? before->bytes().size() : 0); }
};

struct ModelUpload {
  std::vector<std::string> parts;
  uint64_t last_time_ms = 0;
  uint64_t bytes() const {
    uint64_t sum = 0;
    for (const std::string& part : parts) sum += part.size();
    return sum;
  }
};

// The stored result of a request. Results are kept in arrival order.
struct ModelRequest {
  RequestId request;
  uint64_t time_ms = 0;
  CommandResult result;
};

class Model {
 public:
  explicit Model(const RequestLimits& limits = {}) : limits_(limits) {}

  CommandResult apply(const Command& command, uint64_t time_ms, const Origin& origin) {
    origin_ = origin;
    now_ms_ = std::max(now_ms_, time_ms);
    index_++;
    CommandResult result;
    auto* txn = std::get_if<Txn>(&command);
    if (txn != nullptr)
      result = txn->request ? apply_request(*txn) : apply_txn(*txn);
    else if (auto* part = std::get_if<UploadPart>(&command))
      result.code = add_part(*part);
    else if (auto* abort = std::get_if<UploadAbort>(&command))
      uploads.erase(abort->upload_id);
    else if (auto* sweep = std::get_if<SweepUploads>(&command))
      std::erase_if(uploads, [&](const auto& upload) {
        return upload.second.last_time_ms < sweep->idle_before_ms;
      });
    else if (auto* compact = std::get_if<Compact>(&command))
      result = apply_compact(*compact);
    else if (auto* bump = std::get_if<BumpRevision>(&command))
      result = apply_bump(*bump);
    else if (auto* raise = std::get_if<RaiseLevel>(&command))
      raise_level(raise->level);
    else if (auto* grant = std::get_if<LeaseGrant>(&command))
      result.code = apply_grant(*grant);
    else if (auto* end = std::get_if<LeaseEnd>(&command))
      result = apply_end(*end);
    if (result.code == Code::kNotFound && result.reason == Reason::kNone)
      result.reason = Reason::kLeaseNotFound;
    if (result.code == Code::kConflict && std::holds_alternative<LeaseGrant>(command))
      result.reason = Reason::kLeaseExists;
    if (!result.replayed) result.revision = revision;
    const bool keep =
        txn != nullptr && txn->request && result.code == Code::kOk && !result.replayed;
    remove_old_requests(keep);
    if (keep) requests.push_back({*txn->request, now_ms_, result});
    past.resize(revision + 1, values);
    return result;
  }

  using Values = std::map<std::string, ModelValue>;
  Values values;
  std::map<uint64_t, ModelUpload> uploads;
  std::map<uint64_t, LeaseRecord> leases;  // including private leases
  uint64_t revision = 0;
  uint64_t compacted = 0;
  uint64_t watchable = 1;           // the oldest revision whose changes can be read
  std::deque<ModelChange> changes;  // not removed yet, in order
  std::vector<ModelChange> all_changes;
  std::deque<ModelRequest> requests;
  std::vector<Values> past = {Values()};  // by revision; never forgets

  static bool inside(const Range& range, const std::string& key) {
    switch (range.kind) {
      case Range::Kind::kKey:
        return key == range.key;
      case Range::Kind::kUntil:
        return key >= range.key && key < range.end;
      case Range::Kind::kPrefix:
        return key.substr(0, range.key.size()) == range.key;
      case Range::Kind::kFrom:
        return key >= range.key;
      case Range::Kind::kAll:
        return true;
    }
    return false;
  }

 private:
  struct Refused {
    Code code;
    Reason reason = Reason::kNone;
  };

  void raise_level(uint32_t level) {
    level_ = std::max(level_, level);
    if (level >= kEtcdLevel && revision == 0) revision = 1;
  }

  Code add_part(const UploadPart& part) {
    if (part.upload_id == 0 || part.bytes.empty() || part.bytes.size() > kPartBytes)
      return Code::kInvalid;
    ModelUpload* upload = uploads.count(part.upload_id) ? &uploads[part.upload_id] : nullptr;
    size_t have = upload == nullptr ? 0 : upload->parts.size();
    if (part.part < have) return Code::kOk;
    if (part.part > have) return Code::kCancelled;
    if (have > 0 && upload->parts.back().size() < kPartBytes) return Code::kInvalid;
    if (upload == nullptr && owned(part.upload_id)) return Code::kConflict;
    uploads[part.upload_id].parts.push_back(part.bytes);
    uploads[part.upload_id].last_time_ms = now_ms_;
    return Code::kOk;
  }

  bool owned(uint64_t id) const {
    for (const auto& [key, value] : values) {
      if (value.upload_id == id) return true;
    }
    return std::any_of(changes.begin(), changes.end(), [id](const ModelChange& change) {
      return change.before && change.before->upload_id == id;
    });
  }

  CommandResult apply_bump(const BumpRevision& bump) {
    CommandResult result;
    result.succeeded = bump.revision >= revision;
    result.code = result.succeeded ? Code::kOk : Code::kInvalid;
    if (result.succeeded) revision = compacted = bump.revision;
    if (result.succeeded) watchable = revision + 1;
    return result;
  }

  CommandResult apply_compact(const Compact& compact) {
    CommandResult result;
    if (compact.revision > revision || compact.changes_max == 0 ||
        compact.changes_max > kCompactChangesMax) {
      result.code = Code::kInvalid;
      if (compact.revision > revision) result.reason = Reason::kFutureRevision;
      return result;
    }
    result.succeeded = true;
    result.ops.resize(2);
    result.ops[1].kind = Op::Kind::kGet;
    result.ops[1].count = compacted;
    compacted = std::max(compacted, compact.revision);
    watchable = std::max(watchable, compact.revision + (compact.watchable ? 0 : 1));
    OpResult& out = result.ops[0];
    out.kind = Op::Kind::kDelete;
    while (!changes.empty() && changes.front().revision < watchable) {
      if (out.count == compact.changes_max) {
        out.more = true;
        break;
      }
      out.count++;
      changes.pop_front();
    }
    return result;
  }

  template <typename T>
  static bool ordered(Compare::Op op, const T& a, const T& b) {
    switch (op) {
      case Compare::Op::kEq:
        return a == b;
      case Compare::Op::kNe:
        return a != b;
      case Compare::Op::kLt:
        return a < b;
      case Compare::Op::kGt:
        return a > b;
    }
    return false;
  }

  static bool holds_for(const Compare& c, const ModelValue& value) {
    switch (c.target) {
      case Compare::Target::kValue:
        return ordered(c.op, value.bytes(), c.value);
      case Compare::Target::kModRevision:
        return ordered(c.op, value.mod_revision, c.number);
      case Compare::Target::kCreateRevision:
        return ordered(c.op, value.create_revision, c.number);
      case Compare::Target::kVersion:
        return ordered(c.op, value.version, c.number);
      case Compare::Target::kLease:
        return ordered(c.op, value.granted_lease(), c.number);
    }
    return false;
  }

  bool holds(const Compare& c) const {
    bool any = false;
    for (const auto& [key, value] : values) {
      if (!inside(c.range, key)) continue;
      any = true;
      if (!holds_for(c, value)) return false;
    }
    if (!any && c.absent_as_zero)
      return c.target != Compare::Target::kValue && holds_for(c, ModelValue());
    if (any || c.range.kind != Range::Kind::kKey) return true;
    if (c.target == Compare::Target::kValue) return c.op == Compare::Op::kNe;
    return holds_for(c, ModelValue());
  }

  Code apply_grant(const LeaseGrant& grant) {
    if (grant.id == 0 || grant.id > kLeaseIdMax || !validate_ttl(grant.ttl_ms, kLeaseTtlMsMax).ok())
      return Code::kInvalid;
    if (leases.count(grant.id) != 0) return Code::kConflict;
    leases[grant.id] = {grant.ttl_ms, index_, false, origin_.user};
    return Code::kOk;
  }

  // Deletes all keys at once, because the random logs never exceed one chunk.
  CommandResult apply_end(const LeaseEnd& end) {
    CommandResult result;
    result.code =
        end.leases.empty() || end.leases.size() > kLeaseEndMax ? Code::kInvalid : Code::kNotFound;
    if (result.code == Code::kInvalid) return result;
    const Values before = values;
    touched_.clear();
    OpResult out;
    out.kind = Op::Kind::kDelete;
    origin_.expired = true;
    for (const LeaseRef& ref : end.leases) {
      if (ref.generation == 0) origin_.expired = false;
      auto lease = leases.find(ref.id);
      if (lease == leases.end()) continue;
      if (ref.generation != 0 && ref.generation != lease->second.generation) continue;
      result.code = Code::kOk;
      leases.erase(lease);
      for (const auto& [key, value] : before) {
        if (value.lease != ref.id) continue;
        touch(key);
        values.erase(key);
        out.count++;
      }
    }
    if (result.code != Code::kOk) return result;
    if (out.count > 0) revision++;
    note_changes(before);
    result.succeeded = true;
    result.ops = {out};
    return result;
  }

  CommandResult apply_request(const Txn& txn) {
    for (const ModelRequest& known : requests) {
      if (known.request.principal != txn.request->principal || known.request.id != txn.request->id)
        continue;
      for_each_op(txn, [this](const Op& op) { uploads.erase(op.upload_id); });
      CommandResult result;
      result.code = Code::kConflict;
      if (known.request != *txn.request) return result;
      result = known.result;
      result.replayed = true;
      return result;
    }
    return apply_txn(txn);
  }

  void remove_old_requests(bool one_comes) {
    for (uint64_t n = 0; n < kRequestsRemovedMax && requests.size() > 1; n++) {
      const bool old = now_ms_ - requests.front().time_ms >= limits_.keep_ms;
      if (!old && requests.size() + (one_comes ? 1 : 0) <= limits_.records_max) return;
      requests.pop_front();
    }
  }

  CommandResult apply_txn(const Txn& txn) {
    CommandResult result;
    const auto leases_before = leases;
    ttls_ = 0;
    const Values values_before = values;
    const auto uploads_before = uploads;
    const uint64_t revision_before = revision;
    touched_.clear();
    std::optional<Refused> refused;
    if (!validate_txn(txn).ok()) refused = Refused{Code::kInvalid};
    if (!refused) {
      std::vector<Op> ops;
      result.succeeded = flatten(txn, &ops, &result.ops);
      refused = run(ops, &result.ops);
    }
    if (refused) {
      values = values_before;
      uploads = uploads_before;
      leases = leases_before;
      revision = revision_before;
      result = CommandResult();
      result.code = refused->code;
      result.reason = refused->reason;
    }
    if (!refused) note_changes(values_before);
    for_each_op(txn, [this](const Op& op) { uploads.erase(op.upload_id); });
    return result;
  }

  void note_changes(const Values& before) {
    for (const std::string& key : touched_) {
      const auto after = values.find(key);
      ModelChange change{revision, key, std::nullopt, after != values.end()};
      if (auto it = before.find(key); it != before.end()) {
        change.before = it->second;
        change.deleted = !change.has_after || after->second.create_revision == revision;
      }
      if (level_ >= kOriginLevel) change.origin = origin_;
      if (level_ >= kVersionOriginLevel) change.kept_origin = origin_;
      if (!change.before && !change.has_after) continue;
      all_changes.push_back(change);
      changes.push_back(std::move(change));
    }
  }

  void touch(const std::string& key) {
    if (std::find(touched_.begin(), touched_.end(), key) == touched_.end()) touched_.push_back(key);
  }

  // Appends the selected operations and their empty results. Returns whether the compares hold.
  bool flatten(const Txn& txn, std::vector<Op>* ops, std::vector<OpResult>* results) const {
    const bool held =
        std::ranges::all_of(txn.compares, [this](const Compare& c) { return holds(c); });
    for (const Op& op : held ? txn.then_ops : txn.else_ops) {
      const size_t at = ops->size();
      ops->push_back(op);
      results->push_back({op.kind, op.flags, {}});
      if (op.kind == Op::Kind::kTxn && flatten(op.nested[0], ops, results))
        (*results)[at].count = 1;
    }
    return held;
  }

  std::optional<Refused> run(const std::vector<Op>& ops, std::vector<OpResult>* results) {
    for (const Op& op : ops) {
      if (op.upload_id == 0) continue;
      if (!uploads.count(op.upload_id) || uploads[op.upload_id].bytes() != op.upload_bytes)
        return Refused{Code::kCancelled};
    }
    uint64_t next = revision + 1;
    for (size_t i = 0; i < ops.size(); i++) {
      const Op& op = ops[i];
      OpResult& result = (*results)[i];
      if (op.kind == Op::Kind::kPut && op.lease != 0 && leases.count(op.lease) == 0)
        return Refused{Code::kNotFound};
      if ((op.flags & (kOpKeepValue | kOpKeepLease)) != 0 && !values.contains(op.range.key))
        return Refused{Code::kNotFound, Reason::kKeyNotFound};
      if (op.kind == Op::Kind::kPut)
        put(op, next, &result);
      else if (op.kind == Op::Kind::kDelete)
        remove(op, next, &result);
      else if (op.kind == Op::Kind::kGet)
        get(op, &result);
    }
    return std::nullopt;
  }

  void put(const Op& op, uint64_t next, OpResult* result) {
    auto it = values.find(op.range.key);
    if (it != values.end() && (op.flags & kOpPrev) != 0)
      result->items.push_back(item(it->first, it->second, op.flags));
    ModelValue value;
    value.create_revision = it == values.end() ? next : it->second.create_revision;
    value.version = it == values.end() ? 1 : it->second.version + 1;
    value.mod_revision = next;
    value.lease = op.ttl_ms != 0 ? private_lease_id(next, ttls_++) : op.lease;
    value.ttl_ms = op.ttl_ms;
    if (op.ttl_ms != 0) leases[value.lease] = {op.ttl_ms, next, false};
    if ((op.flags & kOpKeepLease) != 0) {
      value.lease = it->second.lease;
      value.ttl_ms = it->second.ttl_ms;
    } else if (it != values.end() && it->second.ttl_ms != 0) {
      leases.erase(it->second.lease);
    }
    std::string bytes = op.value;
    value.upload_id = op.upload_id;
    if (op.upload_id != 0) {
      for (const std::string& part : uploads[op.upload_id].parts) bytes += part;
      uploads.erase(op.upload_id);
    }
    value.data = std::make_shared<std::string>(std::move(bytes));
    if ((op.flags & kOpKeepValue) != 0) {
      value.data = it->second.data;
      value.upload_id = it->second.upload_id;
    }
    values[op.range.key] = value;
    touch(op.range.key);
    result->count = 1;
    revision = next;
  }

  void remove(const Op& op, uint64_t next, OpResult* result) {
    for (auto it = values.begin(); it != values.end();) {
      if (!inside(op.range, it->first)) {
        ++it;
        continue;
      }
      if (op.range.kind != Range::Kind::kKey && op.limit != 0 && result->count == op.limit) {
        result->more = true;
        break;
      }
      if ((op.flags & kOpPrev) != 0) result->items.push_back(item(it->first, it->second, op.flags));
      touch(it->first);
      if (it->second.ttl_ms != 0) leases.erase(it->second.lease);
      it = values.erase(it);
      result->count++;
      revision = next;
    }
  }

  void get(const Op& op, OpResult* result) const {
    std::vector<Item> items;
    for (const auto& [key, value] : values) {
      if (inside(op.range, key)) items.push_back(item(key, value, op.flags));
    }
    if ((op.flags & kOpReverse) != 0) items = {items.rbegin(), items.rend()};
    bool count_only = (op.flags & kOpCountOnly) != 0;
    const size_t total = items.size();
    bool single = op.range.kind == Range::Kind::kKey;
    if (!count_only && !single && op.limit != 0 && items.size() > op.limit) {
      items.resize(op.limit);
      result->more = true;
    }
    result->count = (op.flags & kOpTotal) != 0 ? total : items.size();
    if (!count_only) result->items = items;
  }

 public:
  static Item item(const std::string& key, const ModelValue& value, uint32_t flags) {
    bool bytes = value.upload_id == 0 && (flags & kOpKeysOnly) == 0;
    return {key,           bytes ? value.bytes() : "", value.create_revision, value.mod_revision,
            value.version, value.granted_lease(),      value.bytes().size(),  value.ttl_ms};
  }

 private:
  const RequestLimits limits_;
  uint32_t level_ = kFeatureLevelMin;
  Origin origin_;  // of the current entry
  uint64_t now_ms_ = 0;
  uint64_t index_ = 0;                // the current entry
  uint64_t ttls_ = 0;                 // TTLs in the current transaction
  std::vector<std::string> touched_;  // keys changed by the transaction, in order
};

}  // namespace kvstore::kv::test
