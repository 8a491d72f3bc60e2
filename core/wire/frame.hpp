// The framing of a transport message: a kind followed by a body.
#pragma once

#include <cstdint>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "kv/types.hpp"

namespace kvstore::wire {

// The feature levels that this build supports.  A level covers everything that members must agree
// on: messages, commands, stored records, and what a command does when it is applied.  The state
// holds the level of the cluster (kv::StateMachine::feature_level).
inline constexpr uint32_t kVersionMin = kv::kFeatureLevelFloor;
inline constexpr uint32_t kVersionMax = kv::kFeatureLevelMax;

enum class FrameKind : uint8_t {
  kRaft = 1,            // raft_codec.hpp; its header begins with this byte
  kForwardRequest = 2,  // peer_codec.hpp
  kForwardResponse = 3,
  kControlRequest = 4,
  kControlResponse = 5,
  kIdentifiedControlRequest = 6,
};

// CORRUPT for empty bytes, UNSUPPORTED for an unknown kind.
Result<FrameKind> frame_kind(Bytes payload);

}  // namespace kvstore::wire
