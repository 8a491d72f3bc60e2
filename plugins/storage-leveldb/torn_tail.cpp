#include "torn_tail.hpp"

#include <algorithm>
#include <array>
#include <cerrno>

#include <kvstore/sdk/crc32c.hpp>
#include <kvstore/sdk/file.hpp>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace kvstore::storage_leveldb {
namespace {

// LevelDB's log format (https://github.com/google/leveldb/blob/main/doc/log_format.md): a file
// consists of blocks, which contain record fragments.  A fragment header has a checksum (4 bytes),
// a length (2) and a type (1).  The end of a block is unused if it is too short for a header.
constexpr size_t kBlockBytes = 32768;
constexpr size_t kHeaderBytes = 7;
constexpr size_t kTypeAt = 6;
enum Piece : uint8_t { kFull = 1, kFirst = 2, kMiddle = 3, kLast = 4 };

// The CRC-32C as LevelDB stores it.
uint32_t masked_crc32c(const uint8_t* data, size_t size) {
  const uint32_t crc = sdk::crc32c(data, size);
  return (crc >> 15 | crc << 17) + 0xa282ead8u;
}

// Returns the size of the fragment at `at`, including its header, or 0 if it is invalid.
size_t piece_bytes(const uint8_t* at, size_t left) {
  if (left < kHeaderBytes) return 0;
  const size_t size = kHeaderBytes + at[4] + size_t{at[5]} * 256;
  if (size > left) return 0;
  const uint32_t crc = at[0] | uint32_t{at[1]} << 8 | uint32_t{at[2]} << 16 | uint32_t{at[3]} << 24;
  return crc == masked_crc32c(at + kTypeAt, size - kTypeAt) ? size : 0;
}

// Returns the end offset of the longest prefix of intact records.
uint64_t end_of_records(int fd, const std::string& path) {
  std::array<uint8_t, kBlockBytes> block;
  uint64_t end = 0;
  bool inside = false;  // true until the last fragment of a record has been read
  for (uint64_t begin = 0;; begin += kBlockBytes) {
    const ssize_t got = ::pread(fd, block.data(), block.size(), static_cast<off_t>(begin));
    if (got < 0) throw sdk::read_error(path, errno);
    const auto size = static_cast<size_t>(got);
    size_t at = 0;
    while (at + kHeaderBytes <= size) {
      const size_t bytes = piece_bytes(block.data() + at, size - at);
      const uint8_t type = block[at + kTypeAt];
      const bool follows =
          inside ? type == kMiddle || type == kLast : type == kFull || type == kFirst;
      if (bytes == 0 || !follows) return end;
      at += bytes;
      inside = type == kFirst || type == kMiddle;
      if (!inside) end = begin + at;
    }
    if (size < block.size()) return end;
  }
}

uint64_t size_of(int fd, const std::string& path) {
  struct stat found {};
  if (::fstat(fd, &found) != 0) throw sdk::system_error("stat", path, errno);
  return static_cast<uint64_t>(found.st_size);
}

// `end` is the result of end_of_records().
void check_synced(const std::string& path, uint64_t end, uint64_t synced_bytes) {
  if (end >= synced_bytes) return;
  throw sdk::Error(KVS_E_CORRUPT, path + " is damaged at byte " + std::to_string(end) + ": " +
                                      std::to_string(synced_bytes) + " bytes were synced");
}

// After a failed sync the kernel considers pages clean that are not on disk.  A later sync covers
// them only if they are written again.
void rewrite(int fd, const std::string& path, uint64_t begin, uint64_t end) {
  std::array<uint8_t, kBlockBytes> block;
  while (begin < end) {
    const auto at = static_cast<off_t>(begin);
    ssize_t n = ::pread(fd, block.data(), std::min<uint64_t>(block.size(), end - begin), at);
    if (n <= 0) throw sdk::read_error(path, n < 0 ? errno : EIO);
    n = ::pwrite(fd, block.data(), static_cast<size_t>(n), at);
    if (n < 0) throw sdk::system_error("write", path, errno);
    begin += static_cast<uint64_t>(n);
  }
}

}  // namespace

void truncate_torn_tail(const std::string& path, uint64_t synced_bytes) {
  const sdk::Fd fd = sdk::Fd::open(path, O_RDWR);
  const uint64_t size = size_of(fd.get(), path);
  if (size < synced_bytes) {
    throw sdk::Error(KVS_E_CORRUPT, path + " is shorter than the " + std::to_string(synced_bytes) +
                                        " bytes that were synced");
  }
  const uint64_t end = end_of_records(fd.get(), path);
  check_synced(path, end, synced_bytes);
  if (end < size && ::ftruncate(fd.get(), static_cast<off_t>(end)) != 0) {
    throw sdk::system_error("truncate", path, errno);
  }
  rewrite(fd.get(), path, synced_bytes, end);
  if (::fsync(fd.get()) != 0) throw sdk::system_error("sync", path, errno);
}

void check_intact(const std::string& path) {
  const sdk::Fd fd = sdk::Fd::open(path, O_RDONLY);
  check_synced(path, end_of_records(fd.get(), path), size_of(fd.get(), path));
}

void check_prefix(const std::string& path, uint64_t synced_bytes) {
  const sdk::Fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (fd.get() >= 0) return check_synced(path, end_of_records(fd.get(), path), synced_bytes);
  if (errno != ENOENT) throw sdk::system_error("open", path, errno);
}

}  // namespace kvstore::storage_leveldb
