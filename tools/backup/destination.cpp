#include "backup/destination.hpp"

#include <random>

#include <fmt/format.h>

#include "backup/directory.hpp"
#include "backup/rclone.hpp"

namespace kvstore::backup {

Result<std::unique_ptr<Destination>> Destination::open(const std::string& text,
                                                       const std::string& mount_point) {
  if (text.starts_with(kRclonePrefix) && text.find(':', kRclonePrefix.size()) != text.npos) {
    return {std::make_unique<Rclone>(text.substr(kRclonePrefix.size()))};
  }
  // "s3://bucket" must not become a local directory.
  const size_t colon = text.find(':');
  if (text.empty() || colon < text.find('/')) {
    return invalid(fmt::format(
        "invalid destination '{}': use a directory or rclone:REMOTE:PATH",
        colon == text.npos ? text : text.substr(0, text.find_first_of(":,") + 1) + "..."));
  }
  return {std::make_unique<Directory>(text, mount_point)};
}

Status Destination::put(const std::string& path, const ScratchFile& file) {
  // In a bucket, a rename is a copy, and versioning or a lock keeps the original too.
  const Result<bool> is_direct = writes_atomically();
  if (!is_direct) return is_direct.status();
  // Two agents may write the same file at the same time.
  const std::string part =
      *is_direct ? path : fmt::format("{}.{:08x}{}", path, std::random_device()(), kPartSuffix);
  const Status differs = corrupt(
      fmt::format("{}/{} differs from the data that was written: check the storage", name_, part));
  uint64_t offset = 0;
  const auto compare = [&](Bytes piece) {
    const bool is_equal = file.matches(offset, piece);
    offset += piece.size();
    return is_equal ? Status() : differs;
  };
  Status status = write(part, file);
  if (status.ok()) status = read(part, compare);
  if (status.ok() && offset != file.bytes()) status = differs;
  // The caller repeats the attempt.  Until then, the file may be that of another agent.
  if (*is_direct) return status;
  if (status.ok()) status = rename(part, path, file.bytes());
  // If this fails too, pruning removes the file later.
  if (!status.ok()) static_cast<void>(remove({part}));
  return status;
}

}  // namespace kvstore::backup
