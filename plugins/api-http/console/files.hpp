// The files of the web console, ready to be sent.
//
// Concurrency: [any-thread]. Both functions may block, so do not call them on an event loop.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace kvstore::http {

inline constexpr uint64_t kConsoleFileBytesMax = 4 << 20;

struct ConsoleFile {
  std::string_view media_type;  // static
  std::string tag;              // a hash of the content, in quotes
  std::string plain;
  std::string gzip;  // empty: send `plain`
};
using ConsoleFilePtr = std::shared_ptr<const ConsoleFile>;

// Returns null if no embedded file has this name.
ConsoleFilePtr find_embedded_file(std::string_view name);

// Reads a regular file below `directory`. Returns null if there is none, if it is hidden, or if
// `name` or a symbolic link leads out of the directory. Throws ApiError if the file is too large or
// cannot be read.
ConsoleFilePtr read_console_file(const std::string& directory, std::string_view name);

}  // namespace kvstore::http
