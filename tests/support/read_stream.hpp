#pragma once

#include <array>
#include <istream>
#include <string>

namespace kvstore::test {

// Returns the rest of a stream.  It is much faster than std::istreambuf_iterator, and likewise
// passes on the exceptions of the stream's buffer.
inline std::string read_stream(std::istream& in) {
  std::string out;
  std::array<char, 16384> block;
  while (const std::streamsize bytes = in.rdbuf()->sgetn(block.data(), std::ssize(block))) {
    out.append(block.data(), static_cast<size_t>(bytes));
  }
  return out;
}

}  // namespace kvstore::test
