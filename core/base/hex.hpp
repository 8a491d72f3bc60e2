// Bytes as lower-case hexadecimal digits.
#pragma once

#include <string>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/bytes.hpp"

namespace kvstore {

inline std::string to_hex(Bytes bytes) {
  return fmt::format("{:02x}", fmt::join(as_u8(bytes), as_u8(bytes) + bytes.size(), ""));
}

}  // namespace kvstore
