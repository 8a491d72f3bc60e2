#include "common/durable_output.hpp"

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/sync_directory.hpp"

namespace kvstore::tools {
namespace {

// The path of the newest temporary file that has a name.
std::atomic<const char*> unfinished_file{nullptr};

void remove_on_signal(const char* path) {
  unfinished_file = path;
  for (const int number : {SIGHUP, SIGINT, SIGQUIT, SIGPIPE, SIGALRM, SIGTERM}) {
    struct sigaction action {};
    if (::sigaction(number, nullptr, &action) != 0 || action.sa_handler != SIG_DFL) continue;
    action.sa_flags = static_cast<int>(SA_RESETHAND);
    action.sa_handler = [](int received) {
      if (const char* file = unfinished_file) ::unlink(file);
      ::raise(received);
    };
    ::sigaction(number, &action, nullptr);
  }
}

std::string link_to(const sdk::Fd& fd) {
  return "/proc/self/fd/" + std::to_string(fd.get());
}

}  // namespace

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
    : DurableOutput(path, path + "." + std::to_string(::getpid()) + ".part") {
  leaves_nothing_ = true;
}

DurableOutput::~DurableOutput() {
  if (has_name_) ::unlink(temporary_.c_str());
  const char* own = temporary_.c_str();
  unfinished_file.compare_exchange_strong(own, nullptr);
}

Status DurableOutput::open(mode_t mode) {
  // An existing file could be a link, or be open in another user's process.
  if (::unlink(temporary_.c_str()) != 0 && errno != ENOENT) return file_error(path_);
  if (leaves_nothing_) {
    // A file without a name vanishes even after SIGKILL, but network file systems have none.
    const std::filesystem::path folder = std::filesystem::path(temporary_).parent_path() / ".";
    fd_ = sdk::Fd(::open(folder.c_str(), O_WRONLY | O_TMPFILE | O_CLOEXEC, mode));
    if (::access(link_to(fd_).c_str(), F_OK) == 0) return Status();
    remove_on_signal(temporary_.c_str());
  }
  fd_ = sdk::Fd(::open(temporary_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
  has_name_ = fd_.get() >= 0;
  return has_name_ ? Status() : file_error(path_);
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
  return write_all(fd_.get(), path_, bytes);
}

Status DurableOutput::restart(uint64_t kept_bytes) {
  const auto end = static_cast<off_t>(kept_bytes);
  if (::ftruncate(fd_.get(), end) != 0 || ::lseek(fd_.get(), end, SEEK_SET) != end)
    return file_error(path_);
  return Status();
}

Status DurableOutput::commit_as(const std::string& path, bool replace) {
  if (::fsync(fd_.get()) != 0) return file_error(path_);
  if (!has_name_ && ::linkat(AT_FDCWD, link_to(fd_).c_str(), AT_FDCWD, temporary_.c_str(),
                             AT_SYMLINK_FOLLOW) != 0)
    return file_error(path);
  has_name_ = true;
  const unsigned flags = replace ? 0 : RENAME_NOREPLACE;
  int moved = ::renameat2(AT_FDCWD, temporary_.c_str(), AT_FDCWD, path.c_str(), flags);
  // Some file systems lack RENAME_NOREPLACE.  On those, rely on the caller's earlier check.
  if (moved != 0 && errno == EINVAL) moved = ::rename(temporary_.c_str(), path.c_str());
  if (moved != 0) return file_error(path);
  has_name_ = false;
  return sync_folder(std::filesystem::path(path).parent_path());
}

}  // namespace kvstore::tools
