// Keeps the copies of whole replicas out of the node's disk reserve.
//
// Concurrency: any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "base/status.hpp"
#include "raft/types.hpp"

namespace kvstore::node::runtime {

class CopySpace {
 public:
  explicit CopySpace(uint64_t reserve_bytes) : reserve_bytes_(reserve_bytes) {}
  // The disk space that the running replicas, including that of `default`, need for accepted work.
  void set_needed_bytes(uint64_t bytes) { needed_bytes_ = bytes; }
  // See room_for_copies().  A disk that cannot be measured has no limit.
  uint64_t room_bytes(const std::string& folder) const;

  // Call these before a snapshot, and before each of its chunks.  They return NO_SPACE to refuse
  // it. After a snapshot that did not fit, the next one waits until there is more room, or for a
  // minute.
  Status begin_snapshot(raft::NodeId replica, const std::string& folder);
  Status check_chunk(raft::NodeId replica, const std::string& folder);
  // Returns true if a snapshot did not fit, and the room has not grown since.
  bool lacks_space(raft::NodeId replica);
  void forget(raft::NodeId replica);

 private:
  struct Attempt {
    uint64_t room_bytes = 0;  // when it began
    bool lacks_space = false;
    std::chrono::steady_clock::time_point paused_until = {};
  };

  const uint64_t reserve_bytes_;
  std::atomic<uint64_t> needed_bytes_{0};
  std::mutex mutex_;
  std::map<raft::NodeId, Attempt> attempts_;  // the latest of each replica
};

}  // namespace kvstore::node::runtime
