// A private ext4 file system on a loop device for a node's data. It can lose power, fill up, freeze
// and be copied.
//
// The image is kept in memory if it fits. This only makes syncs cheap: ext4 still decides what is
// synced. Mounts are in a private namespace and the device is released automatically, so nothing
// remains however the process exits.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <random>
#include <string>

namespace kvstore::test {

class LoopDisk {
 public:
  static std::optional<std::string> why_impossible();

  // Mounts the disk at dir/name until destruction. Throws std::runtime_error on failure. Call it on
  // the thread that starts the processes that use the disk.
  LoopDisk(const std::filesystem::path& dir, const std::string& name, uint64_t bytes);
  ~LoopDisk();
  LoopDisk(const LoopDisk&) = delete;
  LoopDisk& operator=(const LoopDisk&) = delete;

  const std::filesystem::path& path() const { return mount_; }

  // Writes back a random subset of the dirty pages, as the kernel may at any time.
  void write_some_pages(std::mt19937_64* random);
  // Simulates a power cut: from this call on nothing reaches the disk, not even the file system's
  // journal. Whatever was not synced is lost.  Stop the processes on it before (SIGSTOP), kill them
  // after.
  void cut_power();
  // Mounts it again after cut_power(), as a machine does when it boots; the old mount must not be
  // in use.
  void restore_power();

  // Leaves `bytes` free; the space is taken by a file that free_space() removes.
  void fill(uint64_t bytes = 0);
  void free_space();
  uint64_t free_bytes() const;

  // Writes and syncs block until thaw(); reads continue.
  void freeze();
  void thaw();

 private:
  void mount();
  void unmount();

  std::filesystem::path image_, mount_;
  bool mounted_ = false, frozen_ = false;
};

}  // namespace kvstore::test
