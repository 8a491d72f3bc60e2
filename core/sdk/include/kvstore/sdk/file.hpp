// Durable operations on files and directories, for storage plugins.
#pragma once

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include <kvstore/sdk/guard.hpp>

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace kvstore::sdk {

// Returns true for a full disk and for an exhausted quota.
inline bool is_out_of_space(int sys_errno) {
  return sys_errno == ENOSPC || sys_errno == EDQUOT;
}

// Returns true if a read that fails with this errno has lost data: the device cannot read it, or
// the file system has found damage.  Other errors, such as ENOMEM, say nothing about the file.
inline bool is_data_loss(int sys_errno) {
  return sys_errno == EIO || sys_errno == EBADMSG || sys_errno == EUCLEAN;
}

// Maps errno to a status: NO_SPACE for a full disk or quota, NO_MEMORY for exhausted memory or file
// descriptors, and IO otherwise.
inline kvs_status status_of_errno(int sys_errno) {
  switch (sys_errno) {
    case ENOSPC:
    case EDQUOT:
      return KVS_E_NO_SPACE;
    case ENOMEM:
    case EMFILE:  // out of descriptors: nothing is wrong with the disk
    case ENFILE:
      return KVS_E_NO_MEMORY;
    default:
      return KVS_E_IO;
  }
}

// "cannot <action> <path>: <strerror>" with the status of sys_errno.
inline Error system_error(const std::string& action, const std::string& path, int sys_errno) {
  return Error(status_of_errno(sys_errno),
               "cannot " + action + " " + path + ": " + std::strerror(sys_errno), sys_errno);
}

// The error of a failed read: CORRUPT if the data is lost.
inline Error read_error(const std::string& path, int sys_errno) {
  const Error error = system_error("read", path, sys_errno);
  return is_data_loss(sys_errno) ? Error(KVS_E_CORRUPT, error.what(), sys_errno) : error;
}

// Returns false if the work throws CORRUPT.
bool unless_damaged(const auto& work) {
  try {
    work();
    return true;
  } catch (const Error& error) {
    if (error.code() != KVS_E_CORRUPT) throw;
    return false;
  }
}

// Throws CORRUPT if the file certainly does not exist.
inline void require_file(const std::string& path) {
  if (::access(path.c_str(), F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR))
    throw Error(KVS_E_CORRUPT, path + " is missing");
}

// Free bytes on the file system of `path`; UINT64_MAX when that is not known.
inline uint64_t free_bytes(const std::string& path) {
  struct statvfs space {};
  if (::statvfs(path.c_str(), &space) != 0) return UINT64_MAX;
  return uint64_t{space.f_bavail} * space.f_frsize;
}

// Paces the retries of a write while the disk is full.  `path` must outlive this object.
class SpaceWait {
 public:
  static constexpr int kRetriesWithSpace = 5;

  // If `waits` is given, writes are retried only while it is true.
  explicit SpaceWait(const std::string& path, const std::atomic<bool>* waits = nullptr)
      : path_(path), waits_(waits) {}

  // Call after a write of `bytes` failed with ENOSPC.  Sleeps briefly and returns true if the write
  // should be retried.  A disk that shows free space may have been full during the write, so it
  // gets a few more attempts.  After that, the write hit another limit, which may be permanent.
  // `bytes` matters because a direct write fails entirely if only part of it fits.
  bool again(uint64_t bytes = 0) { return again_after(ENOSPC, bytes); }

  // The same for any errno.  An exhausted quota counts as a full disk, whatever the disk shows.
  bool again_after(int sys_errno, uint64_t bytes = 0) {
    constexpr uint64_t kFullBytes = 1u << 20;
    if (!is_out_of_space(sys_errno) || (waits_ != nullptr && !waits_->load())) return false;
    const bool is_full = sys_errno == EDQUOT || free_bytes(path_) < kFullBytes + bytes;
    failures_with_space_ = is_full ? 0 : failures_with_space_ + 1;
    if (failures_with_space_ > kRetriesWithSpace) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(is_full ? 50 : 10));
    return true;
  }

 private:
  const std::string& path_;
  const std::atomic<bool>* waits_;
  int failures_with_space_ = 0;
};

// open() and rename() that wait while the disk is full: new names need space, too.
inline int open_when_space(const std::string& path, int flags, mode_t mode,
                           const std::atomic<bool>* waits = nullptr) {
  const std::string dir = std::filesystem::path(path).parent_path();
  SpaceWait space(dir, waits);
  int fd = -1;
  do {
    fd = ::open(path.c_str(), flags | O_CLOEXEC, mode);
  } while (fd < 0 && space.again_after(errno));
  return fd;
}
inline void rename_when_space(const std::string& from, const std::string& to,
                              const std::atomic<bool>* waits = nullptr) {
  const std::string dir = std::filesystem::path(to).parent_path();
  SpaceWait space(dir, waits);
  while (::rename(from.c_str(), to.c_str()) != 0) {
    if (!space.again_after(errno)) throw system_error("rename to", to, errno);
  }
}

// Owns a file descriptor.
class Fd {
 public:
  Fd() = default;
  explicit Fd(int fd) : fd_(fd) {}
  Fd(Fd&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Fd& operator=(Fd&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  ~Fd() {
    if (fd_ >= 0) ::close(fd_);
  }
  // Throws Error when the file cannot be opened.
  static Fd open(const std::string& path, int flags, mode_t mode = 0644) {
    int fd = open_when_space(path, flags, mode);
    if (fd < 0) throw system_error("open", path, errno);
    return Fd(fd);
  }
  int get() const { return fd_; }

 private:
  int fd_ = -1;
};

// Makes the names in a directory (created, renamed, removed files) survive power loss.
inline void sync_dir(const std::string& path) {
  Fd fd = Fd::open(path, O_RDONLY | O_DIRECTORY);
  if (::fsync(fd.get()) != 0) throw system_error("sync directory", path, errno);
}

// Makes a file's content survive power loss, whichever process wrote it.
inline void sync_file(const std::string& path) {
  Fd fd = Fd::open(path, O_RDONLY);
  if (::fdatasync(fd.get()) != 0) throw system_error("sync", path, errno);
}

// Truncates a removed file in steps, until one step is left or `must_hurry()` returns true. Closing
// it then frees the rest.  Freeing a large file at once would stall a disk that discards blocks.
// No thread may read the file any more, and a crash must not make it needed again.  Ignores errors,
// and a file that still has a name.
template <typename MustHurry>
void free_gradually(const Fd& fd, MustHurry must_hurry) {
  constexpr off_t kStepBytes = 4 << 20;
  struct stat status {};
  if (::fstat(fd.get(), &status) != 0 || status.st_nlink != 0) return;
  for (off_t size = status.st_size - kStepBytes; size > 0 && !must_hurry(); size -= kStepBytes) {
    const auto begin = std::chrono::steady_clock::now();
    if (::ftruncate(fd.get(), size) != 0) return;
    // Pause for as long as the step took, unless it has waited for a stalled disk.
    constexpr std::chrono::nanoseconds kPauseMax = std::chrono::milliseconds(20);
    std::this_thread::sleep_for(std::min(std::chrono::steady_clock::now() - begin, kPauseMax));
  }
}

// Creates a directory and any missing parents.  All are durable on return, including those left by
// an interrupted call.
inline void create_dirs(const std::string& path) {
  namespace fs = std::filesystem;
  fs::path built;
  for (const fs::path& part : fs::absolute(path).lexically_normal()) {
    if (part.empty()) continue;
    const std::string parent = built.string();
    built /= part;
    const bool created = ::mkdir(built.c_str(), 0755) == 0;
    const int saved = errno;
    std::error_code ignored;
    // For "/" and under read-only parents, an existing directory may not yield EEXIST.
    if (!created && saved != EEXIST && !fs::is_directory(built, ignored)) {
      throw system_error("create directory", built.string(), saved);
    }
    // If the parent cannot be read or synced, an administrator must have created the directory.
    Fd fd(::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    const bool synced = fd.get() >= 0 && ::fsync(fd.get()) == 0;
    if (!synced && (created || errno == EIO)) throw system_error("sync directory", parent, errno);
  }
  std::error_code ignored;
  if (!fs::is_directory(path, ignored)) throw system_error("create directory", path, ENOTDIR);
}

// Writes all of `content` at the file's current position, and waits while the disk is full.  `path`
// is the name of the file.  `waits` is as for SpaceWait.
inline void write_all(const Fd& fd, const std::string& path, std::string_view content,
                      const std::atomic<bool>* waits = nullptr) {
  SpaceWait space(path, waits);
  while (!content.empty()) {
    const ssize_t n = ::write(fd.get(), content.data(), content.size());
    const int error = errno;
    if (n >= 0) {
      content.remove_prefix(static_cast<size_t>(n));
    } else if (error != EINTR && !space.again_after(error, content.size())) {
      throw system_error("write", path, error);
    }
  }
}

// Atomically replaces dir/name with `content`.  The new content is durable on return.
inline void write_file_durably(const std::string& dir, const std::string& name,
                               std::string_view content, const std::atomic<bool>* waits = nullptr) {
  const std::string target = dir + "/" + name;
  const std::string temporary = target + ".tmp";
  {
    Fd fd(open_when_space(temporary, O_WRONLY | O_CREAT | O_TRUNC, 0644, waits));
    if (fd.get() < 0) throw system_error("open", temporary, errno);
    write_all(fd, temporary, content, waits);
    if (::fsync(fd.get()) != 0) throw system_error("sync", temporary, errno);
  }
  rename_when_space(temporary, target, waits);
  sync_dir(dir);
}

// Returns the file's content, or nullopt if it does not exist.  Throws CORRUPT if the file is
// larger than bytes_max.
inline std::optional<std::string> read_file(const std::string& path, size_t bytes_max = 4096) {
  int raw = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (raw < 0 && (errno == ENOENT || errno == ENOTDIR)) return std::nullopt;
  if (raw < 0) throw system_error("open", path, errno);
  Fd fd(raw);
  std::string content;
  char buffer[16 << 10];
  for (;;) {
    const ssize_t n = ::read(fd.get(), buffer, sizeof buffer);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) throw read_error(path, errno);
    if (n == 0) return content;
    content.append(buffer, static_cast<size_t>(n));
    if (content.size() > bytes_max) throw Error(KVS_E_CORRUPT, path + " is larger than expected");
  }
}

}  // namespace kvstore::sdk
