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
namespace {

// Only the content can make a file CORRUPT: a read that fails may succeed the next time.
Status status_of(const sdk::Error& error) {
  const int cause = error.sys_errno();
  return {static_cast<Code>(cause != 0 ? sdk::status_of_errno(cause) : error.code()), error.what()};
}

}  // namespace

Status io_error(const std::string& doing, const std::string& path) {
  const int cause = errno;
  return {static_cast<Code>(sdk::status_of_errno(cause)),
          fmt::format("{} {}: {}", doing, path, std::strerror(cause))};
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
                          const std::string& text) try {
  const std::atomic<bool> waits_for_space{false};
  sdk::write_file_durably(directory, name, text, &waits_for_space);
  return Status();
} catch (const sdk::Error& error) {
  return status_of(error);
}

Result<std::string> read_whole_file(const std::string& path) try {
  if (std::optional<std::string> text = sdk::read_file(path, 16 << 20)) return std::move(*text);
  return io_error("cannot read", path);
} catch (const sdk::Error& error) {
  return status_of(error);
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

bool is_same_file(const sdk::Fd& file, const std::string& path) {
  struct stat open {
  }, named{};
  if (::fstat(file.get(), &open) != 0) return false;
  // Another error, such as a lack of memory, says nothing about the name.
  if (::stat(path.c_str(), &named) != 0) return errno != ENOENT && errno != ENOTDIR;
  return open.st_dev == named.st_dev && open.st_ino == named.st_ino;
}

}  // namespace kvstore
