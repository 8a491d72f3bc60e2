#include "data_dir/durable_file.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/sync_directory.hpp"

namespace kvstore {

File::~File() {
  if (fd >= 0) ::close(fd);
}

Status io_error(const std::string& doing, const std::string& path) {
  const bool is_full = errno == ENOSPC || errno == EDQUOT;
  const bool is_exhausted = errno == EMFILE || errno == ENFILE || errno == ENOMEM;
  return {is_full        ? Code::kNoSpace
          : is_exhausted ? Code::kNoMemory
                         : Code::kIo,
          fmt::format("{} {}: {}", doing, path, std::strerror(errno))};
}

Status io_error(const std::string& doing, const std::string& path, std::error_code error) {
  errno = error.value();
  return io_error(doing, path);
}

Status newer_format(const std::string& path, uint64_t found, uint64_t supported) {
  return {Code::kIncompatible,
          fmt::format("{} has format {}, but this version of kvstore supports at most {}: install "
                      "a newer version",
                      path, found, supported)};
}

Status make_durable_directory(const std::string& path) {
  namespace fs = std::filesystem;
  std::error_code error;
  fs::create_directories(path, error);
  const fs::path real = error ? fs::path() : fs::canonical(path, error);
  if (error) return io_error("cannot create the directory", path, error);
  for (fs::path dir = real;; dir = dir.parent_path()) {
    // If a directory cannot be read or synced, only an administrator can have changed it.
    if (!sync_directory(dir) && errno == EIO) {
      return io_error("cannot sync directory", dir.string());
    }
    if (!dir.has_relative_path()) return Status();
  }
}

Status write_durable_file(const std::string& directory, const std::string& name,
                          const std::string& text) {
  const std::string path = directory + "/" + name;
  std::string temporary = path + ".tmp";
  {
    File f(::open(temporary.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644));
    if (f.fd < 0) return io_error("cannot create", temporary);
    size_t done = 0;
    while (done < text.size()) {
      ssize_t n = ::write(f.fd, text.data() + done, text.size() - done);
      if (n < 0 && errno == EINTR) continue;
      if (n < 0) return io_error("cannot write", temporary);
      done += static_cast<size_t>(n);
    }
    if (::fsync(f.fd) != 0) return io_error("cannot sync", temporary);
  }
  if (::rename(temporary.c_str(), path.c_str()) != 0) return io_error("cannot rename", temporary);
  return sync_directory(directory) ? Status() : io_error("cannot sync directory", directory);
}

Result<std::string> read_whole_file(const std::string& path) {
  const File file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (file.fd < 0) return io_error("cannot read", path);
  std::string text;
  char piece[4096];
  while (const ssize_t n = ::read(file.fd, piece, sizeof piece)) {
    if (n < 0 && errno != EINTR) return io_error("cannot read", path);
    if (n > 0) text.append(piece, static_cast<size_t>(n));
    if (text.size() > 16 << 20) return corrupt(path + " is damaged: it has more than 16 MiB");
  }
  return text;
}

Status remove_durable_file(const std::string& directory, const std::string& name) {
  const std::string path = directory + "/" + name;
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return io_error("cannot remove", path);
  return sync_directory(directory) ? Status() : io_error("cannot sync directory", directory);
}

Status remove_folder(const std::string& path) {
  std::error_code error;
  std::filesystem::remove_all(path, error);
  return error ? io_error("cannot delete", path, error) : Status();
}

Status rename_durably(const std::string& from, const std::string& to) {
  if (::rename(from.c_str(), to.c_str()) != 0) return io_error("cannot rename", from);
  for (const std::filesystem::path path : {to, from}) {
    if (!sync_directory(path.parent_path()))
      return io_error("cannot sync directory", path.parent_path());
  }
  return Status();
}

bool is_same_file(const File& file, const std::string& path) {
  struct stat open {
  }, named{};
  if (::fstat(file.fd, &open) != 0) return false;
  // Another error, such as a lack of memory, says nothing about the name.
  if (::stat(path.c_str(), &named) != 0) return errno != ENOENT && errno != ENOTDIR;
  return open.st_dev == named.st_dev && open.st_ino == named.st_ino;
}

}  // namespace kvstore
