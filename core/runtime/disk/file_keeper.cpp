#include "runtime/disk/file_keeper.hpp"

#include <utility>

#include <fcntl.h>
#include <fmt/format.h>

#include "base/log.hpp"

namespace kvstore::node::runtime {
namespace {

// Lets a command finish that deletes or moves the whole directory.
constexpr uint64_t kMissingMsMin = 1'000;

}  // namespace

void FileKeeper::check(uint64_t now_ms) {
  for (Kept& kept : files_) {
    const std::string path = layout::path(data_dir_, kept.name);
    if (is_same_file(kept.file, path)) continue;
    if (sdk::Fd newer(::open(path.c_str(), O_RDONLY | O_CLOEXEC)); newer.get() >= 0) {
      kept = {kept.name, std::move(newer)};
    } else if (kept.file.get() < 0 || !layout::lacks(data_dir_, kept.name)) {
      continue;
    } else if (kept.missing_since_ms == 0) {
      kept.missing_since_ms = now_ms;
    } else if (now_ms >= kept.missing_since_ms + kMissingMsMin && lock_->is_in_place(data_dir_)) {
      kept.missing_since_ms = 0;
      const Status written = write_again(kept);
      KVS_LOG(kError, "server", "{} was deleted: {}", path,
              written.ok() ? "wrote it again" : written.message());
    }
  }
}

Status FileKeeper::write_again(const Kept& kept) {
  if (Bytes(kept.name) == layout::kLock) return lock_->renew(data_dir_);
  const Result<std::string> text =
      read_whole_file(fmt::format("/proc/self/fd/{}", kept.file.get()));
  return text ? write_durable_file(data_dir_, kept.name, *text) : text.status();
}

}  // namespace kvstore::node::runtime
