#include "runtime/audit/file.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/sync_directory.hpp"

namespace kvstore::node::runtime {
namespace {

// Makes the names in a directory durable.  Only EIO is an error: a directory need not be readable.
bool sync_names(const std::filesystem::path& directory) {
  return sync_directory(directory) || errno != EIO;
}

}  // namespace

Status AuditFile::append(std::string* lines) {
  Status status = fd_ < 0 ? open() : Status();
  size_t written = 0;
  while (status.ok() && written < lines->size()) {
    const Bytes rest = Bytes(*lines).substr(written);
    const uint64_t room = bytes_ < bytes_max_ ? bytes_max_ - bytes_ : 0;
    size_t last = rest.substr(0, room).rfind('\n');
    // A line that is longer than the limit gets a file of its own.
    if (last == Bytes::npos && bytes_ == 0) last = rest.find('\n');
    status = last == Bytes::npos ? rotate() : write(rest.substr(0, last + 1), &written);
  }
  lines->erase(0, written);
  return status;
}

Status AuditFile::sync() {
  if (fd_ < 0 || is_synced_) return Status();
  is_synced_ = true;
  return ::fdatasync(fd_) == 0 ? Status() : fail("sync");
}

bool AuditFile::was_moved() const {
  struct stat found {};
  return fd_ >= 0 && (::stat(path_.c_str(), &found) != 0 || found.st_ino != inode_);
}

void AuditFile::close() {
  if (fd_ >= 0) ::close(fd_);
  fd_ = -1;
}

Status AuditFile::open() {
  std::error_code ignored;  // open() reports a missing directory
  const auto directory = std::filesystem::absolute(path_, ignored).parent_path();
  std::filesystem::create_directories(directory, ignored);
  fd_ = ::open(path_.c_str(), O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY, 0600);
  struct stat found {};
  if (fd_ < 0 || ::fstat(fd_, &found) != 0) return fail("open");
  const char* problem = nullptr;
  if (!S_ISREG(found.st_mode)) {
    problem = "is not a regular file";
  } else if (::flock(fd_, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    problem = "is in use by another process";
  }
  if (problem != nullptr) {
    close();
    return invalid(
        fmt::format("the audit file {} {}: set audit.file to another path", path_, problem));
  }
  if ((found.st_mode & 077) != 0 && ::fchmod(fd_, 0600) != 0) return fail("set the mode 0600 of");
  if (!sync_names(directory)) return fail("sync the directory of");
  inode_ = found.st_ino;
  bytes_ = static_cast<uint64_t>(found.st_size);
  // A crash may have left an incomplete line, which must not swallow the next one.
  char last = '\n';
  if (bytes_ != 0 && ::pread(fd_, &last, 1, found.st_size - 1) < 0) return fail("read");
  size_t written = 0;
  return last == '\n' ? Status() : write("\n", &written);
}

Status AuditFile::rotate() {
  if (Status status = sync(); !status.ok()) return status;
  auto name = [this](uint64_t n) { return n == 0 ? path_ : fmt::format("{}.{}", path_, n); };
  // Files move only up to the first gap, so that repeating a failed rotation deletes nothing.
  uint64_t gap = 1;
  while (gap + 1 < files_max_ && ::access(name(gap).c_str(), F_OK) == 0) ++gap;
  for (uint64_t n = gap; n > 0; --n) {
    if (::rename(name(n - 1).c_str(), name(n).c_str()) != 0) return fail("rotate");
  }
  close();
  return open();
}

Status AuditFile::write(Bytes lines, size_t* written) {
  is_synced_ = false;
  size_t done = 0;
  while (done < lines.size()) {
    const ssize_t n = ::write(fd_, lines.data() + done, lines.size() - done);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) break;
    done += static_cast<size_t>(n);
  }
  const int error = errno;
  const size_t whole = lines.substr(0, done).rfind('\n') + 1;  // npos + 1 is 0
  *written += whole;
  bytes_ += whole;
  if (whole == lines.size()) return Status();
  // Remove the incomplete line.  If that fails too, open() ends it.
  if (const off_t end = ::lseek(fd_, 0, SEEK_END); end >= 0 && done > whole) {
    [[maybe_unused]] const int ignored = ::ftruncate(fd_, end - static_cast<off_t>(done - whole));
  }
  errno = error;
  return fail("write");
}

Status AuditFile::fail(const char* doing) {
  Status status(Code::kIo,
                fmt::format("cannot {} the audit file {}: {}", doing, path_, std::strerror(errno)));
  close();
  return status;
}

}  // namespace kvstore::node::runtime
