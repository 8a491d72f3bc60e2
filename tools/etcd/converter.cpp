#include "etcd/converter.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "etcd/auth.hpp"
#include "etcd/message.hpp"
#include "kv/records/history.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/system_records.hpp"
#include "kv/records/version_links.hpp"
#include "migration/format1.hpp"

namespace kvstore::etcd {
namespace {

constexpr size_t kPositionBytes = 17;
constexpr size_t kKeyBytesShown = 64;

// Parses be64(revision) '_' be64(number).
Result<kv::ChangePosition> parse_position(Bytes bytes) {
  if (bytes.size() != kPositionBytes || bytes[8] != '_' || read_be32(&bytes[9]) != 0)
    return corrupt("a revision number is damaged");
  const kv::ChangePosition position{read_be64(bytes.data()), read_be32(&bytes[13])};
  if (position.revision <= kv::kBumpRevisionMax) return position;
  return Status(Code::kUnsupported, fmt::format("revision {} exceeds the limit of {}",
                                                position.revision, kv::kBumpRevisionMax));
}

Status negative_lease(uint64_t id) {
  return {Code::kUnsupported,
          fmt::format("lease {} has a negative id, which kvstore does not support: revoke it, and "
                      "compact etcd's history",
                      static_cast<int64_t>(id))};
}

// A put or a tombstone of etcd.
struct Event {
  kv::Record record;  // without value and links; a tombstone has version 0
  Extent value;

  bool is_put() const { return record.version != 0; }
};

// A version of a key in kvstore's format.
struct Version {
  std::string head;  // the encoded record, up to its value
  Extent tail;       // the value, unless it is in parts
  uint64_t value_bytes = 0;
  std::string next_links;
};

// etcd stores events by revision, but a version's links follow from its predecessor.  The events
// are therefore sorted by key first.
//
// The events of a key are then merged into groups: one for everything up to the compacted revision,
// and one for each later revision.  Only the last event of a group was ever visible.
class Converter {
 public:
  Converter(const File& file, Tables* tables, const OnProgress& on_progress)
      : file_(file), tables_(*tables), on_progress_(on_progress) {}

  Result<Summary> run() {
    const Bolt& bolt = file_.bolt();
    Status status = read_compaction();
    if (status.ok()) status = read_revision(kExportedRevisionKey, &exported_revision_);
    if (status.ok()) status = read_applied_index();
    if (status.ok()) status = add_auth();
    if (status.ok()) status = bolt.scan("lease", [this](const auto& e) { return add_lease(e); });
    if (status.ok()) status = bolt.scan("key", [this](const auto& e) { return sort_event(e); });
    if (status.ok()) status = convert_events();
    if (status.ok()) status = add_machine();
    if (!status.ok()) return status;
    return summary_;
  }

 private:
  bool is_compacted(uint64_t revision) const { return revision <= summary_.compacted_revision; }
  Status step() { return on_progress_ ? on_progress_(++steps_) : Status(); }
  Status add_system(Bytes key, Bytes value) { return tables_[kv::kTableSystem].add({key, value}); }

  // Raises `revision` to the one that this key of "meta" has, if any.
  Status read_revision(Bytes name, uint64_t* revision) const {
    const Result<std::string> value = file_.bolt().get("meta", name);
    if (!value || value->empty()) return value.status();
    const Result<kv::ChangePosition> at = parse_position(*value);
    if (at) *revision = std::max(*revision, at->revision);
    return at.status();
  }

  // An unfinished compaction has already removed an unknown part of its events.
  Status read_compaction() {
    for (const Bytes name : {"finishedCompactRev", "scheduledCompactRev"}) {
      if (Status s = read_revision(name, &summary_.compacted_revision); !s.ok()) return s;
    }
    // The newest event may have been a tombstone, which a compaction removes.
    summary_.revision = std::max(summary_.revision, summary_.compacted_revision);
    return Status();
  }

  Status read_applied_index() {
    const Result<uint64_t> index = file_.applied_index();
    if (index) summary_.applied_index = *index;
    return index.status();
  }

  Status add_auth() {
    const Result<std::vector<kv::auth::Record>> records = read_auth_records(file_);
    if (!records) return records.status();
    for (const auto& [key, value] : *records) {
      if (key.starts_with(kv::auth::kUserPrefix)) ++summary_.users;
      if (key.starts_with(kv::auth::kRolePrefix)) ++summary_.roles;
      if (key == kv::auth::kSettingsKey)
        summary_.is_auth_on = kv::auth::decode_settings(value)->mode == kv::auth::Mode::kOn;
      if (Status s = add_system(key, value); !s.ok()) return s;
    }
    return Status();
  }

  Status add_lease(const Bolt::Entry& entry) {
    const Message fields = parse_message(entry.value).value_or(Message());
    const uint64_t id = fields.numbers[kLeaseId], ttl_s = fields.numbers[kLeaseTtl];
    if (id == 0 || entry.key.size() != sizeof id || read_be64(entry.key.data()) != id ||
        ttl_s == 0 || ttl_s > kv::kLeaseTtlMsMax / 1000)
      return corrupt("the record of a lease is damaged");
    if (id > kv::kLeaseIdMax) return negative_lease(id);
    if (++summary_.leases > kv::kLeasesMax) {
      return {Code::kUnsupported,
              fmt::format("there are more than {} leases: revoke some in etcd", kv::kLeasesMax)};
    }
    leases_.push_back(id);
    return add_system(kv::lease_key(id),
                      kv::encode_lease({.ttl_ms = ttl_s * 1000, .generation = 1}));
  }

  Status add_machine() {
    // A fixed level, so that a newer client does not require a newer server.
    if (Status s = add_system(kv::kFeatureKey, kv::encode_feature(kv::kKeyspacesLevel)); !s.ok())
      return s;
    return add_system(kv::kMachineKey,
                      kv::encode_machine({.revision = summary_.revision,
                                          .compacted_revision = summary_.compacted_revision,
                                          .oldest_change = summary_.compacted_revision + 1,
                                          .history_bytes = history_bytes_}));
  }

  Status sort_event(const Bolt::Entry& entry) {
    const bool is_tombstone = entry.key.size() == kPositionBytes + 1 && entry.key.back() == 't';
    const auto at = parse_position(is_tombstone ? entry.key.substr(0, kPositionBytes) : entry.key);
    if (!at) return at.status();
    if (at->revision > std::max(summary_.revision + 1, exported_revision_))
      return corrupt(fmt::format("revision {} is missing from the history", summary_.revision + 1));
    summary_.revision = std::max(summary_.revision, at->revision);
    // 'etcdutl snapshot restore --bump-revision' writes an empty record, and so does kvstore.
    if (entry.value.empty() && (is_compacted(at->revision) || at->revision == exported_revision_))
      return Status();
    const Message fields = parse_message(entry.value).value_or(Message());
    const Bytes key = fields.strings[kKey], value = fields.strings[kValue];
    const uint64_t created = fields.numbers[kCreateRevision], version = fields.numbers[kVersion];
    const bool is_valid_put = fields.numbers[kModRevision] == at->revision && created != 0 &&
                              created <= at->revision && version != 0 &&
                              version - 1 <= at->revision - created;
    if (key.empty() || *at <= sorted_until_ || !(is_tombstone ? version == 0 : is_valid_put))
      return corrupt(fmt::format("a record of revision {} is damaged", at->revision));
    sorted_until_ = *at;
    if (key.size() > kv::kKeyBytesMax) {
      return {Code::kUnsupported,
              fmt::format(
                  "the key '{}...' has more than {} bytes: delete it, and compact etcd's history",
                  key.substr(0, kKeyBytesShown), kv::kKeyBytesMax)};
    }
    std::string order = kv::deletion_key(key, at->revision), head;
    append_be32(&order, at->number);
    for (const uint64_t number : {created, version, fields.numbers[kLease]})
      Encoder(&head).varint(number);
    const auto skipped =
        static_cast<uint64_t>(value.empty() ? 0 : value.data() - entry.value.data());
    if (Status s = step(); !s.ok()) return s;
    return events_.add({order, head, {entry.value_offset + skipped, value.size()}});
  }

  Status convert_events() {
    for (Row row;;) {
      const Result<bool> moved = events_.next(&row);
      if (!moved) return moved.status();
      if (!*moved) return end_key();
      const size_t number_offset = row.key.size() - sizeof(uint32_t);
      const Result<kv::DeletionKey> at = kv::parse_deletion_key(row.key.substr(0, number_offset));
      if (!at) return at.status();
      Decoder d(row.head);
      Event event{{}, row.tail};
      event.record.create_revision = d.varint();
      event.record.version = d.varint();
      event.record.lease = d.varint();
      event.record.mod_revision = at->revision;
      event.record.change = read_be32(&row.key[number_offset]);
      if (Status s = add_event(at->key, event); !s.ok()) return s;
    }
  }

  Status add_event(Bytes key, const Event& event) {
    const uint64_t revision = event.record.mod_revision;
    if (key != key_) {
      if (Status s = end_key(); !s.ok()) return s;
      key_ = key;
    } else if (!is_compacted(revision) && revision != last_.record.mod_revision) {
      if (Status s = end_group(); !s.ok()) return s;
    }
    if (!is_compacted(revision) && !follows_last(event)) {
      return corrupt(fmt::format("the history of the key '{}' is damaged at revision {}",
                                 key.substr(0, kKeyBytesShown), revision));
    }
    last_ = event;
    return step();
  }

  // A transaction of etcd can delete and put a key in either order, but cannot put it twice.
  bool follows_last(const Event& event) const {
    const kv::Record &now = event.record, &before = last_.record;
    if (!event.is_put()) return last_.is_put() || now.mod_revision == before.mod_revision;
    if (!last_.is_put()) return now.version == 1 && now.create_revision == now.mod_revision;
    return now.version == before.version + 1 && now.create_revision == before.create_revision &&
           now.mod_revision != before.mod_revision;
  }

  Status end_group() {
    std::optional<Version> after;
    if (last_.is_put()) {
      Result<Version> converted = convert_last();
      if (!converted) return converted.status();
      after = std::move(*converted);
    }
    const bool is_change = !is_compacted(last_.record.mod_revision) && (version_ || after);
    Status status = is_change ? add_change() : Status();
    version_ = std::move(after);
    return status;
  }

  // Also adds the parts of a large value.
  Result<Version> convert_last() {
    kv::Record record = last_.record;
    if (record.lease > kv::kLeaseIdMax) return negative_lease(record.lease);
    const std::string links = version_ && record.version > 1 ? version_->next_links
                                                             : migration::unreachable_links(record);
    record.links = links;
    const auto [offset, bytes] = last_.value;
    record.value_bytes = bytes;
    if (bytes > kv::kPartBytes) record.upload_id = offset;  // unique, and not 0
    for (uint32_t part = 0; record.in_parts() && part < kv::part_count(bytes); ++part) {
      const Extent extent{offset + part * kv::kPartBytes, kv::part_size(bytes, part)};
      Status added =
          tables_[kv::kTableParts].add({kv::part_key(record.upload_id, part), {}, extent});
      if (!added.ok()) return added;
    }
    return Version{kv::encode_record(record), record.in_parts() ? Extent() : last_.value, bytes,
                   kv::links_after(record)};
  }

  // Adds the change from version_ to last_.
  Status add_change() {
    const kv::ChangePosition at{last_.record.mod_revision, last_.record.change};
    const Version before = version_.value_or(Version());
    const kv::Change change{.key = key_,
                            .before = before.head,
                            .has_after = last_.is_put(),
                            .deleted = version_ && last_.record.version <= 1};
    ++summary_.changes;
    history_bytes_ += kv::change_cost(key_, before.value_bytes);
    Status added = tables_[kv::kTableChanges].add(
        {kv::change_key(at), kv::encode_change(change), before.tail});
    if (!added.ok() || !change.deleted) return added;
    return tables_[kv::kTableDeletions].add(
        {kv::deletion_key(key_, at.revision), kv::encode_deletion(at.number)});
  }

  Status end_key() {
    // etcd keeps a key forever if its lease is missing.
    if (!std::ranges::binary_search(leases_, last_.record.lease)) last_.record.lease = 0;
    if (Status s = end_group(); !s.ok()) return s;
    const uint64_t lease = std::exchange(last_, {}).record.lease;
    const std::optional<Version> newest = std::exchange(version_, std::nullopt);
    if (!newest) return Status();
    ++summary_.keys;
    summary_.longest_key_bytes = std::max<uint64_t>(summary_.longest_key_bytes, key_.size());
    Status added = tables_[kv::kTableUser].add({key_, newest->head, newest->tail});
    return added.ok() && lease != 0 ? add_system(kv::lease_index_key(lease, key_), {}) : added;
  }

  const File& file_;
  Tables& tables_;
  const OnProgress& on_progress_;
  Summary summary_;
  uint64_t history_bytes_ = 0, steps_ = 0, exported_revision_ = 0;
  std::vector<uint64_t> leases_;  // ascending
  Sorter events_;
  kv::ChangePosition sorted_until_;

  std::string key_;
  Event last_;                      // of key_, in the open group
  std::optional<Version> version_;  // of key_, before the open group
};

}  // namespace

Result<Summary> convert(const File& file, Tables* tables, const OnProgress& on_progress) {
  return Converter(file, tables, on_progress).run();
}

}  // namespace kvstore::etcd
