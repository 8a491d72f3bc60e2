// The layout that the snapshot's writer and reader share.
#pragma once

#include <cstdint>
#include <string>

#include "base/bytes.hpp"
#include "kv/types.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::wire {

inline constexpr Bytes kStreamMagic = "KVSSNAP\n";
inline constexpr uint32_t kStreamVersion = 1;
inline constexpr size_t kStreamStartBytes = 8 + 4;

// Frame: type u8, body bytes u32, checksum u32, body.
enum : uint8_t { kChunkFrame = 1, kTrailerFrame = 2, kConfigurationFrame = 3 };
inline constexpr size_t kFrameHeadBytes = 1 + 4 + 4;
// Trailer: pairs u64, bytes of keys and values u64.
inline constexpr size_t kTrailerBytes = 8 + 8;
// Maximum size of a chunk's body: a full chunk or a single large pair.
inline constexpr size_t kChunkBodyBytesMax =
    kSnapshotChunkBytes > kSnapshotPairBytesMax ? kSnapshotChunkBytes : kSnapshotPairBytesMax;
// Maximum encoded size of the table number plus one key length and one value length.
inline constexpr size_t kPairOverheadMax = 16;

// Returns a frame's checksum, which also covers all preceding frames.
uint32_t chain_checksum(uint32_t chain, uint8_t type, Bytes body);

}  // namespace kvstore::wire
