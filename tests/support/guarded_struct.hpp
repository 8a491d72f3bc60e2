// A struct of the ABI as an older or newer party passes it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>

#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.hpp"

namespace kvstore::test {

// The first `bytes` bytes of a struct, with that struct_size. An inaccessible page follows them, so
// a read or write past the end crashes the test. Bytes beyond sizeof(T) are not zero.
template <typename T>
class GuardedStruct {
 public:
  explicit GuardedStruct(T value, size_t bytes = sizeof(T)) {
    KVS_ASSERT(bytes <= page_bytes_ && bytes % alignof(T) == 0);
    void* pages =
        mmap(nullptr, 2 * page_bytes_, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    KVS_ASSERT(pages != MAP_FAILED);
    pages_ = static_cast<char*>(pages);
    KVS_ASSERT(mprotect(pages_ + page_bytes_, page_bytes_, PROT_NONE) == 0);
    value.struct_size = static_cast<uint32_t>(bytes);
    void* start = std::memset(pages_ + page_bytes_ - bytes, 0xA5, bytes);
    struct_ = static_cast<T*>(std::memcpy(start, &value, std::min(bytes, sizeof value)));
  }
  GuardedStruct(const GuardedStruct&) = delete;
  GuardedStruct& operator=(const GuardedStruct&) = delete;
  ~GuardedStruct() { munmap(pages_, 2 * page_bytes_); }

  T* get() const { return struct_; }

 private:
  const size_t page_bytes_ = static_cast<size_t>(sysconf(_SC_PAGESIZE));
  char* pages_;
  T* struct_;
};

}  // namespace kvstore::test
