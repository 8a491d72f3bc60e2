#include "kv/read/reader.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/commands/validate.hpp"
#include "kv/range.hpp"
#include "kv/read/versions.hpp"
#include "kv/records/record.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

// Decides for each pair of a scan whether it still belongs to the page.
class Page {
 public:
  Page(uint32_t flags, uint64_t limit, uint64_t bytes_max, const ItemSink& sink)
      : keys_only_((flags & kOpKeysOnly) != 0),
        reverse_((flags & kOpReverse) != 0),
        limit_(limit),
        bytes_max_(bytes_max),
        sink_(sink) {}

  // False ends the scan.
  bool take(Bytes key, const Record& record) {
    ItemView item = to_item(key, record, keys_only_);
    uint64_t item_bytes = item.key.size() + item.value.size();
    bool full = limit_ != 0 && result_.count == limit_;
    bool too_large = result_.count != 0 && item_bytes > bytes_max_ - std::min(bytes_, bytes_max_);
    if (full || too_large) return end(reverse_ ? last_key_ : std::string(key));
    bytes_ += item_bytes;
    result_.count++;
    if (reverse_) last_key_.assign(key);
    if (sink_(item)) return true;
    return end(reverse_ ? last_key_ : std::string(key) + '\0');
  }
  // A key of a scan at an old revision.
  bool take(const WalkedKey& walked) {
    if (walked.version != nullptr && !take(walked.key, *walked.version)) return false;
    walked_keys_++;
    read_bytes_ += walked.read_bytes;
    if (walked_keys_ < kPastKeysMax && read_bytes_ < kPastBytesMax) return true;
    return end(reverse_ ? std::string(walked.key) : std::string(walked.key) + '\0');
  }

  ScanResult& result() { return result_; }

 private:
  bool end(std::string cursor) {
    result_.more = true;
    result_.cursor = std::move(cursor);
    return false;
  }

  const bool keys_only_;
  const bool reverse_;
  const uint64_t limit_;
  const uint64_t bytes_max_;
  const ItemSink& sink_;
  ScanResult result_;
  uint64_t bytes_ = 0;
  uint64_t walked_keys_ = 0;
  uint64_t read_bytes_ = 0;
  std::string last_key_;
};

// Passes the version that the key has at `at` to `visit`.
Status find_record(View& view, uint64_t at, Bytes key, const auto& visit) {
  if (at != 0) return VersionFinder(&view).find(key, at, visit);
  Status record_status;
  Status s = view.get(kTableUser, key, [&](Bytes bytes) {
    auto record = decode_record_of(key, bytes);
    if (record)
      visit(*record);
    else
      record_status = record.status();
  });
  return s.ok() ? record_status : s;
}

// Delivers bytes [offset, end) of a value that is stored in parts.
Status read_parts(View& view, const Record& record, uint64_t offset, uint64_t end,
                  const GetSink& sink) {
  while (offset < end) {
    uint64_t part = offset / kPartBytes;
    uint64_t part_begin = part * kPartBytes;
    uint64_t size = part_size(record.value_bytes, part);
    bool whole = true;
    auto deliver = [&](Bytes bytes) {
      whole = bytes.size() == size;
      if (whole) sink(bytes.substr(offset - part_begin, end - offset));
    };
    Status s =
        view.get(kTableParts, part_key(record.upload_id, static_cast<uint32_t>(part)), deliver);
    if (s.code() == Code::kNotFound || !whole)
      return Status(Code::kCorrupt, fmt::format("part {} of upload {:016x} is missing or truncated",
                                                part, record.upload_id));
    if (!s.ok()) return s;
    offset = part_begin + size;
  }
  return Status();
}

}  // namespace

ItemView to_item(Bytes key, const Record& record, bool keys_only) {
  return {key,
          keys_only ? Bytes() : record.value,
          record.create_revision,
          record.mod_revision,
          record.version,
          record.granted_lease(),
          record.value_bytes,
          record.in_parts(),
          record.ttl_ms};
}

Result<uint64_t> read_revision(View& view) {
  Result<Revisions> revisions = read_revisions(view);
  if (!revisions) return revisions.status();
  return revisions->current;
}

Result<uint32_t> read_feature_level(View& view) {
  Result<uint32_t> level = kFeatureLevelMin;
  Status s =
      view.get(kTableSystem, kFeatureKey, [&](Bytes bytes) { level = decode_feature(bytes); });
  return s.ok() || s.code() == Code::kNotFound ? level : s;
}

Result<Revisions> read_revisions(View& view) {
  const Result<MachineRecord> record = read_system(view, kMachineKey, decode_machine);
  if (!record) return record.status();
  return Revisions{record->revision, record->compacted_revision, record->oldest_watchable()};
}

Result<uint64_t> resolve_revision(const Revisions& revisions, uint64_t revision) {
  if (revision > revisions.current)
    return Status(Code::kInvalid, fmt::format("revision {} does not exist yet: the newest is {}",
                                              revision, revisions.current));
  if (revision == 0 || revision == revisions.current) return uint64_t{0};
  if (revision < revisions.compacted)
    return Status(Code::kCompacted, fmt::format("revision {} is compacted: the oldest is {}",
                                                revision, revisions.compacted));
  return revision;
}

Status read_item(View& view, uint64_t at, Bytes key, const ItemSink& sink) {
  return find_record(view, at, key,
                     [&](const Record& record) { sink(to_item(key, record, false)); });
}

Result<ScanResult> count_items(View& view, uint64_t at, const KeyInterval& interval, bool reverse,
                               FunctionRef<void(Bytes key)> visit) {
  ScanResult result;
  uint64_t keys = 0;
  uint64_t bytes = 0;
  const auto take = [&](Bytes key, bool exists, uint64_t read_bytes) {
    if (exists) {
      result.count++;
      visit(key);
    }
    bytes += read_bytes;
    if (++keys < kPastKeysMax && bytes < kPastBytesMax) return true;
    result.more = true;
    result.cursor = key;
    if (!reverse) result.cursor.push_back('\0');
    return false;
  };
  const auto take_newest = [&](Bytes key, Bytes) { return take(key, true, key.size()); };
  const auto take_past = [&](const WalkedKey& walked) {
    return take(walked.key, walked.version != nullptr, walked.read_bytes);
  };
  const ScanOptions options{kTableUser, interval.lower, interval.upper, reverse, true};
  const uint32_t flags = kOpKeysOnly | kOpCountOnly | (reverse ? kOpReverse : 0);
  Status s = at == 0 ? view.scan(options, take_newest)
                     : walk_versions(view, interval, at, flags, 0, take_past);
  if (!s.ok()) return s;
  return result;
}

Result<ScanResult> scan_items(View& view, uint64_t at, const Range& range, uint32_t flags,
                              uint64_t limit, uint64_t bytes_max, const ItemSink& sink) {
  if (Status s = validate_range(range); !s.ok()) return s;
  KeyInterval interval(range);
  if (interval.empty()) return ScanResult();
  if ((flags & kOpCountOnly) != 0)
    return count_items(view, at, interval, (flags & kOpReverse) != 0, [](Bytes) {});
  Page page(flags, limit, bytes_max, sink);
  const auto take_newest = [&page](Bytes key, const Record& now) { return page.take(key, now); };
  const auto take_past = [&page](const WalkedKey& walked) { return page.take(walked); };
  const uint64_t expected = limit == 0 ? 0 : limit + 1;  // the last becomes the cursor
  const Status s = at == 0 ? scan_records(view, interval, flags, expected, take_newest)
                           : walk_versions(view, interval, at, flags, expected, take_past);
  if (!s.ok()) return s;
  return std::move(page.result());
}

Status read_value(View& view, uint64_t at, Bytes key, uint64_t offset, uint64_t bytes,
                  const GetSink& sink) {
  Record parts;
  uint64_t end = 0;
  auto take = [&](const Record& record) {
    if (offset >= record.value_bytes || bytes == 0) return;
    end = offset + std::min(bytes, record.value_bytes - offset);
    if (record.in_parts())
      parts = record;
    else
      sink(record.value.substr(offset, end - offset));
  };
  if (Status s = find_record(view, at, key, take); !s.ok()) return s;
  return parts.in_parts() ? read_parts(view, parts, offset, end, sink) : Status();
}

}  // namespace kvstore::kv
