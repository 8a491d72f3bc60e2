#include "migration/format1.hpp"

#include <algorithm>
#include <bit>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "base/function_ref.hpp"
#include "kv/records/history.hpp"
#include "kv/records/record.hpp"
#include "kv/records/system_records.hpp"
#include "kv/records/version_links.hpp"

namespace kvstore::migration {
namespace {

constexpr uint32_t kTableOldVersions = 3;
constexpr uint8_t kOldMachineFormat = 2;
constexpr uint8_t kOldRecordFormat = 1;
constexpr uint8_t kOldTtlRecordFormat = 2;
constexpr uint8_t kOldChangeFormat = 1;
constexpr uint8_t kOldHadBefore = 1;
constexpr uint8_t kOldHasAfter = 2;
constexpr uint8_t kOldBeforeInParts = 4;

Result<kv::MachineRecord> decode_old_machine(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kOldMachineFormat) d.fail();
  const kv::MachineRecord machine{d.u64(), d.u64(), d.u64(), d.u64(), d.u64()};
  if (!d.done() || machine.compacted_revision > machine.revision)
    return corrupt("machine record: malformed");
  return machine;
}

Result<kv::Record> decode_old_record(Bytes bytes) {
  Decoder d(bytes);
  const uint8_t format = d.u8();
  const uint8_t in_parts = d.u8();
  kv::Record record;
  record.create_revision = d.varint();
  const uint64_t age = d.varint();
  record.mod_revision = record.create_revision + age;
  record.version = d.varint();
  record.lease = d.varint();
  if (format == kOldTtlRecordFormat) record.ttl_ms = d.varint();
  if (in_parts != 0) {
    record.upload_id = d.u64();
    record.value_bytes = d.varint();
  } else {
    record.value = d.raw(d.remaining());
    record.value_bytes = record.value.size();
  }
  const bool is_known = format == kOldRecordFormat || format == kOldTtlRecordFormat;
  if (!d.done() || !is_known || in_parts != (record.in_parts() ? 1 : 0) || record.version == 0 ||
      record.version - 1 > age)
    return corrupt("stored record: malformed");
  return record;
}

struct OldChange {
  Bytes key;
  bool had_before = false;
  bool has_after = false;
};

Result<OldChange> decode_old_change(Bytes bytes) {
  Decoder d(bytes);
  const uint8_t format = d.u8();
  const uint8_t flags = d.u8();
  if ((flags & kOldHadBefore) != 0) d.varint();   // the size of the previous version
  if ((flags & kOldBeforeInParts) != 0) d.u64();  // its upload id
  const Bytes key = d.raw(d.remaining());
  if (!d.ok() || format != kOldChangeFormat || key.empty()) return corrupt("change: malformed");
  return OldChange{key, (flags & kOldHadBefore) != 0, (flags & kOldHasAfter) != 0};
}

Status for_each_pair(kv::View& view, uint32_t table, FunctionRef<Status(Bytes, Bytes)> visit) {
  kv::ScanOptions all;
  all.table = table;
  Status visited;
  const Status scanned = view.scan(all, [&](Bytes key, Bytes value) {
    visited = visit(key, value);
    return visited.ok();
  });
  return scanned.ok() ? visited : scanned;
}

// Visits the versions of each key from the oldest, because each one's links follow from those of
// its predecessor. Changes that are compacted but not yet removed are dropped, so that the result
// does not depend on how far a member got with their removal.
class Converter {
 public:
  Converter(kv::View* view, const PairSink* sink, const kv::MachineRecord& machine)
      : view_(*view), sink_(*sink), machine_(machine) {
    machine_.oldest_change = machine_.oldest_watchable();
    machine_.history_bytes = 0;
  }

  Status run() {
    if (Status s = index_changes(); !s.ok()) return s;
    if (Status s = convert_keys(); !s.ok()) return s;
    if (changes_written_ != changes_.size()) return corrupt("a change has no version of its key");
    const Status copied = for_each_pair(view_, kv::kTableParts, [this](Bytes key, Bytes part) {
      if (dropped_uploads_.contains(key.substr(0, sizeof(uint64_t)))) return Status();
      return sink_(kv::kTableParts, std::string(key), std::string(part));
    });
    if (!copied.ok()) return copied;
    return for_each_pair(view_, kv::kTableSystem, [this](Bytes key, Bytes value) {
      return sink_(kv::kTableSystem, std::string(key),
                   key == kv::kMachineKey ? kv::encode_machine(machine_) : std::string(value));
    });
  }

 private:
  struct IndexedChange {
    uint64_t revision = 0;
    uint32_t key_hash = 0;
    uint32_t number = 0;
  };
  static std::pair<uint64_t, uint32_t> order_of(const IndexedChange& change) {
    return {change.revision, change.key_hash};
  }

  // A converted version that a later revision replaced or deleted.
  struct Superseded {
    std::string key;
    std::string record;
    std::string next_links;
    uint64_t value_bytes = 0;
    uint64_t revision = 0;
  };

  bool is_compacted(uint64_t revision) const { return revision <= machine_.compacted_revision; }

  Status index_changes() {
    Status status = for_each_pair(view_, kv::kTableChanges, [this](Bytes key, Bytes value) {
      const Result<kv::ChangePosition> at = kv::parse_change_key(key);
      const Result<OldChange> change = at ? decode_old_change(value) : at.status();
      if (change && !is_compacted(at->revision))
        changes_.push_back({at->revision, crc32c(0, change->key), at->number});
      return change.status();
    });
    std::ranges::sort(changes_, {}, order_of);
    return status;
  }

  // Merges the old versions with the current ones. Both tables are in the order of the keys.
  Status convert_keys() {
    Result<std::unique_ptr<kv::Cursor>> opened = view_.cursor({});
    if (!opened) return opened.status();
    kv::Cursor& current = **opened;
    Result<bool> has_current = current.next();
    const auto add_current_keys = [&](std::optional<Bytes> end) {
      for (; has_current && *has_current && (!end || current.key() < *end);
           has_current = current.next()) {
        if (Status s = add_version(current.key(), current.value(), 0); !s.ok()) return s;
      }
      return has_current.status();
    };
    Status status = for_each_pair(view_, kTableOldVersions, [&](Bytes key, Bytes value) {
      const Result<kv::DeletionKey> old = kv::parse_deletion_key(key);  // the same encoding
      if (!old) return old.status();
      if (Status s = add_current_keys(old->key); !s.ok()) return s;
      return add_version(old->key, value, old->revision);
    });
    if (status.ok()) status = add_current_keys(std::nullopt);
    return status.ok() ? write_deletion() : status;
  }

  // `superseded_at` is 0 for the current version.
  Status add_version(Bytes key, Bytes stored, uint64_t superseded_at) {
    Result<kv::Record> record = decode_old_record(stored);
    if (!record) return record.status();
    if (superseded_at != 0 && is_compacted(superseded_at)) {
      if (record->in_parts()) dropped_uploads_.insert(kv::parts_begin(record->upload_id));
      return Status();
    }
    if (previous_ && (previous_->key != key || previous_->revision != record->mod_revision)) {
      if (Status s = write_deletion(); !s.ok()) return s;
    }
    const bool is_creation = record->version == 1;
    const std::string links =
        previous_ && !is_creation ? previous_->next_links : unreachable_links(*record);
    record->links = links;
    if (!is_compacted(record->mod_revision)) {
      if (!previous_ && !is_creation) return corrupt("an old version of a key is missing");
      const Result<uint32_t> number = write_change(key, record->mod_revision, &*record);
      if (!number) return number.status();
      record->change = *number;
    }
    std::string encoded = kv::encode_record(*record);
    if (Status s = kv::decode_record_of(key, encoded).status(); !s.ok()) return s;
    if (superseded_at == 0) return sink_(kv::kTableUser, std::string(key), std::move(encoded));
    previous_ = {std::string(key), std::move(encoded), kv::links_after(*record),
                 record->value_bytes, superseded_at};
    return Status();
  }

  Status write_deletion() {
    if (!previous_) return Status();
    const std::string key = previous_->key;
    return write_change(key, previous_->revision, nullptr).status();
  }

  // Writes the change from previous_ to `after`, and returns its number. Either may be absent.
  Result<uint32_t> write_change(Bytes key, uint64_t revision, const kv::Record* after) {
    const std::optional<Superseded> before = std::exchange(previous_, std::nullopt);
    Result<uint32_t> number = find_change(revision, {key, before.has_value(), after != nullptr});
    if (!number) return number;
    const kv::Change change{.key = key,
                            .before = before ? Bytes(before->record) : Bytes(),
                            .has_after = after != nullptr,
                            .deleted = before && (after == nullptr || after->version == 1)};
    machine_.history_bytes += kv::change_cost(key, before ? before->value_bytes : 0);
    ++changes_written_;
    Status status =
        sink_(kv::kTableChanges, kv::change_key({revision, *number}), kv::encode_change(change));
    if (status.ok() && change.deleted) {
      status =
          sink_(kv::kTableDeletions, kv::deletion_key(key, revision), kv::encode_deletion(*number));
    }
    return status.ok() ? number : status;
  }

  Result<uint32_t> find_change(uint64_t revision, const OldChange& wanted) {
    const std::pair order{revision, crc32c(0, wanted.key)};
    for (auto candidate = std::ranges::lower_bound(changes_, order, {}, order_of);
         candidate != changes_.end() && order_of(*candidate) == order; ++candidate) {
      bool matches = false;
      const Status read = view_.get(
          kv::kTableChanges, kv::change_key({revision, candidate->number}), [&](Bytes bytes) {
            const Result<OldChange> change = decode_old_change(bytes);
            matches = change && change->key == wanted.key &&
                      change->had_before == wanted.had_before &&
                      change->has_after == wanted.has_after;
          });
      if (!read.ok()) return read;
      if (matches) return candidate->number;
    }
    return corrupt(fmt::format("a change of revision {} is missing", revision));
  }

  kv::View& view_;
  const PairSink& sink_;
  kv::MachineRecord machine_;
  std::vector<IndexedChange> changes_;
  size_t changes_written_ = 0;
  std::set<std::string, std::less<>> dropped_uploads_;  // the prefixes of their parts
  std::optional<Superseded> previous_;                  // its change is not written yet
};

}  // namespace

std::string unreachable_links(const kv::Record& version) {
  std::string links;
  kv::Record linked;
  linked.create_revision = version.create_revision;
  linked.version = std::bit_floor(version.version);
  while (linked.version != version.version) {
    linked.mod_revision = linked.create_revision + linked.version - 1;
    linked.links = links;
    links = kv::links_after(linked);
    linked.version |= std::bit_floor(version.version - linked.version);
  }
  return links;
}

bool is_format1_machine(Bytes machine) {
  return decode_old_machine(machine).ok();
}

Result<bool> has_format1(kv::View& view) {
  bool is_old = false;
  const Status read = view.get(kv::kTableSystem, kv::kMachineKey,
                               [&](Bytes machine) { is_old = is_format1_machine(machine); });
  if (!read.ok() && read.code() != Code::kNotFound) return read;
  return is_old;
}

Status convert_format1(kv::View& view, const PairSink& sink) {
  Result<kv::MachineRecord> machine = kv::MachineRecord();
  const Status read = view.get(kv::kTableSystem, kv::kMachineKey,
                               [&](Bytes bytes) { machine = decode_old_machine(bytes); });
  if (!read.ok()) return read;
  return machine ? Converter(&view, &sink, *machine).run() : machine.status();
}

}  // namespace kvstore::migration
