#include "runtime/disk/ballast.hpp"

#include <cerrno>
#include <cstring>

#include <fcntl.h>
#include <unistd.h>

#include "base/log.hpp"
#include "data_dir/layout.hpp"
#include "node/requests/disk_reserve.hpp"

namespace kvstore::node::runtime {

Ballast::Ballast(const std::string& data_dir, uint64_t reserve_bytes)
    : path_(layout::path(data_dir, layout::kBallast)),
      reserve_bytes_(reserve_bytes),
      bytes_(reserve_bytes / 2) {}

void Ballast::release() {
  ::unlink(path_.c_str());
  held_ = false;
}

void Ballast::on_free_space(uint64_t free_bytes) {
  if (held_ && free_bytes < bytes_) {
    KVS_LOG(kError, "disk", "only {} MiB are available: released {} MiB by deleting {}",
            free_bytes >> 20, bytes_ >> 20, path_);
    release();
  } else if (!held_ && bytes_ > 0 && free_bytes >= sufficient_bytes(reserve_bytes_) + bytes_) {
    take();
  }
}

void Ballast::take() {
  const int fd = ::open(path_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  held_ = fd >= 0 && ::fallocate(fd, 0, 0, static_cast<off_t>(bytes_)) == 0;
  const int error = errno;
  if (fd >= 0) ::close(fd);
  if (held_) return;
  ::unlink(path_.c_str());
  KVS_LOG(kWarn, "disk", "cannot reserve {} MiB in {}: {}", bytes_ >> 20, path_,
          std::strerror(error));
  bytes_ = 0;  // do not try again on this file system
}

}  // namespace kvstore::node::runtime
