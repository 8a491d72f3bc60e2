// Memory that is followed by an inaccessible page, so that an access beyond its end crashes.
#pragma once

#include <cstring>
#include <memory>

#include <sys/mman.h>
#include <unistd.h>

#include "kit/kit.hpp"

namespace kvstore::check {

// `size` zero bytes.
class GuardedBytes {
 public:
  explicit GuardedBytes(size_t size) {
    const auto page = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
    mapped_ = (size / page + 2) * page;
    void* const start =
        ::mmap(nullptr, mapped_, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    KIT_REQUIRE(start != MAP_FAILED, "the checker cannot allocate memory");
    start_ = static_cast<char*>(start);
    ::mprotect(start_ + mapped_ - page, page, PROT_NONE);
    data_ = start_ + mapped_ - page - size;
  }
  GuardedBytes(const GuardedBytes&) = delete;
  GuardedBytes& operator=(const GuardedBytes&) = delete;
  ~GuardedBytes() { ::munmap(start_, mapped_); }

  void* get() const { return data_; }

 private:
  char* start_ = nullptr;
  char* data_ = nullptr;
  size_t mapped_ = 0;
};

// A copy of a struct that begins with struct_size.  `extra` zero bytes follow, and count as its
// own.
template <typename T>
class Guarded {
 public:
  explicit Guarded(const T& value, uint32_t extra = 0) : bytes_(sizeof(T) + extra) {
    std::memcpy(bytes_.get(), &value, sizeof value);
    get()->struct_size += extra;
  }
  T* get() const { return static_cast<T*>(bytes_.get()); }

 private:
  GuardedBytes bytes_;
};

}  // namespace kvstore::check
