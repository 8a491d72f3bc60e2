// Encoding and decoding of SnapshotHeader (snapshot_stream.hpp).
#include <algorithm>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "wire/checked_frame.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::wire {
namespace {

constexpr Bytes kHeaderMagic = "KVSI";
constexpr uint8_t kWithConfiguration = 1;
constexpr uint8_t kWithLevel = 3;
constexpr uint8_t kFormatMax = 3;

Status corrupt_header(std::string what) {
  return Status(Code::kCorrupt, "snapshot header: " + what);
}

}  // namespace

std::string SnapshotHeader::stream_configuration() const {
  return format == kWithConfiguration ? std::string() : meta.configuration.encode();
}

Result<std::string> encode_snapshot_header(const SnapshotHeader& header) {
  std::string out(kHeaderMagic);
  Encoder e(&out);
  e.u8(header.format);
  e.u64(header.term);
  e.u64(header.from);
  e.raw(as_bytes(header.cluster.data(), header.cluster.size()));
  e.u64(header.meta.last.term.value);
  e.u64(header.meta.last.index.value);
  if (header.format == kWithConfiguration) e.bytes(header.meta.configuration.encode());
  if (header.format == kWithLevel) e.u32(header.feature_level);
  append_checksum(&out);
  if (out.size() <= SnapshotHeader::kBytesMax) return out;
  return Status(
      Code::kUnsupported,
      fmt::format(
          "the configuration of the cluster is too large for snapshots of the "
          "lowest feature level ({} bytes, limit {}): install a newer version on all members",
          out.size(), SnapshotHeader::kBytesMax));
}

Result<SnapshotHeader> decode_snapshot_header(Bytes bytes) {
  auto content = checked_content(bytes, "snapshot header");
  if (!content) return content.status();
  Decoder d(*content);
  if (d.raw(kHeaderMagic.size()) != kHeaderMagic) return corrupt_header("wrong magic number");
  SnapshotHeader header;
  header.format = d.u8();
  if (header.format < kWithConfiguration || header.format > kFormatMax)
    return Status(Code::kUnsupported,
                  fmt::format("snapshot header: format {} is unknown", header.format));
  header.term = d.u64();
  header.from = d.u64();
  Bytes cluster = d.raw(header.cluster.size());
  std::copy(cluster.begin(), cluster.end(), header.cluster.begin());
  header.meta.last.term.value = d.u64();
  header.meta.last.index.value = d.u64();
  const bool complete = header.format == kWithConfiguration;
  Bytes encoded = complete ? d.bytes() : Bytes();
  if (header.format == kWithLevel) header.feature_level = d.u32();
  if (!d.ok()) return corrupt_header("malformed or truncated");
  if (!d.done()) return corrupt_header("trailing bytes");
  if (header.from == 0) return corrupt_header("node id 0");
  if (header.meta.last.term.value > header.term)
    return corrupt_header("its last entry's term is above the sender's");
  if (!complete) return header;
  auto configuration = raft::Configuration::decode(encoded);
  if (!configuration) return corrupt_header(configuration.status().message());
  header.meta.configuration = std::move(configuration).value();
  return header;
}

Status take_configuration(const SnapshotReader& reader, SnapshotHeader* header) {
  if (header->format == kWithConfiguration) return Status();
  auto configuration = raft::Configuration::decode(reader.configuration());
  if (!configuration)
    return Status(Code::kCorrupt, "snapshot: " + configuration.status().message());
  header->meta.configuration = std::move(configuration).value();
  return Status();
}

}  // namespace kvstore::wire
