#include "block_file.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <new>
#include <utility>

namespace kvstore::log_file {
namespace {

// drop_front() shrinks a buffer whose capacity exceeds this.
constexpr size_t kKeepBytes = 4u << 20;

}  // namespace

void BlockBuffer::resize(size_t size) {
  if (size > capacity_) {
    const size_t capacity = round_up(std::max(size, 2 * capacity_), kBlockBytes);
    std::unique_ptr<char, Free> grown(
        static_cast<char*>(std::aligned_alloc(kBlockBytes, capacity)));
    if (grown == nullptr) throw std::bad_alloc();
    if (size_ > 0) std::memcpy(grown.get(), data_.get(), size_);
    std::memset(grown.get() + size_, 0, capacity - size_);
    data_ = std::move(grown);
    capacity_ = capacity;
  } else if (size < size_) {
    std::memset(data_.get() + size, 0, size_ - size);
  }
  size_ = size;
}

void BlockBuffer::drop_front(size_t bytes) {
  const size_t left = size_ - bytes;
  if (capacity_ > kKeepBytes) {
    BlockBuffer smaller;
    smaller.resize(left);
    if (left > 0) std::memcpy(smaller.data(), data() + bytes, left);
    *this = std::move(smaller);
    return;
  }
  if (bytes == 0) return;
  std::memmove(data(), data() + bytes, left);
  resize(left);
}

BlockFile::BlockFile(std::string path, Mode mode) : path_(std::move(path)) {
  const int flags = O_RDWR | O_DSYNC | (mode == Mode::kCreate ? O_CREAT | O_TRUNC : 0);
  int raw = sdk::open_when_space(path_, flags | O_DIRECT, 0644);
  if (raw < 0 && errno == EINVAL) raw = sdk::open_when_space(path_, flags, 0644);  // e.g. tmpfs
  if (raw < 0) throw sdk::system_error("open", path_, errno);
  fd_ = sdk::Fd(raw);
  const off_t end = ::lseek(raw, 0, SEEK_END);
  if (end < 0) throw sdk::system_error("find the size of", path_, errno);
  size_ = static_cast<uint64_t>(end);
}

void BlockFile::write(uint64_t at, const BlockBuffer& data) {
  const size_t size = round_up(data.size(), kBlockBytes);
  sdk::SpaceWait space(path_);
  for (size_t done = 0; done < size;) {
    const ssize_t n =
        ::pwrite(fd_.get(), data.data() + done, size - done, static_cast<off_t>(at + done));
    if (n >= 0) {
      done += static_cast<size_t>(n);
    } else if (errno != EINTR && !space.again_after(errno, size - done)) {
      throw sdk::system_error("write", path_, errno);
    }
  }
  if (at + size <= size_) return;
  // Before Linux 6.7 (commit 91562895f803), ext4 did not sync the new size after a direct write.
  if (::fdatasync(fd_.get()) != 0) throw sdk::system_error("sync", path_, errno);
  size_ = at + size;
}

void BlockFile::read(uint64_t at, BlockBuffer* out) const {
  const size_t size = round_up(out->size(), kBlockBytes);
  size_t done = 0;
  while (done < size) {
    const ssize_t n =
        ::pread(fd_.get(), out->data() + done, size - done, static_cast<off_t>(at + done));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) throw sdk::read_error(path_, errno);
    done += static_cast<size_t>(n);
    if (n == 0 || done % kBlockBytes != 0) break;  // the end of the file
  }
  if (done < size) std::memset(out->data() + done, 0, size - done);
}

void BlockFile::truncate(uint64_t size) {
  if (::ftruncate(fd_.get(), static_cast<off_t>(size)) != 0 || ::fsync(fd_.get()) != 0) {
    throw sdk::system_error("truncate", path_, errno);
  }
  size_ = size;
}

void BlockFile::rename(const std::string& path) {
  sdk::rename_when_space(path_, path);
  path_ = path;
}

}  // namespace kvstore::log_file
