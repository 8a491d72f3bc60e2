// A file in the data directory that reserves disk space for two situations:
// * Startup, which must write before it can free anything.
// * A disk that fills up while the node is deleting data.
#pragma once

#include <cstdint>
#include <string>

namespace kvstore::node::runtime {

// Not thread-safe.
class Ballast {
 public:
  // The ballast is half of `reserve_bytes` (limits.disk_reserve_bytes); 0 disables it.
  Ballast(const std::string& data_dir, uint64_t reserve_bytes);

  // Frees the space. Call at startup, before anything else is written.
  void release();
  // Allocates the ballast if that leaves the reserve free, and releases it below half of that.
  // The accepted writes may then need more than is free.
  void on_free_space(uint64_t free_bytes);
  bool held() const { return held_; }
  uint64_t bytes() const { return bytes_; }

 private:
  void take();

  std::string path_;
  uint64_t reserve_bytes_;
  uint64_t bytes_;
  bool held_ = false;
};

}  // namespace kvstore::node::runtime
