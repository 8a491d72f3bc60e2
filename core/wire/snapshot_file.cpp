#include "wire/snapshot_file.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/records/catalog_record.hpp"
#include "kv/records/system_records.hpp"
#include "kv/types.hpp"
#include "migration/format1.hpp"
#include "wire/checked_frame.hpp"
#include "wire/frame.hpp"

namespace kvstore::wire {
namespace {

constexpr Bytes kFileMagic = "KVSFILE\n";
// Magic, format u32, body size u32.  This never changes, so newer formats can be recognised.
constexpr size_t kFileStartBytes = 8 + 4 + 4;
constexpr size_t kChecksumBytes = 4;
// Minimum size of a member: id, two empty strings, flags.
constexpr size_t kMemberBytesMin = 8 + 1 + 1 + 1;
constexpr uint8_t kVoter = 1;
// Follows the name of the node, because the backup jobs of earlier versions reject any new field.
constexpr Bytes kEncryptedNote = " (encrypted)";
constexpr uint64_t kEtcdBlockBytes = 512;
constexpr uint64_t kEtcdDigestBytes = 32;

Status corrupt_file(std::string what) {
  return Status(Code::kCorrupt, "snapshot file: " + what);
}

Result<SnapshotFileHeader> decode_body(Bytes body) {
  Decoder d(body);
  SnapshotFileHeader header;
  const Bytes cluster = d.raw(header.cluster.size());
  std::copy(cluster.begin(), cluster.end(), header.cluster.begin());
  header.node = d.u64();
  Bytes name = d.bytes();
  header.is_node_encrypted = name.ends_with(kEncryptedNote);
  if (header.is_node_encrypted) name.remove_suffix(kEncryptedNote.size());
  header.node_name = name;
  header.created_ms = d.u64();
  header.last.term.value = d.u64();
  header.last.index.value = d.u64();
  header.revision = d.u64();
  header.compacted_revision = d.u64();
  for (uint64_t left = d.count(kMemberBytesMin); d.ok() && left > 0; --left) {
    SnapshotFileMember member;
    member.id = d.u64();
    member.name = d.bytes();
    member.address = d.bytes();
    const uint8_t flags = d.u8();
    if (flags > kVoter) d.fail();
    member.voter = flags == kVoter;
    header.members.push_back(std::move(member));
  }
  if (!d.done()) return corrupt_file("malformed header");
  if (header.cluster == std::array<uint8_t, 16>{} || header.node == 0 ||
      header.last.index.value == 0 || header.last.term.value == 0 || header.members.empty() ||
      header.compacted_revision > header.revision)
    return corrupt_file("invalid values in the header");
  return header;
}

}  // namespace

std::string encode_snapshot_file_header(const SnapshotFileHeader& header) {
  std::string body;
  Encoder b(&body);
  b.raw(as_bytes(header.cluster.data(), header.cluster.size()));
  b.u64(header.node);
  b.bytes(header.node_name + std::string(header.is_node_encrypted ? kEncryptedNote : ""));
  b.u64(header.created_ms);
  b.u64(header.last.term.value);
  b.u64(header.last.index.value);
  b.u64(header.revision);
  b.u64(header.compacted_revision);
  b.varint(header.members.size());
  for (const SnapshotFileMember& member : header.members) {
    b.u64(member.id);
    b.bytes(member.name);
    b.bytes(member.address);
    b.u8(member.voter ? kVoter : 0);
  }
  KVS_ASSERT(body.size() <= kSnapshotFileHeaderBytesMax);
  std::string out(kFileMagic);
  Encoder e(&out);
  e.u32(kSnapshotFileFormat);
  e.u32(static_cast<uint32_t>(body.size()));
  e.raw(body);
  append_checksum(&out);
  return out;
}

uint32_t snapshot_file_chain(Bytes encoded_header) {
  KVS_ASSERT(encoded_header.size() > kChecksumBytes);
  return Decoder(encoded_header.substr(encoded_header.size() - kChecksumBytes)).u32();
}

Status SnapshotFileReader::feed(Bytes piece) {
  bytes_ += status_.ok() ? piece.size() : 0;
  if (status_.ok() && !stream_) status_ = take_header(&piece);
  if (status_.ok() && stream_) status_ = stream_->feed_until_end(&piece);
  if (status_.ok() && !piece.empty()) status_ = take_suffix(piece);
  return status_;
}

uint64_t SnapshotFileReader::padding_bytes() const {
  return (kEtcdBlockBytes - (bytes_ - suffix_bytes_) % kEtcdBlockBytes) % kEtcdBlockBytes;
}

Status SnapshotFileReader::take_suffix(Bytes piece) {
  const uint64_t offset = suffix_bytes_;
  suffix_bytes_ += piece.size();
  const Bytes zeros = piece.substr(0, padding_bytes() - std::min(offset, padding_bytes()));
  if (suffix_bytes_ > padding_bytes() + kEtcdDigestBytes ||
      zeros.find_first_not_of('\0') != Bytes::npos)
    return corrupt_file("bytes after the trailer");
  return Status();
}

// Consumes header bytes from `piece`, and starts the stream once the header is complete.
Status SnapshotFileReader::take_header(Bytes* piece) {
  size_t wanted = kFileStartBytes;
  for (;;) {
    const size_t missing = std::min(wanted - std::min(wanted, buffer_.size()), piece->size());
    buffer_.append(piece->substr(0, missing));
    piece->remove_prefix(missing);
    const Bytes magic = Bytes(buffer_).substr(0, kFileMagic.size());
    if (magic != kFileMagic.substr(0, magic.size())) return corrupt_file("not a kvstore snapshot");
    if (buffer_.size() < kFileStartBytes) return Status();
    if (wanted > kFileStartBytes && buffer_.size() == wanted) break;
    Decoder d(Bytes(buffer_).substr(kFileMagic.size()));
    const uint32_t format = d.u32();
    const uint32_t body_bytes = d.u32();
    if (format != kSnapshotFileFormat) {
      return Status(Code::kUnsupported,
                    fmt::format("snapshot file: format {} is unknown; this program "
                                "reads format {}",
                                format, kSnapshotFileFormat));
    }
    if (body_bytes > kSnapshotFileHeaderBytesMax) {
      return corrupt_file(fmt::format("header of {} bytes exceeds the limit of {}", body_bytes,
                                      kSnapshotFileHeaderBytesMax));
    }
    if (wanted > kFileStartBytes) return Status();  // the piece is used up
    wanted = kFileStartBytes + body_bytes + kChecksumBytes;
  }
  Result<Bytes> content = checked_content(buffer_, "snapshot file: header");
  if (!content) return content.status();
  Result<SnapshotFileHeader> header = decode_body(content->substr(kFileStartBytes));
  if (!header) return header.status();
  header_ = std::move(*header);
  fingerprint_ = snapshot_file_chain(buffer_);
  stream_.emplace([this](std::span<const SnapshotPair> pairs) { return take_pairs(pairs); },
                  fingerprint_);
  std::string().swap(buffer_);
  return Status();
}

Status SnapshotFileReader::take_pairs(std::span<const SnapshotPair> pairs) {
  for (const SnapshotPair& pair : pairs) {
    if (pair.table == kv::kTableUser) ++keys_;
    if (pair.table != kv::kTableSystem) continue;
    if (pair.key == kv::kCatalogKey) has_catalog_ = true;
    if (pair.key == kv::kMachineKey)
      has_known_records_ =
          migration::is_format1_machine(pair.value) || kv::decode_machine(pair.value);
    if (pair.key != kv::kFeatureKey) continue;
    const Result<uint32_t> level = kv::decode_feature(pair.value);
    if (!level) return level.status();
    feature_level_ = *level;
  }
  return sink_ ? sink_(pairs) : Status();
}

Status SnapshotFileReader::check_feature_level() const {
  if (feature_level_ <= kv::kFeatureLevelMax) {
    if (has_known_records_) return Status();
    return {Code::kUnsupported,
            "its records have an unknown format: use the version of kvstore that wrote it"};
  }
  return {Code::kUnsupported,
          fmt::format("its data has feature level {}, but this version of kvstore supports at "
                      "most {}: install a newer version",
                      feature_level_, kv::kFeatureLevelMax)};
}

Status SnapshotFileReader::finish() {
  if (status_.ok() && !stream_) status_ = corrupt_file("truncated header");
  if (status_.ok()) status_ = stream_->finish();
  if (status_.ok() && suffix_bytes_ != 0 && suffix_bytes_ != padding_bytes() + kEtcdDigestBytes)
    status_ = corrupt_file("bytes after the trailer");
  return status_;
}

}  // namespace kvstore::wire
