#include "backup/directory.hpp"

#include <cerrno>

#include <fcntl.h>
#include <unistd.h>

#include "backup/catalog.hpp"
#include "backup/mounts.hpp"
#include "common/durable_output.hpp"

namespace kvstore::backup {

namespace fs = std::filesystem;

Result<std::vector<StoredFile>> Directory::list() {
  std::vector<StoredFile> files;
  if (Status s = list_folder("", &files); !s.ok()) return s;
  if (Status s = files.empty() ? check_mounted(root_, mount_point_) : Status(); !s.ok()) return s;
  return files;
}

Status Directory::list_folder(const std::string& folder, std::vector<StoredFile>* out) {
  std::error_code error;
  for (fs::directory_iterator it(root_ / folder, error), end; !error && it != end;
       it.increment(error)) {
    const std::string path = fs::path(folder) / it->path().filename();
    std::error_code gone;  // renamed or pruned since it was listed
    if (folder.empty() && it->is_directory(gone)) {
      // Other folders, such as lost+found, may be unreadable.
      if (Status s = list_folder(path, out); !s.ok() && is_cluster_id(path)) return s;
    } else if (const uint64_t bytes = gone ? 0 : it->file_size(gone); !gone) {
      out->push_back({path, bytes});
    } else if (gone != std::errc::no_such_file_or_directory && gone != std::errc::is_a_directory &&
               gone != std::errc::not_supported &&
               is_cluster_id(fs::path(path).begin()->string())) {
      // Without its newest file, a backup would silently restore an older state.
      errno = gone.value();
      return file_error(root_ / path);
    }
  }
  errno = error.value();
  return errno == 0 || errno == ENOENT ? Status() : file_error(root_ / folder);
}

Status Directory::copy(int fd, const std::string& name, ByteSink sink) {
  return tools::read_all(
      fd, name, [&](Bytes piece) { return cancelled() ? Status(Code::kCancelled) : sink(piece); });
}

Status Directory::read(const std::string& path, ByteSink sink) {
  const fs::path full = root_ / path;
  const sdk::Fd fd(::open(full.c_str(), O_RDONLY | O_CLOEXEC));
  return fd.get() < 0 ? file_error(full) : copy(fd.get(), full, sink);
}

Status Directory::write(const std::string& path, const ScratchFile& file) {
  const fs::path full = root_ / path;
  if (Status s = check_mounted(root_, mount_point_); !s.ok()) return s;
  if (Status s = tools::make_folders(full.parent_path()); !s.ok()) return s;
  const sdk::Fd fd(::open(full.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (fd.get() < 0) return file_error(full);
  const auto append = [&](Bytes piece) { return tools::write_all(fd.get(), full, piece); };
  if (Status s = copy(file.fd(), "temporary file", append); !s.ok()) return s;
  if (::fsync(fd.get()) != 0) return file_error(full);
  // The comparison must read the storage, not the cache.
  ::posix_fadvise(fd.get(), 0, 0, POSIX_FADV_DONTNEED);
  return Status();
}

Status Directory::rename(const std::string& from, const std::string& to, uint64_t) {
  const fs::path full = root_ / to;
  if (::rename((root_ / from).c_str(), full.c_str()) != 0) return file_error(full);
  return tools::sync_folder(full.parent_path());
}

Status Directory::remove(const std::vector<std::string>& paths) {
  for (const std::string& path : paths) {
    if (::unlink((root_ / path).c_str()) != 0 && errno != ENOENT) return file_error(root_ / path);
  }
  return Status();
}

}  // namespace kvstore::backup
