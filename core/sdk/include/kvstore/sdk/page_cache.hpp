// For kvs_scrub: the kernel's cache hides damage on the disk for as long as it keeps a page.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include <fcntl.h>
#include <unistd.h>

namespace kvstore::sdk {

// The kernel drops only whole folios, which can be this large.
inline constexpr uint64_t kReloadBytes = 2u << 20;

// Reads up to kReloadBytes before `end` from the disk into the cache, and returns where they begin.
// Unwritten changes stay.  An unreadable page leaves the cache, so its next reader gets the error.
inline uint64_t reload_pages(int fd, uint64_t end) {
  if (end == 0) return 0;
  const uint64_t begin = (end - 1) / kReloadBytes * kReloadBytes;
  ::posix_fadvise(fd, static_cast<off_t>(begin), kReloadBytes, POSIX_FADV_DONTNEED);
  std::vector<char> buffer(std::min(end - begin, kReloadBytes / 8));
  for (uint64_t at = begin; at < end; at += buffer.size()) {
    if (::pread(fd, buffer.data(), buffer.size(), static_cast<off_t>(at)) <= 0) break;
  }
  return begin;
}

}  // namespace kvstore::sdk
