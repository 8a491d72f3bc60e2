// A destination in the file system.  Only their owner can read the files and folders it creates.
#pragma once

#include <filesystem>

#include "backup/destination.hpp"

namespace kvstore::backup {

class Directory final : public Destination {
 public:
  explicit Directory(const std::string& path, std::string mount_point = "")
      : Destination(path), root_(path), mount_point_(std::move(mount_point)) {}

  Result<std::vector<StoredFile>> list() override;
  Status read(const std::string& path, ByteSink sink) override;
  Status remove(const std::vector<std::string>& paths) override;

 private:
  Status write(const std::string& path, const ScratchFile& file) override;
  Status rename(const std::string& from, const std::string& to, uint64_t bytes) override;
  Status list_folder(const std::string& folder, std::vector<StoredFile>* out);
  // Like read_all(), but stops after cancel().
  Status copy(int fd, const std::string& name, ByteSink sink);

  const std::filesystem::path root_;
  const std::string mount_point_;
};

}  // namespace kvstore::backup
