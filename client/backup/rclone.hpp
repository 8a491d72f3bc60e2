// A destination that the program rclone reaches.  Each operation runs it once.  It is found in
// PATH, and gets the environment of this process.
#pragma once

#include "backup/destination.hpp"

namespace kvstore::backup {

inline constexpr Bytes kRclonePrefix = "rclone:";

class Rclone final : public Destination {
 public:
  // `remote` is REMOTE:PATH.
  explicit Rclone(const std::string& remote);

  Result<std::vector<StoredFile>> list() override;
  Status read(const std::string& path, ByteSink sink) override;
  Status remove(const std::vector<std::string>& paths) override;

 private:
  Status write(const std::string& path, const ScratchFile& file) override;
  Status rename(const std::string& from, const std::string& to) override;
  // `subject` is the path for messages.  `input` may be null.
  Status run(const std::string& subject, std::vector<std::string> arguments,
             const ScratchFile* input, ByteSink output);

  const std::string root_;  // a path can be appended to it
};

}  // namespace kvstore::backup
