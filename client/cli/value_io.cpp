#include "value_io.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>

#include <fcntl.h>
#include <unistd.h>

#include "common/scratch_file.hpp"

namespace kvstore::cli {
namespace {

namespace fs = std::filesystem;

// Files that report at most this size are read to the end, ignoring the reported size.
constexpr uint64_t kSmallFileBytes = 64 << 10;

// Reads a stream of unknown length.  Fails if it is too large.
Result<ValueInput> read_all(std::istream& in, const std::string& name) {
  std::string value;
  std::string chunk(size_t{64} << 10, '\0');
  while (in) {
    in.read(chunk.data(), static_cast<std::streamsize>(chunk.size()));
    value.append(chunk, 0, static_cast<size_t>(in.gcount()));
    if (value.size() > kStdinBytesMax)
      return invalid(name + ": more than " + std::to_string(kStdinBytesMax) + " bytes");
  }
  if (in.bad()) return Status(Code::kIo, file_error(name));
  return ValueInput::of(std::move(value));
}

bool names_terminal(const std::string& path) {
  if (std::error_code ignored; !fs::is_character_file(path, ignored)) return false;
  const sdk::Fd fd(::open(path.c_str(), O_WRONLY | O_NOCTTY | O_NONBLOCK | O_CLOEXEC));
  return fd.get() >= 0 && ::isatty(fd.get()) != 0;
}

}  // namespace

std::string file_error(const std::string& path) {
  return path + ": " + (errno != 0 ? std::strerror(errno) : "input/output error");
}

ValueInput ValueInput::of(std::string value) {
  ValueInput input;
  auto owner = std::make_shared<std::string>(std::move(value));
  input.source_ = client::ValueSource::of(*owner);
  input.keep_ = std::move(owner);
  return input;
}

Status open_input_file(const std::string& path, std::ifstream* file) {
  errno = 0;
  file->open(path, std::ios::binary);
  if (std::error_code ignored; fs::is_directory(path, ignored)) errno = EISDIR;
  return file->is_open() && errno != EISDIR ? Status() : Status(Code::kIo, file_error(path));
}

Result<ValueInput> ValueInput::open(const std::string& path, std::istream& in) {
  if (path == "-") return read_all(in, "standard input");
  auto file = std::make_shared<std::ifstream>();
  if (Status s = open_input_file(path, file.get()); !s.ok()) return s;
  std::error_code status;
  // Only regular files have a size.  Files in /proc and /sys report a wrong one (0 or a page).
  const bool regular = fs::is_regular_file(path, status);
  const uint64_t bytes = regular ? fs::file_size(path, status) : 0;
  if (status) return Status(Code::kIo, path + ": " + status.message());
  if (bytes <= kSmallFileBytes) return read_all(*file, path);
  ValueInput input;
  input.source_.bytes = bytes;
  input.source_.read = [stream = file.get()](uint64_t offset, char* buffer, size_t capacity) {
    stream->clear();
    stream->seekg(static_cast<std::streamoff>(offset));
    stream->read(buffer, static_cast<std::streamsize>(capacity));
    return static_cast<size_t>(stream->gcount());
  };
  input.keep_ = std::move(file);
  return input;
}

std::optional<std::string> FileOutput::open() {
  if (names_terminal(path_)) return path_ + " is a terminal: omit --output";
  std::error_code ignored;
  if (fs::exists(path_, ignored) && !fs::is_regular_file(path_, ignored)) {
    device_ = sdk::Fd(::open(path_.c_str(), O_WRONLY | O_CLOEXEC));
    return device_.get() < 0 ? std::optional(file_error(path_)) : std::nullopt;
  }
  const Status opened = file_.emplace(path_).open(0666);
  return opened.ok() ? std::nullopt : std::optional(opened.message());
}

bool FileOutput::write(uint64_t offset, std::string_view bytes) {
  Status status;
  if (offset != bytes_) {
    status = file_ ? file_->restart(offset)
                   : invalid(path_ + ": the read was interrupted after " + std::to_string(bytes_) +
                             " bytes");
  }
  if (status.ok())
    status = file_ ? file_->write(bytes) : tools::write_all(device_.get(), path_, bytes);
  error_ = status.message();
  if (status.ok()) bytes_ = offset + bytes.size();
  return status.ok();
}

std::optional<std::string> FileOutput::commit() {
  const Status status = file_ ? file_->commit(/*replace=*/true) : Status();
  return status.ok() ? std::nullopt : std::optional(status.message());
}

}  // namespace kvstore::cli
