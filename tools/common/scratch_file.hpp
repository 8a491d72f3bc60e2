// Reads and writes files, and has temporary files in which data is completed before it is stored.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include <kvstore/sdk/file.hpp>

#include "base/bytes.hpp"
#include "base/function_ref.hpp"
#include "base/status.hpp"

namespace kvstore::tools {

// The size of the buffers for reading and compressing.
inline constexpr size_t kPieceBytes = 256 << 10;

// Receives the next bytes of a file.  An error stops the caller, which returns it.
using ByteSink = FunctionRef<Status(Bytes piece)>;

// Returns the error in errno: NOT_FOUND, NO_SPACE or IO.  The message starts with `name`.
Status file_error(const std::string& name);
Status write_all(int fd, const std::string& name, Bytes bytes);
// Reads a regular file from its beginning.
Status read_all(int fd, const std::string& name, ByteSink sink);
// Returns the first `bytes_max` bytes that `source` delivers, or all if there are fewer.
Result<std::string> read_head(size_t bytes_max, FunctionRef<Status(ByteSink)> source);

// A file in $TMPDIR that has no name, so that a crash leaves nothing behind.
class ScratchFile {
 public:
  static Result<ScratchFile> create();
  // These two are for the values of a cluster, which may be encrypted everywhere else.  The key of
  // the first is never stored, so only read() and matches() can read it.
  static Result<ScratchFile> create_encrypted();
  static Result<ScratchFile> create_in_memory();

  Status append(Bytes bytes);
  // Discards everything after the first `bytes` bytes.
  Status truncate(uint64_t bytes);
  // Returns false unless all `bytes` bytes at `offset` were read.
  bool read(uint64_t offset, void* buffer, size_t bytes) const;
  // Returns true if the file has exactly these bytes at `offset`.
  bool matches(uint64_t offset, Bytes bytes) const;
  uint64_t bytes() const { return bytes_; }
  int fd() const { return fd_.get(); }

 private:
  ScratchFile(sdk::Fd fd, std::string name) : fd_(std::move(fd)), name_(std::move(name)) {}

  // Encrypts or decrypts the bytes of the file at `offset`.
  void apply_key(uint64_t offset, char* data, size_t bytes) const;

  sdk::Fd fd_;
  std::string name_;  // for messages
  uint64_t bytes_ = 0;
  std::string key_;  // empty: the file is not encrypted
  // By the offset from which each applies.  Bytes that replace truncated ones get a new nonce.
  std::map<uint64_t, uint64_t> nonces_{{0, 0}};
};

}  // namespace kvstore::tools
