// The engine-neutral snapshot format: a header, chunks of pairs with a checksum each, and a
// trailer.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "kv/store.hpp"
#include "raft/event.hpp"

namespace kvstore::wire {

// Sent as the stream's opaque header, which the transport limits to 4 KiB.  Ends with a checksum.
//
// The configuration of a large cluster exceeds that limit.  It is
// therefore the first frame of the stream, and take_configuration() adds it to the decoded header.
struct SnapshotHeader {
  uint64_t term = 0;  // the sending leader's term
  uint64_t from = 0;
  std::array<uint8_t, 16> cluster{};
  raft::SnapshotMeta meta;
  uint32_t feature_level = 0;  // of the state
};
std::string encode_snapshot_header(const SnapshotHeader& header);
// CORRUPT for anything malformed, a sender of id 0 or a last entry of a term above the sender's;
// UNSUPPORTED for another format.
Result<SnapshotHeader> decode_snapshot_header(Bytes bytes);

// Maximum size of a chunk, unless it consists of a single pair.
inline constexpr size_t kSnapshotChunkBytes = 256 << 10;
// The largest pair: the longest key and the largest stored value plus overhead.
inline constexpr size_t kSnapshotPairBytesMax = (1 << 20) + (192 << 10);

// Returns one range for each table.
std::vector<kv::ScanOptions> all_tables();

// Produces the snapshot stream for all tables of a view, in bounded pieces.  The bytes depend only
// on the content, not on the storage engine.
// Lifecycle: call next() until it returns false or fails.  The view must outlive this object.
class SnapshotFrames {
 public:
  // `chain` is the initial checksum; the reader must use the same one.  `configuration` is the
  // encoded configuration, at most kSnapshotChunkBytes, or empty to omit it.
  explicit SnapshotFrames(kv::View* view, uint32_t chain = 0, std::string configuration = {})
      : view_(view), body_(std::move(configuration)), chain_(chain) {}
  // Writes `value` instead of the stored value of this key in kTableSystem.  Call it before next().
  void replace_record(Bytes key, std::string value) {
    replaced_ = {std::string(key), std::move(value)};
  }
  // Writes only these ranges, which must ascend.  Call it before next().
  void select(std::vector<kv::ScanOptions> ranges) { ranges_ = std::move(ranges); }
  // Appends the next piece of the stream.  At the end, appends nothing and returns false.
  // Errors: those of the view; CORRUPT for a pair larger than kSnapshotPairBytesMax.
  Result<bool> next(std::string* out);

 private:
  Result<bool> fill();
  void send(uint8_t type, std::string* out);

  kv::View* view_;
  std::unique_ptr<kv::Cursor> cursor_;  // over ranges_[range_]; null until opened
  bool at_pair_ = false;                // the cursor is at an unconsumed pair
  std::string body_;
  std::pair<std::string, std::string> replaced_;  // an empty key: none
  std::vector<kv::ScanOptions> ranges_ = all_tables();
  size_t range_ = 0;
  uint32_t chain_;
  uint64_t pairs_ = 0;
  uint64_t bytes_ = 0;
  bool started_ = false;
  bool ended_ = false;
};

// Writes the whole stream to `sink` in pieces.  The sink may block.  If it fails, its error is
// returned immediately.
Status write_snapshot(kv::View& view, const std::function<Status(Bytes chunk)>& sink,
                      std::string configuration = {},
                      std::vector<kv::ScanOptions> ranges = all_tables());

struct SnapshotPair {
  uint32_t table = 0;
  Bytes key;
  Bytes value;
};

// Reads the stream in pieces of any size, checks it and delivers pairs in order.
// Lifecycle: feed() each piece, then finish().  After an error every call returns it again.
class SnapshotReader {
 public:
  using Sink = std::function<Status(std::span<const SnapshotPair>)>;
  // `chain` is the initial checksum that the writer used.
  explicit SnapshotReader(Sink sink, uint32_t chain = 0) : sink_(std::move(sink)), chain_(chain) {}
  // CORRUPT for a wrong checksum, order (pairs must ascend), size or anything after the trailer;
  // UNSUPPORTED for a newer version of the stream.
  Status feed(Bytes piece);
  // Like feed(), but leaves the bytes after the trailer in `piece`.
  Status feed_until_end(Bytes* piece);
  // CORRUPT unless the trailer was seen and its counts agree.
  Status finish();
  // The configuration frame's content; empty if there was none.
  const std::string& configuration() const { return configuration_; }
  // Pairs delivered, and the bytes of their keys and values.
  uint64_t pairs() const { return pairs_; }
  uint64_t bytes() const { return bytes_; }

 private:
  Status take(Bytes* piece);
  Status next_frame_bytes(Bytes piece, size_t* bytes) const;
  Status take_unit(Bytes unit);
  Status take_chunk(Bytes body);
  Status take_trailer(Bytes body);
  Status check_order(const SnapshotPair& pair, const SnapshotPair* before) const;

  Sink sink_;
  std::string buffer_;  // the beginning of a unit that is not complete yet
  Status status_;
  uint32_t chain_;  // checksum over all frames so far
  uint64_t pairs_ = 0;
  uint64_t bytes_ = 0;
  bool started_ = false;
  bool trailer_seen_ = false;
  uint32_t last_table_ = 0;
  std::string last_key_;
  bool any_ = false;
  std::string configuration_;
};

// Completes a header after reader.finish().  CORRUPT when the stream has no
// configuration, or a damaged one.
Status take_configuration(const SnapshotReader& reader, SnapshotHeader* header);

}  // namespace kvstore::wire
