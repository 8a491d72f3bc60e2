#include "migration/etcd/key_bucket.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "migration/etcd/fields.hpp"
#include "migration/etcd/format.hpp"

namespace kvstore::etcd {
namespace {

constexpr char kTombstoneMark = 't';
constexpr size_t kSearchPathsMax = 256;
constexpr uint64_t kDefaultRequestBytesMax = 1536 << 10;

std::string encode_position(kv::ChangePosition at) {
  std::string out;
  append_be64(&out, at.revision);
  out += '_';
  append_be64(&out, at.number);
  return out;
}

}  // namespace

Result<bool> KeyBucket::step() {
  if (value_offset_ < value_bytes_) {
    if (Status s = write_part(); !s.ok()) return s;
    return true;
  }
  Result<bool> moved = history_.next(&entry_);
  if (moved && !*moved) finish();
  if (!moved || !*moved) return moved;
  if (entry_.deletes)
    bolt_.add(take_position(entry_.at) + kTombstoneMark, string_field(kKey, entry_.key));
  if (entry_.deletes && entry_.at.revision > revisions_.compacted) --report_.keys;
  if (Status s = entry_.puts ? write_put() : Status(); !s.ok()) return s;
  return true;
}

// Keeps the number of a change if it is free, so that data from etcd gets its old hash back.
std::string KeyBucket::take_position(kv::ChangePosition wanted) {
  const kv::ChangePosition at = std::max(wanted, free_position_);
  free_position_ = {at.revision, at.number + 1};
  return encode_position(at);
}

Status KeyBucket::write_put() {
  if (search_paths_.size() == kSearchPathsMax) search_paths_.clear();
  std::optional<Status> written;
  const auto write = [&](const kv::Record& version) {
    if (version.mod_revision == entry_.at.revision) written = write_version(version);
  };
  Status found = versions_.find(entry_.key, std::max(entry_.at.revision, revisions_.compacted),
                                write, &search_paths_[entry_.key]);
  if (!found.ok() && found.code() != Code::kNotFound) return found;
  if (written) return *written;
  return corrupt(fmt::format("a version of revision {} is missing", entry_.at.revision));
}

Status KeyBucket::write_version(const kv::Record& version) {
  if (version.value_bytes > kValueBytesMax) {
    return {Code::kUnsupported,
            fmt::format("the key {:?} has {} bytes at revision {}, and the limit for etcd is {}: "
                        "delete it, compact the history, and take a new snapshot",
                        entry_.key, version.value_bytes, version.mod_revision, kValueBytesMax)};
  }
  largest_bytes_ = std::max(largest_bytes_, entry_.key.size() + version.value_bytes);
  if (version.version == 1 || version.mod_revision <= revisions_.compacted) ++report_.keys;
  std::string head =
      string_field(kKey, entry_.key) + number_field(kCreateRevision, version.create_revision) +
      number_field(kModRevision, version.mod_revision) + number_field(kVersion, version.version);
  if (version.value_bytes != 0) head += field_head(kValue, version.value_bytes);
  const auto of_ttl = ttl_leases_.find(version.lease);
  after_value_ =
      number_field(kLease, of_ttl != ttl_leases_.end() ? of_ttl->second : version.granted_lease());
  bolt_.add(take_position(entry_.at), head, version.value_bytes + after_value_.size());
  bolt_.append(version.value);
  value_offset_ = version.value.size();
  value_bytes_ = version.value_bytes;
  if (value_offset_ == value_bytes_) bolt_.append(after_value_);
  return Status();
}

Status KeyBucket::write_part() {
  Status read =
      kv::read_value(view_, std::max(entry_.at.revision, revisions_.compacted), entry_.key,
                     value_offset_, kv::kPartBytes, [&](Bytes part) { bolt_.append(part); });
  value_offset_ += kv::kPartBytes;
  if (read.ok() && value_offset_ >= value_bytes_) bolt_.append(after_value_);
  return read;
}

void KeyBucket::finish() {
  // etcd and etcdutl take the revision from the last record.  No client can see the empty key.
  if (free_position_.revision < revisions_.current)
    bolt_.add(take_position({revisions_.current, 0}) + kTombstoneMark, {});
  bolt_.end_bucket("key");
  report_.revision = free_position_.revision;
  report_.compacted_revision = revisions_.compacted;

  const std::string compacted = encode_position({revisions_.compacted, 0});
  if (revisions_.compacted != 0) bolt_.add("finishedCompactRev", compacted);
  bolt_.add(kExportedRevisionKey, encode_position({revisions_.current, 0}));
  if (revisions_.compacted != 0) bolt_.add("scheduledCompactRev", compacted);
  bolt_.end_bucket("meta");

  if (revisions_.compacted > 1 && revisions_.oldest_watchable > revisions_.compacted) {
    report_.warnings.push_back(fmt::format(
        "etcd accepts a watch from the compacted revision {}, which misses any deletions of that "
        "revision: compact etcd at a later one if a client may be this far behind",
        revisions_.compacted));
  }
  if (largest_bytes_ > kDefaultRequestBytesMax) {
    report_.warnings.push_back(
        fmt::format("the largest value has {} bytes with its key: etcd serves it, but needs a "
                    "higher --max-request-bytes to write such values",
                    largest_bytes_));
  }
}

}  // namespace kvstore::etcd
