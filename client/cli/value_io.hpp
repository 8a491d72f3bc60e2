// Reads and writes values using files and standard streams.
#pragma once

#include <istream>
#include <memory>
#include <optional>
#include <string>

#include <kvstore/client/types.hpp>

#include "base/status.hpp"
#include "common/durable_output.hpp"

namespace kvstore::cli {

// The length of standard input is unknown, so it is buffered in memory.  This limit matches the
// servers' default maximum value size.
inline constexpr uint64_t kStdinBytesMax = uint64_t{64} << 20;

// Returns "PATH: " followed by the errno message.
std::string file_error(const std::string& path);
// Opens `path` for reading.  Unlike std::ifstream, it refuses a directory.
Status open_input_file(const std::string& path, std::ifstream* file);

// The value that `put` sends.  Owns the underlying string or file.
class ValueInput {
 public:
  static ValueInput of(std::string value);
  // Opens `path`, or reads all of `in` if it is "-".  Errors name the file.
  static Result<ValueInput> open(const std::string& path, std::istream& in);

  const client::ValueSource& source() const { return source_; }

 private:
  std::shared_ptr<void> keep_;
  client::ValueSource source_;
};

// Writes a value to a file, which appears under its name only when complete.  Devices and pipes are
// written directly, but a terminal is refused.
class FileOutput {
 public:
  explicit FileOutput(std::string path) : path_(std::move(path)) {}

  // Errors name the file.
  std::optional<std::string> open();
  bool write(uint64_t offset, std::string_view bytes);
  std::optional<std::string> commit();

  // The first failure of `write`, empty when there was none.
  const std::string& error() const { return error_; }
  uint64_t bytes() const { return bytes_; }

 private:
  const std::string path_;
  std::optional<tools::DurableOutput> file_;
  sdk::Fd device_;  // used if there is no file_
  std::string error_;
  uint64_t bytes_ = 0;
};

}  // namespace kvstore::cli
