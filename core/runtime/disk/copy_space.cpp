#include "runtime/disk/copy_space.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "node/requests/disk_reserve.hpp"
#include "runtime/disk/disk_monitor.hpp"

namespace kvstore::node::runtime {
namespace {

// The keyspace may have shrunk by then.
constexpr std::chrono::minutes kCopyPause{1};
// Smaller changes of the free space happen all the time.
constexpr uint64_t kRoomGainBytesMin = 32 << 20;

Status snapshot_does_not_fit(uint64_t room_bytes) {
  return {Code::kNoSpace,
          fmt::format("the snapshot does not fit into the {} MiB above the receiver's disk reserve",
                      room_bytes >> 20)};
}

}  // namespace

uint64_t CopySpace::room_bytes(const std::string& folder) const {
  const Result<uint64_t> free = free_bytes_of(folder);
  if (!free) return UINT64_MAX;
  return room_for_copies(available_bytes(*free, needed_bytes_, reserve_bytes_), reserve_bytes_);
}

Status CopySpace::begin_snapshot(raft::NodeId replica, const std::string& folder) {
  const uint64_t room = room_bytes(folder);
  const std::lock_guard lock(mutex_);
  Attempt& last = attempts_[replica];
  const uint64_t gain = room - std::min(room, last.room_bytes);
  if (std::chrono::steady_clock::now() < last.paused_until && gain < kRoomGainBytesMin)
    return snapshot_does_not_fit(last.room_bytes);
  last = {room, last.lacks_space && gain < kRoomGainBytesMin};
  return Status();
}

Status CopySpace::check_chunk(raft::NodeId replica, const std::string& folder) {
  if (room_bytes(folder) != 0) return Status();
  const std::lock_guard lock(mutex_);
  Attempt& attempt = attempts_[replica];
  attempt.lacks_space = true;
  attempt.paused_until = std::chrono::steady_clock::now() + kCopyPause;
  return snapshot_does_not_fit(attempt.room_bytes);
}

bool CopySpace::lacks_space(raft::NodeId replica) {
  const std::lock_guard lock(mutex_);
  return attempts_[replica].lacks_space;
}

void CopySpace::forget(raft::NodeId replica) {
  const std::lock_guard lock(mutex_);
  attempts_.erase(replica);
}

}  // namespace kvstore::node::runtime
