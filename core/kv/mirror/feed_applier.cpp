#include "kv/mirror/feed_applier.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/commands/command_codec.hpp"
#include "kv/mirror/change_ops.hpp"
#include "kv/mirror/rules_copy.hpp"

namespace kvstore::kv {
namespace {

Limits limits_of_feed() {
  Limits limits;
  limits.txn_changes_max = kApplyChangesMax;
  limits.enforces_policies = false;
  return limits;
}

Status does_not_continue(uint64_t revision, const std::string& why) {
  return {Code::kConflict,
          fmt::format("revision {} of the source does not continue the standby: {}", revision, why),
          Reason::kMirrorDiverged};
}

// Returns the first record, and the changes that share its revision.
std::span<const FeedRecord> next_unit(std::span<const FeedRecord> records) {
  const auto* first = std::get_if<KeyChange>(&records.front());
  const auto end = std::find_if(records.begin() + 1, records.end(), [first](const FeedRecord& r) {
    const auto* change = std::get_if<KeyChange>(&r);
    return first == nullptr || change == nullptr || change->revision != first->revision;
  });
  return {records.begin(), end};
}

}  // namespace

FeedApplier::FeedApplier(const MachineParts& parts, const MirrorEntry& entry, MirrorState* state)
    : parts_(parts),
      entry_(entry),
      state_(*state),
      executor_(&parts.batch, &parts.uploads, &parts.leases, &parts.namespaces, limits_of_feed()) {}

Status FeedApplier::run(std::span<const FeedRecord> records, CommandResult* result) {
  for (const FeedRecord& record : records) {
    const auto* change = std::get_if<KeyChange>(&record);
    if (change != nullptr && !change->key.empty() && change->key.size() <= kKeyBytesMax)
      parts_.batch.add_key(change->key, /*want_value=*/true);
  }
  if (Status s = parts_.batch.fetch(); !s.ok()) return s;
  for (bool is_first = true; !records.empty(); is_first = false) {
    const std::span<const FeedRecord> unit = next_unit(records);
    const FeedRecord& record = unit.front();
    FeedPosition next = state_.position;
    advance_feed(record, &next);
    Status outcome;
    if (next.revision > kRevisionMax) {
      outcome = invalid(fmt::format("revision {} is too high", next.revision));
    } else if (std::holds_alternative<KeyChange>(record)) {
      if (replaced_bytes_ >= kTxnHistoryBytesMax) return Status();
      outcome = apply_revision(unit);
    } else if (const auto* event = std::get_if<SystemEvent>(&record)) {
      outcome = apply_event(*event);
    } else if (const auto* request = std::get_if<StoredRequest>(&record)) {
      outcome = apply_request(*request);
    }
    // An error says that nothing was applied.  The mirror gets it with its next step.
    if (is_first) result->set_status(outcome);
    if (!outcome.ok()) return store_status_;
    state_.position = next;
    parts_.batch.machine().revision = next.revision;
    records = records.subspan(unit.size());
  }
  result->succeeded = true;
  return Status();
}

Status FeedApplier::apply_revision(std::span<const FeedRecord> changes) {
  const auto& first = std::get<KeyChange>(changes.front());
  uint64_t& revision = parts_.batch.machine().revision;
  if (first.revision <= revision) return does_not_continue(first.revision, "it already exists");
  Txn& txn = txns_.emplace_back();
  slots_.clear();
  uint64_t ttls = 0;
  for (const FeedRecord& record : changes.first(std::min(changes.size(), kApplyChangesMax))) {
    const auto& change = std::get<KeyChange>(record);
    if (Status s = add_change(change, &txn); !s.ok()) return s;
    ttls += change.ttl_ms != 0 ? 1 : 0;
  }
  if (changes.size() > kApplyChangesMax || replaced_bytes_ > kApplyBytesMax ||
      ttls > kTxnChangesMax) {
    return {Code::kInvalid, fmt::format("revision {} is too large for one step", first.revision),
            Reason::kTxnTooLarge};
  }
  Origin origin = first.origin;
  if (state_.peer.own_rules) origin.user = 0;
  executor_.set_origin(origin);
  parts_.leases.set_holder({.user = origin.user, .is_unlimited = true});
  revision = first.revision - 1;
  CommandResult result;
  store_status_ = executor_.run(txn, slots_.data(), &result);
  if (result.code == Code::kOk) return store_status_;
  revision = state_.position.revision;
  if (result.code == Code::kCancelled) return {result.code, result.message};  // an upload is gone
  return does_not_continue(first.revision, result.message);
}

Status FeedApplier::add_change(const KeyChange& change, Txn* txn) {
  const uint32_t number = parts_.batch.find_key(change.key);
  if (number == Batch::kNoSlot) {
    return invalid(fmt::format("a key of revision {} has {} bytes, but must have 1 to {}",
                               change.revision, change.key.size(), kKeyBytesMax));
  }
  const Slot& slot = parts_.batch.slot(number);
  const Record& old = slot.record;
  const bool fits = change.version == 0   ? slot.present
                    : change.version == 1 ? change.create_revision == change.revision
                                          : slot.present && change.version == old.version + 1 &&
                                                change.create_revision == old.create_revision;
  if (!fits) return does_not_continue(change.revision, "a key has another version");
  if (slot.present && !old.in_parts()) replaced_bytes_ += old.value_bytes;
  const bool keeps_lease = change.version > 1 && change.lease != 0 && change.lease == old.lease;
  append_change_ops(change, slot.present, keeps_lease, txn);
  slots_.resize(txn->then_ops.size(), number);  // one for each operation
  return Status();
}

Status FeedApplier::apply_event(const SystemEvent& event) {
  std::vector<WriteOp>& ops = parts_.batch.ops();
  const size_t first = ops.size();
  Bytes prefix = kLeasePrefix;
  Status outcome;
  if (event.concerns(kLeasePrefix)) {
    outcome = apply_leases(event);
  } else if (state_.peer.own_rules) {
    return Status();
  } else if (event.concerns(auth::kPrefix)) {
    prefix = auth::kPrefix;
    outcome = apply_rules(event);
  } else if (event.concerns(kNamespacePrefix) && event.keys.size() == 1) {
    prefix = kNamespacePrefix;
    outcome = parts_.namespaces.adopt(event.keys.front(), event.values.front());
  } else {
    return invalid("the feed has an unknown event: upgrade the standby");
  }
  if (!outcome.ok()) return does_not_continue(event.revision, outcome.message());
  // This store has a feed too, for its backups and its own standbys.
  parts_.events.record(prefix, first, std::max(event.revision, state_.position.revision),
                       event.time_ms, &ops);
  return Status();
}

Status FeedApplier::apply_leases(const SystemEvent& event) {
  for (size_t i = 0; i < event.keys.size(); i++) {
    const Result<uint64_t> id = parse_lease_key(event.keys[i]);
    if (!id || is_private_lease(*id) || !(event.values[i].empty() || decode_lease(event.values[i])))
      return invalid("a lease is malformed");
    // Older members of this standby refuse the record too.
    if (parts_.batch.feature_level() < kSharedLeasesLevel && !event.values[i].empty() &&
        decode_lease(event.values[i])->shared)
      return invalid("the source has a shared lease: upgrade the standby");
  }
  for (size_t i = 0; i < event.keys.size(); i++) {
    const uint64_t id = *parse_lease_key(event.keys[i]);
    parts_.leases.remove(id, &parts_.batch.ops());
    if (event.values[i].empty()) continue;
    LeaseRecord lease = *decode_lease(event.values[i]);
    lease.generation = entry_.index;
    if (state_.peer.own_rules) lease.disown();
    parts_.leases.add(id, lease, &parts_.batch.ops());
  }
  return Status();
}

Status FeedApplier::apply_rules(const SystemEvent& event) {
  // Older members of this standby refuse the record too.
  for (size_t i = 0; i < event.keys.size(); i++) {
    if (parts_.batch.feature_level() < kIdentityLevel &&
        auth::is_of_identity_level(event.keys[i], event.values[i]))
      return invalid("the source has access rules of a newer format: upgrade the standby");
  }
  const auth::Rules& own = *parts_.rules;
  const Result<auth::Change> change = copy_of_rules(own, event, entry_.session_secret(own));
  return change ? parts_.change_rules(*change) : change.status();
}

Status FeedApplier::apply_request(const StoredRequest& request) {
  Result<RequestRecord> record = decode_copied_request(request.record);
  if (!record || request.dropped_revision > kRevisionMax)
    return invalid("the stored result of a request is malformed");
  parts_.requests.drop_up_to(request.dropped_revision, &parts_.batch.ops());
  if (state_.peer.own_rules && is_request_of_user(*record)) {
    parts_.requests.drop_up_to(*revision_of_result(record->result), &parts_.batch.ops());
    return Status();
  }
  record->time_ms = entry_.log_time_ms;
  parts_.requests.adopt(*record, &parts_.batch.ops());
  return Status();
}

}  // namespace kvstore::kv
