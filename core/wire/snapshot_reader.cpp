// The receiving half of snapshot_stream.hpp.
#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "wire/snapshot_format.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::wire {
namespace {

Status corrupt_snapshot(std::string what) {
  return Status(Code::kCorrupt, "snapshot: " + what);
}

struct FrameHead {
  uint8_t type = 0;
  uint32_t body_bytes = 0;
  uint32_t checksum = 0;
};

FrameHead take_head(Bytes bytes) {
  Decoder d(bytes);
  FrameHead head;
  head.type = d.u8();
  head.body_bytes = d.u32();
  head.checksum = d.u32();
  return head;
}

Status check_head(const FrameHead& head) {
  if (head.type < kChunkFrame || head.type > kConfigurationFrame)
    return corrupt_snapshot(fmt::format("frame type {} is unknown", head.type));
  if (head.type == kTrailerFrame && head.body_bytes != kTrailerBytes)
    return corrupt_snapshot(fmt::format("invalid trailer of {} bytes", head.body_bytes));
  if (head.body_bytes > kChunkBodyBytesMax)
    return corrupt_snapshot(fmt::format("chunk of {} bytes exceeds the limit of {}",
                                        head.body_bytes, kChunkBodyBytesMax));
  return Status();
}

}  // namespace

Status SnapshotReader::feed(Bytes piece) {
  while (status_.ok() && !piece.empty()) status_ = take(&piece);
  return status_;
}

Status SnapshotReader::feed_until_end(Bytes* piece) {
  while (status_.ok() && !piece->empty() && !trailer_seen_) status_ = take(piece);
  return status_;
}

// Consumes the next unit (stream start or frame).  It is processed in place if `piece` contains all
// of it, and buffered otherwise.  The buffer never holds more than one unit.
Status SnapshotReader::take(Bytes* piece) {
  if (trailer_seen_) return corrupt_snapshot("bytes after the trailer");
  size_t wanted = kStreamStartBytes;
  if (started_) {
    wanted = kFrameHeadBytes;
    if (Status s = next_frame_bytes(*piece, &wanted); !s.ok()) return s;
  }
  if (buffer_.empty() && piece->size() >= wanted) {
    Bytes unit = piece->substr(0, wanted);
    piece->remove_prefix(wanted);
    return take_unit(unit);
  }
  size_t missing = std::min(wanted - buffer_.size(), piece->size());
  buffer_.append(piece->substr(0, missing));
  piece->remove_prefix(missing);
  if (buffer_.size() < wanted) return Status();
  if (started_ && wanted == kFrameHeadBytes) {
    const FrameHead head = take_head(buffer_);
    if (Status s = check_head(head); !s.ok()) return s;
    if (head.body_bytes > 0) return Status();
  }
  Status s = take_unit(buffer_);
  buffer_.clear();
  return s;
}

// Sets *bytes to the size of the frame that begins in the buffer or, if that is empty, in `piece`.
// Leaves *bytes unchanged while the frame's head is incomplete.
Status SnapshotReader::next_frame_bytes(Bytes piece, size_t* bytes) const {
  Bytes start = buffer_.empty() ? piece : Bytes(buffer_);
  if (start.size() < kFrameHeadBytes) return Status();
  FrameHead head = take_head(start);
  *bytes = kFrameHeadBytes + head.body_bytes;
  return check_head(head);
}

Status SnapshotReader::take_unit(Bytes unit) {
  if (!started_) {
    if (!unit.starts_with(kStreamMagic)) return corrupt_snapshot("this is not a snapshot");
    uint32_t version = Decoder(unit.substr(kStreamMagic.size())).u32();
    if (version != kStreamVersion)
      return Status(Code::kUnsupported, fmt::format("snapshot: version {} is unknown", version));
    started_ = true;
    return Status();
  }
  FrameHead head = take_head(unit);
  Bytes body = unit.substr(kFrameHeadBytes);
  chain_ = chain_checksum(chain_, head.type, body);
  if (chain_ != head.checksum)
    return corrupt_snapshot(fmt::format("wrong checksum after {} pairs", pairs_));
  if (head.type == kChunkFrame) return take_chunk(body);
  if (head.type == kTrailerFrame) return take_trailer(body);
  if (any_ || !configuration_.empty() || body.empty())
    return corrupt_snapshot("the configuration is empty or not at the beginning");
  configuration_ = body;
  return Status();
}

Status SnapshotReader::take_chunk(Bytes body) {
  Decoder d(body);
  uint64_t table = d.varint();
  if (table >= kv::kTableCount) return corrupt_snapshot(fmt::format("table {} is unknown", table));
  std::vector<SnapshotPair> pairs;
  while (d.ok() && d.remaining() > 0) {
    SnapshotPair pair{static_cast<uint32_t>(table), d.bytes(), d.bytes()};
    if (!d.ok()) break;
    if (Status s = check_order(pair, pairs.empty() ? nullptr : &pairs.back()); !s.ok()) return s;
    bytes_ += pair.key.size() + pair.value.size();
    pairs.push_back(pair);
  }
  if (!d.ok() || pairs.empty()) return corrupt_snapshot("malformed chunk");
  pairs_ += pairs.size();
  any_ = true;
  last_table_ = pairs.back().table;
  last_key_.assign(pairs.back().key);
  return sink_(pairs);
}

Status SnapshotReader::check_order(const SnapshotPair& pair, const SnapshotPair* before) const {
  bool ascends = true;
  if (before != nullptr)
    ascends = pair.key > before->key;
  else if (any_)
    ascends = pair.table > last_table_ || (pair.table == last_table_ && pair.key > last_key_);
  if (ascends) return Status();
  return corrupt_snapshot(fmt::format("pairs of table {} are not in ascending order", pair.table));
}

Status SnapshotReader::take_trailer(Bytes body) {
  Decoder d(body);
  uint64_t pairs = d.u64();
  uint64_t bytes = d.u64();
  if (!d.done() || pairs != pairs_ || bytes != bytes_)
    return corrupt_snapshot(
        fmt::format("received {} pairs ({} bytes), but the trailer records {} pairs ({} bytes)",
                    pairs_, bytes_, pairs, bytes));
  trailer_seen_ = true;
  return Status();
}

Status SnapshotReader::finish() {
  if (status_.ok() && !trailer_seen_)
    status_ =
        corrupt_snapshot(fmt::format("the stream ended after {} pairs without a trailer", pairs_));
  return status_;
}

}  // namespace kvstore::wire
