// Encrypted files that are written and read as streams.  README.md has the format.
#pragma once

#include <cstdint>
#include <string>

#include "base/function_ref.hpp"
#include "seal/cipher.hpp"

namespace kvstore::seal {

// The plaintext of every frame but the last.
inline constexpr size_t kFrameBytes = 64 << 10;

// Encrypts one file.  Lifecycle: feed() each piece, then finish().  Each call returns the next
// bytes of the file, which stay valid until the next call.
class FileWriter {
 public:
  explicit FileWriter(KeyPtr key);

  Bytes feed(Bytes piece);
  Bytes finish();

 private:
  void begin_output();
  void add_frame(bool is_last);

  const KeyPtr key_;
  Sealer sealer_;
  std::string header_, plain_, out_;
  bool wrote_header_ = false;
  uint64_t frames_ = 0;
};

// Reads a file in pieces of any size.  With a key, the file must be encrypted, and only
// authenticated plaintext reaches the sink.  Without one, the file must not be encrypted, and
// reaches the sink unchanged.  Buffers at most one frame.
//
// Lifecycle: feed() each piece, then finish().  After an error, every call returns it again.
// Errors: those of the sink; INVALID if the key does not fit the file; UNSUPPORTED for a newer
// format; CORRUPT.  The messages do not name the file.
class FileReader {
 public:
  using Sink = FunctionRef<Status(Bytes plaintext)>;

  // `key` may be null.  `option` names the setting that supplies it, for messages.
  FileReader(KeyPtr key, std::string option);

  Status feed(Bytes piece, Sink sink);
  // CORRUPT if an encrypted file is incomplete.
  Status finish(Sink sink);

 private:
  enum class Step { kMagic, kHeader, kFrameSize, kFrame, kEnd, kPlain };
  // Processes the complete buffer of the current step.
  Status take(Sink sink);
  Status take_magic(Sink sink);
  Status take_header();
  Status take_frame(Sink sink);
  Status expect(Step step, size_t bytes);

  const KeyPtr key_;
  const std::string option_;
  Opener opener_;
  Status status_;
  Step step_ = Step::kMagic;
  size_t wanted_;
  std::string header_, buffer_, plain_;
  uint64_t frames_ = 0;
  bool is_last_ = false;
};

}  // namespace kvstore::seal
