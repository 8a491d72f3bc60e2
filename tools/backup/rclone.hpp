// A destination that the program rclone reaches.  It is found in PATH, and gets the environment of
// this process.
//
// If its request for a file fails, rclone takes the path for an empty folder, does nothing and
// exits with 0.  Each operation therefore checks its effect.
#pragma once

#include "backup/destination.hpp"

namespace kvstore::backup {

inline constexpr Bytes kRclonePrefix = "rclone:";

class Rclone final : public Destination {
 public:
  // `remote` is REMOTE:PATH.
  explicit Rclone(const std::string& remote);

  Result<std::vector<StoredFile>> list() override;
  Result<std::vector<StoredFile>> list_with_probe(const std::string& probe) override;
  Status read(const std::string& path, ByteSink sink) override;
  Status remove(const std::vector<std::string>& paths) override;

  bool is_durable() const override { return kind_ == Kind::kBucket; }

 private:
  enum class Kind : uint8_t { kUnknown, kBucket, kFiles };

  Result<bool> writes_atomically() override;
  Status write(const std::string& path, const ScratchFile& file) override;
  Status rename(const std::string& from, const std::string& to, uint64_t bytes) override;
  // Lists a file, or the destination if `path` is empty.
  Result<std::vector<StoredFile>> list_path(const std::string& path);
  Status not_done(const std::string& path, const char* action) const;
  // `subject` is the path for messages.  `input` may be null.
  Status run(const std::string& subject, std::vector<std::string> arguments,
             const ScratchFile* input, ByteSink output);

  const std::string root_;               // a path can be appended to it
  std::atomic<bool> has_bucket_{false};  // the last listing found the destination
  std::atomic<Kind> kind_{Kind::kUnknown};
};

}  // namespace kvstore::backup
