#include "kv/mirror/base.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "kv/apply/requests.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/mirror/event_log.hpp"
#include "kv/mirror/roles.hpp"
#include "kv/mirror/rules_copy.hpp"
#include "kv/read/reader.hpp"
#include "kv/records/alarms.hpp"
#include "kv/records/catalog_record.hpp"
#include "kv/records/history.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/namespace_records.hpp"
#include "kv/records/renewal_table.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

// A deletion has the longest key, and a change the largest pair.
constexpr uint64_t kBaseKeyBytesMax = 2 * kKeyBytesMax + 10;
constexpr uint64_t kBasePairBytesMax = kPartBytes + 2 * kKeyBytesMax;
constexpr uint64_t kBasePairHeadBytes = 1 + 4 + 4;

// The number of a source's user would name another user in a standby with its own rules.
std::string without_user(Record version) {
  version.origin.user = 0;
  return encode_record(version);
}

// Checks the references between the pairs of a base.  A node stops when it follows a broken one.
class BaseReferences {
 public:
  void add_revision(uint64_t revision) { revision_ = std::max(revision_, revision); }
  void add_upload(uint64_t id, uint64_t bytes) { uploads_.emplace_back(id, bytes); }
  void add_version(const Record& record) {
    add_revision(record.mod_revision);
    if (record.in_parts()) add_upload(record.upload_id, record.value_bytes);
  }
  // Call for each key with a lease, and for each pair of the index.  They must cancel out.
  void add_lease_key(Bytes index_key) {
    leased_ ^= XXH3_64bits(index_key.data(), index_key.size());
  }
  Status add_part(Bytes key, Bytes value) {
    const uint64_t id = key.size() >= sizeof id ? read_be64(key.data()) : 0;
    uint64_t& bytes = part_bytes_[id];
    const bool follows = key == part_key(id, static_cast<uint32_t>(bytes / kPartBytes));
    bytes += value.size();
    return follows && value.size() <= kPartBytes ? Status() : corrupt("a part is malformed");
  }

  Status check(uint64_t revision) {
    if (revision_ > revision) return corrupt("a record is newer than the base");
    if (leased_ != 0) return corrupt("the index of the leases does not match the keys");
    for (const auto& [id, bytes] : uploads_) {
      if (part_bytes_[id] != bytes) return corrupt("the parts of a value do not match its size");
    }
    return Status();
  }

 private:
  uint64_t revision_ = 0;
  uint64_t leased_ = 0;
  std::vector<std::pair<uint64_t, uint64_t>> uploads_;  // id and size
  std::map<uint64_t, uint64_t> part_bytes_;             // by upload
};

// Turns the pairs of a base into those of the standby.  It decodes every record, because the store
// must be able to load the result.
class BaseConverter {
 public:
  BaseConverter(const BaseTarget& target, const PairSink& sink) : target_(target), sink_(sink) {}

  // Reads what the standby keeps of its old state.  Returns the errors of the store.
  Status load(View& view) {
    const Result<uint32_t> level = read_feature_level(view);
    const Result<MachineRecord> machine = read_system(view, kMachineKey, decode_machine);
    const Result<EventBounds> events = read_event_bounds(view);
    const Result<StoreUsage> usage = read_store_usage(view);
    const Result<std::vector<Namespace>> spaces = read_namespaces(view);
    for (Status s :
         {level.status(), machine.status(), events.status(), usage.status(), spaces.status()}) {
      if (!s.ok()) return s;
    }
    own_level_ = *level;
    own_ = *machine;
    usage_ = *usage;
    usage_.space.keys = usage_.space.bytes = 0;
    if (has_own_rules()) own_spaces_ = *spaces;
    for (Namespace& space : own_spaces_) space.keys = space.bytes = 0;
    records_[std::string(kFeatureKey)] = encode_feature(own_level_);
    records_[std::string(kEventBoundsKey)] = encode_event_bounds(events->after_gap());
    const auto keep = [this](Bytes key, Bytes value) {
      records_.emplace(key, value);
      return Status();
    };
    for (const SystemRecord& row : renewal_table::kRows) {
      if (Status s = row.in_base == Fate::kOwn ? scan_system(view, row.key, keep) : Status();
          !s.ok())
        return s;
    }
    return Status();
  }

  // These return the errors of the sink, or what is wrong with the base.
  Status feed(Bytes piece) {
    buffer_ += piece;
    Bytes rest = buffer_;
    while (rest.size() >= kBasePairHeadBytes) {
      Decoder d(rest);
      const uint32_t table = d.u8();
      const uint64_t key_bytes = d.u32(), value_bytes = d.u32();
      if (key_bytes == 0 || key_bytes > kBaseKeyBytesMax ||
          key_bytes + value_bytes > kBasePairBytesMax)
        return corrupt("a pair has the wrong size");
      const Bytes key = d.raw(key_bytes), value = d.raw(value_bytes);
      if (!d.ok()) break;
      if (Status s = take(table, key, value); !s.ok()) return s;
      rest.remove_prefix(rest.size() - d.remaining());
    }
    buffer_.erase(0, buffer_.size() - rest.size());
    return Status();
  }

  Status finish() {
    if (!buffer_.empty() || !machine_) return corrupt("it is incomplete");
    if (Status s = references_.check(machine_->revision); !s.ok()) return s;
    if (Status s = finish_machine(); !s.ok()) return s;
    if (Status s = finish_rules(); !s.ok()) return s;
    MirrorState state = target_.state;
    state.role = MirrorRole::kStandby;
    state.position = position_;
    records_[std::string(kMirrorKey)] = encode_mirror_state(state);
    if (!state.peer_lineage.empty()) records_[std::string(kLineageKey)] = encode_lineages(state);
    if (dropped_revision_ != 0)
      records_[std::string(kDroppedRequestsKey)] = encode_dropped_requests(dropped_revision_);
    if (usage_.version != 0) records_[std::string(kStoreUsageKey)] = encode_store_usage(usage_);
    for (const Namespace& space : has_own_rules() ? own_spaces_ : copied_spaces_)
      records_[namespace_key(space.prefix)] = encode_namespace(space);
    for (const auto& [key, value] : records_) {
      if (Status s = sink_(kTableSystem, key, value); !s.ok()) return s;
    }
    return Status();
  }

 private:
  bool has_own_rules() const { return target_.state.peer.own_rules; }

  Status take(uint32_t table, Bytes key, Bytes value) {
    if (table >= kTableCount || std::pair(table, key) <= std::pair(last_table_, Bytes(last_key_)))
      return corrupt("its pairs are out of order");
    last_table_ = table;
    last_key_ = key;
    if (table == kTableUser) return take_key(key, value);
    if (table == kTableSystem) return take_system(key, value);
    if (table == kTableChanges) return take_change(key, value);
    if (table == kTableDeletions) return take_deletion(key, value);
    const Status status = references_.add_part(key, value);
    return status.ok() ? sink_(table, key, value) : status;
  }

  Status take_deletion(Bytes key, Bytes value) {
    const Result<DeletionKey> deletion = parse_deletion_key(key);
    if (!deletion || !decode_deletion(value)) return corrupt("a deletion is malformed");
    references_.add_revision(deletion->revision);
    return sink_(kTableDeletions, key, value);
  }

  Status take_key(Bytes key, Bytes value) {
    const Result<Record> record = decode_record_of(key, value);
    if (!record) return record.status();
    if (key.size() > kKeyBytesMax) return corrupt("a key is too long");
    references_.add_version(*record);
    if (record->lease != 0) references_.add_lease_key(lease_index_key(record->lease, key));
    const auto count = [&](Namespace& space) {
      if (!key.starts_with(space.prefix)) return;
      space.keys++;
      space.bytes += key.size() + record->value_bytes;
    };
    count(usage_.space);
    const auto above = std::ranges::upper_bound(own_spaces_, key, {}, &Namespace::prefix);
    if (above != own_spaces_.begin()) count(*std::prev(above));
    return sink_(kTableUser, key, has_own_rules() ? Bytes(without_user(*record)) : value);
  }

  Status take_change(Bytes key, Bytes value) {
    const Result<ChangePosition> at = parse_change_key(key);
    Result<Change> change = at ? decode_change(value) : at.status();
    if (!change) return change.status();
    const Result<Record> before = change->before.empty() ? Record() : decode_record(change->before);
    if (!before) return corrupt("an old version is malformed");
    references_.add_version(*before);
    references_.add_revision(at->revision);
    if (at->revision == position_.revision) position_.time_ms = change->origin.time_ms;
    if (!has_own_rules()) return sink_(kTableChanges, key, value);
    const std::string anonymous = change->before.empty() ? "" : without_user(*before);
    change->before = anonymous;
    change->origin.user = 0;
    return sink_(kTableChanges, key, encode_change(*change));
  }

  // Drops the records that describe the source itself, such as its keyspaces and its role.
  Status take_system(Bytes key, Bytes value) {
    const SystemRecord* row = find_system_record(key);
    if (row == nullptr || row->in_base == Fate::kDropped) return Status();
    if (key.starts_with(kLeaseIndexPrefix)) references_.add_lease_key(key);
    if (row->in_base == Fate::kKept) return sink_(kTableSystem, key, value);
    if (key.starts_with(kLeasePrefix)) return take_lease(key, value);
    if (key.starts_with(kUploadPrefix)) return take_upload(key, value);
    if (key.starts_with(kRequestPrefix)) return take_request(key, value);
    if (key.starts_with(kNamespacePrefix)) return append_namespace(key, value, &copied_spaces_);
    if (key.starts_with(auth::kPrefix)) {
      rules_.add(key, value);
    } else if (key.starts_with(kDroppedRequestsKey)) {
      const Result<uint64_t> revision = decode_dropped_requests(value);
      if (!revision) return revision.status();
      dropped_revision_ = std::max(dropped_revision_, *revision);
    } else if (key == kEventBoundsKey) {
      const Result<EventBounds> events = decode_event_bounds(value);
      if (!events) return events.status();
      position_.events = events->end;
    } else if (key == kMachineKey) {
      const Result<MachineRecord> machine = decode_machine(value);
      if (!machine) return machine.status();
      machine_ = *machine;
      position_.revision = machine->revision;
    } else if (key == kFeatureKey) {
      const Result<uint32_t> level = decode_feature(value);
      if (!level || *level <= own_level_) return level.status();
      return invalid(
          fmt::format("the source has feature level {}, and the standby only {}: "
                      "upgrade the standby",
                      *level, own_level_));
    }
    return Status();
  }

  // Log indexes and log times have no meaning in another cluster.
  Status take_lease(Bytes key, Bytes value) {
    const Result<uint64_t> id = parse_lease_key(key);
    Result<LeaseRecord> lease = id ? decode_lease(value) : id.status();
    if (!lease) return lease.status();
    lease->generation = target_.index;
    if (has_own_rules()) lease->disown();
    return sink_(kTableSystem, key, encode_lease(*lease));
  }

  // The next sweep removes it with its parts.
  Status take_upload(Bytes key, Bytes value) {
    const Result<uint64_t> id = parse_upload_key(key);
    Result<UploadRecord> upload = id ? decode_upload(value) : id.status();
    if (!upload) return upload.status();
    references_.add_upload(*id, upload->bytes);
    upload->last_time_ms = 1;
    return sink_(kTableSystem, key, encode_upload(*upload));
  }

  Status take_request(Bytes key, Bytes value) {
    const Result<uint64_t> number = parse_request_key(key);
    Result<RequestRecord> record = number ? decode_copied_request(value) : number.status();
    if (!record) return record.status();
    position_.requests = *number;
    if (has_own_rules() && is_request_of_user(*record)) {
      dropped_revision_ = std::max(dropped_revision_, *revision_of_result(record->result));
      return Status();
    }
    record->time_ms = target_.log_time_ms;
    return sink_(kTableSystem, request_key(++requests_), encode_request(*record));
  }

  Status finish_machine() {
    if (std::max(machine_->revision, dropped_revision_) > kRevisionMax)
      return corrupt("its revision is too high");
    if (!target_.state.has_data_of_peer()) {
      // The FollowStep has accepted an equal revision only for other prefixes of the same state.
      const bool is_equal = own_level_ >= kWholeStandbyLevel && own_.revision == machine_->revision;
      if (Status s = check_replaceable(own_.revision, machine_->revision); !s.ok() && !is_equal)
        return s;
      // Watches and readers of the old data must fail, and not continue in another history.
      const bool had_users = !has_own_rules() && target_.rules.users().size() > 1;
      if (own_.revision > 1 || had_users)
        machine_->compact(std::min(own_.revision + 1, machine_->revision), /*watchable=*/false);
    } else if (std::pair(position_.revision, position_.events) <
               std::pair(own_.revision, target_.state.position.events)) {
      return mirror_changed();
    }
    // The standby may have compacted revisions because they named another state.
    machine_->compact(own_.compacted_revision, own_.compacted_watchable);
    machine_->newest_time_ms = target_.log_time_ms;
    records_[std::string(kMachineKey)] = encode_machine(*machine_);
    return Status();
  }

  Status finish_rules() {
    const auth::Rules& own = target_.rules;
    if (has_own_rules() || (own.revision() == 0 && rules_.keys.empty())) {
      records_.merge(records_of(own));
      return Status();
    }
    const Result<auth::Change> change = copy_of_rules(own, rules_, target_.session_secret);
    const Result<auth::RulesPtr> rules = change ? own.with(*change) : change.status();
    if (rules) records_.merge(records_of(**rules));
    return rules.status();
  }

  const BaseTarget& target_;
  const PairSink& sink_;
  uint32_t own_level_ = 0;
  MachineRecord own_;
  std::string buffer_;  // an incomplete pair
  uint32_t last_table_ = 0;
  std::string last_key_;
  BaseReferences references_;

  std::map<std::string, std::string> records_;  // the system records that finish() writes
  StoreUsage usage_;
  std::vector<Namespace> own_spaces_, copied_spaces_;
  std::optional<MachineRecord> machine_;
  SystemEvent rules_{.has_all_rules = true};
  FeedPosition position_;
  uint64_t requests_ = 0;
  uint64_t dropped_revision_ = 0;
};

}  // namespace

void append_base_pair(uint32_t table, Bytes key, Bytes value, std::string* out) {
  Encoder e(out);
  e.u8(static_cast<uint8_t>(table));
  e.u32(static_cast<uint32_t>(key.size()));
  e.u32(static_cast<uint32_t>(value.size()));
  e.raw(key);
  e.raw(value);
}

Status read_upload(View& view, uint64_t id, uint64_t bytes, FunctionRef<Status(Bytes part)> sink) {
  std::string part;  // a copy, because the sink may call the store
  for (uint32_t number = 0; number < part_count(bytes); number++) {
    Status status = view.get(kTableParts, part_key(id, number), [&](Bytes read) { part = read; });
    if (status.code() == Code::kNotFound) return corrupt("a part of an upload is missing");
    if (status.ok()) status = sink(part);
    if (!status.ok()) return status;
  }
  return Status();
}

Status install_base(Store* store, const BaseTarget& target, const InstallStep& step,
                    Status* refusal) {
  Result<std::unique_ptr<View>> view = store->open_view();
  const Result<AppliedMark> mark = view ? (*view)->applied() : view.status();
  if (!mark) return mark.status();
  const auto fill = [&](const PairSink& sink) {
    const std::unique_ptr<View> old = std::move(*view);
    Status written;
    const PairSink write = [&](uint32_t table, Bytes key, Bytes value) {
      return written = sink(table, key, value);
    };
    const auto judge = [&](const Status& status) {
      if (written.ok()) *refusal = status;
      return status;
    };
    BaseConverter converter(target, write);
    if (Status s = converter.load(*old); !s.ok()) return s;
    const Status read = read_upload(*old, step.upload_id, step.upload_bytes,
                                    [&](Bytes part) { return judge(converter.feed(part)); });
    return read.ok() ? judge(converter.finish()) : read;
  };
  const Status replaced = store->replace_all(fill, {target.term, target.index, mark->meta});
  if (refusal->ok()) return replaced;
  if (refusal->code() != Code::kConflict)
    *refusal = invalid("cannot use the base: " + refusal->message());
  return Status();
}

}  // namespace kvstore::kv
