// Encoding and decoding of SnapshotHeader (snapshot_stream.hpp).
#include <algorithm>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "wire/checked_frame.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::wire {
namespace {

constexpr Bytes kHeaderMagic = "KVSI";
constexpr uint8_t kFormat = 3;

Status corrupt_header(std::string what) {
  return Status(Code::kCorrupt, "snapshot header: " + what);
}

}  // namespace

std::string encode_snapshot_header(const SnapshotHeader& header) {
  std::string out(kHeaderMagic);
  Encoder e(&out);
  e.u8(kFormat);
  e.u64(header.term);
  e.u64(header.from);
  e.raw(as_bytes(header.cluster.data(), header.cluster.size()));
  e.u64(header.meta.last.term.value);
  e.u64(header.meta.last.index.value);
  e.u32(header.feature_level);
  append_checksum(&out);
  return out;
}

Result<SnapshotHeader> decode_snapshot_header(Bytes bytes) {
  auto content = checked_content(bytes, "snapshot header");
  if (!content) return content.status();
  Decoder d(*content);
  if (d.raw(kHeaderMagic.size()) != kHeaderMagic) return corrupt_header("wrong magic number");
  if (const uint8_t format = d.u8(); format != kFormat)
    return Status(Code::kUnsupported, fmt::format("snapshot header: format {} is unknown", format));
  SnapshotHeader header;
  header.term = d.u64();
  header.from = d.u64();
  Bytes cluster = d.raw(header.cluster.size());
  std::copy(cluster.begin(), cluster.end(), header.cluster.begin());
  header.meta.last.term.value = d.u64();
  header.meta.last.index.value = d.u64();
  header.feature_level = d.u32();
  if (!d.ok()) return corrupt_header("malformed or truncated");
  if (!d.done()) return corrupt_header("trailing bytes");
  if (header.from == 0) return corrupt_header("node id 0");
  if (header.meta.last.term.value > header.term)
    return corrupt_header("its last entry's term is above the sender's");
  return header;
}

Status take_configuration(const SnapshotReader& reader, SnapshotHeader* header) {
  auto configuration = raft::Configuration::decode(reader.configuration());
  if (!configuration)
    return Status(Code::kCorrupt, "snapshot: " + configuration.status().message());
  header->meta.configuration = std::move(configuration).value();
  return Status();
}

}  // namespace kvstore::wire
