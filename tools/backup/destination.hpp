// The place where backups are stored: a directory, or a remote of rclone.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "common/scratch_file.hpp"

namespace kvstore::backup {

using tools::ByteSink, sdk::Fd, tools::file_error, tools::kPieceBytes, tools::ScratchFile;

// The end of the name of a file that put() has not completed.
inline constexpr Bytes kPartSuffix = ".part";

struct StoredFile {
  std::string path;
  uint64_t bytes = 0;
};

// Paths are relative to the destination, and have the form FOLDER/NAME.  Errors name the file.
// All functions are [any-thread].
class Destination {
 public:
  // `text` is a directory or "rclone:REMOTE:PATH".  Does no I/O.  INVALID for any other URL.
  // A directory fails while nothing is mounted at `mount_point`, unless that is empty.
  static Result<std::unique_ptr<Destination>> open(const std::string& text,
                                                   const std::string& mount_point = "");
  virtual ~Destination() = default;

  // The destination for messages, without the parameters of an rclone remote, which may be secret.
  const std::string& name() const { return name_; }

  // Returns the files at the top and one folder below it, in any order.  A destination that does
  // not exist yet has none.
  virtual Result<std::vector<StoredFile>> list() = 0;
  // Like list(), but proves that the folder of the path `probe` was listed.  Storage that can
  // wrongly report "not found" gets a temporary file with that path.
  virtual Result<std::vector<StoredFile>> list_with_probe(const std::string& /*probe*/) {
    return list();
  }
  // NOT_FOUND only if the file is known not to exist.
  virtual Status read(const std::string& path, ByteSink sink) = 0;
  // Stores the file, reads it back and compares it.  A file with the name `path` is always
  // complete.  Replaces an existing file.
  Status put(const std::string& path, const ScratchFile& file);
  // Returns false if a file may lose its content in a power cut, shortly after put().
  virtual bool is_durable() const { return true; }
  // Succeeds for files that do not exist.
  virtual Status remove(const std::vector<std::string>& paths) = 0;

  // Makes running and later transfers fail with CANCELLED.
  void cancel() { cancelled_ = true; }

 protected:
  explicit Destination(std::string name) : name_(std::move(name)) {}
  const std::atomic<bool>& cancelled() const { return cancelled_; }

 private:
  // Returns true if a file appears only when write() has sent all of it.
  virtual Result<bool> writes_atomically() { return false; }
  // write() creates the folder if necessary.  `bytes` is the size
  // of the file.
  virtual Status write(const std::string& path, const ScratchFile& file) = 0;
  virtual Status rename(const std::string& from, const std::string& to, uint64_t bytes) = 0;

  const std::string name_;
  std::atomic<bool> cancelled_{false};
};

}  // namespace kvstore::backup
