#include "common/durable_output.hpp"

#include <cerrno>
#include <cstdio>

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/sync_directory.hpp"

namespace kvstore::tools {

Status sync_folder(const std::filesystem::path& folder) {
  return sync_directory(folder) ? Status() : file_error(folder.empty() ? "." : folder);
}

Status make_folders(const std::filesystem::path& folder) {
  if (folder.empty() || ::access(folder.c_str(), F_OK) == 0) return Status();
  if (Status s = make_folders(folder.parent_path()); !s.ok()) return s;
  if (::mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return file_error(folder);
  return sync_folder(folder.parent_path());
}

DurableOutput::DurableOutput(std::string path, std::string temporary, uint64_t reserve_bytes)
    : path_(std::move(path)), temporary_(std::move(temporary)), reserve_bytes_(reserve_bytes) {}

DurableOutput::DurableOutput(const std::string& path)
    : DurableOutput(path, path + "." + std::to_string(::getpid()) + ".part") {}

DurableOutput::~DurableOutput() {
  if (fd_.get() >= 0 && !committed_) ::unlink(temporary_.c_str());
}

Status DurableOutput::open() {
  // An existing file could be a link, or be open in another user's process.
  ::unlink(temporary_.c_str());
  fd_ = Descriptor(::open(temporary_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (fd_.get() < 0 || ::fchmod(fd_.get(), 0600) != 0) return file_error(temporary_);
  return Status();
}

Status DurableOutput::write(Bytes bytes) {
  struct statvfs disk {};
  if (reserve_bytes_ != 0 && ::fstatvfs(fd_.get(), &disk) == 0 &&
      uint64_t{disk.f_bavail} * disk.f_frsize <
          reserve_bytes_ + reserve_bytes_ / 8 + bytes.size()) {
    return {Code::kNoSpace, path_ + " does not fit above the node's disk reserve of " +
                                std::to_string(reserve_bytes_ >> 20) +
                                " MiB: add disk space, or use another node"};
  }
  return write_all(fd_.get(), temporary_, bytes);
}

Status DurableOutput::restart(uint64_t kept_bytes) {
  const auto end = static_cast<off_t>(kept_bytes);
  if (::ftruncate(fd_.get(), end) != 0 || ::lseek(fd_.get(), end, SEEK_SET) != end)
    return file_error(temporary_);
  return Status();
}

Status DurableOutput::commit_as(const std::string& path, bool replace) {
  if (::fsync(fd_.get()) != 0) return file_error(temporary_);
  const unsigned flags = replace ? 0 : RENAME_NOREPLACE;
  int moved = ::renameat2(AT_FDCWD, temporary_.c_str(), AT_FDCWD, path.c_str(), flags);
  // Some file systems lack RENAME_NOREPLACE.  On those, rely on the caller's earlier check.
  if (moved != 0 && errno == EINVAL) moved = ::rename(temporary_.c_str(), path.c_str());
  if (moved != 0) return file_error(path);
  committed_ = true;
  return sync_folder(std::filesystem::path(path).parent_path());
}

}  // namespace kvstore::tools
