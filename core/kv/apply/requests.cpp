#include "kv/apply/requests.hpp"

#include <algorithm>

#include <fmt/format.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/assert.hpp"
#include "base/codec.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/commands/txn_tree.hpp"
#include "kv/range.hpp"

namespace kvstore::kv {
namespace {

// Used only for an in-memory index, so nodes need not agree on it.
uint64_t hash_of(Bytes name) {
  return XXH3_64bits(name.data(), name.size());
}

// The length prefix makes the concatenation unambiguous.
std::string name_of(Bytes principal, Bytes id) {
  std::string name;
  Encoder e(&name);
  e.bytes(principal);
  e.raw(id);
  return name;
}

// Returns the principal of a user's results.  No identity from a connection contains a zero byte.
std::string principal_of(uint64_t user) {
  std::string principal(1, '\0');
  Encoder(&principal).varint(user);
  return principal;
}

// The inverse of principal_of().  Returns 0 for any other principal.
uint64_t user_of(Bytes principal) {
  return principal.starts_with('\0') ? Decoder(principal.substr(1)).varint() : 0;
}

std::string user_dropped_key(uint64_t user) {
  std::string key(kUserDroppedPrefix);
  append_be64(&key, user);
  return key;
}

// A single-key operation contains its key, so the stored result can omit it.
bool names_key(const Op& op) {
  return op.range.kind == Range::Kind::kKey;
}

enum class Detail { kAll, kNoValues, kNoItems };

uint64_t item_bytes(const Txn& txn, const CommandResult& result, Detail detail) {
  uint64_t bytes = 0;
  for_each_result(txn, result.succeeded, result.ops, [&](const Op& request, size_t i) {
    for (const Item& item : result.ops[i].items) {
      if (!names_key(request)) bytes += item.key.size();
      if (detail == Detail::kAll) bytes += item.value.size();
    }
  });
  return bytes;
}

// Returns the result in the form in which it is stored.
CommandResult stored_result(const Txn& txn, const CommandResult& result, Detail detail) {
  CommandResult kept;
  kept.revision = result.revision;
  kept.succeeded = result.succeeded;
  kept.replayed = true;
  kept.shortened = detail != Detail::kAll;
  kept.ops.reserve(result.ops.size());
  for_each_result(txn, result.succeeded, result.ops, [&](const Op& request, size_t i) {
    const OpResult& op = result.ops[i];
    OpResult& out = kept.ops.emplace_back();
    out.kind = op.kind;
    out.flags = op.flags;
    out.count = op.count;
    out.more = op.more;
    if (detail == Detail::kNoItems) return;
    for (const Item& item : op.items) {
      Item& copy = out.items.emplace_back(item);
      if (names_key(request)) copy.key.clear();
      if (detail == Detail::kNoValues) copy.value.clear();
    }
  });
  return kept;
}

std::string encode_stored(const Txn& txn, const CommandResult& result) {
  for (Detail detail : {Detail::kAll, Detail::kNoValues}) {
    // Avoid copying a result that is clearly too large.
    if (item_bytes(txn, result, detail) > kRequestResultBytesMax) continue;
    std::string encoded = encode_result(stored_result(txn, result, detail));
    if (encoded.size() <= kRequestResultBytesMax) return encoded;
  }
  return encode_result(stored_result(txn, result, Detail::kNoItems));
}

}  // namespace

Result<RequestRecord> decode_copied_request(Bytes bytes) {
  Result<RequestRecord> record = decode_request(bytes);
  if (!record) return record;
  const Result<CommandResult> result = decode_result(record->result);
  if (result && result->code == Code::kOk && result->revision <= kRevisionMax &&
      revision_of_result(record->result) && bytes.size() <= kPartBytes)
    return record;
  return corrupt("request record: invalid result");
}

bool is_request_of_user(const RequestRecord& record) {
  return user_of(record.principal) != 0;
}

Requests::Requests(Store* store, const RequestLimits& limits) : store_(*store), limits_(limits) {
  KVS_ASSERT(limits.records_max >= 2);
}

Status Requests::load(View& view) {
  begin_batch();
  if (Status s = load_dropped(view); !s.ok()) return s;
  next_number_ = 1;
  kept_.clear();
  by_age_.clear();
  by_count_.clear();
  numbers_.clear();
  return scan_system(view, kRequestPrefix, [this](Bytes key, Bytes stored) {
    const auto number = parse_request_key(key);
    const auto record = decode_request(stored);
    return !number ? number.status() : !record ? record.status() : add(*number, *record);
  });
}

Status Requests::load_dropped(View& view) {
  Result<uint64_t> revision = read_system(view, kDroppedRequestsKey, decode_dropped_requests);
  if (!revision) return revision.status();
  dropped_revision_ = *revision;
  user_dropped_.clear();
  return scan_system(view, kUserDroppedPrefix, [&](Bytes key, Bytes bytes) {
    key.remove_prefix(kUserDroppedPrefix.size());
    revision = decode_dropped_requests(bytes);
    if (key.size() != sizeof(uint64_t)) revision = corrupt("dropped requests key: wrong size");
    if (revision) user_dropped_[read_be64(key.data())] = *revision;
    return revision.status();
  });
}

Status Requests::add(uint64_t number, const RequestRecord& record) {
  if (number != next_number_ && count() != 0 && user_dropped_.empty())
    return Status(Code::kCorrupt, "request record numbers have a gap");
  const Result<uint64_t> revision = revision_of_result(record.result);
  if (!revision) return revision.status();
  const uint64_t hash = hash_of(name_of(record.principal, record.id));
  const uint64_t user = user_of(record.principal);
  std::deque<Kept>& kept = kept_[user];
  if (kept.empty()) by_age_.emplace(number, user);
  by_count_.erase({kept.size(), user});
  kept.push_back({number, hash, record.time_ms, *revision});
  by_count_.emplace(kept.size(), user);
  next_number_ = number + 1;
  numbers_.emplace(hash, number);
  return Status();
}

void Requests::begin_batch() {
  named_.clear();
  found_.clear();
}

void Requests::name(const RequestId& request, uint64_t user) {
  named_.try_emplace(name_of(request.principal, request.id));
  if (user != 0) named_.try_emplace(name_of(principal_of(user), request.id));
}

Status Requests::fetch() {
  std::vector<uint64_t> numbers;
  for (const auto& [name, slot] : named_) {
    const auto [from, to] = numbers_.equal_range(hash_of(name));
    for (auto it = from; it != to; ++it) numbers.push_back(it->second);
  }
  if (numbers.empty()) return Status();
  std::vector<std::string> keys;
  keys.reserve(numbers.size());
  for (const uint64_t number : numbers) keys.push_back(request_key(number));
  const std::vector<Bytes> views(keys.begin(), keys.end());
  Status record_status;
  const Status read =
      store_.get_many(kTableSystem, views, [&](size_t i, bool present, Bytes bytes) {
        if (!record_status.ok()) return;
        if (present) {
          take(numbers[i], bytes, &record_status);
        } else {
          record_status = Status(Code::kCorrupt, "a request record is missing");
        }
      });
  return read.ok() ? record_status : read;
}

// Processes a fetched record.  It may belong to another id with the same hash.
void Requests::take(uint64_t number, Bytes stored, Status* record_status) {
  const auto record = decode_request(stored);
  if (!record) {
    *record_status = record.status();
    return;
  }
  const auto it = named_.find(name_of(record->principal, record->id));
  // A standby may still have a result whose id its source has used again.
  if (it == named_.end() || it->second.number > number) return;
  found_.erase(it->second.number);
  it->second = {number, std::string(stored)};
  found_.emplace(number, &it->second);
}

uint64_t Requests::dropped_revision(uint64_t user) const {
  const auto own = user_dropped_.find(user);
  return std::max(dropped_revision_, own != user_dropped_.end() ? own->second : 0);
}

const Requests::Named& Requests::named(Bytes principal, Bytes id) const {
  const auto it = named_.find(name_of(principal, id));
  KVS_ASSERT(it != named_.end());
  return it->second;
}

Result<bool> Requests::deduplicate(const Txn& txn, const Sender& sender,
                                   CommandResult* result) const {
  const RequestId& request = *txn.request;
  const Named* own = sender.user != 0 ? &named(principal_of(sender.user), request.id) : nullptr;
  const bool is_own = own != nullptr && own->number != 0;
  const Named& found = is_own ? *own : named(request.principal, request.id);
  Result<RequestRecord> record = RequestRecord();
  if (found.number != 0) record = decode_request(found.stored);
  if (!record) return record.status();
  const bool is_same = record->fingerprint == request.fingerprint;
  // While auth is on, a different request without a user does not occupy the id.
  if (found.number == 0 || (sender.auth_on && !is_own && !is_same)) {
    const uint64_t dropped = dropped_revision(sender.user);
    const bool may_be_dropped = request.revision != 0 && request.revision <= dropped;
    if (!may_be_dropped) return false;
    result->set_status(
        {Code::kCompacted,
         fmt::format(
             "request ids up to revision {} have expired; this one may be among them, because its "
             "sender knew only revision {}",
             dropped, request.revision)});
    return true;
  }
  if (!is_same) {
    result->set_status({Code::kConflict, "the request id was used for another request"});
    return true;
  }
  auto kept = decode_result(record->result);
  if (!kept) return Status(Code::kCorrupt, "request record: " + kept.status().message());
  *result = std::move(*kept);
  for_each_result(txn, result->succeeded, result->ops, [result](const Op& op, size_t i) {
    if (!names_key(op)) return;
    for (Item& item : result->ops[i].items) item.key = op.range.key;
  });
  return true;
}

void Requests::remove_old(uint64_t now_ms, uint64_t room, uint32_t feature_level,
                          std::vector<WriteOp>* ops) {
  uint64_t dropped = 0;
  for (uint64_t removed = 0; removed < kRequestsRemovedMax && count() > 1; removed++) {
    const uint64_t oldest_user = by_age_.begin()->second;
    const uint64_t oldest_ms = kept_.at(oldest_user).front().time_ms;
    const bool too_old = now_ms - std::min(now_ms, oldest_ms) >= limits_.keep_ms;
    if (!too_old && count() + room <= limits_.records_max) break;
    const auto [most, user] = *by_count_.rbegin();
    if (too_old || feature_level < kSharesLevel || user == 0 || most == 1) {
      dropped = std::max(dropped, remove_oldest(oldest_user, ops));
      continue;
    }
    const uint64_t revision = remove_oldest(user, ops);
    user_dropped_[user] = revision;
    ops->push_back({WriteOp::Kind::kPut, kTableSystem, user_dropped_key(user),
                    encode_dropped_requests(revision)});
  }
  if (feature_level >= kRequestRevisionLevel) drop_up_to(dropped, ops);
}

void Requests::adopt(const RequestRecord& record, std::vector<WriteOp>* ops) {
  remove_old(record.time_ms, 1, kMirrorLevel, ops);
  ops->push_back(
      {WriteOp::Kind::kPut, kTableSystem, request_key(next_number_), encode_request(record)});
  const Status added = add(next_number_, record);
  KVS_ASSERT(added.ok());
}

void Requests::drop_up_to(uint64_t revision, std::vector<WriteOp>* ops) {
  if (revision <= dropped_revision_) return;
  dropped_revision_ = revision;
  ops->push_back({WriteOp::Kind::kPut, kTableSystem, std::string(kDroppedRequestsKey),
                  encode_dropped_requests(dropped_revision_)});
}

uint64_t Requests::remove_oldest(uint64_t user, std::vector<WriteOp>* ops) {
  std::deque<Kept>& kept = kept_.at(user);
  const Kept oldest = kept.front();
  ops->push_back({WriteOp::Kind::kDelete, kTableSystem, request_key(oldest.number), {}});
  const auto [from, to] = numbers_.equal_range(oldest.hash);
  numbers_.erase(std::find_if(from, to, [&](const auto& e) { return e.second == oldest.number; }));
  if (auto found = found_.extract(oldest.number)) found.mapped()->number = 0;
  by_age_.erase({oldest.number, user});
  by_count_.erase({kept.size(), user});
  kept.pop_front();
  if (!kept.empty()) {
    by_age_.emplace(kept.front().number, user);
    by_count_.emplace(kept.size(), user);
  } else {
    // A user's last result leaves only as the oldest of all.  Its revision is then recorded for
    // everyone, and no gap precedes the remaining results because of this user.
    kept_.erase(user);
    if (user_dropped_.erase(user) != 0)
      ops->push_back({WriteOp::Kind::kDelete, kTableSystem, user_dropped_key(user), {}});
  }
  // Senders report at least revision 1, even while the store is at 0.
  return std::max<uint64_t>(oldest.revision, 1);
}

void Requests::keep(const Txn& txn, const Sender& sender, const CommandResult& result,
                    uint64_t now_ms, std::vector<WriteOp>* ops) {
  const RequestId& request = *txn.request;
  const uint64_t number = next_number_;
  const std::string encoded = encode_stored(txn, result);
  const std::string principal = sender.auth_on ? principal_of(sender.user) : request.principal;
  const RequestRecord record{now_ms, request.fingerprint, principal, request.id, encoded};
  const Status added = add(number, record);
  KVS_ASSERT(added.ok());
  Named& entry = named_[name_of(principal, request.id)];
  entry = {number, encode_request(record)};
  found_.emplace(number, &entry);
  ops->push_back({WriteOp::Kind::kPut, kTableSystem, request_key(number), entry.stored});
}

}  // namespace kvstore::kv
