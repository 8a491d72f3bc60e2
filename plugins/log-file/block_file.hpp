// Files that are read and written in whole blocks, with direct I/O if the file system supports it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <string>

#include <kvstore/sdk/file.hpp>

namespace kvstore::log_file {

constexpr uint64_t kBlockBytes = 4096;

constexpr uint64_t round_down(uint64_t n, uint64_t unit) {
  return n / unit * unit;
}
constexpr uint64_t round_up(uint64_t n, uint64_t unit) {
  return round_down(n + unit - 1, unit);
}

// A buffer aligned for direct I/O.  The bytes from size() to the end of the last block are zero.
class BlockBuffer {
 public:
  char* data() { return data_.get(); }
  const char* data() const { return data_.get(); }
  size_t size() const { return size_; }

  // New bytes are zero.
  void resize(size_t size);
  // Removes the first `bytes` bytes, and frees excess capacity left by a large write.
  void drop_front(size_t bytes);

 private:
  struct Free {
    void operator()(char* data) const { std::free(data); }
  };
  std::unique_ptr<char, Free> data_;
  size_t size_ = 0;
  size_t capacity_ = 0;
};

// Concurrency: any thread may read, even during a write to other bytes.
class BlockFile {
 public:
  enum class Mode { kOpen, kCreate };  // kCreate empties an existing file
  BlockFile(std::string path, Mode mode);

  const std::string& path() const { return path_; }
  uint64_t size() const { return size_; }
  const sdk::Fd& fd() const { return fd_; }

  // Writes the buffer, padded with zeros to whole blocks.  `at` must be a multiple of kBlockBytes.
  // Durable on return.  Blocks while the disk is full.
  void write(uint64_t at, const BlockBuffer& data);
  // Fills the buffer from offset `at`, which must be a multiple of kBlockBytes.  Bytes past the end
  // of the file read as zero.
  void read(uint64_t at, BlockBuffer* out) const;
  // Truncates the file to `size`, which must be a multiple of kBlockBytes.  Durable on return.
  void truncate(uint64_t size);
  void rename(const std::string& path);

 private:
  std::string path_;
  sdk::Fd fd_;
  uint64_t size_ = 0;
};

}  // namespace kvstore::log_file
